//! Copies of the slots that a node holds, for a new arbiter that cannot poll it during a stall.
//!
//! Two other nodes know the slots beyond a node's implicit lease. The first is the arbiter or, on the arbiter itself, its
//! standby, and learns of each change at once. The second would arbitrate if the first failed too. It learns with the tick, so
//! most short requests cause no message.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use smallvec::SmallVec;

use crate::limit::pool::{PoolKey, PoolReport, Shape};
use crate::limit::{Counters, Now};
use crate::replication::codec::LeaseMessage;
use crate::replication::log::OriginIndex;
use crate::replication::origin::OWN;

use super::Leases;
use super::table::Table;

/// A report is repeated after this time, with the arbiter's next poll of idle holders.
const REPEAT_AFTER: Duration = Duration::from_secs(20);
/// A standby forgets the reports for a key if none has arrived for this long.
const FORGET_AFTER: Duration = Duration::from_secs(90);
/// A new second standby gets the slots of this many keys per tick, so that they do not overflow its socket.
const REPORTS_PER_TICK: usize = 256;

/// The slots beyond the implicit lease, with the shape of their pool.
type Slots = Option<(Shape, u64)>;

/// Both sides of the reports to standbys.
#[derive(Default)]
pub(super) struct Standby {
    sent: BTreeMap<(PoolKey, Rank), Sent>,
    /// The slots that second standbys have yet to learn, and the key at which the last tick stopped.
    unsent: BTreeMap<PoolKey, Slots>,
    cursor: Option<PoolKey>,
    received: Table<PoolKey, SmallVec<[Received; 1]>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    First,
    Second,
}

#[derive(Clone, Copy)]
struct Sent {
    node: OriginIndex,
    shape: Shape,
    slots: u64,
    at: Duration,
}

struct Received {
    node: OriginIndex,
    serial: u64,
    slots: u64,
}

impl Standby {
    /// Records the slots of `node`, for at most `keys_max` keys.
    pub(super) fn handle_report(
        &mut self,
        node: OriginIndex,
        key: PoolKey,
        report: &PoolReport,
        keys_max: usize,
        now: Duration,
    ) {
        if self.received.get(&key).is_none() && self.received.len() >= keys_max {
            // Most old entries are of slots that have been returned.
            if self.received.pop_idle(now).is_none() {
                return;
            }
        }
        let (serial, slots) = (report.serial, report.used.cast_unsigned());
        let nodes = self.received.touch(key, now, SmallVec::new);
        match nodes.iter_mut().find(|known| known.node == node) {
            Some(known) if known.serial < serial => (known.serial, known.slots) = (serial, slots),
            Some(_) => {}
            None => nodes.push(Received { node, serial, slots }),
        }
    }

    /// Returns the slots that `node` has last reported for `key`.
    pub(super) fn slots_of(&self, node: OriginIndex, key: PoolKey) -> u64 {
        let mut nodes = self.received.get(&key).into_iter().flatten();
        nodes
            .find(|known| known.node == node)
            .map_or(0, |known| known.slots)
    }

    /// `node` is gone, and its index may be reused.
    pub(super) fn forget(&mut self, node: OriginIndex) {
        self.sent.retain(|_, sent| sent.node != node);
        for nodes in self.received.values_mut() {
            nodes.retain(|known| known.node != node);
        }
    }

    /// Removes the next keys of `unsent`, in turn.
    fn take_unsent(&mut self) -> Vec<(PoolKey, Slots)> {
        let from = self.cursor.map_or(Bound::Unbounded, Bound::Excluded);
        let keys = self.unsent.range((from, Bound::Unbounded)).chain(&self.unsent);
        let keys = keys.take(REPORTS_PER_TICK.min(self.unsent.len()));
        let taken = Vec::from_iter(keys.map(|(key, slots)| (*key, *slots)));
        for (key, _) in &taken {
            self.unsent.remove(key);
            self.cursor = Some(*key);
        }
        taken
    }
}

impl Leases {
    /// This node now holds `slots` of `key`.
    pub(super) fn report_to_standbys(&mut self, counters: &Counters, key: PoolKey, slots: Slots, now: Now) {
        let standby = &mut self.pools.standby;
        if slots.is_some() || standby.sent.contains_key(&(key, Rank::Second)) {
            standby.unsent.insert(key, slots);
        } else {
            standby.unsent.remove(&key);
        }
        let slots = slots.filter(|_| self.peers.arbiter(key.key) == OWN);
        self.report_to_standby(counters, (key, Rank::First), slots, now);
    }

    /// Reports to the second standbys, and drops old reports.
    pub(super) fn handle_standby_tick(&mut self, counters: &Counters, now: Now) {
        for (key, slots) in self.pools.standby.take_unsent() {
            self.report_to_standby(counters, (key, Rank::Second), slots, now);
        }
        let cutoff = now.monotonic.saturating_sub(FORGET_AFTER);
        while self.pools.standby.received.pop_idle(cutoff).is_some() {}
    }

    /// Sends the `slots` if they are new to the standby, and withdraws them from its predecessor.
    fn report_to_standby(
        &mut self,
        counters: &Counters,
        (key, rank): (PoolKey, Rank),
        slots: Slots,
        now: Now,
    ) {
        let (sent, at) = (&mut self.pools.standby.sent, now.monotonic);
        let next = slots.and_then(|(shape, slots)| {
            let node = match rank {
                Rank::First => self.peers.standby(key.key)?,
                Rank::Second => self.peers.second_standby(key.key)?,
            };
            Some(Sent {
                node,
                shape,
                slots,
                at,
            })
        });
        let is_known = |(last, next): (&Sent, Sent)| {
            (last.node, last.slots) == (next.node, next.slots) && at < last.at + REPEAT_AFTER
        };
        if sent.get(&(key, rank)).zip(next).is_some_and(is_known) {
            return;
        }
        let last = match next {
            Some(next) => sent.insert((key, rank), next),
            None => sent.remove(&(key, rank)),
        };
        // A node can change its rank.
        let is_standby = |node| {
            let mut both = sent.range((key, Rank::First)..=(key, Rank::Second));
            both.any(|(_, sent)| sent.node == node)
        };
        let withdrawn = last.filter(|last| !is_standby(last.node));
        for sent in withdrawn
            .map(|last| Sent { slots: 0, ..last })
            .into_iter()
            .chain(next)
        {
            let report = PoolReport {
                shape: sent.shape,
                serial: counters.pools().next_serial(),
                used: sent.slots.cast_signed(),
                ..PoolReport::default()
            };
            self.send_pool(sent.node, key, LeaseMessage::PoolReport(report), now);
        }
    }
}
