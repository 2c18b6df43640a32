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
pub mod clients;
pub mod cluster;
pub mod discovery;
pub mod faults;
pub mod gossip;
pub mod host;
pub mod node;
pub mod prerequisite;
pub mod upstream;
pub mod wait;

pub use clients::burst::Burst;
pub use clients::flood::Flood;
pub use clients::keep_alive::{Answer, Client};
pub use clients::tally::Tally;
pub use cluster::Cluster;
pub use cluster::builder::ClusterBuilder;
pub use discovery::pods::Pods;
pub use gossip::proxy::Wire;
pub use host::clock::Window;
pub use host::disk::Disk;
pub use host::network::Network;
pub use host::process::Process;
pub use node::Node;
pub use upstream::Upstream;
pub use wait::{DEADLINE, wait_until, while_rising};
