//! TODO: the job of this folder, and its modules in reading order.

pub mod fragment;
mod legacy_replay;
mod replay;
pub(crate) mod socket;
pub(crate) mod stats;
