//! Implements chitchat's transport on the gossip socket.
//!
//! chitchat handles whole messages, not datagrams. They are sent through a dedicated [`Sender`], and received through a bounded
//! queue that the gossip thread's receive loop fills. `recv` keeps no state across its await, because chitchat cancels it in a
//! `select!`. Redundant messages are not sent.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use async_trait::async_trait;
use chitchat::transport::{Socket, Transport as ChitchatTransport};
use chitchat::{Chitchat, ChitchatMessage, Deserializable, Serializable};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use tokio::sync::{mpsc, watch};
use weir_core::counters::Counters;
use weir_core::table::CapacityLoss;
use weir_telemetry::log::debug;

use super::departure_receipts::DepartureReceipts;
use super::handshake_filter::HandshakeFilter;
use super::{addresses, member_limit};
use crate::clock::Clock;
use crate::transport::socket::Sender;

/// The capacity of chitchat's receive queue; each peer has one or two handshakes in flight. Further messages are dropped, and
/// the next gossip round repairs the loss.
pub(crate) const INBOX_MESSAGES_MAX: usize = 256;

/// The maximum number of peers that get one handshake: as many as chitchat selects in a round.
const HANDSHAKE_FANOUT_MAX: usize = 3;
/// The size at which [`MessageSenders`] starts over: several times the largest cluster.
const SENDERS_MAX: usize = 4_096;

/// The encoding of an ACK with an empty delta, which chitchat sends in every handshake without changes.
const EMPTY_ACK: [u8; 5] = [0x53, 0xb0, 0, 2, 0];

/// The sender's address and the bytes of a received membership message.
pub(crate) type InboxMessage = (SocketAddr, Vec<u8>);

/// The addresses from which membership messages have arrived. Subscribers are notified of a new one.
pub(crate) type MessageSenders = watch::Sender<BTreeSet<SocketAddr>>;

/// The shared chitchat state. The cell starts empty, because the socket must be created before chitchat.
type ChitchatCell = Arc<OnceLock<Arc<tokio::sync::Mutex<Chitchat>>>>;

/// The chitchat transport, whose single socket can be opened once.
pub(crate) struct GossipTransport {
    socket: Mutex<Option<GossipSocket>>,
    chitchat: ChitchatCell,
    pub(crate) receipts: DepartureReceipts,
    pub(crate) senders: MessageSenders,
}

impl GossipTransport {
    pub(crate) fn new(
        sender: Sender,
        inbox: mpsc::Receiver<InboxMessage>,
        handshakes: HandshakeFilter,
        clock: Clock,
        counters: Arc<Counters>,
    ) -> Self {
        let (members, receipts) = (ChitchatCell::default(), DepartureReceipts::default());
        let senders = MessageSenders::default();
        let socket = GossipSocket {
            sender,
            inbox,
            handshake_filter: handshakes,
            clock,
            chitchat: Arc::clone(&members),
            receipts: receipts.clone(),
            senders: senders.clone(),
            counters,
            rng: StdRng::from_os_rng(),
            send_buffer: Vec::new(),
        };
        Self {
            socket: Mutex::new(Some(socket)),
            chitchat: members,
            receipts,
            senders,
        }
    }

    /// Starts enforcing the size limit on the member list of `chitchat`. Until this is called, incoming messages are dropped.
    pub(crate) fn enable_member_limit(&self, chitchat: Arc<tokio::sync::Mutex<Chitchat>>) {
        self.chitchat.get_or_init(|| chitchat);
    }
}

#[async_trait]
impl ChitchatTransport for GossipTransport {
    async fn open(&self, _listen_addr: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let mut slot = self.socket.lock().unwrap_or_else(PoisonError::into_inner);
        match slot.take() {
            Some(socket) => Ok(Box::new(socket)),
            None => anyhow::bail!("the gossip socket was opened twice"),
        }
    }
}

struct GossipSocket {
    sender: Sender,
    inbox: mpsc::Receiver<InboxMessage>,
    handshake_filter: HandshakeFilter,
    clock: Clock,
    chitchat: ChitchatCell,
    receipts: DepartureReceipts,
    senders: MessageSenders,
    counters: Arc<Counters>,
    rng: StdRng,
    send_buffer: Vec<u8>,
}

impl GossipSocket {
    /// Returns the recipients of a handshake that chitchat addresses to `to`.
    fn handshake_recipients(&mut self, to: SocketAddr) -> Vec<SocketAddr> {
        let chitchat = self.chitchat.get().and_then(|it| it.try_lock().ok());
        let all = chitchat.map_or_else(|| [to].into(), |it| addresses::destinations(&it, to));
        let mut chosen = all
            .into_iter()
            .choose_multiple(&mut self.rng, HANDSHAKE_FANOUT_MAX);
        chosen.retain(|peer| {
            self.handshake_filter
                .needs_handshake(*peer, self.clock.monotonic())
        });
        chosen
    }

    fn record_sender(&self, from: SocketAddr) {
        self.senders.send_if_modified(|senders| {
            if senders.len() >= SENDERS_MAX {
                senders.clear();
            }
            senders.insert(from)
        });
    }

    /// Decodes the message in `bytes`, omitting the members that exceed the member limit.
    fn decode_message(&self, bytes: &mut Vec<u8>) -> Option<ChitchatMessage> {
        // All other users of the lock run on this thread, and do not hold it across an await.
        let chitchat = self.chitchat.get()?.try_lock().ok()?;
        let members = chitchat.node_states();
        let used_bytes = member_limit::digest_size_bytes(members.keys());
        let removed = member_limit::remove_excess_members(bytes, used_bytes, |id| members.contains_key(id))?;
        let losses = self.counters.losses();
        losses.add(CapacityLoss::MemberIgnored, removed.into());
        deserialize(bytes)
    }
}

#[async_trait]
impl Socket for GossipSocket {
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> anyhow::Result<()> {
        let recipients = match message {
            ChitchatMessage::Syn { .. } => self.handshake_recipients(to),
            _ => vec![to],
        };
        if recipients.is_empty() {
            return Ok(());
        }
        if has_changes(&message) {
            self.handshake_filter.record_state_change(self.clock.monotonic());
        } else if let ChitchatMessage::SynAck { .. } | ChitchatMessage::Ack { .. } = message {
            self.receipts.record(to);
        }
        self.send_buffer.clear();
        message.serialize(&mut self.send_buffer);
        if self.send_buffer != EMPTY_ACK {
            for recipient in recipients {
                self.sender.send_message(recipient, &self.send_buffer);
            }
        }
        Ok(())
    }

    async fn recv(&mut self) -> anyhow::Result<(SocketAddr, ChitchatMessage)> {
        loop {
            let Some((from, mut bytes)) = self.inbox.recv().await else {
                anyhow::bail!("the gossip thread has stopped receiving");
            };
            if bytes == EMPTY_ACK {
                // Ignore empty ACKs, which older versions still send.
                continue;
            }
            if let Some(message) = self.decode_message(&mut bytes) {
                self.record_sender(from);
                let now = self.clock.monotonic();
                match message {
                    ChitchatMessage::Syn { .. } => self.handshake_filter.record_syn(from, now),
                    _ => self.handshake_filter.record_reply(from, now),
                }
                if has_changes(&message) {
                    self.handshake_filter.record_state_change(now);
                }
                return Ok((from, message));
            }
            debug!(%from, bytes = bytes.len(), "malformed membership message");
        }
    }
}

/// Returns whether `message` carries state changes, not only heartbeats. An empty delta is a single terminator byte.
fn has_changes(message: &ChitchatMessage) -> bool {
    matches!(message, ChitchatMessage::SynAck { delta, .. } | ChitchatMessage::Ack { delta } if delta.serialized_len() > 1)
}

/// Decodes a message. chitchat's decoder has assertions on its input, so a panic is treated as a malformed message.
fn deserialize(bytes: &[u8]) -> Option<ChitchatMessage> {
    let decode = AssertUnwindSafe(|| ChitchatMessage::deserialize(&mut &*bytes));
    catch_unwind(decode).ok()?.ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_truncated_message_is_ignored() {
        let bad_cluster = ChitchatMessage::BadCluster.serialize_to_vec();
        assert_eq!(deserialize(&bad_cluster), Some(ChitchatMessage::BadCluster));
        assert_eq!(deserialize(&[]), None);
        for length in 0..bad_cluster.len() {
            assert_eq!(deserialize(&bad_cluster[..length]), None);
        }
    }

    #[test]
    fn what_is_left_out_is_an_acknowledgement_that_brings_nothing() {
        let message = deserialize(&EMPTY_ACK).unwrap();
        assert!(matches!(message, ChitchatMessage::Ack { .. }), "{message:?}");
        assert_eq!(message.serialize_to_vec(), EMPTY_ACK);
    }

    proptest! {
        #[test]
        fn random_bytes_behind_a_valid_header_never_panic(
            kind in 0_u8..5,
            tail in prop::collection::vec(any::<u8>(), 0..200),
        ) {
            let mut bytes = ChitchatMessage::BadCluster.serialize_to_vec();
            bytes.truncate(3);
            bytes.push(kind);
            bytes.extend(tail);
            let _ = deserialize(&bytes);
        }
    }
}
