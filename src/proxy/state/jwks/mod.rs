//! Keeps the keys of JWT issuers up to date, on a dedicated thread. Cached keys stay valid while an issuer is unreachable.
//!
//! - `fetch`: one download of an issuer's keys.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

mod fetch;

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use weir_auth::JwksCache;
use weir_config::DnsConfig;
use weir_io::connector::Connector;

use crate::runtime::background::BackgroundThread;
use fetch::refresh_jwks;

/// Refresh interval, and so the longest time that a withdrawn key stays valid.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// The minimum interval between fetches that an unknown key ID triggers. Any client can send a token with an unknown key ID.
const REFETCH_INTERVAL_MIN: Duration = Duration::from_secs(10);
/// Maximum backoff after consecutive failures; the first is one second.
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// How long a request waits for keys: enough for two TLS connections across continents.
const KEY_WAIT_MAX: Duration = Duration::from_secs(2);
/// Maximum number of requests that wait for keys at once.
const WAITING_REQUESTS_MAX: usize = 1024;

/// The thread that refreshes JWT issuer keys. It ends when this is dropped.
pub(crate) struct JwksRefresher {
    _thread: BackgroundThread,
}

/// Connects requests that need a key with the thread that fetches keys.
pub(crate) struct JwksSignals {
    unknown_key_seen: Notify,
    keys_fetched: Notify,
    waiter_permits: Semaphore,
}

impl Default for JwksSignals {
    fn default() -> Self {
        Self {
            unknown_key_seen: Notify::new(),
            keys_fetched: Notify::new(),
            waiter_permits: Semaphore::new(WAITING_REQUESTS_MAX),
        }
    }
}

impl JwksSignals {
    /// Triggers a fetch of each JWKS that lacked a requested key. A JWKS is skipped if an unknown key has recently triggered
    /// its fetch.
    pub(crate) fn report_unknown_key(&self) {
        self.unknown_key_seen.notify_waiters();
    }

    /// Repeats `attempt` after each successful fetch, until its result is not `pending` or the wait times out.
    /// Does not wait if too many requests already do.
    pub(crate) async fn retry<T>(&self, attempt: impl Fn() -> T, pending: impl Fn(&T) -> bool) -> T {
        let deadline = Instant::now() + KEY_WAIT_MAX;
        let permit = self.waiter_permits.try_acquire();
        loop {
            // Created first, so that a fetch that ends during the attempt is not lost.
            let fetched = self.keys_fetched.notified();
            let outcome = attempt();
            if !pending(&outcome) {
                return outcome;
            }
            self.report_unknown_key();
            if permit.is_err() || timeout_at(deadline, fetched).await.is_err() {
                return outcome;
            }
        }
    }

    /// Waits until a token needs a key that `keys` lacks.
    async fn wait_for_unknown_key(&self, keys: &JwksCache) {
        loop {
            let missed = self.unknown_key_seen.notified();
            if keys.is_missed() {
                return;
            }
            missed.await;
        }
    }
}

impl JwksRefresher {
    /// Starts refreshing `keys`; `None` if there are none.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn start(
        keys: Vec<Arc<JwksCache>>,
        dns: &DnsConfig,
        signals: &Arc<JwksSignals>,
    ) -> io::Result<Option<Self>> {
        if keys.is_empty() {
            return Ok(None);
        }

        let (connector, signals) = (Connector::new(&dns.servers), Arc::clone(signals));
        let run = move || {
            let connector = Rc::new(connector);
            for keys in keys {
                tokio::task::spawn_local(refresh_loop(keys, Rc::clone(&connector), Arc::clone(&signals)));
            }
        };
        let thread = BackgroundThread::spawn("weir-issuers", run, |error| {
            weir_telemetry::log::error!(%error, "failed to start JWKS fetching; tokens that need these keys are rejected");
        })?;
        Ok(Some(Self { _thread: thread }))
    }
}

/// Refreshes `keys` until the task is dropped.
async fn refresh_loop(keys: Arc<JwksCache>, connector: Rc<Connector>, signals: Arc<JwksSignals>) {
    let mut rng = SmallRng::from_os_rng();
    let (mut failures, mut known) = (0, 0);
    let mut misses_from = Instant::now();
    loop {
        let url = keys.url();
        let pause = match refresh_jwks(&keys, &connector).await {
            Ok(count) => {
                keys.set_paused(Instant::now() < misses_from);
                signals.keys_fetched.notify_waiters();
                if failures > 0 || count != known {
                    weir_telemetry::log::info!(%url, count, "fetched JWKS");
                }
                (failures, known) = (0, count);
                REFRESH_INTERVAL
            }
            Err(error) => {
                if failures == 0 {
                    weir_telemetry::log::warn!(%url, %error, "failed to fetch JWKS");
                }
                keys.record_fetch_failure(error.to_string());
                failures += 1;
                backoff(failures)
            }
        };
        let miss = async {
            sleep_until(misses_from).await;
            keys.set_paused(false);
            signals.wait_for_unknown_key(&keys).await;
        };
        // Jitter spreads the fetches of nodes that started together.
        let pause = pause.mul_f64(rng.random_range(0.9..=1.0));
        if timeout(pause, miss).await.is_ok() {
            misses_from = Instant::now() + REFETCH_INTERVAL_MIN;
        }
    }
}

/// The backoff after consecutive `failures`.
fn backoff(failures: u32) -> Duration {
    let pause = Duration::from_secs(1 << failures.saturating_sub(1).min(16));
    pause.min(BACKOFF_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_over_the_waiter_limit_does_not_wait() {
        let signals = JwksSignals::default();
        let is_ready = || {
            let mut context = std::task::Context::from_waker(std::task::Waker::noop());
            std::pin::pin!(signals.retry(|| 0, |_| true))
                .poll(&mut context)
                .is_ready()
        };
        assert!(!is_ready());
        let _all = signals
            .waiter_permits
            .try_acquire_many(WAITING_REQUESTS_MAX.try_into().unwrap())
            .unwrap();
        assert!(is_ready());
    }

    #[test]
    fn an_issuer_that_is_down_is_asked_less_and_less_often_up_to_once_a_minute() {
        let pauses = [1, 2, 3, 6, 7, 99].map(|failures| backoff(failures).as_secs());
        assert_eq!(pauses, [1, 2, 4, 32, 60, 60]);
    }
}
