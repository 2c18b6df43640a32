//! Checks the admitted requests against the guarantee of each sync mode under each fault. Pure.

use std::collections::BTreeSet;

use super::history::{Admission, WindowKey};
use super::plan::FaultKind;
use super::rules::TestRule;
use super::run::NODES;

/// How long news may take between nodes that nothing keeps from hearing each other, in milliseconds: generous, since a busy
/// machine must not fail a run. On an idle one they take less than one.
pub const PROPAGATION_MS: u64 = 250;
/// The same where datagrams are lost: what was lost is found missing by a tick, or a few.
const REPAIR_MS: u64 = 1_500;

/// A fault that was, with its time in Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultSpan {
    /// What it was.
    pub kind: FaultKind,
    /// The node that had it; see [`Fault`](super::plan::Fault).
    pub node: usize,
    /// How much of it.
    pub amount: i64,
    /// When it began.
    pub from: u64,
    /// When the cluster had recovered from it.
    pub until: u64,
}

/// A moment in which this machine let nobody work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// When it was over, in Unix milliseconds.
    pub until: u64,
    /// How long it lasted, in milliseconds.
    pub duration_ms: u64,
}

/// What became of a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WindowResult {
    /// Hits that reached the upstream.
    pub admitted: u64,
    /// As many as the mode promises to admit at most.
    pub allowed: u64,
    /// What was wrong meanwhile.
    pub kinds: BTreeSet<FaultKind>,
}

impl WindowResult {
    /// Whether the promise was kept.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.admitted <= self.allowed
    }
}

/// What a mode promises of windows that a fault touches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// Every life of every node has the limit for itself.
    PerNode,
    /// The limit, and what arrives while a count is on its way. A node that dies or stands still takes the counts with it
    /// that have not left it.
    ClusterWide,
    /// Each side of the cut has the limit for itself.
    PerPartition,
    /// The limit, whatever happens.
    Strict,
    /// One more limit at most.
    DoubleLimit,
}

/// What is promised to the clients of `subject` while there is a fault of `kind`, or none.
#[must_use]
pub fn guarantee(rule: TestRule, kind: Option<FaultKind>) -> Guarantee {
    match (rule, kind) {
        (TestRule::Local, _) => Guarantee::PerNode,
        (TestRule::Gossip | TestRule::Quota, Some(FaultKind::Partition)) => Guarantee::PerPartition,
        // Set back, a clock brings windows again that were over, and whose counts nobody has any more.
        (TestRule::Gossip, Some(FaultKind::LargeSkew)) => Guarantee::DoubleLimit,
        (TestRule::Gossip | TestRule::Quota, _) => Guarantee::ClusterWide,
        // A clock that differs by more than `bounded.skew` is what the mode assumes not to be.
        (TestRule::Bounded, Some(FaultKind::LargeSkew)) => Guarantee::DoubleLimit,
        (TestRule::Bounded, _) => Guarantee::Strict,
    }
}

/// Holds what was admitted in a window, in order, against the limit and what was wrong meanwhile.
#[must_use]
pub fn check_window(key: &WindowKey, admissions: &[Admission], faults: &[FaultSpan], stalls: &[Stall]) -> WindowResult {
    let used = admissions.first().zip(admissions.last());
    let used = used.map_or(0..=0, |(first, last)| first.sent..=last.arrived);
    let touches = |span: &&FaultSpan| span.from <= *used.end() && *used.start() <= span.until;
    let faults: Vec<FaultSpan> = faults.iter().filter(touches).copied().collect();
    let window = WindowHistory {
        limit: key.rule.limit(),
        admissions,
        faults: &faults,
        stalls,
    };
    let guarantees = faults
        .iter()
        .map(|span| guarantee(key.rule, Some(span.kind)));
    let allowed = guarantees
        .chain([guarantee(key.rule, None)])
        .map(|guarantee| window.max_admitted(guarantee));
    WindowResult {
        admitted: count(admissions.iter()),
        allowed: allowed.max().unwrap_or_default(),
        kinds: faults.iter().map(|span| span.kind).collect(),
    }
}

struct WindowHistory<'a> {
    limit: u64,
    admissions: &'a [Admission],
    faults: &'a [FaultSpan],
    stalls: &'a [Stall],
}

impl WindowHistory<'_> {
    /// The most that may have been admitted.
    fn max_admitted(&self, guarantee: Guarantee) -> u64 {
        match guarantee {
            Guarantee::Strict => self.limit,
            Guarantee::DoubleLimit => 2 * self.limit,
            Guarantee::ClusterWide => self.limit + self.propagation_excess() + self.unreplicated_hits() + self.rebalance_excess(),
            Guarantee::PerPartition => 2 * self.limit + self.propagation_excess() + self.restarts(|_| true) * self.limit,
            Guarantee::PerNode => self.per_node_max(),
        }
    }

    /// What the nodes admitted, but of none more than the limit in each of its lives.
    fn per_node_max(&self) -> u64 {
        let nodes: BTreeSet<usize> = self.admissions.iter().map(|one| one.node).collect();
        let capped = nodes.into_iter().map(|node| {
            let admitted = count(self.admissions.iter().filter(|one| one.node == node));
            admitted.min((1 + self.restarts(|other| other == node)) * self.limit)
        });
        capped.sum()
    }

    /// How long a count may be on its way that a node begins to tell at `instant`.
    fn propagation_ms(&self, instant: u64) -> u64 {
        let slowest = self.faults.iter().map(|span| match span.kind {
            FaultKind::Loss => REPAIR_MS,
            FaultKind::Delay => 2 * span.amount.unsigned_abs(),
            _ => 0,
        });
        let delay = PROPAGATION_MS + slowest.max().unwrap_or_default();
        let overlaps = |stall: &&Stall| {
            let began = stall.until.saturating_sub(stall.duration_ms);
            began <= instant + delay && instant <= stall.until
        };
        let stalled = self.stalls.iter().filter(overlaps).map(|stall| stall.duration_ms);
        delay + stalled.sum::<u64>()
    }

    /// What arrived so soon after the last hit of the limit that not all nodes could know of that one.
    fn propagation_excess(&self) -> u64 {
        let limit = usize::try_from(self.limit).expect("a small limit");
        let Some(last) = self.admissions.get(limit.saturating_sub(1)) else {
            return 0;
        };
        let beyond = self.admissions[limit..].iter();
        count(beyond.take_while(|one| one.arrived <= last.arrived + self.propagation_ms(last.arrived)))
    }

    /// What a node admitted so shortly before it died or stood still that the others may not know of it.
    fn unreplicated_hits(&self) -> u64 {
        let ends = self.faults.iter();
        let ends = ends.filter(|span| matches!(span.kind, FaultKind::Kill | FaultKind::Pause));
        let last_moments = |span: &FaultSpan| {
            let (from, node) = (span.from, span.node);
            let moments = from.saturating_sub(self.propagation_ms(from))..=from;
            let last = self.admissions.iter();
            count(last.filter(|one| one.node == node && moments.contains(&one.sent)))
        };
        ends.map(last_moments).sum()
    }

    /// While a node comes or goes, the others hear of that one after the other, and divide what remains by different numbers:
    /// a hit each may be one too many.
    fn rebalance_excess(&self) -> u64 {
        let others = u64::try_from(NODES - 1).expect("few nodes");
        self.restarts(|_| true) * others
    }

    /// How often one of these nodes began a new life.
    fn restarts(&self, includes: impl Fn(usize) -> bool) -> u64 {
        let is_restart = |span: &FaultSpan| matches!(span.kind, FaultKind::Kill | FaultKind::Restart);
        let is_counted = |span: &&FaultSpan| is_restart(span) && includes(span.node);
        u64::try_from(self.faults.iter().filter(is_counted).count()).expect("few spells")
    }
}

fn count<'a>(admissions: impl Iterator<Item = &'a Admission>) -> u64 {
    u64::try_from(admissions.count()).expect("few requests")
}
