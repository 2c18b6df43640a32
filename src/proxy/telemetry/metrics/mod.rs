//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod counter;
pub(crate) mod labels;
pub(crate) mod registry;
