//! This node as the arbiter of window limits: applies reports and counts to its ledgers, and sends their grants.

use std::time::Duration;

use weir_rules::{Now, RowKey};

use super::WindowLeases;
use super::ledger::Ledger;
use crate::gossip::codec::{LeaseMessage, LeaseReport};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::context::KnownState;
use crate::gossip::rows::origin::{EVICTED_COUNT_ORIGIN, LOCAL};
use crate::lease::peers::LeaseContext;
use crate::lease::peers::peer_set::Peers;

/// An idle ledger is kept until the counts under its grants have been replicated, with a wide margin.
const LEDGER_IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Above this many ledgers (about 25 MB), idle ones are dropped after one peer timeout, without [`LEDGER_IDLE_TIMEOUT`].
const LEDGERS_MAX: usize = 1 << 16;

impl WindowLeases {
    pub(crate) fn handle_report(
        &mut self,
        cx: &mut LeaseContext<'_>,
        from: OriginIndex,
        key: RowKey,
        report: LeaseReport,
    ) {
        // At most one ledger per row. Beyond that, lease requests time out, which the requesting node reports.
        let has_room = self.ledgers.len() < LEDGERS_MAX.max(cx.counters.capacity() as usize);
        let is_for_standby = report.term == 0;
        let is_wanted = self.ledgers.get(&key).is_some() || (report.is_request || is_for_standby) && has_room;
        if is_wanted && !cx.peers.has_ceded_arbitration(key.key) {
            let now = cx.now.monotonic;
            let ledger = self.ledgers.touch_or_insert(key, now, Ledger::default);
            ledger.handle_report(from, report, cx.peers.reply_timeout(), now);
            self.changed_ledgers.insert(key);
        }
    }

    /// Runs the allocation of each ledger that has changed, and sends its grants.
    pub(crate) fn allocate_changed_ledgers(&mut self, peers: &mut Peers, known: KnownState<'_>, now: Now) {
        while let Some(key) = self.changed_ledgers.pop_first() {
            self.allocate_ledger(peers, known, key, now);
        }
    }

    fn allocate_ledger(&mut self, peers: &mut Peers, known: KnownState<'_>, key: RowKey, now: Now) {
        let Some(ledger) = self.ledgers.get_mut(&key) else {
            return;
        };
        if let Some(row) = known.counters.find(&key) {
            ledger.merge_count(LOCAL, known.counters.view(row).map_or(0, |view| view.own));
            for peer in known.rows.get(row).map_or(&[][..], |state| state.counts.peers()) {
                ledger.merge_count(peer.origin(), peer.count());
            }
        }
        ledger.merge_count(EVICTED_COUNT_ORIGIN, known.hits_from_evicted_row(&key));
        let cluster = peers.cluster();
        let mut grants = Vec::new();
        ledger.allocate_leases(cluster, now.monotonic, &mut grants);
        let timer = ledger.poll_timeout();
        self.ledgers.set_timer(key, timer);
        for (node, grant) in grants {
            peers.send(node, key, LeaseMessage::Grant(grant));
        }
    }

    pub(crate) fn drop_idle_ledgers(&mut self, timeout: Duration, now: Now) {
        let cutoff = |ledgers| {
            now.monotonic
                .saturating_sub(timeout + LEDGER_IDLE_TIMEOUT * u32::from(ledgers <= LEDGERS_MAX))
        };
        while self.ledgers.pop_idle(cutoff(self.ledgers.len())).is_some() {}
    }
}
