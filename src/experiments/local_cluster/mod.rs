//! Clusters that a command starts for a while: an upstream and N nodes, each a process of its own on loopback.

pub(crate) mod nodes;
mod process;
pub(crate) mod signals;

use tokio::signal::unix::{SignalKind, signal};

pub(super) use self::process::Processes;
pub(super) use nodes::{Cluster, Gossip, Node, Setup, Upstream};
pub(super) use weir_io::clock::wall_clock;
