//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod annotations;
pub(super) mod headers;
