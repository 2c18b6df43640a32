//! Keeps a local copy of the cluster's objects up to date, like the reflector of client-go.
//!
//! - `source`: a watched resource type, and its events.
//! - `watcher`: lists and watches one source.
//! - `reference_tracker`: selects the Secrets and `ConfigMap`s to fetch.
//! - `fetcher`: fetches them.
//! - `route_gate`: queues the changes of each namespace until the policies have been listed again.
//! - `store`: applies the events to the objects.
//! - `publisher`: batches the events, and publishes snapshots.
//! - `object_cache`: stores a snapshot on disk.

mod fetcher;
pub(crate) mod object_cache;
pub(crate) mod publisher;
mod reference_tracker;
mod route_gate;
mod source;
mod store;
#[cfg(test)]
mod tests;
mod watcher;

pub(crate) use fetcher::Fetcher;
pub(crate) use object_cache::{ObjectCache, checksum_of};
pub(crate) use publisher::{EVENT_QUEUE_CAPACITY, Loader, ReferencesFn};
pub(crate) use source::{WatchSource, name};
pub use store::SyncState;
pub(crate) use store::{IsManagedFn, Snapshot, SnapshotMeta, Store};
pub(crate) use watcher::Watcher;
