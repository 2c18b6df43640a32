//! Injects deliberate defects into bounded mode, from outside the code under test.

use std::sync::Arc;

use weir_core::UnixMillis;
use weir_core::gossip::codec::{Body, TransferKind, decode};

use super::config::InjectedBug;
use super::state::World;
use crate::cluster::bounded_node::MemberState;

impl World {
    pub(crate) fn injected_bug(&self) -> Option<InjectedBug> {
        self.config.bounded.as_ref().and_then(|bounded| bounded.sabotage)
    }

    /// Gives `node` back the tokens that it grants in `frame`, so that they can be spent twice.
    pub(crate) fn refund_grants(&mut self, node: usize, frame: &[u8], to: usize) {
        let Ok(Body::Transfers(transfers)) = decode(frame).map(|frame| frame.body) else {
            return;
        };
        for transfer in transfers {
            let TransferKind::Answer(answer) = transfer.kind else {
                continue;
            };
            let me = self.nodes[node].replica.clone();
            let refunded_grants = &mut self.mailbox.refunded_grants;
            let known = refunded_grants.entry((me, transfer.key, to)).or_default();
            let more = answer.granted.saturating_sub(*known);
            *known += more;
            let counters = self.nodes[node].limiter.counters();
            if let Some(row) = counters.find(&transfer.key)
                && let Some(view) = counters.view(row)
            {
                counters.raise_allowance(row, view.allowance + more);
            }
        }
    }
}

/// Alters a member's records according to `sabotage`.
pub(crate) fn corrupt_state(member: &mut MemberState, sabotage: InjectedBug) {
    let attributes = &mut member.attributes;
    match sabotage {
        InjectedBug::Undeducted => {}
        InjectedBug::Undated => {
            if let Some(record) = attributes.roster.as_mut().map(Arc::make_mut) {
                record.members.values_mut().for_each(|from| *from = UnixMillis(0));
            }
        }
        InjectedBug::Undeparted => {
            if let Some(record) = attributes.roster.as_mut().map(Arc::make_mut) {
                let deadlines = record.departed.values_mut();
                deadlines.for_each(|until| *until = UnixMillis(0));
                record.leaving_at = record.leaving_at.map(|_| UnixMillis(0));
            }
        }
        InjectedBug::Incomplete => {
            if let Some(record) = attributes.estate.as_mut().map(Arc::make_mut) {
                let transfers = record.will.iter_mut().flat_map(|will| &mut will.estate);
                transfers.for_each(|transfer| transfer.final_version = 0);
            }
        }
    }
}
