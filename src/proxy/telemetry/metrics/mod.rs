//! The metrics of the request path. Each worker counts in its own shard, so workers share no cache line; readers sum the
//! shards.
//!
//! - `labels`: the values of labels.
//! - `counter`: the counters of one worker.
//! - `registry`: all metrics and their snapshot.
//! - `definitions`: the names and help texts that a scrape exports.

mod counter;
mod definitions;
pub(crate) mod labels;
pub(crate) mod registry;

pub(crate) use counter::{Count, ResponseCounts, WorkerCounters, add_all};
pub(crate) use labels::{
    AccessOutcome, CacheResult, RefusalReason, ReloadOutcome, TransportFailure, UpstreamFailure, label_enum,
};
pub(crate) use registry::ProxyMetrics;
