//! The simulator: runs the production limiter and replication of many nodes on a virtual network and clock.
//!
//! One seed determines every delay, loss, fault and request, so a run is repeatable. In reading order:
//!
//! - `cluster`: simulated nodes, their network, and faults.
//! - `requests`: simulated requests.
//! - `checks`: invariants, and independent counts to compare with.
//! - `world`: [`World`], the event loop that connects these.
//! - `scenarios`: generated runs.
//! - `plan`, [`exact`]: predictions for a planned cluster, and an exact limiter as their reference.
//! - `differential`, `tests`, `digest`: the tests, and a hash of their behavior.

mod checks;
mod cluster;
#[cfg(test)]
mod differential;
#[cfg(test)]
mod digest;
pub mod exact;
mod plan;
mod requests;
mod scenarios;
#[cfg(test)]
mod tests;
mod world;

pub use checks::oracle::{Oracle, Violation};
pub use cluster::fault::{Fault, FaultReport};
pub use cluster::flood::Flood;
pub use cluster::network::{Link, Network, Traffic};
pub use plan::report::{Convergence, PlanOutcome, PlanReport, Waits};
pub use plan::{Pattern, Plan, PlanError};
pub use requests::request::{Request, WaitReport};
pub use scenarios::bounded::{Arrival, BoundedReport, BoundedSchedule, Spread, run_bounded};
pub use scenarios::gossip::{Schedule, ScheduleReport, run_schedule};
pub use scenarios::resets::{ResetReport, run_resets};
pub use world::config::{BoundedWorld, Sabotage, WorldConfig};
pub use world::state::World;
