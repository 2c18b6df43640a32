//! The identity key and the digest of the settings that all nodes of a cluster must share.

use sha2::{Digest as _, Sha256};
use weir_rules::Selector;

use crate::Config;
use crate::sections::rules::json::digest_texts;
use crate::text::format::hex;

impl Config {
    /// The key that client identities are hashed with: the first 16 bytes of SHA-256 over the label
    /// `weir identity v1`, the cluster id and the identity secret, each preceded by its length as a
    /// big-endian u64.
    ///
    /// It depends on nothing that rotates, so that one client stays one while gossip keys change.
    /// Without a secret it follows from the cluster id alone: identities then still differ between
    /// clusters, but whoever knows the id can compute them.
    #[must_use]
    pub fn identity_key(&self) -> [u8; 16] {
        let secret = self.cluster.identity_secret.as_deref().unwrap_or("");
        let hash = hash(&["weir identity v1", &self.cluster.id, secret]);
        let (key, _) = hash.split_first_chunk().expect("32 bytes hold 16");
        *key
    }

    /// Hexadecimal digits that are equal on two nodes exactly when they agree on what has to be
    /// the same in a cluster: its id, the identity key, the tolerated clock difference, how much of an address names a
    /// client, and each rule. Addresses, timeouts, routes and
    /// the order of rules do not count; nor does `sync.mode`, which changes at run time. The last eight are those of the
    /// identity key, for `identity_keys_differ`.
    #[must_use]
    pub fn digest(&self) -> String {
        let key = hex(&self.identity_key());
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
        hex(&hash(&parts)[..8]) + &hex(&hash(&["weir identity digest", &key])[..4])
    }
}

/// Whom a digest speaks of. Of a header's value, which may be a secret that somebody thought up, it has one byte of a hash:
/// two values are told apart 255 times of 256, and whoever reads a digest cannot find out that a guess is right.
fn selector_digest(selector: &Selector, identity_key: &str) -> String {
    match selector {
        Selector::Header(name, value) => {
            let hash = hash(&["weir secret digest", identity_key, value]);
            format!("header:{name}={}", hex(&hash[..1]))
        }
        other => other.to_string(),
    }
}

/// Whether two nodes with these digests count one client as two, since their identity keys differ.
#[must_use]
pub fn identity_keys_differ(one: &str, other: &str) -> bool {
    fn identity_part(digest: &str) -> Option<&str> {
        digest.get(16..).filter(|digits| !digits.is_empty())
    }
    matches!((identity_part(one), identity_part(other)), (Some(one), Some(other)) if one != other)
}

/// Returns the SHA-256 of `parts`, each preceded by its length.
pub(crate) fn hash(parts: &[impl AsRef<[u8]>]) -> [u8; 32] {
    let mut hasher = Sha256::new();
    for part in parts {
        let part = part.as_ref();
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize().into()
}
