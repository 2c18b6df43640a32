//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod dot_segments;
pub(crate) mod escaped_slashes;
pub(crate) mod parameters;
