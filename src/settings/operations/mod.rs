//! TODO: the job of this folder, and its modules in reading order.

mod rule_traits;
pub(crate) mod table_size;
mod merge;
mod rule_update;
pub(crate) mod cluster_digest;
mod restart;
pub(crate) mod json;
pub(crate) mod quota;
mod consumer_digest;

