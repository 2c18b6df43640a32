//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod algorithms;
pub(crate) mod hash_key;
pub(super) mod ring_hash;
pub(super) mod tried;
pub(crate) mod worker;
