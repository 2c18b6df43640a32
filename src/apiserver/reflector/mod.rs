//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod fetcher;
pub(crate) mod object_cache;
pub(crate) mod publisher;
mod reference_tracker;
pub(crate) mod source;
pub(crate) mod store;
pub(crate) mod watcher;
