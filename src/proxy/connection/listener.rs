//! One worker's view of a listener, which its connections keep after the listener is removed.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::sync::Arc;

use crate::state::generation::WorkerConfig;
use crate::state::listeners::BoundListener;

/// Where a worker accepts connections. It lasts as long as one of these is open.
pub(crate) struct WorkerListener {
    pub(crate) listening: Arc<BoundListener>,
    /// Among the listeners of the worker's plan, or of the last that had it.
    index: Cell<usize>,
    /// The last plan that had it, once it is gone: what still comes over its connections goes by that.
    last_plan: OnceCell<Rc<WorkerConfig>>,
}

impl WorkerListener {
    /// Those of `plan`, in its order. Of those that are `known` it keeps what it can; the others are gone, and `former` was
    /// their last plan.
    pub(crate) fn reconcile(existing: &[Rc<Self>], previous: &Rc<WorkerConfig>, plan: &WorkerConfig) -> Vec<Rc<Self>> {
        let listeners = plan.listeners.iter().enumerate();
        let updated = listeners.map(|(index, listening)| {
            let found = existing.iter().find(|old| Arc::ptr_eq(&old.listening, listening));
            let listener = found.cloned().unwrap_or_else(|| {
                Rc::new(Self {
                    listening: Arc::clone(listening),
                    index: Cell::default(),
                    last_plan: OnceCell::new(),
                })
            });
            listener.index.set(index);
            listener
        });
        let updated: Vec<_> = updated.collect();
        for old in existing {
            if !updated.iter().any(|found| Rc::ptr_eq(found, old)) {
                old.last_plan.get_or_init(|| Rc::clone(previous));
            }
        }
        updated
    }

    /// Its place among the listeners of the plan that its requests go by.
    pub(crate) fn index(&self) -> usize {
        self.index.get()
    }

    /// What its requests go by, if that is not what is in force.
    pub(crate) fn last_plan(&self) -> Option<&Rc<WorkerConfig>> {
        self.last_plan.get()
    }

    /// Whether its listener is gone.
    pub(crate) fn is_removed(&self) -> bool {
        self.last_plan.get().is_some()
    }
}
