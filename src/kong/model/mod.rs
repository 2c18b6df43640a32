//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod entities;
pub(crate) mod lua;
pub(crate) mod plugin;
pub(crate) mod plugin_kinds;
mod schema;
