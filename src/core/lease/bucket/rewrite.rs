//! Rewrites the stored levels that are for another rate or clock, so that idle buckets refill as configured. Does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_rules::{KeyHash, Now, SyncMode, UnixMillis};

use crate::counters::Counters;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::LOCAL;
use crate::lease::Leases;
use crate::slicing::{DelayedScan, SLICE_POOLS};
use crate::table::RowView;
use crate::table::bucket_level::CLOCK_JITTER;
use crate::table::register::Registers;

/// The time in which the last levels of a previous arbiter arrive. An epoch that began earlier would discard them.
const SWEEP_DELAY: Duration = Duration::from_millis(250);
/// The time in which a starting node finds its peers, whose levels are newer than its snapshot.
pub(crate) const DISCOVERY_TIME: Duration = Duration::from_secs(5);

/// The rewrites of levels that are due.
pub(crate) struct LevelRewrites {
    /// The scan that converts levels to this node's rates. A million rows take about 100 s.
    sweep: DelayedScan,
    /// The backward steps of this node's clock that the levels have not followed yet.
    clock_step: Duration,
    /// The peers whose clocks are ahead, and by how much.
    clock_leads: BTreeMap<OriginIndex, Duration>,
}

impl Default for LevelRewrites {
    fn default() -> Self {
        Self {
            sweep: DelayedScan::starting_at(Duration::ZERO),
            clock_step: Duration::ZERO,
            clock_leads: BTreeMap::new(),
        }
    }
}

impl LevelRewrites {
    pub(crate) fn restart_sweep(&mut self, now: Now) {
        self.sweep = DelayedScan::starting_at(now.monotonic + SWEEP_DELAY);
    }

    pub(crate) fn record_clock_lead(&mut self, peer: OriginIndex, lead: Duration) {
        if lead > CLOCK_JITTER {
            self.clock_leads.insert(peer, lead);
        } else {
            self.clock_leads.remove(&peer);
        }
    }
}

impl Leases {
    /// Returns whether the level of `key` is by the clock of an arbiter that is ahead, until this node takes it over.
    pub(crate) fn is_level_ahead(&self, key: KeyHash) -> bool {
        let arbiter = self.arbiters.for_key(key);
        arbiter.is_some_and(|node| self.level_rewrites.clock_leads.contains_key(&node))
    }

    /// Takes over the levels of the keys that this node has just become the arbiter of. `self.arbiters` are the previous ones.
    pub(crate) fn take_over_levels(&mut self, counters: &Counters, now: Now) {
        if self.arbiters == *self.peers.arbiters() {
            return;
        }
        self.level_rewrites.restart_sweep(now);
        let leads = &self.level_rewrites.clock_leads;
        if self.arbiters.nodes().any(|node| leads.contains_key(&node))
            && self.peers.arbiters().nodes().any(|node| node == LOCAL)
        {
            self.set_levels_back(counters, now.wall, |row| {
                let lead = leads.get(&self.arbiters.for_key(row.key.key)?)?;
                (self.peers.arbiter(row.key.key) == LOCAL).then_some(*lead)
            });
        }
    }

    /// Moves the levels that this node owns along with its clock, which was set back by `step`. After a stall,
    /// that waits until the node has the current levels. Call it in every iteration.
    pub(crate) fn follow_clock(&mut self, counters: &Counters, step: Duration, now: Now) {
        if step > CLOCK_JITTER {
            // An arbiter that sends no further frame has not followed the step.
            for arbiter in self.arbiters.nodes().filter(|node| *node != LOCAL) {
                let lead = self.level_rewrites.clock_leads.entry(arbiter).or_default();
                *lead = step.max(*lead);
            }
        }
        self.level_rewrites.clock_step += step;
        if !self.level_rewrites.clock_step.is_zero() && self.stall_detector.is_running() {
            let step = std::mem::take(&mut self.level_rewrites.clock_step);
            self.set_levels_back(counters, now.wall, |row| {
                (row.mode != Some(SyncMode::Gossip) || self.peers.arbiter(row.key.key) == LOCAL)
                    .then_some(step)
            });
        }
    }

    /// Rewrites the levels for which `lead_of` returns how far their writer's clock was ahead. Scans the counter table.
    fn set_levels_back(
        &self,
        counters: &Counters,
        now: UnixMillis,
        lead_of: impl Fn(&RowView) -> Option<Duration>,
    ) {
        if self.pools.bucket_shapes.is_empty() {
            return;
        }
        let mut levels = BTreeMap::new();
        counters.for_each_live_row(|_, row| {
            if let Some((key, bucket)) = self.pools.bucket_shapes.bucket_of_level_row(&row.key) {
                levels.extend(lead_of(&row).map(|lead| (key, (bucket, lead))));
            }
        });
        for (key, (bucket, lead)) in levels {
            let registers = Registers::for_pool(counters, key, bucket.mode);
            let scale = bucket.shape.level_scale();
            let full_at = registers
                .bucket_level(scale, now.plus(lead))
                .full_at
                .minus(lead)
                .max(now);
            registers.begin_reset_epoch(full_at, scale, now);
            if full_at > now {
                registers.lower_bucket_level(full_at, scale, now);
            }
            // The level may be in a window that has not begun by this clock.
            registers.begin_reset_epoch(full_at, scale, now.plus(lead));
        }
    }

    /// Converts a slice of the levels that this node owns to its own rates. Call it after catching up. Returns whether more remain.
    pub(crate) fn sweep_levels(&mut self, counters: &Counters, now: Now) -> bool {
        let sweep = &mut self.level_rewrites.sweep;
        let shapes = &self.pools.bucket_shapes;
        let has_current_levels = !counters.pools().is_discovering_peers() && self.stall_detector.is_running();
        if shapes.is_empty() || !has_current_levels {
            return false;
        }
        let mut levels = Vec::new();
        sweep.advance(now.monotonic, |from| {
            counters.visit_slot_range(from, SLICE_POOLS as u32, |_, row| {
                levels.extend(shapes.bucket_of_level_row(&row.key));
            })
        });
        for (key, bucket) in levels {
            if !bucket.is_shared_with_peers(counters) || self.peers.arbiter(key.key) == LOCAL {
                let registers = Registers::for_pool(counters, key, bucket.mode);
                let mut balance = registers.load_balance(bucket.shape, now.wall);
                if balance.needs_new_epoch {
                    registers.save_balance(&mut balance, bucket.shape, Duration::ZERO, now.wall);
                    // At the tick, every peer would merge the levels of many slices at once.
                    self.pools.must_push_bucket_levels = true;
                } else if registers.has_unlabeled_level(now.wall) {
                    // After a change of the rate, the meaning of a level of 0.5.0 would be lost.
                    let scale = bucket.shape.level_scale();
                    registers.lower_bucket_level(balance.full_at(bucket.shape), scale, now.wall);
                }
            }
        }
        sweep.is_pending()
    }
}
