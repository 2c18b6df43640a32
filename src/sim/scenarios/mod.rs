//! Runs that are generated from a seed, and checked.
//!
//! - `gossip`: traffic and faults in gossip mode.
//! - `bounded`: the same in bounded mode.
//! - `resets`: resets of clients' usage.

pub(crate) mod bounded;
pub(crate) mod gossip;
pub(crate) mod resets;
