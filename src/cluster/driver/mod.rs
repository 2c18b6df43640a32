//! Runs the state machines of `weir-core` on the gossip thread, with a real socket and clock.
//!
//! - `event_loop`: replication of counters, and the order of each iteration.
//! - `clients`: replication of client records, and surveys.
//! - `recent_questions`: recognizes a survey that a peer repeats.
//! - `bounded`, `bounded_log`: bounded mode, and its log lines.

pub(crate) mod bounded;
mod bounded_log;
pub(crate) mod clients;
pub(crate) mod event_loop;
mod recent_questions;
