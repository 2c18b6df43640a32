//! One worker's view of a listener, which its connections keep after the listener is removed.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::sync::Arc;

use crate::state::generation::WorkerConfig;
use crate::state::listeners::BoundListener;

/// One worker's handle to a listener. It lives as long as any connection that was accepted on it.
pub(crate) struct WorkerListener {
    pub(crate) bound_listener: Arc<BoundListener>,
    /// The listener's index in the worker's configuration, or in the last one that included it.
    index: Cell<usize>,
    /// The last configuration that included the listener, set once it is removed. Requests on its remaining connections use it.
    config_before_removal: OnceCell<Rc<WorkerConfig>>,
}

impl WorkerListener {
    /// Returns the listeners of the configuration `plan` in order, reusing the `existing` handles where possible. The other
    /// handles are marked as removed, with `previous` as their last configuration.
    pub(crate) fn reconcile(
        existing: &[Rc<Self>],
        previous: &Rc<WorkerConfig>,
        plan: &WorkerConfig,
    ) -> Vec<Rc<Self>> {
        let listeners = plan.listeners.iter().enumerate();
        let updated = listeners.map(|(index, listening)| {
            let is_same = |old: &&Rc<Self>| Arc::ptr_eq(&old.bound_listener, listening);
            let listener = existing.iter().find(is_same).cloned().unwrap_or_else(|| {
                Rc::new(Self {
                    bound_listener: Arc::clone(listening),
                    index: Cell::default(),
                    config_before_removal: OnceCell::new(),
                })
            });
            listener.index.set(index);
            listener
        });
        let updated: Vec<_> = updated.collect();
        for old in existing {
            if !updated.iter().any(|found| Rc::ptr_eq(found, old)) {
                old.config_before_removal.get_or_init(|| Rc::clone(previous));
            }
        }
        updated
    }

    /// Returns the listener's index in the configuration that its requests use.
    pub(crate) fn index(&self) -> usize {
        self.index.get()
    }

    /// Returns the configuration that requests use if the listener has been removed from the active one.
    pub(crate) fn config_before_removal(&self) -> Option<&Rc<WorkerConfig>> {
        self.config_before_removal.get()
    }

    /// Returns whether a reload has removed the listener.
    pub(crate) fn is_removed(&self) -> bool {
        self.config_before_removal.get().is_some()
    }
}
