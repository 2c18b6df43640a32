//! The bodies for rules, their counters and changes, client resets, and `/v1/audit`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weir_core::SyncMode;

/// One active rule. It is an element of `rules` in `GET /v1/limits`, and the response to `GET`, `PUT`, `PATCH` and `DELETE
/// /v1/limits/RULE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleView {
    /// The name of the rule.
    pub name: String,
    /// The request attribute that the rule counts by.
    pub by: String,
    /// The requests that the rule applies to, such as `route api`; `null` for all requests.
    pub scope: Option<String>,
    /// The sync mode that enforces the rule.
    pub mode: SyncMode,
    /// The rule's limits, such as `5/minute`.
    pub windows: Vec<String>,
    /// The origin of the limits.
    pub source: RuleSource,
    /// The time at which the limits were set, by an override or by the last configuration load, RFC 3339.
    pub since: Option<String>,
    /// The time at which changed limits take effect in bounded mode, RFC 3339. They apply only to windows that start after this
    /// time. `null` if the limits already apply, or while `unaware` is not empty.
    #[serde(default)]
    pub from: Option<String>,
    /// The runtime override; `null` if there is none.
    #[serde(default)]
    pub change: Option<ChangeView>,
    /// The live nodes that have not yet acknowledged the last change.
    #[serde(default)]
    pub unaware: Vec<String>,
    /// Whether the rule is in shadow mode, which counts requests but denies none.
    #[serde(default)]
    pub shadow: bool,
    /// The expiry of the override, RFC 3339; `null` if none was set.
    #[serde(default)]
    pub until: Option<String>,
}

/// The origin of a rule's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RuleSource {
    /// The configuration of the node.
    Configuration,
    /// An override that was set at runtime.
    Live,
}

/// A runtime override of a rule's limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeView {
    /// A counter of the changes to the rule.
    pub version: u64,
    /// The node on which the change was made.
    pub by_node: String,
    /// The limits in the queried node's configuration, which the override replaces.
    pub configured: Vec<String>,
}

/// The body of `PUT` and `PATCH /v1/limits/RULE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WindowsRequest {
    /// Limits such as `5/minute`. `PUT` replaces all limits; `PATCH` replaces only those with the same period.
    pub windows: Vec<String>,
    /// The seconds after which the configured limits are restored. `null` keeps the override until it is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
}

/// The response to `PUT` and `PATCH /v1/limits/RULE/preview`: the effect of a change, which is not applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviewView {
    /// The name of the rule.
    pub rule: String,
    /// The rule's current limits.
    pub windows: Vec<String>,
    /// The limits that the rule would have after the change.
    pub changed: Vec<PreviewWindowView>,
}

/// One limit that a rule would have after a change, with its effect on clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviewWindowView {
    /// The limit, such as `5/minute`.
    pub window: String,
    /// The number of clients with usage or a recent peak; 0 for a period that the rule does not have yet.
    pub clients: u64,
    /// The number of counted clients that are currently denied.
    pub denied: u64,
    /// The number of clients that are known to have exceeded this limit recently, or to have used it up now.
    pub would_be_denied: u64,
}

/// The usage and denials of one key in one window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RankedView {
    /// The key's counter and limit.
    #[serde(flatten)]
    pub counted: LimitView,
    /// Whether the rule is in shadow mode, which counts requests but denies none.
    #[serde(default)]
    pub shadow: bool,
    /// A lower bound of the requests that this node has denied for the key.
    #[serde(default)]
    pub denied_here: u64,
}

/// A client's usage in one window, and the outcome of its next request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientWindowView {
    /// The client's counter and limit.
    #[serde(flatten)]
    pub counted: LimitView,
    /// The sync mode that enforces the limit.
    pub mode: SyncMode,
    /// Whether the rule is in shadow mode, which counts requests but denies none.
    pub shadow: bool,
    /// Whether this window would admit a request now.
    pub admits: bool,
    /// Whole seconds until the window ends.
    pub reset_seconds: u64,
}

/// The body of `POST /v1/limits/RULE/reset`. It has one of the two fields, or neither if the rule has one counter for all
/// clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResetRequest {
    /// The client's identity in readable form: an address, a header value or a path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The `key` that `GET /v1/limits` shows, 32 hex digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The response to `POST /v1/limits/RULE/reset`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResetView {
    /// The name of the rule.
    pub rule: String,
    /// The client's key.
    pub key: String,
    /// Whether this node had recorded any hits for the client. If false, the request may have misspelled the client's name.
    #[serde(default)]
    pub is_counted: bool,
    /// The state of the client's windows after the reset.
    pub windows: Vec<ResetWindowView>,
}

/// One window of a client that was reset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResetWindowView {
    /// Length of the window, such as `minute` or `10s`.
    pub period: String,
    /// The exclusive end of the window, RFC 3339.
    pub window_end: String,
    /// The maximum number of hits in the window.
    pub limit: u64,
    /// The hits that remain in the window.
    pub remaining: u64,
}

/// The response to `GET /v1/limits`: the active rules and the keys being counted. [`super::ClusterRanking`] adds their denials.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LimitsView {
    /// The total number of counters in current windows, including those omitted from `limits`.
    pub live_keys: u64,
    /// The counters with the highest totals, in descending order.
    pub limits: Vec<LimitView>,
    /// The active rules.
    #[serde(default)]
    pub rules: Vec<RuleView>,
}

/// The usage of one key in one window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LimitView {
    /// Name of the rule; `null` when only other nodes have it.
    pub rule: Option<String>,
    /// The request attribute that the rule counts by.
    pub by: Option<String>,
    /// Hash of the identity, 32 hex digits.
    pub key: String,
    /// The identity in readable form; `null` on a node that has not seen it lately.
    pub name: Option<String>,
    /// Length of the window, such as `minute` or `10s`. For other limits: `rate`, `concurrent`, `queue` or `ban`.
    pub period: Option<String>,
    /// The start of the window, RFC 3339.
    pub window_start: String,
    /// The exclusive end of the window, RFC 3339.
    pub window_end: String,
    /// The maximum number of hits in the window.
    pub limit: Option<u64>,
    /// Hits admitted by this node.
    pub own: u64,
    /// Hits admitted by other nodes, as far as this node knows.
    pub peers: u64,
    /// The sum of `own` and `peers`, minus refunds. For a limit without a window, this is the number of tokens, slots or queue
    /// entries in use.
    pub total: u64,
    /// The remaining hits, as reported to clients. In bounded mode, it is also 0 once no live node has tokens.
    pub remaining: Option<u64>,
    /// In bounded mode: the hits that this node can still admit without requesting tokens from peers.
    #[serde(default)]
    pub rights: Option<u64>,
    /// The number of resets of the client in this window. Only hits since the last one count.
    #[serde(default)]
    pub resets: u64,
    /// The counts of each replica, by `node/generation`.
    pub replicas: BTreeMap<String, ReplicaView>,
}

/// One replica's counts for a key in one window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaView {
    /// The hits that the replica admitted.
    pub admitted: u64,
    /// In bounded mode: the tokens that the replica granted to others.
    pub granted: u64,
}

/// The response to `GET /v1/audit`: the hits that the cluster admitted in ended windows, compared with the limits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditView {
    /// For each rule and period, the newest window for which every node has reported its counts. Omits rules without requests
    /// in the last window.
    pub windows: Vec<WindowAuditView>,
    /// The keys that exceeded their limit the most within the last hour, worst first, each with its worst window.
    pub worst: Vec<ExcessView>,
}

/// The audit result for one window of one rule, across all keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WindowAuditView {
    /// Name of the rule.
    pub rule: String,
    /// Length of the window, such as `minute` or `10s`.
    pub period: String,
    /// The sync mode that enforced the limit.
    pub mode: SyncMode,
    /// The start of the window, RFC 3339.
    pub window_start: String,
    /// The exclusive end of the window, RFC 3339.
    pub window_end: String,
    /// The maximum number of hits per key.
    pub limit: u64,
    /// The number of keys whose counts were replicated. Keys that stayed far below their limit are not included.
    pub keys: u64,
    /// The number of keys that exceeded the limit.
    pub keys_over: u64,
    /// The hits admitted across all replicated keys.
    pub admitted: u64,
    /// The hits admitted above the limits, which a single exact counter would have denied.
    pub excess: u64,
    /// The highest excess of any key over the limit, as a fraction of the limit.
    pub excess_ratio: f64,
}

/// A key that was over its limit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExcessView {
    /// Name of the rule.
    pub rule: String,
    /// Length of the window.
    pub period: String,
    /// The sync mode that enforced the limit.
    pub mode: SyncMode,
    /// Hash of the identity, 32 hex digits.
    pub key: String,
    /// The identity in readable form; `null` on a node that has not seen it lately.
    pub name: Option<String>,
    /// The start of the window, RFC 3339.
    pub window_start: String,
    /// The maximum number of hits in the window.
    pub limit: u64,
    /// Hits admitted.
    pub admitted: u64,
    /// The hits admitted above the limit, as a fraction of the limit.
    pub excess_ratio: f64,
}
