//! Logs when a node in bounded mode loses or regains its share of tokens, and when a roster member is stale. Each event is
//! logged once.

use std::collections::BTreeSet;
use std::mem::{Discriminant, discriminant};

use weir_core::bounded::{EscrowStatus, MemberStatus, NoShareReason, PeriodStatus};
use weir_core::replica::ReplicaId;
use weir_core::{Period, UnixMillis};
use weir_telemetry::log::{info, warn};

/// The log target. It keeps this module's former path, so that existing log filters still match.
const LOG_TARGET: &str = "weir::cluster::notices";

/// Remembers which bounded mode events have been logged, so that each is logged only once.
#[derive(Debug, Default)]
pub(crate) struct ShareChangeLogger {
    periods_without_share: Vec<PeriodWithoutShare>,
    stale_replicas: BTreeSet<ReplicaId>,
}

/// The last logged state of a rate limit period for which this node has no share of the tokens.
#[derive(Debug)]
struct PeriodWithoutShare {
    period: Period,
    window_start: UnixMillis,
    reason: Discriminant<NoShareReason>,
}

/// A bounded mode event to log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ShareNotice {
    /// This node has no share of the current window.
    NoShare {
        period: Period,
        until: UnixMillis,
        reason: NoShareReason,
    },
    /// This node has a share again.
    ShareRestored { period: Period, members: usize },
    /// A previous incarnation of a restarted node still counts as a separate member.
    StaleReplica { replica: ReplicaId },
}

impl ShareChangeLogger {
    /// Returns notices for the conditions in `status` that have not been logged yet.
    pub(crate) fn notices_for_status(&mut self, status: &EscrowStatus) -> Vec<ShareNotice> {
        let periods = status.periods.iter();
        let mut notices: Vec<_> = periods.filter_map(|it| self.notice_for_period(it)).collect();
        let in_use =
            |logged: &PeriodWithoutShare| status.periods.iter().any(|status| status.period == logged.period);
        self.periods_without_share.retain(in_use);
        let stale: BTreeSet<_> = stale_replicas(&status.members).cloned().collect();
        let added = stale.difference(&self.stale_replicas).cloned();
        notices.extend(added.map(|replica| ShareNotice::StaleReplica { replica }));
        self.stale_replicas = stale;
        notices
    }

    /// Returns a notice if this node lost or regained its share of the tokens for a period.
    ///
    /// The reason for a missing share changes quickly while nodes join. A missing share is therefore logged again only if the
    /// window is later and the reason is different.
    fn notice_for_period(&mut self, status: &PeriodStatus) -> Option<ShareNotice> {
        let period = status.period;
        let is_same_period = |it: &PeriodWithoutShare| it.period == period;
        let logged = self.periods_without_share.iter().position(is_same_period);
        if let Some(members) = status.divisor {
            self.periods_without_share.remove(logged?);
            return Some(ShareNotice::ShareRestored { period, members });
        }
        let reason = status.blocked.clone()?;
        if reason == NoShareReason::Leaving {
            return None;
        }
        let now = PeriodWithoutShare {
            period,
            window_start: status.window.start,
            reason: discriminant(&reason),
        };
        match logged.map(|at| &mut self.periods_without_share[at]) {
            Some(logged) if logged.window_start == now.window_start || logged.reason == now.reason => {
                return None;
            }
            Some(logged) => *logged = now,
            None => self.periods_without_share.push(now),
        }
        let until = status.window.end;
        Some(ShareNotice::NoShare {
            period,
            until,
            reason,
        })
    }
}

/// Returns the dead members whose node has another live incarnation.
fn stale_replicas(members: &[MemberStatus]) -> impl Iterator<Item = &ReplicaId> {
    let counted = |member: &&MemberStatus| member.departed_until.is_none();
    let current = move || members.iter().filter(counted);
    let live = move || current().filter(|member| member.dead_since.is_none());
    let dead = current().filter(|member| member.dead_since.is_some());
    let replicas = dead.map(|member| &member.replica);
    replicas.filter(move |replica| live().any(|other| other.replica.node == replica.node))
}

impl ShareNotice {
    /// Writes the notice to the log.
    pub(crate) fn log(&self) {
        match self {
            Self::NoShare {
                period,
                until,
                reason,
            } => warn!(
                target: LOG_TARGET, %period, %until, %reason,
                "no share of the current window; `bounded.when_without_share` applies to requests for \
                 which peers grant no allowance"
            ),
            Self::ShareRestored { period, members } => {
                info!(target: LOG_TARGET, %period, members, "this node has a share again");
            }
            Self::StaleReplica { replica } => warn!(
                target: LOG_TARGET, %replica,
                "the previous process of a restarted node is still in the roster, and its share is \
                 unusable; run `weir roster forget {}`, or set `bounded.retire_on_restart` if the \
                 platform guarantees that the old process has stopped",
                replica.node
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_core::replica::Generation;

    use super::*;

    fn replica(node: &str, generation: u64) -> ReplicaId {
        ReplicaId {
            node: node.parse().unwrap(),
            generation: Generation(generation),
        }
    }

    fn test_member_status(replica: ReplicaId, dead: bool, departed: bool) -> MemberStatus {
        MemberStatus {
            replica,
            from: UnixMillis(1),
            departed_until: departed.then_some(UnixMillis(2)),
            dead_since: dead.then_some(UnixMillis(2)),
            lists_me: true,
            active: true,
        }
    }

    fn test_escrow_status(
        members: Vec<MemberStatus>,
        at: u64,
        divisor: Option<usize>,
        blocked: Option<NoShareReason>,
    ) -> EscrowStatus {
        let period = Period::Minute;
        let window = period.window_at(UnixMillis(at));
        EscrowStatus {
            involved: true,
            members,
            periods: vec![PeriodStatus {
                period,
                window,
                divisor,
                blocked,
            }],
            inherited: Vec::new(),
            wills: Vec::new(),
        }
    }

    #[test]
    fn a_lack_of_shares_is_told_once_for_each_reason_that_lasts_and_so_is_its_end() {
        let mut notices = ShareChangeLogger::default();
        let mut logged = |at, divisor, blocked| {
            notices.notices_for_status(&test_escrow_status(Vec::new(), at, divisor, blocked))
        };
        let gathering = NoShareReason::Gathering {
            present: 1,
            needed: 2,
        };
        let boot = NoShareReason::BootSkew { after: UnixMillis(5) };
        let no_share = |until, reason: &NoShareReason| {
            vec![ShareNotice::NoShare {
                period: Period::Minute,
                until: UnixMillis(until),
                reason: reason.clone(),
            }]
        };
        assert_eq!(logged(1, None, None), []);
        assert_eq!(logged(1, None, Some(boot.clone())), no_share(60_000, &boot));
        assert_eq!(logged(2, None, Some(boot.clone())), []);
        assert_eq!(
            logged(3, None, Some(gathering.clone())),
            [],
            "within the same window"
        );
        assert_eq!(
            logged(60_000, None, Some(boot.clone())),
            [],
            "for the same reason"
        );
        assert_eq!(
            logged(60_001, None, Some(gathering.clone())),
            no_share(120_000, &gathering)
        );
        let update_period = ShareNotice::ShareRestored {
            period: Period::Minute,
            members: 2,
        };
        assert_eq!(logged(120_000, Some(2), None), [update_period]);
        assert_eq!(logged(120_001, Some(2), None), []);
        assert_eq!(logged(180_000, None, Some(NoShareReason::Leaving)), []);
        assert_eq!(
            logged(180_001, None, Some(boot.clone())),
            no_share(240_000, &boot)
        );
    }

    #[test]
    fn a_dead_life_of_a_living_node_is_told_once_and_a_dead_node_is_not() {
        let mut notices = ShareChangeLogger::default();
        let alive = test_member_status(replica("b", 9), false, false);
        let mut logged = |members: &[MemberStatus]| {
            notices.notices_for_status(&test_escrow_status(members.to_vec(), 1, Some(1), None))
        };
        let dead = test_member_status(replica("b", 5), true, false);
        assert_eq!(logged(std::slice::from_ref(&dead)), []);
        let notice = ShareNotice::StaleReplica {
            replica: replica("b", 5),
        };
        assert_eq!(logged(&[dead.clone(), alive.clone()]), [notice]);
        assert_eq!(logged(&[dead, alive.clone()]), []);
        assert_eq!(
            logged(&[test_member_status(replica("b", 5), true, true), alive]),
            []
        );
    }
}
