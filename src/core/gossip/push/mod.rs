//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod load;
pub(super) mod unsent;
pub(crate) mod urgency;
