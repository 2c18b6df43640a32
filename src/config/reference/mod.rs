//! Generates the configuration reference from the setting declarations. `scripts/reference` runs `tests::tables`, which writes
//! the tables of `docs/configuration.md`.
//!
//! - `json_schema`: the JSON Schema that `weir schema` prints.
//! - `rule_object`: rules in Kubernetes objects.

pub(crate) mod json_schema;
pub(crate) mod rule_object;

#[cfg(test)]
mod tests;
