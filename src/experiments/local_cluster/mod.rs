//! A temporary cluster on loopback: an upstream and N nodes, each in its own process.
//!
//! - `process`: starts and kills child processes.
//! - `nodes`: starts the upstream and the nodes, and waits until they are ready.
//! - `relay`: carries the gossip between the nodes, to inject partitions and loss.
//! - `signals`: detects that the command was interrupted.

mod nodes;
mod process;
mod relay;
mod signals;

pub(crate) use self::nodes::{Cluster, ClusterSetup, GossipPorts, Node, Upstream};
pub(crate) use self::process::Processes;
pub(crate) use self::relay::Relay;
pub(crate) use self::signals::wait_for_interrupt;
