//! The counter table: fixed-size and lock-free, shared by request threads and the gossip thread.
//!
//! It holds every count of this node. Memory is bounded by the capacity, a key has at most one row, and no thread waits
//! for a lock. It knows nothing of pools, clients or waiting requests. In reading order:
//!
//! - `storage`: the memory layout, and the atomic admission rule of one row.
//! - `rows`: lookup, creation and eviction, and the busiest of the removed rows.
//! - `counter_table`: [`CounterTable`], and the operations of a decision. The modules below add theirs.
//! - `replication`: the operations of the gossip thread.
//! - `view`, `capacity_loss`: read-only views, and the events in which a full table costs accuracy.
//! - `schedule`, `policies`: the limit and mode of each window.
//! - `sliding`: the weight of the previous window.
//! - `companions`, `register`, `bucket_level`: rows for refunds, resets, holds, bans and bucket levels.
//! - `tokens`: the amount that a row may spend in bounded mode.

pub(crate) mod bucket_level;
pub(crate) mod capacity_loss;
mod companions;
mod counter_table;
mod policies;
pub(crate) mod register;
mod replication;
mod rows;
pub(crate) mod schedule;
pub(crate) mod sliding;
pub(crate) mod storage;
#[cfg(test)]
mod tests;
pub(crate) mod tokens;
mod view;

pub use self::counter_table::CounterTable;
pub use self::rows::busiest::{BusiestRows, BusiestWindows, ClientHits};
pub(super) use self::rows::{Backoff, InsertError};
pub(crate) use self::view::RowWatcher;
pub use self::view::{CounterStats, RowRef, RowView, TableFull};
pub use capacity_loss::{CapacityLoss, CapacityLosses};
pub use schedule::WindowPolicy;
pub(super) use storage::group::GroupCreationCause;
pub(super) use storage::slot::{AdmitResult, CountMode, RowAdmitRequest};
pub use tokens::TokenShortfall;
