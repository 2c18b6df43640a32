//! The controller's options: the resources to watch, how to write their statuses, and the timeouts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::client::ClientConfig;

/// What is to be heard and written.
#[derive(Clone, Debug)]
pub struct Options {
    /// The API server.
    pub access: ClientConfig,
    /// The namespace that this node is in, as [`ClientConfig::namespace`] says where nothing else does.
    pub namespace: String,
    /// The only namespaces whose objects are heard of; none: all.
    pub namespaces: Vec<String>,
    /// How statuses and Services are written; `None`: not at all.
    pub leader: Option<LeaderOptions>,
    /// A file that keeps the objects for a start without the API server. Secrets are in it: it belongs in memory.
    pub cache_file: Option<PathBuf>,
    /// How long things may take.
    pub timing: Timing,
}

/// How the nodes agree on one that writes.
#[derive(Clone, Debug)]
pub struct LeaderOptions {
    /// The Lease in this node's namespace that whoever writes holds.
    pub lease: String,
    /// A name that no other process has, as that of the pod.
    pub identity: String,
    /// The labels that all Services of an [`weir_kubernetes::Answer`] have. What has them and is not in it is removed.
    pub service_labels: BTreeMap<String, String>,
    /// A Service of the installation, in this node's namespace. If it exists, it owns the Services that this node creates, so that
    /// Kubernetes deletes them on uninstall.
    pub owner: String,
}

/// How long things may take.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// Changes are gathered for so long before they are handed over.
    pub batch_delay: Duration,
    /// The same for changes of statuses alone, which ask for nothing.
    pub status_delay: Duration,
    /// So long after the start, the copy on disk stands in for what the API server has not told.
    pub sync_timeout: Duration,
    /// A watch on which nothing comes for so long is not believed any more.
    pub watch_timeout: Duration,
    /// The first wait after a failure.
    pub retry_min: Duration,
    /// The longest wait after failures.
    pub retry_max: Duration,
    /// How often a kind of object is looked for that the cluster does not know.
    pub crd_poll: Duration,
    /// For how long the lease is good; whole seconds.
    pub lease: Duration,
    /// How often it is renewed.
    pub renew_interval: Duration,
    /// How often all that is written is compared with what should be.
    pub resync: Duration,
    /// A Service goes when nothing has asked for it for so long.
    pub delete_delay: Duration,
    /// Least time between two copies on disk.
    pub cache_interval: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            // Nobody notices it, and a rollout changes many endpoints together.
            batch_delay: Duration::from_millis(20),
            status_delay: Duration::from_secs(1),
            sync_timeout: Duration::from_secs(10),
            // An API server says something every minute.
            watch_timeout: Duration::from_secs(90),
            retry_min: Duration::from_millis(500),
            retry_max: Duration::from_secs(15),
            crd_poll: Duration::from_secs(15),
            // As client-go has it by default, with a little more time for a renewal.
            lease: Duration::from_secs(15),
            renew_interval: Duration::from_secs(5),
            resync: Duration::from_secs(60),
            // Longer than `watch_timeout`: what a watch has missed is known by then. A balancer takes longer to make than to keep.
            delete_delay: Duration::from_secs(120),
            cache_interval: Duration::from_secs(5),
        }
    }
}
