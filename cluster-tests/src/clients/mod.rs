//! Clients and load generators.
//!
//! - [`keep_alive`]: one client that sends one request at a time.
//! - [`tally`]: counts responses by window.
//! - [`flood`]: concurrent clients with one identity.
//! - [`burst`]: simultaneous requests to many nodes.
//! - [`failover`]: one client that continues while nodes restart.
//! - [`load_balancer`]: the ready nodes, as in a Kubernetes Service.
//! - [`traffic`]: continuous traffic through that load balancer.
//! - [`raw_connection`]: a connection that can be dropped or upgraded.
//! - [`probes`]: measures free concurrency slots and active bans.

pub mod burst;
pub mod failover;
pub mod flood;
pub mod keep_alive;
pub mod load_balancer;
pub mod probes;
pub mod raw_connection;
pub mod tally;
pub mod traffic;
