//! TODO: the job of this folder, and its modules in reading order.

mod arena;
pub(crate) mod origin;
pub(crate) mod row;
pub(crate) mod store;
