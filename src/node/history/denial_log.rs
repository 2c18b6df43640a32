//! The recent denials of one node, by client and cause.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, VecDeque};

use super::buffer::{Batch, DeniedClient, REQUEST_IDS_MAX, hash_request_id};
use super::messages::{DenialCause, DenialQuery, DenialRecord};

/// The most entries of all rules together. An entry takes up to 2.5 kB.
const ENTRIES_MAX: usize = 4_096;
/// The maximum number of time intervals in one entry. Older intervals are longer, so the interval that a query cuts through is
/// small compared with the time that it covers.
const INTERVALS_MAX: usize = 31;

/// The denials of one node.
#[derive(Default)]
pub(super) struct DenialLog {
    rules: BTreeMap<String, RuleLog>,
}

#[derive(Default)]
struct RuleLog {
    entries: HashMap<DenialCause, Entry>,
    /// The time of the last denial whose client was forgotten for lack of space.
    dropped_until: u64,
}

#[derive(Default)]
struct Entry {
    name: Option<String>,
    intervals: Vec<Interval>,
    /// The hashes of the last request IDs, each with a time in the second of its request.
    requests: VecDeque<(u64, u64)>,
}

/// The number of denials from the first to the last of them.
#[derive(Clone, Copy)]
struct Interval {
    first_at: u64,
    last_at: u64,
    count: u64,
}

impl DenialLog {
    /// Adds `batch`. Calls `name` if the client has none yet.
    pub(super) fn add(&mut self, cause: DenialCause, batch: &Batch, name: impl FnOnce() -> Option<String>) {
        let rule = self.rules.entry(batch.rule.clone()).or_default();
        if batch.client == DeniedClient::Overflow {
            rule.dropped_until = rule.dropped_until.max(batch.last_at.0);
        }
        let entry = rule.entries.entry(cause).or_default();
        entry.name = entry.name.take().or_else(name);
        entry.add(batch);
    }

    /// Drops the entries beyond [`ENTRIES_MAX`]. Only rules with more than an equal share lose any (max-min fairness).
    pub(super) fn trim(&mut self) {
        let mut rules: Vec<_> = self.rules.values_mut().collect();
        rules.sort_by_key(|rule| Reverse(rule.entries.len()));
        let mut room = ENTRIES_MAX;
        while let Some(rule) = rules.pop() {
            rule.trim(room / (rules.len() + 1));
            room -= rule.entries.len();
        }
    }

    /// Removes the denials before `time`.
    pub(super) fn expire(&mut self, time: u64) {
        self.rules.retain(|_, rule| {
            rule.entries.retain(|_, entry| {
                entry.intervals.retain(|it| it.last_at >= time);
                !entry.intervals.is_empty()
            });
            !rule.entries.is_empty() || rule.dropped_until >= time
        });
    }

    /// Returns the records for the time and the request of `query`.
    pub(super) fn records(&self, query: &DenialQuery) -> impl Iterator<Item = DenialRecord> {
        let request = query.request_id.as_ref().map(|id| hash_request_id(id.as_bytes()));
        let entries = self.rules.values().flat_map(|rule| &rule.entries);
        entries.filter_map(move |(cause, entry)| {
            let (interval, is_exact) = match request {
                Some(id) => (entry.request_since(id, query.since)?, true),
                None => entry.total_since(query.since)?,
            };
            Some(DenialRecord {
                cause: cause.clone(),
                name: entry.name.clone(),
                count: interval.count,
                is_exact,
                first_at: interval.first_at,
                last_at: interval.last_at,
            })
        })
    }

    /// Returns the rules that have forgotten a denial after `time`, each with the time of the last one.
    pub(super) fn dropped_after(&self, time: u64) -> Vec<(String, u64)> {
        let rules = self.rules.iter().filter(|(_, rule)| rule.dropped_until > time);
        rules
            .map(|(name, rule)| (name.clone(), rule.dropped_until))
            .collect()
    }
}

impl RuleLog {
    /// Keeps `count` entries: half of them the newest, and the others those with the most denials.
    fn trim(&mut self, count: usize) {
        if self.entries.len() <= count {
            return;
        }
        let mut entries = Vec::from_iter(std::mem::take(&mut self.entries));
        entries.sort_by_cached_key(|(_, entry)| Reverse(entry.last_at()));
        entries[count / 2..].sort_by_cached_key(|(_, entry)| Reverse(entry.count()));
        let dropped = entries.drain(count..).map(|(_, entry)| entry.last_at());
        self.dropped_until = dropped.fold(self.dropped_until, u64::max);
        self.entries = entries.into_iter().collect();
    }
}

impl Entry {
    fn add(&mut self, batch: &Batch) {
        let now = batch.last_at.0;
        for id in batch.ordered_request_ids() {
            if self.requests.len() == REQUEST_IDS_MAX {
                self.requests.pop_front();
            }
            self.requests.push_back((id, now));
        }
        self.intervals.push(Interval {
            first_at: batch.first_at.0,
            last_at: now,
            count: batch.count,
        });
        if self.intervals.len() > INTERVALS_MAX {
            // Join the neighbors that are shortest in relation to their age.
            let pairs = self
                .intervals
                .windows(2)
                .map(|pair| pair[0].join(pair[1]))
                .enumerate();
            let shortest = pairs.min_by_key(|(_, it)| {
                it.last_at.saturating_sub(it.first_at) * 1_000 / (now.saturating_sub(it.first_at) + 1)
            });
            if let Some((at, joined)) = shortest {
                self.intervals[at] = joined;
                self.intervals.remove(at + 1);
            }
        }
    }

    fn count(&self) -> u64 {
        self.intervals.iter().map(|it| it.count).sum()
    }

    fn last_at(&self) -> u64 {
        self.intervals.iter().map(|it| it.last_at).max().unwrap_or(0)
    }

    /// Returns the denials that are known to be no earlier than `time`, and whether those are all.
    fn total_since(&self, time: u64) -> Option<(Interval, bool)> {
        let recent = self.intervals.iter().filter(|it| it.last_at >= time);
        let is_exact = recent.clone().all(|it| it.first_at >= time);
        let known = recent.map(|it| {
            if it.first_at >= time {
                *it
            } else {
                Interval::at(it.last_at)
            }
        });
        Some((known.reduce(Interval::join)?, is_exact))
    }

    fn request_since(&self, id: u64, time: u64) -> Option<Interval> {
        let matches = self
            .requests
            .iter()
            .filter(|(known, at)| *known == id && *at >= time);
        matches.map(|(_, at)| Interval::at(*at)).reduce(Interval::join)
    }
}

impl Interval {
    fn at(time: u64) -> Self {
        Self {
            first_at: time,
            last_at: time,
            count: 1,
        }
    }

    fn join(self, other: Self) -> Self {
        Self {
            first_at: self.first_at.min(other.first_at),
            last_at: self.last_at.max(other.last_at),
            count: self.count + other.count,
        }
    }
}
