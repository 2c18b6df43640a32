//! Checks the admitted requests against the guarantee of each sync mode under each fault. Does no I/O.

use std::collections::BTreeSet;

use super::history::{Admission, WindowKey};
use super::plan::FaultKind;
use super::rules::TestRule;
use super::run::NODE_COUNT;

/// The maximum time for a count to reach a connected peer, in milliseconds. It is generous, because a busy machine must not
/// fail a run; an idle one needs less than a millisecond.
pub const PROPAGATION_MS: u64 = 250;
/// The additional propagation time under packet loss, in milliseconds. Anti-entropy detects a loss within a few ticks.
const LOSS_REPAIR_MS: u64 = 1_500;

/// An injected fault and the time span that it affected, in Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The index of the affected node, as in [`Fault`](super::plan::Fault).
    pub node_index: usize,
    /// The magnitude of the fault: a percentage, a number of datagrams or milliseconds, depending on its kind.
    pub magnitude: i64,
    /// The time at which the fault began.
    pub start_ms: u64,
    /// The time at which the cluster had recovered from the fault.
    pub end_ms: u64,
}

/// An interval in which the test machine did not schedule runnable threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MachineStall {
    /// The end of the stall, in Unix milliseconds.
    pub end_ms: u64,
    /// The length of the stall, in milliseconds.
    pub duration_ms: u64,
}

/// The result of checking one window against its guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowResult {
    /// The number of hits that reached the upstream.
    pub admitted_hits: u64,
    /// The maximum number of hits that the guarantee allows.
    pub allowed_hits: u64,
    /// The kinds of faults that overlapped the window's admissions.
    pub fault_kinds: BTreeSet<FaultKind>,
}

impl WindowResult {
    /// Returns whether the admitted hits are within the guarantee.
    #[must_use]
    pub fn is_within_guarantee(&self) -> bool {
        self.admitted_hits <= self.allowed_hits
    }
}

/// The bound that a sync mode guarantees for the hits admitted in a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// Each incarnation of each node admits up to the limit.
    PerNode,
    /// The cluster admits the limit, plus the hits that arrive while counts propagate. A killed or paused node may also hide
    /// the counts that it has not sent yet.
    ClusterWide,
    /// Each side of a network partition admits up to the limit.
    PerPartition,
    /// The limit is never exceeded.
    NeverOverLimit,
    /// At most twice the limit is admitted.
    DoubleLimit,
}

/// Returns the guarantee of `rule` during a fault of `kind`, or without a fault for `None`.
#[must_use]
pub fn expected_guarantee(rule: TestRule, kind: Option<FaultKind>) -> Guarantee {
    match (rule, kind) {
        (TestRule::Local, _) => Guarantee::PerNode,
        (TestRule::Gossip | TestRule::HourlyQuota, Some(FaultKind::Partition)) => Guarantee::PerPartition,
        // A clock that steps back reopens completed windows, whose counts have been discarded.
        (TestRule::Gossip, Some(FaultKind::LargeClockSkew)) => Guarantee::DoubleLimit,
        (TestRule::Gossip | TestRule::HourlyQuota, _) => Guarantee::ClusterWide,
        // Bounded mode assumes that clocks differ by at most `bounded.skew`.
        (TestRule::Bounded, Some(FaultKind::LargeClockSkew)) => Guarantee::DoubleLimit,
        (TestRule::Bounded, _) => Guarantee::NeverOverLimit,
    }
}

/// Checks the sorted `admissions` of a window against its limit, allowing for the overlapping faults and stalls.
#[must_use]
pub fn check_window(
    key: &WindowKey,
    admissions: &[Admission],
    faults: &[FaultSpan],
    stalls: &[MachineStall],
) -> WindowResult {
    let used = admissions.first().zip(admissions.last());
    let used = used.map_or(0..=0, |(first, last)| first.sent_at_ms..=last.upstream_arrival_ms);
    let touches = |span: &&FaultSpan| span.start_ms <= *used.end() && *used.start() <= span.end_ms;
    let faults: Vec<FaultSpan> = faults.iter().filter(touches).copied().collect();
    let window = WindowHistory {
        limit: key.rule.limit(),
        admissions,
        faults: &faults,
        stalls,
    };
    let guarantees = faults
        .iter()
        .map(|span| expected_guarantee(key.rule, Some(span.kind)));
    let allowed = guarantees
        .chain([expected_guarantee(key.rule, None)])
        .map(|guarantee| window.max_admitted(guarantee));
    WindowResult {
        admitted_hits: count_admissions(admissions.iter()),
        allowed_hits: allowed.max().unwrap_or_default(),
        fault_kinds: faults.iter().map(|span| span.kind).collect(),
    }
}

struct WindowHistory<'a> {
    limit: u64,
    admissions: &'a [Admission],
    faults: &'a [FaultSpan],
    stalls: &'a [MachineStall],
}

impl WindowHistory<'_> {
    /// Returns the maximum number of hits that `guarantee` allows in this window.
    fn max_admitted(&self, guarantee: Guarantee) -> u64 {
        match guarantee {
            Guarantee::NeverOverLimit => self.limit,
            Guarantee::DoubleLimit => 2 * self.limit,
            Guarantee::ClusterWide => {
                self.limit
                    + self.propagation_over_admission()
                    + self.unreplicated_hits()
                    + self.rebalance_over_admission()
            }
            Guarantee::PerPartition => {
                2 * self.limit + self.propagation_over_admission() + self.restart_count(|_| true) * self.limit
            }
            Guarantee::PerNode => self.per_node_limit_hits_max(),
        }
    }

    /// Returns the admitted hits, capped for each node at one limit per incarnation.
    fn per_node_limit_hits_max(&self) -> u64 {
        let nodes: BTreeSet<usize> = self.admissions.iter().map(|one| one.node_index).collect();
        let capped = nodes.into_iter().map(|node| {
            let admitted = count_admissions(self.admissions.iter().filter(|one| one.node_index == node));
            admitted.min((1 + self.restart_count(|other| other == node)) * self.limit)
        });
        capped.sum()
    }

    /// Returns the maximum propagation time of a count that a node sends at `instant`, in milliseconds.
    fn propagation_ms(&self, instant: u64) -> u64 {
        let slowest = self.faults.iter().map(|span| match span.kind {
            FaultKind::PacketLoss => LOSS_REPAIR_MS,
            FaultKind::Delay => 2 * span.magnitude.unsigned_abs(),
            _ => 0,
        });
        let delay = PROPAGATION_MS + slowest.max().unwrap_or_default();
        let overlaps = |stall: &&MachineStall| {
            let began = stall.end_ms.saturating_sub(stall.duration_ms);
            began <= instant + delay && instant <= stall.end_ms
        };
        let stalled = self.stalls.iter().filter(overlaps).map(|stall| stall.duration_ms);
        delay + stalled.sum::<u64>()
    }

    /// Returns the hits that arrived after the limit was reached, but before all nodes could know that.
    fn propagation_over_admission(&self) -> u64 {
        let limit = usize::try_from(self.limit).expect("a small limit");
        let Some(last) = self.admissions.get(limit.saturating_sub(1)) else {
            return 0;
        };
        let beyond = self.admissions[limit..].iter();
        count_admissions(beyond.take_while(|one| {
            one.upstream_arrival_ms
                <= last.upstream_arrival_ms + self.propagation_ms(last.upstream_arrival_ms)
        }))
    }

    /// Returns the hits that a node admitted so shortly before it was killed or paused that its peers may lack them.
    fn unreplicated_hits(&self) -> u64 {
        let ends = self.faults.iter();
        let ends = ends.filter(|span| matches!(span.kind, FaultKind::Kill | FaultKind::Pause));
        let last_moments = |span: &FaultSpan| {
            let (from, node) = (span.start_ms, span.node_index);
            let moments = from.saturating_sub(self.propagation_ms(from))..=from;
            let last = self.admissions.iter();
            count_admissions(last.filter(|one| one.node_index == node && moments.contains(&one.sent_at_ms)))
        };
        ends.map(last_moments).sum()
    }

    /// Returns the excess allowed for membership changes. Peers learn of a join or leave at different times and divide the
    /// remaining hits by different node counts, so each may admit one extra hit.
    fn rebalance_over_admission(&self) -> u64 {
        let others = u64::try_from(NODE_COUNT - 1).expect("few nodes");
        self.restart_count(|_| true) * others
    }

    /// Returns the number of restarts of the nodes that `includes` selects.
    fn restart_count(&self, includes: impl Fn(usize) -> bool) -> u64 {
        let is_restart = |span: &FaultSpan| matches!(span.kind, FaultKind::Kill | FaultKind::Restart);
        let is_counted = |span: &&FaultSpan| is_restart(span) && includes(span.node_index);
        u64::try_from(self.faults.iter().filter(is_counted).count()).expect("few spells")
    }
}

fn count_admissions<'a>(admissions: impl Iterator<Item = &'a Admission>) -> u64 {
    u64::try_from(admissions.count()).expect("few requests")
}
