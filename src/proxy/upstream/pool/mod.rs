//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod connect;
pub(crate) mod endpoint_pool;
pub(super) mod lease;
pub(crate) mod pinned;
