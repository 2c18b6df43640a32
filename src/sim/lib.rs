//! The simulator: N real cores (limiter and replication) on a virtual network under a virtual clock.
//!
//! Deterministic: one seed decides every delay, loss, fault and request, so a run can be repeated to the
//! event. Owns the virtual world; the code under test is the code that production runs.

mod checks;
mod cluster;
#[cfg(test)]
mod differential;
#[cfg(test)]
mod digest;
pub mod exact;
mod plan;
mod scenarios;
#[cfg(test)]
mod tests;
mod world;

pub use checks::oracle::{Oracle, Violation};
pub use cluster::fault::{Fault, FaultReport};
pub use cluster::flood::Flood;
pub use cluster::network::{Link, Network, Traffic};
pub use plan::{Convergence, Pattern, Plan, PlanError, PlanOutcome, PlanReport, Waits};
pub use scenarios::bounded::{Arrival, BoundedReport, BoundedSchedule, Spread, run_bounded};
pub use scenarios::gossip::{Schedule, ScheduleReport, run_schedule};
pub use scenarios::resets::{ResetReport, run_resets};
pub use world::admission::{Request, WaitReport};
pub use world::membership::BoundedWorld;
pub use world::sabotage::Sabotage;
pub use world::state::{World, WorldConfig};
