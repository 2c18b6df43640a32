//! The commands that simulate, demonstrate and compare clusters. No gateway node depends on this crate.
//!
//! Start at [`sim`], which runs the production limiter and replication code on a virtual network and clock.
//!
//! - [`demo`] and [`compare`] start real nodes and send the same traffic in each sync mode.
//! - [`echo`] is their upstream.
//! - [`args`] has the flags of these commands.

pub mod args;
pub mod compare;
pub mod demo;
pub mod echo;
mod exact;
mod lab;
pub mod sim;
