//! The controller's options: the resources to watch, how to write their statuses, and the timeouts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::client::ClientConfig;

/// The options of the controller.
#[derive(Clone, Debug)]
pub struct Options {
    /// The address and credentials of the API server.
    pub access: ClientConfig,
    /// The namespace of this node, by default [`ClientConfig::namespace`].
    pub namespace: String,
    /// The namespaces to watch; empty for all.
    pub watched_namespaces: Vec<String>,
    /// Whether each host is reserved for one namespace. A reload can change it.
    pub has_exclusive_hosts: Arc<AtomicBool>,
    /// The options for writing statuses and Services; `None` disables all writes.
    pub leader: Option<LeaderOptions>,
    /// A file that caches the Kubernetes objects, so that the node can start while the API server is down. It contains Secrets,
    /// so it belongs on a memory-backed volume.
    pub cache_file: Option<PathBuf>,
    /// The timeouts and intervals.
    pub timing: Timing,
}

/// The options for electing the leader, and for the Services that it writes.
#[derive(Clone, Debug)]
pub struct LeaderOptions {
    /// The name of the leader election Lease, in this node's namespace.
    pub lease_name: String,
    /// A name that is unique among all processes, such as the pod name.
    pub identity: String,
    /// The labels of all Services that the controller creates. Services with these labels that are no longer desired are
    /// deleted.
    pub service_labels: BTreeMap<String, String>,
    /// The name of a Service of the Weir installation, in this node's namespace. If that Service exists, it becomes the owner
    /// of the Services that this node creates, so that Kubernetes deletes them on uninstall.
    pub owner_service: String,
}

/// The timeouts and intervals of the controller.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The time for which changes are batched before they are translated.
    pub change_batch_delay: Duration,
    /// The batching time for changes that affect only statuses, and so no configuration.
    pub status_batch_delay: Duration,
    /// The timeout of the initial sync. After it, resources that are not listed yet are loaded from the object cache.
    pub initial_sync_timeout: Duration,
    /// The time after which a change that waits for a list of the policies is reported, and deleted routes are closed.
    pub stall_timeout: Duration,
    /// The idle time after which a watch is considered broken.
    pub watch_idle_timeout: Duration,
    /// The retry delay after the first failure.
    pub retry_min: Duration,
    /// The maximum retry delay.
    pub retry_delay_max: Duration,
    /// The interval for checking whether a missing resource type has been installed.
    pub crd_poll_interval: Duration,
    /// The duration of the leader election Lease, in whole seconds.
    pub lease_duration: Duration,
    /// The interval for renewing the Lease.
    pub renew_interval: Duration,
    /// The interval for comparing all written objects with their desired state.
    pub resync_interval: Duration,
    /// The time for which a Service must be unused before it is deleted.
    pub service_delete_delay: Duration,
    /// The minimum time between two writes of the object cache.
    pub cache_write_interval: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            // This delay is too short to notice, but long enough to batch the endpoint changes of a rollout.
            change_batch_delay: Duration::from_millis(20),
            status_batch_delay: Duration::from_secs(1),
            initial_sync_timeout: Duration::from_secs(10),
            // Long enough to retry a throttled list, during which a renamed route keeps serving.
            stall_timeout: Duration::from_secs(10),
            // The API server sends an event at least every minute.
            watch_idle_timeout: Duration::from_secs(90),
            retry_min: Duration::from_millis(500),
            retry_delay_max: Duration::from_secs(15),
            crd_poll_interval: Duration::from_secs(15),
            // The defaults of client-go, with slightly more time for a renewal.
            lease_duration: Duration::from_secs(15),
            renew_interval: Duration::from_secs(5),
            resync_interval: Duration::from_secs(60),
            // Longer than `watch_idle_timeout`, so that a broken watch is detected before a Service is deleted. Recreating a
            // load balancer costs more than keeping it.
            service_delete_delay: Duration::from_secs(120),
            cache_write_interval: Duration::from_secs(5),
        }
    }
}
