//! `weir compare`: measures the sync modes under identical traffic, by the requests that reach the upstream.
//!
//! For each mode it starts an upstream and N nodes as child processes, or drives a running cluster. It sends the same requests at
//! the same times from the start of a window, injects faults, and reports admissions, added latency and gossip traffic.
//!
//! - `args`, `validation`: the flags, and the checks of their combinations.
//! - `command`: measures each mode in turn, and prints the result.
//! - `plan`: the modes, the traffic patterns and the request schedule.
//! - `fault`: the faults that can be injected.
//! - `testbed`: the processes of one mode.
//! - `measurement`: the run of one mode, from startup to its result.
//! - `probes`, `load_generator`, `gossip_traffic`: measure latency and convergence, admissions, and gossip volume.
//! - `stated_limit`: checks `--limit` against the headers of a running cluster.
//! - `statistics`: admission ratios and percentiles.
//! - `progress`, `report`: the progress bar, and the output formats.

mod args;
mod command;
mod fault;
mod gossip_traffic;
mod load_generator;
mod measurement;
mod plan;
mod probes;
mod progress;
mod report;
mod stated_limit;
mod statistics;
mod testbed;
mod validation;

pub use self::args::CompareArgs;
pub use self::command::run;
pub use self::fault::Fault;
pub use self::plan::{ComparedMode, Pattern};
