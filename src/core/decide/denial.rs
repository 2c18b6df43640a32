//! What a denied request is told: which window stopped it and why, what is left of the others, when it fits again, and
//! which rows were only short of rights.

use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{SyncMode, UnixMillis, Window};

use super::decision::{Decision, DenialReason, Due, Outcome, WindowState};
use super::window_check::{Step, Stop, Terms, seconds_until};
use crate::counters::Counters;
use crate::table::RowRef;
use crate::table::sliding::{self, Counted, Usage};
use crate::table::storage::slot::Counts;
use crate::table::tokens::Short;

/// The `Retry-After` of a request that was denied while hits remain: they are reserved for requests in flight, or other
/// nodes hold the tokens.
const TRANSIENT_RETRY: Duration = Duration::from_secs(1);

/// Whether a step stops the request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Fits,
    /// For want of rights alone.
    Short(Short),
    Stops(DenialReason),
}

/// The step that stops a request for the longest.
struct Denier {
    at: usize,
    until: UnixMillis,
    reason: DenialReason,
}

/// A denial by the step that `stop` names, and by every other one whose window has no room either. Those
/// show nothing left; the others show what is unconsumed.
#[cold]
pub(crate) fn denial(
    steps: &[Step<'_>],
    counters: &Counters,
    stop: Stop,
    created: bool,
    now: UnixMillis,
) -> Decision {
    let (Stop::Full(stopping) | Stop::Contended(stopping)) = stop;
    let mut denier = Denier {
        at: stopping,
        until: UnixMillis(0),
        reason: DenialReason::Limit,
    };
    let mut windows: SmallVec<[WindowState; 4]> = SmallVec::new();
    let mut short = SmallVec::new();
    let mut rights_help = true;
    let mut unleased = None;
    for (at, step) in steps.iter().enumerate() {
        let look = Look::at(step, counters, now);
        let mut state = look.state(now);
        let reason = match look.verdict(counters, (at == stopping).then_some(stop)) {
            Verdict::Fits => None,
            Verdict::Short(row) if look.is_leased => {
                short.push(row);
                let reason = look.reason_of_full(counters);
                unleased = Some((look.fits_at(counters, reason, now), reason));
                None
            }
            Verdict::Short(row) => {
                short.push(row);
                Some(look.reason_of_short(counters))
            }
            Verdict::Stops(reason) => {
                rights_help = false;
                // Without a share of the window nothing is known of it, and all of it counts as used.
                let is_unknown = reason == DenialReason::Limit
                    && look.terms.mode == SyncMode::Bounded
                    && !counters.is_decided(look.window.start);
                Some(if is_unknown { DenialReason::NoShare } else { reason })
            }
        };
        if let Some(reason) = reason {
            let until = look.fits_at(counters, reason, now);
            (state.remaining, state.reset_seconds) = (0, seconds_until(until, now));
            if denier.until < until {
                denier = Denier { at, until, reason };
            }
        }
        windows.push(state);
    }
    // A window that lacks only a lease is not full. It is named only if no other window denies the request.
    if let Some((until, reason)) = unleased.filter(|_| denier.until == UnixMillis(0)) {
        denier.reason = reason;
        (windows[stopping].remaining, windows[stopping].reset_seconds) = (0, seconds_until(until, now));
    }
    if !rights_help {
        short.clear();
    } else if steps.len() > 1 && !short.is_empty() {
        add_leased_rows(steps, counters, now, &mut short);
    }
    Decision {
        outcome: Outcome::Denied { window: denier.at },
        windows,
        due: Due::No,
        created,
        short,
        reason: denier.reason,
    }
}

/// Adds the other rows in gossip mode to those that a request waits for, so that one round trip obtains all its leases.
fn add_leased_rows(
    steps: &[Step<'_>],
    counters: &Counters,
    now: UnixMillis,
    short: &mut SmallVec<[Short; 1]>,
) {
    let is_leased = |step: &&Step<'_>| {
        let start = step.entry.period.window_at(now).start;
        !step.lead.is_free() && step.entry.schedule.at(start).mode == SyncMode::Gossip
    };
    for step in steps.iter().filter(is_leased) {
        if let Some(row) = step.row(counters, now)
            && short.iter().all(|short| short.row != row)
        {
            let hits = step.charge.hits.get().into();
            short.push(Short { row, hits });
        }
    }
    // The same order whichever row was short, so that a request keeps its place in the queues.
    short.sort_unstable_by_key(|short| short.row);
}

/// Returns the state of the window of `step`, and the reason if its hits do not fit. Counts nothing.
pub(crate) fn glance(
    step: &Step<'_>,
    counters: &Counters,
    now: UnixMillis,
) -> (WindowState, Option<DenialReason>) {
    let look = Look::at(step, counters, now);
    let reason = step
        .passes_limit(look.counts, look.terms)
        .then(|| look.reason_of_full(counters));
    let mut state = look.state(now);
    if let Some(reason) = reason {
        let until = look.fits_at(counters, reason, now);
        (state.remaining, state.reset_seconds) = (0, seconds_until(until, now));
    }
    (state, reason)
}

/// Returns the row of `step` with the unused hits of its lease, if leases apply to it.
pub(crate) fn unused_lease(step: &Step<'_>, counters: &Counters, now: UnixMillis) -> Option<(Short, u64)> {
    let row = step.row(counters, now)?;
    Look::at(step, counters, now).unused_lease(row)
}

/// Returns when the window of `step` has room again, if settled hits fill it.
pub(crate) fn fits_at(step: &Step<'_>, counters: &Counters, now: UnixMillis) -> Option<UnixMillis> {
    let look = Look::at(step, counters, now);
    let is_full =
        step.passes_limit(look.counts, look.terms) && look.reason_of_full(counters) == DenialReason::Limit;
    is_full.then(|| look.fits_at(counters, DenialReason::Limit, now))
}

/// The window of one step, looked at without counting in it.
struct Look<'a> {
    step: &'a Step<'a>,
    window: Window,
    terms: Terms,
    row: Option<RowRef>,
    /// Leases apply.
    is_leased: bool,
    counts: Counts,
    now: UnixMillis,
}

impl<'a> Look<'a> {
    fn at(step: &'a Step<'a>, counters: &Counters, now: UnixMillis) -> Self {
        let group = step.entry.group_at(counters, now);
        let (window, row, counts) = match group.as_ref() {
            None => (step.entry.period.window_at(now), None, Counts::default()),
            Some(group) => {
                let key = step.key(counters, group.window);
                let (row, counts) = counters.peek(group, group.fingerprint(key));
                (group.window, row, counts)
            }
        };
        let mut terms = step.terms(counters, window, None, now);
        let is_leased = terms.mode == SyncMode::Gossip && !step.lead.is_free();
        if terms.mode == SyncMode::Bounded {
            terms.mode = step.fallback(counters, window).unwrap_or(terms.mode);
        }
        Self {
            step,
            window,
            terms,
            row,
            is_leased,
            counts: terms.seen(counts),
            now,
        }
    }

    fn unused_lease(&self, row: RowRef) -> Option<(Short, u64)> {
        let ceiling = self.counts.ceiling(self.terms.room, self.step.lead.of());
        let hits = self.step.charge.hits.get().into();
        self.is_leased
            .then(|| (Short { row, hits }, ceiling.saturating_sub(self.counts.own)))
    }

    /// The state of the window for a request that it does not stop.
    fn state(&self, now: UnixMillis) -> WindowState {
        let remaining = self.terms.remaining(self.counts);
        self.step.state(self.window, self.terms.limit, remaining, now)
    }

    /// `stop` is how this step stopped the request, if it did. It did so on what it saw then: rights that
    /// came since do not undo a denial, but asking once more will find them.
    fn verdict(&self, counters: &Counters, stop: Option<Stop>) -> Verdict {
        if self.step.passes_limit(self.counts, self.terms) {
            return Verdict::Stops(self.reason_of_full(counters));
        }
        let hits = u64::from(self.step.charge.hits.get());
        let was_refused = matches!(stop, Some(Stop::Full(_)));
        match (self.row, stop) {
            (Some(row), _)
                if self.terms.mode == SyncMode::Bounded && (hits > self.counts.rights() || was_refused) =>
            {
                Verdict::Short(Short { row, hits })
            }
            // The limit has room, but the lease has none.
            (Some(row), _) if was_refused && self.is_leased => Verdict::Short(Short { row, hits }),
            (None, Some(Stop::Full(_))) => Verdict::Stops(DenialReason::Overflow),
            (_, Some(Stop::Contended(_))) => Verdict::Stops(DenialReason::InFlight),
            // It was full, and what was found full has changed since.
            (Some(_), Some(Stop::Full(_))) => Verdict::Stops(self.reason_of_full(counters)),
            (_, None) => Verdict::Fits,
        }
    }

    /// Returns why a window without room denies: by hits that count, or by holds that may yet be refunded.
    fn reason_of_full(&self, counters: &Counters) -> DenialReason {
        if self.waits_for_earlier_holds(counters) {
            return DenialReason::InFlight;
        }
        if !self.step.entry.holds {
            return DenialReason::Limit;
        }
        let (key, hits) = (
            self.step.row_key(counters, self.window),
            u64::from(self.step.charge.hits.get()),
        );
        if counters.refunded(&key) + hits <= self.terms.room {
            DenialReason::InFlight
        } else {
            DenialReason::Limit
        }
    }

    /// Returns whether the request would fit without the holds of the previous generation and of this one.
    fn waits_for_earlier_holds(&self, counters: &Counters) -> bool {
        let row = self
            .step
            .entry
            .holds
            .then(|| self.step.row_key(counters, self.window));
        row.is_some_and(|row| {
            let earlier = counters.earlier_holds(&row);
            let carried = self.step.carried(self.terms, counters, self.window, self.now);
            let spent = counters.settled(&row).saturating_sub(earlier) + carried;
            earlier > 0 && spent + u64::from(self.step.charge.hits.get()) <= self.terms.limit
        })
    }

    fn reason_of_short(&self, counters: &Counters) -> DenialReason {
        let has_share = counters.is_decided(self.window.start);
        if has_share || self.step.entry.failing.without_share.fallback().is_some() {
            DenialReason::NoRights
        } else {
            DenialReason::NoShare
        }
    }

    /// When a request that this step stops would fit, if nobody else counts until then.
    fn fits_at(&self, counters: &Counters, reason: DenialReason, now: UnixMillis) -> UnixMillis {
        let Self {
            step, window, terms, ..
        } = *self;
        match reason {
            DenialReason::InFlight | DenialReason::NoRights => now.plus(TRANSIENT_RETRY).min(window.end),
            DenialReason::Limit if step.entry.slides => {
                let counted = Counted {
                    previous: step.previous(counters, window, terms.mode),
                    current: Usage {
                        hits: counters.net(&step.row_key(counters, window), self.counts.total()),
                        last_hit: self.row.map_or(0, |row| counters.last_hit(row, window)),
                    },
                };
                let next = step.entry.period.window_at(window.end);
                sliding::fits_at(terms.limit, step.charge.hits.get().into(), counted, window, next)
            }
            _ => window.end,
        }
    }
}
