//! The counter table: fixed-size and lock-free, shared by request threads and the gossip thread.
//!
//! It holds every count of this node. Memory is bounded by the capacity, a key has at most one row, and no thread waits
//! for a lock. [`Counters`] is the interface. In reading order:
//!
//! - `storage`: the memory layout, and the atomic admission rule of one row.
//! - `rows`: lookup, creation and eviction.
//! - `view`, `capacity_loss`: read-only views, and the events in which a full table costs accuracy.
//! - `schedule`, `policies`: the limit and mode of each window.
//! - `sliding`: the weight of the previous window.
//! - `companions`, `resets`, `hold_generations`, `register`: rows for refunds, resets, holds, bans and bucket levels.
//! - `lease_state`, `tokens`: the amount that a row may spend in gossip mode and in bounded mode.

pub(crate) mod capacity_loss;
mod companions;
mod hold_generations;
pub(crate) mod lease_state;
mod policies;
pub(crate) mod register;
mod rows;
pub(crate) mod schedule;
pub(crate) mod sliding;
pub(crate) mod storage;
#[cfg(test)]
mod tests;
pub(crate) mod tokens;
mod view;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use self::companions::CompanionUse;
use self::policies::Policies;
use self::rows::{Made, Newborn, Reading, Rows};
use super::clients::ClientStore;
use crate::bounded::share_source::Shares;
use crate::decide::WaitingRoom;
use crate::lease::peers::heartbeat::Pulse;
use crate::lease::pool::Pools;
use crate::lease::window::participants::Lead;
use lease_state::LeaseTerms;
use schedule::{Role, Schedule};
use sliding::Usage;
use tokens::{FirstShare, Rights};
use weir_rules::{Companion, Hits, KeyHash, Limit, RowKey, RuleId, SyncMode, UnixMillis, Window};

pub(super) use self::rows::{Backoff, Located, Refusal};
pub use self::view::{CounterStats, RowRef, RowView, TableFull};
pub use capacity_loss::{CapacityLoss, CapacityLosses};
pub use schedule::Policy;
pub(super) use storage::group::{Claim, Group};
pub(super) use storage::slot::{Ask, Counts, LAST_HIT_MAX, Offer, Taking};
pub use tokens::Short;

/// The table of rows.
pub struct Counters {
    rows: Rows,
    policies: Policies,
    rights: Rights,
    /// The time, as it was last told: rules change without one.
    told: AtomicU64,
    pulse: Pulse,
    /// Whether rows of local mode are replicated, too.
    audits_local: AtomicBool,
    lease_terms: LeaseTerms,
    overflowed: AtomicU64,
    companions: CompanionUse,
    pools: Pools,
    client_store: Box<ClientStore>,
}

/// Times that a row may vanish under a thread that looks for it before the thread gives up.
const ATTEMPTS_MAX: u32 = 64;
/// Rows are forgotten by replication when peers can no longer speak of them; where it does not (in local
/// mode, or without peers), by a sweep this long after their window ended.
const SWEEP_GRACE: Duration = Duration::from_secs(10);
/// Slots swept for each new window: some 10 µs, and the whole of a million rows in 512 windows.
const SWEEP_SLOTS: u32 = 4096;

/// The resolution, in milliseconds, in which a slot stores the time of the last hit in `window`.
fn last_hit_unit(window: Window) -> u64 {
    let length = window.end.0.saturating_sub(window.start.0);
    length.div_ceil(LAST_HIT_MAX).max(1)
}

impl Counters {
    /// A table of `rows` rows, at least 64 so that one decision's rows never crowd each other out.
    pub(super) fn new(rows: u32) -> Self {
        let rights = Rights::default();
        Self {
            rows: Rows::new(rows, Arc::clone(rights.waiting())),
            policies: Policies::default(),
            rights,
            told: AtomicU64::new(0),
            pulse: Pulse::default(),
            audits_local: AtomicBool::new(false),
            lease_terms: LeaseTerms::default(),
            overflowed: AtomicU64::new(0),
            companions: CompanionUse::default(),
            pools: Pools::new(rows),
            client_store: Box::new(ClientStore::new(rows)),
        }
    }

    // What decisions ask, in their order. They come from any number of threads at once.

    /// What the client of `key` counts under in `window` of `rule`: another key once it was reset.
    #[inline]
    #[must_use]
    pub fn present_key(&self, rule: RuleId, window: Window, key: KeyHash) -> KeyHash {
        if self.rows.resets().may_concern(key) {
            self.look_up_key(rule, window, key)
        } else {
            key
        }
    }

    #[cold]
    fn look_up_key(&self, rule: RuleId, window: Window, key: KeyHash) -> KeyHash {
        // Rights to it were dealt out once, by its first key; a node may hear of that late.
        let policy = self.policies.of(rule, window);
        if policy.is_some_and(|policy| policy.mode == SyncMode::Bounded) {
            return key;
        }
        key.after_resets(self.resets(rule, window, key))
    }

    /// Begins to fetch what a look for the row of `fingerprint` reads first. A decision over several rows
    /// calls it for all of them, so that it waits for memory once and not once a row.
    #[inline]
    pub(super) fn prefetch(&self, fingerprint: u128) {
        self.rows.prefetch(fingerprint);
    }

    /// Offers hits to the row of `ask`; `None` when there is none.
    #[inline(always)]
    pub(super) fn offer_existing(&self, ask: &Ask, taking: Taking) -> Option<(u32, Offer)> {
        self.rows.offer(ask, taking)
    }

    /// Offers hits to the row of `ask` in `group`, made if need be.
    #[inline]
    pub(super) fn offer(
        &self,
        group: &Group,
        ask: &Ask,
        taking: Taking,
        now: UnixMillis,
    ) -> Result<(Located, Offer), Refusal> {
        for _ in 0..ATTEMPTS_MAX {
            let located = self.locate_or_insert(group, ask.fingerprint, now)?;
            let offer = self.rows.slot(located.slot).offer(ask, taking);
            if offer != Offer::Gone {
                return Ok((located, offer));
            }
        }
        Err(Refusal::Full)
    }

    /// Returns the row of `fingerprint` in `group`, creating it if necessary.
    pub(super) fn row_for(&self, group: &Group, fingerprint: u128, now: UnixMillis) -> Option<RowRef> {
        let located = self.locate_or_insert(group, fingerprint, now).ok()?;
        self.rows.reference_at(located.slot, fingerprint)
    }

    /// Counts what [`Taking::Reserve`] reserved in `slot`.
    #[inline]
    pub(super) fn commit(&self, slot: u32, hits: Hits) -> Counts {
        self.rows.slot(slot).commit(hits)
    }

    /// Gives back what [`Taking::Reserve`] reserved in `slot`.
    #[inline]
    pub(super) fn release(&self, slot: u32, hits: Hits) {
        self.rows.slot(slot).release(hits);
    }

    /// Hands `slot` to replication.
    #[inline]
    pub(super) fn mark_changed(&self, slot: u32) {
        self.rows.mark_changed(slot);
    }

    /// The row of `fingerprint` and its counts, or the counts it would start with, without rights.
    pub(super) fn peek(&self, group: &Group, fingerprint: u128) -> (Option<RowRef>, Counts) {
        match self.rows.find_with_counts(fingerprint) {
            Some((row, counts)) => (Some(row), counts),
            None => (None, group.inherited(fingerprint)),
        }
    }

    /// All that is known to be counted for `key` in `group`. A key whose row was evicted counts as much as a new row
    /// would: it may be denied a little early, never late.
    pub(super) fn counted(&self, group: &Group, key: KeyHash, mode: SyncMode) -> Usage {
        let (row, counts) = self.peek(group, group.fingerprint(key));
        let (rule, window) = (group.rule, group.window);
        let hits = if mode == SyncMode::Local {
            counts.own
        } else {
            counts.total()
        };
        Usage {
            hits: hits.saturating_sub(self.refunded(&RowKey { rule, window, key })),
            last_hit: row.map_or(0, |row| self.last_hit(row, group.window)),
        }
    }

    /// Notes that a request under a bounded rule found no room to count in.
    pub(super) fn note_overflow(&self) {
        self.overflowed.fetch_add(1, Relaxed);
    }

    // Groups and rows, as they are made.

    /// The group of (rule, window), if there is one.
    pub(super) fn find_group(&self, rule: RuleId, window: Window) -> Option<Arc<Group>> {
        self.rows.groups().find(rule, window)
    }

    /// The group of (rule, window), made if need be; a new window pays for forgetting old ones. `None`
    /// at the bound of groups.
    pub(super) fn group(
        &self,
        rule: RuleId,
        window: Window,
        claim: Claim,
        now: UnixMillis,
    ) -> Option<Arc<Group>> {
        let groups = self.rows.groups();
        if let Some(group) = groups.find(rule, window) {
            return Some(group);
        }
        // A change that follows at once still finds that this window had begun.
        self.note_time(now);
        match rule.companion_kind() {
            Some(Companion::Ban) => self.ban_classes().note(window),
            Some(Companion::Level) => self.level_classes().note(window),
            Some(Companion::Generation) => {
                self.companions.generations_until.fetch_max(window.end.0, Relaxed);
            }
            _ => {}
        }
        let window = (window, self.until(rule, window));
        let group = if claim == Claim::Peer {
            groups.find_or_insert(rule, window, claim, now)
        } else {
            self.sweep_ended(now.minus(SWEEP_GRACE), SWEEP_SLOTS);
            groups.find_or_insert(rule, window, claim, now).or_else(|| {
                // Room for what is counted now goes before what may be counted in again.
                self.rows.keep_ended(None);
                self.sweep_ended(now, u32::MAX);
                groups.purge_all(now);
                groups.find_or_insert(rule, window, claim, now)
            })
        };
        if group.is_none() {
            self.losses().add(CapacityLoss::WindowRefused, 1);
        }
        group
    }

    /// The live row of `fingerprint` in `group`, made if need be. `now` says which windows have ended.
    #[inline]
    fn locate_or_insert(
        &self,
        group: &Group,
        fingerprint: u128,
        now: UnixMillis,
    ) -> Result<Located, Refusal> {
        match self.rows.locate(fingerprint) {
            Some((slot, _)) => Ok(Located { slot, created: false }),
            None => self.insert(group, fingerprint, now),
        }
    }

    #[cold]
    fn insert(&self, group: &Group, fingerprint: u128, now: UnixMillis) -> Result<Located, Refusal> {
        Ok(match self.rows.make(group, fingerprint, now)? {
            Made::Found(slot) => Located { slot, created: false },
            Made::New(newborn) => Located {
                slot: self.bring_to_life(newborn).slot,
                created: true,
            },
        })
    }

    /// Brings a row to life with the rights that it begins with.
    fn bring_to_life(&self, newborn: Newborn<'_>) -> RowRef {
        let round = self.rights.round();
        let (group, key) = (newborn.group, newborn.key);
        let share = self.first_share(group, key);
        let row = newborn.live(share.map(|share| share.hits));
        let Some(share) = share else { return row };
        if !share.is_decided {
            self.rights.note_undecided(row, group.window.start);
        }
        // `reassess` begins a round and then reads the rows, by list or all of them; this made and listed the
        // row and reads the round. One of the two sees the other.
        if self.rights.round() != round {
            let again = self.first_share(group, key).map_or(0, |share| share.hits);
            self.raise_and_wake(row, share.hits, again);
        }
        row
    }

    /// The share of a row that no entry of the index stands for; `None` when its window is not bounded.
    fn first_share(&self, group: &Group, key: KeyHash) -> Option<FirstShare> {
        let policy = self.policies.of(group.rule, group.window)?;
        group.set_local(policy.mode == SyncMode::Local);
        if policy.mode != SyncMode::Bounded {
            return None;
        }
        Some(if self.rows.may_have_rights(group) {
            self.rights.first_share(policy.limit, key, group.window)
        } else {
            FirstShare::NOTHING
        })
    }

    // What replication does with rows. It calls from one thread at a time, and blocks no request thread.

    /// The next row whose own count changed since it was last taken; each changed row is handed out once.
    pub fn take_changed(&self) -> Option<RowRef> {
        self.rows.take_changed()
    }

    /// Hands out every live row with unpublished hits once more through [`Counters::take_changed`]: after
    /// the mode changed.
    pub fn mark_all_changed(&self) {
        self.rows.mark_all_changed();
    }

    /// A snapshot of `row`, or `None` once it is gone.
    #[must_use]
    pub fn view(&self, row: RowRef) -> Option<RowView> {
        let Reading { group, key, counts } = self.rows.read(row)?;
        let policy = self.policies.of(group.rule, group.window);
        let key = RowKey {
            rule: group.rule,
            window: group.window,
            key,
        };
        Some(RowView {
            key,
            until: group.until(),
            own: counts.own,
            peers: u64::try_from(counts.peers).unwrap_or(0),
            outstanding: u64::try_from(-counts.peers).unwrap_or(0),
            published: counts.published,
            limit: policy.map(|policy| self.stated_limit(&key).unwrap_or(policy.limit)),
            mode: policy.map(|policy| policy.mode),
            replicated: policy.is_none_or(|policy| policy.mode != SyncMode::Local)
                || self.audits_local()
                || self.is_reported(group.rule),
            bounded: policy.is_some_and(|policy| policy.mode == SyncMode::Bounded),
            allowance: if policy.is_some_and(|policy| policy.mode == SyncMode::Bounded) {
                counts.allowance
            } else {
                0
            },
        })
    }

    /// The window of `row`: cheaper than [`Counters::view`].
    #[must_use]
    pub fn window_of(&self, row: RowRef) -> Option<Window> {
        self.rows.group_of(row).map(|group| group.window)
    }

    /// The live row of `key`.
    #[must_use]
    pub fn find(&self, key: &RowKey) -> Option<RowRef> {
        let group = self.find_group(key.rule, key.window)?;
        self.rows.find(group.fingerprint(key.key))
    }

    /// Begins to fetch what a look for the rows of `keys` reads first, so that whoever looks for all of them
    /// waits for memory once and not once a row.
    pub fn prefetch_rows<'a>(&self, keys: impl Iterator<Item = &'a RowKey>) {
        let mut last: Option<(RuleId, Window, Option<Arc<Group>>)> = None;
        for key in keys {
            let known = last
                .take()
                .filter(|(rule, window, _)| *rule == key.rule && *window == key.window);
            let (.., group) = last.insert(
                known.unwrap_or_else(|| (key.rule, key.window, self.find_group(key.rule, key.window))),
            );
            if let Some(group) = group {
                self.prefetch(group.fingerprint(key.key));
            }
        }
    }

    /// Returns the live row of `key`, creating it if necessary. In a full table that evicts another row.
    ///
    /// # Errors
    /// [`TableFull`] when there is no room; nothing changed.
    pub fn find_or_insert(&self, key: &RowKey, now: UnixMillis) -> Result<RowRef, TableFull> {
        for _ in 0..ATTEMPTS_MAX {
            let group = self
                .group(key.rule, key.window, Claim::Peer, now)
                .ok_or(TableFull)?;
            let fingerprint = group.fingerprint(key.key);
            match self.locate_or_insert(&group, fingerprint, now) {
                Ok(located) => {
                    // Evicted and let again in between: look once more.
                    if let Some(row) = self.rows.reference_at(located.slot, fingerprint) {
                        return Ok(row);
                    }
                }
                Err(Refusal::GroupClosed) => {}
                Err(Refusal::Full) => return Err(TableFull),
            }
        }
        Err(TableFull)
    }

    /// Stores the sum of the peers' rows, which decisions add to the own count. Never lowers it.
    pub fn store_peers(&self, row: RowRef, sum: u64) {
        if let Some(slot) = self.rows.slot_of(row) {
            slot.raise_peers(row.epoch, sum);
        }
    }

    /// Adds `hits` to the sum of the peers' rows, on top of the count that `row` inherited.
    pub(crate) fn add_peers(&self, row: RowRef, hits: u64) {
        if let Some(slot) = self.rows.slot_of(row) {
            slot.add_peers(row.epoch, hits);
        }
    }

    /// Records that peers have been told of `own` hits. Never lowers it.
    pub fn store_published(&self, row: RowRef, own: u64) {
        if let Some(slot) = self.rows.slot_of(row) {
            slot.raise_published(row.epoch, own);
        }
    }

    /// Lets `row` count at least `own` hits of this node: what it counted in a former life, and told nobody.
    pub fn restore_own(&self, row: RowRef, own: u64) {
        if let Some(slot) = self.rows.slot_of(row) {
            slot.raise_own(row.epoch, own);
            self.mark_changed(row.slot);
        }
    }

    /// Frees the row: its window has ended, with grace. A row that a decision is just counting in stays. In
    /// bounded mode, no row of a window that ended by then is given rights any more.
    pub fn forget(&self, row: RowRef) {
        self.rows.forget(row);
    }

    /// Keeps rows of the windows that ended within `ends`, and of no others that are over: the wall clock passed over
    /// them, and may be set back.
    pub fn keep_ended(&self, ends: Option<Window>) {
        self.rows.keep_ended(ends);
    }

    /// Whether the rows of a window that ended at `end` are kept: see [`Counters::keep_ended`].
    #[must_use]
    pub fn keeps_ended(&self, end: UnixMillis) -> bool {
        self.rows.keeps_ended(end)
    }

    /// Frees the row of a window that has not begun: it was counted while the wall clock was ahead. One that may have
    /// rights stays, since its window would have none when it comes. Returns whether it is gone.
    pub fn forget_early(&self, row: RowRef) -> bool {
        let may_go = self.rows.group_of(row).is_some_and(|group| !group.is_bounded());
        if may_go {
            self.rows.forget(row);
        }
        may_go
    }

    /// Up to when the counts of peers are known.
    #[inline]
    #[must_use]
    pub fn pulse(&self) -> &Pulse {
        &self.pulse
    }

    /// Forgets rows among the next `slots_max` slots whose windows ended by `ended_before`. Returns
    /// how many. For a caller that comes back regularly; each call goes on where the last one stopped.
    pub fn sweep_ended(&self, ended_before: UnixMillis, slots_max: u32) -> u32 {
        self.rows.sweep_ended(ended_before, slots_max)
    }

    /// Shows every live row to `visit`, in no particular order. Rows made meanwhile may be missing.
    pub fn for_each_live(&self, visit: impl FnMut(RowRef, RowView)) {
        let _ = self.for_live_in(0, u32::MAX, visit);
    }

    /// Shows the live rows in `slots` slots from `from` on, and returns where to go on; `None` at the end of the
    /// table.
    pub fn for_live_in(&self, from: u32, slots: u32, mut visit: impl FnMut(RowRef, RowView)) -> Option<u32> {
        self.rows.for_live_in(from, slots, |row| {
            if let Some(view) = self.view(row) {
                visit(row, view);
            }
        })
    }

    // Windows that slide: the one before still counts.

    /// When the rows of a window cease to matter: with it, or under a rule whose windows slide, with the next one.
    #[must_use]
    pub fn until(&self, rule: RuleId, window: Window) -> UnixMillis {
        self.policies.until(rule, window)
    }

    /// The row of the same key in the window before, if there is one and the rule's windows slide.
    #[must_use]
    pub fn find_previous(&self, key: &RowKey) -> Option<RowRef> {
        let window = self.policies.window_before(key.rule, key.window)?;
        self.find(&RowKey { window, ..*key })
    }

    /// All that is known to count against the limit of a row at `now`: where windows slide, the one before weighs on it.
    #[must_use]
    pub fn weight(&self, view: &RowView, now: UnixMillis) -> u64 {
        let total = view.own.saturating_add(view.peers);
        let total = self.net(&view.key, total);
        if !view.slides() {
            return total;
        }
        total.saturating_add(self.carried(&view.key, now))
    }

    /// Hits of the window before that still count at `now` in the one of `key`: see `sliding`.
    #[must_use]
    pub fn carried(&self, key: &RowKey, now: UnixMillis) -> u64 {
        self.carried_for(key, 1, now)
    }

    /// [`Counters::carried`] for a request of this `cost`.
    pub(crate) fn carried_for(&self, key: &RowKey, cost: u64, now: UnixMillis) -> u64 {
        let Some(window) = self.policies.window_before(key.rule, key.window) else {
            return 0;
        };
        let stated = self.stated_limit(key);
        let key = &self.parent(key).unwrap_or(*key);
        let policy = self.policies.of(key.rule, window);
        let mode = policy.map_or(SyncMode::default(), |policy| policy.mode);
        let group = self.find_group(key.rule, window);
        let client = self.present_key(key.rule, window, key.key);
        let previous = group.map_or_else(Usage::default, |group| self.counted(&group, client, mode));
        let usual = || Some(self.policies.of(key.rule, key.window)?.limit);
        let limit = stated.or_else(usual).unwrap_or(0);
        sliding::carried(previous, sliding::Request { limit, cost }, key.window, now)
    }

    /// Records that the row in `slot`, of the sliding `window`, counted a hit at `now`.
    pub(crate) fn note_hit(&self, slot: u32, window: Window, now: UnixMillis) {
        let elapsed = now.min(window.end).0.saturating_sub(window.start.0);
        self.rows
            .slot(slot)
            .raise_last_hit(elapsed / last_hit_unit(window));
    }

    /// Returns the milliseconds from the start of `window` to the last known hit of `row`, rounded down.
    pub(super) fn last_hit(&self, row: RowRef, window: Window) -> u64 {
        self.rows
            .slot_of(row)
            .map_or(0, |slot| slot.last_hit() * last_hit_unit(window))
    }

    // Rights of bounded rows, as the roster and peers give them and requests want them.

    /// Says from now on what shares rows begin with: none, until this is called. Rows that exist are told
    /// by [`Counters::reassess`].
    pub fn set_shares(&self, shares: Box<dyn Shares>) {
        self.rights.set_shares(shares);
    }

    /// Whether this replica has a share of windows that start at `start`.
    pub(super) fn is_decided(&self, start: UnixMillis) -> bool {
        self.rights.is_decided(start)
    }

    /// Raises the rows that were made before this replica had a share of the windows that start at `start`, to
    /// what `allowance` says of each, and wakes who waits for them. Called after [`Shares`] began to answer for
    /// these windows. No row is missed: one that is being made asks [`Shares`] once more.
    pub fn reassess(&self, start: UnixMillis, mut allowance: impl FnMut(RowRef, &RowView) -> u64) {
        // A row that this misses was listed after the round began, and its maker asks again.
        self.rights.begin_round();
        let mut raise = |row: RowRef, view: &RowView| {
            if view.bounded && view.key.window.start == start {
                self.raise_and_wake(row, view.allowance, allowance(row, view));
            }
        };
        for row in self.rights.take_undecided() {
            let Some(view) = self.view(row) else { continue };
            raise(row, &view);
            // Those of a window that began before, and was not decided, may be so for its whole length: they are
            // looked for if it is, and take no room from others until then.
            if view.key.window.start > start {
                self.rights.note_undecided(row, view.key.window.start);
            } else if view.key.window.start < start {
                self.rights.note_unlisted(view.key.window.start);
            }
        }
        if !self.rights.lists_all(start) {
            self.for_each_live(|row, view| raise(row, &view));
        }
    }

    /// Raises every bounded row to what `allowance` says of it, and wakes who waits for it.
    #[deprecated(note = "shares rise for the windows of one start: `reassess` tells their rows")]
    pub fn reassess_all(&self, mut allowance: impl FnMut(RowRef, &RowView) -> u64) {
        self.rights.begin_round();
        self.for_each_live(|row, view| {
            if view.bounded {
                self.raise_and_wake(row, view.allowance, allowance(row, &view));
            }
        });
    }

    /// As [`Counters::raise_allowance`], from `before`, and wakes who waits for what was gained.
    pub fn raise_and_wake(&self, row: RowRef, before: u64, to: u64) {
        let gained = to.saturating_sub(before);
        if gained > 0 {
            self.raise_allowance(row, to);
            self.waiting().rights_came(row, gained);
        }
    }

    /// Raises what `row` may consume to `to`: its share and all grants it received. Never lowers it, and does
    /// nothing to a row of a window that is over.
    pub fn raise_allowance(&self, row: RowRef, to: u64) {
        self.rows.raise_allowance(row, to);
    }

    /// Gives away up to `want` of the rights left to `row`, and returns how many: `None` once it is gone. They
    /// are consumed here and now, and the row is handed out by [`Counters::take_changed`]; the grant may be
    /// sent at any later time, or be lost, and the limit still holds.
    pub fn take_rights(&self, row: RowRef, want: u64) -> Option<u64> {
        let given = self.rows.slot_of(row)?.give(row.epoch, want)?;
        if given > 0 {
            self.mark_changed(row.slot);
        }
        Some(given)
    }

    /// Takes `hits` off the rights of `row`, whether it has so many left or not: others spent them before it had any.
    pub fn consume(&self, row: RowRef, hits: u64) {
        if let Some(slot) = self.rows.slot_of(row) {
            slot.consume(row.epoch, hits);
            self.mark_changed(row.slot);
        }
    }

    /// Stores what a bounded row shows as its peers' hits: what they are known to have spent, less the rights
    /// that this replica gave away, at least 0. Unlike [`Counters::store_peers`] it may lower it, since rights
    /// that were given away are not spent yet.
    pub fn replace_peers(&self, row: RowRef, sum: u64) {
        self.replace_peers_less(row, sum, 0);
    }

    /// [`Counters::replace_peers`] with the two apart: what the peers are known to have `spent`, and what this
    /// replica has `given` away. More may have been given than was spent; the difference is what
    /// [`RowView::outstanding`] shows, and decisions know that it is not used up.
    pub fn replace_peers_less(&self, row: RowRef, spent: u64, given: u64) {
        let most = |hits: u64| i64::try_from(hits).unwrap_or(i64::MAX);
        if let Some(slot) = self.rows.slot_of(row) {
            slot.replace_peers(row.epoch, most(spent) - most(given));
        }
    }

    /// Puts `short` in the list of wanted rows; false when that is full.
    pub(super) fn want(&self, short: Short) -> bool {
        self.rights.want(short)
    }

    /// The next row that a request found [`Short`]; several requests may have.
    pub fn take_wanted(&self) -> Option<Short> {
        // Each is looked at once, so rows that are gone hold up nobody for long.
        let mut wanted = std::iter::from_fn(|| self.rights.take_wanted());
        wanted.find(|short| self.rows.slot_of(short.row).is_some())
    }

    /// Where requests wait for rights of rows.
    #[must_use]
    pub fn waiting(&self) -> &Arc<WaitingRoom> {
        self.rights.waiting()
    }

    /// Returns the token buckets and concurrency limits.
    pub(crate) fn pools(&self) -> &Pools {
        &self.pools
    }

    pub(crate) fn client_store(&self) -> &ClientStore {
        &self.client_store
    }

    // Resets: see `decide/resets.rs` for what they are.

    /// How often the client of `key` is known to have been reset in `window` of `rule`.
    #[must_use]
    pub fn resets(&self, rule: RuleId, window: Window, key: KeyHash) -> u64 {
        if !self.rows.resets().may_concern(key) {
            return 0;
        }
        let row = self.find(&rule.resets_of(key, window));
        row.and_then(|row| self.view(row)).map_or(0, |view| view.total())
    }

    /// Resets in force: one for each client and window.
    #[must_use]
    pub fn live_resets(&self) -> u32 {
        self.rows.resets().live()
    }

    /// Counts one more reset in each of `rows`.
    ///
    /// # Errors
    /// [`TableFull`] when there is no room for those that do not exist yet.
    pub(super) fn count_resets(&self, rows: &[RowKey], now: UnixMillis) -> Result<(), TableFull> {
        let new = rows.iter().filter(|row| self.find(row).is_none()).count();
        if !self.rows.resets().has_room_for(new) {
            return Err(TableFull);
        }
        rows.iter().try_for_each(|row| self.count_reset(row, now))
    }

    fn count_reset(&self, row: &RowKey, now: UnixMillis) -> Result<(), TableFull> {
        let group = self.group(row.rule, row.window, Claim::Request, now);
        let group = group.ok_or(TableFull)?;
        let ask = Ask {
            fingerprint: group.fingerprint(row.key),
            hits: Hits::ONE,
            limit: Limit::MAX,
            mode: SyncMode::Local,
            lead: Lead::FREE,
        };
        match self.offer(&group, &ask, Taking::Count, now) {
            Ok((located, Offer::Taken(_))) => {
                self.mark_changed(located.slot);
                Ok(())
            }
            _ => Err(TableFull),
        }
    }

    // What the rules say, and who judges by it.

    /// Puts `next` in force. Called by one thread at a time.
    pub(super) fn set_schedules(&self, next: HashMap<RuleId, Schedule>) {
        let has_refunds = next
            .values()
            .any(|schedule| matches!(schedule.role, Role::Refundable | Role::Settled));
        self.companions.has_refunds.store(has_refunds, Relaxed);
        let has_reports = next.values().any(|schedule| schedule.reported.is_some());
        self.policies.replace(next, self.last_told());
        if has_reports {
            // A report that is enabled during a window covers that window.
            self.rows.groups().for_each(|group| {
                if group.rule == RuleId::RESETS || self.is_reported(group.rule) {
                    group.keep_until(self.until(group.rule, group.window));
                }
            });
        }
    }

    /// Returns whether a current rule has counters with this ID.
    pub(crate) fn has_rule(&self, rule: RuleId) -> bool {
        self.policies.is(rule, |_| true)
    }

    /// Tells the time. Changes count as made when it was last told, so whoever judges windows tells it all the time.
    pub fn note_time(&self, now: UnixMillis) {
        self.told.store(now.0, Relaxed);
    }

    /// Returns the time of the last [`Counters::note_time`].
    pub(super) fn last_told(&self) -> UnixMillis {
        UnixMillis(self.told.load(Relaxed))
    }

    /// What `window` of `rule` was decided by; where that changed meanwhile, the highest limit and the loosest mode that
    /// it had. `None` when this node has no such rule.
    #[must_use]
    pub fn decided_by(&self, rule: RuleId, window: Window) -> Option<Policy> {
        self.policies.decided_by(rule, window)
    }

    /// Has rows of local mode replicated, so that what all nodes admitted is known. No decision goes by it.
    pub fn audit_local(&self) {
        self.audits_local.store(true, Relaxed);
    }

    #[inline]
    pub(super) fn audits_local(&self) -> bool {
        self.audits_local.load(Relaxed)
    }

    // Totals, for metrics.

    /// Most rows the table holds.
    #[must_use]
    pub fn capacity(&self) -> u32 {
        self.rows.capacity()
    }

    /// Rows that live now.
    #[must_use]
    pub fn live_rows(&self) -> u32 {
        self.rows.live()
    }

    /// Returns how often the level of a token bucket was dropped for lack of room, so that the bucket may have refilled early.
    #[must_use]
    pub fn bucket_levels_dropped(&self) -> u64 {
        self.rows.levels_evicted() + self.pools().levels_dropped()
    }

    /// Returns how often a bound of this node has cost accuracy.
    #[doc(hidden)]
    #[must_use]
    pub fn losses(&self) -> &CapacityLosses {
        self.rows.losses()
    }

    /// Totals for metrics.
    #[must_use]
    pub fn stats(&self) -> CounterStats {
        CounterStats {
            live: self.live_rows(),
            groups: self.rows.groups().len(),
            evicted: self.rows.evicted(),
            refused: self.losses().total(CapacityLoss::CounterRefused),
            overflowed: self.overflowed.load(Relaxed),
        }
    }
}
