//! The level registers of the buckets that this node arbitrates.
//!
//! A register holds the time at which its bucket is full, which implies a number of tokens only together with a rate. Nodes
//! apply a change at different times, so the arbiter reads, writes and converts registers by its own limits alone, whatever
//! shape the holders report.

use crate::limit::bucket::{BucketChange, BucketShapes, Qualifiers};
use crate::limit::pool::{Level, PoolKey, Shape};
use crate::limit::register::Registers;
use crate::limit::{Counters, KeyHash, SyncMode, UnixMillis};

#[derive(Default)]
pub(super) struct SavedLevels {
    /// The limits that the registers have been converted to.
    shapes: BucketShapes,
}

/// The value of a register.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Saved {
    pub(super) shape: Shape,
    pub(super) full_at: UnixMillis,
}

/// The arbiter of a key.
#[derive(Clone, Copy, Debug)]
pub(super) enum Arbiter {
    Own,
    Peer,
    /// A peer of version 0.3.0, which converts no registers.
    Legacy,
}

impl Saved {
    /// Returns the level at `time`, in its own shape.
    pub(super) fn level(self, time: UnixMillis) -> Level {
        Level::until(self.shape, self.full_at, time)
    }
}

impl SavedLevels {
    /// Converts the registers of this node's keys whose limits have changed. Returns whether any limit has.
    pub(super) fn follow_limits(
        &mut self,
        counters: &Counters,
        arbiter: impl Fn(KeyHash) -> Arbiter,
        now: UnixMillis,
    ) -> bool {
        let Some(next) = self.shapes.successor(counters, now) else {
            return false;
        };
        let has_changed = next.differs_from(&self.shapes);
        for BucketChange { from, to } in next.changes_since(&mut self.shapes, counters) {
            let ((previous, from), (key, to)) = (from, to);
            let level = || registers(counters, previous).level(from, now).converted(from, to);
            let target = registers(counters, key);
            match arbiter(key.key) {
                Arbiter::Own => target.override_level(to, level(), now),
                // The register can date from an earlier use of this ID, or be in use already, so its level only falls.
                Arbiter::Legacy if previous != key => {
                    let mut level = level();
                    level.lower_to(target.level(to, now));
                    target.set_level(to, level, now);
                }
                Arbiter::Legacy | Arbiter::Peer => {}
            }
        }
        self.shapes = next;
        has_changed
    }

    /// Returns this node's key and shape for a bucket that a peer has in other units, as `key` with `shape`.
    pub(super) fn resolve_alias(&mut self, key: PoolKey, shape: Shape) -> Option<(PoolKey, Shape)> {
        let own = self.shapes.resolve_alias(key, shape)?;
        Some((own, self.shapes.of(own)?))
    }

    /// Returns the shape of `key` by this node's current limits, if it has the bucket.
    pub(super) fn own_shape(&self, key: PoolKey, counters: &Counters, now: UnixMillis) -> Option<Shape> {
        self.shapes.current(key, counters, now)
    }

    pub(super) fn qualifiers(&self) -> &Qualifiers {
        self.shapes.qualifiers()
    }

    pub(super) fn has_holds(&self, key: PoolKey) -> bool {
        self.shapes.has_holds(key.rule)
    }

    /// Returns the shape of the register of `key`: the `reported` one only if this node has no such bucket.
    pub(super) fn shape_of(&self, key: PoolKey, reported: Shape) -> Shape {
        self.shapes.of(key).unwrap_or(reported)
    }

    pub(super) fn read(&self, counters: &Counters, key: PoolKey, reported: Shape, now: UnixMillis) -> Saved {
        let shape = self.shape_of(key, reported);
        let full_at = registers(counters, key).full_at(shape.fill_time(), now);
        Saved { shape, full_at }
    }
}

pub(super) fn registers(counters: &Counters, PoolKey { rule, key }: PoolKey) -> Registers<'_> {
    Registers {
        counters,
        rule,
        key,
        mode: SyncMode::Gossip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limit::{Limiter, Rule};
    use weir_rules::Significance;

    #[test]
    fn under_a_legacy_arbiter_a_change_of_units_keeps_the_lower_level() {
        let now = UnixMillis(1_800_000_000_000);
        let rules = |rate| vec![Rule::new("r", [format!("{rate} burst 20").parse().unwrap()])];
        for (spent_before, spent_after) in [(16, 4), (4, 16)] {
            let limiter = Limiter::new(rules("144/day"), SyncMode::Gossip, Significance::default(), 1_024);
            let (counters, mut levels) = (limiter.counters(), SavedLevels::default());
            counters.pools().set_sharing(3, true);
            levels.follow_limits(counters, |_| Arbiter::Legacy, now);
            let save = |limit: &str, spent| {
                let rule = &rules("1/day")[0];
                let (rule, shape) = crate::limit::bucket::id_and_shape(rule, limit.parse().unwrap(), 20);
                let mut level = Level::full_in(shape, 0, now);
                level.spend(shape, spent);
                let saved = registers(
                    counters,
                    PoolKey {
                        rule,
                        key: KeyHash(1),
                    },
                );
                saved.set_level(shape, level, now);
                (saved, shape)
            };
            save("144/day", spent_before);
            limiter.set_rules(rules("6/hour"), now);
            let (saved, shape) = save("6/hour", spent_after);
            levels.follow_limits(counters, |_| Arbiter::Legacy, now);
            assert_eq!(saved.level(shape, now).tokens(shape), 4);
        }
    }
}
