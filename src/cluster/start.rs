//! Loads the gossip keys, binds the socket and starts the gossip thread.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use arc_swap::ArcSwap;
use weir_config::{ClusterConfig, Config};
use weir_core::decide::Limiter;
use weir_core::replica::ReplicaId;
use weir_telemetry::log::{info, warn};

use crate::crypto::seal::DatagramCipher;
use crate::discovery::advertise;
use crate::discovery::task::{DiscoveryConfig, DynamicSeeds};
use crate::error::{ClusterError, DATAGRAM_BYTES_MIN};
use crate::handle::ClusterHandle;
use crate::thread::{GossipThread, Signals};
use crate::transport::socket::BoundSocket;
use crate::{crypto, snapshot};

/// Starts the gossip thread of a node. The type has no state, only constructors of [`ClusterHandle`].
pub struct Cluster;

impl Cluster {
    /// Binds the gossip socket, then starts the gossip thread of replica `me`, which shares the counters of `limiter` with the
    /// cluster. Returns before any peer is known.
    ///
    /// # Errors
    /// The address cannot be bound or advertised, the keys cannot be read, or gossip would be unencrypted on a non-loopback
    /// address. Nothing was announced, and nothing is left running.
    pub fn start(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
    ) -> Result<ClusterHandle, ClusterError> {
        Self::start_with(config, me, limiter, Signals::default())
    }

    /// Like [`Cluster::start`], but uses existing `signals`, which the caller has already shared with the request threads.
    ///
    /// # Errors
    /// Those of [`Cluster::start`].
    pub fn start_with(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
    ) -> Result<ClusterHandle, ClusterError> {
        Self::start_with_seeds(config, me, limiter, signals, None)
    }

    /// Like [`Cluster::start_with`], with `seeds` in addition to the configured ones. Readiness waits for the initial seeds.
    ///
    /// # Errors
    /// Those of [`Cluster::start`].
    pub fn start_with_seeds(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
        seeds: Option<DynamicSeeds>,
    ) -> Result<ClusterHandle, ClusterError> {
        Self::start_discovering(config, me, limiter, signals, DiscoveryConfig::new(config, seeds))
    }

    /// Like [`Cluster::start_with_seeds`], but guesses `cluster.advertise` if it is unset and gossip listens on a wildcard address.
    /// Discovery corrects a wrong guess.
    ///
    /// # Errors
    /// Those of [`Cluster::start`].
    pub async fn join(
        config: &mut Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
        seeds: Option<DynamicSeeds>,
    ) -> Result<ClusterHandle, ClusterError> {
        let mut discovery = DiscoveryConfig::new(config, seeds);
        let gossip = config.cluster.gossip;
        if config.cluster.advertise.is_none() && gossip.ip().is_unspecified() {
            let without_route = (Ipv4Addr::LOCALHOST, gossip.port()).into();
            config.cluster.advertise = advertise::advertise_address(config).await.or(Some(without_route));
            discovery.is_address_guessed = true;
        }
        Self::start_discovering(config, me, limiter, signals, discovery)
    }

    fn start_discovering(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
        discovery: DiscoveryConfig,
    ) -> Result<ClusterHandle, ClusterError> {
        if config.sync.datagram_bytes < DATAGRAM_BYTES_MIN {
            return Err(ClusterError::DatagramTooSmall(config.sync.datagram_bytes));
        }
        let keyring = crypto::key_file::load(&config.cluster)?;
        let envelope = match &keyring {
            Some(ring) => DatagramCipher::sealed(ring, &config.cluster.id),
            None => plaintext_envelope(&config.cluster)?,
        };
        let address = config.cluster.gossip;
        let socket = BoundSocket::bind(address).map_err(|source| ClusterError::Bind { address, source })?;
        let advertise = advertise_address(&config.cluster, socket.address)?;
        info!(
            listening = %socket.address, %advertise, cluster = %config.cluster.id,
            sealing_key = envelope.key_id(), "gossip started"
        );
        let envelope = Arc::new(ArcSwap::from_pointee(envelope));
        let watched_keys = config.cluster.key_file.clone().zip(keyring);
        let mut thread = GossipThread::new(config, me, advertise, envelope, watched_keys);
        thread.peer_sources = discovery;
        if let Some(file) = snapshot::SnapshotFile::from_config(config) {
            thread.restore_from_store(snapshot::SnapshotStore::new(file), &limiter);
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
        let cipher = DatagramCipher::open_to_all(&config.cluster.id);
        let envelope = Arc::new(ArcSwap::from_pointee(cipher));
        GossipThread::new(config, me, socket.address, envelope, None).start(socket, limiter, signals)
    }
}

fn plaintext_envelope(config: &ClusterConfig) -> Result<DatagramCipher, ClusterError> {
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
    Ok(DatagramCipher::open_to_all(&config.id))
}

/// Returns the address to advertise to peers: the configured one, or else the bound one. Port 0 means the bound port.
fn advertise_address(config: &ClusterConfig, bound: SocketAddr) -> Result<SocketAddr, ClusterError> {
    let mut address = config.advertise.unwrap_or(bound);
    if address.port() == 0 {
        address.set_port(bound.port());
    }
    if address.ip().is_unspecified() {
        return Err(ClusterError::NothingToAdvertise(address));
    }
    Ok(SocketAddr::new(address.ip().to_canonical(), address.port()))
}
