//! The UDP transport that membership and replication share.
//!
//! - `socket`: sends and receives encrypted datagrams.
//! - [`fragment`]: splits and reassembles large membership messages.
//! - `replay`: rejects replayed datagrams.
//! - `legacy_replay`: replay protection for peers that send no sequence numbers.
//! - `rejections`: the senders with another key or cluster ID.
//! - `stats`: counts datagrams and drops.

pub mod fragment;
mod legacy_replay;
pub(crate) mod rejections;
mod replay;
pub(crate) mod socket;
pub(crate) mod stats;
