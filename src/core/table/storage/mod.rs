//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod changed_list;
mod evicted_counts;
pub(crate) mod group;
pub(super) mod index;
mod slab;
pub(crate) mod slot;
pub(super) mod slot_array;
