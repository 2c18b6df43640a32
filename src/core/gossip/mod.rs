//! Replicates counter rows between nodes, and repairs message loss.
//!
//! Sans-IO: `handle_*` takes events, and `poll_*` returns actions. All input from a peer is bounded before it is used.
//! In reading order:
//!
//! - `g_counter`: the counter that is replicated, and the laws of its merge.
//! - `replication`: [`Replication`], which connects the parts below, leases and bounded mode.
//! - `peer_list`: when a new peer counts as live.
//! - `rows`: the count of each replica in each row.
//! - `log`: the version log of each replica.
//! - `push`: when a changed row is sent.
//! - `repair`: anti-entropy.
//! - `send`, [`codec`]: outgoing frames, and the wire format.
//! - `snapshot`: the rows that survive a restart.
//! - `heartbeat`: the timestamp by which request threads detect a pause of the process.
//! - `clock_steps`: steps of the wall clock.
//! - `audit`: admitted hits of finished windows, compared with their limits.
//! - `confirmations`: answers to nodes of version 0.2.
//! - `config`, `status`: settings and reports.

mod audit;
pub(crate) mod clock_steps;
pub mod codec;
mod config;
mod confirmations;
pub(crate) mod g_counter;
pub(crate) mod heartbeat;
pub(crate) mod log;
mod peer_list;
pub(crate) mod push;
mod repair;
mod replication;
pub(crate) mod rows;
pub(crate) mod send;
mod snapshot;
mod status;

pub use self::audit::{AuditReport, ExcessTotal, KeyExcess, WindowAudit};
pub use self::codec::FrameError;
pub use self::config::ReplicationConfig;
pub use self::status::{LogClaim, PeerStatus, ReplicationStats, StateSizes};
pub use clock_steps::TimeNotice;
pub use heartbeat::Heartbeat;
pub use replication::Replication;
pub use send::outbox::Transmit;
pub use snapshot::sort_snapshot;
pub use weir_rules::{LinkHealth, LinkState};
