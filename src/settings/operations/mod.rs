//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod cluster_digest;
mod consumer_digest;
pub(crate) mod json;
mod merge;
pub(crate) mod quota;
mod restart;
mod rule_traits;
mod rule_update;
pub(crate) mod table_size;
