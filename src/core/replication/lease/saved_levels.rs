//! The level registers of the buckets that this node arbitrates.
//!
//! A register holds the time at which its bucket is full, which implies a number of tokens only together with a rate. Nodes
//! apply a change at different times, so the arbiter reads, writes and converts registers by its own limits alone, whatever
//! shape the holders report.

use crate::limit::bucket::{BucketChange, BucketShapes};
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
        is_arbiter: impl Fn(KeyHash) -> bool,
        now: UnixMillis,
    ) -> bool {
        let Some(next) = self.shapes.successor(counters, now) else {
            return false;
        };
        let has_changed = next.differs_from(&self.shapes);
        for BucketChange { from, to } in next.changes_since(&mut self.shapes, counters) {
            let ((previous, from), (key, to)) = (from, to);
            if is_arbiter(key.key) {
                let mut level = registers(counters, previous).level(from, now).converted(from, to);
                if next.was_separate(key.rule) {
                    level.lower_to(registers(counters, key).level(to, now));
                }
                registers(counters, key).override_level(to, level, now);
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

    /// See [`BucketShapes::was_separate`].
    pub(super) fn was_separate(&self, key: PoolKey) -> bool {
        self.shapes.was_separate(key.rule)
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
