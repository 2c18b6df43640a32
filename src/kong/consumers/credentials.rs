//! Translates each consumer, and hashes its API keys and passwords.

use weir_auth::CredentialHash;
use weir_config::document::{InterpolatedString, Item};
use weir_rules::UnixMillis;

use super::groups::{self, consumer_records, plugin_that_may_deny};
use super::jwt_issuers::issuers;
use crate::input::{Diagnostics, LiteralEncoding, Record};
use crate::model::{Entity, Model};
use crate::section::SetIfPresent as _;

/// The number of hexadecimal digits in the SHA-1 hash that Kong stores for a password.
const PASSWORD_HASH_CHARS: usize = 40;

/// Kong's `DAO_MAX_TTL`: the longest lifetime of a key, in seconds.
const TTL_SECONDS_MAX: u64 = 100_000_000;

/// The start of the year 9999 in Unix seconds. RFC 3339 has no later year.
const EXPIRY_UNIX_SECONDS_MAX: u64 = 253_370_764_800;

/// Credentials of plugins that Weir does not have.
const UNSUPPORTED_CREDENTIALS: [&str; 5] = [
    "hmacauth_credentials",
    "keyauth_enc_credentials",
    "mtls_auth_credentials",
    "oauth2_credentials",
    "oauth2_tokens",
];

/// Translates the consumers of `model`, in file order, and hashes their keys and passwords.
pub(crate) fn convert_consumers(model: &Model<'_>, notes: &Diagnostics) -> Vec<Item> {
    let mut items = Vec::new();
    let lacks_id = |consumer: &&Entity<'_>| !consumer.record.has_field("id");
    if let Some(consumer) = model.consumers.iter().find(lacks_id) {
        let problem = "the consumer has no ID, so Kong would generate one";
        let instead = "`X-Consumer-ID` is not sent for such consumers, export the IDs with `deck gateway dump \
                       --with-id`";
        consumer.record.warn("id", problem, instead);
    }
    for (index, consumer) in model.consumers.iter().enumerate() {
        let record = &consumer.record;
        let api_keys = convert_api_keys(model, consumer, notes);
        let passwords = passwords(model, consumer, notes);
        let mut item = Item::section(&record.location.origin);
        item.set("name", consumer.name);
        for key in ["id", "custom_id"] {
            item.set_if_some(key, record.text(key));
        }
        let groups = groups::consumer_groups(model, index);
        item.set_texts("groups", groups);
        item.set_if_nonempty("keys", Item::list(&record.location.origin, api_keys));
        let mut basic = Item::section(&record.location.origin);
        for (username, hash) in passwords {
            basic.put(username, hash);
        }
        item.set_if_nonempty("basic", basic);
        let issuers = issuers(model, consumer, notes);
        item.set_if_nonempty("tokens", Item::list(&record.location.origin, issuers));
        record.warn_unsupported(&UNSUPPORTED_CREDENTIALS);
        if let Some(plugin) = plugin_that_may_deny(model, index) {
            let kind = plugin.kind;
            let problem =
                format!("`{kind}` may deny access to this consumer and is not supported per consumer");
            let instead = "the consumer is skipped, so its credentials are rejected";
            notes.warn(&plugin.location, problem, instead);
        } else {
            items.push(item);
        }
    }
    items
}

/// Returns the hashes of a consumer's API keys, with their expiry.
fn convert_api_keys<'a>(model: &Model<'a>, consumer: &Entity<'a>, notes: &Diagnostics) -> Vec<Item> {
    let nested = consumer.record.records("keyauth_credentials");
    let mut hashes = Vec::new();
    for key in nested.iter().chain(consumer_records(&model.api_keys, consumer)) {
        key.ignore_fields(&["consumer"]);
        let (origin, expires) = (&consumer.record.location.origin, api_key_expiry(key));
        match key.text("key") {
            Some(text) if !text.is_empty() => {
                let hash = credential_hash_item(consumer, CredentialHash::of_key(text.as_bytes()), text);
                hashes.push(match expires {
                    None => hash,
                    Some(expires) => {
                        let mut item = Item::section(origin);
                        item.put("hash", hash);
                        item.set("expires", expires);
                        item
                    }
                });
            }
            None if key.is_set("key") => {}
            _ => {
                let problem = "the API key is missing, so Kong would generate a random one";
                notes.warn(&key.location, problem, "the credential is skipped");
            }
        }
        key.reject_unknown_fields();
    }
    hashes
}

/// Returns a configuration item with the `hash` of `credential`. If the credential comes from an environment variable, an
/// exported file refers to that variable instead. Changing the variable then revokes the old credential.
fn credential_hash_item(consumer: &Entity<'_>, hash: CredentialHash, credential: &str) -> Item {
    let (origin, notes) = (&consumer.record.location.origin, consumer.record.diagnostics);
    let secret = notes.substitutions.secret(credential, LiteralEncoding::Plain);
    Item::text(origin, hash).with_variable_references(InterpolatedString::literal("plain:").concat(secret))
}

/// Returns the expiry time of an API key. Since Kong 3.5, `ttl` is a Unix time in DB-less files and in `kong config db_export`.
/// In all other cases, `ttl` is a lifetime that starts at `created_at`, or at the time of the import if `created_at` is absent.
fn api_key_expiry(key: &Record<'_>) -> Option<UnixMillis> {
    let seconds = match key.text("ttl")?.parse::<u64>() {
        Ok(0) => return None,
        Ok(time) if time > TTL_SECONDS_MAX => Some(time),
        Ok(lifetime) => {
            let created = key.text("created_at").and_then(|text| text.parse::<u64>().ok());
            created.map(|created| created.saturating_add(lifetime))
        }
        Err(_) => None,
    };
    if seconds.is_none() {
        let problem = "the file does not say when this API key expires";
        let instead = "the key is valid until it is removed, set `ttl` to the expiry in Unix seconds";
        key.warn("ttl", problem, instead);
    }
    seconds.map(|seconds| UnixMillis(seconds.min(EXPIRY_UNIX_SECONDS_MAX) * 1000))
}

/// Returns a consumer's usernames with their password hashes. Skips passwords that Kong has already hashed.
fn passwords<'a>(model: &Model<'a>, consumer: &Entity<'a>, notes: &Diagnostics) -> Vec<(&'a str, Item)> {
    let nested = consumer.record.records("basicauth_credentials");
    let mut hashes = Vec::new();
    for credential in nested.iter().chain(consumer_records(&model.passwords, consumer)) {
        credential.ignore_fields(&["consumer"]);
        let given = ["username", "password"].map(|key| credential.text(key));
        credential.reject_unknown_fields();
        let lacks = |(key, text): (&'static str, Option<&str>)| text == Some("") || !credential.is_set(key);
        if ["username", "password"].into_iter().zip(given).any(lacks) {
            let problem = "the credential has no username or password";
            notes.error(&credential.location, problem, "set `username` and `password`");
        }
        // An unresolved placeholder has already been reported.
        let [Some(username), Some(password)] = given else {
            continue;
        };
        notes.substitutions.mark_secret(password);
        let is_hash =
            password.len() == PASSWORD_HASH_CHARS && password.bytes().all(|b| b.is_ascii_hexdigit());
        if model.has_hashed_passwords || is_hash {
            let problem = "Kong's password hashes are not supported";
            let instead = "the password is rejected, create a new one with `weir keygen api-key --user NAME`";
            credential.warn("password", problem, instead);
            continue;
        }
        let hash = CredentialHash::of_password(username, password);
        hashes.push((username, credential_hash_item(consumer, hash, password)));
    }
    hashes
}
