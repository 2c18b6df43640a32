//! Kong's entities, with their references resolved.
//!
//! - `schema`: the format versions and fields that Kong knows.
//! - `plugin`: a plugin and its scope.
//! - `lua`: static analysis of Lua functions.
//! - `plugin_kinds`: which plugins are converted, ignored, or close their routes.
//! - `entities`: the whole file.

mod entities;
pub(crate) mod lua;
mod plugin;
mod plugin_kinds;
mod schema;

pub(crate) use entities::{Entity, Model};
pub(crate) use plugin::{Plugin, Scope};
pub(crate) use plugin_kinds::{AUTH_PLUGINS, PluginSupport, classify_support, may_deny};
pub use plugin_kinds::{LIMIT_PLUGINS, OBSERVABILITY_PLUGINS};
