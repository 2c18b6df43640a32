//! The status of the roster, the shares and the handoffs, for operators.

use weir_rules::{Period, Window};

use super::super::roster::MemberStatus;
use super::{DeparturePhase, Escrow};
use crate::bounded::ineligibility::NoShareReason;
use crate::replica::{NodeId, ReplicaId};

/// The bounded mode state of a node, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EscrowStatus {
    /// Whether any rule has used bounded mode since this node started. If not, all other fields are empty.
    pub involved: bool,
    /// All known members, including this node, followed by the listed nodes that it waits for.
    pub members: Vec<MemberStatus>,
    /// The current window of each bounded period.
    pub periods: Vec<PeriodStatus>,
    /// The replicas whose tokens this node has received through handoffs.
    pub inherited: Vec<ReplicaId>,
    /// This node's own handoff, and those that name it as the successor.
    pub wills: Vec<HandoffStatus>,
}

/// The status of this node's share in the current window of one period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeriodStatus {
    /// The rate limit period.
    pub period: Period,
    /// The current window.
    pub window: Window,
    /// The number of members among which this node divides the limit; `None` while it has no share.
    pub divisor: Option<usize>,
    /// The reason why this node has no share.
    pub blocked: Option<NoShareReason>,
}

/// The status of one token handoff.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandoffStatus {
    /// The departing replica.
    pub leaver: ReplicaId,
    /// The successor, which receives the tokens.
    pub heir: ReplicaId,
    /// Whether the successor has acknowledged the handoff.
    pub executed: bool,
}

/// The bounded mode statistics that are exported as metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EscrowStats {
    /// The number of members that have not departed, including this node.
    pub members: u64,
    /// The number of roster members that have not departed, but are dead or do not list this node in their roster.
    pub members_missing: u64,
    /// The number of shares taken since startup.
    pub shares_decided: u64,
    /// The number of current windows for which this node has no share.
    pub shares_blocked: u64,
    /// The number of replicas whose tokens this node has received through handoffs.
    pub inherited: u64,
}

impl Escrow {
    /// Returns the status of the roster, the shares and the handoffs.
    #[must_use]
    pub fn status(&self) -> EscrowStatus {
        if !self.has_used_bounded_mode {
            return EscrowStatus {
                involved: false,
                members: Vec::new(),
                periods: Vec::new(),
                inherited: Vec::new(),
                wills: Vec::new(),
            };
        }
        let periods = self.rule_periods.iter().map(|period| self.period_status(*period));
        let awaited = self.roster.awaited_nodes().map(|(replica, since)| MemberStatus {
            replica,
            from: since,
            departed_until: None,
            dead_since: Some(since),
            lists_me: false,
            active: false,
        });
        EscrowStatus {
            involved: true,
            members: self.roster.members().chain(awaited).collect(),
            periods: periods.collect(),
            inherited: self.handoff.inherited().cloned().collect(),
            wills: self.handoffs().collect(),
        }
    }

    /// Returns the addresses of the listed nodes that must answer before this node takes a share.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_addresses(&self) -> Vec<NodeId> {
        self.roster.awaited_nodes().map(|(it, _)| it.node).collect()
    }

    /// Returns the statistics for metrics.
    #[must_use]
    pub fn reading(&self) -> EscrowStats {
        if !self.has_used_bounded_mode {
            return EscrowStats::default();
        }
        let mut stats = EscrowStats {
            shares_decided: self.decided_share_count,
            shares_blocked: self.blocked_windows.len() as u64,
            inherited: self.handoff.inherited().count() as u64,
            ..EscrowStats::default()
        };
        let members = self.roster.members();
        for member in members.filter(|member| member.departed_until.is_none()) {
            stats.members += 1;
            // Peers stop listing a node that has announced its departure.
            let is_unlisted = !member.lists_me && self.departure == DeparturePhase::Staying;
            stats.members_missing += u64::from(member.dead_since.is_some() || is_unlisted);
        }
        stats
    }

    fn period_status(&self, period: Period) -> PeriodStatus {
        let window = period.window_at(self.latest_time);
        let mut decided = self.roster.decided();
        let taken = decided.find(|membership| membership.start() == window.start);
        PeriodStatus {
            period,
            window,
            divisor: taken.map(|membership| membership.divisor()),
            blocked: self.blocked_windows.get(&window.start).cloned(),
        }
    }

    fn handoffs(&self) -> impl Iterator<Item = HandoffStatus> {
        let local = self.handoff.record().will.as_ref().map(|handoff| HandoffStatus {
            leaver: self.me.clone(),
            heir: handoff.heir.clone(),
            executed: self.departure == DeparturePhase::Done,
        });
        let others = self.members.others().filter_map(|info| {
            let handoff = info.estate.as_ref()?.will.as_ref()?;
            (handoff.heir == self.me).then(|| HandoffStatus {
                leaver: info.replica.clone(),
                heir: self.me.clone(),
                executed: self.handoff.record().executed.contains(&info.replica),
            })
        });
        local.into_iter().chain(others)
    }
}
