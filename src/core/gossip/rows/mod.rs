//! The per-replica counts of each row (G-Counters). Only the gossip thread uses them.
//!
//! - `origin`: the replicas that counts come from.
//! - `row`: the state of one row.
//! - `store`, `arena`: all rows, and their packed storage.
//! - `context`: a read-only view of all of them.

mod arena;
pub(crate) mod context;
pub(crate) mod origin;
pub(crate) mod row;
pub(crate) mod store;
