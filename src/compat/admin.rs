//! The released bodies of the admin API that the node has since extended.

use serde::{Deserialize, Serialize};
use weir_admin::views::{ClientWindowView, RankedView, RuleView};

/// All of `GET /v1/limits`. It can be read as a [`weir_admin::views::LimitsView`], whose fields are promised to stay as they are.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RankingView {
    /// The node that was asked. One that does not say so counts no denials.
    #[serde(default)]
    pub node_id: Option<String>,
    /// Counters of windows that have not ended, shown or not.
    pub live_keys: u64,
    /// The first of them, in the order that was asked for.
    pub limits: Vec<RankedView>,
    /// The rules in force.
    #[serde(default)]
    pub rules: Vec<RuleView>,
}

/// `GET /v1/clients`: every window that one client is counted in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientView {
    /// Whom was asked for.
    pub client: String,
    /// Its windows, rule by rule. Empty where no rule counts such a client.
    pub windows: Vec<ClientWindowView>,
}
