//! Lists the keys that use buckets, concurrency limits and queues: all of them, or the candidates for a ranking.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use weir_rules::{CompanionKind, KeyHash, RuleId, UnixMillis};

use super::Limiter;
use crate::decide::rules::compiled::RuleTable;
use crate::decide::rules::non_window::NonWindowLimits;
use crate::lease::pool::{Pool, PoolKey};
use crate::table::RowView;
use crate::table::bucket_level::stored_full_at;

/// The number of candidates beyond the length of a ranking. They make up for outdated estimates, and for keys with several pools.
const EXTRA_CANDIDATES: usize = 2_000;

/// Returns the sort key of a limit from its usage and its size. The highest is first.
type Rank<'a> = &'a dyn Fn(u64, u64) -> (u64, u64);

/// The requests of one key under one rule on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyLoad {
    /// The index of the rule.
    pub rule: usize,
    /// The key.
    pub key: KeyHash,
    /// Concurrency slots in use.
    pub slots: u64,
    /// Requests in the rule's queue.
    pub queued: u64,
}

/// The rule that a pool belongs to.
#[derive(Clone, Copy)]
struct PoolOwner {
    rule: usize,
    /// Whether the pool's slot stands for the first request of the rule's queue.
    is_queue_head: bool,
}

impl Limiter {
    /// Returns the keys that have recently used a bucket, a concurrency limit or a queue on this node, ordered by rule and
    /// key. [`Limiter::peek`] has the state of each.
    #[must_use]
    pub fn key_loads(&self) -> Vec<KeyLoad> {
        let owners = pool_owners(&self.table.load());
        let mut loads = Vec::new();
        self.counters.pools().for_each(|id, pool| {
            loads.extend(owners.get(&id.rule).map(|owner| owner.load(id.key, pool)));
        });
        sum_by_key(loads)
    }

    /// Like [`Limiter::key_loads`], but only for `keys` and the candidates for a ranking of `count` keys by any of `ranks`.
    /// Also returns the number of omitted limits that are in use.
    ///
    /// Nothing is scanned if `count` is zero.
    #[doc(hidden)]
    #[must_use]
    pub fn top_key_loads(
        &self,
        mut keys: BTreeSet<(usize, KeyHash)>,
        count: usize,
        ranks: &[Rank<'_>],
        now: UnixMillis,
    ) -> (Vec<KeyLoad>, u64) {
        let (table, pools) = (self.table.load(), self.counters.pools());
        let mut omitted = 0_u64;
        if count > 0 {
            let owners = pool_owners(&table);
            // The lowest rank is on top.
            let mut tops = vec![BinaryHeap::new(); ranks.len()];
            let length = count.saturating_add(EXTRA_CANDIDATES / ranks.len().max(1));
            pools.for_each(|id, pool| {
                let Some(owner) = owners.get(&id.rule) else { return };
                let used = pool.estimated_usage(now);
                omitted += u64::from(used > 0);
                for (top, rank) in tops.iter_mut().zip(ranks) {
                    let entry = (Reverse(rank(used, pool.shape().capacity)), (owner.rule, id.key));
                    if top.len() < length {
                        top.push(entry);
                    } else if let Some(mut lowest) = top.peek_mut().filter(|lowest| entry < **lowest) {
                        *lowest = entry;
                    }
                }
            });
            keys.extend(tops.into_iter().flatten().map(|(_, key)| key));
        }
        let mut loads = Vec::new();
        for (index, key) in keys {
            let limits = table.non_window_limits(index).into_iter();
            for (rule, owner) in limits.flat_map(|limits| pools_of_rule(index, limits)) {
                loads.extend(pools.inspect(PoolKey { rule, key }, |pool| {
                    omitted = omitted.saturating_sub((pool.estimated_usage(now) > 0).into());
                    owner.load(key, pool)
                }));
            }
        }
        (sum_by_key(loads), omitted)
    }

    /// Returns a function that recognizes the rows with the level of a bucket that is not full. They include the buckets that
    /// only peers, or an earlier process, have used.
    ///
    /// The function returns the rule's index, an estimate of the missing tokens, and the burst. It reads no other row, so the
    /// estimate can be too high after a reset, and wrong just after a change of the rate.
    #[doc(hidden)]
    pub fn bucket_level_reader(&self, now: UnixMillis) -> impl Fn(&RowView) -> Option<(usize, u64, u64)> {
        let table = self.table.load();
        let buckets = table.all_non_window_limits().filter_map(|(rule, limits)| {
            let bucket = limits.bucket_definition()?;
            Some((bucket.id.companion(CompanionKind::BucketLevel), (rule, bucket)))
        });
        let buckets: BTreeMap<_, _> = buckets.collect();
        move |row| {
            let (rule, bucket) = buckets.get(&row.key.rule)?;
            let full_at = Some(stored_full_at(row, bucket.mode)).filter(|at| *at > now)?;
            let shape = bucket.shape_of(&self.counters, row.key.key, now);
            let missing = full_at.since(now).as_millis() * u128::from(shape.tokens_per_period);
            let missing = missing.div_ceil(shape.period_millis.max(1).into());
            Some((*rule, missing.min(shape.capacity.into()) as u64, shape.capacity))
        }
    }
}

impl PoolOwner {
    fn load(self, key: KeyHash, pool: &Pool) -> KeyLoad {
        let held = pool.slots_used();
        KeyLoad {
            rule: self.rule,
            key,
            slots: if self.is_queue_head { 0 } else { held },
            queued: pool.queue_len() as u64 + if self.is_queue_head { held } else { 0 },
        }
    }
}

fn pool_owners(table: &RuleTable) -> BTreeMap<RuleId, PoolOwner> {
    let rules = table.all_non_window_limits();
    rules
        .flat_map(|(rule, limits)| pools_of_rule(rule, limits))
        .collect()
}

fn pools_of_rule(rule: usize, limits: &NonWindowLimits) -> impl Iterator<Item = (RuleId, PoolOwner)> {
    let ids = limits.pools.iter().map(|pool| (pool.id, false));
    ids.chain([(limits.queue_head_rule_id(), true)])
        .map(move |(id, is_queue_head)| (id, PoolOwner { rule, is_queue_head }))
}

fn sum_by_key(mut loads: Vec<KeyLoad>) -> Vec<KeyLoad> {
    loads.sort_unstable_by_key(|load| (load.rule, load.key));
    loads.dedup_by(|next, merged| {
        let is_same = (next.rule, next.key) == (merged.rule, merged.key);
        if is_same {
            (merged.slots, merged.queued) = (merged.slots + next.slots, merged.queued + next.queued);
        }
        is_same
    });
    loads
}

#[cfg(test)]
mod tests {
    use weir_rules::{GossipSendThresholds, Hits, Rule, SyncMode};

    use super::*;
    use crate::clients::{SurveyQuery, tier_id};
    use crate::decide::{Charge, Outcome};

    const NOW: UnixMillis = UnixMillis(1_767_571_200_000);
    const KEYS: u128 = 10_000;

    /// Key 1,000 × n has taken 1 + n tokens of rule 0, and every other key one. Key 7 has taken the only token of rule 1.
    fn crowded_limiter() -> Limiter {
        let rules = [("large", "20/hour burst 20"), ("small", "1/hour burst 1")];
        let rules = rules.map(|(name, limit)| Rule::new(name, [limit.parse().unwrap()]));
        let limiter = Limiter::new(
            rules.to_vec(),
            SyncMode::Local,
            GossipSendThresholds::default(),
            1 << 16,
        );
        let take = |rule, key| {
            let charge = Charge {
                rule,
                key: KeyHash(key),
                hits: Hits::ONE,
            };
            assert_eq!(limiter.acquire(&[charge], NOW).0.outcome, Outcome::Admitted);
        };
        (0..KEYS).for_each(|key| take(0, key));
        (1..10).for_each(|n| (0..n).for_each(|_| take(0, 1_000 * n)));
        take(1, 7);
        limiter
    }

    #[test]
    fn a_ranking_has_a_bounded_number_of_candidates_and_counts_the_rest() {
        let limiter = crowded_limiter();
        let by_share = |used, size| (100 * used / size, used);
        let (loads, omitted) = limiter.top_key_loads(BTreeSet::new(), 10, &[&by_share], NOW);
        assert_eq!(loads.len(), 10 + EXTRA_CANDIDATES);
        assert_eq!(loads.len() as u128 + u128::from(omitted), KEYS + 1);
        assert!(loads.iter().any(|load| load.rule == 1));
        let refilled_at = UnixMillis(NOW.0 + 3_600_000);
        assert_eq!(
            limiter
                .top_key_loads(BTreeSet::new(), 10, &[&by_share], refilled_at)
                .1,
            0
        );
    }

    #[test]
    fn single_keys_are_read_without_a_scan() {
        let keys = [(0, KeyHash(5)), (1, KeyHash(5)), (2, KeyHash(5))];
        let (loads, _) = crowded_limiter().top_key_loads(keys.into(), 0, &[&|_, _| panic!("a scan")], NOW);
        assert_eq!(
            Vec::from_iter(loads.iter().map(|load| (load.rule, load.key))),
            keys[..1]
        );
    }

    #[test]
    fn a_survey_gets_the_requested_keys_then_the_busiest_and_then_the_most_exhausted() {
        let limiter = crowded_limiter();
        let query = SurveyQuery {
            keys: vec![(tier_id(&limiter.rules()[0]).0, 9_999)],
            top_key_count: 4,
            ..SurveyQuery::default()
        };
        let loads = limiter.clients().answer_query(&query, NOW).key_loads;
        let tokens: Vec<_> = loads.iter().map(|load| (load.key, load.tokens_used)).collect();
        assert_eq!(tokens, [(9_999, 1), (9_000, 10), (8_000, 9), (7, 1), (7_000, 8)]);
    }
}
