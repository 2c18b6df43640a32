//! The UDP transport that membership and replication share.
//!
//! - `socket`: sends and receives encrypted datagrams.
//! - [`fragment`]: splits and reassembles large membership messages.
//! - `replay`: rejects replayed datagrams.
//! - `legacy_replay`: replay protection for peers that send no sequence numbers.
//! - `stats`: counts datagrams and drops.

pub mod fragment;
mod legacy_replay;
mod replay;
pub(crate) mod socket;
pub(crate) mod stats;
