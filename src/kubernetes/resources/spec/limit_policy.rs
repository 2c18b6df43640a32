//! `LimitPolicy`.

use serde::Deserialize;
use serde_json::Value;

use super::gateway::PolicyTarget;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LimitPolicySpec {
    #[serde(default)]
    pub(crate) target_refs: Vec<PolicyTarget>,
    /// The rate limit rules, in the format of the configuration file but with camelCase keys.
    #[serde(default)]
    pub(crate) rules: Vec<Value>,
}
