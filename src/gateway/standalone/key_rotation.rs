//! Rotates the gossip key when the TLS key that it is derived from changes.

use std::sync::Arc;
use std::time::Duration;

use weir_cluster::ClusterHandle;
use weir_cluster::crypto::keyring::{GossipKey, Keyring};
use weir_ratelimit_service::standalone::Standalone;

/// The duration of each phase of a gossip key rotation. In the first phase, the new key is used only for decryption. In the
/// second, the new key encrypts and the previous key still decrypts. Kubelets update a mounted Secret within about 90 s of each
/// other.
const KEY_OVERLAP: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The keys in use, oldest first, each with the time at which it was first seen. Pure.
struct KeyRotation(Vec<(GossipKey, Duration)>);

impl KeyRotation {
    /// Records the current `key`, and returns the keyring at `now`, with the encryption key first.
    fn update_keyring(&mut self, key: GossipKey, now: Duration) -> Vec<GossipKey> {
        match self.0.iter().position(|(known, _)| *known == key) {
            // The key was reverted to an earlier one, so remove all newer keys.
            Some(known) => self.0.truncate(known + 1),
            None => {
                self.0.truncate(Keyring::KEYS_MAX - 1);
                self.0.push((key, now));
            }
        }
        let latest =
            |keys: &[(GossipKey, Duration)], age| keys.iter().rposition(|(_, since)| *since + age <= now);
        self.0.drain(..latest(&self.0, 2 * KEY_OVERLAP).unwrap_or(0));
        let mut keys: Vec<_> = self.0.iter().map(|(key, _)| key.clone()).collect();
        keys.swap(0, latest(&self.0, KEY_OVERLAP).unwrap_or(0));
        keys
    }
}

#[expect(clippy::disallowed_methods, reason = "a shell: keys age by the real clock")]
pub(super) async fn rotate_keys(service: Arc<Standalone>, cluster: Arc<ClusterHandle>, first: GossipKey) {
    let started = tokio::time::Instant::now();
    let (mut rotation, mut active) = (KeyRotation(vec![(first.clone(), Duration::ZERO)]), vec![first]);
    while let Some(secret) = service.tls_secret() {
        let keys = rotation.update_keyring(GossipKey::derive(&secret), started.elapsed());
        if keys != active {
            let lines: Vec<_> = keys.iter().map(GossipKey::to_base64).collect();
            cluster.set_keys(&Keyring::parse(&lines.join("\n")).expect("the keys are distinct and few"));
            weir_telemetry::log::info!(
                keys = keys.len(),
                "gossip keys rotated after a change of the TLS key"
            );
            active = keys;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_key_decrypts_at_once_encrypts_after_the_overlap_and_then_stands_alone() {
        let key = |name: u8| GossipKey::derive(&[name]);
        let mut rotation = KeyRotation(vec![(key(b'a'), Duration::ZERO)]);
        for (second, current, expected) in [
            (5, b'a', "a"),
            (10, b'b', "ab"),
            (129, b'b', "ab"),
            (130, b'b', "ba"),
            (249, b'b', "ba"),
            (250, b'b', "b"),
            // A change that is reverted.
            (300, b'c', "bc"),
            (310, b'b', "b"),
        ] {
            let keys = rotation.update_keyring(key(current), Duration::from_secs(second));
            assert_eq!(
                keys,
                expected.bytes().map(key).collect::<Vec<_>>(),
                "at {second} s"
            );
        }
        for name in 0..20 {
            let keys = rotation.update_keyring(key(name), Duration::from_secs(600));
            assert!(keys.len() <= Keyring::KEYS_MAX && keys[0] == key(b'b') && keys.contains(&key(name)));
        }
    }
}
