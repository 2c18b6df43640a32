//! Finds the denials that a lost allowance has caused: no peer grants tokens, although the client has not used its limit.

use std::time::Duration;

use weir_rules::Now;

use super::{KnownState, TokenTransfers};
use crate::lease::INCIDENT_TTL;
use crate::table::RowRef;
use crate::table::tokens::TokenShortfall;

/// The delay from a denial to its audit. It lets the last counts of peers arrive, even with packet loss.
const AUDIT_DELAY: Duration = Duration::from_secs(1);
/// A lost share affects all clients, so a sample of the denials is enough.
const PENDING_DENIALS_MAX: usize = 1 << 10;
/// With the backoff, this many token requests outlast the default `bounded.wait`.
pub(super) const UNANSWERED_REQUESTS_TO_AUDIT: u8 = 4;
/// This is more token requests than a single denial causes, so that a short interruption is not reported.
const UNANSWERED_REQUESTS_TO_REPORT: u8 = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DenialCause {
    PeersEmpty,
    /// The peers that may have tokens count as live, but do not answer.
    PeersSilent,
}

/// A denial that waits for its audit.
pub(super) struct PendingDenial {
    row: RowRef,
    hits: u64,
    cause: DenialCause,
    due_at: Duration,
}

impl TokenTransfers {
    pub(super) fn schedule_denial_audit(&mut self, row: RowRef, hits: u64, cause: DenialCause, now: Now) {
        let pending = &mut self.pending_denials;
        let is_repeated = || cause == DenialCause::PeersSilent && pending.iter().any(|it| it.row == row);
        if pending.len() < PENDING_DENIALS_MAX && !is_repeated() {
            let due_at = now.monotonic + AUDIT_DELAY;
            pending.push_back(PendingDenial {
                row,
                hits,
                cause,
                due_at,
            });
        }
    }

    /// Audits the denials that are due. Reports a rule if its client is still below the limit, and yet no peer grants tokens.
    /// Call it on each tick.
    pub(crate) fn audit_denials(&mut self, context: KnownState<'_>, now: Now) {
        while let Some(denial) = self.pending_denials.pop_front_if(|it| it.due_at <= now.monotonic) {
            self.audit_denial(context, &denial, now);
        }
    }

    fn audit_denial(&mut self, context: KnownState<'_>, denial: &PendingDenial, now: Now) {
        let &PendingDenial { row, hits, cause, .. } = denial;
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
        let live = context.origins.live().map(|(_, origin)| origin.id_hash());
        let is_confirmed = match transfers.unanswered_requests(live) {
            Some(unanswered) => unanswered >= UNANSWERED_REQUESTS_TO_REPORT,
            // The counts of peers that have only just replied may be missing.
            None => cause == DenialCause::PeersEmpty,
        };
        if is_confirmed {
            let until = now.wall.plus(INCIDENT_TTL).min(view.key.window.end);
            context
                .counters
                .allowance_shortfalls()
                .report(view.key.rule, until, now.wall);
        } else {
            // A peer may have tokens by now. If it grants none, this leads to another audit.
            self.record_demand(TokenShortfall { row, hits }, now);
            self.request_missing_tokens(context, row, now);
        }
    }
}
