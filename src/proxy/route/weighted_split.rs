//! One worker's weighted round robin among the destinations of a route. Does no I/O.

use std::cell::RefCell;
use std::collections::HashMap;

use rand::{Rng as _, RngCore};

use super::WeightedSplit;
use crate::upstream::RoundRobin;

/// The maximum number of weighted splits that a worker tracks. It exceeds the possible number of routes. Reaching it clears all
/// entries, which frees the entries of removed routes.
const TRACKED_SPLITS_MAX: usize = 20_000;
/// The maximum random offset at which a worker starts a round robin, so that workers do not all start with the same upstream.
const ROUND_ROBIN_START_MAX: usize = 256;

/// The round robin state of all weighted splits. It survives reloads: otherwise an upstream with 1% of the weight would get no
/// requests if the configuration changed every hundred requests.
#[derive(Default)]
pub(crate) struct SplitBalancer(RefCell<HashMap<u64, RoundRobin>>);

impl SplitBalancer {
    /// Returns the index of the destination for the next request, or `None` if all weights are zero.
    pub(crate) fn next(&self, split: &WeightedSplit, rng: &mut impl RngCore) -> Option<usize> {
        let mut states = self.0.borrow_mut();
        if states.len() >= TRACKED_SPLITS_MAX && !states.contains_key(&split.id) {
            states.clear();
        }
        let init = || {
            let mut states = RoundRobin::new(&split.weights, 0);
            for _ in 0..rng.random_range(0..ROUND_ROBIN_START_MAX) {
                states.next(&split.weights, |_| true);
            }
            states
        };
        let states = states.entry(split.id).or_insert_with(init);
        states.next(&split.weights, |_| true)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    fn build_split(key: u64, weights: &[u32]) -> WeightedSplit {
        WeightedSplit {
            id: key,
            weights: weights.into(),
            destinations: Box::default(),
        }
    }

    proptest! {
        #[test]
        fn shares_of_two_are_exact_within_one_over_any_stretch(
            weights in (0_u32..=1_000_000, 1_u32..=1_000_000), seed in any::<u64>(), count in 1_u32..500
        ) {
            let split = build_split(1, &[weights.0, weights.1]);
            let (states, mut rng) = (SplitBalancer::default(), SmallRng::seed_from_u64(seed));
            let next = |_| states.next(&split, &mut rng);
            let first = (0..count).map(next).filter(|next| *next == Some(0)).count();
            let due = f64::from(count) * f64::from(weights.0) / f64::from(weights.0 + weights.1);
            prop_assert!((first as f64 - due).abs() <= 1.0, "{first} for {due}");
        }
    }

    #[test]
    fn zero_weights_select_nothing_and_too_many_routes_clear_the_state() {
        let (states, mut rng) = (SplitBalancer::default(), SmallRng::seed_from_u64(7));
        assert_eq!(states.next(&build_split(1, &[]), &mut rng), None);
        assert_eq!(states.next(&build_split(2, &[0, 0]), &mut rng), None);
        for key in 0..TRACKED_SPLITS_MAX as u64 + 9 {
            assert!(states.next(&build_split(key, &[1]), &mut rng).is_some());
        }
        assert!(states.0.borrow().len() <= TRACKED_SPLITS_MAX);
    }
}
