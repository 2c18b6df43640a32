//! Copies of the slots that a node holds, for a new arbiter that cannot poll it during a stall.
//!
//! Two other nodes know the slots beyond a node's implicit lease. The first is the arbiter or, on the arbiter itself, its
//! standby, and learns of each change at once. The second would arbitrate if the first failed too. It learns of new slots with the
//! tick, so most short requests cause no message.

use std::collections::BTreeSet;
use std::time::Duration;

use smallvec::SmallVec;

use crate::limit::pool::{PoolKey, PoolReport, Shape};
use crate::limit::{Counters, Now};
use crate::replication::codec::LeaseMessage;
use crate::replication::log::OriginIndex;
use crate::replication::origin::OWN;

use super::Leases;
use super::table::Table;

/// A report is repeated after this time, for as long as its slots are held.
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
    /// By [`Rank`].
    sent: [Table<PoolKey, Sent>; 2],
    /// The keys whose slots the second standby has yet to learn, and the one at which the last tick stopped.
    unsent: BTreeSet<PoolKey>,
    cursor: Option<PoolKey>,
    received: Table<PoolKey, SmallVec<[Received; 1]>>,
}

#[derive(Clone, Copy)]
enum Rank {
    First,
    Second,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Sent {
    node: OriginIndex,
    shape: Shape,
    slots: u64,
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
        for table in &mut self.sent {
            for key in table.keys() {
                if table.get(&key).is_some_and(|sent| sent.node == node) {
                    table.remove(&key);
                }
            }
        }
        for nodes in self.received.values_mut() {
            nodes.retain(|known| known.node != node);
        }
    }

    /// Removes the next key of `unsent`, in turn.
    fn take_unsent(&mut self) -> Option<PoolKey> {
        let next = self.cursor.and_then(|cursor| self.unsent.range(cursor..).next());
        let key = *next.or(self.unsent.first())?;
        self.unsent.remove(&key);
        self.cursor = Some(key);
        Some(key)
    }

    fn sent_to(&mut self, rank: Rank) -> &mut Table<PoolKey, Sent> {
        &mut self.sent[rank as usize]
    }
}

impl Leases {
    /// This node now holds `slots` of `key`.
    pub(super) fn report_to_standbys(&mut self, counters: &Counters, key: PoolKey, slots: Slots, now: Now) {
        if slots.is_some() {
            self.pools.standby.unsent.insert(key);
        } else {
            self.pools.standby.unsent.remove(&key);
            self.update_standby(counters, (key, Rank::Second), None, now);
        }
        let slots = slots.filter(|_| self.peers.arbiter(key.key) == OWN);
        self.update_standby(counters, (key, Rank::First), slots, now);
    }

    /// Reports to the second standbys, repeats old reports, and drops those that peers have not repeated.
    pub(super) fn handle_standby_tick(&mut self, counters: &Counters, now: Now) {
        for _ in 0..REPORTS_PER_TICK {
            let Some(key) = self.pools.standby.take_unsent() else {
                break;
            };
            let slots = counters
                .pools()
                .with(key, None, |pool, sharing| pool.slots_beyond_implicit(sharing));
            self.update_standby(counters, (key, Rank::Second), slots.flatten(), now);
        }
        for rank in [Rank::First, Rank::Second] {
            for key in self.pools.standby.sent_to(rank).due(now.monotonic) {
                if let Some(&sent) = self.pools.standby.sent_to(rank).get(&key) {
                    self.record_and_send(counters, (key, rank), sent, now);
                }
            }
        }
        let cutoff = now.monotonic.saturating_sub(FORGET_AFTER);
        while self.pools.standby.received.pop_idle(cutoff).is_some() {}
    }

    /// Sends the `slots` if they are new to the standby, and withdraws them from its predecessor.
    fn update_standby(&mut self, counters: &Counters, id: (PoolKey, Rank), slots: Slots, now: Now) {
        let (key, rank) = id;
        let next = slots.and_then(|(shape, slots)| {
            let node = match rank {
                Rank::First => self.peers.standby(key.key)?,
                Rank::Second => self.peers.second_standby(key.key)?,
            };
            Some(Sent { node, shape, slots })
        });
        let last = self.pools.standby.sent_to(rank).get(&key).copied();
        if last == next {
            return;
        }
        match next {
            Some(next) => self.record_and_send(counters, id, next, now),
            None => self.pools.standby.sent_to(rank).remove(&key),
        }
        // A node can change its rank.
        let current = self.pools.standby.sent.each_ref().map(|table| table.get(&key));
        let is_former = |last: &Sent| current.iter().flatten().all(|sent| sent.node != last.node);
        if let Some(last) = last.filter(is_former) {
            self.send_slots(counters, key, Sent { slots: 0, ..last }, now);
        }
    }

    fn record_and_send(&mut self, counters: &Counters, (key, rank): (PoolKey, Rank), sent: Sent, now: Now) {
        let table = self.pools.standby.sent_to(rank);
        *table.get_or_insert(key, || sent) = sent;
        table.set_timer(key, Some(now.monotonic + REPEAT_AFTER));
        self.send_slots(counters, key, sent, now);
    }

    fn send_slots(&mut self, counters: &Counters, key: PoolKey, sent: Sent, now: Now) {
        let report = PoolReport {
            shape: sent.shape,
            serial: counters.pools().next_serial(),
            used: sent.slots.cast_signed(),
            ..PoolReport::default()
        };
        self.send_pool(sent.node, key, LeaseMessage::PoolReport(report), now);
    }
}
