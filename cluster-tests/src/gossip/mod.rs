//! Intercepts and forges gossip datagrams.
//!
//! - [`proxy`]: a UDP proxy between the nodes.
//! - [`sender`]: sends arbitrary datagrams from outside the cluster.

pub mod proxy;
pub mod sender;
