//! The reasons for which a replica takes no share of a window.

use std::net::SocketAddr;

use thiserror::Error;
use weir_rules::{SyncMode, UnixMillis};

use crate::replica::ReplicaId;

/// The reason why a replica cannot take a share of a window. A later attempt may succeed, except after
/// [`NoShareReason::Leaving`], [`NoShareReason::Superseded`] and [`NoShareReason::Forgotten`], which are final.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NoShareReason {
    /// The window has not started by this replica's clock.
    #[error("the window has not started yet")]
    NotStarted,
    /// The window is no longer open, or the state needed to compute its share was discarded.
    #[error("the window has expired and its state was discarded")]
    TooLate,
    /// The window started too early for this replica to know which replicas spend tokens in it.
    #[error(
        "this node started too late for this window; it gets a share of windows that start after {after}"
    )]
    BootSkew {
        /// This replica's start time plus the maximum clock skew.
        after: UnixMillis,
    },
    /// No roster record has been received from a member, or from the node at a listed address.
    #[error("{}", missing_text(.member, .since))]
    Missing {
        /// The member whose record is missing.
        member: ReplicaId,
        /// The time since which the member has been considered dead, if it is.
        since: Option<UnixMillis>,
    },
    /// The newest record received from a member does not list this replica, or lists other members while this replica joins.
    #[error("the roster of member {member} does not match this node's yet{}", dead_since_suffix(.since))]
    Unlisted {
        /// The member that does not list this replica.
        member: ReplicaId,
        /// The time since which the member has been considered dead, if it is.
        since: Option<UnixMillis>,
    },
    /// A member added this replica to its roster only after the window started. That member may have computed its share without
    /// counting this replica.
    #[error("member {member} added this node to its roster at {from}, after the window started")]
    ListedLate {
        /// The member that added this replica late.
        member: ReplicaId,
        /// The time at which the member added this replica, by the member's clock.
        from: UnixMillis,
    },
    /// No member is known to have taken a share yet, and fewer than `min_roster` nodes have joined.
    #[error("only {present} of the {needed} nodes required by `min_roster` have joined")]
    Gathering {
        /// The number of distinct node IDs among the members.
        present: usize,
        /// The configured minimum.
        needed: usize,
    },
    /// This replica may start a roster alone, but is still waiting to discover peers.
    #[error("no peers discovered yet; if none appear, this node takes its share at {until}")]
    Listening {
        /// The end of the wait: the start time plus the discovery period.
        until: UnixMillis,
    },
    /// A member uses another or an unknown sync mode for the window, so it may admit requests without tokens.
    #[error("member {member} {}", mode_text(.mode))]
    OtherMode {
        /// The member with the other mode.
        member: ReplicaId,
        /// Its mode, if known.
        mode: Option<SyncMode>,
    },
    /// The window started before this replica's switch to bounded mode took effect.
    #[error("this window started {}; bounded mode applies to later windows", previous_mode_text(.former))]
    Switched {
        /// The mode that this node announced for the window, if known.
        former: Option<SyncMode>,
    },
    /// This replica has announced that it is leaving.
    #[error("this node is leaving the cluster")]
    Leaving,
    /// A newer incarnation of this node exists.
    #[error("a newer process has this node's ID")]
    Superseded,
    /// An operator or `forget_after` removed this replica from the roster.
    #[error("this node was removed from the roster; restart it to rejoin")]
    Forgotten,
    /// There are more members than a roster can hold, so it is incomplete.
    #[error("the roster is full")]
    Full,
}

fn missing_text(member: &ReplicaId, since: &Option<UnixMillis>) -> String {
    let node = &member.node;
    if node.as_str().parse::<SocketAddr>().is_ok() {
        format!(
            "the listed node {node} has not answered; start it, or run `weir roster forget {node}` if it is not running"
        )
    } else if node.is_address() {
        format!(
            "the listed name {node} resolves to no other node; fix DNS, or forget the name if no running node has it"
        )
    } else {
        format!(
            "no roster record received from member {member}{}",
            dead_since_suffix(since)
        )
    }
}

fn dead_since_suffix(since: &Option<UnixMillis>) -> String {
    since.map_or(String::new(), |at| format!(" (dead since {at})"))
}

fn previous_mode_text(former: &Option<SyncMode>) -> String {
    former.map_or_else(
        || "before the mode switch was announced".to_owned(),
        |mode| format!("in {mode} mode"),
    )
}

fn mode_text(mode: &Option<SyncMode>) -> String {
    mode.map_or_else(
        || "has not reported its sync mode for this window".to_owned(),
        |mode| format!("uses {mode} mode for this window"),
    )
}
