//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod policies;
pub(crate) mod schema;
pub(crate) mod scope;
mod status;
