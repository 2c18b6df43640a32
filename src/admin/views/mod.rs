//! The JSON that the admin API speaks, read by the commands that call it.

mod bans;
mod clients;
mod limits;
mod status;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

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

/// `GET /v1/peers`: this node and the others it knows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PeersView {
    /// The node that was asked.
    #[serde(rename = "self")]
    pub this: SelfView,
    /// Every other node it knows, live first.
    pub peers: Vec<NodeView>,
    /// The names that it looks for peers behind.
    #[serde(default)]
    pub names: Vec<NameView>,
}

/// A name that peers are looked for behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameView {
    /// `HOST:PORT`, as configured.
    pub name: String,
    /// The addresses that it last led to.
    pub addresses: Vec<String>,
    /// Why the last lookup gave none; `null` where it did.
    pub error: Option<String>,
}

/// The node that was asked.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SelfView {
    /// What is known of any node.
    #[serde(flatten)]
    pub node: NodeView,
    /// Whether `/readyz` answers 200.
    pub ready: bool,
    /// Id of the key that seals its gossip, the same on all nodes once a rotation is complete; `null` when
    /// gossip is open.
    pub gossip_key: Option<String>,
    /// How many keys open what it receives.
    pub gossip_keys: usize,
    /// Version of the gossip frames it sends: the newest that every live peer takes in.
    pub frame_version: u8,
}

/// `GET /v1/limits`: the rules in force, and the keys that are counted now. [`RankingView`] has their denials, too.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LimitsView {
    /// Counters of windows that have not ended, shown or not.
    pub live_keys: u64,
    /// The most used of them, by total, most used first.
    pub limits: Vec<LimitView>,
    /// The rules in force.
    #[serde(default)]
    pub rules: Vec<RuleView>,
}

/// One key in one window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LimitView {
    /// Name of the rule; `null` when only other nodes have it.
    pub rule: Option<String>,
    /// What the rule counts by.
    pub by: Option<String>,
    /// Hash of the identity, 32 hex digits.
    pub key: String,
    /// The identity in readable form; `null` on a node that has not seen it lately.
    pub name: Option<String>,
    /// Length of the window, such as `minute` or `10s`. For other limits: `rate`, `concurrent`, `queue` or `ban`.
    pub period: Option<String>,
    /// First moment of the window, RFC 3339.
    pub window_start: String,
    /// First moment after the window, RFC 3339.
    pub window_end: String,
    /// Most hits in the window.
    pub limit: Option<u64>,
    /// Hits admitted by this node.
    pub own: u64,
    /// Hits admitted by the others, as far as known here.
    pub peers: u64,
    /// Both together, less refunds. For other limits: the tokens, slots or places in the queue that are in use.
    pub total: u64,
    /// What is left of the limit, as clients are told. In bounded mode none, too, once no live node has rights.
    pub remaining: Option<u64>,
    /// In bounded mode: what this node may still admit without asking anybody.
    #[serde(default)]
    pub rights: Option<u64>,
    /// How often the client was reset in this window: only hits since then count.
    #[serde(default)]
    pub resets: u64,
    /// By `node/generation`.
    pub replicas: BTreeMap<String, ReplicaView>,
}

/// What one replica did with a key in one window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaView {
    /// Hits that it admitted.
    pub admitted: u64,
    /// In bounded mode: rights that it granted to others.
    pub granted: u64,
}

/// `GET /v1/audit`: what the cluster admitted in windows that are over, held against the limits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditView {
    /// The newest window of each rule and period that every node has told its counts of; none of a rule that nobody met in
    /// the last one.
    pub windows: Vec<WindowAuditView>,
    /// The keys that went furthest over their limit within the last hour, worst first, each in its worst window.
    pub worst: Vec<ExcessView>,
}

/// One window of one rule, over all keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WindowAuditView {
    /// Name of the rule.
    pub rule: String,
    /// Length of the window, such as `minute` or `10s`.
    pub period: String,
    /// How it was decided.
    pub mode: SyncMode,
    /// First moment of the window, RFC 3339.
    pub window_start: String,
    /// First moment after the window, RFC 3339.
    pub window_end: String,
    /// Most hits of each key.
    pub limit: u64,
    /// Keys that nodes told each other of. What stayed far below its limit is not among them.
    pub keys: u64,
    /// Of them, those over the limit.
    pub keys_over: u64,
    /// Hits admitted, over all these keys.
    pub admitted: u64,
    /// Of them, those beyond the limits: what one exact counter would have denied.
    pub excess: u64,
    /// Of the key that went furthest: what was admitted beyond the limit, as a share of it.
    pub excess_ratio: f64,
}

/// A key that was over its limit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExcessView {
    /// Name of the rule.
    pub rule: String,
    /// Length of the window.
    pub period: String,
    /// How it was decided.
    pub mode: SyncMode,
    /// Hash of the identity, 32 hex digits.
    pub key: String,
    /// The identity in readable form; `null` on a node that has not seen it lately.
    pub name: Option<String>,
    /// First moment of the window, RFC 3339.
    pub window_start: String,
    /// Most hits.
    pub limit: u64,
    /// Hits admitted.
    pub admitted: u64,
    /// What was admitted beyond the limit, as a share of it.
    pub excess_ratio: f64,
}

/// The answer to `GET` and `PUT /v1/mode`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModeView {
    /// The mode now set on this node and on its way to the others.
    pub mode: SyncMode,
    /// Counts the changes of mode; the highest wins over the cluster.
    pub version: u64,
    /// Where bounded mode is involved: the mode holds for windows that start after this instant, RFC 3339.
    /// `null` when it holds at once.
    #[serde(default)]
    pub from: Option<String>,
}

/// `GET /v1/roster`: who shares limits in bounded mode, as the asked node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterView {
    /// Some rule is bounded, or was since the node started; all else is empty until then.
    pub bounded: bool,
    /// Everybody counted, and the departed who still matter.
    pub members: Vec<MemberView>,
    /// The window in progress of every period in use.
    pub shares: Vec<ShareView>,
    /// Replicas, `node/generation`, whose rights the node owns.
    pub inherited: Vec<String>,
    /// The will of the node, and those that name it heir.
    pub wills: Vec<WillView>,
}

/// One member of the roster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    /// Its name.
    pub node_id: String,
    /// The microsecond it started, Unix time.
    pub generation: u64,
    /// Since when the asked node counts it, RFC 3339.
    pub from: String,
    /// Windows that start later are none of its business; `null` for who did not depart.
    pub departed_until: Option<String>,
    /// Since when membership calls it dead; `null` while it is alive.
    pub dead_since: Option<String>,
    /// Whether it counts the asked node.
    pub lists_this_node: bool,
    /// Whether it has ever taken a share.
    pub active: bool,
}

/// The window in progress of one period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareView {
    /// Length of the window, such as `minute` or `10s`.
    pub period: String,
    /// First moment of the window, RFC 3339.
    pub window_start: String,
    /// First moment after the window, RFC 3339.
    pub window_end: String,
    /// Among how many members the node shares the limits; `null` while it has no share.
    pub members: Option<usize>,
    /// Why it has none.
    pub blocked: Option<String>,
}

/// Who leaves its rights to whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WillView {
    /// The replica that leaves, `node/generation`.
    pub leaver: String,
    /// The replica that inherits.
    pub heir: String,
    /// Whether the heir owns everything.
    pub executed: bool,
}

/// The answer to `POST /v1/roster/forget`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgetView {
    /// The replicas, `node/generation`, that departed.
    pub forgotten: Vec<String>,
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

/// An instant as RFC 3339.
#[must_use]
pub fn rfc3339(at: UnixMillis) -> String {
    at.to_string()
}
