//! Writes statuses, Events and Services while this node is the leader.
//!
//! - `diff`: computes the pending writes.
//! - `writer`: sends them.

mod diff;
mod writer;

pub(crate) use diff::ServiceOwnership;
pub(crate) use writer::{StatusWriter, WriteHistory, WriteScope};
