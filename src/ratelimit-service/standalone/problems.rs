//! The conditions of this replica that need an operator's attention.

use std::collections::BTreeMap;
use std::sync::Arc;

use weir_telemetry::log::truncated;
use weir_telemetry::problem;
use weir_telemetry::problem::Problem::Service;

pub use weir_telemetry::problem::ServiceProblem as Problem;

/// The current problems, each with its details.
#[derive(Debug, Default)]
pub struct Problems(Arc<problem::Problems>);

impl Problems {
    /// Raises `condition` with `detail`, or clears it if `detail` is `None`.
    pub fn set(&self, condition: Problem, detail: Option<String>) {
        let is_active = detail.is_some();
        let detail = truncated(&detail.unwrap_or_default()).to_owned();
        self.0.set_active(Service { condition, detail }, is_active);
    }

    /// Returns the current problems.
    #[must_use]
    pub fn current(&self) -> BTreeMap<Problem, String> {
        let conditions = self.0.current().into_iter().filter_map(|problem| match problem {
            Service { condition, detail } => Some((condition, detail)),
            _ => None,
        });
        conditions.collect()
    }

    /// Returns the underlying set of problems, for the node's monitor.
    #[doc(hidden)]
    #[must_use]
    pub fn shared_problems(&self) -> Arc<problem::Problems> {
        Arc::clone(&self.0)
    }
}
