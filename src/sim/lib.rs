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

pub use checks::exclusions::Exclusions;
pub use checks::oracle::{Oracle, Violation};
pub use cluster::fault::{Fault, FaultReport};
pub use cluster::flood::FloodKind;
pub use cluster::network::{LinkConfig, Network, TrafficStats};
pub use plan::report::{ConvergencePercentiles, PlanOutcome, PlanReport, WaitStats};
pub use plan::{PlanError, SimulationPlan, TrafficPattern};
pub use requests::request::{Request, WaitReport};
pub use scenarios::bounded::{
    Arrival, BoundedReport, BoundedScenario, BoundedSchedule, RequestDistribution, run_bounded,
};
pub use scenarios::gossip::{GossipSchedule, ScheduleReport, run_schedule};
pub use scenarios::resets::{ResetReport, run_resets};
pub use world::config::{BoundedWorldConfig, InjectedBug, WorldConfig};
pub use world::state::World;
