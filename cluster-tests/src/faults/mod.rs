//! Injects random faults into a cluster under load, and checks the guarantees of each sync mode.
//!
//! A [`FaultRun`] starts nodes on separate hosts, each with its own clock and disk, with a [`GossipProxy`](crate::GossipProxy) between them.
//!
//! - [`plan`]: the schedule of faults. Does no I/O.
//! - [`rules`]: the rate limit rules under test.
//! - [`history`]: what the clients and the upstream observed.
//! - [`oracle`]: checks a history against the guarantees. Does no I/O.
//! - [`load`]: clients that continue through all faults.
//! - [`injection`]: injects, confirms and removes each fault.
//! - [`recovery`]: measures the time to recover.
//! - `limit_kinds`: the clients and checks of token buckets, queues, concurrency limits and bans.
//! - [`report`]: the results.
//! - [`run`]: runs the rounds.

pub mod history;
pub mod injection;
mod limit_kinds;
pub mod load;
pub mod oracle;
pub mod plan;
pub mod recovery;
pub mod report;
pub mod rules;
pub mod run;

pub use plan::{FaultKind, FaultPlan, Round};
pub use report::Report;
pub use rules::TestRule;
pub use run::FaultRun;
