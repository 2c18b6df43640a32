//! The parts of a simulated cluster.
//!
//! - `node`, `bounded_node`: one node, and its state in bounded mode.
//! - `cpu`: the CPU time of a node's gossip thread.
//! - `network`: delay, loss and partitions.
//! - `fault`, `flood`: the faults that can be injected.

pub(crate) mod bounded_node;
pub(crate) mod cpu;
pub(crate) mod fault;
pub(crate) mod flood;
pub(crate) mod network;
pub(crate) mod node;
