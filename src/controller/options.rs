//! The controller's options: the resources to watch, how to write their statuses, and the timeouts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::client::Access;

/// What is to be heard and written.
#[derive(Clone, Debug)]
pub struct Options {
    /// The API server.
    pub access: Access,
    /// The namespace that this node is in, as [`Access::namespace`] says where nothing else does.
    pub namespace: String,
    /// The only namespaces whose objects are heard of; none: all.
    pub namespaces: Vec<String>,
    /// How statuses and Services are written; `None`: not at all.
    pub writing: Option<Writing>,
    /// A file that keeps the objects for a start without the API server. Secrets are in it: it belongs in memory.
    pub copy: Option<PathBuf>,
    /// How long things may take.
    pub pace: Pace,
}

/// How the nodes agree on one that writes.
#[derive(Clone, Debug)]
pub struct Writing {
    /// The Lease in this node's namespace that whoever writes holds.
    pub lease: String,
    /// A name that no other process has, as that of the pod.
    pub node: String,
    /// The labels that all Services of an [`weir_kubernetes::Answer`] have. What has them and is not in it is removed.
    pub service_labels: BTreeMap<String, String>,
    /// A Service of the installation, in this node's namespace. If it exists, it owns the Services that this node creates, so that
    /// Kubernetes deletes them on uninstall.
    pub owner: String,
}

/// How long things may take.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Changes are gathered for so long before they are handed over.
    pub gather: Duration,
    /// The same for changes of statuses alone, which ask for nothing.
    pub statuses: Duration,
    /// So long after the start, the copy on disk stands in for what the API server has not told.
    pub patience: Duration,
    /// A watch on which nothing comes for so long is not believed any more.
    pub silence: Duration,
    /// The first wait after a failure.
    pub retry_min: Duration,
    /// The longest wait after failures.
    pub retry_max: Duration,
    /// How often a kind of object is looked for that the cluster does not know.
    pub look_again: Duration,
    /// For how long the lease is good; whole seconds.
    pub lease: Duration,
    /// How often it is renewed.
    pub renewal: Duration,
    /// How often all that is written is compared with what should be.
    pub comparison: Duration,
    /// A Service goes when nothing has asked for it for so long.
    pub unwanted: Duration,
    /// Least time between two copies on disk.
    pub copy: Duration,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            // Nobody notices it, and a rollout changes many endpoints together.
            gather: Duration::from_millis(20),
            statuses: Duration::from_secs(1),
            patience: Duration::from_secs(10),
            // An API server says something every minute.
            silence: Duration::from_secs(90),
            retry_min: Duration::from_millis(500),
            retry_max: Duration::from_secs(15),
            look_again: Duration::from_secs(15),
            // As client-go has it by default, with a little more time for a renewal.
            lease: Duration::from_secs(15),
            renewal: Duration::from_secs(5),
            comparison: Duration::from_secs(60),
            // Longer than `silence`: what a watch has missed is known by then. A balancer takes longer to make than to keep.
            unwanted: Duration::from_secs(120),
            copy: Duration::from_secs(5),
        }
    }
}
