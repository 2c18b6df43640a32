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
mod scrape;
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

use weir_core::bounded::EscrowReading;
use weir_core::limit::SyncMode;
use weir_core::readings::SnapshotReading;
use weir_core::replication::{ReplicationStats, TransferStats};
use weir_io::metrics::Metric;

use super::Node;

pub use self::scrape::Scrape;
pub use weir_io::metrics::HistogramReading;

/// Media type of the text (OpenMetrics 1.0, which every Prometheus since 2.5 reads).
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

impl Metrics {
    /// All that a reading is shown as, in the order of a scrape.
    pub const TABLES: [&'static [Metric<Self>]; 11] = [
        node::NODE,
        requests::REQUESTS,
        requests::SERVICE,
        node::TRANSPORT,
        node::KEYS,
        cluster::GOSSIP,
        cluster::DISCOVERY,
        cluster::REPLICATION,
        cluster::ROSTER,
        cluster::RIGHTS,
        cluster::AUDIT,
    ];

    /// The reading as OpenMetrics text.
    ///
    /// # Errors
    /// A formatter failed; writing to memory does not.
    pub fn encode(self) -> Result<String, fmt::Error> {
        text_of(self)
    }

    fn add_to(&self, scrape: &mut Scrape<'_>) -> fmt::Result {
        Self::TABLES.iter().try_for_each(|table| scrape.add(table, self))
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.add_to(&mut Scrape(encoder))
    }
}

/// Everything that `node` measures, as OpenMetrics text.
pub(super) fn scrape(node: &Arc<dyn Node>) -> Result<String, fmt::Error> {
    text_of(Scraped(Arc::clone(node)))
}

/// A node that is scraped.
struct Scraped(Arc<dyn Node>);

impl fmt::Debug for Scraped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Scraped")
    }
}

impl Collector for Scraped {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut scrape = Scrape(encoder);
        self.0.metrics().add_to(&mut scrape)?;
        self.0.add_metrics(&mut scrape)
    }
}

fn text_of(collector: impl Collector) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("weir");
    registry.register_collector(Box::new(collector));
    let mut text = String::with_capacity(8 << 10);
    encode(&mut text, &registry)?;
    Ok(text)
}
