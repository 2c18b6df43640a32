//! A copy of an arbiter's own slots and holds, stored on the key's next arbiter (the standby). The standby needs the copy
//! because it cannot poll a stalled arbiter.

use std::collections::BTreeMap;

use crate::gossip::log::version_log::OriginIndex;
use crate::lease::pool::{PoolKey, PoolReport};

/// The slots beyond the implicit lease that peers have reported to this node as their standby.
#[derive(Default)]
pub(crate) struct StandbySlots(BTreeMap<(PoolKey, OriginIndex), ReportedSlots>);

struct ReportedSlots {
    serial: u64,
    slots: u64,
}

impl StandbySlots {
    /// Records the slots of `node`, for at most `keys_max` keys.
    pub(crate) fn handle_report(
        &mut self,
        node: OriginIndex,
        key: PoolKey,
        report: &PoolReport,
        keys_max: usize,
    ) {
        let (serial, slots) = (report.serial, report.used_capacity.cast_unsigned());
        let known = self.0.get(&(key, node));
        if known.is_some_and(|known| known.serial > serial) {
            return;
        }
        self.0.remove(&(key, node));
        if slots > 0 {
            // Most entries of a full table are stale: the report that would have removed them was lost.
            if self.0.len() >= keys_max {
                self.0.pop_first();
            }
            self.0.insert((key, node), ReportedSlots { serial, slots });
        }
    }

    pub(crate) fn slots_of(&self, node: OriginIndex, key: PoolKey) -> u64 {
        self.0.get(&(key, node)).map_or(0, |known| known.slots)
    }

    /// Removes the reports of a departed `node`, whose index may be reused.
    pub(crate) fn remove_node(&mut self, node: OriginIndex) {
        self.0.retain(|(_, holder), _| *holder != node);
    }
}
