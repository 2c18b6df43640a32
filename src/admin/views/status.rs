//! The bodies of `/v1/status`, of the readiness probes, and of errors.

use serde::{Deserialize, Serialize};
use weir_core::SyncMode;
use weir_node::peers::NodeView;
use weir_telemetry::problem::{Finding, Urgency};

/// The response to `GET /v1/status`: the cluster as the queried node sees it, and the problems that need attention.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StatusView {
    /// The ID of the queried node.
    pub node_id: String,
    /// The highest urgency among the findings; `none` if there are no findings.
    pub urgency: Urgency,
    /// The problems that need attention, most urgent first.
    pub findings: Vec<FindingView>,
    /// The active sync mode on the queried node.
    pub mode: Option<SyncMode>,
    /// The mode in the node's configuration, if the mode was overridden at runtime.
    #[serde(default)]
    pub mode_configured: Option<SyncMode>,
    /// The queried node, then the others by name. Nodes that shut down gracefully are omitted.
    pub nodes: Vec<NodeStatusView>,
}

/// A problem or note for the operator, with its remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindingView {
    /// How soon the finding needs attention.
    pub urgency: Urgency,
    /// A stable identifier for scripts, such as `node-silent`.
    pub code: String,
    /// A description of the problem and of its effect on limits.
    pub problem: String,
    /// The recommended action.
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

/// One node and its readiness.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeStatusView {
    /// The fields that are reported for every node.
    #[serde(flatten)]
    pub node: NodeView,
    /// Whether the node's `/readyz` returns 200; `null` if it does not report that, like nodes of the first release.
    pub ready: Option<bool>,
    /// The reasons why the node is not ready.
    pub missing: Vec<String>,
}

/// The response to `GET /readyz` (whether the node should receive traffic) and `GET /servingz` (whether it serves the traffic
/// it receives).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadinessView {
    /// Whether all readiness conditions are met; for `/servingz`, only those that affect clients.
    pub ready: bool,
    /// The unmet conditions, one reason each.
    pub missing: Vec<String>,
}

/// The body of every error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorView {
    /// A description of the error and of how to correct it.
    pub message: String,
}
