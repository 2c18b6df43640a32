//! Translates the credentials of the `jwt` plugin into token issuers.

use weir_auth::TokenKey;
use weir_config::document::{Item, Secret};
use weir_config::shown;

use super::groups::beside;
use crate::input::{Encoding, Notes, Record};
use crate::model::{Entity, Model};

/// The prefix of an encoded `secret` in Weir.
const BASE64: &str = "base64:";

/// Who signs tokens for `consumer`.
pub(crate) fn issuers<'a>(model: &Model<'a>, consumer: &Entity<'a>, notes: &Notes) -> Vec<Item> {
    let own = consumer.record.records("jwt_secrets");
    let all = own.iter().chain(beside(&model.issuers, consumer));
    all.filter_map(|record| issuer(model, record, notes)).collect()
}

fn issuer<'a>(model: &Model<'_>, record: &Record<'a>, notes: &Notes) -> Option<Item> {
    record.pass_over(&["consumer"]);
    let algorithm = record.text("algorithm").unwrap_or("HS256");
    let (secret, public_key) = (record.text("secret"), record.text("rsa_public_key"));
    notes.substitutions.conceal(secret.unwrap_or_default());
    let name = record.text("key");
    record.finish();
    let left_out = |key: &str, problem: &str| record.differs(key, problem, "its tokens are rejected");
    let required = |key: &str, value: Option<&'a str>| {
        let value = value.filter(|value| !value.is_empty());
        if value.is_none() {
            left_out(key, "the value is missing, so Kong would generate a random one");
        }
        value
    };
    let mut item = Item::section(&record.at.origin);
    item.set("issuer", required("key", name)?);
    if algorithm.starts_with("HS") {
        let secret = required("secret", secret)?;
        let (origin, secrets) = (&record.at.origin, secrets(model, secret, notes).into_iter());
        item.put(
            "secret",
            Item::list(origin, secrets.map(|secret| Item::secret(origin, secret))),
        );
    } else {
        let key = public_key.unwrap_or_default();
        let known = TokenKey::of_pem(key).map(|key| key.is_for(algorithm));
        let problem = match known {
            Ok(true) => None,
            Ok(false) => Some(format!(
                "algorithm `{}` is not supported with this key",
                shown(algorithm)
            )),
            Err(error) => Some(error.to_string()),
        };
        if let Some(problem) = problem {
            left_out("rsa_public_key", &problem);
            return None;
        }
        item.set("public_key", key);
    }
    item.set("algorithm", algorithm);
    Some(item)
}

/// `secret` as the plugins read it: whether it is base64 is for them to say.
fn secrets(model: &Model<'_>, secret: &str, notes: &Notes) -> Vec<Secret> {
    let plugins = model.plugins.iter().filter(|plugin| plugin.kind == "jwt");
    let mut encoded: Vec<bool> = plugins
        .map(|plugin| plugin.config.flag("secret_is_base64", false))
        .collect();
    encoded.sort_unstable();
    encoded.dedup();
    if encoded.is_empty() {
        encoded.push(false);
    }
    // Weir would decode the prefix, and removes final line breaks from variables.
    let needs_encoding = secret.starts_with(BASE64) || secret.ends_with(['\r', '\n']);
    let forms = encoded
        .into_iter()
        .map(|is_encoded| match (is_encoded, needs_encoding) {
            (true, _) => (BASE64, Encoding::Plain),
            (false, true) => (BASE64, Encoding::Base64),
            (false, false) => ("", Encoding::Plain),
        });
    let secrets = forms.map(|(prefix, encoding)| {
        Secret::literal(prefix).followed_by(notes.substitutions.secret(secret, encoding))
    });
    secrets.collect()
}
