//! The state of `weir ratelimit` that persists across reloads, and a helper that runs blocking work on the thread pool.

use std::sync::Arc;

use arc_swap::ArcSwapOption;

use super::environment::Environment;
use super::problems::Problems;
use super::prometheus::MetricMapper;
use crate::descriptors::tree::DescriptorTree;
use crate::envoy_stats::EnvoyStats;
use crate::metrics::RatelimitMetrics;
use crate::server::tls::ServerTls;

/// The state of `weir ratelimit` that persists across configuration reloads.
#[non_exhaustive]
pub struct Standalone {
    /// The settings from environment variables.
    pub environment: Environment,
    /// Conditions that need attention.
    pub problems: Problems,
    /// Weir's own metrics of the service.
    pub metrics: Arc<RatelimitMetrics>,
    pub(crate) stats: Arc<EnvoyStats>,
    /// The latest valid descriptor configuration. It takes effect for calls at the node's next reload.
    pub(crate) descriptor_tree: Arc<ArcSwapOption<DescriptorTree>>,
    pub(crate) tls: Option<Arc<ServerTls>>,
    pub(crate) metric_mapper: Option<MetricMapper>,
}

pub(super) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let result = tokio::task::spawn_blocking(work).await;
    result.expect("loading does not panic")
}
