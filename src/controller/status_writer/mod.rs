//! Writes statuses, Events and Services while this node is the leader.
//!
//! - `diff`: computes the pending writes.
//! - `rejections`: the Events about rejected writes.
//! - `writer`: sends them.
//! - `history`: records their results.

mod diff;
mod history;
mod rejections;
mod writer;

pub(crate) use diff::ServiceOwnership;
pub(crate) use history::WriteHistory;
pub(crate) use writer::{StatusWriter, WriteScope};
