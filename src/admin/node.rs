//! The traits through which the admin API reads and changes the node, with their arguments and errors.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use weir_core::clients::{FormerRecord, Override, OverrideKind, PeerReply, SurveyQuery};
use weir_core::decide::Limiter;
use weir_core::gossip::AuditReport;
use weir_core::readings::{RowCounts, UsageGap};
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::table::RowRef;
use weir_core::{KeyHash, Period, Rule, SyncMode, UnixMillis, Window, WindowLimit};

use crate::metrics::{Metrics, ScrapeEncoder};
use crate::status;
use crate::views::{
    ForgetView, ModeView, NodeTraffic, PeersView, ResetRequest, ResetView, RosterView, RuleView, StatusView,
    UnbanView,
};

/// The interface through which the admin API inspects and controls this node. `weir-gateway-node` implements it.
#[async_trait]
pub trait Node: Send + Sync + 'static {
    /// Returns the wall-clock time.
    fn now(&self) -> UnixMillis;
    /// Returns the limiter, which holds the counters and their rules.
    fn limiter(&self) -> &Limiter;
    /// Returns the reasons why this node is not ready; empty if it is ready.
    fn missing(&self) -> Vec<String>;
    /// Returns whether this node serves clients, which it does while it is ready and while it drains.
    fn serves(&self) -> bool;
    /// Returns this node and its known peers.
    fn peers(&self) -> PeersView;
    /// Returns the status of the cluster, with the problems that need attention.
    fn status(&self) -> StatusView {
        let snapshot = status::StatusInputs {
            now: self.now(),
            ..status::StatusInputs::default()
        };
        status::build_status_view(&self.peers(), &snapshot)
    }
    /// Returns the active sync mode.
    fn mode(&self) -> ModeView {
        ModeView {
            mode: self.limiter().mode(),
            version: 0,
            from: None,
        }
    }
    /// Returns the rule index and the client's key for each rule that currently counts the named client.
    fn keys_of(&self, _client: &str) -> Vec<(usize, KeyHash)> {
        Vec::new()
    }
    /// Returns the interface for managing individual clients, if the node has one.
    #[doc(hidden)]
    fn client_admin(&self) -> Option<&dyn ClientAdmin> {
        None
    }
    /// Returns the audit of completed windows.
    fn audit(&self) -> Arc<AuditReport>;
    /// Returns the active configuration, without secrets.
    fn config(&self) -> serde_json::Value;
    /// Returns a snapshot of the node's metrics.
    fn metrics(&self) -> Metrics;
    /// Adds the metrics that components of the node define themselves. They follow those of [`Node::metrics`] in a scrape.
    ///
    /// # Errors
    /// [`ScrapeEncoder::add`] fails.
    fn add_metrics(&self, _scrape: &mut ScrapeEncoder<'_>) -> fmt::Result {
        Ok(())
    }
    /// Returns the per-replica counts of each of `rows`, in the same order; empty for a row that no longer exists.
    async fn row_counts(&self, rows: Vec<RowRef>) -> Vec<RowCounts>;
    /// Returns the reason why the rules do not support `mode`, if there is one.
    #[doc(hidden)]
    fn mode_conflict(&self, _mode: SyncMode) -> Option<String> {
        None
    }
    /// Changes the sync mode of the whole cluster.
    ///
    /// # Errors
    /// The change was rejected, and nothing changed.
    async fn set_mode(&self, mode: SyncMode) -> Result<ModeView, AdminError>;
    /// Switches the whole cluster to gossip mode, and gives up the guarantee of the current bounded windows.
    ///
    /// # Errors
    /// The change was rejected, and nothing changed.
    #[doc(hidden)]
    async fn set_gossip_mode_now(&self) -> Result<ModeView, AdminError> {
        Err(AdminError::Unavailable(
            "immediate mode changes are not supported".to_owned(),
        ))
    }
    /// Returns the active rules, and the source of their limits.
    fn rules(&self) -> Vec<RuleView>;
    /// Changes the limits of a rule in the whole cluster.
    ///
    /// # Errors
    /// The change was rejected, and nothing changed.
    async fn set_limits(&self, rule: &str, change: LimitsChange) -> Result<RuleView, AdminError>;
    /// Changes the limits of a rule in the whole cluster until the given time, after which the configured limits apply again.
    ///
    /// # Errors
    /// The change was rejected, and nothing changed.
    async fn set_limits_until(
        &self,
        _rule: &str,
        _change: LimitsChange,
        _until: UnixMillis,
    ) -> Result<RuleView, AdminError> {
        let problem = "temporary limit changes are not supported";
        Err(AdminError::Unavailable(problem.to_owned()))
    }
    /// Returns the limits that a rule would have after the given change, without applying it.
    ///
    /// # Errors
    /// The change would be rejected.
    fn windows_after(&self, _rule: &str, _change: LimitsChange) -> Result<Vec<WindowLimit>, AdminError> {
        let problem = "previews of limit changes are not supported";
        Err(AdminError::Unavailable(problem.to_owned()))
    }
    /// Resets the counters of a client under a rule, on all nodes.
    ///
    /// # Errors
    /// The reset was rejected, and the client keeps its counts.
    async fn reset(&self, rule: &str, client: ResetRequest) -> Result<ResetView, AdminError>;
    /// Lifts the ban of a client under a rule, on all nodes.
    ///
    /// # Errors
    /// The request was rejected, and the ban remains.
    async fn unban(&self, _rule: &str, _client: ResetRequest) -> Result<UnbanView, AdminError> {
        Err(AdminError::Unavailable("bans are not supported".to_owned()))
    }
    /// Returns the roster: the replicas that share the limits in bounded mode.
    ///
    /// # Errors
    /// The roster is unavailable; the message gives the reason.
    async fn roster(&self) -> Result<RosterView, String>;
    /// Returns the reasons why the settings do not guarantee the limit for `_roster`.
    #[doc(hidden)]
    fn roster_warnings(&self, _roster: &RosterView) -> Vec<String> {
        Vec::new()
    }
    /// Declares that `node` has permanently left the cluster, and that its process has stopped.
    ///
    /// # Errors
    /// The request was rejected, and nothing changed.
    async fn forget(&self, node: NodeId) -> Result<ForgetView, AdminError>;
}

/// An operator's runtime change to the limits of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LimitsChange {
    /// Replaces all limits with these, such as `5/minute`.
    Replace(Vec<String>),
    /// Sets each of these limits, replacing any existing limit with the same period. Limits with other periods are kept.
    Amend(Vec<String>),
    /// Reverts to the configured limits.
    TakeBack,
}

/// The reason why an admin operation failed. Each variant holds a message for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminError {
    /// The request is invalid (400).
    Invalid(String),
    /// The named object does not exist (404).
    NotFound(String),
    /// The request conflicts with the current state (409).
    Conflict(String),
    /// The node cannot perform the operation (503).
    Unavailable(String),
}

/// The node operations for looking up, limiting and reporting on individual clients.
#[async_trait]
pub trait ClientAdmin: Send + Sync {
    /// Returns every key under which `rule` could count the client `name`.
    fn candidate_keys(&self, rule: &Rule, name: &str) -> Vec<KeyHash>;
    /// Returns the counter key of the group under which the consumer `name` is counted, if `rule` counts by group.
    fn consumer_group_key(&self, rule: &Rule, name: &str) -> Option<KeyHash>;
    /// Returns the single key that identifies `client` under `rule`.
    ///
    /// # Errors
    /// The client matches no key, or several.
    fn resolve_key(&self, rule: &Rule, client: &ResetRequest) -> Result<KeyHash, AdminError>;
    /// Like [`ClientAdmin::resolve_key`], but returns a former key while the client's requests count under it.
    ///
    /// # Errors
    /// The client matches no key, or several.
    fn resolve_counted_key(&self, rule: &Rule, client: &ResetRequest) -> Result<KeyHash, AdminError>;
    /// Returns the keys that an earlier release had in place of `key`, as far as `name` and the stored names tell.
    fn former_keys(&self, rule: &Rule, key: KeyHash, name: Option<&str>) -> Vec<KeyHash>;
    /// Returns the unexpired records of `rule` that are known to have such a key, each with its effect.
    fn former_records(&self, rule: &Rule, kind: OverrideKind) -> Vec<(Override, FormerRecord)>;
    /// Returns the key under which the limit that callers call `name` counts their `key`.
    fn named_limit_key(&self, name: &str, key: &str) -> KeyHash;
    /// Returns the ways in which `key`, resolved from `name`, may not be the client that an operator means.
    ///
    /// # Errors
    /// `name` is a range of several clients.
    fn check_name(&self, rule: &Rule, name: &str, key: KeyHash) -> Result<Vec<String>, String>;
    /// Returns the settings by which `rule` may skip some requests of the client `name`.
    fn rule_conditions(&self, rule: &Rule, name: &str) -> Option<String>;
    /// Returns the rules and deny lists that can deny the client `name` by other attributes. The rules in `checked` have counted
    /// it under this name.
    fn unchecked_rules(&self, name: &str, checked: &[&str]) -> Vec<String>;
    /// Returns the nodes that have stopped responding without leaving the cluster, and the addresses of listed nodes that are
    /// missing. Queries skip them.
    fn unreachable_peers(&self) -> Vec<String>;
    /// Returns the nodes that may have served requests after `start`, including those that membership has forgotten.
    fn nodes_since(&self, start: UnixMillis) -> Vec<String>;
    /// Returns the configured client names for `keys`. Computes the key hash of every consumer to find them.
    fn configured_client_names(&self, keys: &HashSet<KeyHash>) -> HashMap<KeyHash, String>;
    /// Returns the tiers of `rule` that apply to the client `name`, and whether the client is exempt or rejected.
    fn select_tiers(&self, rule: &Rule, name: &str) -> TierSelection;
    /// Returns the per-route costs of `rule`, from its `hits.by_route` setting.
    fn route_costs(&self, rule: &Rule) -> Vec<(String, u64)>;
    /// Returns the names of the rules and tiers whose hits are millionths of a dollar.
    fn money_rule_names(&self) -> Vec<String>;
    /// Returns the reasons why this node may lack the names of clients.
    fn missing_name_warnings(&self) -> Vec<String>;
    /// Waits for the peers' counts to arrive. Returns the reasons why the counts of `rule` in `windows` may be incomplete.
    async fn report_completeness(&self, rule: &Rule, windows: &[(Period, Window)]) -> ReportCompleteness;
    /// Writes the limits and bans of individual clients to disk, if snapshots are enabled.
    ///
    /// # Errors
    /// [`AdminError::Unavailable`] if they cannot be saved.
    async fn save_overrides(&self) -> Result<(), AdminError>;
    /// Returns this node's own reply to `question`.
    async fn query_self(&self, question: SurveyQuery) -> PeerReply;
    /// Returns the numbers of requests that this node has admitted and denied.
    async fn request_counts(&self) -> NodeTraffic;
    /// Sends `question` to all live peers and returns their replies, with `None` for a peer that did not reply.
    async fn query_peers(&self, question: SurveyQuery) -> Vec<(ReplicaId, Option<PeerReply>)>;
}

/// The gaps and warnings of a usage report, from [`ClientAdmin::report_completeness`].
#[derive(Clone, Debug, Default)]
pub struct ReportCompleteness {
    /// The reasons why hits may be missing from the report, each with the affected period.
    pub gaps: Vec<(Period, UsageGap)>,
    /// Warnings that do not make a report incomplete.
    pub warnings: Vec<String>,
}

/// The tiers of a rule that apply to one client, from [`ClientAdmin::select_tiers`].
#[derive(Clone, Debug, Default)]
pub struct TierSelection {
    /// The names of the tiers that can count the client's requests, in order of precedence. May include the rule itself. Empty
    /// if the client is exempt.
    pub tiers: Vec<String>,
    /// Whether the tier depends on the model named in each request. If so, the client can use several tiers at once.
    pub is_by_model: bool,
    /// The rule or the setting that rejects the client, if any.
    pub rejected_by: Option<String>,
    /// Whether the configuration has a consumer or group of this name. `None` unless the rule counts only by consumer or group.
    pub is_client_configured: Option<bool>,
}

/// Returns the node's [`ClientAdmin`], or an error if it has none.
pub(crate) fn require_client_admin(node: &dyn Node) -> Result<&dyn ClientAdmin, AdminError> {
    let unsupported = || AdminError::Unavailable("this node does not manage single clients".to_owned());
    node.client_admin().ok_or_else(unsupported)
}
