//! Refunds the holds of dead replicas, whose requests will never be settled (docs/internals/protocol.md, §17).
//!
//! Each node raises the dead replica's refund count to match its hold count. If the replica was only partitioned, the refunds
//! that it records itself are merged by maximum. No hold is therefore refunded twice, and the replica's final costs still
//! count.

use std::time::Duration;

use weir_rules::{CompanionKind, Now, RowKey};

use super::Replication;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origin;

/// The delay before the holds of a dead replica are refunded. The replica may only have stalled, or this node may have just
/// started and not discovered it yet.
const HOLD_REFUND_DELAY: Duration = Duration::from_secs(10);
/// The table slots scanned per tick. A table of a million rows takes six seconds.
const SCANNED_SLOTS_PER_TICK: u32 = 1 << 14;

impl Replication {
    pub(super) fn schedule_abandoned_hold_scan(&mut self, now: Now) {
        self.abandoned_hold_scan
            .schedule(now.monotonic + HOLD_REFUND_DELAY);
    }

    /// Schedules a scan for abandoned holds if `key` is a row of holds and the replica `subject` is dead. Call it when that
    /// replica's count rises.
    pub(super) fn check_for_abandoned_holds(&mut self, key: &RowKey, subject: OriginIndex, now: Now) {
        if key.rule.companion_row_kind() == Some(CompanionKind::HeldHits) && self.is_dead(subject) {
            self.schedule_abandoned_hold_scan(now);
        }
    }

    fn is_dead(&self, replica: OriginIndex) -> bool {
        !self.origins.get(replica).is_none_or(Origin::is_live)
    }

    pub(super) fn refund_abandoned_holds(&mut self, now: Now) {
        let mut rows = Vec::new();
        self.abandoned_hold_scan.advance(now.monotonic, |from| {
            self.counters
                .visit_slot_range(from, SCANNED_SLOTS_PER_TICK, |row, view| {
                    let is_holds = view.key.rule.companion_row_kind() == Some(CompanionKind::HeldHits);
                    rows.extend(is_holds.then_some((row, view.key)));
                })
        });
        for (row, key) in rows {
            let state = self.rows.get(row);
            let peers = state.map_or_else(Vec::new, |state| state.counts.peers().to_vec());
            for peer in peers {
                if self.is_dead(peer.origin())
                    && let Some(refunds) =
                        self.find_or_insert_row(&key.companion(CompanionKind::Refunds), now)
                {
                    self.merge_count(refunds, peer.origin(), peer.count(), &[], now);
                }
            }
        }
    }
}
