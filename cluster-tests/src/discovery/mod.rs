//! TODO: the job of this folder, and its modules in reading order.

mod dns_cache;
pub mod dns_server;
pub mod pods;
