//! Finds the addresses of peers from seeds and DNS names.
//!
//! A node without peers asks often, because a name may not exist yet, or list only this node, when all nodes start together. Later it
//! keeps asking, so that clusters that started apart or were partitioned for long merge. No failure ends discovery.
//!
//! - `task`: the loop that passes addresses to chitchat.
//! - `scheduler`: decides when to resolve a name or contact an address.
//! - `dns`: resolves the names.
//! - `status`: the results so far.
//! - `advertise`: the address at which peers reach this node.

pub(crate) mod advertise;
mod dns;
mod scheduler;
pub(crate) mod status;
pub(crate) mod task;
