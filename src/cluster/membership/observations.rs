//! What the membership task observes besides the [`ClusterView`](weir_core::membership::ClusterView).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use weir_core::replica::ReplicaId;

/// The latest observations. The membership task replaces them before it publishes a view.
pub(crate) type SharedObservations = Arc<ArcSwap<Observations>>;

/// The facts about the members whose changes wake no task.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    /// The live replicas whose version does not support per-client records.
    pub(crate) legacy_replicas: BTreeSet<ReplicaId>,
    /// The values that live nodes publish under [`MONITORED_KEYS`](super::attributes::MONITORED_KEYS), by key.
    pub(crate) monitored_values: BTreeMap<&'static str, BTreeMap<ReplicaId, String>>,
    /// The replicas that were discovered too recently to have failed. chitchat lists a new replica as dead until its second
    /// heartbeat.
    pub(crate) new_replicas: BTreeSet<ReplicaId>,
}
