//! The rate limiter and its replication protocol, without I/O.
//!
//! Start at [`limit::Limiter::check`], which decides a request. Then read:
//!
//! - [`limit`]: counters and the admission decision.
//! - [`replica`]: node IDs, and the generations that distinguish restarts of a node.
//! - [`replication`]: the state machine that replicates counters and grants leases, and its wire format.
//! - [`bounded`]: the roster, shares and token transfers of bounded mode.
//! - [`membership`]: node liveness and cluster-wide state, such as the sync mode and runtime limit changes.
//! - [`readings`]: counts for the admin API.
//! - [`text`]: escaping of untrusted text for logs and terminals.
//!
//! This crate has no runtime, socket, file, clock or random generator. Time and randomness are arguments, so the simulator runs the
//! production code.

pub mod bounded;
pub mod clients;
pub mod decide;
pub mod gossip;
mod lease;
pub mod membership;
pub mod number;
pub mod readings;
mod table;

pub use weir_rules::text;

/// Node IDs, and the generations that distinguish restarts of a node.
pub mod replica {
    pub use weir_rules::{Generation, IdError, NodeId, ReplicaId};
}
