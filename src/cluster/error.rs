//! The errors of starting the gossip thread, and of commands to it.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use thiserror::Error;
use weir_core::bounded::ForgetError;
use weir_core::membership::ChangeError;

use crate::crypto::keyring::KeyringError;

/// Smallest `sync.datagram_bytes`: below it, chitchat's largest message needs more than 255 fragments.
pub const DATAGRAM_BYTES_MIN: usize = 512;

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
