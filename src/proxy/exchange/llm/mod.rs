//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod admit;
pub(crate) mod buffered_body;
