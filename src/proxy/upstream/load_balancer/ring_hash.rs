//! Consistent hashing: maps keys to endpoints, so that few keys move when an endpoint is added or removed. Does no I/O.
//!
//! Every endpoint has points on a ring of hashes; a key belongs to the first point at or after its own hash (Karger et al.
//! 1997; libketama). The hash has a fixed key, so all nodes and all versions agree.

use std::hash::Hasher as _;

use siphasher::sip::SipHasher13;

/// The number of ring points per unit of weight. The shares of endpoints then differ by about a tenth.
const POINTS_PER_WEIGHT: usize = 100;
/// The maximum number of points in a ring. The points per weight are halved until the ring fits.
const POINTS_MAX: usize = 1 << 19;

/// A consistent hash ring of endpoints.
#[derive(Debug)]
pub(crate) struct HashRing {
    /// The hash and endpoint index of each point, sorted by hash.
    points: Box<[(u64, u32)]>,
}

impl HashRing {
    /// A ring of endpoints with these names and weights. An endpoint's points depend on its own name and weight
    /// only.
    pub(crate) fn new<'n>(endpoints: impl Iterator<Item = (&'n str, u32)> + Clone) -> Self {
        let weights: usize = endpoints.clone().map(|(_, weight)| weight as usize).sum();
        let mut per_weight = POINTS_PER_WEIGHT;
        while per_weight > 1 && weights.saturating_mul(per_weight) > POINTS_MAX {
            per_weight /= 2;
        }
        let points = endpoints.zip(0..).flat_map(|((name, weight), endpoint)| {
            let count = (weight as usize * per_weight) as u64;
            (0..count).map(move |number| (point_hash(name, number), endpoint))
        });
        let mut points: Box<[_]> = points.collect();
        points.sort_unstable();
        Self { points }
    }

    /// Returns the endpoint indices in order of preference for `hash`, with repetitions.
    pub(crate) fn walk(&self, hash: u64) -> impl Iterator<Item = usize> {
        let first = self.points.partition_point(|(point_hash, _)| *point_hash < hash);
        let (before, from) = self.points.split_at(first);
        from.iter().chain(before).map(|(_, endpoint)| *endpoint as usize)
    }
}

/// The hash of a key.
pub(crate) fn hash_bytes(key: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(key);
    hasher.finish()
}

fn point_hash(name: &str, number: u64) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    hasher.write(&number.to_be_bytes());
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KEY_COUNT: u64 = 4000;

    fn build_ring(endpoints: &[(String, u32)]) -> HashRing {
        HashRing::new(endpoints.iter().map(|(name, weight)| (name.as_str(), *weight)))
    }

    fn endpoint_per_key(endpoints: &[(String, u32)]) -> Vec<&str> {
        let ring = build_ring(endpoints);
        let owner = |key: u64| ring.walk(hash_bytes(&key.to_be_bytes())).next().unwrap();
        (0..KEY_COUNT)
            .map(|key| endpoints[owner(key)].0.as_str())
            .collect()
    }

    fn named_endpoints(weights: &[u32]) -> Vec<(String, u32)> {
        let name = |(index, weight): (usize, &u32)| (format!("10.0.0.{index}:80"), *weight);
        weights.iter().enumerate().map(name).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn keys_move_only_to_an_endpoint_that_comes(weights in prop::collection::vec(1u32..5, 1..12), weight in 1u32..5) {
            let before = named_endpoints(&weights);
            let mut after = before.clone();
            after.insert(weights.len() / 2, ("10.9.9.9:80".to_owned(), weight));
            let mut moved = 0;
            for (was, is) in endpoint_per_key(&before).into_iter().zip(endpoint_per_key(&after)) {
                if was != is {
                    prop_assert_eq!(is, "10.9.9.9:80");
                    moved += 1;
                }
            }
            // The new endpoint may take its share of all keys, plus 50% because 100 ring points are not evenly spaced.
            let share = f64::from(weight) / f64::from(weights.iter().sum::<u32>() + weight);
            prop_assert!(f64::from(moved) <= share * 1.5 * 4000.0, "{} of {}", moved, share);
            prop_assert!(moved > 0);
        }
    }

    #[test]
    fn shares_follow_weights_within_a_third() {
        let endpoints = named_endpoints(&[1, 2, 4, 1]);
        let key_owners = endpoint_per_key(&endpoints);
        for (name, weight) in &endpoints {
            let got = key_owners.iter().filter(|owner| **owner == name).count() as u64;
            let due = KEY_COUNT * u64::from(*weight) / 8;
            assert!(got.abs_diff(due) * 3 <= due, "{name}: {got} of {due}");
        }
    }

    #[test]
    fn a_walk_meets_every_endpoint() {
        let endpoints = named_endpoints(&[1, 3, 1]);
        let mut met: Vec<usize> = build_ring(&endpoints).walk(hash_bytes(b"x")).collect();
        met.sort_unstable();
        met.dedup();
        assert_eq!(met, [0, 1, 2]);
    }

    #[test]
    fn all_versions_hash_alike() {
        // The expected value comes from another implementation of SipHash-1-3 with an all-zero key. Changing the hash would
        // remap every key.
        assert_eq!(hash_bytes(b""), 0xd1fb_a762_150c_532c);
    }
}
