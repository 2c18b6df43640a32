//! The identity key and the digest of the settings that all nodes of a cluster must share.

use sha2::{Digest as _, Sha256};
use weir_rules::Selector;

use crate::Config;
use crate::sections::rules::json::digest_texts;
use crate::text::format::encode_hex;

impl Config {
    /// Returns the key for hashing client identities: the first 16 bytes of SHA-256 over the label `weir identity v1`, the
    /// cluster ID and the identity secret, each preceded by its length as a big-endian u64.
    ///
    /// It does not depend on the gossip keys, so a client keeps its counters when they rotate. Without a secret, it is derived
    /// from the cluster ID alone: hashes still differ between clusters, but anyone who knows the ID can compute them.
    #[must_use]
    pub fn identity_key(&self) -> [u8; 16] {
        let secret = self.cluster.identity_secret.as_deref().unwrap_or("");
        let hash = hash_parts(&["weir identity v1", &self.cluster.id, secret]);
        let (key, _) = hash.split_first_chunk().expect("32 bytes hold 16");
        *key
    }

    /// Returns a hexadecimal digest of the settings that all nodes of a cluster must share: the cluster ID, the identity key,
    /// the tolerated clock skew, the IP prefix lengths and each rule.
    ///
    /// The digest excludes addresses, timeouts, routes, the order of rules, and `sync.mode`, which changes at run time. Its
    /// last eight digits depend only on the identity key, so that `identity_keys_differ` can compare the keys of two nodes.
    #[must_use]
    pub fn digest(&self) -> String {
        let key = encode_hex(&self.identity_key());
        let who = |who: &Selector| selector_digest(who, &key);
        let rules = digest_texts(&self.limits.rules, who);
        let skew = self.bounded.skew.as_millis().to_string();
        let prefixes = self.limits.ip_prefixes;
        let prefixes = format!("{}/{}", prefixes.v4, prefixes.v6);
        let named = |named: &[Selector]| named.iter().map(who).collect::<Vec<_>>().join("\n");
        let (exempt, deny) = (named(&self.limits.exempt), named(&self.limits.deny));
        let mut parts = vec![
            "weir config v5",
            &self.cluster.id,
            &skew,
            &prefixes,
            &exempt,
            &deny,
        ];
        parts.extend(rules.iter().map(String::as_str));
        let exempt_files = self
            .limits
            .exempt_files
            .iter()
            .map(|file| format!("exempt {file}"));
        let files: Vec<_> = exempt_files
            .chain(self.limits.deny_files.iter().map(|file| format!("deny {file}")))
            .collect();
        parts.extend(files.iter().map(String::as_str));
        parts.extend(
            self.limits
                .files
                .addresses
                .values()
                .map(|file| file.digest.as_str()),
        );
        encode_hex(&hash_parts(&parts)[..8]) + &encode_hex(&hash_parts(&["weir identity digest", &key])[..4])
    }
}

/// Returns the digest input for `selector`. A header value may be a guessable secret, so only one byte of its hash is included:
/// that distinguishes two values 255 times out of 256, but does not let a reader of the digest confirm a guess.
fn selector_digest(selector: &Selector, identity_key: &str) -> String {
    match selector {
        Selector::Header(name, value) => {
            let hash = hash_parts(&["weir secret digest", identity_key, value]);
            format!("header:{name}={}", encode_hex(&hash[..1]))
        }
        other => other.to_string(),
    }
}

/// Returns whether two configuration digests show different identity keys, in which case the nodes count one client as two.
#[must_use]
pub fn identity_keys_differ(one: &str, other: &str) -> bool {
    fn identity_key_digits(digest: &str) -> Option<&str> {
        digest.get(16..).filter(|digits| !digits.is_empty())
    }
    matches!((identity_key_digits(one), identity_key_digits(other)), (Some(one), Some(other)) if one != other)
}

/// Returns the SHA-256 of `parts`, each preceded by its length.
pub(crate) fn hash_parts(parts: &[impl AsRef<[u8]>]) -> [u8; 32] {
    let mut hasher = Sha256::new();
    for part in parts {
        let part = part.as_ref();
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize().into()
}
