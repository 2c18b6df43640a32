//! The bodies of `/v1/status`, of the readiness probes, and of errors.

use serde::{Deserialize, Serialize};
use weir_core::SyncMode;
use weir_node::peers::NodeView;
use weir_telemetry::problem::{Finding, Urgency};

/// `GET /v1/status`: the cluster as the asked node sees it, and what needs attention.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StatusView {
    /// The node that was asked.
    pub node_id: String,
    /// Of the finding that presses most; `none` where there is none.
    pub urgency: Urgency,
    /// What needs attention, most pressing first.
    pub findings: Vec<FindingView>,
    /// The sync mode in force at the asked node.
    pub mode: Option<SyncMode>,
    /// What its configuration says instead, where somebody set the mode while the cluster ran.
    #[serde(default)]
    pub mode_configured: Option<SyncMode>,
    /// The asked node, then the others by name. Those that left in order are not among them.
    pub nodes: Vec<NodeStatusView>,
}

/// One thing that an operator should know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindingView {
    /// How soon somebody should look.
    pub urgency: Urgency,
    /// A name that stays, for scripts: `node-silent`.
    pub code: String,
    /// What is the matter, and what it means for limits.
    pub problem: String,
    /// What to do.
    pub remedy: String,
}

impl From<Finding> for FindingView {
    fn from(finding: Finding) -> Self {
        Self {
            urgency: finding.urgency,
            code: finding.code.to_owned(),
            problem: finding.problem,
            remedy: finding.remedy,
        }
    }
}

/// One node, and whether it takes requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeStatusView {
    /// What is known of any node.
    #[serde(flatten)]
    pub node: NodeView,
    /// Whether its `/readyz` answers 200; `null` where it does not say, as nodes of the first release.
    pub ready: Option<bool>,
    /// What keeps it from that.
    pub missing: Vec<String>,
}

/// `GET /readyz`: whether traffic should come here, and if not, why. `GET /servingz`: whether what comes is served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadinessView {
    /// Nothing is missing; for `/servingz`, nothing that a client would notice.
    pub ready: bool,
    /// What is missing, one reason each.
    pub missing: Vec<String>,
}

/// Every refusal and failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorView {
    /// What is wrong and what would be right.
    pub message: String,
}
