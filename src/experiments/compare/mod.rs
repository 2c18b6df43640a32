//! `weir compare`: the sync modes under the same traffic, judged by what an upstream received.
//!
//! For each mode it starts an upstream and N nodes as children of itself, or drives a cluster that runs already. It sends
//! the same requests at the same times from the start of a window on, breaks what it is told to, and says what was
//! admitted, what the limit costs, and what the nodes told each other.

mod args;
mod command;
mod fault;
mod gossip_traffic;
mod load_generator;
mod measurement;
mod plan;
mod probes;
mod progress;
mod relay;
mod report;
mod statistics;
mod testbed;
mod validation;

pub use self::args::CompareArgs;
pub use self::command::run;
pub use self::fault::Fault;
pub use self::plan::{Contestant, Pattern};
