//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod candidate;
pub(crate) mod host;
mod path_trie;
pub(crate) mod router;
