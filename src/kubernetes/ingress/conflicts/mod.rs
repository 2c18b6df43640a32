//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod draft;
mod path_set;
pub(super) mod precedence;
pub(super) mod shared_hosts;
