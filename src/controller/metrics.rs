//! The controller's metrics, and the problems that `weir status` shows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};

use weir_kubernetes::{Kind, UnenforcedObject};
use weir_telemetry::log::warn;
use weir_telemetry::metrics::{Metric, counter, gauge};

use crate::client::ErrorKind;

/// The metrics of the controller's API server requests.
#[derive(Debug, Default)]
pub struct ApiserverMetrics {
    watch_restarts: [AtomicU64; Kind::ALL.len()],
    status_writes: AtomicU64,
    service_writes: AtomicU64,
    /// Failed requests by resource type and error. A mutex is enough: errors are rare, and never on the client request path.
    errors: Mutex<BTreeMap<(&'static str, ErrorKind), u64>>,
    is_leader: AtomicBool,
    is_serving_cached_objects: AtomicBool,
    is_stalled: AtomicBool,
    forbidden_kinds: Mutex<BTreeSet<Kind>>,
    /// The objects with a limit or access rule that is not enforced as written, sorted by kind and name.
    unenforced_objects: Mutex<Vec<UnenforcedObject>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ApiserverMetrics {
    /// The definitions of the exported metrics. Add new metrics here.
    pub const METRICS: &[Metric<Self>] = &[
        gauge(
            "kubernetes_writer",
            &[],
            "Whether this node is the elected leader that writes statuses and Services",
            |it, to| to.one(it.is_leader.load(Relaxed)),
        ),
        gauge(
            "kubernetes_copy_in_use",
            &[],
            "Whether resources are served from the object cache because they could not be listed",
            |it, to| to.one(it.is_serving_cached_objects.load(Relaxed)),
        ),
        gauge(
            "kubernetes_unenforced",
            &["objects"],
            "Resources with a limit or access rule that is not enforced as written, by resource type",
            |it, to| {
                let unenforced = locked(&it.unenforced_objects);
                for kind in Kind::ALL {
                    let count = unenforced.iter().filter(|one| one.kind == kind).count();
                    to.emit_labeled([kind.resource().plural], count as u64);
                }
            },
        ),
        gauge(
            "kubernetes_forbidden",
            &[],
            "Required resource types that this node may not list or watch",
            |it, to| to.one(locked(&it.forbidden_kinds).len() as u64),
        ),
        counter(
            "kubernetes_watches_restarted",
            &["objects"],
            "Watch restarts, by resource type",
            |it, to| {
                for (kind, count) in Kind::ALL.into_iter().zip(&it.watch_restarts) {
                    to.emit_labeled([kind.resource().plural], count.load(Relaxed));
                }
            },
        ),
        counter(
            "kubernetes_statuses_written",
            &[],
            "Resource status updates written by this node",
            |it, to| to.one(it.status_writes.load(Relaxed)),
        ),
        counter(
            "kubernetes_services_written",
            &[],
            "Services created, updated or deleted by this node",
            |it, to| to.one(it.service_writes.load(Relaxed)),
        ),
        counter(
            "kubernetes_errors",
            &["objects", "error"],
            "Failed API server requests, by resource type and error",
            |it, to| {
                for ((objects, kind), count) in &*locked(&it.errors) {
                    to.emit_labeled([*objects, kind.label()], *count);
                }
            },
        ),
    ];

    /// The required resource types that this node may not list or watch.
    #[must_use]
    pub fn forbidden_kinds(&self) -> Vec<&'static str> {
        let kinds = locked(&self.forbidden_kinds);
        kinds.iter().map(|kind| kind.resource().plural).collect()
    }

    /// The first object with a limit or access rule that is not enforced as written, and the number of such objects.
    #[must_use]
    pub fn unenforced_objects(&self) -> Option<(UnenforcedObject, usize)> {
        let unenforced = locked(&self.unenforced_objects);
        Some((unenforced.first()?.clone(), unenforced.len()))
    }

    /// Whether changes of routes have waited too long for a list of the policies.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.is_stalled.load(Relaxed)
    }

    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        self.is_stalled.store(is_stalled, Relaxed);
    }

    pub(crate) fn set_forbidden_kinds(&self, kinds: BTreeSet<Kind>) {
        *locked(&self.forbidden_kinds) = kinds;
    }

    /// Stores the objects that are not enforced as written, and logs those that are new or changed.
    pub(crate) fn set_unenforced_objects(&self, current: &[UnenforcedObject]) {
        let previous = std::mem::replace(&mut *locked(&self.unenforced_objects), current.to_vec());
        for one in current {
            let found =
                previous.binary_search_by(|other| (other.kind, &other.name).cmp(&(one.kind, &one.name)));
            if found.ok().and_then(|index| previous.get(index)) != Some(one) {
                let (kind, name, problem) = (one.kind.resource().kind, &one.name, &one.message);
                warn!(kind, %name, problem, "limit or access rule is not enforced as written");
            }
        }
    }

    pub(crate) fn record_watch_restart(&self, kind: Kind) {
        if let Some(index) = Kind::ALL.iter().position(|other| *other == kind) {
            self.watch_restarts[index].fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn record_status_write(&self) {
        self.status_writes.fetch_add(1, Relaxed);
    }

    pub(crate) fn record_service_write(&self) {
        self.service_writes.fetch_add(1, Relaxed);
    }

    /// Counts a failed request for the resource type `objects`.
    pub(crate) fn record_error(&self, objects: &'static str, kind: ErrorKind) {
        *locked(&self.errors).entry((objects, kind)).or_default() += 1;
    }

    pub(crate) fn set_leader(&self, is_leader: bool) {
        self.is_leader.store(is_leader, Relaxed);
    }

    pub(crate) fn set_cache_in_use(&self, is_in_use: bool) {
        self.is_serving_cached_objects.store(is_in_use, Relaxed);
    }
}
