//! The key `keys` of a consumer: its API keys and their expiry.

use jiff::Timestamp;
use serde_json::{Value, json};
use weir_auth::{Consumer, CredentialHash, CredentialKind, KeyExpiries};
use weir_rules::UnixMillis;

use super::values::parse_credential_hash;
use crate::schema::forms::REDACTED;
use crate::schema::section_reader::{ListItem, Section, Spanned};
use crate::text::scalars::{BadValue, fail};

/// Reads the keys of `consumer`, and adds those that expire to `expiries`.
pub(crate) fn read(consumer: &mut Section<'_>, expiries: &mut KeyExpiries) -> Vec<Spanned<CredentialHash>> {
    let elements = consumer.values_or_sections("keys", parse_credential_hash);
    let keys = elements
        .into_iter()
        .flatten()
        .filter_map(|element| match element {
            ListItem::Value(hash) => Some(hash),
            ListItem::Section(mut section) => {
                section.require("hash", "set it to the hash from `weir keygen api-key`");
                let hash = section.value("hash", parse_credential_hash);
                let expires = section.value("expires", parse_timestamp);
                section.finish();
                let hash = hash?;
                expiries.extend(expires.map(|expires| (hash.value, expires.value)));
                Some(hash)
            }
        });
    keys.collect()
}

/// Parses an expiry time. The UTC offset is required, so that a key expires at the same instant on all nodes.
fn parse_timestamp(text: &str) -> Result<UnixMillis, BadValue> {
    // The last day of 9999 is a common way to say "never", and lies beyond the range of `Timestamp`.
    match text.replace("9999-12-31", "9999-12-29").parse::<Timestamp>() {
        Ok(time) => Ok(UnixMillis(u64::try_from(time.as_millisecond()).unwrap_or(0))),
        Err(_) => fail(
            "invalid time",
            "use a date, a time and an offset, such as `2030-01-31T00:00:00Z`",
        ),
    }
}

/// Returns the expiry of each API key of `consumer`, in the order of the configuration.
pub(crate) fn key_expiry_times(
    consumer: &Consumer,
    expiries: &KeyExpiries,
) -> impl Iterator<Item = Option<UnixMillis>> {
    let credentials = consumer.credentials.iter();
    let keys = credentials.filter(|credential| credential.kind == CredentialKind::Key);
    keys.map(|key| expiries.get(&key.hash).copied())
}

pub(crate) fn to_json(consumer: &Consumer, expiries: &KeyExpiries) -> Value {
    let keys = key_expiry_times(consumer, expiries).map(|expires| match expires {
        None => json!(REDACTED),
        Some(expires) => json!({"hash": REDACTED, "expires": expires.to_string()}),
    });
    keys.collect()
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use weir_auth::{AuthFailure, AuthRequest, ConsumerIndex, CredentialSource};

    use super::*;
    use crate::Config;
    use crate::load::layer::Layer;

    /// The output of `date -ud 2030-01-31 +%s`, in milliseconds.
    const KEY_EXPIRES_AT_MILLIS: u64 = 1_896_048_000_000;

    fn config_yaml(name: &str, port: u16, keys: &str) -> String {
        format!(
            "node_id: a\nlisten: 127.0.0.1:{port}\nroutes: [{{name: {name}, auth: on, respond: {{status: 200}}}}]\n\
             consumers:\n- name: {name}\n  keys: {keys}\n"
        )
    }

    fn expiring_key_yaml(key: &str) -> String {
        let hash = CredentialHash::of_key(key.as_bytes());
        format!("{{hash: '{hash}', expires: '2030-01-31T01:00:00+01:00'}}")
    }

    fn authenticate(config: &Config, key: &str, now: u64) -> Result<(), AuthFailure> {
        let directory = ConsumerIndex::with_key_expiries(&config.consumers, &config.extensions.key_expiries);
        let request = AuthRequest {
            headers: &HeaderMap::new(),
            query: &format!("key={key}"),
            tokens: None,
        };
        let caller = directory.authenticate_at(&[CredentialSource::Query("key".to_owned())], request, || {
            UnixMillis(now)
        });
        caller.map(drop).map_err(|rejection| rejection.unproven)
    }

    #[test]
    fn a_key_is_rejected_and_reported_from_its_expiry() {
        let lasting = CredentialHash::of_key(b"new");
        let text = config_yaml(
            "app",
            8000,
            &format!("['{lasting}', {}]", expiring_key_yaml("old")),
        );
        let config = Config::from_yaml("w.yaml", &text).unwrap();
        assert_eq!(authenticate(&config, "old", KEY_EXPIRES_AT_MILLIS - 1), Ok(()));
        assert_eq!(
            authenticate(&config, "old", KEY_EXPIRES_AT_MILLIS),
            Err(AuthFailure::Wrong)
        );
        assert_eq!(authenticate(&config, "new", u64::MAX), Ok(()));

        let layer = Layer::from_yaml("w.yaml", &text).unwrap();
        assert!(
            config
                .expired_key_warnings(&layer, UnixMillis(KEY_EXPIRES_AT_MILLIS - 1))
                .is_empty()
        );
        let warnings = config.expired_key_warnings(&layer, UnixMillis(KEY_EXPIRES_AT_MILLIS));
        let keys: Vec<_> = warnings.iter().map(|warning| &*warning.key).collect();
        assert_eq!(keys, ["consumers[0].keys[1].expires"]);
        assert_eq!(
            config.to_json()["consumers"][0]["keys"],
            json!([REDACTED, {"hash": REDACTED, "expires": "2030-01-31T00:00:00Z"}])
        );
    }

    #[test]
    fn the_last_day_of_9999_is_a_valid_expiry() {
        assert!(
            parse_timestamp("9999-12-31T23:59:59Z")
                .is_ok_and(|time| time > UnixMillis(KEY_EXPIRES_AT_MILLIS))
        );
    }

    #[test]
    fn kubernetes_objects_expire_only_their_own_keys() {
        let hash = format!("'{}'", CredentialHash::of_key(b"own"));
        let own = Config::from_yaml("w.yaml", &config_yaml("own", 8000, &hash)).unwrap();
        for (key, expected) in [("own", Ok(())), ("other", Err(AuthFailure::Wrong))] {
            let objects =
                Config::from_yaml("objects", &config_yaml("other", 8010, &expiring_key_yaml(key))).unwrap();
            let both = own.clone().merge(objects).unwrap();
            assert_eq!(authenticate(&both, key, KEY_EXPIRES_AT_MILLIS - 1), Ok(()));
            assert_eq!(authenticate(&both, key, KEY_EXPIRES_AT_MILLIS), expected);
        }
    }
}
