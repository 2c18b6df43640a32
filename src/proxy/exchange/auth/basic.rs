//! HTTP Basic authentication against htpasswd hashes, which are slow by design.
//!
//! Workers never hash. One blocking thread per process does, so wrong passwords cost at most one core. Clients queue fairly for
//! it, and verified passwords are cached, so a flood delays only first logins.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use ring::hmac;
use ring::rand::SystemRandom;
use tokio::sync::Mutex as Queue;
use weir_auth::HtpasswdUser;
use weir_config::BasicAuth;

use crate::local_reply::Rejection;

/// The longest wait for the hashing thread.
const HASH_WAIT_MAX: Duration = Duration::from_secs(10);

/// The maximum number of cached passwords, of 32 bytes each. Only correct ones are cached, so guessing cannot evict any.
const CACHED_PASSWORDS_MAX: usize = 16_384;

/// The number of queues that clients are spread over. Only the first request in each queue waits for the hashing thread.
const CLIENT_QUEUE_COUNT: usize = 64;

/// The process-wide password verifier, which outlives reloads. Cache entries include the password hash, so a changed password
/// takes effect immediately.
static VERIFIER: LazyLock<Verifier> = LazyLock::new(|| Verifier {
    cache_key: hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new())
        .expect("the system has randomness"),
    password_cache: Mutex::default(),
    queue_hasher: RandomState::new(),
    client_queues: std::array::from_fn(|_| Queue::new(())),
    hashing_lock: Queue::new(()),
});

struct Verifier {
    cache_key: hmac::Key,
    /// The cache of verified passwords, as HMACs of the htpasswd hash and the password.
    password_cache: Mutex<HashSet<Vec<u8>>>,
    queue_hasher: RandomState,
    client_queues: [Queue<()>; CLIENT_QUEUE_COUNT],
    hashing_lock: Queue<()>,
}

/// Authenticates a request from `client`.
///
/// # Errors
/// Its credentials are missing or wrong, or could not be verified in time.
pub(crate) async fn check_basic_auth(
    config: &BasicAuth,
    headers: &HeaderMap,
    client: IpAddr,
) -> Result<(), Rejection> {
    let is_valid = match credentials(headers) {
        None => false,
        Some((name, password)) => match config.user(&name) {
            Ok(user) => VERIFIER.verify(user, password, client).await?,
            // Verify against a decoy hash, so that an unknown user name takes as long as a wrong password.
            Err(Some(decoy)) => {
                let wrong = decoy_password(&password);
                VERIFIER.verify(decoy, wrong, client).await.map(|_| false)?
            }
            Err(None) => false,
        },
    };
    is_valid.then_some(()).ok_or_else(|| Rejection::Unauthenticated {
        // With `false`, the error message would ask for an API key.
        has_credential: true,
        challenges: vec![config.challenge()],
    })
}

/// Returns a wrong password that takes as long to verify as `password`; hashing time depends on the length. The result never
/// equals a cached password, because a cache hit would return immediately.
fn decoy_password(password: &[u8]) -> Vec<u8> {
    vec![0; password.len().max(1)]
}

/// The name and password of the only `Authorization` header (RFC 7617 §2).
fn credentials(headers: &HeaderMap) -> Option<(Vec<u8>, Vec<u8>)> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let value = values.next().filter(|_| values.next().is_none())?;
    let (scheme, encoded) = value.to_str().ok()?.split_once(' ')?;
    let unpadded = encoded.trim().trim_end_matches('=');
    let mut name = STANDARD_NO_PAD.decode(unpadded).ok()?;
    let password = name.split_off(memchr::memchr(b':', &name)? + 1);
    name.pop();
    scheme.eq_ignore_ascii_case("basic").then_some((name, password))
}

impl Verifier {
    async fn verify(
        &'static self,
        user: &HtpasswdUser,
        password: Vec<u8>,
        client: IpAddr,
    ) -> Result<bool, Rejection> {
        // A hash contains no colon.
        let (key, hash) = (&self.cache_key, user.hash().as_bytes());
        let entry = hmac::sign(key, &[hash, b":", &password].concat());
        let is_verified = || self.password_cache().contains(entry.as_ref());
        if is_verified() {
            return Ok(true);
        }
        let permit = async {
            let client = self.client_queue(client).lock().await;
            // Parallel first requests of one client need only one verification.
            match is_verified() {
                true => None,
                false => Some((client, self.hashing_lock.lock().await)),
            }
        };
        let busy = || Rejection::AuthUnavailable("too many passwords are being verified");
        let waited = tokio::time::timeout(HASH_WAIT_MAX, permit).await;
        let Some(permit) = waited.map_err(|_| busy())? else {
            return Ok(true);
        };
        let user = user.clone();
        // The thread holds the locks, so that a client cannot start another hash by disconnecting.
        let hashing = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let is_valid = user.verify(&password);
            if is_valid {
                self.cache_verified_password(entry.as_ref());
            }
            is_valid
        });
        hashing.await.map_err(|_| busy())
    }

    /// Returns the queue for `client`. IPv6 addresses are grouped by /64, because a client usually has a whole one.
    fn client_queue(&self, client: IpAddr) -> &Queue<()> {
        let network = match client.to_canonical() {
            IpAddr::V4(address) => u128::from(address.to_bits()),
            IpAddr::V6(address) => address.to_bits() >> 64,
        };
        &self.client_queues[self.queue_hasher.hash_one(network) as usize % CLIENT_QUEUE_COUNT]
    }

    fn cache_verified_password(&self, entry: &[u8]) {
        let mut verified = self.password_cache();
        if verified.len() >= CACHED_PASSWORDS_MAX {
            verified.clear();
        }
        verified.insert(entry.to_vec());
    }

    fn password_cache(&self) -> MutexGuard<'_, HashSet<Vec<u8>>> {
        self.password_cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_user_is_verified_with_another_password_of_the_same_length() {
        for length in [1, 72, 4096] {
            let password = vec![b'a'; length];
            let decoy = decoy_password(&password);
            assert!(decoy.len() == length && decoy != password, "{length}");
        }
        assert_ne!(decoy_password(b""), b"");
    }
}
