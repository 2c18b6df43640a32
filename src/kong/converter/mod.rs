//! Assembles Weir's configuration from the translated entities, and applies each plugin to its routes.
//!
//! - `context`: the state that the other modules share.
//! - `unsupported`: reports unsupported plugins, and closes routes.
//! - `routes`: each route, and the defaults of all routes.
//! - `rules`: the rate limit rules and their scopes.
//! - `document`: the top-level sections.

mod context;
mod document;
mod routes;
mod rules;
mod unsupported;

pub(crate) use context::Converter;
