//! HTTP clients for commands and tests that talk to a running node.
//!
//! - [`http`]: a small HTTP/1.1 client, also used for test traffic.
//! - [`admin`]: the client of one node's admin API.
//! - [`sync_mode`]: switches the sync mode of a cluster, and waits for all nodes.

pub mod admin;
pub mod http;
pub mod sync_mode;
