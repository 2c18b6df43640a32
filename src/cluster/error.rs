//! The errors of starting the gossip thread, and of commands to it.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use thiserror::Error;
use weir_core::bounded::ForgetError;
use weir_core::membership::ChangeError;

use crate::crypto::keyring::KeyringError;

/// The minimum `sync.datagram_bytes`. Below it, chitchat's largest message needs more than 255 fragments.
pub const DATAGRAM_BYTES_MIN: usize = 512;

/// An error in starting or running the gossip thread.
#[derive(Debug, Error)]
pub enum ClusterError {
    /// The gossip address is in use, or does not belong to this host.
    #[error("failed to bind the gossip address {address}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// Gossip listens on a wildcard address, and no address to advertise to peers was found.
    #[error(
        "cannot derive an address to advertise from {0}, because there is no route to the peers: set \
         `cluster.advertise`"
    )]
    NothingToAdvertise(SocketAddr),
    /// Gossip has no key, but listens on an address that untrusted hosts may reach.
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
        /// The operating system's error.
        source: io::Error,
    },
    /// The gossip keys are invalid.
    #[error("{origin}: {source}")]
    Keyring {
        /// The file or setting that the keys came from.
        origin: String,
        /// The parse error.
        source: KeyringError,
    },
    /// The configured datagram size is too small for membership messages.
    #[error("invalid `sync.datagram_bytes` {0}: the minimum is {DATAGRAM_BYTES_MIN}")]
    DatagramTooSmall(usize),
    /// The thread or its runtime could not be created.
    #[error("failed to start the gossip thread")]
    Thread(#[source] io::Error),
    /// A node could not be removed from the roster.
    #[error(transparent)]
    NotForgotten(#[from] ForgetError),
    /// A change of a limit was rejected.
    #[error(transparent)]
    NotChanged(#[from] ChangeError),
    /// The gossip thread has ended; this node no longer shares its counts.
    #[error("the gossip thread has stopped: {0}")]
    Stopped(Arc<str>),
}
