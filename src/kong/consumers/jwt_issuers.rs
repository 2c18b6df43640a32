//! Translates the credentials of the `jwt` plugin into token issuers.

use weir_auth::TokenKey;
use weir_config::document::{InterpolatedString, Item};
use weir_config::sanitize_for_message;

use super::groups::consumer_records;
use crate::input::{Diagnostics, LiteralEncoding, Record};
use crate::model::{Entity, Model};

/// The prefix of an encoded `secret` in Weir.
const BASE64_PREFIX: &str = "base64:";

/// Translates the JWT credentials of `consumer` into token issuers.
pub(crate) fn issuers<'a>(model: &Model<'a>, consumer: &Entity<'a>, notes: &Diagnostics) -> Vec<Item> {
    let nested = consumer.record.records("jwt_secrets");
    let top_level = consumer_records(&model.jwt_issuers, consumer);
    let convert = |record| convert_issuer(model, record, notes);
    nested.iter().chain(top_level).filter_map(convert).collect()
}

fn convert_issuer<'a>(model: &Model<'_>, record: &Record<'a>, notes: &Diagnostics) -> Option<Item> {
    record.ignore_fields(&["consumer"]);
    let algorithm = record.text("algorithm").unwrap_or("HS256");
    let (secret, public_key) = (record.text("secret"), record.text("rsa_public_key"));
    notes.substitutions.mark_secret(secret.unwrap_or_default());
    let name = record.text("key");
    record.reject_unknown_fields();
    let report_skipped = |key: &str, problem: &str| record.warn(key, problem, "its tokens are rejected");
    let required = |key: &str, value: Option<&'a str>| {
        let value = value.filter(|value| !value.is_empty());
        if value.is_none() {
            report_skipped(key, "the value is missing, so Kong would generate a random one");
        }
        value
    };
    let mut item = Item::section(&record.location.origin);
    item.set("issuer", required("key", name)?);
    if algorithm.starts_with("HS") {
        let secret = required("secret", secret)?;
        let origin = &record.location.origin;
        let secrets = secret_encodings(model, secret, notes).into_iter();
        let secret_items = secrets.map(|secret| Item::interpolated(origin, secret));
        item.put("secret", Item::list(origin, secret_items));
    } else {
        let key = public_key.unwrap_or_default();
        let known = TokenKey::of_pem(key).map(|key| key.is_for(algorithm));
        let shown_algorithm = sanitize_for_message(algorithm);
        let problem = match known {
            Ok(true) => None,
            Ok(false) => Some(format!(
                "algorithm `{shown_algorithm}` is not supported with this key"
            )),
            Err(error) => Some(error.to_string()),
        };
        if let Some(problem) = problem {
            report_skipped("rsa_public_key", &problem);
            return None;
        }
        item.set("public_key", key);
    }
    item.set("algorithm", algorithm);
    Some(item)
}

/// Returns `secret` in each form that the `jwt` plugins need: base64-decoded, plain or both, depending on their
/// `secret_is_base64` settings.
fn secret_encodings(model: &Model<'_>, secret: &str, notes: &Diagnostics) -> Vec<InterpolatedString> {
    let plugins = model.plugins.iter().filter(|plugin| plugin.kind == "jwt");
    let flags = plugins.map(|plugin| plugin.config.read_flag("secret_is_base64", false));
    let mut encoded: Vec<bool> = flags.collect();
    encoded.sort_unstable();
    encoded.dedup();
    if encoded.is_empty() {
        encoded.push(false);
    }
    // Encode secrets that Weir would otherwise alter: it decodes values that start with `base64:`, and strips trailing line
    // breaks from variables.
    let needs_encoding = secret.starts_with(BASE64_PREFIX) || secret.ends_with(['\r', '\n']);
    let form = |is_encoded: bool| match (is_encoded, needs_encoding) {
        (true, _) => (BASE64_PREFIX, LiteralEncoding::Plain),
        (false, true) => (BASE64_PREFIX, LiteralEncoding::Base64),
        (false, false) => ("", LiteralEncoding::Plain),
    };
    let secrets = encoded.into_iter().map(form).map(|(prefix, encoding)| {
        InterpolatedString::literal(prefix).concat(notes.substitutions.secret(secret, encoding))
    });
    secrets.collect()
}
