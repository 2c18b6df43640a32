//! Encodes a node's metrics as OpenMetrics text.
//!
//! Each component stores its own counters, in the form that is cheapest there. Each metric is one entry in a table: its name,
//! kind, labels, help and source. The entry determines the lines of a scrape, and the row in `docs/metrics.md` that
//! `./scripts/reference` writes.
//!
//! - `readings`: [`Metrics`], one snapshot of all values. It gets no new fields, because its users list all of them.
//! - `node`, `requests`, `cluster`: the tables for that snapshot.
//! - `scrape`: the encoder.
//!
//! **A new metric** is an entry in the table of the component that counts it:
//!
//! - `ProxyMetrics::METRICS` in `src/proxy/telemetry/metrics/definitions.rs`, for the request path;
//! - `RatelimitMetrics::METRICS` in `src/ratelimit-service/metrics.rs`, for the rate limit service;
//! - `ApiserverMetrics::METRICS` in `src/controller/metrics.rs`, for Kubernetes;
//! - a table in this folder, for a value that [`Metrics`] already contains, such as a field of its `replication`.

mod cluster;
mod node;
mod readings;
mod requests;
pub(crate) mod scrape;
#[cfg(test)]
mod tests;

pub use self::readings::{
    AuditedExcess, AuditedWindow, DecisionCount, DiscoveryStats, GossipStats, Metrics, RouteStats,
    TokenWaitStats, UpstreamStats,
};
pub use self::scrape::{CONTENT_TYPE, ScrapeEncoder};
pub use weir_telemetry::metrics::HistogramSnapshot;
