//! The traits through which the admin API reads and changes the node, with their arguments and errors.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use weir_core::clients::{PeerReply, SurveyQuery};
use weir_core::decide::Limiter;
use weir_core::gossip::AuditReport;
use weir_core::readings::RowCounts;
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::table::RowRef;
use weir_core::{KeyHash, Period, Rule, SyncMode, UnixMillis, Window, WindowLimit};

use crate::metrics::{Metrics, Scrape};
use crate::status;
use crate::views::{
    ForgetView, ModeView, NodeTraffic, PeersView, ResetRequest, ResetView, RosterView, RuleView, StatusView,
    UnbanView,
};

/// What the admin API shows and steers: this node, as the composition root presents it.
#[async_trait]
pub trait Node: Send + Sync + 'static {
    /// The wall clock.
    fn now(&self) -> UnixMillis;
    /// The counters and their rules.
    fn limiter(&self) -> &Limiter;
    /// What keeps this node from being ready; empty when it is.
    fn missing(&self) -> Vec<String>;
    /// Whether it answers clients: it does where nothing is missing, and also while it drains.
    fn serves(&self) -> bool;
    /// This node and those it knows.
    fn peers(&self) -> PeersView;
    /// The cluster, and what needs attention in it.
    fn status(&self) -> StatusView {
        let snapshot = status::StatusInputs {
            now: self.now(),
            ..status::StatusInputs::default()
        };
        status::status(&self.peers(), &snapshot)
    }
    /// The mode in force.
    fn mode(&self) -> ModeView {
        ModeView {
            mode: self.limiter().mode(),
            version: 0,
            from: None,
        }
    }
    /// The places of rules that count a client of this name now, and its key under each.
    fn keys_of(&self, _client: &str) -> Vec<(usize, KeyHash)> {
        Vec::new()
    }
    /// The interface for single clients, if the node has one.
    #[doc(hidden)]
    fn client_admin(&self) -> Option<&dyn ClientAdmin> {
        None
    }
    /// What windows that are over came to.
    fn audit(&self) -> Arc<AuditReport>;
    /// The configuration in force, without secrets.
    fn config(&self) -> serde_json::Value;
    /// One reading of everything that is measured.
    fn metrics(&self) -> Metrics;
    /// Adds what parts of the node describe themselves, behind that reading.
    ///
    /// # Errors
    /// Those of [`Scrape::add`].
    fn add_metrics(&self, _scrape: &mut Scrape<'_>) -> fmt::Result {
        Ok(())
    }
    /// The counts of each of `rows` by replica, in the same order; empty for a row that is gone.
    async fn row_counts(&self, rows: Vec<RowRef>) -> Vec<RowCounts>;
    /// Changes the mode of the whole cluster.
    ///
    /// # Errors
    /// [`AdminError`]; nothing changed.
    async fn set_mode(&self, mode: SyncMode) -> Result<ModeView, AdminError>;
    /// The rules in force, and where their windows come from.
    fn rules(&self) -> Vec<RuleView>;
    /// Changes the windows of a rule in the whole cluster.
    ///
    /// # Errors
    /// [`AdminError`]; nothing changed.
    async fn set_limits(&self, rule: &str, change: LimitsChange) -> Result<RuleView, AdminError>;
    /// The same for a time: until `until` the change holds, and then the configuration does again.
    ///
    /// # Errors
    /// [`AdminError`]; nothing changed.
    async fn set_limits_until(
        &self,
        _rule: &str,
        _change: LimitsChange,
        _until: UnixMillis,
    ) -> Result<RuleView, AdminError> {
        Err(AdminError::Unavailable(
            "temporary limit changes are not supported".to_owned(),
        ))
    }
    /// The windows that a rule would have after `change`, which is not made.
    ///
    /// # Errors
    /// Why it would be refused.
    fn windows_after(&self, _rule: &str, _change: LimitsChange) -> Result<Vec<WindowLimit>, AdminError> {
        Err(AdminError::Unavailable(
            "previews of limit changes are not supported".to_owned(),
        ))
    }
    /// Lets a client start anew under a rule, on all nodes.
    ///
    /// # Errors
    /// [`AdminError`]; it keeps its counts.
    async fn reset(&self, rule: &str, client: ResetRequest) -> Result<ResetView, AdminError>;
    /// Lifts the ban of a client under a rule, on all nodes.
    ///
    /// # Errors
    /// [`AdminError`]; the ban stays.
    async fn unban(&self, _rule: &str, _client: ResetRequest) -> Result<UnbanView, AdminError> {
        Err(AdminError::Unavailable("bans are not supported".to_owned()))
    }
    /// Who shares limits in bounded mode.
    ///
    /// # Errors
    /// Why it cannot be told.
    async fn roster(&self) -> Result<RosterView, String>;
    /// Declares that `node` is gone for good, and that its process has stopped.
    ///
    /// # Errors
    /// [`AdminError`]; nothing changed.
    async fn forget(&self, node: NodeId) -> Result<ForgetView, AdminError>;
}

/// What an operator wants of the windows of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LimitsChange {
    /// These, such as `5/minute`, and no others.
    Replace(Vec<String>),
    /// Each of these in place of the one of its length; the others stay.
    Amend(Vec<String>),
    /// What the configuration says.
    TakeBack,
}

/// Why the node did not do what an operator asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminError {
    /// It makes no sense, and what would.
    Invalid(String),
    /// There is nothing by that name, and what is missing.
    NotFound(String),
    /// As things stand it would be wrong, and why.
    Conflict(String),
    /// It cannot, and why.
    Unavailable(String),
}

/// The parts of a node that the commands about single clients need, besides its limiter.
#[async_trait]
pub trait ClientAdmin: Send + Sync {
    /// Returns every key under which `rule` could count the client `name`.
    fn candidate_keys(&self, rule: &Rule, name: &str) -> Vec<KeyHash>;
    /// Returns the key of the group that the consumer `name` counts as, if `rule` counts by group.
    fn group_key(&self, rule: &Rule, name: &str) -> Option<KeyHash>;
    /// Returns the one key that `who` stands for under `rule`.
    ///
    /// # Errors
    /// It stands for none, or for several.
    fn resolve_key(&self, rule: &Rule, client: &ResetRequest) -> Result<KeyHash, AdminError>;
    /// Returns the names that the configuration has for `keys`. Hashes all consumers.
    fn configured_names(&self, keys: &HashSet<KeyHash>) -> HashMap<KeyHash, String>;
    /// Returns how the selectors of `rule` and its tiers treat the client `name`.
    fn select(&self, rule: &Rule, name: &str) -> TierSelection;
    /// Returns the `hits.by_route` of `rule`.
    fn route_costs(&self, rule: &Rule) -> Vec<(String, u64)>;
    /// Returns the names of the rules and tiers whose hits are millionths of a dollar.
    fn money_rules(&self) -> Vec<String>;
    /// Returns the reasons for which this node may lack the names of clients.
    fn name_warnings(&self) -> Vec<String>;
    /// Waits for the counts of the peers, and returns the gaps in those of `rule` in `windows`.
    async fn completeness(&self, rule: &Rule, windows: &[(Period, Window)]) -> Completeness;
    /// Writes the limits and bans of single clients to disk, if the node has snapshots.
    ///
    /// # Errors
    /// [`AdminError::Unavailable`].
    async fn save_changes(&self) -> Result<(), AdminError>;
    /// Returns this node's decisions.
    async fn traffic(&self) -> NodeTraffic;
    /// Puts `question` to all live peers. A peer that gave no answer has `None`.
    async fn query_peers(&self, question: SurveyQuery) -> Vec<(ReplicaId, Option<PeerReply>)>;
}

/// The result of [`ClientAdmin::completeness`].
#[derive(Clone, Debug, Default)]
pub struct Completeness {
    /// The reasons for which the window of a period may lack hits.
    pub gaps: Vec<(Period, String)>,
    /// Warnings that do not make a report incomplete.
    pub warnings: Vec<String>,
}

/// The result of [`ClientAdmin::select`].
#[derive(Clone, Debug, Default)]
pub struct TierSelection {
    /// The names of the tiers, or of the rule, that its requests can count under, by precedence. Empty if it is exempt.
    pub tiers: Vec<String>,
    /// Whether the model selects among them, so that the client uses several at once.
    pub is_by_model: bool,
    /// The rule or the setting that rejects it.
    pub rejected_by: Option<String>,
    /// Whether the configuration has a consumer or group of this name, if the rule counts only by that.
    pub is_configured: Option<bool>,
}

/// Returns the interface for single clients.
pub(crate) fn require_client_admin(node: &dyn Node) -> Result<&dyn ClientAdmin, AdminError> {
    let unsupported = || AdminError::Unavailable("this node does not manage single clients".to_owned());
    node.client_admin().ok_or_else(unsupported)
}
