//! The JSON that the admin API speaks, read by the commands that call it.

mod bans;
mod clients;
mod cluster;
mod limits;
mod status;

use std::collections::BTreeMap;

pub use cluster::ForgetView;
pub use cluster::MemberView;
pub use cluster::ModeView;
pub use cluster::NameView;
pub use cluster::PeersView;
pub use cluster::RosterView;
pub use cluster::SelfView;
pub use cluster::ShareView;
pub use cluster::WillView;
pub use limits::AuditView;
pub use limits::ExcessView;
pub use limits::LimitView;
pub use limits::LimitsView;
pub use limits::ReplicaView;
pub use limits::WindowAuditView;
use serde::{Deserialize, Serialize};
pub use status::ReadinessView;

use weir_core::limit::{SyncMode, UnixMillis};

pub use bans::{BanView, BansView, UnbanView};
pub use clients::{
    ClientReport, ClusterRanking, ClusterRow, NodeTraffic, OverrideChange, OverrideRequest, OverrideView,
    OverridesView, TrafficView, UnitsView, UsagePage, UsageRow,
};
pub use limits::{
    ChangeView, ClientView, ClientWindowView, PreviewView, PreviewWindowView, RankedView, RankingView,
    ResetRequest, ResetView, ResetWindowView, RuleSource, RuleView, WindowsRequest,
};
pub use status::{FindingView, NodeStatusView, StatusView};
pub use weir_io::problem::Urgency;
pub use weir_node::peers::{NodeState, NodeView};

/// Every refusal and failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorView {
    /// What is wrong and what would be right.
    pub message: String,
}

/// An instant as RFC 3339.
#[must_use]
pub fn rfc3339(at: UnixMillis) -> String {
    at.to_string()
}
