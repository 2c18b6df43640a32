//! The changes that a route makes to requests and responses.
//!
//! - `headers`, `path`, `query`: change one part each.
//! - `template`: computes values from the request.

pub(super) mod headers;
pub(super) mod path;
pub(super) mod query;
pub(super) mod template;
