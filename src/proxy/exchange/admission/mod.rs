//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod admit;
pub(super) mod deferred_cost;
mod quota;
pub(super) mod state;
pub(super) mod target;
