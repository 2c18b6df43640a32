//! Replicates the records of single clients (`clients`), and carries surveys (docs/internals/protocol.md).
//!
//! Each node sends its whole change log, including what it has merged, to three followers on a ring of the live nodes. A batch is
//! repeated until it is acknowledged. Receivers keep no state, and idle nodes send nothing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use weir_rules::Now;

use super::ClientStore;
use super::table::{ReadOptions, RecordStream};
use crate::bounded::replica_hash;
use crate::decide::Limiter;
use crate::replica::ReplicaId;

/// The start of each message, with the version of the format. Messages of chitchat start differently.
const MAGIC: &[u8; 4] = b"wcl1";
/// The most memory that decoding a message may allocate.
const DECODED_BYTES_MAX: usize = 128 << 10;
/// The bytes of a message besides its records.
const MESSAGE_OVERHEAD_BYTES: usize = 48;
/// The most unacknowledged batches of one stream to one follower.
const UNACKED_BATCHES_MAX: usize = 16;
/// The most reads of one log in one poll.
const READS_PER_POLL_MAX: usize = 4 * UNACKED_BATCHES_MAX;
/// The shortest retransmission timeout: above the round-trip time between regions.
const RESEND_AFTER: Duration = Duration::from_millis(400);
/// The longest retransmission timeout. It is below [`RECORDS_STALL_TIMEOUT`], so that a joining node does not stop waiting for records
/// when one round of batches is lost.
const RESEND_AFTER_MAX: Duration = Duration::from_secs(2);
/// How long to delay sending new names in order to fill a datagram. Applies while fewer than [`UNACKED_BATCHES_MAX`] names are
/// pending.
const COALESCE_DELAY: Duration = Duration::from_millis(50);
/// How long a joining node waits without receiving a record before it stops waiting for the initial sync.
pub(crate) const RECORDS_STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between the sweeps of two shards.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Encode, Decode)]
struct Message {
    sender_id: u64,
    /// The hash of the recipient replica, so that another incarnation at the same address does not acknowledge the message.
    recipient_id: u64,
    body: MessageBody,
}

#[derive(Encode, Decode)]
enum MessageBody {
    Batch {
        stream: u8,
        after: u64,
        records: Vec<u8>,
    },
    Ack {
        stream: u8,
        after: u64,
    },
    /// Tells a follower that the initial sync is complete: it has all records that the sender held when the follower was added.
    InitialSyncDone {
        is_sender_ready: bool,
    },
    InitialSyncDoneAck,
    Query {
        id: u64,
        bytes: Vec<u8>,
    },
    Reply {
        id: u64,
        bytes: Vec<u8>,
    },
}

/// The ID and address of a peer that sends or receives client records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncPeer {
    id: u64,
    address: SocketAddr,
}

impl SyncPeer {
    /// Creates the endpoint of `replica`.
    #[must_use]
    pub fn new(replica: &ReplicaId, address: SocketAddr) -> Self {
        Self {
            id: replica_hash(replica),
            address,
        }
    }

    /// Returns whether this peer is `replica`.
    #[must_use]
    pub fn is_replica(self, replica: &ReplicaId) -> bool {
        self.id == replica_hash(replica)
    }
}

/// A query or reply of a survey, which the caller handles.
#[derive(Debug, PartialEq, Eq)]
pub struct SurveyMessage {
    /// The sender of a received message, or the recipient of one to send.
    pub peer: SyncPeer,
    /// The survey's ID, chosen by the querying node.
    pub id: u64,
    /// Whether this is a reply rather than a query.
    pub is_reply: bool,
    /// The encoded query or reply.
    pub bytes: Vec<u8>,
}

/// The state of the local node that a poll depends on.
#[derive(Clone, Copy, Debug)]
pub struct SyncContext {
    /// Whether gossip is encrypted. Names are sent only if it is.
    pub is_gossip_encrypted: bool,
    /// Whether the node has caught up with its cluster.
    pub is_node_ready: bool,
    /// Whether the node is leaving, and waits for [`ClientSync::are_all_records_acked`].
    pub is_leaving: bool,
}

/// The state machine that sends the change logs of client records to followers, and merges the batches from peers.
pub struct ClientSync {
    local_id: u64,
    limiter: Arc<Limiter>,
    batch_bytes_max: usize,
    followers: Vec<Follower>,
    /// The peers that send their logs to this node.
    source_peers: Vec<u64>,
    /// The peers that have sent [`MessageBody::InitialSyncDone`].
    synced_sources: BTreeSet<u64>,
    is_synced_by_ready_peer: bool,
    /// When the last batch arrived, or the sources changed.
    last_progress_at: Duration,
    outbox: VecDeque<(SocketAddr, Vec<u8>)>,
    next_sweep_at: Duration,
    sweep_count: usize,
}

struct Follower {
    peer: SyncPeer,
    cursors: [Cursor; ClientStore::STREAM_COUNT],
    /// When to send [`MessageBody::InitialSyncDone`] next; `None` once it is acknowledged.
    send_sync_done_at: Option<Duration>,
}

/// The progress of one follower in one log.
struct Cursor {
    sent_version: u64,
    /// The head of the log when the follower was added.
    initial_sync_end_version: u64,
    /// The unacknowledged batches, by the version that precedes each.
    in_flight: BTreeMap<u64, SentBatch>,
    /// The retransmission timeout. It adapts to the round-trip time, so that duplicates do not overload a busy follower.
    resend_after: Duration,
    coalesces_until: Duration,
}

struct SentBatch {
    /// The last version of the batch.
    last_version: u64,
    sent_at: Duration,
    /// Whether the batch was retransmitted. If so, its acknowledgment is not used to measure the round-trip time (Karn's
    /// algorithm).
    is_resent: bool,
}

/// When the records of a stream are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SendPace {
    Urgent,
    Coalesced,
    /// Sends only the records that were in the log when the follower was added. A joining node uses this pace to delay
    /// forwarding received names until it is ready.
    InitialRecordsOnly,
}

impl ClientSync {
    /// Creates the state of the replica `me`, whose messages should not exceed `message_bytes`.
    #[must_use]
    pub fn new(me: &ReplicaId, limiter: Arc<Limiter>, message_bytes: usize) -> Self {
        Self {
            local_id: replica_hash(me),
            limiter,
            batch_bytes_max: message_bytes.saturating_sub(MESSAGE_OVERHEAD_BYTES),
            followers: Vec::new(),
            source_peers: Vec::new(),
            synced_sources: BTreeSet::new(),
            is_synced_by_ready_peer: false,
            last_progress_at: Duration::ZERO,
            outbox: VecDeque::new(),
            next_sweep_at: Duration::ZERO,
            sweep_count: 0,
        }
    }

    /// Returns whether `message` is for [`ClientSync::handle_message`].
    #[must_use]
    pub fn is_sync_message(message: &[u8]) -> bool {
        message.starts_with(MAGIC)
    }

    /// Sets the live peers that speak this protocol.
    pub fn set_peers(&mut self, mut ring: Vec<SyncPeer>, now: Now) {
        // The ring without this node, starting with its successor.
        ring.sort_unstable_by_key(|peer| peer.id.wrapping_sub(self.local_id));
        let distances = [0, 1, ring.len().isqrt().max(2)];
        let wanted: Vec<_> = distances.iter().filter_map(|at| ring.get(*at)).copied().collect();
        let sources = distances.iter().filter_map(|at| ring.iter().rev().nth(*at));
        let sources: Vec<_> = sources.map(|peer| peer.id).collect();
        if sources != self.source_peers {
            (self.source_peers, self.last_progress_at) = (sources, now.monotonic);
        }
        self.followers.retain(|follower| wanted.contains(&follower.peer));
        for peer in wanted {
            if self.followers.iter().all(|follower| follower.peer != peer) {
                self.followers.push(Follower {
                    peer,
                    cursors: self.limiter.clients().store().streams().map(Cursor::new),
                    send_sync_done_at: Some(Duration::ZERO),
                });
            }
        }
    }

    /// Handles a message from `address`. Returns the message if it is a survey query or reply, which the caller must handle.
    /// Ignores malformed messages.
    pub fn handle_message(&mut self, address: SocketAddr, bytes: &[u8], now: Now) -> Option<SurveyMessage> {
        let message = decode(bytes)?;
        if message.recipient_id != self.local_id {
            return None;
        }
        let peer = SyncPeer {
            id: message.sender_id,
            address,
        };
        let survey = |id, is_reply, bytes| SurveyMessage {
            peer,
            id,
            is_reply,
            bytes,
        };
        match message.body {
            MessageBody::Batch {
                stream,
                after,
                records,
            } => {
                let clients = self.limiter.clients();
                let streams = clients.store().streams();
                // A malformed batch is acknowledged too, because resending it would not help.
                let table = streams.get(usize::from(stream))?;
                table.merge_encoded(&records, peer.id, now.wall);
                clients.refresh_override_lookups();
                self.last_progress_at = now.monotonic;
                self.send(peer, MessageBody::Ack { stream, after });
            }
            MessageBody::Ack { stream, after } => {
                let cursor = self.follower(peer)?.cursors.get_mut(usize::from(stream))?;
                let batch = cursor.in_flight.remove(&after).filter(|batch| !batch.is_resent)?;
                let round_trip = now.monotonic.saturating_sub(batch.sent_at);
                cursor.resend_after = (3 * round_trip).clamp(RESEND_AFTER, RESEND_AFTER_MAX);
            }
            MessageBody::InitialSyncDone { is_sender_ready } => {
                self.is_synced_by_ready_peer |= is_sender_ready;
                // Only a joining node needs to track the synced sources, and it has few of them.
                if !self.is_synced_by_ready_peer && self.synced_sources.len() < READS_PER_POLL_MAX {
                    self.synced_sources.insert(peer.id);
                }
                self.send(peer, MessageBody::InitialSyncDoneAck);
            }
            MessageBody::InitialSyncDoneAck => self.follower(peer)?.send_sync_done_at = None,
            MessageBody::Query { id, bytes } => return Some(survey(id, false, bytes)),
            MessageBody::Reply { id, bytes } => return Some(survey(id, true, bytes)),
        }
        None
    }

    /// Queues a query or a reply. It is not retransmitted.
    pub fn send_survey(&mut self, message: SurveyMessage) {
        let (id, bytes) = (message.id, message.bytes);
        let body = match message.is_reply {
            true => MessageBody::Reply { id, bytes },
            false => MessageBody::Query { id, bytes },
        };
        self.send(message.peer, body);
    }

    /// Queues the batches that are due. Call it after each change and at least every tick. Returns whether to call it again at once.
    pub fn poll(&mut self, context: SyncContext, now: Now) -> bool {
        let streams = self.limiter.clients().store().streams();
        if now.monotonic >= self.next_sweep_at {
            (self.next_sweep_at, self.sweep_count) = (now.monotonic + SWEEP_INTERVAL, self.sweep_count + 1);
            let clients = self.limiter.clients();
            clients.sweep_expired_records(self.sweep_count, now.wall);
        }
        let mut has_more = false;
        for follower in &mut self.followers {
            let peer = follower.peer;
            let options = ReadOptions {
                bytes_max: self.batch_bytes_max,
                excluded_source: Some(peer.id),
                includes_names: context.is_gossip_encrypted,
            };
            let mut send = |body| self.outbox.push_back(encode(self.local_id, peer, body));
            for ((index, stream), cursor) in (0_u8..).zip(streams).zip(&mut follower.cursors) {
                let pace = match (usize::from(index), context.is_node_ready) {
                    _ if context.is_leaving => SendPace::Urgent,
                    (ClientStore::PROFILE_STREAM, false) => SendPace::InitialRecordsOnly,
                    (ClientStore::PROFILE_STREAM, true) => SendPace::Coalesced,
                    _ => SendPace::Urgent,
                };
                has_more |= cursor.poll(stream, options, pace, now.monotonic, |after, records| {
                    send(MessageBody::Batch {
                        stream: index,
                        after,
                        records,
                    });
                });
            }
            let is_synced = |cursor: &Cursor| cursor.has_delivered(cursor.initial_sync_end_version);
            let is_due = follower.send_sync_done_at.is_some_and(|at| at <= now.monotonic);
            if is_due && follower.cursors.iter().all(is_synced) {
                follower.send_sync_done_at = Some(now.monotonic + RESEND_AFTER);
                send(MessageBody::InitialSyncDone {
                    is_sender_ready: context.is_node_ready,
                });
            }
        }
        has_more
    }

    /// Returns the next message to send.
    pub fn poll_transmit(&mut self) -> Option<(SocketAddr, Vec<u8>)> {
        self.outbox.pop_front()
    }

    /// Returns whether a joining node has the records of its cluster.
    pub(crate) fn has_initial_records(&self) -> bool {
        !self.source_peers.iter().any(|source| self.awaits_source(*source))
    }

    /// Returns whether a joining node waits for the records of `peer`.
    pub(crate) fn awaits_records_from(&self, peer: &ReplicaId) -> bool {
        let id = replica_hash(peer);
        self.source_peers.contains(&id) && self.awaits_source(id)
    }

    fn awaits_source(&self, id: u64) -> bool {
        !self.is_synced_by_ready_peer && !self.synced_sources.contains(&id)
    }

    /// Returns when the last batch arrived, or the sources changed.
    pub(crate) fn last_progress_at(&self) -> Duration {
        self.last_progress_at
    }

    /// Returns whether the followers have acknowledged every record.
    #[must_use]
    pub fn are_all_records_acked(&self) -> bool {
        let streams = self.limiter.clients().store().streams();
        let all_followers = self.followers.iter();
        let mut cursors = all_followers.flat_map(|it| it.cursors.iter().zip(streams));
        cursors.all(|(cursor, stream)| cursor.has_delivered(stream.latest_version()))
    }

    fn follower(&mut self, peer: SyncPeer) -> Option<&mut Follower> {
        self.followers.iter_mut().find(|it| it.peer.id == peer.id)
    }

    fn send(&mut self, to: SyncPeer, body: MessageBody) {
        self.outbox.push_back(encode(self.local_id, to, body));
    }
}

impl Cursor {
    fn new(stream: &dyn RecordStream) -> Self {
        Self {
            sent_version: 0,
            initial_sync_end_version: stream.latest_version(),
            in_flight: BTreeMap::new(),
            resend_after: RESEND_AFTER,
            coalesces_until: Duration::ZERO,
        }
    }

    fn has_delivered(&self, version: u64) -> bool {
        self.sent_version >= version && self.in_flight.range(..version).next().is_none()
    }

    /// Sends overdue and new batches. Returns whether more can be sent at once.
    fn poll(
        &mut self,
        stream: &dyn RecordStream,
        options: ReadOptions,
        pace: SendPace,
        now: Duration,
        mut send: impl FnMut(u64, Vec<u8>),
    ) -> bool {
        let head = match pace {
            SendPace::InitialRecordsOnly => self.initial_sync_end_version.max(self.sent_version),
            SendPace::Urgent | SendPace::Coalesced => stream.latest_version(),
        };
        if head == self.sent_version && self.in_flight.is_empty() {
            return false;
        }
        let mut has_timed_out = false;
        let unacknowledged = self.in_flight.iter_mut();
        let overdue = unacknowledged.filter(|(_, batch)| batch.sent_at + self.resend_after <= now);
        for (after, batch) in overdue {
            // Resend the whole version interval, without a size limit. The interval cannot have grown, because a changed
            // record moves to a newer version and is sent with that version.
            let whole = ReadOptions {
                bytes_max: usize::MAX,
                ..options
            };
            (batch.sent_at, batch.is_resent, has_timed_out) = (now, true, true);
            send(*after, stream.read(*after..batch.last_version, whole).0);
        }
        if has_timed_out {
            self.resend_after = (2 * self.resend_after).min(RESEND_AFTER_MAX);
        }
        for _ in 0..READS_PER_POLL_MAX {
            let waits = pace == SendPace::Coalesced
                && head - self.sent_version < UNACKED_BATCHES_MAX as u64
                && now < self.coalesces_until;
            if self.sent_version == head || self.in_flight.len() >= UNACKED_BATCHES_MAX || waits {
                return false;
            }
            let (records, to) = stream.read(self.sent_version..head, options);
            let after = std::mem::replace(&mut self.sent_version, to);
            if !records.is_empty() {
                let batch = SentBatch {
                    last_version: to,
                    sent_at: now,
                    is_resent: false,
                };
                self.in_flight.insert(after, batch);
                self.coalesces_until = now + COALESCE_DELAY;
                send(after, records);
            }
        }
        true
    }
}

fn encode(from: u64, to: SyncPeer, body: MessageBody) -> (SocketAddr, Vec<u8>) {
    let message = Message {
        sender_id: from,
        recipient_id: to.id,
        body,
    };
    let mut bytes = MAGIC.to_vec();
    bincode::encode_into_std_write(message, &mut bytes, bincode::config::standard())
        .expect("writing to a Vec does not fail");
    (to.address, bytes)
}

fn decode(bytes: &[u8]) -> Option<Message> {
    let config = bincode::config::standard().with_limit::<DECODED_BYTES_MAX>();
    let (message, _) = bincode::decode_from_slice(bytes.strip_prefix(MAGIC)?, config).ok()?;
    Some(message)
}

#[cfg(test)]
mod captures;
