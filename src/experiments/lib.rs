//! What is tried out beside the gateway: limits on clusters that exist for a while, or only in simulation.
//!
//! - [`sim`]: N real cores on a virtual network under a virtual clock.
//! - [`demo`], [`compare`]: the sync modes on real nodes under the same traffic.
//! - [`echo`]: the upstream of both.
//! - [`args`]: the flags of these commands.

pub mod args;
pub mod compare;
pub mod demo;
pub mod echo;
mod exact;
mod lab;
pub mod sim;
