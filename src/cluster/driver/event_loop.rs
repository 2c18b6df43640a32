//! The gossip thread's main loop, which owns the replication core and all of its input and output.
//!
//! Every wakeup runs one iteration in a fixed order, so that received counts are merged before local counts are sent. Request
//! threads only ever set a flag and wake this loop.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{mpsc, oneshot, watch};
use weir_config::SNAPSHOT_WINDOW_MIN;
use weir_core::Now;
use weir_core::bounded::{EscrowStatus, ForgetError};
use weir_core::clients::{ClientSync, PeerReply, SurveyQuery, SyncContext};
use weir_core::gossip::codec::DeltaRow;
use weir_core::gossip::{Replication, Transmit};
use weir_core::lease::LeaseHealth;
use weir_core::membership::ClusterView;
use weir_core::readiness::Readiness;
use weir_core::readings::{RowCount, RowCounts};
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::table::RowRef;
use weir_telemetry::log::{debug, warn};

use super::bounded::EscrowDriver;
use super::clients::{ClientSyncDriver, PeerQuery, SurveyReplies};
use crate::clock::{self, Clock};
use crate::discovery::status::DiscoveryStatus;
use crate::flusher::Flusher;
use crate::membership::chitchat_transport::InboxMessage;
use crate::membership::task::MembershipCommand;
use crate::status::ClusterStatus;
use crate::transport::socket::{Received, Receiver, Sender, Transport};

/// The maximum number of datagrams received per iteration. This bounds how long a flood delays local updates.
const RECEIVE_BATCH_MAX: usize = 64;
/// The longest time that replies wait for the rest of that batch, which is slow if its datagrams are full of new rows.
const REPLY_DELAY_MAX: Duration = Duration::from_millis(1);
/// The size from which a starting node postpones a frame until its socket is empty. Its peers' requests wait for its lease
/// and token replies, which would otherwise queue behind the whole table.
const BULK_FRAME_BYTES_MIN: usize = 400;
/// Several repair replies. Further frames are handled at once.
const POSTPONED_FRAMES_MAX: usize = 256;
/// The maximum number of datagrams sent before the socket is read again, so that the receive buffer does not overflow during a
/// burst to many peers.
const SEND_BATCH_MAX: usize = 256;
/// The time for a full send buffer to drain. The remaining frames stay in the outbox meanwhile.
const BLOCKED_SEND_DELAY: Duration = Duration::from_millis(1);
/// The number of table slots scanned at once for a snapshot, which takes a fraction of a millisecond.
const SNAPSHOT_BATCH_SLOTS: u32 = 1024;
/// The interval for refreshing the status, which only operators and scrapers read.
const STATUS_INTERVAL: Duration = Duration::from_millis(100);

/// A batch of rows for a snapshot, and the slot at which to continue.
pub(crate) type SnapshotRows = (Vec<DeltaRow>, Option<u32>);

/// A request from the rest of the node to the gossip thread.
pub(crate) enum DriverCommand {
    /// Returns the counts of each row, by replica.
    RowCounts(Vec<RowRef>, oneshot::Sender<Vec<RowCounts>>),
    /// Returns the rows of long windows for one batch of slots, starting at the given slot.
    SnapshotRows(u32, oneshot::Sender<SnapshotRows>),
    /// Flushes all counts and hands off all tokens. Replies once every live peer has acknowledged the counts and the successor
    /// node has acknowledged the tokens. The reply is true if this node has counted hits, but has no peer to take them.
    Leave(oneshot::Sender<bool>),
    /// Sends a question to all live peers. If the question is `None`, waits until this node has received the counts of those
    /// peers instead.
    StartSurvey(Option<Box<SurveyQuery>>, oneshot::Sender<SurveyReplies>),
    /// Answers a peer's survey question.
    AnswerSurvey(Box<(PeerQuery, PeerReply)>),
    /// Returns the roster, for the operator.
    GetEscrowStatus(oneshot::Sender<EscrowStatus>),
    /// Removes a node from the roster, and returns its removed replicas.
    ForgetNode(NodeId, oneshot::Sender<Result<Vec<ReplicaId>, ForgetError>>),
}

/// The event loop's state: the replication core with its socket and channels.
pub(crate) struct Driver {
    pub(crate) replication: Replication,
    pub(crate) escrow: EscrowDriver,
    pub(crate) client_sync_driver: ClientSyncDriver,
    pub(crate) transport: Arc<Transport>,
    pub(crate) receiver: Receiver,
    pub(crate) postponed_frames: VecDeque<Vec<u8>>,
    pub(crate) sender: Sender,
    /// The frame that found the send buffer full, and when to try it again.
    pub(crate) blocked_frame: Option<(Transmit, Duration)>,
    pub(crate) membership_inbox: mpsc::Sender<InboxMessage>,
    pub(crate) membership_commands: mpsc::Sender<MembershipCommand>,
    pub(crate) view: watch::Receiver<Arc<ClusterView>>,
    pub(crate) discovery: watch::Receiver<Arc<DiscoveryStatus>>,
    /// Whether any rule uses bounded mode at startup. If so, the node waits for peers even if DNS lists no other node, because
    /// its previous process may have had peers.
    pub(crate) starts_in_bounded_mode: bool,
    pub(crate) commands: mpsc::Receiver<DriverCommand>,
    pub(crate) flusher: Flusher,
    /// The ticket (sequence number) of the newest flush request that still has unsent datagrams.
    pub(crate) pending_flush_ticket: Option<u64>,
    pub(crate) clock: Clock,
    pub(crate) readiness: Readiness,
    pub(crate) ready: watch::Sender<bool>,
    pub(crate) status: Arc<ArcSwap<ClusterStatus>>,
    pub(crate) lease_health: Arc<ArcSwap<LeaseHealth>>,
    pub(crate) awaited_addresses: Arc<ArcSwap<Vec<NodeId>>>,
    pub(crate) next_status_at: Duration,
    pub(crate) leave_reply: Option<oneshot::Sender<bool>>,
}

impl Driver {
    /// Runs until every handle is dropped.
    pub(crate) async fn run(mut self) {
        while self.handle_next_command() {
            let has_backlog = self.poll();
            if has_backlog {
                // Membership and discovery share this thread: a flood or a sweep must not starve them.
                tokio::task::yield_now().await;
            } else {
                self.wait_for_event().await;
            }
        }
    }

    /// Waits for the next event or deadline.
    async fn wait_for_event(&mut self) {
        let core = self.replication.poll_timeout();
        let escrow = self.escrow.poll_timeout().map(|at| self.clock.to_monotonic(at));
        let others = escrow.into_iter().chain(self.readiness.poll_timeout());
        let retry = self.blocked_frame.as_ref().map(|(_, at)| *at);
        let deadline = others.chain(retry).fold(core, Duration::min);
        tokio::select! {
            // `biased` avoids the cost of choosing a random branch. The order does not matter, because every wakeup runs the
            // same iteration, which checks all event sources.
            biased;
            () = self.flusher.wait_for_request() => {}
            () = self.receiver.readable() => {}
            () = self.clock.sleep_until(deadline) => {}
            Ok(()) = self.view.changed() => self.view.mark_changed(),
            // The next `handle_next_command` detects a closed channel, which ends the loop.
            command = self.commands.recv() => if let Some(command) = command {
                self.handle_command(command);
            },
        }
    }

    /// Handles at most one command, so that the socket is read between the batches of a snapshot or an export. Returns `false`
    /// once all senders are dropped.
    fn handle_next_command(&mut self) -> bool {
        let result = self
            .commands
            .try_recv()
            .map(|command| self.handle_command(command));
        result != Err(TryRecvError::Disconnected)
    }

    /// Runs one iteration: membership, received datagrams, shares, local counts, timers, and then sending. Returns whether more
    /// work is ready.
    fn poll(&mut self) -> bool {
        if self.view.has_changed().unwrap_or(false) {
            let view = Arc::clone(&self.view.borrow_and_update());
            self.replication.set_frame_versions(&view);
            self.receiver.set_has_legacy_peers(view.has_unnumbered);
            let now = self.now_for_escrow();
            self.replication.handle_membership(&view.peers, now);
            self.escrow.handle_cluster_view(&view, now);
            self.readiness.handle_cluster_view(&view, now);
            self.client_sync_driver.handle_cluster_view(view, now);
            if !self.readiness.is_ready() {
                // The status of a node that becomes ready must list the peers that it has caught up with.
                self.next_status_at = Duration::ZERO;
            }
        }
        if self.discovery.has_changed().unwrap_or(false) {
            self.apply_discovery_status();
        }
        let more_received = self.receive_datagram_batch();
        let notices = self.replication.handle_turn(!more_received, self.clock.now());
        notices.into_iter().for_each(clock::log_time_notice);
        // Update the shares before handling requests that need tokens: a window may just have started.
        let now = self.now_for_escrow();
        self.escrow.poll(&mut self.replication, now);
        if let Some(ticket) = self.flusher.take_flush_ticket() {
            self.replication.handle_local_change(self.clock.now());
            self.pending_flush_ticket = Some(ticket);
        }
        let now = self.clock.now();
        if now.monotonic >= self.replication.poll_timeout() {
            self.replication.handle_timeout(now);
        }
        let more_to_send = self.send_datagram_batch();
        // A flush is not complete while the core's outbox still holds datagrams. After this node was paused, waiting requests
        // are released only once the node has resynchronized with its peers.
        let is_sent = !more_to_send && self.blocked_frame.is_none();
        let is_flushed = is_sent && !self.replication.has_due() && self.replication.is_in_touch();
        if let Some(ticket) = self.pending_flush_ticket.take_if(|_| is_flushed) {
            self.flusher.complete_flushes_through(ticket);
        }
        let context = SyncContext {
            is_gossip_encrypted: self.transport.is_encrypted(),
            is_node_ready: self.readiness.is_ready(),
            is_leaving: self.leave_reply.is_some(),
        };
        self.client_sync_driver
            .complete_caught_up_barriers(&self.replication);
        // Each acknowledgment of client records makes a peer send more.
        let more_records = self.replication.must_drain_socket(now)
            || self.client_sync_driver.poll(&mut self.sender, context, now);
        self.publish_state();
        more_received || more_to_send || more_records || self.replication.poll_timeout() <= now.monotonic
    }

    /// Returns the time, after it has told the escrow of any stall. The escrow measures its wait for peers by the wall clock.
    fn now_for_escrow(&mut self) -> Now {
        let now = self.clock.now();
        self.escrow
            .extend_listening(self.readiness.take_stalled_time(now));
        now
    }

    /// Passes the discovery results to readiness and the escrow, which decide whether to wait for peers.
    pub(crate) fn apply_discovery_status(&mut self) {
        let discovery = Arc::clone(&self.discovery.borrow_and_update());
        self.readiness
            .set_alone(discovery.dns_lists_only_self && !self.starts_in_bounded_mode);
        self.readiness
            .set_missing_from_dns(discovery.dns_omits_self, self.clock.now());
        self.escrow.handle_dns_node_count(discovery.dns_node_count);
        self.escrow.handle_listed_nodes(discovery.listed_nodes.clone());
    }

    fn receive_datagram_batch(&mut self) -> bool {
        let mut send_at = None;
        for _ in 0..RECEIVE_BATCH_MAX {
            let now = self.clock.now();
            match self.receiver.receive(now.monotonic) {
                Some(Received::Frame(frame))
                    if frame.len() >= BULK_FRAME_BYTES_MIN
                        && !self.readiness.is_ready()
                        && self.postponed_frames.len() < POSTPONED_FRAMES_MAX =>
                {
                    self.postponed_frames.push_back(frame.to_vec());
                }
                Some(Received::Frame(frame)) => {
                    handle_frame(&mut self.replication, &self.clock, frame);
                }
                Some(Received::MembershipMessage(from, message)) if ClientSync::is_sync_message(&message) => {
                    self.client_sync_driver
                        .handle_message(from, &message, &mut self.replication, now);
                }
                Some(Received::MembershipMessage(from, message)) => {
                    if self.membership_inbox.try_send((from, message)).is_err() {
                        self.transport.counters().dropped_queue_full.add(1);
                    }
                }
                Some(Received::UnverifiedSender(from)) => {
                    // If the queue is full, the next message from this unverified sender triggers another attempt.
                    let command = MembershipCommand::StartHandshake(from);
                    let _ = self.membership_commands.try_send(command);
                }
                Some(Received::Nothing) => {}
                None => {
                    let Some(frame) = self.postponed_frames.pop_front() else {
                        return false;
                    };
                    self.send_datagram_batch();
                    handle_frame(&mut self.replication, &self.clock, &frame);
                }
            }
            if now.monotonic >= *send_at.get_or_insert(now.monotonic + REPLY_DELAY_MAX) {
                send_at = None;
                self.send_datagram_batch();
            }
        }
        // The socket of an overloaded node is never empty.
        if let Some(frame) = self.postponed_frames.pop_front() {
            handle_frame(&mut self.replication, &self.clock, &frame);
        }
        true
    }

    /// Sends a batch of the datagrams that the replication core has ready. Returns whether more can be sent at once.
    /// `weir_core::gossip` decides their content and timing.
    fn send_datagram_batch(&mut self) -> bool {
        let retry = self
            .blocked_frame
            .take_if(|(_, at)| *at <= self.clock.monotonic());
        let mut retry = retry.map(|(transmit, _)| transmit);
        if self.blocked_frame.is_some() {
            return false;
        }
        self.sender
            .set_suspected_addresses(self.replication.suspected_addresses());
        for _ in 0..SEND_BATCH_MAX {
            let Some(mut transmit) = retry.take().or_else(|| self.replication.poll_transmit()) else {
                return false;
            };
            let remaining = self.sender.send_frame(&transmit.to, &transmit.payload);
            if !remaining.is_empty() {
                transmit.to = remaining.into();
                self.blocked_frame = Some((transmit, self.clock.monotonic() + BLOCKED_SEND_DELAY));
                return false;
            }
        }
        true
    }

    /// Updates the status and the readiness after an iteration, and completes a pending leave.
    fn publish_state(&mut self) {
        let now = self.clock.now();
        if now.monotonic >= self.next_status_at {
            self.next_status_at = now.monotonic + STATUS_INTERVAL;
            self.status.store(Arc::new(self.current_status(now)));
            self.lease_health
                .store(Arc::new(self.replication.lease_health(now)));
            self.awaited_addresses
                .store(Arc::new(self.escrow.awaited_addresses()));
        }
        self.update_readiness(now);
        if self.leave_reply.is_some()
            && self.replication.is_acknowledged()
            && self.escrow.can_exit()
            && self.client_sync_driver.client_sync.are_all_records_acked()
            && let Some(acknowledged) = self.leave_reply.take()
        {
            let has_counts = self.replication.stats().rows_released > 0;
            // The caller may have stopped waiting.
            let _ = acknowledged.send(has_counts && self.view.borrow().peers.is_empty());
        }
    }

    fn update_readiness(&mut self, now: Now) {
        let clients = &self.client_sync_driver.client_sync;
        let Some(missing) = self.readiness.update(&mut self.replication, clients, now) else {
            return;
        };
        let expects_peers =
            !self.discovery.borrow().dns_lists_only_self || !self.view.borrow().peers.is_empty();
        if !missing.is_empty() && expects_peers {
            let missing = Vec::from_iter(missing.iter().map(ToString::to_string)).join(", ");
            warn!(%missing, "initial counter sync incomplete; serving without some data of the peers");
        }
        self.ready.send_replace(true);
    }

    fn current_status(&self, now: Now) -> ClusterStatus {
        let envelope = self.transport.envelope();
        let discovery = Arc::clone(&self.discovery.borrow());
        let alone_since = discovery.alone_since;
        let view = self.view.borrow();
        let members = view.members.iter().map(|member| &member.replica);
        ClusterStatus {
            alone_for: alone_since.map_or(Duration::ZERO, |since| now.monotonic.saturating_sub(since)),
            discovery,
            peers: self.replication.peers_among(members, now),
            replication: self.replication.stats(),
            transport: self.transport.counters().snapshot(),
            sealing_key: envelope.key_id(),
            key_count: envelope.key_count(),
            caught_up: self.replication.is_caught_up(),
            escrow: self.escrow.stats(),
            audit: Arc::clone(self.replication.audit()),
            transfers: self.replication.transfer_stats(),
            malformed_records: view.malformed_records,
        }
    }

    fn row_counts(&self, row: RowRef) -> RowCounts {
        let granted: BTreeMap<_, _> = self.replication.granted(row).into_iter().collect();
        let count = |(replica, consumed): (ReplicaId, u64)| {
            let granted = granted.get(&replica).copied().unwrap_or(0);
            RowCount {
                is_own: replica == *self.replication.me(),
                admitted: consumed.saturating_sub(granted),
                granted,
                replica,
            }
        };
        self.replication.counts(row).into_iter().map(count).collect()
    }

    fn handle_command(&mut self, command: DriverCommand) {
        match command {
            DriverCommand::RowCounts(rows, reply) => {
                let counts = rows.into_iter().map(|row| self.row_counts(row));
                let _ = reply.send(counts.collect());
            }
            DriverCommand::SnapshotRows(from, reply) => {
                let now = self.clock.now().wall;
                let (slots, window_min) = (SNAPSHOT_BATCH_SLOTS, SNAPSHOT_WINDOW_MIN);
                let rows = self.replication.kept_rows(from, slots, window_min, now);
                let _ = reply.send(rows);
            }
            DriverCommand::Leave(acknowledged) => {
                let now = self.clock.now();
                self.escrow.leave(now);
                self.replication.start_leaving(now);
                self.leave_reply = Some(acknowledged);
            }
            DriverCommand::StartSurvey(question, reply) => {
                let question = question.map_or_else(Vec::new, |it| it.encode(self.transport.is_encrypted()));
                self.client_sync_driver
                    .start_survey(question, reply, self.clock.now());
            }
            DriverCommand::AnswerSurvey(both) => {
                let (inquiry, answer) = *both;
                self.client_sync_driver
                    .send_answer(&inquiry, answer.encode(self.transport.is_encrypted()));
            }
            DriverCommand::GetEscrowStatus(reply) => {
                // The status must reflect a switch of the mode that this node has just acknowledged.
                self.poll();
                let _ = reply.send(self.escrow.status());
            }
            DriverCommand::ForgetNode(node, reply) => {
                let _ = reply.send(self.escrow.forget_node(&node, self.clock.now()));
            }
        }
    }
}

fn handle_frame(replication: &mut Replication, clock: &Clock, frame: &[u8]) {
    // A time from before a stall could be earlier than the frame's timestamp, so the sender's clock would appear to be ahead.
    if let Err(error) = replication.handle_datagram(frame, clock.now()) {
        debug!(%error, "replication frame refused");
    }
}

#[cfg(test)]
mod tests;
