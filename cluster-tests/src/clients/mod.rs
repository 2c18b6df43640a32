//! TODO: the job of this folder, and its modules in reading order.

pub mod burst;
pub mod failover;
pub mod flood;
pub mod keep_alive;
pub mod load_balancer;
pub mod probes;
pub mod raw_connection;
pub mod tally;
pub mod traffic;
