//! The sections that configure how nodes share counters.
//!
//! - `cluster`: membership and gossip transport.
//! - `sync`: the replication mode.
//! - `bounded`: the bounded mode.

pub(crate) mod bounded;
pub(crate) mod cluster;
pub(crate) mod sync;
