//! Checks that nodes in bounded mode neither create tokens nor spend them twice.

use weir_core::gossip::codec::{Body, decode};
use weir_core::{RowKey, SyncMode};

use super::state::World;
use crate::checks::oracle::Violation;

impl World {
    /// Checks that the consumed tokens of a bounded mode row equal its admitted hits plus the tokens granted to peers. This
    /// shows that reservations and refunds leak no tokens.
    ///
    /// A row of an ended window may be evicted and created again. The new row has no tokens, and its consumed count starts at
    /// the highest value evicted from that window.
    pub(crate) fn check_consumed_tokens(&self, node: usize, row: &RowKey) -> Result<(), Violation> {
        let at = &self.nodes[node];
        let counters = at.limiter.counters();
        let found = counters.find(row);
        let found = found.and_then(|found| Some((found, counters.view(found)?)));
        let Some((found, view)) = found.filter(|(_, view)| view.bounded) else {
            return Ok(());
        };
        let admitted = self.oracle.admitted_by(row, &at.replica);
        let granted = at.replication.granted(found).into_iter();
        let granted = granted.filter(|(by, _)| *by == at.replica).map(|(_, hits)| hits);
        let granted: u64 = granted.sum();
        let consumed = admitted + granted;
        // A full table evicts rows of ended windows. If a late frame restores one, it has no tokens, and a higher count or none.
        // So does a row that expired when the clock jumped ahead.
        let was_removed = counters.stats().evicted > 0 || self.faults.clocks_set > 0;
        let may_differ = view.own > consumed || view.own == 0 && was_removed;
        let came_back = self.has_window_ended(node, row) && may_differ && view.rights() == 0;
        // In other modes, a row can start with the highest evicted count, or with the node's own count from a snapshot.
        let was_unbounded = self.config.mode != SyncMode::Bounded || self.first_mode_switch_at <= self.now;
        let may_inherit = counters.stats().evicted > 0 || self.faults.restored > 0;
        let inherited_count = was_unbounded && may_inherit && view.own > consumed;
        if view.own != consumed && !came_back && !inherited_count && self.injected_bug().is_none() {
            return Err(self.violation(format!(
                "n{node} admitted {admitted} and granted {granted} of {row:?}, and consumed {}",
                view.own
            )));
        }
        Ok(())
    }

    /// Checks that the hits admitted for `row`, plus the tokens left on all nodes, are within the limit.
    pub(crate) fn check_tokens_within_limit(&self, row: &RowKey, limit: u64) -> Result<(), Violation> {
        let Some(spent) = self.limit_checker.bounded_mode_hits(row) else {
            return Ok(());
        };
        let serving_nodes = self.serving().into_iter();
        let spenders = serving_nodes.filter(|node| !self.has_window_ended(*node, row));
        let left: Vec<(usize, u64)> = spenders.map(|node| (node, self.tokens_left(node, row))).collect();
        let most = left.iter().map(|(_, left)| left).sum::<u64>() + spent;
        if most > limit {
            return Err(self.violation(format!(
                "{spent} of {limit} admitted of {row:?}, and there are rights left: {left:?}"
            )));
        }
        Ok(())
    }

    /// Checks the rows of the token transfers in a frame that `node` received.
    pub(crate) fn check_token_transfers(&self, node: usize, frame: &[u8]) -> Result<(), Violation> {
        let Ok(Body::Transfers(transfers)) = decode(frame).map(|frame| frame.body) else {
            return Ok(());
        };
        for transfer in transfers {
            let counters = self.nodes[node].limiter.counters();
            let view = counters.find(&transfer.key).and_then(|it| counters.view(it));
            if let Some(limit) = view.and_then(|view| view.limit) {
                self.check_consumed_tokens(node, &transfer.key)?;
                self.check_tokens_within_limit(&transfer.key, limit)?;
            }
        }
        Ok(())
    }

    fn has_window_ended(&self, node: usize, row: &RowKey) -> bool {
        row.window.end <= self.nodes[node].now(self.now).wall
    }

    fn tokens_left(&self, node: usize, row: &RowKey) -> u64 {
        let counters = self.nodes[node].limiter.counters();
        let view = counters.find(row).and_then(|found| counters.view(found));
        view.filter(|view| view.bounded).map_or(0, |view| view.rights())
    }
}
