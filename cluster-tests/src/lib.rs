//! Starts and stops real Weir processes, and judges them from outside: only flags, signals, sockets,
//! HTTP and the admin API, never Weir's own code, but for what it calls the kinds of Kubernetes' objects.
//!
//! In reading order:
//!
//! - [`cluster`]: nodes that know each other, in front of one upstream.
//! - [`builder`]: what a cluster is started with.
//! - [`node`]: one `weir run` process: its addresses, its lives, its log, its admin API.
//! - [`admin`]: what a node says of itself.
//! - [`ports`]: ports that stay free while a node is down.
//! - [`upstream`]: the oracle. It knows how many requests were truly admitted.
//! - [`client`]: a keep-alive client, and what it reads off each answer.
//! - [`connection`]: a minimal client that can disconnect or keep a WebSocket open.
//! - [`probes`]: free concurrency slots and active bans, as a client sees them.
//! - [`caller`]: a client that calls on while nodes come and go.
//! - [`tally`]: answers, counted by the window that the node reported.
//! - [`service`]: what clients reach nodes through, by their readiness.
//! - [`traffic`]: clients that send without a break, over HTTP/1.1 and HTTP/2.
//! - [`udp`]: what a stranger can send to a gossip port.
//! - [`flood`]: many clients of one identity at once.
//! - [`burst`]: requests on many nodes at the same moment, and floods of many identities.
//! - [`bounded`]: clusters in bounded mode, and the judge of what they admit.
//! - [`network`]: hosts on a network of their own, which can be cut.
//! - [`namespace`]: what hosts are made of.
//! - [`disk`]: the small disk of a host, which can be full.
//! - [`process`]: what the kernel says of a process, and allows it.
//! - [`dns`]: a real DNS server on such a network, whose records change as those of a headless Service do.
//! - [`api_server`]: the API server of a Kubernetes that is not there.
//! - [`pods`]: nodes that know of each other what that server lists.
//! - [`clock`]: the windows that nodes count in, and nodes whose clock is wrong.
//! - [`wire`]: a wire between the nodes that can be watched and cut, has weather, and repeats what it heard.
//! - [`faults`]: random faults, and the judge of what a cluster makes of them.
//! - [`prerequisite`]: privileges and programs that some tests need, and skipping those tests without them.
//! - [`wait`]: conditions with deadlines: the only place where a scenario lets time pass.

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
