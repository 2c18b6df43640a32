//! `LimitPolicy`.

use serde::Deserialize;
use serde_json::Value;

use super::gateway::PolicyTarget;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LimitPolicySpec {
    #[serde(default)]
    pub(crate) target_refs: Vec<PolicyTarget>,
    /// As the configuration has them, in camelCase.
    #[serde(default)]
    pub(crate) rules: Vec<Value>,
}
