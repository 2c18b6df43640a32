//! `weir demo`: shows one limit across several nodes, with real processes, in a few seconds.
//!
//! It starts an upstream and N nodes on free loopback ports, and sends the same requests in each sync mode: sequentially,
//! all at once, and during a network partition. It counts the requests that reach the upstream, and leaves no process behind.
//!
//! - `scenario`: the combinations of mode and traffic pattern, and the node configuration.
//! - `command`: starts the cluster and runs each scenario.
//! - `client`: sends the requests.
//! - `report`: prints the responses and the results.

mod client;
mod command;
mod report;
mod scenario;

pub use self::command::run;
