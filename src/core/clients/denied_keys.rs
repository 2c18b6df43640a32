//! Counts this node's denials by key, for operators. All clients that have reached their limit show the same usage, so only the
//! denial counts show which clients keep sending requests.

use std::sync::{Mutex, PoisonError};

use weir_rules::{KeyHash, Period, UnixMillis, Window};

use crate::decide::WindowState;

const CACHE_SETS: usize = 512;
const KEYS_PER_SET: usize = 4;

/// A fixed-size table of the keys that were denied most often. The counts are lower bounds: denials are lost when a key is
/// evicted, or when two threads deny the same key at the same instant.
#[derive(Debug)]
pub struct DeniedKeys(Box<[Mutex<Vec<DeniedKey>>]>);

/// The denials of one key in one window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeniedKey {
    /// The denied key.
    pub key: KeyHash,
    /// The index of the rule.
    pub rule: usize,
    /// The period whose limit was reached.
    pub period: Period,
    /// The window in which the denials were counted.
    pub window: Window,
    /// A lower bound on the number of denials.
    pub count: u64,
}

impl Default for DeniedKeys {
    fn default() -> Self {
        Self((0..CACHE_SETS).map(|_| Mutex::default()).collect())
    }
}

impl DeniedKeys {
    /// Counts a denial of `key` by the limit `denier`. Returns whether this is the key's first recorded denial in that limit's
    /// window. Never blocks.
    pub fn count(&self, key: KeyHash, denier: &WindowState, now: UnixMillis) -> bool {
        let Ok(mut set) = self.0[key.0 as usize % CACHE_SETS].try_lock() else {
            return false;
        };
        set.retain(|known| known.window.end > now);
        let mut window = denier.window;
        if !denier.is_window() {
            // Buckets, concurrency limits and bans have no window, so their denials are counted per minute.
            window.end = Period::Minute.window_at(now).end;
        }
        let is_same =
            |known: &&mut DeniedKey| (known.key, known.rule, known.window) == (key, denier.rule, window);
        if let Some(known) = set.iter_mut().find(is_same) {
            known.count += 1;
            return false;
        }
        let first = DeniedKey {
            key,
            rule: denier.rule,
            period: denier.period,
            window,
            count: 1,
        };
        if set.len() < KEYS_PER_SET {
            set.push(first);
        } else if let Some(rarest) = set.iter_mut().min_by_key(|known| known.count) {
            *rarest = first;
        }
        true
    }

    /// Returns the entries whose windows have not ended.
    #[must_use]
    pub fn read(&self, now: UnixMillis) -> Vec<DeniedKey> {
        // A panic cannot leave an entry half written.
        let sets = self.0.iter();
        let all = sets.flat_map(|set| set.lock().unwrap_or_else(PoisonError::into_inner).clone());
        all.filter(|known| known.window.end > now).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record_denial(denied: &DeniedKeys, key: u128, rule: usize, now: u64) -> bool {
        let (period, now): (Period, _) = ("minute".parse().unwrap(), UnixMillis(now));
        let denier = WindowState {
            rule,
            period,
            window: period.window_at(now),
            limit: 5,
            remaining: 0,
            reset_seconds: 1,
        };
        denied.count(KeyHash(key), &denier, now)
    }

    fn denial_counts(denied: &DeniedKeys, now: u64) -> Vec<(u128, usize, u64)> {
        let all = denied.read(UnixMillis(now));
        all.iter().map(|one| (one.key.0, one.rule, one.count)).collect()
    }

    #[test]
    fn rules_and_windows_are_counted_apart() {
        let denied = DeniedKeys::default();
        assert_eq!(
            [0, 0, 1].map(|rule| record_denial(&denied, 7, rule, 0)),
            [true, false, true]
        );
        assert_eq!(denial_counts(&denied, 59_999), [(7, 0, 2), (7, 1, 1)]);
        assert_eq!(denial_counts(&denied, 60_000), []);
        assert!(record_denial(&denied, 7, 0, 60_000));
        assert_eq!(denial_counts(&denied, 60_000), [(7, 0, 1)]);
    }

    #[test]
    fn a_crowd_neither_grows_the_table_nor_hides_who_asks_most() {
        let denied = DeniedKeys::default();
        for other in 1..=100_000 {
            record_denial(&denied, other, 0, 0);
            if other > 50_000 && other % 100 == 0 {
                record_denial(&denied, 0, 0, 0);
            }
        }
        let counts = denial_counts(&denied, 0);
        assert_eq!(counts.len(), CACHE_SETS * KEYS_PER_SET);
        let (key, _, count) = counts.into_iter().max_by_key(|(.., count)| *count).unwrap();
        assert!(key == 0 && (499..=500).contains(&count), "{key}: {count}");
    }
}
