//! Membership, peer discovery, the encrypted UDP transport and snapshots. Drives [`weir_core::replication`].
//!
//! Start at [`Cluster::start`], which spawns the gossip thread, and continue with `driver`, the event loop of that thread.
//!
//! - `discovery` finds peer addresses, and `membership` runs chitchat.
//! - `transport` and `gossip_socket` send and receive datagrams. [`seal`] encrypts them with a [`keyring`], `replay` rejects
//!   repeated ones, and [`fragment`] splits large messages.
//! - `escrow_driver` runs bounded mode, `client_driver` replicates the records of single clients, and [`snapshot`] stores counters on disk.
//! - `history` records the times from which hits may be missing, for usage reports.
//!
//! Other threads use a [`ClusterHandle`]: request threads set a wake-up flag, and all others send commands through a bounded channel
//! or read published state. No request thread blocks on the gossip thread.

mod clock;
mod crypto;
mod discovery;
mod driver;
mod error;
mod flusher;
mod handle;
mod history;
mod membership;
pub mod snapshot;
mod start;
mod status;
mod thread;
mod transport;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwap;
use crypto::keyring::KeyringError;
use crypto::seal::Envelope;
pub use discovery::task::DynamicSeeds;
pub use error::ClusterError;
pub use error::DATAGRAM_BYTES_MIN;
pub use start::Cluster;
use thiserror::Error;
use thread::GossipThread;
pub use thread::Signals;
use tokio::sync::watch;
use transport::socket::BoundSocket;
use weir_core::bounded::ForgetError;
use weir_core::limit::Limiter;
use weir_core::replica::ReplicaId;
use weir_io::log::{info, warn};
use weir_settings::config::{ClusterConfig, Config};

pub use crypto::key_file::check_keys;
pub use discovery::advertise::find_advertise;
pub use discovery::status::{DiscoveryStatus, NameStatus};
pub use driver::clients::{Inquiry, Replies, Reply};
pub use flusher::Flusher;
pub use handle::{ClusterHandle, LeaveOutcome};
pub use status::ClusterStatus;
pub use transport::stats::TransportStats;
pub use weir_core::membership::{
    Announcement, Attributes, ChangeError, LimitChange, LimitChanges, Member, ModeVersion, Presence, Span,
};
pub use weir_core::readings::{RowCount, RowCounts};

#[cfg(test)]
mod tests;
