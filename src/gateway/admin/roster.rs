//! The roster as the admin API shows it.

use std::collections::BTreeSet;

use weir_admin::AdminError;
use weir_admin::views::{ForgetView, HandoffView, MemberView, RosterView, ShareView, rfc3339};
use weir_cluster::{ClusterError, ClusterHandle};
use weir_config::Config;
use weir_core::bounded::{EscrowStatus, ForgetError, HandoffStatus, MemberStatus, PeriodStatus};
use weir_core::replica::{NodeId, ReplicaId};

/// Returns the response to `GET /v1/roster`.
pub(crate) fn roster_view(status: &EscrowStatus) -> RosterView {
    RosterView {
        bounded: status.involved,
        members: status.members.iter().map(member_view).collect(),
        shares: status.periods.iter().map(share_view).collect(),
        inherited: status.inherited.iter().map(ReplicaId::to_string).collect(),
        wills: status.wills.iter().map(handoff_view).collect(),
    }
}

/// Returns the reasons why `config` does not guarantee the limit for `roster`.
pub(crate) fn warnings(config: &Config, roster: &RosterView) -> Vec<String> {
    let members = roster
        .members
        .iter()
        .filter(|member| member.departed_until.is_none());
    let nodes = BTreeSet::from_iter(members.map(|member| &member.node_id));
    let warning = config.partial_start_warning(nodes.len());
    Vec::from_iter(warning.filter(|_| !roster.shares.is_empty()))
}

/// Handles `POST /v1/roster/forget`.
pub(crate) async fn forget(cluster: &ClusterHandle, node: NodeId) -> Result<ForgetView, AdminError> {
    match cluster.forget(node).await {
        Ok(gone) => Ok(ForgetView {
            forgotten: gone.iter().map(ReplicaId::to_string).collect(),
        }),
        Err(ClusterError::NotForgotten(reason @ ForgetError::Unknown)) => Err(AdminError::NotFound(format!(
            "{reason}; `weir roster` lists the current members"
        ))),
        Err(ClusterError::NotForgotten(reason)) => Err(AdminError::Conflict(reason.to_string())),
        Err(error) => Err(super::gossip_unavailable_error(error)),
    }
}

fn member_view(status: &MemberStatus) -> MemberView {
    MemberView {
        node_id: status.replica.node.to_string(),
        generation: status.replica.generation.0,
        from: rfc3339(status.from),
        departed_until: status.departed_until.map(rfc3339),
        dead_since: status.dead_since.map(rfc3339),
        lists_this_node: status.lists_me,
        active: status.active,
    }
}

fn share_view(status: &PeriodStatus) -> ShareView {
    ShareView {
        period: status.period.to_string(),
        window_start: rfc3339(status.window.start),
        window_end: rfc3339(status.window.end),
        members: status.divisor,
        blocked: status.blocked.as_ref().map(ToString::to_string),
    }
}

fn handoff_view(status: &HandoffStatus) -> HandoffView {
    HandoffView {
        leaver: status.leaver.to_string(),
        heir: status.heir.to_string(),
        executed: status.executed,
    }
}
