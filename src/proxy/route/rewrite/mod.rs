//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod headers;
pub(super) mod path;
pub(super) mod query;
pub(super) mod template;
