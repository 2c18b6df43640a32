//! The commands that demonstrate and compare clusters. No gateway node depends on this crate.
//!
//! - [`demo`] and [`compare`] start real nodes and send the same traffic in each sync mode.
//! - [`echo`] is their upstream.
//! - [`args`] has the flags of these commands, and of `weir sim`.

pub mod args;
pub mod compare;
pub mod demo;
pub mod echo;
mod local_cluster;
pub mod reference_gateway;
pub mod sim;
