//! The busiest windows of the busiest clients of one node, with a bound on everything that is dropped.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use weir_core::table::BusiestRows;
use weir_core::{RuleId, UnixMillis};

use super::messages::{ClientDemand, DemandBound, WindowDemand};

/// The clients kept for each counter and hour.
pub(super) const CLIENTS_MAX: usize = 128;
/// The clients kept for all counters and hours together. A client takes up to 600 bytes.
const ALL_CLIENTS_MAX: usize = 20_000;
/// The windows kept for each client and hour.
const WINDOWS_MAX: usize = 8;
const HOUR_MILLIS: u64 = 3_600_000;

/// The ended windows by counter and by the hour in which they ended, so that a peak expires without taking later ones with it.
#[derive(Default)]
pub(super) struct PeakLog(BTreeMap<(RuleId, u64), Ranking>);

/// The busiest clients of some windows.
#[derive(Default)]
pub(super) struct Ranking {
    pub(super) clients: HashMap<u128, ClientDemand>,
    pub(super) omitted: DemandBound,
    has_changed: bool,
}

impl PeakLog {
    /// Returns the ranking for the window of `counter` that ends at `end`.
    pub(super) fn ranking(&mut self, counter: RuleId, end: UnixMillis) -> &mut Ranking {
        self.0.entry((counter, end.0 / HOUR_MILLIS)).or_default()
    }

    /// Restores the size limits, and passes each changed ranking to `visit`.
    pub(super) fn trim(&mut self, mut visit: impl FnMut(RuleId, &mut Ranking)) {
        let clients = (ALL_CLIENTS_MAX / self.0.len().max(1)).min(CLIENTS_MAX);
        for ((counter, _), ranking) in &mut self.0 {
            if std::mem::take(&mut ranking.has_changed) || ranking.clients.len() > clients {
                ranking.trim(clients, WINDOWS_MAX);
                visit(*counter, ranking);
            }
        }
    }

    /// Removes the hours before `time`.
    pub(super) fn expire(&mut self, time: u64) {
        self.0.retain(|(_, hour), _| *hour >= time / HOUR_MILLIS);
    }

    /// Returns the windows of `counter` that ended after `time`.
    pub(super) fn after(&self, counter: RuleId, time: u64) -> Ranking {
        let mut all = Ranking::default();
        for (_, hour) in self.0.range((counter, time / HOUR_MILLIS)..=(counter, u64::MAX)) {
            all.omitted.raise(hour.omitted);
            for (key, client) in &hour.clients {
                let merged = all.clients.entry(*key).or_default();
                merged.name = client.name.clone().or(merged.name.take());
                merged.tier = client.tier.or(merged.tier);
                merged
                    .windows
                    .extend(client.windows.iter().filter(|it| it.end > time));
                merged.omitted.raise(client.omitted);
            }
        }
        all
    }
}

impl Ranking {
    /// Adds the `rows` of the window that ends at `end`.
    pub(super) fn add_rows(&mut self, end: UnixMillis, rows: &BusiestRows) {
        self.omitted.hits = self.omitted.hits.max(rows.omitted_hits_max());
        for row in rows.iter() {
            let window = WindowDemand {
                end: end.0,
                total: row.total,
                own: row.own,
                denied: 0,
            };
            self.add(row.key.0, window);
        }
    }

    /// Adds `window`. Its counted hits may have been added before, but not its denied hits.
    pub(super) fn add(&mut self, key: u128, window: WindowDemand) {
        self.has_changed = true;
        let windows = &mut self.clients.entry(key).or_default().windows;
        match windows.iter_mut().find(|known| known.end == window.end) {
            Some(known) => {
                known.total = known.total.max(window.total);
                known.own = known.own.max(window.own);
                known.denied += window.denied;
            }
            None => windows.push(window),
        }
    }

    /// Keeps at most `clients_max` clients, each with at most `windows_max` windows.
    pub(super) fn trim(&mut self, clients_max: usize, windows_max: usize) {
        let mut clients = Vec::from_iter(std::mem::take(&mut self.clients));
        clients.sort_by_cached_key(|(key, client)| (Reverse(client.peak()), *key));
        for (rank, (key, mut client)) in clients.into_iter().enumerate() {
            if rank < clients_max && !client.windows.is_empty() {
                client.trim(windows_max);
                self.clients.insert(key, client);
            } else {
                client.trim(0);
                self.omitted.raise(client.omitted);
            }
        }
    }
}

impl ClientDemand {
    fn peak(&self) -> u64 {
        self.windows
            .iter()
            .map(WindowDemand::known_hits)
            .max()
            .unwrap_or(0)
    }

    /// Keeps `count` windows: half of them the highest, and the others the latest that are near the peak.
    ///
    /// Only the hits of one window add up across nodes. Under steady traffic, chance decides which are the highest on a node,
    /// but the latest are the same on all.
    fn trim(&mut self, count: usize) {
        if self.windows.len() <= count {
            return;
        }
        let near_peak = self.peak() / 3 * 2;
        self.windows
            .sort_unstable_by_key(|it| Reverse((it.known_hits(), it.end)));
        self.windows[count / 2..].sort_unstable_by_key(|it| Reverse((it.known_hits() >= near_peak, it.end)));
        for dropped in self.windows.drain(count..) {
            self.omitted.raise(dropped.bound());
        }
        self.windows.shrink_to(count + 1);
    }
}
