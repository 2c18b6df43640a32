//! Finds the addresses of peers from seeds and DNS names.
//!
//! A node without peers repeats its lookups often. When all nodes start together, a name may not exist yet, or may list only
//! this node. Lookups continue after peers are found, so that clusters merge after a separate start or a long partition.
//! Discovery never stops because of a failure.
//!
//! - `task`: the loop that passes addresses to chitchat.
//! - `scheduler`: decides when to resolve a name or contact an address.
//! - `dns`: resolves the names.
//! - `contacts`: tracks which addresses answer.
//! - `status`: the results so far.
//! - `advertise`: the address at which peers reach this node.

pub(crate) mod advertise;
mod contacts;
mod dns;
mod scheduler;
pub(crate) mod status;
pub(crate) mod task;
