//! The health of external authentication services, which the cache and `weir status` read. Does no I/O.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use weir_config::ExternalAuth;

use super::auth_cache::CacheKey;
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
    stalls: Mutex<Stalls>,
}

/// The credentials that a subrequest asks about.
#[derive(Clone, Copy)]
pub(crate) struct CheckedKey {
    pub(crate) key: CacheKey,
    /// Whether the cache has an approval for them.
    pub(crate) was_approved: bool,
}

/// The slow failures since a service last worked.
#[derive(Default)]
struct Stalls {
    count: u32,
    latest_at: Option<Instant>,
    first_key: Option<CacheKey>,
    has_second_key: bool,
    /// Any client can invent keys on which the service fails, so those alone are no evidence of an outage.
    has_approved_key: bool,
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
    /// Records whether the latest answer shows that the service is unreachable, overloaded or broken. `checked` is `None`
    /// for a request without a cache key.
    pub(crate) fn record_answer(
        &self,
        checked: Option<CheckedKey>,
        is_outage: bool,
        started_at: Instant,
        now: Instant,
    ) {
        let mut stalls = lock(&self.stalls);
        if !is_outage {
            *stalls = Stalls::default();
        } else if now >= started_at + STALL_MIN {
            stalls.count = stalls.count.saturating_add(1);
            stalls.latest_at = Some(now);
            if let Some(CheckedKey { key, was_approved }) = checked {
                stalls.has_second_key |= *stalls.first_key.get_or_insert(key) != key;
                stalls.has_approved_key |= was_approved;
            }
        }
    }

    /// Returns the time of the latest slow failure, if the service is down for all keys.
    pub(crate) fn stalled_at(&self) -> Option<Instant> {
        let stalls = lock(&self.stalls);
        let is_down = stalls.count >= OUTAGE_STALLS_MIN && stalls.has_second_key && stalls.has_approved_key;
        stalls.latest_at.filter(|_| is_down)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use http::header::AUTHORIZATION;
    use http::{HeaderMap, HeaderValue};

    use super::*;
    use crate::state::auth_cache::AuthCache;

    /// Returns the key `name`. A capital letter has an approval, and `-` is a request without a key.
    fn checked_key(cache: &AuthCache, name: u8) -> Option<CheckedKey> {
        let line = (name != b'-').then(|| (AUTHORIZATION, HeaderValue::from(u16::from(name))));
        Some(CheckedKey {
            key: cache.key(1, &[AUTHORIZATION], &HeaderMap::from_iter(line))?,
            was_approved: name.is_ascii_uppercase(),
        })
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an `Instant` has no other constructor")]
    fn an_outage_needs_failures_for_two_keys_of_which_one_was_approved() {
        let (cache, start) = (AuthCache::new([0; 16]), Instant::now());
        for (failures, is_down) in [
            ("aaaa", false),
            ("AAAA", false),
            ("abcd", false),
            ("----", false),
            ("A---", false),
            ("AB", false),
            ("AAB", true),
            ("aaB", true),
            ("A-b", true),
        ] {
            let health = ServiceHealth::default();
            for name in failures.bytes() {
                health.record_answer(checked_key(&cache, name), true, start, start + STALL_MIN);
            }
            assert_eq!(health.stalled_at().is_some(), is_down, "{failures}");
        }
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "an `Instant` has no other constructor")]
    fn only_repeated_slow_failures_affect_other_keys_until_the_service_answers() {
        let (health, start) = (ServiceHealth::default(), Instant::now());
        let (cache, mut names) = (AuthCache::new([0; 16]), b'A'..);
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
            health.record_answer(checked_key(&cache, names.next().unwrap()), is_outage, start, end);
            assert_eq!(health.stalled_at(), stalled_at);
        }
    }
}
