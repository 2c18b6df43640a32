//! Checks the rules of bounded mode with the stateright model checker, over every interleaving of a small cluster.
//!
//! The models run the production code; only the network, the clocks and the requests are simulated. Messages are never removed:
//! a sent message may arrive at any later time, in any order, repeatedly, or never. This covers loss, delay, reordering,
//! duplication and partitions of any shape.
//!
//! Each rule has a test that disables it and expects a violation. Exploration is exhaustive if it fits the state limit.
//! Otherwise it is breadth first up to the limit, followed by random walks, which reach deeper states. `WEIR_MODEL_STATES`
//! raises the limit, and `--nocapture` prints the counts.

#[cfg(test)]
mod handoff;
mod roster;
mod transfer;

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use stateright::{Checker, Expectation, HasDiscoveries, Model};

/// The default maximum number of states generated per scenario.
const STATES_MAX: usize = 80_000;

/// Longest random walk, in steps.
const WALK_STEPS_MAX: usize = 400;

/// A copy-on-write part of a model state, with a cached hash. Most steps leave it unchanged.
#[derive(Clone, Debug)]
struct HashedCow<T> {
    value: Arc<T>,
    hash: u64,
}

impl<T: Hash> HashedCow<T> {
    fn new(value: T) -> Self {
        let mut hasher = siphasher::sip::SipHasher13::new();
        value.hash(&mut hasher);
        Self {
            value: Arc::new(value),
            hash: hasher.finish(),
        }
    }
}

impl<T: Clone + Hash> HashedCow<T> {
    fn modify<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut value = (*self.value).clone();
        let result = change(&mut value);
        *self = Self::new(value);
        result
    }
}

impl<T> Deref for HashedCow<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Hash for HashedCow<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.hash.hash(hasher);
    }
}

impl<T: PartialEq> PartialEq for HashedCow<T> {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash && self.value == other.value
    }
}

impl<T: Eq> Eq for HashedCow<T> {}

fn states_max() -> usize {
    std::env::var("WEIR_MODEL_STATES")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(STATES_MAX)
}

/// Asserts that no forbidden state of `model` is reachable and, if exploration is exhaustive, that every expected state is.
pub(crate) fn assert_properties_hold<M>(name: &str, model: &M)
where
    M: Model + Clone + Send + Sync + 'static,
    M::State: Hash + Send + Sync + std::fmt::Debug + Clone + PartialEq,
    M::Action: Send + Sync + std::fmt::Debug + Clone + PartialEq,
{
    let checker = model
        .clone()
        .checker()
        .threads(2)
        .finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.target_state_count(states_max()).spawn_bfs().join();
    let (states, unique) = (checker.state_count(), checker.unique_state_count());
    if states < states_max() {
        println!(
            "{name}: complete, {unique} states, {states} generated, depth {}",
            checker.max_depth()
        );
        return checker.assert_properties();
    }
    println!(
        "{name}: bounded, {unique} states, {states} generated, depth {}",
        checker.max_depth()
    );
    for property in model
        .properties()
        .iter()
        .filter(|p| p.expectation == Expectation::Always)
    {
        checker.assert_no_discovery(property.name);
    }
    run_random_walks(name, model, |_| {});
}

/// Explores random walks from a fixed seed, and passes the last state of each to `at_end`.
fn run_random_walks<M>(name: &str, model: &M, mut at_end: impl FnMut(M::State))
where
    M: Model,
    M::State: Clone,
    M::Action: std::fmt::Debug + Clone,
{
    let mut rng = StdRng::seed_from_u64(1);
    let properties = model.properties();
    let mut reached = BTreeSet::new();
    let (mut steps, mut count, mut deepest) = (0, 0, 0);
    while steps < states_max() {
        let mut states = model.init_states();
        let mut state = states.swap_remove(rng.random_range(0..states.len()));
        let mut path = Vec::new();
        while path.len() < WALK_STEPS_MAX {
            let mut actions = Vec::new();
            model.actions(&state, &mut actions);
            if actions.is_empty() {
                break;
            }
            let action = actions.swap_remove(rng.random_range(0..actions.len()));
            path.push(action.clone());
            let Some(next) = model.next_state(&state, action) else {
                continue;
            };
            state = next;
            for property in &properties {
                let met = (property.condition)(model, &state);
                let forbidden = property.expectation == Expectation::Always && !met;
                assert!(
                    !forbidden,
                    "{name}, walk {count} from seed 1: not \"{}\" after {path:?}",
                    property.name
                );
                if met {
                    reached.insert(property.name);
                }
            }
        }
        (steps, count, deepest) = (steps + path.len(), count + 1, deepest.max(path.len()));
        at_end(state);
    }
    println!("{name}: {count} walks, {steps} steps, longest {deepest}");
    let missed = properties
        .iter()
        .find(|property| !reached.contains(property.name));
    assert!(
        missed.is_none(),
        "{name}: no walk reached \"{}\"",
        missed.map_or("", |property| property.name)
    );
}

/// Asserts that the checker finds a violation of `property` in `model`, which has a rule disabled.
pub(crate) fn assert_violates<M>(name: &str, property: &'static str, model: M)
where
    M: Model + Send + Sync + 'static,
    M::State: Hash + Send + Sync + std::fmt::Debug + Clone + PartialEq,
    M::Action: Send + Sync + std::fmt::Debug + Clone + PartialEq,
{
    let finish = HasDiscoveries::AnyOf([property].into());
    let checker = model.checker().threads(2).finish_when(finish).spawn_bfs().join();
    let path = checker.assert_any_discovery(property);
    println!(
        "{name}: found after {} states: {:?}",
        checker.unique_state_count(),
        path.into_actions()
    );
}
