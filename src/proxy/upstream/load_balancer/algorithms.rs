//! Weighted round robin, and least request with two random choices. Does no I/O.
//!
//! An endpoint with weight zero is never selected; `fits` says whether an endpoint can take this request now.

use rand::{Rng, RngCore};

/// Selects endpoints in proportion to their weights, spread evenly: the weights 5, 1, 1 give the order a a b a c a a (nginx's
/// smooth weighted round robin).
#[derive(Clone, Debug, Default)]
pub(crate) struct RoundRobin {
    /// The accumulated credit of each endpoint; unused while all weights are equal.
    credit_by_endpoint: Vec<i64>,
    cursor: usize,
    has_equal_weights: bool,
}

impl RoundRobin {
    /// Creates a round robin for `weights`. `offset` makes several instances start at different endpoints.
    pub(crate) fn new(weights: &[u32], offset: usize) -> Self {
        let mut round_robin = Self {
            credit_by_endpoint: vec![0; weights.len()],
            cursor: offset,
            has_equal_weights: all_weights_equal(weights),
        };
        if !round_robin.has_equal_weights {
            for _ in 0..offset.checked_rem(weights.len()).unwrap_or(0) {
                round_robin.next(weights, |_| true);
            }
        }
        round_robin
    }

    /// Returns a round robin for new `weights`. Endpoints that existed before keep their credit. `previous_index` maps an
    /// endpoint's new index to its old index.
    pub(crate) fn reweighted(
        &self,
        weights: &[u32],
        previous_index: impl Fn(usize) -> Option<usize>,
    ) -> Self {
        let credit = |index| {
            let credit = previous_index(index).and_then(|index| self.credit_by_endpoint.get(index));
            credit.copied().unwrap_or(0)
        };
        Self {
            credit_by_endpoint: (0..weights.len()).map(credit).collect(),
            cursor: self.cursor,
            has_equal_weights: all_weights_equal(weights),
        }
    }

    /// Returns the index of the next endpoint for which `fits` is true.
    pub(crate) fn next(&mut self, weights: &[u32], fits: impl Fn(usize) -> bool) -> Option<usize> {
        if self.has_equal_weights {
            self.next_unweighted(weights, fits)
        } else {
            self.next_weighted(weights, fits)
        }
    }

    fn next_unweighted(&mut self, weights: &[u32], fits: impl Fn(usize) -> bool) -> Option<usize> {
        let first = self.cursor.checked_rem(weights.len())?;
        let mut pick_sequence = (first..weights.len()).chain(0..first);
        let next = pick_sequence
            .find(|&index| weights.get(index).is_some_and(|weight| *weight > 0) && fits(index))?;
        self.cursor = next + 1;
        Some(next)
    }

    fn next_weighted(&mut self, weights: &[u32], fits: impl Fn(usize) -> bool) -> Option<usize> {
        let mut total = 0;
        let mut next: Option<(usize, i64)> = None;
        for (index, (credit, weight)) in self.credit_by_endpoint.iter_mut().zip(weights).enumerate() {
            if *weight == 0 || !fits(index) {
                continue;
            }
            total += i64::from(*weight);
            *credit += i64::from(*weight);
            if next.is_none_or(|(_, most)| *credit > most) {
                next = Some((index, *credit));
            }
        }
        let (index, _) = next?;
        self.credit_by_endpoint[index] -= total;
        Some(index)
    }
}

/// Picks two random endpoints from `usable`, and returns the one with the lower load per weight. If `fits` is false for both,
/// returns the least loaded endpoint for which `fits` is true.
pub(crate) fn pick_least_request(
    usable: &[usize],
    weights: &[u32],
    load: impl Fn(usize) -> u32,
    fits: impl Fn(usize) -> bool,
    rng: &mut impl RngCore,
) -> Option<usize> {
    let lighter = |a: usize, b: usize| {
        let cost = |this: usize, other: usize| {
            (u64::from(load(this)) + 1) * u64::from(weights.get(other).copied().unwrap_or(0))
        };
        if cost(b, a) < cost(a, b) { b } else { a }
    };
    let (a, b) = pick_two_at_random(usable, rng)?;
    let candidates = usable.iter().copied();
    match (fits(a), fits(b)) {
        (true, true) => Some(lighter(a, b)),
        (true, false) => Some(a),
        (false, true) => Some(b),
        (false, false) => candidates.filter(|&index| fits(index)).reduce(lighter),
    }
}

/// Picks two different elements of `usable` at random, or the only one twice.
fn pick_two_at_random(usable: &[usize], rng: &mut impl RngCore) -> Option<(usize, usize)> {
    match *usable {
        [] => None,
        [only] => Some((only, only)),
        _ => {
            let first = rng.random_range(0..usable.len());
            let second = rng.random_range(1..usable.len());
            let at = |index: usize| usable.get(index % usable.len()).copied();
            Some((at(first)?, at(first + second)?))
        }
    }
}

fn all_weights_equal(weights: &[u32]) -> bool {
    let mut used = weights.iter().filter(|weight| **weight > 0);
    let first = used.next();
    used.all(|weight| Some(weight) == first)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    fn pick_sequence(round_robin: &mut RoundRobin, weights: &[u32], count: usize) -> Vec<usize> {
        (0..count)
            .filter_map(|_| round_robin.next(weights, |_| true))
            .collect()
    }

    #[test]
    fn heavy_endpoints_come_more_often_but_not_in_a_row() {
        let weights = [5, 1, 1];
        let mut round_robin = RoundRobin::new(&weights, 0);
        assert_eq!(
            pick_sequence(&mut round_robin, &weights, 7),
            [0, 0, 1, 0, 2, 0, 0]
        );
    }

    #[test]
    fn workers_start_at_different_endpoints() {
        let weights = [1, 1, 1];
        let firsts = (0..3).map(|offset| {
            RoundRobin::new(&weights, offset)
                .next(&weights, |_| true)
                .unwrap()
        });
        assert_eq!(firsts.collect::<Vec<_>>(), [0, 1, 2]);
    }

    #[test]
    fn remaining_endpoints_keep_their_credit() {
        let weights = [3, 1];
        let mut round_robin = RoundRobin::new(&weights, 0);
        assert_eq!(pick_sequence(&mut round_robin, &weights, 2), [0, 0]);
        // The second endpoint is next in turn. Inserting a new endpoint before it in the list must not delay that turn.
        let mut renewed = round_robin.reweighted(&[3, 3, 1], |index| index.checked_sub(1));
        assert_eq!(renewed.next(&[3, 3, 1], |index| index > 0), Some(2));
    }

    proptest! {
        #[test]
        fn whole_rounds_give_each_exactly_its_weight(
            weights in prop::collection::vec(0u32..9, 1..8), offset in 0usize..20
        ) {
            let total: u32 = weights.iter().sum();
            let mut round_robin = RoundRobin::new(&weights, offset);
            let rounds = pick_sequence(&mut round_robin, &weights, total as usize * 3);
            for (index, weight) in weights.iter().enumerate() {
                let got = rounds.iter().filter(|picked| **picked == index).count();
                prop_assert_eq!(got, *weight as usize * 3, "{}", index);
            }
        }

        #[test]
        fn only_what_fits_is_chosen_and_something_whenever_it_does(
            weights in prop::collection::vec(0u32..4, 1..6), fitting in any::<u8>(), seed in any::<u64>()
        ) {
            let fits = |index: usize| fitting >> index & 1 == 1;
            let usable: Vec<usize> = (0..weights.len()).filter(|index| weights[*index] > 0).collect();
            let any = usable.iter().any(|index| fits(*index));
            let mut rng = SmallRng::seed_from_u64(seed);
            let picks = [
                RoundRobin::new(&weights, 0).next(&weights, fits),
                pick_least_request(&usable, &weights, |_| 0, fits, &mut rng),
            ];
            for pick in picks {
                prop_assert_eq!(pick.is_some(), any);
                prop_assert!(pick.is_none_or(|index| usable.contains(&index) && fits(index)));
            }
        }
    }

    #[test]
    fn two_choices_keep_loads_together_by_weight() {
        let (usable, weights) = ([0, 1, 2, 3], [2, 1, 1, 4]);
        let mut rng = SmallRng::seed_from_u64(7);
        let mut loads = [0_u32; 4];
        for _ in 0..8000 {
            let index =
                pick_least_request(&usable, &weights, |index| loads[index], |_| true, &mut rng).unwrap();
            loads[index] += 1;
        }
        // With two random choices, the most loaded of n endpoints exceeds its share by about log log n requests. Here, every
        // load must be within 1% of its share.
        for (load, share) in loads.iter().zip([2000_u32, 1000, 1000, 4000]) {
            assert!(load.abs_diff(share) * 100 <= share, "{loads:?}");
        }
    }
}
