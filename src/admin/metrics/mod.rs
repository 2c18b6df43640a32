//! What a node measures, as OpenMetrics text.
//!
//! The counters themselves live where they are counted, in whatever form is cheapest there. Each metric is one entry in
//! a table: its name, kind, labels and meaning, and where its samples come from. The lines of a scrape follow from it,
//! and its row in `docs/metrics.md`, which `./scripts/reference` writes.
//!
//! **A new metric** is an entry in the table of the part that counts it:
//!
//! - `ProxyMetrics::METRICS` in `src/proxy/metrics.rs`, for the way of a request;
//! - `RatelimitMetrics::METRICS` in `src/ratelimit/metrics.rs`, for the rate limit service;
//! - `ApiserverMetrics::METRICS` in `src/apiserver/metrics.rs`, for what is read of Kubernetes;
//! - for what the core says of itself in a reading that [`Metrics`] has, such as [`ReplicationStats`], the table of its
//!   subject in `src/admin/metrics/`.
//!
//! [`Metrics`] itself stays as it is: who builds one names all of its fields.

mod cluster;
mod node;
mod readings;
mod requests;
pub(crate) mod scrape;
#[cfg(test)]
mod tests;

pub use self::readings::{
    AuditedExcess, AuditedWindow, DecisionCount, DiscoveryReading, GossipReading, Metrics, RouteReading,
    UpstreamReading, WaitReading,
};
pub use self::scrape::{CONTENT_TYPE, Scrape};
pub use weir_io::metrics::HistogramReading;
