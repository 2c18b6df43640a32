//! The bodies for rules, their counters and changes, client resets, and `/v1/audit`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weir_core::SyncMode;

/// One rule in force: an element of `rules` in `GET /v1/limits`, and the answer to `GET`, `PUT`, `PATCH` and `DELETE
/// /v1/limits/RULE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleView {
    /// Its name.
    pub name: String,
    /// What it counts by.
    pub by: String,
    /// The requests that it applies to, such as `route api`; `null`: all.
    pub scope: Option<String>,
    /// The mode that decides it.
    pub mode: SyncMode,
    /// Its windows, such as `5/minute`.
    pub windows: Vec<String>,
    /// Where these come from.
    pub source: RuleSource,
    /// Since when they are set, RFC 3339: the change, or the last reading of the configuration.
    pub since: Option<String>,
    /// In bounded mode, where a window in progress began before: they hold for windows that start after this instant,
    /// RFC 3339. `null` when they hold already, or while `unaware` is not empty.
    #[serde(default)]
    pub from: Option<String>,
    /// What was changed in the running cluster; `null` where nothing was, or it was taken back.
    #[serde(default)]
    pub change: Option<ChangeView>,
    /// Live nodes that have not said yet that they know of the last change.
    #[serde(default)]
    pub unaware: Vec<String>,
    /// It counts, and refuses nobody.
    #[serde(default)]
    pub shadow: bool,
    /// When the change is taken back, RFC 3339; `null` where nobody said.
    #[serde(default)]
    pub until: Option<String>,
}

/// Where the windows of a rule come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RuleSource {
    /// The configuration of the node.
    Configuration,
    /// They were set in the running cluster.
    Live,
}

/// What was changed of a rule in the running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeView {
    /// Counts the changes of the rule.
    pub version: u64,
    /// The node that it was made on.
    pub by_node: String,
    /// What the configuration of the asked node says instead.
    pub configured: Vec<String>,
}

/// The body of `PUT` and `PATCH /v1/limits/RULE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WindowsRequest {
    /// Windows such as `5/minute`. `PUT`: these and no others. `PATCH`: each in place of the one of its length.
    pub windows: Vec<String>,
    /// For how many seconds they hold; then the configuration does again. `null`: until that is taken back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
}

/// The answer to `PUT` and `PATCH /v1/limits/RULE/preview`: what a change would come to. Nothing changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviewView {
    /// The rule.
    pub rule: String,
    /// Its windows as they are.
    pub windows: Vec<String>,
    /// Those that it would have.
    pub changed: Vec<PreviewWindowView>,
}

/// One window that a rule would have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviewWindowView {
    /// The limit, such as `5/minute`.
    pub window: String,
    /// Clients that are counted in it now; none of a length that the rule does not have yet.
    pub clients: u64,
    /// Of them, those that are denied now.
    pub denied: u64,
    /// Of them, those that would be denied.
    pub would_be_denied: u64,
}

/// One key in one window, and how it fares.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RankedView {
    /// What is counted.
    #[serde(flatten)]
    pub counted: LimitView,
    /// The rule counts, and refuses nobody.
    #[serde(default)]
    pub shadow: bool,
    /// Requests that this node has denied for it, at least.
    #[serde(default)]
    pub denied_here: u64,
}

/// One window of a client, and what its next request meets there.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientWindowView {
    /// What is counted.
    #[serde(flatten)]
    pub counted: LimitView,
    /// The mode that decides it.
    pub mode: SyncMode,
    /// The rule counts, and refuses nobody.
    pub shadow: bool,
    /// Whether a request that came now would pass this window.
    pub admits: bool,
    /// Whole seconds until the window ends.
    pub reset_seconds: u64,
}

/// The body of `POST /v1/limits/RULE/reset`: one of the two, or none where the rule counts everybody together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResetRequest {
    /// Whom the rule counts, as people read it: an address, a header's value, a path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The `key` that `GET /v1/limits` shows, 32 hex digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The answer to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResetView {
    /// The rule.
    pub rule: String,
    /// The client's key.
    pub key: String,
    /// Whether this node knew of hits of this client. If not, the name may be wrong.
    #[serde(default)]
    pub is_counted: bool,
    /// How its windows stand now.
    pub windows: Vec<ResetWindowView>,
}

/// One window of a client that was reset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResetWindowView {
    /// Length of the window, such as `minute` or `10s`.
    pub period: String,
    /// First moment after the window, RFC 3339.
    pub window_end: String,
    /// Most hits in it.
    pub limit: u64,
    /// What is left of them.
    pub remaining: u64,
}

/// `GET /v1/limits`: the rules in force, and the keys that are counted now. [`super::ClusterRanking`] has their denials, too.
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
