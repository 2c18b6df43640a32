//! The reference of the configuration, made from the [settings](crate::sections::root): the JSON Schema that `weir schema` prints,
//! and the tables of `docs/configuration.md`, which `scripts/reference` writes anew.

pub(crate) mod json_schema;
pub(crate) mod rule_object;

#[cfg(test)]
mod tests;
