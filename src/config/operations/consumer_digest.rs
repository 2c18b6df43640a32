//! The digest by which gateways compare their consumers and credentials.
//!
//! It ignores order, the source of each value and file paths. Nodes of different versions compare it, so the digest of a given
//! configuration must never change.

use std::collections::HashMap;

use weir_auth::{Consumer, Credential, CredentialKind, HtpasswdUser, Issuer, KeyExpiries};

use super::cluster_digest::hash_parts;
use crate::Config;
use crate::text::format::encode_hex;

type Sha256Hash = [u8; 32];

/// The length of the digest in bytes. Two different inputs collide once in four billion cases. A longer digest would only help
/// an attacker to confirm guessed secrets.
const DIGEST_BYTES: usize = 4;

impl Config {
    /// Returns a digest of the consumers and of each route's htpasswd users, or `None` for a node that proxies no requests.
    ///
    /// The digest is keyed with the identity key. An attacker who reads it from gossip therefore cannot test guessed
    /// credentials without `cluster.identity_secret`.
    #[must_use]
    pub fn credentials_digest(&self) -> Option<String> {
        if self.listen.is_empty() || self.routes.is_empty() && !self.kubernetes.enabled {
            return None;
        }
        let expiries = &self.extensions.key_expiries;
        let consumers = hash_unordered(self.consumers.iter().map(|one| hash_consumer(one, expiries)));
        // Thousands of routes can share one list.
        let mut lists = HashMap::new();
        let users = hash_unordered(self.routes.iter().filter_map(|route| {
            let users = route.terms.basic_auth.as_ref()?.users();
            let list = lists
                .entry(users.as_ptr())
                .or_insert_with(|| hash_htpasswd(users));
            Some(hash_parts(&[route.name.as_bytes(), &list[..]]))
        }));
        let digest = hash_parts(&[
            &b"weir credentials v1"[..],
            &self.identity_key(),
            &consumers,
            &users,
        ]);
        Some(encode_hex(&digest[..DIGEST_BYTES]))
    }
}

/// Returns a hash of `elements` that ignores their order.
pub(super) fn hash_unordered<E: AsRef<[u8]> + Ord>(elements: impl IntoIterator<Item = E>) -> Sha256Hash {
    let mut elements: Vec<_> = elements.into_iter().collect();
    elements.sort_unstable();
    hash_parts(&elements)
}

fn hash_consumer(consumer: &Consumer, expiries: &KeyExpiries) -> Sha256Hash {
    let Consumer {
        name,
        id,
        custom_id,
        groups,
        credentials,
        issuers,
    } = consumer;
    hash_parts(&[
        name.as_bytes(),
        id.as_deref().unwrap_or_default().as_bytes(),
        custom_id.as_deref().unwrap_or_default().as_bytes(),
        &hash_unordered(groups),
        &hash_unordered(credentials.iter().map(|one| hash_credential(one, expiries))),
        &hash_unordered(issuers.iter().map(hash_issuer)),
    ])
}

fn hash_credential(credential: &Credential, expiries: &KeyExpiries) -> Sha256Hash {
    let username = match &credential.kind {
        CredentialKind::Key => "",
        CredentialKind::Basic(username) => username,
    };
    let expires = expiries.get(&credential.hash).map_or(u64::MAX, |time| time.0);
    hash_parts(&[
        username.as_bytes(),
        credential.hash.bytes(),
        &expires.to_be_bytes(),
    ])
}

/// Hashes the settings of a JWT issuer. Fetched keys are excluded, because each node refreshes them on its own schedule.
fn hash_issuer(issuer: &Issuer) -> Sha256Hash {
    let url = issuer.published.as_ref().map(ToString::to_string);
    let claims = issuer.claims.iter();
    hash_parts(&[
        issuer.name.as_bytes(),
        &hash_unordered(issuer.keys.iter().map(|key| *key.fingerprint())),
        url.unwrap_or_default().as_bytes(),
        issuer.algorithm.unwrap_or_default().as_bytes(),
        &hash_unordered(&issuer.audiences),
        &hash_unordered(
            claims.map(|claim| hash_parts(&[claim.name().as_bytes(), &hash_unordered(claim.values())])),
        ),
    ])
}

fn hash_htpasswd(users: &[HtpasswdUser]) -> Sha256Hash {
    hash_unordered(users.iter().map(|user| hash_parts(&[user.name(), user.hash()])))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};
    use weir_auth::CredentialHash;

    use super::*;

    fn sample_config_json() -> Value {
        let key = |text: &str| CredentialHash::of_key(text.as_bytes()).to_string();
        let route = |name: &str| {
            json!({"name": name, "path_prefix": format!("/{name}"), "respond": {"status": 200},
                "basic_auth": {"users": ["ann:{PLAIN}a", "bob:{PLAIN}b"]}})
        };
        json!({
            "node_id": "a",
            "cluster": {"identity_secret": "one"},
            "routes": [route("a"), route("b")],
            "consumers": [
                {"name": "app", "id": "1", "custom_id": "2", "groups": ["paid", "beta"], "basic": {"u": key("u:p")},
                    "keys": [key("1"), {"hash": key("2"), "expires": "2030-01-31T00:00:00Z"}]},
                {"name": "web", "tokens": [
                    {"issuer": "i", "secret": ["s", "t"], "algorithm": "HS256", "audience": ["x", "y"],
                        "claims": {"scope": ["read", "write"], "org": ["o"]}},
                    {"issuer": "j", "jwks": "https://id.test/keys"}]},
            ],
        })
    }

    fn credentials_digest_of(document: &Value) -> Option<String> {
        let config = Config::from_yaml("test", &document.to_string());
        config
            .unwrap_or_else(|errors| panic!("{errors}"))
            .credentials_digest()
    }

    fn shuffle_json(value: &mut Value, draws: &mut impl Iterator<Item = usize>) {
        match value {
            Value::Array(elements) => {
                elements.sort_by_cached_key(|_| draws.next());
                elements
                    .iter_mut()
                    .for_each(|element| shuffle_json(element, draws));
            }
            Value::Object(entries) => entries.values_mut().for_each(|entry| shuffle_json(entry, draws)),
            _ => {}
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(70), ..ProptestConfig::default() })]

        #[test]
        fn order_and_other_settings_do_not_matter(draws in prop::collection::vec(any::<usize>(), 40)) {
            let mut other = sample_config_json();
            shuffle_json(&mut other, &mut draws.into_iter());
            other["node_id"] = json!("b");
            other["rules"] = json!([{"name": "r", "windows": "5/minute"}]);
            prop_assert_eq!(credentials_digest_of(&other), credentials_digest_of(&sample_config_json()));
        }
    }

    #[test]
    fn every_change_of_access_and_the_identity_secret_change_the_digest() {
        let other = json!(CredentialHash::of_key(b"other").to_string());
        let mut seen = HashSet::from([credentials_digest_of(&sample_config_json())]);
        for (pointer, value) in [
            ("/cluster/identity_secret", json!("two")),
            ("/consumers", json!([])),
            ("/consumers/0/name", json!("other")),
            ("/consumers/0/id", json!("3")),
            ("/consumers/0/custom_id", json!("3")),
            ("/consumers/0/groups", json!(["paid"])),
            ("/consumers/0/basic/u", other.clone()),
            ("/consumers/0/keys/0", other),
            ("/consumers/0/keys/1/expires", json!("2030-01-31T00:00:01Z")),
            ("/consumers/1/tokens/0/issuer", json!("k")),
            ("/consumers/1/tokens/0/secret", json!("s")),
            ("/consumers/1/tokens/0/algorithm", json!("HS512")),
            ("/consumers/1/tokens/0/audience", json!("x")),
            ("/consumers/1/tokens/0/claims/scope", json!("read")),
            ("/consumers/1/tokens/1/jwks", json!("https://id.test/other")),
            ("/routes/0/basic_auth/users", json!("ann:{PLAIN}a")),
            ("/routes/1/basic_auth/users", json!("ann:{PLAIN}a")),
            ("/routes/1/basic_auth/users/0", json!("ann:{PLAIN}c")),
        ] {
            let mut changed = sample_config_json();
            *changed.pointer_mut(pointer).unwrap() = value;
            assert!(seen.insert(credentials_digest_of(&changed)), "{pointer}");
        }
    }

    #[test]
    fn the_digest_of_a_configuration_never_changes() {
        assert_eq!(
            credentials_digest_of(&sample_config_json()).as_deref(),
            Some("fde2a133")
        );
    }

    #[test]
    fn a_node_that_only_runs_the_rate_limit_service_has_no_digest() {
        let service = json!({"node_id": "a", "ratelimit": {"listen": "127.0.0.1:8081"}});
        assert_eq!(credentials_digest_of(&service), None);
    }
}
