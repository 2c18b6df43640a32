//! `LimitPolicy` and `RoutePolicy`.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::gateway::PolicyTarget;

/// The targets of a policy, and its settings in the format of the configuration file but with camelCase keys.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PolicySpec<S> {
    #[serde(default)]
    pub(crate) target_refs: Vec<PolicyTarget>,
    #[serde(flatten)]
    pub(crate) settings: S,
}

pub(crate) type LimitPolicySpec = PolicySpec<LimitRules>;

/// The settings are untyped, so that a policy with an invalid one still has targets to close.
pub(crate) type RoutePolicySpec = PolicySpec<Map<String, Value>>;

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct LimitRules {
    #[serde(default)]
    pub(crate) rules: Vec<Value>,
}
