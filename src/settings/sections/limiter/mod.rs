//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod descriptors;
pub(crate) mod limits;
pub(crate) mod ratelimit;
pub(crate) mod snapshot;
