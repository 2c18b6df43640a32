//! `weir demo`: one limit across several nodes, shown with real processes in a few seconds.
//!
//! It starts an upstream and N nodes as children of itself on free loopback ports, and sends the same requests once
//! for each sync mode: with the nodes counting alone, as Kong's `policy: local` does, counting together, and spending
//! shares of the limit; first from a client that waits for each answer, then all at the same moment. It judges by what
//! the upstream received, and leaves nothing behind.

mod client;
mod command;
mod report;
mod scenario;

pub use self::command::run;
