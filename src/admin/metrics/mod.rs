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

use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
pub use readings::AuditedExcess;
pub use readings::AuditedWindow;
pub use readings::DecisionCount;
pub use readings::DiscoveryReading;
pub use readings::GossipReading;
pub use readings::Metrics;
pub use readings::RouteReading;
pub use readings::UpstreamReading;
pub use readings::WaitReading;
pub use scrape::CONTENT_TYPE;
use scrape::text_of;

use weir_core::bounded::EscrowReading;
use weir_core::limit::SyncMode;
use weir_core::readings::SnapshotReading;
use weir_core::replication::{ReplicationStats, TransferStats};
use weir_io::metrics::Metric;

use super::Node;

pub use self::scrape::Scrape;
pub use weir_io::metrics::HistogramReading;

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.add_to(&mut Scrape(encoder))
    }
}
