//! The replication state machine: takes events, and returns the datagrams to send.
//!
//! Its components own their state and are independent. This module dispatches events to them in the right order.

mod abandoned_holds;
mod bounded;
mod changes;
mod inspect;
mod leases;
mod merge;
mod push;
mod repair;
mod rescan;
mod snapshot;
mod timers;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use weir_rules::{FRAME_VERSION_LEASES, Now, UnixMillis};

use super::audit::OverAdmissionAudit;
use super::clock_steps::{ClockMonitor, TimeNotice};
use super::codec::{self, Body, FrameError};
use super::config::ReplicationConfig;
use super::confirmations::UnloggedPeerCounts;
use super::log::replica_logs::ReplicaLogs;
use super::log::version_log::OriginIndex;
use super::peer_list::PeerList;
use super::push::load::PushLoad;
use super::push::unsent::PushQueue;
use super::repair::catch_up::CatchUp;
use super::repair::digest::DigestWriter;
use super::repair::flow_control::{DeferredDigests, RepairContinuations};
use super::rows::context::KnownState;
use super::rows::origin::Origins;
use super::rows::store::RowStore;
use super::send::outbox::{Outbox, Transmit};
use super::snapshot::RestoredRows;
use super::status::{ReplicationStats, StateView};
use crate::bounded::transfer::TokenTransfers;
use crate::counters::Counters;
use crate::lease::peers::stall::GossipStatus;
use crate::lease::{Leases, PeerLeaseSupport};
use crate::membership::ClusterView;
use crate::replica::ReplicaId;
use crate::slicing::{DelayedScan, SWEEP_SLICE_INTERVAL};

/// The length of the outbox from which lease messages are batched.
const UNBATCHED_FRAMES_MAX: usize = 4;
/// The first release whose nodes know that an arbiter may wait for the remainder of a partial grant.
const FIRST_RELEASE_WITH_REMAINDERS: (u32, u32) = (0, 9);

/// The replication state machine of one node.
pub struct Replication {
    config: ReplicationConfig,
    /// The counter table that request threads update.
    counters: Arc<Counters>,
    peer_list: PeerList,
    /// The known replicas.
    origins: Origins,
    /// The count of each replica in each row.
    rows: RowStore,
    /// The version log of each replica, and its gaps.
    logs: ReplicaLogs,
    /// The rows that wait for a push.
    push_queue: PushQueue,
    push_load: PushLoad,
    /// The outgoing frames.
    outbox: Outbox,
    digests: DigestWriter,
    continuations: RepairContinuations,
    deferred_digests: DeferredDigests,
    catch_up: CatchUp,
    /// The token transfers of bounded mode.
    transfers: TokenTransfers,
    /// Burst protection in gossip mode.
    leases: Leases,
    unlogged_peer_counts: UnloggedPeerCounts,
    /// The counts from a snapshot that have yet to be sent to peers.
    restored_rows: RestoredRows,
    abandoned_hold_scan: DelayedScan,
    /// The audit of finished windows.
    audit: OverAdmissionAudit,
    /// Detects steps of this node's wall clock.
    clock_monitor: ClockMonitor,
    rng: SmallRng,
    next_tick_at: Duration,
    /// Whether work was left for the next call.
    has_unfinished_work: bool,
    /// Whether changed rows may still be waiting to be processed.
    has_more_changed_rows: bool,
    /// Whether the push of a tick has more slices.
    has_unfinished_push: bool,
    next_rescan_slice_at: Duration,
    next_sweep_at: Option<Duration>,
    /// Whether the node takes requests.
    is_ready: bool,
    is_leaving: bool,
    stats: ReplicationStats,
}

impl Replication {
    /// Creates the state machine of replica `me` over `counters`. `seed` determines all its randomness: the jitter of ticks and
    /// the choice of digest recipients.
    #[must_use]
    pub fn new(me: ReplicaId, counters: Arc<Counters>, config: ReplicationConfig, seed: u64) -> Self {
        Self {
            peer_list: PeerList::default(),
            rows: RowStore::default(),
            logs: ReplicaLogs::new(),
            push_queue: PushQueue::new(&config),
            outbox: Outbox::new(me.clone(), &config),
            digests: DigestWriter::new(&me, &config),
            continuations: RepairContinuations::default(),
            deferred_digests: DeferredDigests::default(),
            push_load: PushLoad::new(),
            catch_up: CatchUp::default(),
            transfers: TokenTransfers::new(),
            leases: Leases::default(),
            unlogged_peer_counts: UnloggedPeerCounts::default(),
            restored_rows: RestoredRows::default(),
            abandoned_hold_scan: DelayedScan::default(),
            audit: OverAdmissionAudit::default(),
            clock_monitor: ClockMonitor::default(),
            rng: SmallRng::seed_from_u64(seed),
            next_tick_at: Duration::ZERO,
            has_unfinished_work: false,
            has_more_changed_rows: false,
            has_unfinished_push: false,
            next_rescan_slice_at: Duration::ZERO,
            next_sweep_at: None,
            is_ready: false,
            is_leaving: false,
            stats: ReplicationStats::default(),
            origins: Origins::new(me, &config),
            counters,
            config,
        }
    }

    // Inputs.

    /// Sets the other live replicas after a membership change. The rows of replicas that disappear remain until their windows
    /// end.
    pub fn handle_membership(&mut self, live: &[(ReplicaId, SocketAddr)], now: Now) {
        // Without its peers, a starting node would take itself for caught up.
        let awaits_after = (self.is_ready && !self.is_leaving).then(|| self.me().generation);
        self.peer_list.set_live(live, awaits_after, now.monotonic);
        self.apply_peer_list(now);
    }

    fn apply_peer_list(&mut self, now: Now) {
        let replicas = self.replicas();
        let diff = self
            .origins
            .handle_membership(&self.peer_list.added(), now.monotonic);
        for gone in diff.left {
            self.handle_replica_death(gone);
            self.schedule_abandoned_hold_scan(now);
        }
        self.catch_up
            .handle_membership(self.origins.has_peers(), self.leases.running_time(now));
        let (transfers, known) = self.borrow_transfers();
        transfers.discard_empty_replies(known, &diff.joined);
        self.send_digests_to_joiners(diff.joined, now);
        self.push_queue
            .scale_coalesce_interval(self.origins.peers_to_fanout_ratio().max(1));
        self.origins.recount_replicas(now.monotonic);
        if self.replicas() > replicas {
            // With more replicas, each may hold back fewer hits.
            self.counters.mark_all_changed();
        }
        let (transfers, known) = self.borrow_transfers();
        transfers.recheck_exhaustion(known);
        transfers.retry_token_requests(known, now);
        let (leases, known) = self.borrow_leases();
        leases.handle_membership(known);
        self.flush_token_transfers(now);
    }

    /// Handles a received frame. The caller has decrypted it, which proves that the sender holds the cluster key.
    ///
    /// # Errors
    /// Returns the reason if the frame does not decode or exceeds a bound. The state is then unchanged.
    pub fn handle_datagram(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let handled = if codec::is_lease_frame(frame) {
            self.handle_lease_frame(frame, now)
        } else if codec::is_confirmation_frame(frame) {
            self.handle_confirmation_frame(frame, now)
        } else {
            self.handle_frame(frame, now)
        };
        if handled.is_err() {
            self.stats.frames_refused += 1;
            return handled;
        }
        self.stats.frames_received += 1;
        self.flush_urgent_rows(now);
        // While frames are waiting to be sent anyway, further lease messages share the frames of the next timeout.
        if self.outbox.len() < UNBATCHED_FRAMES_MAX {
            self.flush_token_transfers(now);
        } else {
            self.send_token_transfers(now);
            self.has_unfinished_work = true;
        }
        Ok(())
    }

    /// Records a frame from `sender`, and returns its index. The ID is trusted, because the cluster key authenticated it.
    fn record_sender(
        &mut self,
        sender: &ReplicaId,
        sent_at: UnixMillis,
        now: Now,
    ) -> Result<Option<OriginIndex>, FrameError> {
        if sender == self.me() {
            return Err(FrameError::Bounds("sent by ourselves"));
        }
        if self.peer_list.handle_frame(sender) {
            self.apply_peer_list(now);
        }
        // A frame that has waited in the socket would make the sender's clock seem slow.
        let sent_at = (!self.leases.has_socket_backlog(now)).then_some(sent_at);
        Ok(self.origins.record_frame(sender, sent_at, now))
    }

    fn handle_frame(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let frame = codec::decode(frame)?;
        let sender = self.record_sender(&frame.sender, frame.sent_at, now)?;
        match frame.body {
            Body::Deltas(deltas) => self.handle_deltas(sender, &deltas, now),
            Body::Digest(digest) => self.handle_digest(&frame.sender, sender, &digest, now),
            Body::Transfers(transfers) => self.handle_transfers(sender, frame.sent_at, &transfers, now),
        }
        Ok(())
    }

    /// Handles one iteration of the gossip thread, after the thread has read its socket. `is_drained` is true if the socket was
    /// read completely. Returns the events to log.
    ///
    /// Call this method in every iteration or never. It renews the heartbeat that lets requests use the known counts. After a
    /// stall, requests wait until a frame from a peer arrives.
    pub fn handle_turn(&mut self, is_drained: bool, now: Now) -> Vec<TimeNotice> {
        let has_peers = self.origins.has_peers();
        let mut turn = self.clock_monitor.poll(self.config.grace, now);
        if let Some(ends) = turn.row_retention_change {
            self.counters.retain_ended_windows(ends);
        }
        let status = GossipStatus {
            has_peers,
            is_socket_empty: is_drained,
            is_caught_up: self.catch_up.is_done(),
        };
        let (leases, known) = self.borrow_leases();
        if !turn.backward_step.is_zero() {
            known.counters.set_last_fault_back(turn.backward_step);
        }
        let reaction = leases.handle_gossip_iteration(known, status, now);
        leases.follow_clock(known.counters, turn.backward_step, now);
        if reaction.must_catch_up {
            self.catch_up.restart_after_stall(self.leases.running_time(now));
            self.next_tick_at = now.monotonic;
        }
        match (self.is_in_touch(), has_peers) {
            (true, true) => self.counters.pulse().beat(now.wall),
            (true, false) => self.counters.pulse().suspend_expiry(),
            (false, _) => {}
        }
        turn.notices.extend(reaction.notice);
        turn.notices
    }

    /// Processes the hits that request threads have counted since the last call, and pushes the urgent ones.
    pub fn handle_local_change(&mut self, now: Now) {
        self.continue_rescan(now);
        self.process_changed_rows(now);
        self.request_tokens_and_leases(now);
        self.flush_urgent_rows(now);
        self.flush_token_transfers(now);
    }

    /// Runs the timers. Call it when the time from [`Replication::poll_timeout`] has passed.
    pub fn handle_timeout(&mut self, now: Now) {
        self.has_unfinished_work = false;
        if self.peer_list.add_overdue(now.monotonic) {
            self.apply_peer_list(now);
        }
        self.continue_rescan(now);
        self.process_changed_rows(now);
        self.request_tokens_and_leases(now);
        let (transfers, known) = self.borrow_transfers();
        transfers.continue_scans(known);
        transfers.retry_token_requests(known, now);
        let (leases, known) = self.borrow_leases();
        leases.handle_timeout(known, now);
        let is_sweep_due = self.next_sweep_at.is_none_or(|at| at <= now.monotonic);
        let has_more_levels =
            is_sweep_due && self.is_caught_up() && self.leases.sweep_levels(&self.counters, now);
        self.flush_urgent_rows(now);
        self.flush_token_transfers(now);
        self.request_missing_ranges(now);
        self.continue_repair(now);
        self.answer_deferred_digests(now);
        if is_sweep_due {
            let has_more = self.sweep_ended_rows(now) || has_more_levels || self.logs.has_unfinished_work();
            self.next_sweep_at = has_more.then_some(now.monotonic + SWEEP_SLICE_INTERVAL);
        }
        if is_sweep_due || self.logs.has_urgent_work() {
            self.logs.continue_work(&mut self.rows);
        }
        if now.monotonic >= self.next_tick_at {
            self.tick(now);
            self.flush_token_transfers(now);
        } else if self.has_unfinished_push {
            self.flush_dirty_rows(now);
        }
    }

    /// Starts leaving the cluster: pushes all unsent rows, including held-back ones, and stops requesting and granting tokens.
    /// Every timeout then asks the peers how much of the local log they hold, until [`Replication::is_acknowledged`].
    pub fn handle_leave(&mut self, now: Now) {
        self.start_leaving(now);
        while self.counters.is_rescanning() {
            self.counters.continue_rescan();
        }
        loop {
            self.publish_unreported_restored_rows(now);
            self.process_changed_rows(now);
            self.flush_dirty_rows(now);
            if !self.has_more_changed_rows && !self.has_untold() && self.push_queue.is_empty() {
                break;
            }
        }
    }

    /// Like [`Replication::handle_leave`], but leaves all except the first slice of the rows to the timeouts. Token transfers
    /// continue until the last slice.
    #[doc(hidden)]
    pub fn start_leaving(&mut self, now: Now) {
        // A newcomer may be the only peer that can take the counts.
        if self.peer_list.add_overdue(Duration::MAX) {
            self.apply_peer_list(now);
        }
        let (leases, known) = self.borrow_leases();
        leases.handle_local_leave(known, now);
        self.flush_token_transfers(now);
        self.process_changed_rows(now);
        self.is_leaving = true;
        self.push_queue.handle_local_leave();
        self.publish_unreported_restored_rows(now);
        self.counters.mark_all_changed();
        self.continue_rescan(now);
        self.flush_dirty_rows(now);
        self.next_tick_at = now.monotonic;
    }

    // Outputs.

    /// The next datagram to send, if any.
    pub fn poll_transmit(&mut self) -> Option<Transmit> {
        self.outbox.pop()
    }

    /// Returns the monotonic time at which to call [`Replication::handle_timeout`]: for the next tick, paced urgent rows, an
    /// unfilled gap, an unanswered token request, or the next slice of long work.
    #[must_use]
    pub fn poll_timeout(&self) -> Duration {
        let deadlines = [
            self.push_queue.poll_timeout(),
            self.logs.poll_timeout(),
            self.continuations.poll_timeout(),
            (!self.deferred_digests.is_empty()).then(|| self.outbox.repairs_ready_at()),
            self.counters.is_rescanning().then_some(self.next_rescan_slice_at),
            (self.has_unfinished_work
                || self.has_more_changed_rows
                || self.has_unfinished_push
                || self.logs.has_urgent_work()
                || self.counters.waiting().has_demand_changes()
                || self.counters.pools().has_urgent_reports())
            .then_some(Duration::ZERO),
            self.next_sweep_at,
            self.transfers.poll_timeout(),
            self.leases.poll_timeout(),
        ];
        let deadlines = deadlines.into_iter().flatten();
        deadlines.fold(self.next_tick_at, Duration::min)
    }

    // Settings.

    /// Records that the node takes requests. From then on, a younger peer counts as live only from its first frame.
    pub(crate) fn set_ready(&mut self) {
        self.is_ready = true;
    }

    /// Sets the version of outgoing frames, which should be the newest that every live peer supports. It is clamped to the
    /// versions that this node supports.
    pub fn set_frame_version(&mut self, version: u8) {
        self.outbox.set_frame_version(version);
        self.transfers.set_peer_support(self.outbox.supports_transfers());
        let support = match version {
            FRAME_VERSION_LEASES.. => PeerLeaseSupport::AllExcept(BTreeSet::new()),
            _ => PeerLeaseSupport::None,
        };
        let (leases, known) = self.borrow_leases();
        leases.set_peer_support(known, support);
    }

    /// Like [`Replication::set_frame_version`], but also enables leases among the nodes that support them, even if other nodes
    /// do not.
    pub fn set_frame_versions(&mut self, view: &ClusterView) {
        self.outbox.set_frame_version(view.frame_version);
        self.transfers.set_peer_support(self.outbox.supports_transfers());
        let live = view.members.iter().filter(|member| member.live);
        let all_know_remainders = live
            .clone()
            .all(|member| member.attributes.runs_at_least(FIRST_RELEASE_WITH_REMAINDERS));
        let legacy = live.filter(|member| member.attributes.frame_version < Some(FRAME_VERSION_LEASES));
        let legacy: BTreeSet<_> = legacy.map(|member| member.replica.clone()).collect();
        let support = if legacy.contains(self.me()) {
            PeerLeaseSupport::None
        } else {
            PeerLeaseSupport::AllExcept(legacy)
        };
        self.leases.set_all_know_remainders(all_know_remainders);
        let (leases, known) = self.borrow_leases();
        leases.set_peer_support(known, support);
    }

    /// Enables burst protection: a request waits up to `wait_max` for a lease ([`crate::decide::Admission`]). If `wait_max` is
    /// zero, which is the initial value, decisions use only the replicated counts.
    pub fn set_confirmation_patience(&mut self, wait_max: Duration) {
        let (leases, known) = self.borrow_leases();
        leases.set_request_wait_max(known, wait_max);
    }

    fn view(&self) -> StateView<'_> {
        StateView {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
            logs: &self.logs,
            transfers: &self.transfers,
        }
    }

    fn borrow_leases(&mut self) -> (&mut Leases, KnownState<'_>) {
        let known = KnownState {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
        };
        (&mut self.leases, known)
    }

    /// Borrows the transfers mutably, together with the state that they read.
    pub(crate) fn borrow_transfers(&mut self) -> (&mut TokenTransfers, KnownState<'_>) {
        let known = KnownState {
            counters: &self.counters,
            rows: &self.rows,
            origins: &self.origins,
        };
        (&mut self.transfers, known)
    }
}
