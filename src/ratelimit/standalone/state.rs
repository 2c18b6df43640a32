//! The state of `weir ratelimit` that outlives configurations.

use std::sync::Arc;

use arc_swap::ArcSwapOption;

use super::environment::Environment;
use super::problems::Problems;
use super::prometheus::Mapper;
use super::stats::Stats;
use super::tls::ServerTls;
use crate::metrics::RatelimitMetrics;
use crate::tree::Tree;

/// The state that outlives configurations.
#[non_exhaustive]
pub struct Standalone {
    /// The settings.
    pub environment: Environment,
    /// Conditions that need attention.
    pub problems: Problems,
    /// Weir's own metrics of the service.
    pub metrics: Arc<RatelimitMetrics>,
    pub(crate) stats: Stats,
    /// The latest valid configuration. Calls use it from the next reload of the node.
    pub(crate) tree: ArcSwapOption<Tree>,
    pub(super) tls: Option<Arc<ServerTls>>,
    pub(super) mapper: Option<Mapper>,
}
