//! Clusters that a command starts for a while: an upstream and N nodes, each a process of its own on loopback.

mod nodes;
mod process;
mod signals;

pub(crate) use self::nodes::{Cluster, Gossip, Node, Setup, Upstream};
pub(crate) use self::process::Processes;
pub(crate) use self::signals::interruption;
