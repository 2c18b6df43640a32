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
mod flusher;
mod handle;
mod history;
mod membership;
pub mod snapshot;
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
use thiserror::Error;
use thread::GossipThread;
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

/// Smallest `sync.datagram_bytes`: below it, chitchat's largest message needs more than 255 fragments.
pub const DATAGRAM_BYTES_MIN: usize = 512;

/// Gossip addresses from a discovery mechanism outside this crate. Each value replaces the previous one.
pub type DynamicSeeds = watch::Receiver<Vec<SocketAddr>>;

/// The cluster shell of one node.
pub struct Cluster;

impl Cluster {
    /// Binds the gossip socket, then starts the gossip thread of replica `me`, which shares the counters
    /// of `limiter` with the cluster. Returns before any peer is known.
    ///
    /// # Errors
    /// Nothing was announced and nothing runs when the address cannot be bound or advertised, the keys
    /// cannot be read, or gossip would be open to strangers.
    pub fn start(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
    ) -> Result<ClusterHandle, ClusterError> {
        Self::start_with(config, me, limiter, Signals::default())
    }

    /// As [`Cluster::start`], with `signals` that others have already.
    ///
    /// # Errors
    /// The same.
    pub fn start_with(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
    ) -> Result<ClusterHandle, ClusterError> {
        Self::start_with_seeds(config, me, limiter, signals, None)
    }

    /// As [`Cluster::start_with`], with `seeds` in addition to the configured ones. Readiness waits for the initial seeds.
    ///
    /// # Errors
    /// The same.
    pub fn start_with_seeds(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
        seeds: Option<DynamicSeeds>,
    ) -> Result<ClusterHandle, ClusterError> {
        if config.sync.datagram_bytes < DATAGRAM_BYTES_MIN {
            return Err(ClusterError::DatagramTooSmall(config.sync.datagram_bytes));
        }
        let keyring = crypto::key_file::load(&config.cluster)?;
        let envelope = match &keyring {
            Some(ring) => Envelope::sealed(ring, &config.cluster.id),
            None => open_envelope(&config.cluster)?,
        };
        let address = config.cluster.gossip;
        let socket = BoundSocket::bind(address).map_err(|source| ClusterError::Bind { address, source })?;
        let advertise = advertised(&config.cluster, socket.address)?;
        info!(
            listening = %socket.address, %advertise, cluster = %config.cluster.id,
            sealing_key = envelope.key_id(), "gossip started"
        );
        let envelope = Arc::new(ArcSwap::from_pointee(envelope));
        let follow = config.cluster.key_file.clone().zip(keyring);
        let mut thread = GossipThread::new(config, me, advertise, envelope, follow);
        thread.follow_seeds(seeds);
        if let Some(place) = snapshot::Place::of(config) {
            thread.restore(snapshot::Store::new(place), &limiter);
        }
        thread.start(socket, limiter, signals)
    }

    /// Starts the gossip thread without a port, for a node that never has peers. The thread still frees expired counters.
    ///
    /// # Errors
    /// [`ClusterError::Thread`].
    #[doc(hidden)]
    pub fn start_isolated(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
    ) -> Result<ClusterHandle, ClusterError> {
        debug_assert!(config.cluster.seeds.is_empty() && config.cluster.dns.is_empty());
        let socket = BoundSocket::unbound().map_err(ClusterError::Thread)?;
        let envelope = Arc::new(ArcSwap::from_pointee(Envelope::open_to_all(&config.cluster.id)));
        GossipThread::new(config, me, socket.address, envelope, None).start(socket, limiter, signals)
    }
}

/// What passes between request threads and the gossip thread. Listeners are bound before gossip begins, so these are made
/// before both.
#[derive(Debug, Default)]
pub struct Signals {
    /// Wakes the gossip thread. What is asked for before that runs is done first.
    pub flusher: Flusher,
    /// Becomes true once the node is [ready](ClusterHandle::ready).
    pub ready: watch::Sender<bool>,
}

fn open_envelope(config: &ClusterConfig) -> Result<Envelope, ClusterError> {
    if !config.gossip.ip().is_loopback() {
        if !config.insecure_gossip {
            return Err(ClusterError::OpenGossip(config.gossip));
        }
        warn!(
            address = %config.gossip,
            "GOSSIP IS NOT ENCRYPTED: anyone who can reach this address can change limits, and read and \
             forge counters; set a gossip key (generate one with `weir keygen`)"
        );
    } else {
        warn!(
            "gossip is not encrypted: no gossip key is set, so any process on this host can change limits and forge counters"
        );
    }
    Ok(Envelope::open_to_all(&config.id))
}

/// The address that peers are told: as configured, or as bound. Port 0 stands for the bound port.
fn advertised(config: &ClusterConfig, bound: SocketAddr) -> Result<SocketAddr, ClusterError> {
    let mut address = config.advertise.unwrap_or(bound);
    if address.port() == 0 {
        address.set_port(bound.port());
    }
    if address.ip().is_unspecified() {
        return Err(ClusterError::NothingToAdvertise(address));
    }
    Ok(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// Why the cluster shell did not start, or does not go on.
#[derive(Debug, Error)]
pub enum ClusterError {
    /// The gossip address is taken, or not of this host.
    #[error("failed to bind the gossip address {address}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// What the system said.
        source: io::Error,
    },
    /// Peers cannot reach a wildcard address.
    #[error(
        "cannot derive an address to advertise from {0}, because there is no route to the peers: set \
         `cluster.advertise`"
    )]
    NothingToAdvertise(SocketAddr),
    /// No key, and an address that strangers may reach.
    #[error(
        "refusing to run unencrypted gossip on {0}: set `cluster.key_file` (generate a key with `weir \
         keygen`), or allow it with `--insecure-gossip`"
    )]
    OpenGossip(SocketAddr),
    /// The key file cannot be read.
    #[error("failed to read the gossip key file {}", path.display())]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The keys cannot be understood.
    #[error("{origin}: {source}")]
    Keyring {
        /// The file, or where else they came from.
        origin: String,
        /// What is wrong.
        source: KeyringError,
    },
    /// Datagrams would be too small for membership.
    #[error("invalid `sync.datagram_bytes` {0}: the minimum is {DATAGRAM_BYTES_MIN}")]
    DatagramTooSmall(usize),
    /// The system refused a thread or a runtime.
    #[error("failed to start the gossip thread")]
    Thread(#[source] io::Error),
    /// A node is still counted.
    #[error(transparent)]
    NotForgotten(#[from] ForgetError),
    /// A limit stays as it is.
    #[error(transparent)]
    NotChanged(#[from] ChangeError),
    /// The gossip thread has ended; this node no longer shares its counts.
    #[error("the gossip thread has stopped: {0}")]
    Stopped(Arc<str>),
}

#[cfg(test)]
mod tests;
