//! Problems: conditions that need an operator's attention.
//!
//! A [`Problem`] appears in `weir status` on every node, in the log, in the metric `weir_problems`, and in `problems()` of an
//! embedded node.
//!
//! - `table`: every problem, with its description and remedy.
//! - `burst_protection`, `service`: the details of two groups of problems.
//! - `finding`: the description for an operator.
//! - `registry`: the current problems of one part of a node.
//! - `wire`: the form in which peers get them.
//!
//! # Adding a problem
//! 1. Add a variant and its row to `table.rs`, and the code to `docs/runbook.md`.
//! 2. Raise it in one of these ways:
//!    - Return it from `Monitor::detect_problems` in `weir-node` if the limiter or the cluster shows it, or from `src/gateway/problems.rs` if
//!      another part of the gateway does. Both are polled every second. On the request path, only increment a counter, and
//!      pass the total to [`Problems::raise_if_increased`] there.
//!    - Call [`Problems::set`] or [`Problems::raise_event`] where it occurs. The proxy has `ProxyMetrics::problems`, and the gateway
//!      `Monitor::problem_set`.

mod burst_protection;
mod finding;
mod registry;
mod service;
mod table;
mod wire;

pub use self::burst_protection::Degradation;
pub use self::finding::{Finding, Urgency, format_duration, join_names};
pub use self::registry::{EVENT_TTL, Problems};
pub use self::service::ServiceProblem;
pub use self::table::Problem;
pub use self::wire::{decode, encode};
