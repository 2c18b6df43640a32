//! Admin API response bodies as the public library API defines them, without the fields that were added later.

use serde::{Deserialize, Serialize};
use weir_admin::views::{ClientWindowView, RankedView, RuleView};

/// The full response of `GET /v1/limits`. It also parses as a [`weir_admin::views::LimitsView`], whose fields are stable.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RankingView {
    /// The ID of the responding node. If the ID is absent, the node does not count denied requests.
    #[serde(default)]
    pub node_id: Option<String>,
    /// The number of counters whose windows have not ended, including those that `limits` omits.
    pub live_keys: u64,
    /// The top counters, in the requested order.
    pub limits: Vec<RankedView>,
    /// The active rules.
    #[serde(default)]
    pub rules: Vec<RuleView>,
}

/// The response of `GET /v1/clients`: every window that one client is counted in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientView {
    /// The requested client.
    pub client: String,
    /// The client's windows, ordered by rule. Empty if no rule counts such a client.
    pub windows: Vec<ClientWindowView>,
}
