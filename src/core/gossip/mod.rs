//! The state machine that spreads rows between replicas and repairs loss, and its wire codec.
//!
//! Sans-IO: `handle_*` takes what happened, `poll_*` gives what to do. Owns the peers' rows, the version
//! logs and the digests. Promises to do no I/O and to read no clock, and that whatever a peer sends is
//! bounded before it is believed.
//!
//! `machine` is the machine: it reads in the order of events, and says who is told of what. Its parts own their state:
//!
//! - `origin`: who counts, and who of them lives
//! - `row_store`, `row`: who counted how much of each row
//! - `held_log`, `progress`, `log`: where rows stand in each replica's log, how far it is held, and what is missing
//! - `unsent`, `push_load`: which rows leave when
//! - `compose`, `outbox`: logs cut into deltas, and the frames that leave
//! - `digest`, `catch_up`: what this node holds, what a peer lacks, and what there is to catch up with
//! - `repair_flow`: the pace of long repairs
//! - `transfer`: how rights to bounded rows move
//! - `lease`: burst protection in gossip mode; `confirmations`: answers to nodes of version 0.2
//! - `restore`: what outlives the process
//! - `audit`: what windows that are over came to
//! - `time_watch`: that this node stood still, or that its clock was set
//!
//! What crosses the wire is [`codec`]; what may be tuned, `config`; what is shown, `status`.

mod audit;
pub(crate) mod clock_steps;
pub mod codec;
mod config;
mod confirmations;
pub(crate) mod log;
pub(crate) mod push;
mod repair;
pub(crate) mod rows;
pub(crate) mod send;
mod snapshot;

mod machine;

mod status;

pub use self::audit::{AuditReading, Excess, ExcessTotal, WindowAudit};
pub use self::codec::FrameError;
pub use self::config::ReplicationConfig;
pub use self::machine::Replication;
pub use self::status::{Claim, Kept, PeerStatus, ReplicationStats};
pub use crate::bounded::transfer::TransferStats;
pub use crate::clients::sync::{ClientSync, Endpoint, SurveyMessage, SyncContext};
pub use crate::lease::{LeaseHealth, LeaseIncident, lease_incidents};
pub use clock_steps::TimeNotice;
pub use send::outbox::Transmit;
pub use snapshot::sort_kept;
pub use weir_rules::{LinkHealth, LinkState};
