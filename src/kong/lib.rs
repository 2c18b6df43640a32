//! Translates Kong's declarative configuration into Weir's. Does no I/O.
//!
//! It reads the output of `deck gateway dump` or `kong config db_export`, or a handwritten file (`_format_version` 1.1 to 3.0).
//! The result is an equivalent configuration, as text and as a layer, and a list of findings about the differences.
//!
//! Nothing is dropped silently: every unread field is reported, and an unsupported plugin that may deny access closes its routes.
//!
//! - `conversion`: the entry points.
//! - `input`: merges the files, resolves variables and reads fields.
//! - `model`: Kong's entities and plugins.
//! - `upstreams`, `routes`, `consumers` and `plugins`: translate one kind of entity each.
//! - `converter`: assembles the output.
//! - `summary`: counts the equivalent, different and closed routes.
//! - `names` and `section`: helpers for writing the output.

mod consumers;
mod conversion;
mod converter;
mod input;
mod model;
mod names;
mod plugins;
mod routes;
mod section;
mod summary;
#[cfg(test)]
mod tests;
mod upstreams;

pub use conversion::{Conversion, TreeConversion, convert, convert_all, convert_tree, export};
pub use input::{KONG_FILE_BYTES_MAX, KongFile, VariableLookup};
pub use model::{LIMIT_PLUGINS, OBSERVABILITY_PLUGINS};
pub use plugins::{SyncPolicyMapping, redirect_to};
pub use routes::allow_any_suffix;
pub use summary::ConversionSummary;
