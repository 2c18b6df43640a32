//! The commands that demonstrate, compare and simulate clusters. No gateway node depends on this crate.
//!
//! - [`args`]: the flags of all commands but `weir compare`.
//! - [`echo`]: `weir echo`, the test upstream.
//! - `local_cluster`: starts an upstream and nodes as child processes.
//! - [`demo`]: `weir demo`, one limit in each sync mode.
//! - [`compare`]: `weir compare`, the accuracy and overhead of each sync mode.
//! - [`reference_gateway`]: the Redis-based gateway that `weir compare` measures too.
//! - [`sim`]: `weir sim`, the front end of the simulator.

pub mod args;
pub mod compare;
pub mod demo;
pub mod echo;
mod local_cluster;
pub mod reference_gateway;
pub mod sim;
