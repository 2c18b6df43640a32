//! Derives the gaps of one usage report from a history.

use std::collections::BTreeMap;

use weir_core::membership::Member;
use weir_core::readings::{GapCause, UsageGap};
use weir_core::{RuleId, UnixMillis, Window};

use super::{
    CoverageHistory, LOST_METER_PREFIX, REPORTED_WINDOWS_MAX, SEVERAL_NODES, UNSENT_HITS_MARGIN, node_of,
};

/// The report of one rule in one window, and the current state of the cluster.
pub(crate) struct GapQuery<'a> {
    /// The key of the rule and period in [`CoverageHistory::meters`].
    pub(crate) report: &'a str,
    pub(crate) window: Window,
    pub(crate) reads_meter: &'a dyn Fn(RuleId) -> bool,
    /// The number of the window's requests whose cost is unknown, by replica ID.
    pub(crate) open_holds: BTreeMap<String, u64>,
    pub(crate) members: &'a [Member],
    pub(crate) now: UnixMillis,
}

impl GapQuery<'_> {
    /// Returns the part of the window between `start` and `end`, if any.
    fn overlap(&self, start: UnixMillis, end: UnixMillis) -> Option<Window> {
        let start = start.max(self.window.start);
        let end = end.min(self.window.end);
        (start < end).then(|| Window {
            start,
            end: end.min(self.now).max(start),
        })
    }

    /// Returns a gap in the traffic of all nodes, if it touches the window.
    fn cluster_gap(
        &self,
        cause: GapCause,
        start: UnixMillis,
        end: UnixMillis,
        message: String,
    ) -> Option<UsageGap> {
        let interval = self.overlap(start, end)?;
        let nodes = self.members.iter().filter(|member| member.live);
        Some(UsageGap {
            missing: Some(nodes.map(|_| interval.end.since(interval.start)).sum()),
            ..UsageGap::new(cause, interval, message)
        })
    }

    fn member(&self, replica: &str) -> Option<&Member> {
        self.members
            .iter()
            .find(|member| member.replica.to_string() == replica)
    }
}

impl CoverageHistory {
    /// Returns the reasons why a usage report may be missing hits.
    pub(crate) fn gaps(&self, query: &GapQuery<'_>) -> Vec<UsageGap> {
        let mut gaps = self.coverage_gaps(query);
        gaps.extend(self.capacity_gap(query));
        gaps.extend(self.process_gaps(query));
        gaps.extend(self.hold_gaps(query));
        gaps
    }

    /// Returns the times for which there is no evidence that all nodes reported the rule and kept its counts.
    fn coverage_gaps(&self, query: &GapQuery<'_>) -> Vec<UsageGap> {
        let mut gaps = Vec::new();
        let mut known_until = UnixMillis(0);
        for &(start, end) in &self.covered {
            let message = match known_until {
                UnixMillis(0) => format!(
                    "hits before {start} may be missing: the cluster was first started or upgraded then, or all nodes \
                     restarted without a usable snapshot; after a first start, none are missing, so export this window \
                     without `--require-complete`; otherwise check it against the access log"
                ),
                from => format!(
                    "hits from {from} to {start} may be missing: all nodes stopped, and the snapshot was old, unreadable \
                     or written by another version"
                ),
            };
            gaps.extend(query.cluster_gap(GapCause::NoHistory, known_until, start, message));
            known_until = end;
        }
        let before = |cause, at: UnixMillis, reason: &str| {
            let message = format!("hits before {at} may be missing: {reason}");
            query.cluster_gap(cause, UnixMillis(0), at, message)
        };
        if let Some(at) = self.meters.get(query.report) {
            let reason = "until then, a node had an older version or did not report this rule and period, for example \
                          before the rule was renamed";
            gaps.extend(before(GapCause::NotReported, *at, reason));
        } else {
            let reason = format!("gaps are tracked for only {REPORTED_WINDOWS_MAX} reported windows");
            gaps.extend(before(GapCause::NoHistory, query.window.end, &reason));
        }
        let reason = "a node stopped before a peer had its counts, or there were too many gaps to list";
        gaps.extend(before(GapCause::NodeLost, self.unflushed_at, reason));
        gaps
    }

    fn capacity_gap(&self, query: &GapQuery<'_>) -> Option<UsageGap> {
        let Window { start, end } = query.window;
        let of_window = self
            .runs
            .iter()
            .filter(|(_, run)| (run.held, run.end) == (start, end));
        let meters = of_window.filter_map(|(key, _)| node_of(key).strip_prefix(LOST_METER_PREFIX));
        let mut meters = meters.flat_map(|id| u64::from_str_radix(id, 16).map(RuleId));
        let at = if meters.any(query.reads_meter) {
            end
        } else {
            self.evicted_at
        };
        let message =
            format!("hits before {at} may be missing: a counter table was full; raise `limits.max_keys`");
        query.cluster_gap(GapCause::TableFull, start, at, message)
    }

    /// Returns the gaps of the processes whose last counts have not arrived.
    fn process_gaps(&self, query: &GapQuery<'_>) -> impl Iterator<Item = UsageGap> {
        let lost = self
            .runs
            .iter()
            .filter(|(key, run)| run.has_gap() && !key.starts_with(LOST_METER_PREFIX));
        lost.filter_map(|(replica, run)| {
            let start = run.held.minus(UNSENT_HITS_MARGIN);
            let end = run.counted_until(query.member(replica).is_some(), query.now);
            let node = node_of(replica);
            if node == SEVERAL_NODES {
                let message = format!("hits from {start} to {end} may be missing: nodes crashed too often to list each gap");
                return query.cluster_gap(GapCause::NodeLost, start, end, message);
            }
            let mut message = format!(
                "hits of node {node} from {start} to {end} may be missing: it crashed, is unreachable, or stopped \
                 before a peer had its counts and its last snapshot has not been loaded"
            );
            // The cost of a request belongs to the window of its admission, which can have ended before the gap.
            let interval = match query.open_holds.get(replica) {
                Some(holds) => {
                    message += &format!("; requests in progress: {holds}");
                    Window { start, end }
                }
                None => query.overlap(start, end)?,
            };
            Some(UsageGap {
                node: Some(node.to_owned()),
                missing: Some(interval.end.since(interval.start)),
                ..UsageGap::new(GapCause::NodeLost, interval, message)
            })
        })
    }

    /// Returns a gap for the open holds of each process that has no other gap.
    fn hold_gaps(&self, query: &GapQuery<'_>) -> impl Iterator<Item = UsageGap> {
        let open = query.open_holds.iter();
        let open = open.filter(|(replica, _)| self.runs.get(*replica).is_none_or(|run| !run.has_gap()));
        open.map(|(replica, holds)| {
            let node = node_of(replica);
            let (cause, state) = match query.member(replica).is_some_and(|member| member.live) {
                true => (GapCause::Pending, "are in progress; export again"),
                false => (GapCause::NodeLost, "were in progress when it stopped"),
            };
            let message = format!("the cost of {holds} of node {node}'s requests is missing: they {state}");
            UsageGap {
                node: Some(node.to_owned()),
                ..UsageGap::new(cause, query.window, message)
            }
        })
    }
}
