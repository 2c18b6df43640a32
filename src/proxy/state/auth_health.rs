//! The health of external authentication services, which the cache and `weir status` read. Does no I/O.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use weir_config::ExternalAuth;

use crate::upstream::FailureStreak;

/// The duration from which a failure is worth sparing the other keys. A quicker one may concern only its own key, and the others
/// lose little by asking.
const STALL_MIN: Duration = Duration::from_millis(100);
/// The number of such failures, without a regular answer between them, that makes an outage. A working service also fails at times.
const OUTAGE_STALLS_MIN: u32 = 3;

/// The health of each service, by upstream and path. An entry lasts while any configuration has a route with that service.
#[derive(Default)]
pub(crate) struct AuthServices(Mutex<BTreeMap<(String, String), Weak<ServiceHealth>>>);

/// The latest answers of one service to all workers.
#[derive(Default)]
pub(crate) struct ServiceHealth {
    pub(crate) failures: FailureStreak,
    /// The number of slow failures since the service last worked, and the time of the latest.
    stalls: Mutex<(u32, Option<Instant>)>,
}

impl AuthServices {
    /// Returns the health of the service in `config`.
    pub(crate) fn health(&self, config: &ExternalAuth) -> Arc<ServiceHealth> {
        let mut services = lock(&self.0);
        let known = services
            .entry((config.upstream.clone(), config.path.to_string()))
            .or_default();
        let health = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&health);
        health
    }

    /// Returns the upstream and the reason for each service whose latest subrequests have all failed.
    pub(crate) fn failing(&self, now: Instant) -> Vec<(String, String)> {
        let mut services = lock(&self.0);
        services.retain(|_, health| health.strong_count() > 0);
        let failing = services.iter().filter_map(|((upstream, _), health)| {
            Some((
                upstream.clone(),
                health.upgrade()?.failures.reportable_reason(now)?,
            ))
        });
        failing.collect()
    }
}

impl ServiceHealth {
    /// Records whether the latest answer shows that the service is unreachable, overloaded or broken.
    pub(crate) fn record_answer(&self, is_outage: bool, started_at: Instant, now: Instant) {
        let mut stalls = lock(&self.stalls);
        if !is_outage {
            *stalls = (0, None);
        } else if now >= started_at + STALL_MIN {
            *stalls = (stalls.0.saturating_add(1), Some(now));
        }
    }

    /// Returns the time of the latest slow failure, if the service is down for all keys.
    pub(crate) fn stalled_at(&self) -> Option<Instant> {
        let (count, latest) = *lock(&self.stalls);
        latest.filter(|_| count >= OUTAGE_STALLS_MIN)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an `Instant` has no other constructor")]
    fn only_repeated_slow_failures_affect_other_keys_until_the_service_answers() {
        let (health, start) = (ServiceHealth::default(), Instant::now());
        let (quick, slow) = (start + STALL_MIN / 2, start + STALL_MIN);
        for (is_outage, end, stalled_at) in [
            (true, quick, None),
            (true, quick, None),
            (true, slow, None),
            (true, slow, None),
            (false, slow, None),
            (true, slow, None),
            (true, slow, None),
            (true, slow, Some(slow)),
            (true, quick, Some(slow)),
            (false, quick, None),
        ] {
            health.record_answer(is_outage, start, end);
            assert_eq!(health.stalled_at(), stalled_at);
        }
    }
}
