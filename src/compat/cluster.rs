//! The items of `weir::cluster` that take a configuration.

use std::fs::File;
use std::io::{self, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use weir_cluster as current;
use weir_core::UnixMillis;
use weir_core::decide::Limiter;

use crate::cluster::snapshot::{Head, Reader, SnapshotError, SnapshotReading};
use crate::cluster::{ClusterError, ClusterHandle, DynamicSeeds, Signals};
use crate::config::Config;
use crate::replica::{NodeId, ReplicaId};

/// Starts the gossip thread of a node.
pub struct Cluster;

impl Cluster {
    pub fn start(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
    ) -> Result<ClusterHandle, ClusterError> {
        Self::start_with(config, me, limiter, Signals::default())
    }

    pub fn start_with(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
    ) -> Result<ClusterHandle, ClusterError> {
        Self::start_with_seeds(config, me, limiter, signals, None)
    }

    pub fn start_with_seeds(
        config: &Config,
        me: ReplicaId,
        limiter: Arc<Limiter>,
        signals: Signals,
        seeds: Option<DynamicSeeds>,
    ) -> Result<ClusterHandle, ClusterError> {
        current::Cluster::start_with_seeds(&config.current(), me, limiter, signals, seeds)
    }
}

pub async fn find_advertise(config: &Config) -> Option<SocketAddr> {
    current::advertise_address(&config.current()).await
}

/// The location and key of a snapshot file.
#[derive(Clone, Debug)]
pub struct Place(current::snapshot::SnapshotFile);

impl Place {
    #[must_use]
    pub fn new(path: PathBuf, node: NodeId, identity_key: &[u8; 16]) -> Self {
        Self(current::snapshot::SnapshotFile::new(path, node, identity_key))
    }

    #[must_use]
    pub fn of(config: &Config) -> Option<Self> {
        current::snapshot::SnapshotFile::from_config(&config.current()).map(Self)
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn check_folder(&self) -> io::Result<()> {
        self.0.check_directory()
    }

    pub fn draft(&self, head: &Head) -> io::Result<current::snapshot::SnapshotDraft> {
        self.0.draft(head)
    }

    pub fn open(&self) -> Result<Option<Reader<BufReader<File>>>, SnapshotError> {
        self.0.open()
    }
}

/// Writes snapshots.
pub struct Keeper(current::snapshot::SnapshotWriter);

impl Keeper {
    #[must_use]
    pub fn new(place: Place, cluster: Arc<ClusterHandle>) -> Self {
        Self(current::snapshot::SnapshotWriter::new(place.0, cluster))
    }

    pub async fn run(&self, interval: Duration, clock: impl Fn() -> UnixMillis) {
        self.0.run(interval, clock).await;
    }

    pub async fn write(&self, now: UnixMillis) {
        self.0.write_logging_errors(now).await;
    }

    #[must_use]
    pub fn reading(&self) -> SnapshotReading {
        self.0.stats()
    }
}
