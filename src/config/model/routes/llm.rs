//! The settings of a route to an LLM API.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::text::scalars::{BadValue, invalid};

/// The `llm` settings of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LlmConfig {
    /// Whether Weir requests token usage in streamed chat responses.
    pub requests_stream_usage: bool,
    /// The upstream of each allowed model name or pattern. Empty if all models are allowed.
    pub upstreams_by_model: BTreeMap<String, String>,
}

impl LlmConfig {
    pub(crate) fn to_json(&self) -> Value {
        let models = Some(&self.upstreams_by_model).filter(|models| !models.is_empty());
        json!({"include_usage": self.requests_stream_usage, "models": models})
    }
}

/// Validates the name of a model, which can end in `*`.
pub(crate) fn check_model_pattern(text: &str) -> Result<(), BadValue> {
    if text.is_empty() || text.trim() != text || text.strip_suffix('*').unwrap_or(text).contains('*') {
        let remedy = "write its name, or the start of its name followed by `*`";
        return invalid("model", text, remedy);
    }
    Ok(())
}
