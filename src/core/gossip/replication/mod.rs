//! The replication state machine: takes events, and returns the datagrams to send.
//!
//! Its parts own their state and know nothing of each other's; here stands who is told of what, and in which order.

mod abandoned_holds;
mod bounded;
mod changes;
mod inspect;
mod leases;
mod merge;
mod push;
mod repair;
mod snapshot;
mod timers;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use weir_rules::{FRAME_VERSION_LEASES, Now, UnixMillis};

use super::audit::Audit;
use super::clock_steps::{TimeNotice, TimeWatch};
use super::codec::{self, Body, FrameError};
use super::config::ReplicationConfig;
use super::confirmations::Confirmations;
use super::log::replica_logs::HeldLogs;
use super::log::version_log::OriginIndex;
use super::push::load::PushLoad;
use super::push::unsent::Unsent;
use super::repair::catch_up::CatchUp;
use super::repair::digest::Digests;
use super::repair::flow_control::{Continuations, DeferredDigests};
use super::rows::context::Known;
use super::rows::origin::Origins;
use super::rows::store::RowStore;
use super::send::outbox::{Outbox, Transmit};
use super::snapshot::Restored;
use super::status::{Parts, ReplicationStats};
use crate::bounded::transfer::Transfers;
use crate::counters::Counters;
use crate::lease::peers::stall::GossipStatus;
use crate::lease::{Leases, Support};
use crate::membership::View;
use crate::replica::ReplicaId;
use crate::table::RowRef;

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
    push_load: PushLoad,
    /// Frames that leave.
    outbox: Outbox,
    digests: Digests,
    continuations: Continuations,
    deferred: DeferredDigests,
    catch_up: CatchUp,
    /// How rights to bounded rows move.
    transfers: Transfers,
    /// Burst protection in gossip mode.
    leases: Leases,
    confirmations: Confirmations,
    /// What is left to tell of a former life.
    restored: Restored,
    abandoned: abandoned_holds::Search,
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
            continuations: Continuations::default(),
            deferred: DeferredDigests::default(),
            push_load: PushLoad::new(),
            catch_up: CatchUp::default(),
            transfers: Transfers::new(),
            leases: Leases::default(),
            confirmations: Confirmations::default(),
            restored: Restored::default(),
            abandoned: abandoned_holds::Search::default(),
            audit: Audit::default(),
            watch: TimeWatch::default(),
            rng: SmallRng::seed_from_u64(seed),
            next_tick: Duration::ZERO,
            backlog: false,
            changes_left: false,
            leaving: false,
            stats: ReplicationStats::default(),
            origins: Origins::new(me, &config),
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
            self.abandoned.schedule(now);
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
        let (leases, known) = self.leases_and_known();
        leases.handle_membership(known);
        self.flush_transfers(now);
    }

    /// A frame arrived, already opened and so known to come from a holder of the cluster key.
    ///
    /// # Errors
    /// A frame that does not decode or breaks a bound changed nothing and names the reason.
    pub fn handle_datagram(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let handled = if codec::has_leases(frame) {
            self.handle_leases(frame, now)
        } else if codec::has_confirmations(frame) {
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
        // A frame that has waited in the socket would make the sender's clock seem slow.
        let sent_at = (!self.leases.is_behind(now)).then_some(sent_at);
        Ok(self.origins.hear_from(sender, sent_at, now))
    }

    fn handle_frame(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let frame = codec::decode(frame)?;
        let sender = self.hear_from(&frame.sender, frame.sent_at, now)?;
        match frame.body {
            Body::Deltas(deltas) => self.handle_deltas(sender, &deltas, now),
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
        let mut turn = self.watch.turn(self.config.grace, now);
        if let Some(ends) = turn.skipped {
            self.counters.keep_ended(ends);
        }
        let status = GossipStatus {
            has_peers,
            is_socket_empty: heard_all,
            is_caught_up: self.catch_up.is_done(),
        };
        let (leases, known) = self.leases_and_known();
        let reaction = leases.handle_turn(known, status, now);
        if reaction.must_catch_up {
            self.catch_up = CatchUp::after_standstill(now.monotonic);
            self.next_tick = now.monotonic;
        }
        match (self.is_in_touch(), has_peers) {
            (true, true) => self.counters.pulse().beat(now.wall),
            (true, false) => self.counters.pulse().rest(),
            (false, _) => {}
        }
        turn.notices.extend(reaction.notice);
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
        let (leases, known) = self.leases_and_known();
        leases.handle_timeout(known, now);
        self.flush_due(now);
        self.flush_transfers(now);
        self.ask_for_gaps(now);
        self.continue_repair(now);
        self.answer_deferred(now);
        self.sweep(now);
        if now.monotonic >= self.next_tick {
            self.tick(now);
            self.flush_transfers(now);
        }
    }

    /// Stops holding anything back and pushes all that is unsent: on leaving. From here on every timeout
    /// asks the peers how far they hold our log, until [`Replication::is_acknowledged`]. No rights are asked for or
    /// granted any more.
    pub fn handle_leave(&mut self, now: Now) {
        self.leases.handle_leave(&self.counters, now);
        self.flush_transfers(now);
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
            self.continuations.poll_timeout(),
            (!self.deferred.is_empty()).then(|| self.outbox.repairs_ready_at()),
            (self.backlog || self.counters.waiting().has_announced() || self.counters.pools().has_urgent())
                .then_some(Duration::ZERO),
            self.transfers.poll_timeout(),
            self.leases.poll_timeout(),
        ];
        sooner.into_iter().flatten().fold(self.next_tick, Duration::min)
    }

    // What the rest of the node decides.

    /// Sets the version of the frames sent from here on: the newest that every live peer understands.
    /// Outside of what this node speaks, the nearest that it does.
    pub fn set_frame_version(&mut self, version: u8) {
        self.outbox.set_frame_version(version);
        self.transfers.set_understood(self.outbox.can_move_rights());
        let support = match version {
            FRAME_VERSION_LEASES.. => Support::AllExcept(BTreeSet::new()),
            _ => Support::None,
        };
        let (leases, known) = self.leases_and_known();
        leases.set_support(known, support);
    }

    /// As [`Replication::set_frame_version`], but the nodes that understand leases use them even if others do not.
    pub fn set_frame_versions(&mut self, view: &View) {
        self.outbox.set_frame_version(view.frame_version);
        self.transfers.set_understood(self.outbox.can_move_rights());
        let live = view.members.iter().filter(|member| member.live);
        let legacy = live.filter(|member| member.attributes.frame_version < Some(FRAME_VERSION_LEASES));
        let legacy: BTreeSet<_> = legacy.map(|member| member.replica.clone()).collect();
        let support = if legacy.contains(self.me()) {
            Support::None
        } else {
            Support::AllExcept(legacy)
        };
        let (leases, known) = self.leases_and_known();
        leases.set_support(known, support);
    }

    /// Enables burst protection for requests that wait up to `patience` for a lease ([`crate::decide::Admission`]). With
    /// zero, the initial value, the replicated counts alone decide.
    pub fn set_confirmation_patience(&mut self, patience: Duration) {
        let (leases, known) = self.leases_and_known();
        leases.set_wait_max(known, patience);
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

    fn leases_and_known(&mut self) -> (&mut Leases, Known<'_>) {
        let known = Known {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
        };
        (&mut self.leases, known)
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
