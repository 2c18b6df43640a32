//! One worker's view of a listener, which its connections keep after the listener is removed.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::sync::Arc;

use crate::state::generation::Plan;
use crate::state::listeners::Listening;

/// Where a worker accepts connections. It lasts as long as one of these is open.
pub(crate) struct Entrance {
    pub(crate) listening: Arc<Listening>,
    /// Among the listeners of the worker's plan, or of the last that had it.
    place: Cell<usize>,
    /// The last plan that had it, once it is gone: what still comes over its connections goes by that.
    last: OnceCell<Rc<Plan>>,
}

impl Entrance {
    /// Those of `plan`, in its order. Of those that are `known` it keeps what it can; the others are gone, and `former` was
    /// their last plan.
    pub(crate) fn follow(known: &[Rc<Self>], former: &Rc<Plan>, plan: &Plan) -> Vec<Rc<Self>> {
        let listeners = plan.listeners.iter().enumerate();
        let entrances = listeners.map(|(place, listening)| {
            let kept = known.iter().find(|one| Arc::ptr_eq(&one.listening, listening));
            let entrance = kept.cloned().unwrap_or_else(|| {
                Rc::new(Self {
                    listening: Arc::clone(listening),
                    place: Cell::default(),
                    last: OnceCell::new(),
                })
            });
            entrance.place.set(place);
            entrance
        });
        let entrances: Vec<_> = entrances.collect();
        for one in known {
            if !entrances.iter().any(|kept| Rc::ptr_eq(kept, one)) {
                one.last.get_or_init(|| Rc::clone(former));
            }
        }
        entrances
    }

    /// Its place among the listeners of the plan that its requests go by.
    pub(crate) fn place(&self) -> usize {
        self.place.get()
    }

    /// What its requests go by, if that is not what is in force.
    pub(crate) fn last_plan(&self) -> Option<&Rc<Plan>> {
        self.last.get()
    }

    /// Whether its listener is gone.
    pub(crate) fn is_gone(&self) -> bool {
        self.last.get().is_some()
    }
}
