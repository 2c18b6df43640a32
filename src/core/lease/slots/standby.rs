//! Copies of slots and holds, stored on the key's next arbiter (the standby), which cannot poll a stalled node.
//!
//! An arbiter copies its own slots there. A node that leaves also passes on what it knows of the slots of its peers.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{LOCAL, Origins};
use crate::lease::peers::LeaseContext;
use crate::lease::peers::peer_set::SILENT_NODE_SLOT_TIMEOUT;
use crate::lease::pool::arbiter::{PoolLeases, send_lease_message};
use crate::lease::pool::{PoolKey, PoolReport, PoolShape};

/// The slots beyond the implicit lease that peers have reported to this node as a standby.
#[derive(Default)]
pub(crate) struct StandbySlots {
    reported: BTreeMap<(PoolKey, OriginIndex), ReportedSlots>,
    /// The slots that departing nodes have passed on. Their holders do not withdraw them, so they expire.
    inherited: BTreeMap<(PoolKey, OriginIndex), u64>,
    inherited_until: Duration,
}

struct ReportedSlots {
    serial: u64,
    slots: u64,
}

impl StandbySlots {
    /// Records the slots of `node`, or those that it passes on.
    pub(crate) fn handle_report(
        &mut self,
        cx: &LeaseContext<'_>,
        origins: &Origins,
        node: OriginIndex,
        key: PoolKey,
        report: &PoolReport,
    ) {
        let keys_max = cx.counters.pools().capacity();
        if report.unused_lease > 0 {
            let holder = origins
                .live()
                .find(|(_, origin)| origin.id_hash() == report.charged_tokens.cast_unsigned());
            if let Some((holder, _)) = holder
                && self.inherited.len() < keys_max
            {
                self.inherited.insert((key, holder), report.unused_lease);
                self.inherited_until = cx.now.monotonic + SILENT_NODE_SLOT_TIMEOUT;
            }
            return;
        }
        self.forget_inherited(node, key);
        let (serial, slots) = (report.serial, report.used_capacity.cast_unsigned());
        let known = self.reported.get(&(key, node));
        if known.is_some_and(|known| known.serial > serial) {
            return;
        }
        self.reported.remove(&(key, node));
        if slots > 0 {
            // Most entries of a full table are stale: the report that would have removed them was lost.
            if self.reported.len() >= keys_max {
                self.reported.pop_first();
            }
            self.reported.insert((key, node), ReportedSlots { serial, slots });
        }
    }

    /// Drops the slots that were passed on for `node`, which has now reported itself.
    pub(crate) fn forget_inherited(&mut self, node: OriginIndex, key: PoolKey) {
        self.inherited.remove(&(key, node));
    }

    pub(crate) fn handle_tick(&mut self, now: Duration) {
        if now >= self.inherited_until {
            self.inherited.clear();
        }
    }

    pub(crate) fn slots_of(&self, node: OriginIndex, key: PoolKey) -> u64 {
        let reported = self.reported.get(&(key, node)).map(|known| &known.slots);
        reported
            .or(self.inherited.get(&(key, node)))
            .copied()
            .unwrap_or(0)
    }

    /// Removes the slots of a departed `node`, whose index may be reused.
    pub(crate) fn remove_node(&mut self, node: OriginIndex) {
        self.reported.retain(|(_, holder), _| *holder != node);
        self.inherited.retain(|(_, holder), _| *holder != node);
    }
}

impl PoolLeases {
    /// Sends the known slots of each peer to the node that becomes the arbiter if that peer is silent.
    pub(crate) fn pass_on_slots(&self, cx: &mut LeaseContext<'_>, origins: &Origins) {
        let mut known = self.standby_slots.inherited.clone();
        known.extend(
            self.standby_slots
                .reported
                .iter()
                .map(|(id, reported)| (*id, reported.slots)),
        );
        for key in self.ledgers.keys() {
            if let Some(ledger) = self.ledgers.get(&key) {
                let holders = ledger.slots_over_implicit_lease(cx.peers.node_count());
                known.extend(holders.map(|(holder, slots)| ((key, holder), slots)));
            }
        }
        let mut standbys = BTreeMap::new();
        for ((key, holder), slots) in known {
            let standbys = standbys
                .entry(holder)
                .or_insert_with(|| cx.peers.standbys_without(holder));
            if holder != LOCAL
                && let Some((standby, origin)) = standbys.for_key(key.key).zip(origins.get(holder))
            {
                // Up to 0.5.0, a standby reads only `used_capacity`.
                let report = PoolReport {
                    shape: PoolShape::slots(1),
                    unused_lease: slots,
                    charged_tokens: origin.id_hash().cast_signed(),
                    ..PoolReport::default()
                };
                send_lease_message(cx.peers, standby, key, LeaseMessage::PoolReport(report));
            }
        }
    }
}
