//! The replication state machine: what happens goes in, what to send comes out.
//!
//! Its parts own their state and know nothing of each other's; here stands who is told of what, and in which order.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crdts::{CmRDT, Dot, GCounter};
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use rand::{Rng, SeedableRng};

use crate::bounded::{Answer, Ask, Escrow, Logs, Outcome, ShareTable};
use crate::limit::{Counters, Now, RowKey, RowRef, RowView, UnixMillis};
use crate::replica::ReplicaId;

use super::audit::{Audit, AuditReading};
use super::catch_up::CatchUp;
use super::codec::{
    self, Body, COUNT_MAX, Confirmation, Delta, DeltaRow, Digest, FRAME_VERSION_CONFIRMATIONS, FrameError,
    Interval, Transfer, TransferKind, Version,
};
use super::compose::{Composed, Composer, Frames};
use super::config::ReplicationConfig;
use super::confirmations::Confirmations;
use super::digest::{self, Digests};
use super::held_log::{HeldLogs, Refusal, Room, Waiting};
use super::log::{LogEntry, OriginIndex};
use super::origin::{OWN, Origin, Origins};
use super::outbox::{Outbox, Transmit};
use super::restore::{self, Restored};
use super::row::{Merge, RowState};
use super::row_store::RowStore;
use super::status::{Claim, Kept, Parts, PeerStatus, ReplicationStats};
use super::time_watch::{TimeNotice, TimeWatch};
use super::transfer::{self, Known, TransferStats, Transfers};
use super::unsent::{Stakes, Unsent, Urgency};

/// Most changed rows taken in at once, so that frames from peers are not kept waiting.
const CHANGES_MAX: usize = 1 << 14;

/// Most ended rows looked at in one go, for the same reason.
const SWEEP_MAX: usize = 1 << 12;

/// Requests taken in one go that wanted rights: as many as the list holds.
const WANTED_MAX: usize = 1 << 12;

/// Frames that answer one digest at most; the last says that there is more.
const ANSWER_MAX: usize = 32;

/// While leaving, peers are asked this often how far they hold our log.
const LEAVE_TICK: Duration = Duration::from_millis(20);

/// The replication state machine of one node.
pub struct Replication {
    config: ReplicationConfig,
    /// The table that requests count in.
    counters: Arc<Counters>,
    /// Who counts.
    origins: Origins,
    /// Who counted how much of each row.
    rows: RowStore,
    /// Where rows stand in each replica's log, and what is missing there.
    logs: HeldLogs,
    /// Which rows leave when.
    unsent: Unsent,
    /// Frames that leave.
    outbox: Outbox,
    digests: Digests,
    catch_up: CatchUp,
    /// How rights to bounded rows move.
    transfers: Transfers,
    /// How far this node is ahead of its peers.
    confirmations: Confirmations,
    /// What is left to tell of a former life.
    restored: Restored,
    /// What windows that are over came to.
    audit: Audit,
    /// What the clocks say of this node.
    watch: TimeWatch,
    rng: SmallRng,
    next_tick: Duration,
    /// Something was left for the next call.
    backlog: bool,
    /// Rows may have changed that were not taken in yet.
    changes_left: bool,
    leaving: bool,
    stats: ReplicationStats,
}

impl Replication {
    /// A machine for replica `me` over `counters`. `seed` feeds its only randomness: when it ticks and whom
    /// it sends digests.
    #[must_use]
    pub fn new(me: ReplicaId, counters: Arc<Counters>, config: ReplicationConfig, seed: u64) -> Self {
        Self {
            rows: RowStore::default(),
            logs: HeldLogs::new(),
            unsent: Unsent::new(&config),
            outbox: Outbox::new(me.clone(), &config),
            digests: Digests::new(&me, &config),
            catch_up: CatchUp::default(),
            transfers: Transfers::new(),
            confirmations: Confirmations::default(),
            restored: Restored::default(),
            audit: Audit::default(),
            watch: TimeWatch::default(),
            rng: SmallRng::seed_from_u64(seed),
            next_tick: Duration::ZERO,
            backlog: false,
            changes_left: false,
            leaving: false,
            stats: ReplicationStats::default(),
            origins: Origins::new(me, &config, counters.capacity() as usize),
            counters,
            config,
        }
    }

    // What happens.

    /// Membership changed: these are the other live replicas now. Rows of replicas that vanish stay
    /// until their windows end.
    pub fn handle_membership(&mut self, live: &[(ReplicaId, SocketAddr)], now: Now) {
        let replicas = self.replicas();
        let turnover = self.origins.handle_membership(live, now.monotonic);
        for gone in turnover.gone {
            self.handle_death(gone);
        }
        self.catch_up
            .handle_membership(self.origins.has_peers(), now.monotonic);
        self.transfers.doubt(&self.origins, &turnover.fresh);
        self.greet(turnover.fresh, now);
        self.unsent.space_bursts(self.origins.crowd().max(1));
        self.origins.count_sharing(now.monotonic);
        if self.replicas() > replicas {
            // Each may hold back less now.
            self.rows.review_all();
            self.backlog = true;
        }
        let (transfers, known) = self.transfers_and_known();
        transfers.review_certainty(known, now);
        let (confirmations, known) = self.confirmations_and_known();
        confirmations.handle_membership(known, now);
        self.renew_lead();
        self.flush_transfers(now);
    }

    /// A frame arrived, already opened and so known to come from a holder of the cluster key.
    ///
    /// # Errors
    /// A frame that does not decode or breaks a bound changed nothing and names the reason.
    pub fn handle_datagram(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let handled = if codec::has_confirmations(frame) {
            self.handle_confirmations(frame, now)
        } else {
            self.handle_frame(frame, now)
        };
        if handled.is_err() {
            self.stats.frames_refused += 1;
            return handled;
        }
        self.stats.frames_received += 1;
        self.flush_due(now);
        self.flush_transfers(now);
        Ok(())
    }

    /// Whoever says it is believed: the frame was sealed under the cluster key.
    fn hear_from(
        &mut self,
        sender: &ReplicaId,
        sent_at: UnixMillis,
        now: Now,
    ) -> Result<Option<OriginIndex>, FrameError> {
        if sender == self.me() {
            return Err(FrameError::Bounds("sent by ourselves"));
        }
        Ok(self.origins.hear_from(sender, sent_at, now))
    }

    fn handle_frame(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let frame = codec::decode(frame)?;
        let sender = self.hear_from(&frame.sender, frame.sent_at, now)?;
        match frame.body {
            Body::Deltas(deltas) => {
                for delta in &deltas {
                    self.handle_delta(sender, delta, now);
                }
                self.catch_up.review(&self.origins, &self.logs, now.monotonic);
            }
            Body::Digest(digest) => self.handle_digest(&frame.sender, sender, &digest, now),
            Body::Transfers(transfers) => self.handle_transfers(sender, &transfers, now),
        }
        Ok(())
    }

    /// The thread that hears of peers has read its socket, to the last datagram if it `heard_all`: called in each of its
    /// turns, or never. Requests are decided by what is known from then on, unless this node stood still: then they wait
    /// until it has heard of a peer again. Returns what is worth a line in the log.
    pub fn handle_turn(&mut self, heard_all: bool, now: Now) -> Vec<TimeNotice> {
        let has_peers = self.origins.has_peers();
        let seen = (has_peers, heard_all, self.catch_up.is_done());
        let turn = self.watch.turn(seen, self.config.grace, now);
        if turn.asks_anew {
            self.catch_up = CatchUp::after_standstill(now.monotonic);
            self.next_tick = now.monotonic;
        }
        if let Some(ends) = turn.skipped {
            self.counters.keep_ended(ends);
        }
        match (turn.is_good, has_peers) {
            (true, true) => self.counters.pulse().beat(now.wall),
            (true, false) => self.counters.pulse().rest(),
            (false, _) => {}
        }
        turn.notices
    }

    /// Takes in what request threads counted since the last call, and sends what is due.
    pub fn handle_local_change(&mut self, now: Now) {
        self.take_changes(now);
        self.take_wanted(now);
        self.flush_due(now);
        self.flush_transfers(now);
    }

    /// [`Replication::poll_timeout`] has passed.
    pub fn handle_timeout(&mut self, now: Now) {
        self.take_changes(now);
        self.take_wanted(now);
        let (transfers, known) = self.transfers_and_known();
        transfers.retry(known, now);
        let (confirmations, known) = self.confirmations_and_known();
        confirmations.handle_timeout(known, now);
        self.flush_due(now);
        self.flush_transfers(now);
        self.ask_for_gaps(now);
        self.sweep(now);
        if now.monotonic >= self.next_tick {
            self.tick(now);
        }
    }

    /// Stops holding anything back and pushes all that is unsent: on leaving. From here on every timeout
    /// asks the peers how far they hold our log, until [`Replication::is_acknowledged`]. No rights are asked for or
    /// granted any more.
    pub fn handle_leave(&mut self, now: Now) {
        self.take_changes(now);
        self.leaving = true;
        self.unsent.handle_leave();
        self.transfers.handle_leave();
        self.tell_restored(now);
        let unsent: Vec<RowRef> = self.rows.all().collect();
        let everybody = Arc::clone(self.origins.everybody());
        self.release(unsent, &everybody, now);
        self.next_tick = now.monotonic;
    }

    // What to do.

    /// The next datagram to send, if any.
    pub fn poll_transmit(&mut self) -> Option<Transmit> {
        self.outbox.next()
    }

    /// When (on the monotonic clock) [`Replication::handle_timeout`] wants to be called: for the next
    /// tick, for due rows that the pacer holds, for a gap that was not filled, for rights that were asked for in
    /// vain, or for a backlog of ended rows.
    #[must_use]
    pub fn poll_timeout(&self) -> Duration {
        let sooner = [
            self.unsent.poll_timeout(),
            self.logs.poll_timeout(),
            self.backlog.then_some(Duration::ZERO),
            self.transfers.poll_timeout(),
            self.watch.poll_timeout(),
            self.confirmations.poll_timeout(),
        ];
        sooner.into_iter().flatten().fold(self.next_tick, Duration::min)
    }

    // What arrives: counts.

    /// Merges the rows of a delta, and claims its interval once all in front of it is held.
    fn handle_delta(&mut self, sender: Option<OriginIndex>, delta: &Delta, now: Now) {
        if delta.rows.is_empty() && self.origins.index_of(&delta.log).is_none() {
            // Nothing to hold, and no claim worth remembering about a replica that nothing is left of.
            return;
        }
        let Some(log) = self.origins.hear_of(&delta.log).filter(|log| *log != OWN) else {
            return;
        };
        let confirmed = self.logs.of(log).held();
        let (has_room, given_up) = self.logs.of_mut(log).make_room(delta, self.counters.capacity());
        for waiting in given_up {
            self.hold_loose(log, waiting);
        }
        self.counters.prefetch_rows(delta.rows.iter().map(|row| &row.key));
        let mut waiting = Vec::with_capacity(delta.rows.len());
        for row in &delta.rows {
            let Some(merged) = self.merge_row(sender, log, row, now) else {
                continue;
            };
            if has_room && row.version > confirmed {
                waiting.push((row.version, merged));
            } else if merged.raised {
                self.hold_loose(log, merged);
            }
        }
        if has_room {
            let held = self.logs.of_mut(log);
            held.claim(delta, waiting, &mut self.rows);
            held.compact(&self.rows, now.wall);
        }
        let owner_lives = self.origins.get(log).is_some_and(Origin::is_live);
        let can_ask = self.origins.are_few() && owner_lives && sender == Some(log);
        self.logs.watch_gap(log, can_ask, now.monotonic);
        // What found no room would only be sent again, at the speed of the network.
        if let Some(peer) = sender.filter(|_| delta.paused && has_room) {
            self.send_digest(peer, false, now);
        }
    }

    /// Merges one row into the table. `None` when nothing is held of it: refused, or its window is over.
    fn merge_row(
        &mut self,
        sender: Option<OriginIndex>,
        log: OriginIndex,
        row: &DeltaRow,
        now: Now,
    ) -> Option<Waiting> {
        let window = row.key.window;
        let ended_by = now.wall.minus(self.config.grace);
        if window.end <= ended_by {
            let until = self.counters.until(row.key.rule, window);
            if until <= ended_by && !self.counters.keeps_ended(until) {
                return None;
            }
        }
        if window.start > now.wall.plus(self.config.max_clock_skew) {
            self.refuse_row(sender, log, row, Refusal::Early, now);
            return None;
        }
        let subject = match &row.subject {
            Some(id) => self.origins.hear_of(id)?,
            None => log,
        };
        if subject == OWN {
            return None;
        }
        let Some(found) = self.find_or_make(subject, &row.key, now) else {
            let is_used_up = self.origins.has_used_up(subject);
            let why = if is_used_up { Refusal::Share } else { Refusal::Full };
            self.refuse_row(sender, log, row, why, now);
            return None;
        };
        let window_end = self.rows.get(found)?.window_end();
        let merge = self.merge_count(found, subject, row.count, now);
        let was_told = self.confirmations.note_logged(subject, found);
        let (transfers, known) = self.transfers_and_known();
        transfers.note_grants(known, found, subject, &row.grants);
        if merge != Merge::Known
            && known.origins.get(subject).is_some_and(|origin| !origin.is_live())
            && let Some(view) = known.counters.view(found)
        {
            transfers.charge_former(known, found, &view);
        }
        Some(Waiting {
            row: found,
            subject,
            window_end,
            raised: merge != Merge::Known || was_told,
        })
    }

    /// Takes in what `subject` counted of a row, and lets decisions see it.
    fn merge_count(&mut self, row: RowRef, subject: OriginIndex, count: u64, now: Now) -> Merge {
        let Some(state) = self.rows.get_mut(row) else {
            return Merge::Known;
        };
        let merge = state.merge(subject, count);
        self.origins.note_merge(subject, merge);
        self.restored.note_told(row, subject, count);
        if merge != Merge::Known {
            self.stats.rows_merged += 1;
            let (transfers, known) = self.transfers_and_known();
            transfers.show_peers(known, row);
            if let Some(view) = self.counters.view(row) {
                self.note_unsent(row, &view, now);
                self.release_previous(&view, now);
            }
        }
        merge
    }

    /// The row in the table, made if the replica on whose account it is made has not used up its share.
    fn find_or_make(&mut self, subject: OriginIndex, key: &RowKey, now: Now) -> Option<RowRef> {
        if let Some(found) = self.counters.find(key) {
            if self.rows.get(found).is_none() {
                self.settle_row(found, self.counters.until(key.rule, key.window), now.wall);
            }
            return Some(found);
        }
        if !self.origins.charge(subject) {
            return None;
        }
        let Ok(made) = self.counters.find_or_insert(key, now.wall) else {
            self.origins.uncharge(subject);
            return None;
        };
        self.settle_row(made, self.counters.until(key.rule, key.window), now.wall);
        match self.rows.get_mut(made) {
            Some(state) => state.set_created_by(subject),
            None => self.origins.uncharge(subject),
        }
        Some(made)
    }

    /// A row that found no place is counted against whoever sent it, and is a hole in the log it stands in.
    fn refuse_row(
        &mut self,
        sender: Option<OriginIndex>,
        log: OriginIndex,
        row: &DeltaRow,
        why: Refusal,
        now: Now,
    ) {
        self.stats.rows_refused += 1;
        if let Some(origin) = self.origins.get_mut(sender.unwrap_or(log)) {
            origin.note_refusal();
        }
        let until = self.counters.until(row.key.rule, row.key.window);
        if until > now.wall {
            self.logs.of_mut(log).refuse(row.version, until, why, now.wall);
        }
    }

    /// A count rose without a place in `log` to show for it: it is adopted when the log's owner dies, or when there
    /// are too many.
    fn hold_loose(&mut self, log: OriginIndex, waiting: Waiting) {
        if !self.logs.of_mut(log).hold_loose(waiting) {
            self.adopt(log);
        }
    }

    /// Takes over what nobody is told of under the name of a dead replica.
    fn adopt(&mut self, log: OriginIndex) {
        let untold = self.logs.of_mut(log).take_untold(&self.rows);
        self.unsent.adopt(untold);
    }

    /// Takes over the count that `subject`, which is dead, has in `row`, if that is still here.
    fn adopt_row(&mut self, row: RowRef, subject: OriginIndex) {
        let adopted = self.rows.get(row).map(|state| Waiting {
            row,
            subject,
            window_end: state.window_end(),
            raised: true,
        });
        self.unsent.adopt(adopted);
    }

    /// Membership says that a replica is gone. Its rows stay; those that no claim covers are put into our
    /// own log, since their owner will not repair them any more.
    fn handle_death(&mut self, index: OriginIndex) {
        self.logs.handle_death(index);
        self.adopt(index);
        for row in self.confirmations.take_told(index) {
            self.adopt_row(row, index);
        }
        if let Some(origin) = self.origins.get(index) {
            self.catch_up.handle_death(origin.id());
        }
    }

    // What arrives: digests, and what answers them.

    /// Sends the peer what it lacks, and asks for what it holds and we do not.
    fn handle_digest(&mut self, sender: &ReplicaId, peer: Option<OriginIndex>, digest: &Digest, now: Now) {
        self.catch_up.handle_digest(sender, digest);
        self.catch_up.review(&self.origins, &self.logs, now.monotonic);
        let live = |peer: &OriginIndex| self.origins.get(*peer).is_some_and(Origin::is_live);
        let Some(peer) = peer.filter(live) else {
            return;
        };
        let claimed = digest::claimed_of(digest, self.origins.me());
        if let Some(origin) = self.origins.get_mut(peer) {
            origin.acknowledge(claimed);
            origin.set_agreed(self.digests.is_own(digest).then_some(now.monotonic));
        }
        self.answer_digest(peer, digest, now);
        let mut entries = digest.entries.iter();
        let lacks =
            entries.any(|entry| digest::lacks(&entry.log, entry.confirmed, &self.origins, &self.logs));
        let is_told = self
            .origins
            .get(peer)
            .is_some_and(|origin| origin.has_fresh_digest(now.monotonic));
        if digest.wants_reply || lacks && !is_told {
            self.send_digest(peer, false, now);
        }
    }

    fn answer_digest(&mut self, peer: OriginIndex, digest: &Digest, now: Now) {
        let mut frames = Frames::new(self.outbox.room(), self.outbox.frame_version());
        let mut is_cut = false;
        for (log, gap) in digest::stretches_for(peer, digest, &self.origins, &self.logs) {
            let composed = self.compose(log, gap, ANSWER_MAX - frames.len(), now);
            // Of a dead replica's log that the peer holds nothing of, an empty beginning tells it nothing. Where it holds
            // something beyond, its claim waits for just that.
            let is_told = log == OWN
                || self
                    .origins
                    .get(log)
                    .is_some_and(|origin| origin.is_live() || digest::lists(digest, origin.id()));
            let is_news = |delta: &Delta| is_told || delta.interval.after > 0 || !delta.rows.is_empty();
            for composed in composed.into_iter().filter(|one| is_news(&one.delta)) {
                frames.push(composed);
            }
            if frames.len() >= ANSWER_MAX {
                is_cut = true;
                break;
            }
        }
        if let Some(address) = self.origins.get(peer).and_then(Origin::address) {
            self.outbox.send_repairs(frames.done(is_cut), address, now);
        }
    }

    /// Sends `peer` what we hold of every log, in as many pages as it takes.
    fn send_digest(&mut self, peer: OriginIndex, wants_reply: bool, now: Now) {
        let pages = self.digests.whole(&self.origins, &self.logs, wants_reply);
        self.send_pages(peer, &pages, now);
    }

    fn send_pages(&mut self, peer: OriginIndex, pages: &[Digest], now: Now) {
        if let Some(origin) = self.origins.get_mut(peer)
            && let Some(address) = origin.address()
        {
            origin.note_digest(now.monotonic);
            self.outbox.send_digest(pages, address, now);
        }
    }

    // What arrives: asks for rights, and answers.

    fn handle_transfers(&mut self, sender: Option<OriginIndex>, transfers: &[Transfer], now: Now) {
        let live = |sender: &OriginIndex| self.origins.get(*sender).is_some_and(Origin::is_live);
        let Some(sender) = sender.filter(live).filter(|_| self.transfers.are_open()) else {
            return;
        };
        for Transfer { key, kind } in transfers {
            match kind {
                TransferKind::Ask(ask) => {
                    let answer = self.answer_ask(sender, key, *ask, now);
                    self.transfers.tell(sender, *key, TransferKind::Answer(answer));
                }
                TransferKind::Answer(answer) => {
                    let (transfers, known) = self.transfers_and_known();
                    transfers.handle_answer(known, sender, key, *answer, now);
                }
            }
        }
    }

    fn answer_ask(&mut self, asker: OriginIndex, key: &RowKey, ask: Ask, now: Now) -> Answer {
        if key.window.start > now.wall {
            // The peer's clock is ahead. There will be something to give.
            return transfer::nothing(false);
        }
        if key.window.end <= now.wall {
            return transfer::nothing(true);
        }
        let Some(row) = self.find_or_make(asker, key, now) else {
            // No row, no rights: there is none to be had where the table is full.
            return transfer::nothing(true);
        };
        let (transfers, known) = self.transfers_and_known();
        transfers.handle_ask(known, asker, row, ask, now)
    }

    // What arrives: asks for confirmation, and answers.

    fn handle_confirmations(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let frame = codec::decode_confirmations(frame)?;
        let sender = self.hear_from(&frame.sender, frame.sent_at, now)?;
        let live = |sender: &OriginIndex| self.origins.get(*sender).is_some_and(Origin::is_live);
        let Some(sender) = sender.filter(live) else {
            return Ok(());
        };
        // Whoever asks is to hear of all that was counted here.
        self.take_changes(now);
        for confirmation in &frame.confirmations {
            self.handle_confirmation(sender, confirmation, now);
        }
        Ok(())
    }

    fn handle_confirmation(&mut self, sender: OriginIndex, confirmation: &Confirmation, now: Now) {
        let Confirmation { key, count, heard } = *confirmation;
        if key.window.start > now.wall.plus(self.config.max_clock_skew) {
            // What is not taken in is not confirmed either.
            return;
        }
        let is_over = self.counters.until(key.rule, key.window) <= now.wall;
        let row = if count == 0 || is_over {
            self.counters.find(&key)
        } else {
            self.find_or_make(sender, &key, now)
        };
        if let Some(row) = row
            && count > 0
            && self.merge_count(row, sender, count, now) != Merge::Known
        {
            self.confirmations.note_told(sender, row);
        }
        match (heard, row) {
            (None, _) => {
                let own = row
                    .and_then(|row| self.counters.view(row))
                    .map_or(0, |view| view.own);
                let answer = Confirmation {
                    key,
                    count: own.min(COUNT_MAX),
                    heard: Some(count),
                };
                self.confirmations.tell(sender, answer);
            }
            (Some(heard), Some(row)) => {
                let (confirmations, known) = self.confirmations_and_known();
                confirmations.handle_answer(known, sender, row, heard, now);
            }
            (Some(_), None) => {}
        }
    }

    /// Decisions go by how far this node may be ahead of those who live now.
    fn renew_lead(&mut self) {
        let (confirmations, known) = self.confirmations_and_known();
        let lead = confirmations.lead(known);
        self.counters.set_lead(lead);
    }

    // What was counted here.

    /// Takes in the rows that request threads changed.
    fn take_changes(&mut self, now: Now) {
        for _ in 0..CHANGES_MAX {
            let Some(row) = self.counters.take_changed() else {
                self.changes_left = false;
                return;
            };
            if let Some(view) = self.counters.view(row) {
                self.settle_row(row, view.until, now.wall);
                self.note_unsent(row, &view, now);
                self.release_previous(&view, now);
                if view.bounded {
                    let (transfers, known) = self.transfers_and_known();
                    transfers.look_ahead(known, row, &view, now);
                } else {
                    let (confirmations, known) = self.confirmations_and_known();
                    confirmations.look_ahead(known, row, &view, now);
                }
            }
        }
        self.changes_left = true;
        self.backlog = true;
    }

    /// Looks for the rights that requests found too few of, and for the confirmations that they wait for.
    fn take_wanted(&mut self, now: Now) {
        let mut rows = Vec::new();
        for _ in 0..WANTED_MAX {
            let Some(short) = self.counters.take_wanted() else {
                break;
            };
            let Some(view) = self.counters.view(short.row) else {
                continue;
            };
            self.settle_row(short.row, view.until, now.wall);
            if !view.bounded {
                let (confirmations, known) = self.confirmations_and_known();
                confirmations.want(known, short.row, now);
            } else if self.transfers.are_possible() {
                self.transfers.note_wanted(short, now);
                rows.push(short.row);
            }
        }
        self.backlog |= rows.len() == WANTED_MAX;
        rows.sort_unstable();
        rows.dedup();
        let (transfers, known) = self.transfers_and_known();
        for row in rows {
            transfers.look_for_wanted(known, row, now);
        }
    }

    /// Lists `row` for the push that its unsent hits call for.
    fn note_unsent(&mut self, row: RowRef, view: &RowView, now: Now) {
        if !view.replicated || view.own <= view.published {
            return;
        }
        let stakes = Stakes {
            total: self.counters.weight(view, now.wall),
            replicas: self.replicas(),
            has_peers: self.origins.has_peers(),
            has_granted: view.bounded && self.transfers.has_granted(row),
        };
        let urgency = self.unsent.urgency(view, stakes, now.wall);
        self.unsent.list(row, urgency, &mut self.rows);
    }

    /// What was held back of a window, since its client was far from the limit, is released once the next one brings
    /// that client half of the way there. Until then, no row of either can matter.
    fn release_previous(&mut self, view: &RowView, now: Now) {
        let Some(limit) = view.limit.filter(|_| view.slides()) else {
            return;
        };
        if self.counters.weight(view, now.wall) < limit / 2 {
            return;
        }
        let Some(row) = self.counters.find_previous(&view.key) else {
            return;
        };
        let previous = self.counters.view(row).filter(|previous| previous.replicated);
        if previous.is_some_and(|previous| previous.own > previous.published) {
            self.unsent.list(row, Urgency::Dirty, &mut self.rows);
        }
    }

    /// Makes `row` the tenant of its slot here, and accounts for the one it displaced.
    fn settle_row(&mut self, row: RowRef, window_end: UnixMillis, wall: UnixMillis) {
        if let Some(former) = self.rows.settle(row, window_end) {
            self.account_loss(former.row_in(row.slot), &former, wall);
        }
    }

    /// The table gave `row` away before its window ended.
    fn lose_row(&mut self, row: RowRef, wall: UnixMillis) {
        if let Some(former) = self.rows.remove(row) {
            self.account_loss(row, &former, wall);
        }
    }

    fn account_loss(&mut self, row: RowRef, former: &RowState, wall: UnixMillis) {
        self.transfers.drop_row(row);
        self.confirmations.drop_row(row);
        self.origins.note_removal(former);
        self.logs.note_loss(former, wall);
    }

    // What the clock says.

    /// Everything that happens once a tick.
    fn tick(&mut self, now: Now) {
        self.origins.count_sharing(now.monotonic);
        self.adopt_orphans(now);
        self.tell_restored(now);
        self.flush_dirty(now);
        self.catch_up
            .handle_tick(&self.origins, &self.logs, now.monotonic);
        self.exchange_digests(now);
        self.mend_holes(now);
        self.logs.settle_claims(&self.rows);
        let told_at = |owner| {
            let log = self.logs.of(owner);
            (!log.carries_rows()).then(|| log.last_delta())
        };
        for forgotten in self.origins.take_forgotten(now.monotonic, told_at) {
            self.logs.forget(forgotten);
        }
        self.transfers.forget_spent(&self.origins);
        let tick = if self.leaving {
            LEAVE_TICK
        } else {
            self.config.tick
        };
        // A tenth of jitter keeps nodes that started together from ticking together.
        let mut pause = tick.mul_f64(self.rng.random_range(0.95..1.05));
        if self.digests.rests(now.monotonic) {
            // In step with the rounds of membership, which began with this clock: one waking serves both.
            pause = tick - Duration::from_nanos_u128(now.monotonic.as_nanos() % tick.as_nanos().max(1));
        }
        self.next_tick = now.monotonic + pause;
    }

    /// Adopts what dead replicas left behind and no relay has gone on with for a while: late frames of
    /// theirs, or the beginning of a repair whose relay died as well.
    fn adopt_orphans(&mut self, now: Now) {
        let dead = self
            .origins
            .sorted()
            .filter(|(index, origin)| *index != OWN && !origin.is_live());
        let orphaned: Vec<_> = dead
            .map(|(index, _)| index)
            .filter(|index| self.logs.of(*index).is_orphaned(now.monotonic))
            .collect();
        for log in orphaned {
            self.adopt(log);
        }
    }

    /// Puts restored rows that nobody has told of into our own log: their replicas are gone, and this node may be the
    /// only one that remembers.
    fn tell_restored(&mut self, now: Now) {
        let is_caught_up = self.is_caught_up();
        for (row, subject) in self
            .restored
            .take_untold(is_caught_up, self.leaving, now.monotonic)
        {
            let is_live = self.origins.get(subject).is_none_or(Origin::is_live);
            if !is_live {
                self.adopt_row(row, subject);
            }
        }
    }

    /// Sends digests to a few peers: a part of what we hold at a time, and all of it while there is something to
    /// catch up with or to be acknowledged.
    fn exchange_digests(&mut self, now: Now) {
        let most = if self.leaving {
            usize::MAX
        } else {
            self.config.digest_fanout
        };
        let live = self.origins.live().map(|(index, _)| index);
        let mut peers: Vec<_> = if most == usize::MAX {
            live.collect()
        } else {
            live.choose_multiple(&mut self.rng, most)
        };
        // Who claimed what is lacking here is the first to ask, until it has given it or claims it no more.
        let teachers = self.catch_up.teachers();
        let teachers = teachers.filter_map(|peer| self.origins.index_of(peer));
        for (at, teacher) in teachers.take(peers.len()).enumerate() {
            if !peers.contains(&teacher) {
                peers[at] = teacher;
            }
        }
        if self.leaving || !self.is_caught_up() {
            for peer in peers {
                self.send_digest(peer, true, now);
            }
            return;
        }
        let pages = self.digests.next_part(&self.origins, &self.logs, now.monotonic);
        let is_needless = |peer| self.digests.is_needless(peer, now.monotonic);
        peers.retain(|peer| !self.origins.get(*peer).is_some_and(is_needless));
        for peer in peers {
            self.send_pages(peer, &pages, now);
        }
    }

    /// Sends digests to peers that have just appeared: to so few that a newcomer hears from a handful of
    /// nodes, and not from all of a large cluster at once. It asks by itself what nobody tells it.
    fn greet(&mut self, fresh: Vec<OriginIndex>, now: Now) {
        let few = self.config.digest_fanout.max(1);
        let others = self.origins.everybody().len() - fresh.len();
        let greets = others < few || self.rng.random_ratio(few as u32, others as u32);
        let chosen = fresh.into_iter().filter(|_| greets);
        for index in chosen.choose_multiple(&mut self.rng, few) {
            self.send_digest(index, true, now);
        }
    }

    /// Asks the owners of logs with a gap for what is missing in it.
    fn ask_for_gaps(&mut self, now: Now) {
        if self.logs.poll_timeout().is_none_or(|at| at > now.monotonic) {
            return;
        }
        let live: Vec<_> = self.origins.live().map(|(index, _)| index).collect();
        for owner in self.logs.take_gaps(&live, now.monotonic) {
            if let Some(origin) = self.origins.get(owner)
                && let Some(entry) = self.logs.of(owner).describe_gap(origin)
                && let Some(address) = origin.address()
            {
                self.outbox.send_digest(&[digest::of_one(entry)], address, now);
            }
        }
    }

    /// Has rows that were let go or refused sent again once there is room for them.
    fn mend_holes(&mut self, now: Now) {
        let room = Room {
            in_table: self.rows.known() < self.counters.capacity() as usize / 8 * 7,
            in_shares: !self.origins.is_crowded(),
        };
        let owners = self.origins.indices();
        let given_up = self
            .logs
            .mend_holes(&owners, room, &self.rows, &self.counters, now);
        for (log, waiting) in given_up {
            self.hold_loose(log, waiting);
        }
    }

    /// Releases what is left of ended windows and what may no longer be held back, and forgets rows whose
    /// grace is over.
    fn sweep(&mut self, now: Now) {
        let expired = now.wall.minus(self.config.grace);
        self.counters.note_time(now.wall);
        self.patrol(now.wall);
        let ended = self.rows.take_ended(now.wall, SWEEP_MAX);
        for row in ended.into_iter().chain(self.rows.take_review(SWEEP_MAX)) {
            if let Some(view) = self.counters.view(row) {
                self.note_unsent(row, &view, now);
            }
        }
        let counters = Arc::clone(&self.counters);
        let is_kept = |end| counters.keeps_ended(end);
        for row in self.rows.take_expired(expired, is_kept, SWEEP_MAX) {
            self.drop_row(row);
            if let Some(view) = self.counters.view(row)
                && let Some(policy) = self.counters.decided_by(view.key.rule, view.key.window)
            {
                self.audit.judge(&view, policy);
            }
            self.counters.forget(row);
        }
        self.let_go_early(now);
        self.backlog = self.rows.has_backlog(now.wall, expired, is_kept);
        if !self.backlog {
            self.audit.conclude(expired);
        }
    }

    /// `row` is of a window that concerns nobody: what is known of it goes without a word to the logs.
    fn drop_row(&mut self, row: RowRef) {
        if let Some(former) = self.rows.remove(row) {
            self.transfers.drop_row(row);
            self.confirmations.drop_row(row);
            self.origins.note_removal(&former);
        }
    }

    /// After the wall clock was set back: forgets rows of windows that have not begun, a part of the table at a time.
    fn let_go_early(&mut self, now: Now) {
        let Some(from) = self.watch.lets_go_from(now.monotonic) else {
            return;
        };
        let begun_by = now.wall.plus(self.config.max_clock_skew);
        let mut early = Vec::new();
        let next = self.counters.for_live_in(from, SWEEP_MAX as u32, |row, view| {
            if view.key.window.start > begun_by {
                early.push(row);
            }
        });
        for row in early {
            if self.counters.forget_early(row) {
                self.drop_row(row);
            }
        }
        self.watch.let_go_to(next);
    }

    /// Looks whether rows were evicted, a part of them at a time: their holes must be known before somebody
    /// claims across them, and their slots may stay vacant for long.
    fn patrol(&mut self, wall: UnixMillis) {
        self.rows.note_evictions(self.counters.stats().evicted);
        for row in self.rows.take_patrol(SWEEP_MAX) {
            if self.counters.view(row).is_none() {
                self.lose_row(row, wall);
            }
        }
    }

    // What leaves.

    /// Pushes what is due, as soon as the pacer lets it.
    fn flush_due(&mut self, now: Now) {
        if let Some(due) = self.unsent.take_due(now.monotonic) {
            self.stats.pushes_due += 1;
            let everybody = Arc::clone(self.origins.everybody());
            self.release(due, &everybody, now);
        }
    }

    /// Pushes everything that is unsent and not held back: what is due to every peer, the rest to so many
    /// of them that bulk stays cheap.
    fn flush_dirty(&mut self, now: Now) {
        let (due, dirty) = self.unsent.take_all();
        self.stats.pushes_tick += u64::from(!due.is_empty() || !dirty.is_empty());
        let everybody = Arc::clone(self.origins.everybody());
        self.release(due, &everybody, now);
        let nearest = Arc::clone(self.origins.nearest());
        self.release(dirty, &nearest, now);
    }

    /// Gives `rows` the next versions of our log and pushes them, together with what was adopted.
    fn release(&mut self, rows: Vec<RowRef>, to: &Arc<[SocketAddr]>, now: Now) {
        let after = self.logs.of(OWN).held();
        for row in rows {
            self.release_row(row, now.wall);
        }
        for waiting in self.unsent.take_adopted() {
            self.release_adopted(waiting);
        }
        let top = self.logs.of(OWN).held();
        if top > after {
            let interval = Interval { after, to: top };
            for Composed { delta, .. } in self.compose(OWN, interval, usize::MAX, now) {
                self.outbox.push_delta(delta, to, now);
            }
            self.logs.of_mut(OWN).compact(&self.rows, now.wall);
        }
    }

    fn release_row(&mut self, row: RowRef, wall: UnixMillis) {
        let view = self.counters.view(row);
        let Some(state) = self.rows.get_mut(row) else {
            return;
        };
        state.note_unlisted();
        let Some(view) = view else {
            return self.lose_row(row, wall);
        };
        if view.replicated && view.own > view.published {
            self.counters.store_published(row, view.own);
            state.set_own_version(self.logs.of_mut(OWN).append(row, view.until, OWN));
            self.stats.rows_released += 1;
        }
    }

    fn release_adopted(&mut self, waiting: Waiting) {
        let state = self.rows.get_mut(waiting.row);
        let peer = state.and_then(|state| state.peer_mut(waiting.subject));
        // Adopted before, with this count: whoever is told of our log is told of it.
        if let Some(peer) = peer.filter(|peer| !peer.is_adopted()) {
            peer.set_adopted();
            self.logs
                .of_mut(OWN)
                .append(waiting.row, waiting.window_end, waiting.subject);
            self.stats.rows_adopted += 1;
        }
    }

    /// A stretch of a log as deltas that fit a frame each, at most `most` of them. Where a row of it was found
    /// evicted, that place is a hole from now on.
    fn compose(&mut self, log: OriginIndex, interval: Interval, most: usize, now: Now) -> Vec<Composed> {
        let Some(composer) = Composer::new(self.parts(), log, self.outbox.room(), now.wall) else {
            return Vec::new();
        };
        let (deltas, lost) = composer.compose(interval, most);
        if let Some(lost) = lost {
            self.note_evicted(log, lost, now.wall);
        }
        deltas
    }

    fn note_evicted(&mut self, log: OriginIndex, lost: LogEntry, wall: UnixMillis) {
        if let Some((row, _)) = self.rows.at(lost) {
            self.lose_row(row, wall);
        }
        self.logs.of_mut(log).note_evicted(lost);
    }

    /// Sends all that was asked and answered since the last call.
    fn flush_transfers(&mut self, now: Now) {
        for (peer, transfers) in self.transfers.take_outgoing() {
            if let Some(address) = self.origins.get(peer).and_then(Origin::address) {
                self.outbox.send_transfers(transfers, address, now);
            }
        }
        for (peer, confirmations) in self.confirmations.take_outgoing() {
            if let Some(address) = self.origins.get(peer).and_then(Origin::address) {
                self.outbox.send_confirmations(&confirmations, address, now);
            }
        }
    }

    // What the rest of the node decides.

    /// Sets the version of the frames sent from here on: the newest that every live peer understands.
    /// Outside of what this node speaks, the nearest that it does.
    pub fn set_frame_version(&mut self, version: u8) {
        self.outbox.set_frame_version(version);
        self.transfers.set_understood(self.outbox.can_move_rights());
        self.confirmations
            .set_understood(version >= FRAME_VERSION_CONFIRMATIONS);
        self.renew_lead();
    }

    /// Keeps this node from being too far ahead of its peers ([`crate::limit::Lead`]): requests then wait for confirmations
    /// ([`Counters::take_wanted`]), each for `patience` at most. Zero, as it is until this is called: no request waits.
    pub fn set_confirmation_patience(&mut self, patience: Duration) {
        self.confirmations.set_patience(patience);
        self.renew_lead();
    }

    /// Lets rights move: `shares` says what this replica holds, and what rows begin with from now on. Called once,
    /// before anything else happens; without it rows carry grants, and nobody is asked or given anything.
    pub fn set_bounded(&mut self, shares: Arc<ShareTable>) {
        self.counters.set_shares(Box::new(Arc::clone(&shares)));
        self.transfers.set_shares(shares);
    }

    /// Lets `escrow` do what is due at `now`, and tells the rows what came of it. Cheap when nothing is due.
    pub fn advance_escrow(&mut self, escrow: &mut Escrow, now: UnixMillis) -> Outcome {
        if escrow.awaits_release()
            && let Some(version) = self.released_version()
        {
            escrow.handle_released(version, self);
        }
        if !escrow.is_due(now) {
            return Outcome::default();
        }
        let outcome = escrow.advance(now, self);
        // Rows that exist are told here. New ones ask the table of shares, which has been replaced before.
        if !outcome.inherited.is_empty() {
            self.inherit(&outcome.inherited);
        }
        for start in &outcome.decided {
            self.reassess(*start);
        }
        if !outcome.heirs.is_empty() {
            self.note_heirs(&outcome.heirs);
        }
        outcome
    }

    /// A share of the windows that start at `start` was decided: rows that were made before get theirs, and
    /// whoever was told that there is nothing here hears that there is.
    pub fn reassess(&mut self, start: UnixMillis) {
        let (transfers, known) = self.transfers_and_known();
        transfers.reassess(known, start);
    }

    /// From now on the rows of these replicas are this one's own, whose wills it has executed: it spends what
    /// they held and did not consume.
    ///
    /// It does not matter whether [`ShareTable::replace`] was called with their memberships before or after: a
    /// row that is made begins with this replica's own share, and what it inherited is added here alone, where
    /// it is known what the others consumed. Rows that look for rights are told at once; the others when they
    /// run low.
    pub fn inherit(&mut self, replicas: &[ReplicaId]) {
        let (transfers, known) = self.transfers_and_known();
        transfers.inherit(known, replicas);
    }

    /// These replicas have inherited: that they were empty proves nothing any more.
    pub fn note_heirs(&mut self, heirs: &[ReplicaId]) {
        let (transfers, known) = self.transfers_and_known();
        transfers.note_heirs(known, heirs);
    }

    // What outlives the process.

    /// What is known of the rows in `slots` slots from `from` on, of windows of at least `length` that still matter
    /// (one that slides does until the next one ends): one element for each replica that counted. A row without a
    /// subject was counted here and never told to anybody. Returns where to go on, too, or `None` at the end of the table.
    #[must_use]
    pub fn kept_rows(
        &self,
        from: u32,
        slots: u32,
        length: Duration,
        now: UnixMillis,
    ) -> (Vec<DeltaRow>, Option<u32>) {
        restore::kept_rows(self.parts(), from, slots, length, now)
    }

    /// Takes in what [`Replication::kept_rows`] gave, in this life or another one, and returns how many rows found a
    /// place. To be called before the first frame arrives. What no peer tells of by itself, they are told of later.
    pub fn restore(&mut self, rows: &[DeltaRow], now: Now) -> usize {
        rows.iter().filter(|row| self.restore_row(row, now)).count()
    }

    fn restore_row(&mut self, row: &DeltaRow, now: Now) -> bool {
        let window = row.key.window;
        let until = self.counters.until(row.key.rule, window);
        if until <= now.wall || window.start > now.wall.plus(self.config.max_clock_skew) {
            return false;
        }
        // At nobody's account: it is this node's own word.
        let Ok(found) = self.counters.find_or_insert(&row.key, now.wall) else {
            return false;
        };
        self.settle_row(found, until, now.wall);
        let Some(subject) = &row.subject else {
            self.counters.restore_own(found, row.count);
            return true;
        };
        let subject = self.origins.hear_of(subject).filter(|subject| *subject != OWN);
        let (Some(subject), Some(state)) = (subject, self.rows.get_mut(found)) else {
            return false;
        };
        let merge = state.merge(subject, row.count);
        if merge == Merge::Known {
            return true;
        }
        self.origins.note_merge(subject, merge);
        let (transfers, known) = self.transfers_and_known();
        transfers.show_peers(known, found);
        transfers.note_grants(known, found, subject, &row.grants);
        self.restored.note(found, subject, row.count);
        true
    }

    // What is known.

    /// This replica.
    #[must_use]
    pub fn me(&self) -> &ReplicaId {
        self.origins.me()
    }

    /// How many replicas share the limits: live, recently live (looked at every tick), and at least the
    /// configured minimum.
    #[must_use]
    pub fn replicas(&self) -> u32 {
        self.origins.replicas()
    }

    /// Whether something is due that the pacer still holds back.
    #[must_use]
    pub fn has_due(&self) -> bool {
        self.unsent.has_due()
    }

    /// Whether restored rows are still to be told.
    #[must_use]
    pub fn has_untold(&self) -> bool {
        !self.restored.is_empty()
    }

    /// Whether requests may be decided by what is known of the peers: not after this node stood still, until it has heard
    /// of one again.
    #[must_use]
    pub fn is_in_touch(&self) -> bool {
        self.watch.is_in_touch()
    }

    /// Whether this node has held, since joining, all that its first peers claimed and anybody could still give;
    /// true at once when there is no peer.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        self.catch_up.is_done() || !self.origins.has_peers()
    }

    /// Whether it waited in vain for something that a peer claimed when it joined, or for any peer's word.
    #[must_use]
    pub fn misses_counts(&self) -> bool {
        self.catch_up.gave_up()
    }

    /// Whether every live peer has said, by digest, that it holds all that this node counted.
    #[must_use]
    pub fn is_acknowledged(&self) -> bool {
        let top = self.logs.of(OWN).held();
        let is_told = self.unsent.is_empty() && !self.has_untold();
        is_told
            && self
                .origins
                .live()
                .all(|(_, origin)| origin.acknowledged() >= top)
    }

    /// The end of our log, once everything that was counted before [`Replication::handle_leave`] stands in it:
    /// what a will names as its final version. `None` before, and while not leaving.
    #[must_use]
    pub fn released_version(&self) -> Option<Version> {
        let is_released = self.leaving && !self.changes_left && self.unsent.is_empty();
        is_released.then(|| self.logs.of(OWN).held())
    }

    /// Up to where nothing of the log of `replica` is missing here; of our own log, its newest version.
    #[must_use]
    pub fn held(&self, replica: &ReplicaId) -> Version {
        match self.origins.index_of(replica) {
            Some(OWN) => self.logs.of(OWN).held(),
            Some(index) => self.logs.of(index).held_whole(),
            None => 0,
        }
    }

    /// How many rows carry a count of `replica`.
    #[must_use]
    pub fn rows_of(&self, replica: &ReplicaId) -> usize {
        let index = self.origins.index_of(replica);
        index
            .and_then(|index| self.origins.get(index))
            .map_or(0, Origin::rows)
    }

    /// The counts of `row` by replica: ours as counted so far, and each peer's as heard.
    #[must_use]
    pub fn counts(&self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        self.parts().counts(row)
    }

    /// What each replica is known to have granted of `row`, in bounded mode: it is in that replica's count, and
    /// admitted by nobody before it is in another's.
    #[must_use]
    pub fn granted(&self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        self.parts().granted(row)
    }

    /// The replicated state of `row` as the textbook G-Counter (Shapiro et al. 2011), to be compared or merged
    /// outside of this core: docs/internals/adr/0020.
    #[must_use]
    pub fn g_counter(&self, row: RowRef) -> GCounter<ReplicaId> {
        let mut counter = GCounter::new();
        for (replica, count) in self.counts(row) {
            counter.apply(Dot::new(replica, count));
        }
        counter
    }

    /// What the windows that are over came to.
    #[must_use]
    pub fn audit(&self) -> &Arc<AuditReading> {
        self.audit.reading()
    }

    /// The peers as seen from here, live first, in the order of their ids.
    #[must_use]
    pub fn peers(&self, now: Now) -> Vec<PeerStatus> {
        self.parts().peers(now)
    }

    /// What this replica claims of every log, its own first.
    #[must_use]
    pub fn claims(&self) -> Vec<Claim> {
        self.parts().claims()
    }

    /// How much this replica keeps.
    #[must_use]
    pub fn kept(&self) -> Kept {
        let kept = self.parts().kept();
        let (unsent, unplaced) = self.unsent.unsent_and_unplaced();
        Kept {
            unsent,
            unplaced: kept.unplaced + unplaced,
            outbox: self.outbox.len(),
            ..kept
        }
    }

    /// Totals for metrics.
    #[must_use]
    pub fn stats(&self) -> ReplicationStats {
        let (repairs, digests) = self.outbox.repairs_and_digests();
        ReplicationStats {
            repairs,
            digests,
            rows: self.rows.known() as u64,
            frame_version: self.outbox.frame_version(),
            ..self.stats
        }
    }

    /// Totals for metrics.
    #[must_use]
    pub fn transfer_stats(&self) -> TransferStats {
        self.transfers.stats()
    }

    /// Whether rights are looked for, or something is to be said of them.
    #[cfg(test)]
    pub(super) fn has_transfers_under_way(&self) -> bool {
        self.transfers.poll_timeout().is_some()
    }

    fn parts(&self) -> Parts<'_> {
        Parts {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
            logs: &self.logs,
            transfers: &self.transfers,
        }
    }

    /// The confirmations, and what they go by.
    fn confirmations_and_known(&mut self) -> (&mut Confirmations, Known<'_>) {
        let known = Known {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
        };
        (&mut self.confirmations, known)
    }

    /// The transfers, and what they go by.
    fn transfers_and_known(&mut self) -> (&mut Transfers, Known<'_>) {
        let known = Known {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
        };
        (&mut self.transfers, known)
    }
}

/// What wills have to know of logs.
impl Logs for Replication {
    fn held(&self, log: &ReplicaId) -> u64 {
        Replication::held(self, log)
    }

    fn has_rows(&self, replica: &ReplicaId) -> bool {
        self.rows_of(replica) > 0
    }
}
