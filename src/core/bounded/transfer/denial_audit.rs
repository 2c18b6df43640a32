//! Finds the denials that a lost allowance has caused: no peer has tokens, although the client has not used its limit.

use std::time::Duration;

use weir_rules::Now;

use super::{KnownState, TokenTransfers};
use crate::lease::INCIDENT_TTL;
use crate::table::RowRef;
use crate::table::tokens::TokenShortfall;

/// The time in which the last counts of peers arrive, also with packet loss.
const AUDIT_DELAY: Duration = Duration::from_secs(1);
/// A lost share affects all clients, so a sample of the denials is enough.
const PENDING_DENIALS_MAX: usize = 1 << 10;

/// A denial that waits for its audit.
pub(super) struct PendingDenial {
    row: RowRef,
    hits: u64,
    due_at: Duration,
}

impl TokenTransfers {
    pub(super) fn schedule_denial_audit(&mut self, row: RowRef, hits: u64, now: Now) {
        if self.pending_denials.len() < PENDING_DENIALS_MAX {
            let due_at = now.monotonic + AUDIT_DELAY;
            self.pending_denials
                .push_back(PendingDenial { row, hits, due_at });
        }
    }

    /// Reports the rules of the denials that were early, and would be again. Call it on each tick.
    pub(crate) fn audit_denials(&mut self, context: KnownState<'_>, now: Now) {
        while let Some(denial) = self.pending_denials.pop_front_if(|it| it.due_at <= now.monotonic) {
            self.audit_denial(context, denial.row, denial.hits, now);
        }
    }

    fn audit_denial(&mut self, context: KnownState<'_>, row: RowRef, hits: u64, now: Now) {
        let (Some(view), Some(state), Some(transfers)) = (
            context.counters.view(row),
            context.rows.get(row),
            self.rows.get(&row),
        ) else {
            return;
        };
        let admitted = transfers.admitted_hits(view.own, state.counts.sum());
        if view.rights() >= hits || view.limit < Some(admitted.saturating_add(hits)) {
            return;
        }
        if transfers.are_peers_empty(context.origins.live().map(|(_, origin)| origin.id_hash())) {
            let until = now.wall.plus(INCIDENT_TTL).min(view.key.window.end);
            context
                .counters
                .allowance_shortfalls()
                .report(view.key.rule, until, now.wall);
        } else {
            // A peer has gained tokens since its reply. If it has spent them, this leads to another audit.
            self.record_demand(TokenShortfall { row, hits }, now);
            self.request_missing_tokens(context, row, now);
        }
    }
}
