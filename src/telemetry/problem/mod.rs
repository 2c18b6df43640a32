//! Problems: conditions that need an operator's attention.
//!
//! A [`Problem`] appears in `weir status` on every node, in the log, in the metric `weir_problems`, and in `problems()` of an
//! embedded node.
//!
//! - `table`: every problem, with its description and remedy.
//! - `burst_protection`, `discovery`, `service`: the details of three groups of problems.
//! - `causes`: the remedies for each cause of a failed reload or a failing upstream.
//! - `split`: the findings that mean that nodes count separately.
//! - `finding`: the description for an operator.
//! - `registry`: the current problems of one part of a node.
//! - `wire`: the encoding in which problems are sent to peers.
//!
//! # Adding a problem
//! 1. Add a variant and its row to `table.rs`, and the code to `docs/runbook.md`. If nodes then count separately, add it to
//!    `split.rs`.
//! 2. Raise the problem by polling or directly:
//!    - To poll the limiter or the cluster, return the problem from `Monitor::detect_problems` in `weir-node`. For other parts
//!      of the gateway, use `src/gateway/problems.rs`. Both run every second. On the request path, only increment a counter,
//!      and let the polling code pass the total to [`Problems::raise_if_increased`].
//!    - To raise it directly, call [`Problems::set_active`] or [`Problems::raise_event`]. The proxy uses
//!      `ProxyMetrics::problems`, and the gateway uses `Monitor::problem_set`.
//! 3. Add a row for each cause to `cluster-tests/tests/scenarios/findings`, which follows the remedy.

mod burst_protection;
mod causes;
mod discovery;
mod finding;
mod registry;
mod service;
mod split;
mod table;
mod wire;

pub use self::burst_protection::Degradation;
pub use self::discovery::{GossipMismatch, MissingNode, Silence, SilenceCause};
pub use self::finding::{Finding, Urgency, format_duration, join_names};
pub use self::registry::{EVENT_TTL, Problems};
pub use self::service::ServiceProblem;
pub use self::split::Split;
pub use self::table::Problem;
pub use self::wire::{decode, encode};
