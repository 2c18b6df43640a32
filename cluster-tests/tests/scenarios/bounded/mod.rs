//! Bounded mode never admits more than the limit.
//!
//! - `traffic`: a healthy cluster.
//! - `clocks`: clock skew and cold starts.
//! - `faults`: crashes and partitions.
//! - `operations`: scaling, and the loss of a node.
//! - `rolling_update`: replacing every node under load.
//! - `start`: starts with `min_roster: all`, and the warning without it.
//! - `switching`: entering and leaving the mode during a long window.

mod clocks;
mod faults;
mod operations;
mod rolling_update;
mod start;
mod switching;
mod traffic;
