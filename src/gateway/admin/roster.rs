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

/// Returns the reasons why `config` does not guarantee the limit for `roster`. Seeds and DNS list `listed` addresses.
pub(crate) fn warnings(config: &Config, roster: &RosterView, listed: usize) -> Vec<String> {
    if roster.shares.is_empty() {
        return Vec::new();
    }
    let members = roster.members.iter().filter(|it| it.departed_until.is_none());
    let live = members.clone().filter(|it| it.dead_since.is_none()).count();
    if config.bounded.requires_all_nodes() && live > listed.max(1) {
        return vec![format!(
            "this node's seeds and DNS names list fewer than the {live} running members, so nodes that restart while \
             an unlisted one is cut off can exceed the limit; list all nodes in `cluster.seeds` or `cluster.dns`"
        )];
    }
    let nodes = BTreeSet::from_iter(members.map(|member| &member.node_id));
    Vec::from_iter(config.partial_start_warning(nodes.len()))
}

/// Handles `POST /v1/roster/forget`. `dns_names` are those of `cluster.dns`.
pub(crate) async fn forget(
    cluster: &ClusterHandle,
    dns_names: &[String],
    node: NodeId,
) -> Result<ForgetView, AdminError> {
    if dns_names.iter().any(|name| name == node.as_str()) && cluster.status().discovery.alone_since.is_some()
    {
        return Err(AdminError::Conflict(format!(
            "{node} stands for the whole cluster, and each node that forgets it would admit the whole limit; fix DNS, \
             or run `weir mode gossip --now` on each node to give up the guarantee"
        )));
    }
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
