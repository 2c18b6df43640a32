//! Kong's declarative configuration to Weir's.
//!
//! Reads what `deck gateway dump`, `kong config db_export` or a person writes (`_format_version` 1.1 to 3.0), and answers a
//! configuration that behaves the same, as text and as a [`Layer`], together with a report of what has no equivalent.
//! Nothing is dropped in silence: a field that nobody reads is reported, and a plugin that may keep somebody out and that
//! Weir does not have closes the routes that it is for. Pure.

mod consumers;
mod conversion;
mod converter;
mod input;
mod model;
mod names;
mod plugins;
mod routes;
mod summary;
mod upstreams;

#[cfg(test)]
mod tests;

pub use conversion::{Conversion, Converted, convert, convert_all, convert_tree, export};
use converter::context::Converter;
use input::diagnostics::Notes;
pub use input::files::{KONG_FILE_BYTES_MAX, Source};
use input::substitutions::Substitutions;
pub use input::substitutions::Variables;
use model::entities::Model;
pub use model::plugin_kinds::{LIMITING, WATCHING};
pub use plugins::rate_limiting::Policies;
pub use plugins::responses::redirect_to;
pub use routes::path_regex::beginning;
use summary::Outline;
pub use summary::Summary;
use weir_settings::config::{Config, ConfigError, ConfigErrors, Layer, Node, Surroundings};
use weir_settings::consumers::CredentialHash;
use weir_settings::document;
use weir_settings::document::Item;
