//! Sliding windows: the weight of the previous window.
//!
//! The limit applies to the count of the current window plus the part of the previous count that lies within one period
//! before now, assuming that its hits were evenly spaced. A limit L therefore admits at most L hits in any window and at
//! most (1 + s)·L in any interval of s periods (s ≤ 1), and never denies a client whose requests of cost c are at
//! least c/L periods apart, if c divides L. The functions are pure; the table supplies their inputs.

use weir_rules::{KeyHash, RowKey, SyncMode, UnixMillis, Window};

use super::counter_table::CounterTable;
use super::storage::group::RowGroup;
use super::storage::slot::LAST_HIT_OFFSET_MAX;
use super::view::{RowRef, RowView};

/// The hits that one window counted for a key.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WindowUsage {
    pub(crate) hits: u64,
    /// Milliseconds from the start of the window to the last hit; zero if unknown.
    pub(crate) last_hit_offset_ms: u64,
}

/// A request under a sliding limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlidingRequest {
    pub(crate) limit: u64,
    pub(crate) cost: u64,
}

/// Returns the hits of the `previous` window that still count for `request` in `window` at `now`.
///
/// Requests are discrete, so the time-weighted count can be up to one request too high. That would deny a client that is below
/// the permitted rate. However, always subtracting one request would let a limit of 1 admit two requests around a window
/// boundary. The time of the last hit therefore determines how much is subtracted.
pub(crate) fn carryover_hits(
    previous: WindowUsage,
    request: SlidingRequest,
    window: Window,
    now: UnixMillis,
) -> u64 {
    let length = window_length_ms(window);
    let left = window.end.0.saturating_sub(now.0).min(length);
    let weighted = mul_div_ceil(previous.hits, left, length);
    // The most hits within the last period that a client at the permitted rate can have made.
    let overlap = (previous.last_hit_offset_ms.min(length) + left).saturating_sub(length);
    let at_rate = mul_div_ceil(request.limit, overlap, length);
    let discount_max = carryover_discount_max(previous, request, length);
    at_rate.clamp(weighted.saturating_sub(discount_max), weighted)
}

/// Returns the maximum number of hits that may be subtracted from the weighted count of the `previous` window. This is the
/// request's cost, or zero if the hits in that window came faster than the permitted rate.
fn carryover_discount_max(previous: WindowUsage, request: SlidingRequest, length: u64) -> u64 {
    // The time of the last hit is stored rounded down.
    let last_hit = previous.last_hit_offset_ms + length / LAST_HIT_OFFSET_MAX;
    let is_at_rate =
        previous.hits <= mul_div_ceil(request.limit, last_hit, length).saturating_add(request.cost);
    if is_at_rate { request.cost } else { 0 }
}

/// Returns `hits * part / whole`, rounded up.
fn mul_div_ceil(hits: u64, part: u64, whole: u64) -> u64 {
    match hits.checked_mul(part) {
        Some(product) => product.div_ceil(whole),
        None => {
            let scaled = (u128::from(hits) * u128::from(part)).div_ceil(u128::from(whole));
            u64::try_from(scaled).unwrap_or(u64::MAX)
        }
    }
}

/// The usage of a window and of the one before it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AdjacentWindowUsage {
    pub(crate) previous: WindowUsage,
    pub(crate) current: WindowUsage,
}

/// Returns the earliest time at which `hits` more fit under `limit`, if nothing else is counted until then. `next` is the
/// window after `window`.
pub(crate) fn fits_at(
    limit: u64,
    hits: u64,
    usage: AdjacentWindowUsage,
    window: Window,
    next: Window,
) -> UnixMillis {
    let request = SlidingRequest { limit, cost: hits };
    match limit.checked_sub(usage.current.hits.saturating_add(hits)) {
        Some(room) => carryover_decayed_at(usage.previous, request, room, window),
        None => carryover_decayed_at(usage.current, request, limit.saturating_sub(hits), next),
    }
}

/// Returns the earliest time in `window` at which [`carryover_hits`] is at most `room`.
fn carryover_decayed_at(
    previous: WindowUsage,
    request: SlidingRequest,
    room: u64,
    window: Window,
) -> UnixMillis {
    let length = window_length_ms(window);
    let span = |hits: u64, of: u64| {
        let span = u128::from(hits) * u128::from(length) / u128::from(of.max(1));
        u64::try_from(span).unwrap_or(u64::MAX).min(length)
    };
    let time_to_decay = |hits| {
        if previous.hits <= hits {
            0
        } else {
            length - span(hits, previous.hits)
        }
    };
    let last_hit_ms = previous.last_hit_offset_ms.min(length);
    let at_rate = last_hit_ms.saturating_sub(span(room, request.limit));
    let discounted = time_to_decay(room + carryover_discount_max(previous, request, length));
    UnixMillis(window.start.0 + time_to_decay(room).min(discounted.max(at_rate)))
}

fn window_length_ms(window: Window) -> u64 {
    window.end.0.saturating_sub(window.start.0).max(1)
}

/// The resolution, in milliseconds, in which a slot stores the time of the last hit in `window`.
fn last_hit_resolution_ms(window: Window) -> u64 {
    let length = window.end.0.saturating_sub(window.start.0);
    length.div_ceil(LAST_HIT_OFFSET_MAX).max(1)
}

impl CounterTable {
    /// Returns the known usage of `key` in `group`. A key whose row was evicted has the count that a new row would inherit, so
    /// it may be denied a little early, but never late.
    pub(crate) fn window_usage(&self, group: &RowGroup, key: KeyHash, mode: SyncMode) -> WindowUsage {
        let (row, counts) = self.peek(group, group.fingerprint(key));
        let (rule, window) = (group.rule, group.window);
        let hits = if mode == SyncMode::Local {
            counts.own
        } else {
            counts.total()
        };
        WindowUsage {
            hits: hits.saturating_sub(self.refunded_hits(&RowKey { rule, window, key })),
            last_hit_offset_ms: row.map_or(0, |row| self.last_hit_offset_ms(row, group.window)),
        }
    }

    /// Returns the row of the same key in the previous window, if it exists and the rule has sliding windows.
    pub(crate) fn find_previous_window_row(&self, key: &RowKey) -> Option<RowRef> {
        let window = self.policies.previous_window_if_sliding(key.rule, key.window)?;
        self.find(&RowKey { window, ..*key })
    }

    /// Returns the known hits that count against a row's limit at `now`, including the previous sliding window's carryover.
    pub(crate) fn weighted_hits(&self, view: &RowView, now: UnixMillis) -> u64 {
        let total = self.net_hits(&view.key, view.total());
        if !view.slides() {
            return total;
        }
        total.saturating_add(self.carryover_hits(&view.key, now))
    }

    /// Returns the hits of the previous sliding window that still count at `now` in the window of `key`.
    pub(crate) fn carryover_hits(&self, key: &RowKey, now: UnixMillis) -> u64 {
        self.carryover_hits_for_cost(key, 1, now)
    }

    /// Like [`CounterTable::carryover_hits`], for a request of the given `cost`.
    pub(crate) fn carryover_hits_for_cost(&self, key: &RowKey, cost: u64, now: UnixMillis) -> u64 {
        let Some(window) = self.policies.previous_window_if_sliding(key.rule, key.window) else {
            return 0;
        };
        let stated = self.per_request_limit(key);
        let key = &self.parent_row(key).unwrap_or(*key);
        let policy = self.policies.get(key.rule, window);
        let mode = policy.map_or(SyncMode::default(), |policy| policy.mode);
        let group = self.find_group(key.rule, window);
        let client = self.key_after_resets(key.rule, window, key.key);
        let previous = group.map_or_else(WindowUsage::default, |group| {
            self.window_usage(&group, client, mode)
        });
        let usual = || Some(self.policies.get(key.rule, key.window)?.limit);
        let limit = stated.or_else(usual).unwrap_or(0);
        carryover_hits(previous, SlidingRequest { limit, cost }, key.window, now)
    }

    /// Records that the row in `slot`, of the sliding `window`, counted a hit at `now`.
    pub(crate) fn record_last_hit_time(&self, slot: u32, window: Window, now: UnixMillis) {
        let elapsed = now.min(window.end).0.saturating_sub(window.start.0);
        let slot = self.rows.slot(slot);
        slot.raise_last_hit_offset(elapsed / last_hit_resolution_ms(window));
    }

    /// Returns the milliseconds from the start of `window` to the last known hit of `row`, rounded down.
    pub(crate) fn last_hit_offset_ms(&self, row: RowRef, window: Window) -> u64 {
        let slot = self.rows.slot_of(row);
        slot.map_or(0, |slot| slot.last_hit_offset() * last_hit_resolution_ms(window))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const WINDOW_MS: u64 = 1_000;

    fn nth_window(number: u64) -> Window {
        Window {
            start: UnixMillis(number * WINDOW_MS),
            end: UnixMillis((number + 1) * WINDOW_MS),
        }
    }

    fn usage(hits: u64, last_hit: u64) -> WindowUsage {
        WindowUsage {
            hits,
            last_hit_offset_ms: last_hit,
        }
    }

    /// Admits `hits` if they fit, as a limiter does.
    fn admit(counts: &mut [WindowUsage], limit: u64, hits: u64, now: u64) -> bool {
        let at = (now / WINDOW_MS) as usize;
        let previous = if at == 0 {
            WindowUsage::default()
        } else {
            counts[at - 1]
        };
        let carryover = carryover_hits(
            previous,
            SlidingRequest { limit, cost: hits },
            nth_window(now / WINDOW_MS),
            UnixMillis(now),
        );
        let fits = counts[at].hits + carryover + hits <= limit;
        if fits {
            counts[at] = usage(counts[at].hits + hits, now % WINDOW_MS);
        }
        fits
    }

    #[test]
    fn the_window_before_counts_by_its_part_within_a_period() {
        let at = |now| {
            carryover_hits(
                usage(10, WINDOW_MS),
                SlidingRequest { limit: 10, cost: 1 },
                nth_window(1),
                UnixMillis(now),
            )
        };
        assert_eq!(
            [1_000, 1_001, 1_100, 1_500, 1_999, 2_000].map(at),
            [10, 10, 9, 5, 1, 0]
        );
        // The intermediate product exceeds 64 bits in this case.
        let year = Window {
            start: UnixMillis(0),
            end: UnixMillis(31_622_400_000),
        };
        let most = 1_000_000_000_000;
        assert_eq!(
            carryover_hits(
                usage(most, year.end.0),
                SlidingRequest { limit: most, cost: 1 },
                year,
                UnixMillis(15_811_200_000)
            ),
            500_000_000_000
        );
    }

    #[test]
    fn a_limit_of_one_admits_the_next_hit_exactly_one_period_later() {
        for last_hit in [0, 1, 400, 999] {
            let mut counts = [usage(1, last_hit), WindowUsage::default()];
            assert!(!admit(&mut counts, 1, 1, last_hit + WINDOW_MS - 1));
            assert!(admit(&mut counts, 1, 1, last_hit + WINDOW_MS));
        }
    }

    proptest! {
        /// Checks the module's bound on admitted hits per interval, using the time of each admission.
        #[test]
        fn no_stretch_admits_more_than_its_length_allows(
            limit in 1u64..60,
            requests in proptest::collection::vec((0u64..400, 1u64..4), 1..400),
        ) {
            let mut counts = vec![WindowUsage::default(); 400];
            let mut admitted: Vec<(u64, u64)> = Vec::new();
            let mut now = 0;
            for (pause, hits) in requests {
                // Send many requests without a pause, because bursts are the worst case for the bound.
                now += if pause < 300 { 0 } else { pause };
                if now >= 399 * WINDOW_MS {
                    break;
                }
                if admit(&mut counts, limit, hits, now) {
                    admitted.push((now, hits));
                }
            }
            for (at, (start, _)) in admitted.iter().enumerate() {
                let mut sum = 0;
                for (end, hits) in admitted[at..].iter().take_while(|(end, _)| end - start <= WINDOW_MS) {
                    sum += hits;
                    prop_assert!(sum * WINDOW_MS <= limit * (WINDOW_MS + end - start), "{sum} of {limit} in {}", end - start);
                }
            }
        }

        #[test]
        fn a_client_that_stays_under_the_rate_is_never_denied(
            (limit, cost) in (1u64..60, prop_oneof![Just(1), 2u64..50]).prop_map(|(requests, cost)| (requests * cost, cost)),
            pauses in proptest::collection::vec(prop_oneof![Just(0), 0u64..5, 0..WINDOW_MS], 1..190),
        ) {
            let mut counts = vec![WindowUsage::default(); 400];
            let mut now = 0;
            for pause in pauses {
                now += (WINDOW_MS * cost).div_ceil(limit) + pause;
                prop_assert!(admit(&mut counts, limit, cost, now), "at {now}");
            }
        }

        /// The retry time reported to a denied client is accurate to the millisecond.
        #[test]
        fn a_request_fits_when_it_is_said_to_and_not_before(
            (limit, previous, current, hits) in (1u64..1_000)
                .prop_flat_map(|limit| (Just(limit), 0..=limit, 0..=limit, 1..=limit)),
            elapsed in 0..WINDOW_MS,
            last_hit in 0..WINDOW_MS,
        ) {
            let (previous, current) = (usage(previous, last_hit), usage(current, last_hit.min(elapsed)));
            let now = WINDOW_MS + elapsed;
            let fits = |at: u64| {
                let mut counts = [previous, current, WindowUsage::default(), WindowUsage::default()];
                admit(&mut counts, limit, hits, at)
            };
            prop_assume!(!fits(now));
            let at = fits_at(limit, hits, AdjacentWindowUsage { previous, current }, nth_window(1), nth_window(2)).0;
            prop_assert!(at > now && fits(at) && !fits(at - 1), "{at}");
        }
    }
}
