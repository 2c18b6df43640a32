//! Starts real Weir processes and tests them from outside, through flags, signals, sockets, HTTP and the admin API. The only code
//! shared with Weir is the list of Kubernetes resource types.
//!
//! Start at [`cluster`], a set of nodes in front of one [`upstream`], which counts the requests that were really admitted.
//!
//! - [`builder`] configures a cluster. [`node`] is one `weir run` process, and [`admin`] reads its admin API.
//! - [`client`], [`connection`], [`caller`], [`traffic`] and [`flood`] send requests, and [`tally`] counts the responses by window.
//! - [`service`] balances requests over the ready nodes, and [`probes`] measures free slots and active bans.
//! - [`wire`], [`udp`] and [`faults`] inject network and process faults.
//! - [`network`], [`namespace`], [`disk`], [`clock`] and [`process`] control the hosts, and [`dns`] runs a real DNS server.
//! - [`api_server`] and [`pods`] imitate Kubernetes. [`burst`] and [`bounded`] check the accuracy of each sync mode.
//! - [`ports`] reserves ports, [`prerequisite`] skips tests that cannot run, and [`wait`] polls for conditions.

#![expect(
    clippy::disallowed_methods,
    reason = "the harness waits for real processes, so it reads the real clock"
)]

pub mod admin;
pub mod api_server;
pub mod binary;
pub mod bounded;
pub mod builder;
pub mod burst;
pub mod caller;
pub mod client;
pub mod clock;
pub mod cluster;
pub mod connection;
pub mod disk;
pub mod dns;
mod dns_cache;
pub mod faults;
pub mod flood;
pub mod namespace;
pub mod network;
pub mod node;
pub mod pods;
pub mod ports;
pub mod prerequisite;
pub mod probes;
pub mod process;
pub mod service;
pub mod tally;
pub mod traffic;
mod trials;
pub mod udp;
pub mod upstream;
pub mod wait;
pub mod wire;

pub use builder::ClusterBuilder;
pub use burst::Burst;
pub use client::{Answer, Client};
pub use clock::Window;
pub use cluster::Cluster;
pub use disk::Disk;
pub use flood::Flood;
pub use network::Network;
pub use node::Node;
pub use pods::Pods;
pub use process::Process;
pub use tally::Tally;
pub use upstream::Upstream;
pub use wait::{DEADLINE, wait_until, while_rising};
pub use wire::Wire;
