//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod eviction;
pub(crate) mod oracle;
pub(crate) mod propagation;
