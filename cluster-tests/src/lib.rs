//! Starts real Weir processes and tests them from outside, through flags, signals, sockets, HTTP and the admin API. It shares no
//! code with Weir.
//!
//! Start at [`cluster`], a set of nodes in front of one [`upstream`], which counts the requests that were really admitted.
//!
//! - [`node`]: one `weir run` process. [`binary`] locates the program, and [`admin`] reads a node's admin API.
//! - [`clients`]: load generators, built on [`http_client`].
//! - [`host`]: clocks, disks, ports and network namespaces.
//! - [`gossip`]: intercepts and forges datagrams.
//! - [`discovery`]: pods and hosts that find each other through a real DNS server.
//! - [`api_server`]: a fake Kubernetes API server.
//! - [`faults`]: random faults, and the oracle for their effects.
//! - [`remedies`]: provokes a finding of `weir status`, and follows its remedy.
//! - [`wait`] polls for conditions, and [`prerequisite`] skips the tests that cannot run.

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
pub mod http_client;
pub mod node;
pub mod prerequisite;
pub mod remedies;
pub mod upstream;
pub mod wait;

pub use clients::burst::Burst;
pub use clients::flood::Flood;
pub use clients::keep_alive::Client;
pub use clients::tally::Tally;
pub use cluster::Cluster;
pub use cluster::builder::ClusterBuilder;
pub use discovery::hosts::Hosts;
pub use discovery::pods::Pods;
pub use gossip::proxy::GossipProxy;
pub use host::clock::Window;
pub use host::disk::Disk;
pub use host::network::Network;
pub use host::process::Process;
pub use http_client::HttpResponse;
pub use node::Node;
pub use upstream::Upstream;
pub use wait::{DEADLINE, await_with_stall_timeout, wait_until};
