//! The reference of the configuration, made from the [settings](super::settings): the JSON Schema that `weir schema` prints,
//! and the tables of `docs/configuration.md`, which `scripts/reference` writes anew.

#[cfg(test)]
mod emptiness;
mod object;
mod schema;
#[cfg(test)]
mod secrets;
#[cfg(test)]
mod tables;
#[cfg(test)]
mod tests;

pub use object::{rule_object_schema, rule_of_object};
pub use schema::json_schema;
