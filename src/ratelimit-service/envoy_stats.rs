//! The statistics of envoyproxy/ratelimit under their statsd names (src/stats/manager_impl.go).

use std::collections::{HashMap, HashSet};
use std::net::Ipv4Addr;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use weir_core::UnixMillis;
use weir_telemetry::clock::wall_clock;

use crate::descriptors::tree::{Descriptor, DescriptorTree, Entry};

/// The maximum number of statistics keys that contain values from requests. Beyond this number, hits are recorded under the key
/// of the configured descriptor.
const REQUEST_DERIVED_KEYS_MAX: usize = 32_768;
/// The maximum number of keys of any kind.
const STAT_KEYS_MAX: usize = 4 * REQUEST_DERIVED_KEYS_MAX;
/// The idle time after which a key from a request can be evicted from a full table. It far exceeds scrape and flush intervals.
const KEY_IDLE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The minimum time between two sweeps for idle keys. A sweep blocks calls.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum length of a key; longer keys are truncated.
const KEY_BYTES_MAX: usize = 2048;
/// The cap on recorded response times, which are stored in whole milliseconds as in envoyproxy/ratelimit.
const RESPONSE_MILLIS_MAX: usize = 250;

/// The statsd name of the response time.
pub(super) const RESPONSE_TIME_STAT: &str = "ratelimit_server.ShouldRateLimit.response_time";

/// A counter that is reported for each limit.
#[derive(Clone, Copy)]
pub(crate) enum LimitStat {
    TotalHits,
    OverLimit,
    NearLimit,
    WithinLimit,
    ShadowMode,
    TotalNegativeHits,
    DomainNotFound,
}

pub(super) const LIMIT_STAT_NAMES: [&str; 7] = [
    "total_hits",
    "over_limit",
    "near_limit",
    "within_limit",
    "shadow_mode",
    "total_negative_hits",
    "domain_not_found",
];

/// A counter that is reported once for the whole service.
#[derive(Clone, Copy)]
pub(crate) enum ServiceStat {
    TotalRequests,
    ServiceError,
    ConfigLoadSuccess,
    ConfigLoadError,
    GlobalShadowMode,
}

const SERVICE_STAT_NAMES: [&str; 5] = [
    "ratelimit_server.ShouldRateLimit.total_requests",
    "ratelimit.service.call.should_rate_limit.service_error",
    "ratelimit.service.config_load_success",
    "ratelimit.service.config_load_error",
    "ratelimit.service.global_shadow_mode",
];

/// The counters of one key, such as `edge.path_/login`.
#[derive(Default)]
pub(crate) struct LimitStats {
    counts: [AtomicU64; LIMIT_STAT_NAMES.len()],
    last_used_at: AtomicU64,
}

#[derive(Default)]
struct LimitStatsTable {
    by_key: HashMap<Arc<str>, Arc<LimitStats>>,
    /// The keys of the configured descriptors, whose counters are never evicted.
    configured_keys: HashSet<String>,
    swept_at: UnixMillis,
}

/// The statistics of envoyproxy/ratelimit: counters per limit, service counters and response times.
pub(crate) struct EnvoyStats {
    near_limit_ratio: f32,
    limit_stats: RwLock<LimitStatsTable>,
    service_counts: [AtomicU64; SERVICE_STAT_NAMES.len()],
    response_histogram: [AtomicU64; RESPONSE_MILLIS_MAX + 1],
    response_time_sum_micros: AtomicU64,
}

/// The hits of one descriptor, and the counter's value after they were added.
#[derive(Clone, Copy)]
pub(crate) struct HitSample {
    pub(crate) hits: u64,
    pub(crate) count_after_hits: u64,
    pub(crate) limit: u64,
    pub(crate) is_over_limit: bool,
    pub(crate) shadow_mode: bool,
}

impl EnvoyStats {
    pub(super) fn new(near_limit_ratio: f32) -> Self {
        Self {
            near_limit_ratio,
            limit_stats: RwLock::default(),
            service_counts: Default::default(),
            response_histogram: std::array::from_fn(|_| AtomicU64::new(0)),
            response_time_sum_micros: AtomicU64::new(0),
        }
    }

    /// Removes the counters of the descriptors that `tree` no longer has.
    pub(super) fn retain_configured_stats(&self, tree: &DescriptorTree) {
        let policies = tree.policies();
        let keys = policies.map(|(node, _)| configured_stat_key(&tree.path_from_root(node)));
        self.set_configured_keys(keys.collect());
    }

    fn set_configured_keys(&self, keys: HashSet<String>) {
        let limits = &mut *self.limit_stats.write().unwrap_or_else(PoisonError::into_inner);
        for removed in limits.configured_keys.difference(&keys) {
            limits.by_key.remove(removed.as_str());
        }
        limits.configured_keys = keys;
    }

    pub(crate) fn increment(&self, stat: ServiceStat) {
        self.service_counts[stat as usize].fetch_add(1, Relaxed);
    }

    pub(super) fn record_response_time(&self, time: Duration) {
        self.increment(ServiceStat::TotalRequests);
        let millis = usize::try_from(time.as_millis()).unwrap_or(usize::MAX);
        self.response_histogram[millis.min(RESPONSE_MILLIS_MAX)].fetch_add(1, Relaxed);
        self.response_time_sum_micros
            .fetch_add(weir_telemetry::metrics::micros(time), Relaxed);
    }

    /// Returns the counters of a limit that matched `entries`. `path` starts with the domain.
    pub(crate) fn stats_for_limit(
        &self,
        path: &[&Descriptor],
        entries: &[Entry],
        is_detailed: bool,
    ) -> Arc<LimitStats> {
        let Some((domain, levels)) = path.split_first() else {
            return Arc::default();
        };
        let shows_value =
            |level: &Descriptor| (is_detailed || level.value_to_metric) && !level.share_threshold;
        let detailed = levels.iter().any(|level| shows_value(level)).then(|| {
            let parts = levels.iter().zip(entries).map(|(level, (key, value))| {
                let value = match shows_value(level) {
                    true => Some(&**value).filter(|value| is_detailed || !value.is_empty()),
                    false => level.value.as_deref(),
                };
                (&**key, value)
            });
            key(&domain.key, parts)
        });
        self.resolve_limit_stats(detailed.as_deref(), wall_clock(), || configured_stat_key(path))
    }

    /// Returns the counters of a descriptor whose limit came with the request.
    pub(crate) fn stats_for_limit_override(&self, domain: &str, entries: &[Entry]) -> Arc<LimitStats> {
        let parts = entries.iter();
        let parts = parts.map(|(key, value)| (&**key, Some(&**value).filter(|value| !value.is_empty())));
        self.resolve_limit_stats(Some(&key(domain, parts)), wall_clock(), || {
            key(domain, entries.iter().map(|(key, _)| (&**key, None)))
        })
    }

    pub(crate) fn stats_for_unknown_domain(&self, domain: &str) -> Arc<LimitStats> {
        let key = key(domain, std::iter::empty());
        self.resolve_limit_stats(Some(&key), wall_clock(), || "other".to_owned())
    }

    fn resolve_limit_stats(
        &self,
        request_key: Option<&str>,
        now: UnixMillis,
        configured: impl FnOnce() -> String,
    ) -> Arc<LimitStats> {
        let stats = request_key.and_then(|key| self.find_or_add(key, REQUEST_DERIVED_KEYS_MAX, now));
        let stats = stats.or_else(|| self.find_or_add(&configured(), STAT_KEYS_MAX, now));
        let stats = stats.unwrap_or_default();
        stats.last_used_at.store(now.0, Relaxed);
        stats
    }

    fn find_or_add(&self, key: &str, keys_max: usize, now: UnixMillis) -> Option<Arc<LimitStats>> {
        let limits = self.limit_stats.read().unwrap_or_else(PoisonError::into_inner);
        if let found @ Some(_) = limits.by_key.get(key) {
            return found.cloned();
        }
        if limits.by_key.len() >= keys_max && !limits.is_sweep_due(now) {
            return None;
        }
        drop(limits);
        let mut limits = self.limit_stats.write().unwrap_or_else(PoisonError::into_inner);
        if limits.by_key.len() >= keys_max && limits.is_sweep_due(now) {
            limits.evict_idle(now);
        }
        (limits.by_key.len() < keys_max).then(|| Arc::clone(limits.by_key.entry(key.into()).or_default()))
    }

    /// Splits the hits into within, near and over the limit, as envoyproxy/ratelimit does (`GetResponseDescriptorStatus` in
    /// src/limiter/base_limiter.go).
    pub(crate) fn record_hits(&self, stats: &LimitStats, hit: HitSample) {
        let HitSample { hits, limit, .. } = hit;
        // Make the count consistent with the decision. A denial can be caused by a peer's count that has not been replicated
        // yet.
        let after = match hit.is_over_limit {
            true => hit.count_after_hits.max(limit + 1),
            false => hit.count_after_hits.min(limit),
        };
        let before = after.saturating_sub(hits);
        let near = (limit as f32 * self.near_limit_ratio) as u64;
        stats.add(LimitStat::TotalHits, hits);
        let near_hits = after.min(limit).saturating_sub(before.max(near));
        stats.add(LimitStat::NearLimit, near_hits);
        if hit.is_over_limit {
            let over = after - before.max(limit);
            stats.add(LimitStat::OverLimit, over);
            stats.add(LimitStat::ShadowMode, if hit.shadow_mode { over } else { 0 });
        } else {
            stats.add(LimitStat::WithinLimit, hits);
        }
    }

    /// Returns the counters above zero, sorted by name.
    pub(super) fn counters(&self) -> Vec<(String, u64)> {
        // Copy the table before formatting, so that a call that adds a key does not wait long for the lock.
        let table = self.limit_stats.read().unwrap_or_else(PoisonError::into_inner);
        let limits = table.by_key.clone();
        drop(table);
        let service = nonzero_counts(&SERVICE_STAT_NAMES, &self.service_counts);
        let mut counters: Vec<_> = service.map(|(name, count)| (name.to_owned(), count)).collect();
        for (key, stats) in limits {
            let key = sanitize_stat_key(&key);
            let named = |(name, count)| (format!("ratelimit.service.rate_limit.{key}.{name}"), count);
            counters.extend(nonzero_counts(&LIMIT_STAT_NAMES, &stats.counts).map(named));
        }
        counters.sort_unstable();
        // Different keys can have the same sanitized name.
        counters.dedup_by(|next, previous| {
            let is_same = next.0 == previous.0;
            previous.1 = previous.1.wrapping_add(if is_same { next.1 } else { 0 });
            is_same
        });
        counters
    }

    /// Returns a histogram of response times with one bucket per millisecond, and the sum of all response times.
    pub(super) fn response_times(&self) -> (Vec<u64>, Duration) {
        let counts = self.response_histogram.iter().map(|count| count.load(Relaxed));
        let counts = counts.collect();
        let sum = Duration::from_micros(self.response_time_sum_micros.load(Relaxed));
        (counts, sum)
    }
}

impl LimitStatsTable {
    fn is_sweep_due(&self, now: UnixMillis) -> bool {
        !(self.swept_at..self.swept_at.plus(SWEEP_INTERVAL)).contains(&now)
    }

    fn evict_idle(&mut self, now: UnixMillis) {
        self.swept_at = now;
        let is_recent = |stats: &LimitStats| stats.last_used_at.load(Relaxed) > now.minus(KEY_IDLE_TIMEOUT).0;
        self.by_key
            .retain(|key, stats| is_recent(stats) || self.configured_keys.contains(&**key));
    }
}

impl LimitStats {
    pub(crate) fn add(&self, stat: LimitStat, hits: u64) {
        if hits > 0 {
            self.counts[stat as usize].fetch_add(hits, Relaxed);
        }
    }
}

fn nonzero_counts<'a>(
    names: &'a [&'static str],
    counts: &'a [AtomicU64],
) -> impl Iterator<Item = (&'static str, u64)> + 'a {
    let counts = counts.iter().map(|count| count.load(Relaxed));
    names.iter().copied().zip(counts).filter(|(_, count)| *count > 0)
}

/// Returns the key of a descriptor as it is configured. `path` starts with the domain.
fn configured_stat_key(path: &[&Descriptor]) -> String {
    let levels = path.iter().skip(1);
    let levels = levels.map(|level| (&*level.key, level.value.as_deref()));
    key(path.first().map_or("", |domain| &domain.key), levels)
}

/// Builds a statistics key of the form `DOMAIN.KEY_VALUE.KEY`.
pub(super) fn key<'a>(domain: &str, parts: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> String {
    let mut text = String::with_capacity(128);
    let mut push = |part: &str| text.push_str(&part[..part.floor_char_boundary(KEY_BYTES_MAX - text.len())]);
    push(domain);
    for (key, value) in parts {
        [".", key].into_iter().for_each(&mut push);
        if let Some(value) = value {
            ["_", value].into_iter().for_each(&mut push);
        }
    }
    text
}

/// Replaces statsd's separators, and the dots in IPv4 addresses (`SanitizeStatName` in src/utils/utilities.go).
fn sanitize_stat_key(key: &str) -> String {
    let mut text = key.replace(|c: char| matches!(c, ':' | '|') || c.is_control(), "_");
    let mut start = 0;
    while start < text.len() {
        let mut ends = (start + 7..=start + 15).rev();
        let is_ipv4 = |part: &str| part.parse::<Ipv4Addr>().is_ok();
        let is_address = |end: &usize| text.get(start..*end).is_some_and(is_ipv4);
        let is_digit = text.as_bytes()[start].is_ascii_digit();
        match is_digit.then(|| ends.find(is_address)).flatten() {
            Some(end) => {
                let address = text[start..end].replace('.', "_");
                text.replace_range(start..end, &address);
                start = end;
            }
            None => start += 1,
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_year_of_new_values_and_descriptors_new_keys_are_counted_and_no_current_one_was_reset() {
        let stats = EnvoyStats::new(0.8);
        let hit = |value: Option<&str>, configured: &str, now| {
            let found = stats.resolve_limit_stats(value, now, || configured.to_owned());
            found.counts[LimitStat::TotalHits as usize].fetch_add(1, Relaxed) + 1
        };
        let day_of = |day: u64| UnixMillis(day * 86_400_000);
        for day in 1..=365 {
            let (now, descriptor) = (day_of(day), format!("d.day{day}"));
            stats.set_configured_keys([descriptor.as_str(), "d.user", "d.rare"].map(String::from).into());
            assert_eq!(hit(None, &descriptor, now), 1);
            assert_eq!(hit(Some("d.user_regular"), "d.user", now), day);
            for user in 0..300 {
                assert_eq!(hit(Some(&format!("d.user_{day}-{user}")), "d.user", now), 1);
            }
            if day == 1 {
                hit(None, "d.rare", now);
            }
        }
        assert_eq!(hit(None, "d.rare", day_of(365)), 2);
        let keys = &stats.limit_stats.read().unwrap().by_key;
        assert!(
            keys.len() <= REQUEST_DERIVED_KEYS_MAX
                && !keys.contains_key("d.user")
                && !keys.contains_key("d.day364")
        );
    }
}
