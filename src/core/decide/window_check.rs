//! One window asked for one charge: the steps that a decision is made of.

use smallvec::SmallVec;
use weir_rules::{KeyHash, Limit, Overflow, RowKey, SyncMode, UnixMillis, Window};

use super::decision::{Charge, WindowState};
use super::rules::window::WindowEntry;
use crate::clients::ClientId;
use crate::counters::Counters;
use crate::lease::window::participants::Lead;
use crate::table::capacity_loss::CapacityLoss;
use crate::table::sliding::{self, Usage};
use crate::table::storage::slot::{Ask, Counts, OWN_MAX, Offer, Taking};
use crate::table::{Refusal, RowRef};

/// Times that a group may be closed under a decision whose clock is behind before it starts over.
const TURNS_MAX: u32 = 16;

/// One window to be asked for one charge.
#[derive(Clone, Copy)]
pub(crate) struct Step<'a> {
    pub(crate) entry: &'a WindowEntry,
    pub(crate) charge: &'a Charge,
    /// Whether leases apply.
    pub(crate) lead: Lead,
}

/// By what one step is decided.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms {
    pub(crate) limit: u64,
    pub(crate) mode: SyncMode,
    /// What may be counted in the window itself: the limit, plus refunds, less the weight of the previous window.
    pub(crate) room: u64,
}

/// Why the terms of a step are needed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Read,
    Count,
}

pub(crate) type Steps<'a> = SmallVec<[Step<'a>; 8]>;
/// What is reserved for each of the steps, in their order.
pub(crate) type Held = SmallVec<[Hold; 8]>;

/// Where the hits of one step are reserved.
pub(crate) struct Hold {
    /// `None` where they pass uncounted.
    pub(crate) slot: Option<u32>,
    pub(crate) window: Window,
    pub(crate) terms: Terms,
}

pub(crate) enum Answer {
    Taken {
        slot: u32,
        counts: Counts,
        window: Window,
        /// By what it was decided.
        terms: Terms,
        created: bool,
    },
    /// There is no room to count, and that is to stop nobody: see [`Overflow`].
    Uncounted {
        window: Window,
        terms: Terms,
    },
    Refused {
        window: Window,
        terms: Terms,
        created: bool,
        /// The limit is known to be reached. Otherwise there are no rights, the lease is used up, or there is no
        /// room to count in.
        is_reached: bool,
    },
    Contended,
}

/// Where a reservation ended.
#[derive(Clone, Copy)]
pub(crate) enum Stop {
    Full(usize),
    Contended(usize),
}

impl Answer {
    /// This answer, of a row that was made for the question before this one.
    fn or_created(mut self, before: bool) -> Self {
        if let Self::Taken { created, .. } | Self::Refused { created, .. } = &mut self {
            *created |= before;
        }
        self
    }
}

impl Step<'_> {
    /// Begins to fetch what [`Step::offer`] reads first.
    #[inline]
    pub(crate) fn prefetch(&self, counters: &Counters, now: UnixMillis) {
        if let Some((_, salt)) = self.entry.window_at(now) {
            // Where to look first; a client that was reset is elsewhere.
            counters.prefetch(self.charge.key.0 ^ salt);
        }
    }

    /// Asks the window for room. What has no rights is decided by the fallback of a replica without a share, if
    /// there is one.
    #[inline(always)]
    pub(crate) fn offer(&self, counters: &Counters, taking: Taking, now: UnixMillis) -> Answer {
        let answer = self.offer_by(counters, taking, now, None);
        match answer {
            Answer::Refused {
                terms,
                window,
                created,
                ..
            } if terms.mode == SyncMode::Bounded => match self.fallback(counters, window) {
                Some(mode) => {
                    // Rows of a bounded window have no leases.
                    let lead = Lead::FREE;
                    Self { lead, ..*self }
                        .offer_by(counters, taking, now, Some(mode))
                        .or_created(created)
                }
                None => answer,
            },
            _ => answer,
        }
    }

    /// Asks the window for room, by its own mode unless another is given.
    #[inline(always)]
    fn offer_by(
        &self,
        counters: &Counters,
        taking: Taking,
        now: UnixMillis,
        mode: Option<SyncMode>,
    ) -> Answer {
        if let Some((window, salt)) = self.entry.window_at(now) {
            let terms = self.terms_for(Purpose::Count, counters, window, mode, now);
            let ask = self.ask(counters, (window, salt), terms);
            if let Some((slot, offer)) = counters.offer_existing(&ask, taking) {
                return self.answer(slot, offer, (window, terms), false);
            }
        }
        self.offer_new(counters, taking, now, mode)
    }

    /// [`Step::offer_by`] where the row or even its group may have to be made.
    #[cold]
    fn offer_new(
        &self,
        counters: &Counters,
        taking: Taking,
        now: UnixMillis,
        mode: Option<SyncMode>,
    ) -> Answer {
        for _ in 0..TURNS_MAX {
            let group = self.entry.group_at(counters, now);
            let Some(group) = group.as_ref() else {
                return self.without_room(counters, self.entry.period.window_at(now), mode, now);
            };
            let terms = self.terms_for(Purpose::Count, counters, group.window, mode, now);
            let ask = self.ask(counters, (group.window, group.salt()), terms);
            return match counters.offer(group, &ask, taking, now) {
                Ok((row, offer)) => self.answer(row.slot, offer, (group.window, terms), row.created),
                // Only groups of ended windows are closed: this clock is behind. `group_at` turns again.
                Err(Refusal::GroupClosed) => continue,
                Err(Refusal::Full) => self.without_room(counters, group.window, mode, now),
            };
        }
        Answer::Contended
    }

    fn without_room(
        &self,
        counters: &Counters,
        window: Window,
        mode: Option<SyncMode>,
        now: UnixMillis,
    ) -> Answer {
        let terms = self.terms(counters, window, mode, now);
        let refused = Answer::Refused {
            window,
            terms,
            created: false,
            is_reached: false,
        };
        if terms.mode != SyncMode::Bounded {
            return refused;
        }
        counters.note_overflow();
        match self.entry.failing.overflow {
            Overflow::Deny => refused,
            Overflow::Allow => Answer::Uncounted { window, terms },
        }
    }

    /// The mode that decides in place of bounded in `window`: none once this replica has a share of it.
    #[cold]
    pub(crate) fn fallback(&self, counters: &Counters, window: Window) -> Option<SyncMode> {
        let mode = self.entry.failing.without_share.fallback();
        mode.filter(|_| !counters.is_decided(window.start))
    }

    #[inline]
    pub(crate) fn terms(
        &self,
        counters: &Counters,
        window: Window,
        mode: Option<SyncMode>,
        now: UnixMillis,
    ) -> Terms {
        self.terms_for(Purpose::Read, counters, window, mode, now)
    }

    #[inline]
    fn terms_for(
        &self,
        purpose: Purpose,
        counters: &Counters,
        window: Window,
        mode: Option<SyncMode>,
        now: UnixMillis,
    ) -> Terms {
        let policy = self.entry.schedule.at(window.start);
        let mode = mode.unwrap_or(policy.mode);
        let terms = Terms {
            limit: policy.limit,
            mode,
            room: policy.limit,
        };
        if self.entry.adjusts {
            self.adjusted(terms, purpose, counters, window, now)
        } else {
            terms
        }
    }

    /// Applies the limit of the key, refunds and the previous window to the `terms` of the rule.
    #[inline(never)]
    fn adjusted(
        &self,
        mut terms: Terms,
        purpose: Purpose,
        counters: &Counters,
        window: Window,
        now: UnixMillis,
    ) -> Terms {
        let row = self.entry.refunds.then(|| self.row_key(counters, window));
        if self.entry.varies {
            terms.limit = self.client_limit(terms, counters, now).unwrap_or(terms.limit);
            if purpose == Purpose::Count {
                counters.note_limit(&self.row_key(counters, window), terms.limit, now);
            }
        } else if !self.entry.holds {
            terms.limit = row
                .and_then(|row| counters.stated_limit(&row))
                .unwrap_or(terms.limit);
        }
        let available = terms
            .limit
            .saturating_sub(self.carried(terms, counters, window, now));
        terms.room = row.map_or(available, |row| counters.room(&row, available));
        if let Some(row) = row.filter(|_| terms.room == OWN_MAX) {
            terms.room = self.room_after_saturation(counters, &row, available, now);
        }
        terms
    }

    /// Returns the runtime limit of the client. Bounded mode has allocated its tokens by the rule's limit.
    fn client_limit(&self, terms: Terms, counters: &Counters, now: UnixMillis) -> Option<u64> {
        let family = self
            .entry
            .client_limits
            .filter(|_| terms.mode != SyncMode::Bounded)?;
        let client = ClientId::new(family, self.charge.key);
        counters
            .client_store()
            .window_limit(client, self.entry.period, now)
    }

    /// Returns the room of a `row` whose refunds and limit add up to the largest count. Holds move to a new row.
    #[cold]
    fn room_after_saturation(
        &self,
        counters: &Counters,
        row: &RowKey,
        available: u64,
        now: UnixMillis,
    ) -> u64 {
        if self.entry.holds
            && available <= Limit::MAX
            && counters.end_generation(row, self.client_key(counters, row.window), now)
        {
            return counters.room(&self.row_key(counters, row.window), available);
        }
        if counters.counts_of(row).total() + u64::from(self.charge.hits.get()) > OWN_MAX {
            counters.losses().add(CapacityLoss::CountSaturated, 1);
        }
        OWN_MAX
    }

    /// Returns the hits of the previous window that still count at `now`.
    pub(crate) fn carried(&self, terms: Terms, counters: &Counters, window: Window, now: UnixMillis) -> u64 {
        if !self.entry.slides {
            return 0;
        }
        let request = sliding::Request {
            limit: terms.limit,
            cost: self.charge.hits.get().into(),
        };
        sliding::carried(self.previous(counters, window, terms.mode), request, window, now)
    }

    /// Returns the row that it counts in during `window`.
    pub(crate) fn row_key(&self, counters: &Counters, window: Window) -> RowKey {
        RowKey {
            rule: self.entry.counted_id(),
            window,
            key: self.key(counters, window),
        }
    }

    #[inline]
    fn ask(&self, counters: &Counters, (window, salt): (Window, u128), terms: Terms) -> Ask {
        Ask {
            fingerprint: self.key(counters, window).0 ^ salt,
            hits: self.charge.hits,
            limit: terms.room,
            mode: terms.mode,
            lead: self.lead,
        }
    }

    /// What is known to be counted of the client in the window before `window`: nothing once it was reset in this one.
    #[inline(never)]
    pub(crate) fn previous(&self, counters: &Counters, window: Window, mode: SyncMode) -> Usage {
        let entry = self.entry;
        if counters.resets(entry.id, window, self.charge.key) > 0 {
            return Usage::default();
        }
        let key = self.client_key(counters, entry.period.window_before(window));
        entry.previous(counters, window, key, mode)
    }

    /// Records the time of a hit that was counted in `slot`, if the window slides or has holds.
    #[inline]
    pub(crate) fn note_hit(&self, counters: &Counters, slot: u32, window: Window, now: UnixMillis) {
        if self.entry.adjusts {
            counters.note_hit(slot, window, now);
        }
    }

    /// Returns the row that it counts in at `now`, creating it if necessary.
    pub(crate) fn row(&self, counters: &Counters, now: UnixMillis) -> Option<RowRef> {
        let group = self.entry.group_at(counters, now);
        let group = group.as_ref()?;
        if self.entry.varies {
            // The gossip thread reads the client's limit from the row.
            self.terms_for(Purpose::Count, counters, group.window, None, now);
        }
        counters.row_for(group, group.fingerprint(self.key(counters, group.window)), now)
    }

    /// Returns the key of the row that it counts in during `window`.
    #[inline]
    pub(crate) fn key(&self, counters: &Counters, window: Window) -> KeyHash {
        let key = self.client_key(counters, window);
        if !self.entry.holds {
            return key;
        }
        let rule = self.entry.counted_id();
        counters.toggle_generation(&RowKey { rule, window, key })
    }

    /// Returns the key of the limit's own row in `window`.
    #[inline]
    pub(crate) fn client_key(&self, counters: &Counters, window: Window) -> KeyHash {
        counters.present_key(self.entry.id, window, self.charge.key)
    }

    #[inline]
    pub(crate) fn state(&self, window: Window, limit: u64, remaining: u64, now: UnixMillis) -> WindowState {
        WindowState {
            rule: self.charge.rule,
            period: self.entry.period,
            window,
            limit,
            remaining,
            reset_seconds: seconds_until(window.end, now),
        }
    }

    /// What is shown of a window that this request alone is known to count in.
    pub(crate) fn uncounted(&self, window: Window, terms: Terms, now: UnixMillis) -> WindowState {
        let remaining = terms
            .room
            .min(terms.limit)
            .saturating_sub(self.charge.hits.get().into());
        self.state(window, terms.limit, remaining, now)
    }

    /// Whether hits on top of `counts` would pass the limit, as far as is known.
    #[inline]
    pub(crate) fn passes_limit(&self, counts: Counts, terms: Terms) -> bool {
        counts.total().saturating_add(self.charge.hits.get().into()) > terms.room
    }

    #[inline]
    fn answer(&self, slot: u32, offer: Offer, (window, terms): (Window, Terms), created: bool) -> Answer {
        match offer {
            Offer::Taken(counts) => Answer::Taken {
                slot,
                counts,
                window,
                terms,
                created,
            },
            Offer::Refused(counts) => Answer::Refused {
                window,
                terms,
                created,
                is_reached: terms.mode != SyncMode::Bounded || self.passes_limit(counts, terms),
            },
            Offer::Ahead => Answer::Refused {
                window,
                terms,
                created,
                is_reached: false,
            },
            Offer::Contended | Offer::Gone => Answer::Contended,
        }
    }
}

impl Terms {
    /// What is left beside `counts`.
    #[inline]
    pub(crate) fn remaining(self, counts: Counts) -> u64 {
        self.room.saturating_sub(counts.total())
    }

    /// The counts that the limit applies to.
    pub(crate) fn seen(self, counts: Counts) -> Counts {
        match self.mode {
            SyncMode::Local => Counts { peers: 0, ..counts },
            SyncMode::Gossip => counts.with_reported(),
            SyncMode::Bounded => counts,
        }
    }
}

/// Whole seconds from `now` until then, at least 1.
#[inline]
pub(crate) fn seconds_until(then: UnixMillis, now: UnixMillis) -> u64 {
    then.0.saturating_sub(now.0).div_ceil(1000).max(1)
}
