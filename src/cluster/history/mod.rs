//! Tracks the periods in which a node's counts may be missing hits (docs/internals/adr/0069). This module does no I/O;
//! `handle::history` updates the history, and `gaps` reads it for one report.
//!
//! A history is a CRDT that is gossiped and stored together with the counts. A record that hits were lost is merged from any
//! node. A record that a period is complete is merged only after the counts of that period have arrived.

mod gaps;
mod last_frames;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weir_core::membership::Member;
use weir_core::replica::ReplicaId;
use weir_core::{RuleId, UnixMillis, Window};

pub(crate) use self::gaps::GapQuery;

/// The maximum size of a serialized history that the parser accepts. The other bounds in this module keep a valid history below
/// this size.
pub(crate) const HISTORY_BYTES_MAX: usize = 56 << 10;
/// The maximum number of rule windows with usage reports, across all rules. Reports for any further windows are marked
/// incomplete.
const REPORTED_WINDOWS_MAX: usize = 400;
/// The maximum numbers of covered intervals and of process runs that a history retains. Dropping an entry is safe, because it
/// can only cause more reports to be marked incomplete.
const COVERED_INTERVALS_MAX: usize = 32;
const RUNS_WITH_GAPS_MAX: usize = 64;
const COMPLETE_RUNS_MAX: usize = 128;
/// The maximum age of a snapshot whose history a restarted node continues without a gap. An older snapshot may be a backup, or
/// other nodes may have run since it was written.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(3_600);
/// The period before a node's last frame in which the node may have counted hits without sending them. It is the longest
/// `sync.tick`, plus time for anti-entropy repair.
const UNSENT_HITS_MARGIN: Duration = Duration::from_secs(15);
const FOREVER: UnixMillis = UnixMillis(u64::MAX);
/// The start of the key of a run that stands for a meter window with lost rows. No node ID contains a space. Version 0.5.0
/// relays and stores such a run, and marks its window.
const LOST_METER_PREFIX: &str = "meter ";

/// A CRDT that records for which periods a node's counts are complete, and when hits may have been lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CoverageHistory {
    /// The intervals whose counts have reached this node, sorted and disjoint. In memory, the last one has no end.
    covered: Vec<(UnixMillis, UnixMillis)>,
    /// The rule windows that have usage reports on this node. Each value is the last time at which any gateway ran without a
    /// report for that window.
    pub(crate) meters: BTreeMap<String, UnixMillis>,
    /// The processes that have disappeared, by replica ID, and the meter windows that have lost rows.
    runs: BTreeMap<String, ProcessRun>,
    /// The last time at which a node dropped counts of unknown rules for lack of capacity.
    evicted_at: UnixMillis,
    /// The last time at which a process that is not in `runs` stopped with unsent counts.
    unflushed_at: UnixMillis,
    /// The end of the history restored from disk. Cleared when `meters` is first set.
    #[serde(skip)]
    restored_until: Option<UnixMillis>,
    /// The number of times that this process dropped counts for lack of capacity, as of the last update of `evicted_at`.
    #[serde(skip)]
    losses: u64,
    #[serde(skip)]
    pub(crate) last_frames: last_frames::LastFrames,
}

/// One run of a process. Hits between `held` and `end` may be missing. Both times merge by their maximum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ProcessRun {
    /// The time up to which the counts of the process have arrived.
    held: UnixMillis,
    /// The time up to which the process may have counted.
    end: UnixMillis,
    /// The time by which an unreachable process was known to be gone, or [`FOREVER`]. Until then, it may have served requests
    /// in a partition. Merges by its minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    gone: Option<UnixMillis>,
    /// The address of an unreachable process, if discovery listed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<SocketAddr>,
}

impl ProcessRun {
    fn new(held: UnixMillis, end: UnixMillis) -> Self {
        Self {
            held,
            end,
            ..Self::default()
        }
    }

    /// Returns the time up to which the process may have counted. `is_member` means that membership still lists it.
    fn counted_until(self, is_member: bool, now: UnixMillis) -> UnixMillis {
        match self.gone {
            Some(FOREVER) if is_member || self.address.is_some() => self.end.max(now),
            None | Some(FOREVER) => self.end,
            Some(gone) => self.end.max(gone),
        }
    }

    fn has_gap(self) -> bool {
        self.held < self.end
    }
}

impl CoverageHistory {
    /// Returns the history of a node that starts without any counts.
    pub(crate) fn new(now: UnixMillis) -> Self {
        Self::default().resume_after_restart(None, false, now)
    }

    /// Continues a history that was loaded from disk.
    ///
    /// If `valid_until` is set, the restored counts are complete at most up to that time. If `is_intact` is false, other
    /// processes may have run since the history was saved.
    pub(crate) fn resume_after_restart(
        mut self,
        valid_until: Option<UnixMillis>,
        is_intact: bool,
        now: UnixMillis,
    ) -> Self {
        let saved_at = self.covered.last().map(|last| last.1).unwrap_or_default();
        let is_recent = (saved_at..=saved_at.plus(SNAPSHOT_AGE_MAX)).contains(&now);
        if is_intact && is_recent && valid_until.is_none() {
            // The downtime leaves no gap, provided that the final counts of the previously live processes arrive later.
            self.covered.push((saved_at, FOREVER));
            for run in self.runs.values_mut().filter(|run| run.end == FOREVER) {
                run.end = now.max(run.held.plus(Duration::from_millis(1)));
            }
        } else {
            let end = valid_until.unwrap_or(saved_at).min(now).minus(UNSENT_HITS_MARGIN);
            self.covered.iter_mut().for_each(|it| it.1 = it.1.min(end));
            self.covered.push((now, FOREVER));
            self.runs.retain(|_, run| run.has_gap() && run.end != FOREVER);
        }
        self.restored_until = Some(saved_at);
        self.compact(now);
        self
    }

    /// Returns the history for a snapshot taken at `now`. `live` lists each live process with the time at which it was last
    /// seen.
    pub(crate) fn for_snapshot<'a>(
        &self,
        live: impl IntoIterator<Item = (&'a ReplicaId, UnixMillis)>,
        now: UnixMillis,
    ) -> Self {
        let mut saved = self.clone();
        saved.covered.iter_mut().for_each(|it| it.1 = it.1.min(now));
        for (replica, held) in live {
            saved.merge_process_run(replica.to_string(), ProcessRun::new(held, FOREVER));
        }
        saved
    }

    pub(crate) fn to_text(&self) -> String {
        serde_json::to_string(self).expect("all keys are strings")
    }

    /// Parses a history. Invalid text yields an empty history, which marks no period as complete.
    pub(crate) fn from_text(text: &str) -> Self {
        let history = (text.len() <= HISTORY_BYTES_MAX).then(|| serde_json::from_str(text).ok());
        history.flatten().unwrap_or_default()
    }

    /// Sets the rule windows for which this node produces usage reports from `now` on.
    pub(crate) fn set_usage_meters(&mut self, meters: Vec<String>, now: UnixMillis) {
        let unreported_at = self.restored_until.take().unwrap_or(now);
        let known = std::mem::take(&mut self.meters);
        for meter in meters.into_iter().take(REPORTED_WINDOWS_MAX) {
            let at = known.get(&meter).copied().unwrap_or(unreported_at);
            self.meters.insert(meter, at);
        }
    }

    /// Records the `total` number of times that this node has dropped counts of unknown rules for lack of capacity.
    pub(crate) fn record_capacity_losses(&mut self, total: u64, now: UnixMillis) {
        if std::mem::replace(&mut self.losses, total) < total {
            // Round the time up so that it changes rarely, because every change is gossiped.
            self.evicted_at = self.evicted_at.max(UnixMillis(now.0.next_multiple_of(10_000)));
        }
    }

    /// Records that a full table has lost a row of `meter` in `window`.
    pub(crate) fn record_lost_meter(&mut self, meter: RuleId, window: Window) {
        let key = format!("{LOST_METER_PREFIX}{:x}/{}", meter.0, window.start.0);
        self.merge_process_run(key, ProcessRun::new(window.start, window.end));
    }

    /// Records that `replica` leaves with counts that no peer has acknowledged since `held`.
    pub(crate) fn record_unsent_counts(&mut self, replica: &ReplicaId, held: UnixMillis, now: UnixMillis) {
        // The departure settles the run under the replica's own key.
        let run = ProcessRun::new(held, now.plus(Duration::from_millis(1)));
        self.merge_process_run(format!("{replica} unsent"), run);
    }

    /// Determines which unreachable processes are gone: one of `members` has taken their node ID or address, or discovery has
    /// stopped listing them.
    pub(crate) fn record_gone_processes(
        &mut self,
        members: &[Member],
        listed: &[SocketAddr],
        now: UnixMillis,
    ) {
        for member in members.iter().filter(|member| !member.live) {
            let run = self.runs.get_mut(&member.replica.to_string());
            if let Some(run) = run.filter(|run| run.has_gap() && run.gone.is_none()) {
                run.gone = Some(FOREVER);
                run.address = Some(member.address).filter(|address| listed.contains(address));
            }
        }
        for (key, run) in self.runs.iter_mut().filter(|(_, run)| run.gone == Some(FOREVER)) {
            let successor = members.iter().filter(|it| it.live).find(|it| {
                (it.replica.node.as_str() == node_of(key) || Some(it.address) == run.address)
                    && it.replica.to_string() != *key
            });
            if let Some(successor) = successor {
                run.gone = Some(started_at(&successor.replica).min(now));
            } else if run.address.is_some_and(|address| !listed.contains(&address)) {
                run.gone = Some(now);
            }
        }
    }

    /// Records that `replica`, last seen at `held`, is unreachable. The latest `held` of any node applies, because a node that
    /// has just joined knows only when the process started.
    pub(crate) fn record_unreachable(&mut self, replica: &ReplicaId, held: UnixMillis, now: UnixMillis) {
        let known = self.runs.get(&replica.to_string()).copied().unwrap_or_default();
        if known.held != FOREVER && (!known.has_gap() || held > known.held) {
            let end = now.max(held.max(known.held).plus(Duration::from_millis(1)));
            self.merge_process_run(replica.to_string(), ProcessRun::new(held, end));
        }
    }

    /// Records that the final counts of `replica` have arrived.
    pub(crate) fn record_final_counts_received(&mut self, replica: &ReplicaId, now: UnixMillis) {
        let run = self.runs.entry(replica.to_string()).or_default();
        if run.held != FOREVER {
            (run.held, run.end) = (FOREVER, now);
        }
    }

    /// Records that `replica` was alive at `time`, and that its counts have arrived.
    pub(crate) fn record_counts_received(&mut self, replica: &ReplicaId, time: UnixMillis) {
        let run = self.runs.get_mut(&replica.to_string());
        if let Some(run) = run.filter(|run| run.has_gap()) {
            run.held = run.held.max(time);
        }
    }

    /// Merges a peer's records of lost hits from its history `other`.
    pub(crate) fn merge_lost_counts(&mut self, other: &Self, now: UnixMillis) {
        for (meter, at) in &mut self.meters {
            *at = other.meters.get(meter).copied().unwrap_or(now).max(*at);
        }
        for (replica, run) in other.runs.iter().filter(|(_, run)| run.has_gap()) {
            self.merge_process_run(replica.clone(), *run);
        }
        self.evicted_at = self.evicted_at.max(other.evicted_at);
        self.unflushed_at = self.unflushed_at.max(other.unflushed_at);
    }

    /// Merges the periods that a peer's history `other` marks as complete. This node must already have the counts of that peer.
    pub(crate) fn merge_coverage(&mut self, other: &Self) {
        self.covered.extend(&other.covered);
        for (replica, run) in &other.runs {
            self.merge_process_run(replica.clone(), *run);
        }
    }

    fn merge_process_run(&mut self, replica: String, other: ProcessRun) {
        let run = self.runs.entry(replica).or_default();
        (run.held, run.end) = (run.held.max(other.held), run.end.max(other.end));
        run.gone = run.gone.into_iter().chain(other.gone).min();
        run.address = run.address.max(other.address);
    }

    /// Joins overlapping intervals, and drops the entries that exceed the size limits of a history.
    pub(crate) fn compact(&mut self, now: UnixMillis) {
        self.covered.retain(|(start, end)| start < end);
        self.covered.sort_unstable();
        self.covered.dedup_by(|next, kept| {
            let overlaps = next.0 <= kept.1;
            if overlaps {
                kept.1 = kept.1.max(next.1);
            }
            overlaps
        });
        self.covered
            .drain(..self.covered.len().saturating_sub(COVERED_INTERVALS_MAX));
        let mut runs = Vec::from_iter(std::mem::take(&mut self.runs));
        // A window cannot be exported after the next one has ended.
        runs.retain(|(key, run)| {
            !key.starts_with(LOST_METER_PREFIX) || now.since(run.end) / 2 < run.end.since(run.held)
        });
        runs.sort_by_key(|(_, run)| Reverse(run.end));
        let (mut lost, mut settled): (Vec<_>, Vec<_>) = runs.into_iter().partition(|(_, run)| run.has_gap());
        for (_, run) in lost.iter().skip(RUNS_WITH_GAPS_MAX) {
            self.unflushed_at = self.unflushed_at.max(run.counted_until(false, now).min(now));
        }
        lost.truncate(RUNS_WITH_GAPS_MAX);
        // A run without a gap is needed only by a node that restores a snapshot in which that process is still live.
        settled.retain(|(_, run)| now.since(run.end) < 2 * SNAPSHOT_AGE_MAX);
        settled.truncate(COMPLETE_RUNS_MAX);
        for (_, run) in &mut settled {
            *run = ProcessRun::new(run.held, run.end);
        }
        self.runs.extend(lost.into_iter().chain(settled));
    }
}

/// Returns the node ID in the key of a run.
fn node_of(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(node, _)| node)
}

pub(crate) fn started_at(replica: &ReplicaId) -> UnixMillis {
    UnixMillis(replica.generation.0 / 1_000)
}
