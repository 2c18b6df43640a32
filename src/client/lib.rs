//! The HTTP clients and the output of the commands.
//!
//! Start at [`admin`], the client for one node's admin API.
//!
//! - [`http`] is a small HTTP/1.1 client, also used for test traffic.
//! - [`mode`] changes the sync mode of a cluster and waits for all nodes.
//! - [`output`] writes results to standard output and errors to standard error.

pub mod admin;
pub mod http;
pub mod sync_mode;
