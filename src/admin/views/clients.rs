//! The cluster-wide views of clients: lookups, runtime limits, usage reports and traffic.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ClientWindowView, RankedView, RuleView};

/// The full response to `GET /v1/limits`, which extends [`super::LimitsView`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterRanking {
    /// The ID of the queried node.
    #[serde(default)]
    pub node_id: Option<String>,
    /// The total number of counters in current windows, including those omitted from `limits`.
    pub live_keys: u64,
    /// The top counters, in the requested order.
    pub limits: Vec<ClusterRow>,
    /// The active rules.
    #[serde(default)]
    pub rules: Vec<RuleView>,
    /// The peers whose denials are included.
    #[serde(default)]
    pub answered: Vec<String>,
    /// The rules that keep usage reports, each with its periods, longest first.
    #[serde(default)]
    pub reports: BTreeMap<String, Vec<String>>,
    /// The rules and tiers whose hits are millionths of a dollar.
    #[serde(default)]
    pub money_rules: Vec<String>,
    /// The changes for a single client that each rule, tier and named limit accepts. Versions up to 0.6.0 omit this field.
    #[serde(default)]
    pub actions: BTreeMap<String, Vec<ClientAction>>,
}

/// A change for a single client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientAction {
    /// Gives the client its own limit.
    Set,
    /// Clears its usage.
    Reset,
    /// Bans it.
    Ban,
}

/// The response to `GET /v1/units`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnitsView {
    /// The rules and tiers whose hits are millionths of a dollar.
    pub money_rules: Vec<String>,
}

/// The usage and cluster-wide denials of one key under one limit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterRow {
    /// The usage, and the denials on this node.
    #[serde(flatten)]
    pub ranked: RankedView,
    /// A lower bound of the denials on all nodes that answered.
    #[serde(default)]
    pub denied: u64,
    /// Whether this limit has room for another request. Versions up to 0.6.0 omit this field.
    #[serde(default)]
    pub admits: Option<bool>,
}

/// The response to `GET /v1/clients`: the limits and usage of one client.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClientReport {
    /// The client name that was looked up.
    pub client: String,
    /// The client's own limits, plus any exhausted limits that all clients share.
    pub windows: Vec<ClientWindowView>,
    /// The source of the deny list that contains the client, if any: a rule's name, or `limits.deny`.
    #[serde(default)]
    pub rejected_by: Option<String>,
    /// The client's runtime limits.
    #[serde(default)]
    pub overrides: Vec<OverrideView>,
    /// Other conditions that affect the client's next request.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Whether the next request can be denied even if all `windows` admit it. `notes` has the reasons.
    #[serde(default)]
    pub is_partial: bool,
    /// The keys in `windows` that stand for a part of the service, such as a path, which the client may not use.
    #[serde(default)]
    pub shared_keys: Vec<String>,
}

/// The body of `PUT` and `PATCH /v1/limits/RULE/client`, and of `POST /v1/limits/RULE/ban`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OverrideRequest {
    /// The client's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// The client's key, 32 hex digits, as an alternative to `client`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The limits to set, such as `12/month`. Must be empty for a ban.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<String>,
    /// The duration of the override in seconds. Required for a ban.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
}

/// The runtime limits or the operator ban of one client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OverrideView {
    /// The name of the rule.
    pub rule: String,
    /// The client's key.
    pub key: String,
    /// The client's name, if known.
    pub name: Option<String>,
    /// The client's limits. Empty for a ban and after a removal.
    pub windows: Vec<String>,
    /// The time of the change, RFC 3339.
    pub since: String,
    /// The expiry time of the override, RFC 3339; `null` if the override lasts until it is removed.
    pub until: Option<String>,
}

/// The response to a change for one client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OverrideChange {
    /// The override after the change.
    #[serde(flatten)]
    pub current: OverrideView,
    /// The override that the change replaced.
    pub previous: Option<OverrideView>,
    /// Whether the client has any usage. If false, the request may have misspelled the client's name.
    pub is_counted: bool,
    /// The live nodes that have not confirmed the change.
    pub unaware: Vec<String>,
}

/// The response to a reset, a ban or another change for one client, a list of such changes, or the roster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WithWarnings<T> {
    /// The result of the change.
    #[serde(flatten)]
    pub result: T,
    /// The reasons why the change may not have the intended effect. Versions up to 0.5.0 omit this field.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// The response to `GET /v1/overrides`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OverridesView {
    /// The total number of clients with runtime limits, including those omitted from `overrides`.
    pub total: u64,
    /// The most recent changes.
    pub overrides: Vec<OverrideView>,
}

/// One page of `GET /v1/usage`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UsagePage {
    /// The rows of this page, sorted by key.
    pub usage: Vec<UsageRow>,
    /// The `cursor` of the next page; `null` on the last one.
    pub next: Option<String>,
    /// Whether the report includes all hits. Versions up to 0.4.0 omit this field.
    #[serde(default)]
    pub complete: bool,
    /// The gaps of an incomplete report. Versions up to 0.5.0 omit this field.
    #[serde(default)]
    pub gaps: Vec<GapView>,
    /// The reasons for which the report may be incomplete, and other warnings.
    pub warnings: Vec<String>,
}

/// A time from which hits may be missing in one window of a usage report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GapView {
    /// The name of the rule.
    pub rule: String,
    /// The period of the window.
    pub period: String,
    /// The kind of event, such as `node_lost`.
    pub cause: String,
    /// The node whose hits may be missing; `null` for any node.
    pub node: Option<String>,
    /// The start of the gap, RFC 3339.
    pub from: String,
    /// The end of the gap, RFC 3339.
    pub to: String,
    /// The longest time of one node's traffic that can be missing; `null` if it is unknown.
    pub missing_seconds: Option<f64>,
}

/// The usage of one client in one window.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UsageRow {
    /// The name of the rule.
    pub rule: String,
    /// The client's name. If the name is unknown or is a credential, this is `key:` followed by the client's key.
    pub client: String,
    /// The client's tier; `null` for the rule's own limits.
    pub tier: Option<String>,
    /// The length of the window, such as `month`.
    pub period: String,
    /// The start of the window, RFC 3339.
    pub window_start: String,
    /// The exclusive end of the window, RFC 3339.
    pub window_end: String,
    /// The admitted hits, including those before a reset.
    pub used: u64,
    /// The client's limit.
    pub limit: u64,
    /// Whether all hits of this window are included. Versions up to 0.4.0 omit this field.
    #[serde(default)]
    pub complete: bool,
}

/// The response to `GET /v1/traffic`: the rate limit decisions of each node since its start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrafficView {
    /// The time at which the counts were read, in Unix milliseconds.
    pub at: u64,
    /// This node and the peers that answered.
    pub nodes: Vec<NodeTraffic>,
    /// The live peers that did not answer.
    pub missing: Vec<String>,
}

/// The counts of admitted and denied requests on one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeTraffic {
    /// The ID of the node.
    pub node_id: String,
    /// The node's generation, which changes with each restart.
    pub generation: u64,
    /// Requests that were admitted under at least one rule.
    pub admitted: u64,
    /// Requests that a limit or a ban denied.
    pub denied: u64,
}
