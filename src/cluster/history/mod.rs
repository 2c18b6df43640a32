//! Tracks the periods in which a node's counts may be missing hits (docs/internals/adr/0069). This module does no I/O;
//! `handle::history` updates the history, `compaction` bounds its size, and `gaps` reads it for one report.
//!
//! A history is a CRDT that is gossiped and stored together with the counts. A record that hits were lost is merged from any
//! node. A record that a period is complete is merged only after the counts of that period have arrived.

mod compaction;
mod gaps;
mod last_frames;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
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
/// The maximum number of peers whose last frames are recorded when a node joins.
const RECORDED_PEERS_MAX: usize = 8;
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
/// The node in the key of a run that stands for the gaps of several processes. Versions up to 0.8.0 report it like a crash.
const SEVERAL_NODES: &str = "several nodes";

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
    /// The last time at which a process that is not in `runs` stopped with unsent counts. Only versions up to 0.8.0 raise it.
    unflushed_at: UnixMillis,
    /// The last time at which no expected node was missing from the cluster.
    complete_at: UnixMillis,
    /// The same time, as this process has seen it. Every change is gossiped, so `complete_at` follows only when it is needed.
    #[serde(skip)]
    seen_complete_at: UnixMillis,
    /// The dead members whose gaps are part of a run of [`SEVERAL_NODES`], and must not be recorded again.
    #[serde(skip)]
    combined_members: BTreeSet<String>,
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

    /// Records that the restored history is only the record of a start, which is written before the reported windows are known.
    /// The gap of that process covers any time for which it did not report them.
    pub(crate) fn ignore_restored_meters(&mut self) {
        self.restored_until = Some(UnixMillis(0));
    }

    /// Returns the history for a snapshot taken at `now`. `live` lists each live process with the time at which it was last
    /// seen.
    pub(crate) fn for_snapshot<'a>(
        &self,
        live: impl IntoIterator<Item = (&'a ReplicaId, UnixMillis)>,
        now: UnixMillis,
    ) -> Self {
        let mut saved = self.clone();
        saved.share_complete_at();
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

    /// Records whether all expected nodes are in the cluster at `now`.
    pub(crate) fn record_cluster_size(&mut self, is_complete: bool, now: UnixMillis) {
        if self.complete_at > now.plus(UNSENT_HITS_MARGIN) {
            // The clock was set back.
            self.complete_at = UnixMillis(0);
        }
        match is_complete {
            true => self.seen_complete_at = now,
            false => self.share_complete_at(),
        }
    }

    /// Makes the last time at which this process saw a complete cluster part of the history's text.
    pub(crate) fn share_complete_at(&mut self) {
        self.complete_at = self.complete_at();
        self.seen_complete_at = UnixMillis(0);
    }

    /// Returns the last time at which any node saw all expected nodes in the cluster.
    pub(crate) fn complete_at(&self) -> UnixMillis {
        self.complete_at.max(self.seen_complete_at)
    }

    /// Records the last frames of the peers that have been silent for longest, for a node that is joining. If one of them has just
    /// crashed and no other node lives to detect that, the newcomer would date the crash to the start of that process.
    pub(crate) fn record_last_frames(&mut self, members: &[Member]) {
        let live = members.iter().filter(|member| member.live && !member.is_self);
        let mut peers =
            Vec::from_iter(live.map(|it| (self.last_frames.time_of(&it.replica), it.replica.to_string())));
        peers.retain(|(_, key)| self.runs.get(key).is_none_or(|run| !run.has_gap()));
        peers.sort_unstable();
        for (time, key) in peers.into_iter().take(RECORDED_PEERS_MAX) {
            self.merge_process_run(key, ProcessRun::new(time, time));
        }
    }

    /// Returns whether `replica` may have counted hits in `window` that it had not sent by its last frame.
    pub(crate) fn may_have_unsent_hits(&self, replica: &ReplicaId, window: Window) -> bool {
        self.last_frames.time_of(replica).minus(UNSENT_HITS_MARGIN) < window.end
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
        let dead = members.iter().filter(|member| !member.live);
        let dead = BTreeMap::from_iter(dead.map(|member| (member.replica.to_string(), member)));
        self.combined_members.retain(|key| dead.contains_key(key));
        for (key, member) in dead {
            let run = self.runs.get_mut(&key);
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
                // A process that has moved to the address can have started much earlier.
                let has_moved = successor.replica.node.as_str() != node_of(key)
                    && started_at(&successor.replica) < run.held;
                run.gone = Some(if has_moved {
                    now
                } else {
                    started_at(&successor.replica).min(now)
                });
            } else if run.address.is_some_and(|address| !listed.contains(&address)) {
                run.gone = Some(now);
            }
        }
    }

    /// Records that `replica`, last seen at `held`, is unreachable. The latest `held` of any node applies, because a node that
    /// has just joined knows only when the process started.
    pub(crate) fn record_unreachable(&mut self, replica: &ReplicaId, held: UnixMillis, now: UnixMillis) {
        let key = replica.to_string();
        if self.combined_members.contains(&key) {
            return;
        }
        let known = self.runs.get(&key).copied();
        let held = match known {
            // The nodes that knew the process may have combined its gap with others.
            None if held == started_at(replica) => self
                .combined_runs()
                .map(|run| run.held)
                .fold(held, UnixMillis::max),
            _ => held,
        };
        let known = known.unwrap_or_default();
        if known.held != FOREVER && (!known.has_gap() || held > known.held) {
            let end = now.max(held.max(known.held).plus(Duration::from_millis(1)));
            self.merge_process_run(key, ProcessRun::new(held, end));
        }
    }

    fn combined_runs(&self) -> impl Iterator<Item = ProcessRun> {
        let combined = self.runs.iter().filter(|(key, _)| node_of(key) == SEVERAL_NODES);
        combined.map(|(_, run)| *run)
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
        // The time of a clock that is far ahead would hide later gaps.
        if other.complete_at <= now.plus(UNSENT_HITS_MARGIN) {
            self.complete_at = self.complete_at.max(other.complete_at);
        }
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
}

/// Returns the node ID in the key of a run.
fn node_of(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(node, _)| node)
}

pub(crate) fn started_at(replica: &ReplicaId) -> UnixMillis {
    UnixMillis(replica.generation.0 / 1_000)
}
