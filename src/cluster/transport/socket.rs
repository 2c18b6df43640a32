//! The UDP socket of membership and replication. It encrypts all that it sends, and drops what it cannot decrypt.
//!
//! A send never waits. If the send buffer is full, a frame stays with the caller, and any other datagram is dropped. A malformed
//! datagram is only counted. With a gossip key, replayed datagrams are rejected.

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket as StdUdpSocket};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use rand::rngs::StdRng;
use rand::{RngCore, SeedableRng};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use weir_core::gossip::codec::is_lease_frame;
use weir_core::replica::ReplicaId;
use weir_telemetry::log::{debug, info, warn};

use super::fragment::{self, DatagramContent, Reassembly};
use super::legacy_replay::LegacyReplayGuard;
use super::rejections::RejectedSenders;
use super::replay::{ReplayGuard, ReplayHandshake};
use super::stats::TransportCounters;
use crate::crypto::nonce::{IncarnationId, Sequencer};
use crate::crypto::seal::DatagramCipher;

/// The requested size of each kernel socket buffer, which holds a burst of thousands of datagrams while the thread is busy.
/// With the default of about 200 KiB, 9% were lost at 50,000 changed keys per tick.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
/// The size of the receive buffer. It fits any UDP payload, because peers may be configured for larger datagrams.
const RECEIVE_BYTES_MAX: usize = 65_535;

/// A bound socket that is not yet registered with a runtime.
pub(crate) struct BoundSocket {
    socket: StdUdpSocket,
    /// The local address, with the bound port.
    pub(crate) address: SocketAddr,
    pub(crate) rejected_senders: RejectedSenders,
}

impl BoundSocket {
    /// Binds `address`; port 0 takes a free one.
    pub(crate) fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
        if address.is_ipv6() && address.ip().is_unspecified() {
            // `[::]` must include the IPv4 addresses, regardless of the system default.
            socket.set_only_v6(false)?;
        }
        socket.set_nonblocking(true)?;
        grow_buffers(&socket);
        socket.bind(&address.into())?;
        let socket = StdUdpSocket::from(socket);
        let address = socket.local_addr()?;
        Ok(Self {
            socket,
            address,
            rejected_senders: RejectedSenders::default(),
        })
    }

    /// Returns a socket without a port, which receives nothing. Sending a datagram would bind the socket to a port, so use it
    /// only for a node that has no peer addresses.
    pub(crate) fn unbound() -> io::Result<Self> {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        Ok(Self {
            socket: socket.into(),
            address: ([0, 0, 0, 0], 0).into(),
            rejected_senders: RejectedSenders::default(),
        })
    }
}

fn grow_buffers(socket: &Socket) {
    // The kernel silently caps the size, so read it back.
    let asked = socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES);
    let asked = asked.and_then(|()| socket.set_send_buffer_size(SOCKET_BUFFER_BYTES));
    let sizes = [socket.recv_buffer_size(), socket.send_buffer_size()];
    for (size, (buffer, sysctl)) in sizes
        .into_iter()
        .zip([("receive", "rmem_max"), ("send", "wmem_max")])
    {
        // Linux reports twice what it granted: the other half is for its own bookkeeping (socket(7)).
        let granted = size.unwrap_or(0) / if cfg!(target_os = "linux") { 2 } else { 1 };
        if asked.is_err() || granted < SOCKET_BUFFER_BYTES {
            info!(
                asked = SOCKET_BUFFER_BYTES,
                granted,
                "gossip {buffer} buffer is smaller than requested; raise net.core.{sysctl} to reduce \
                 packet loss during bursts"
            );
        }
    }
}

/// The gossip socket and its encryption state, shared by all tasks of the gossip thread.
pub(crate) struct Transport {
    /// Registered for read readiness only, because write readiness would wake the thread after each sent datagram.
    socket: AsyncFd<StdUdpSocket>,
    envelope: Arc<ArcSwap<DatagramCipher>>,
    sequencer: Sequencer,
    counters: TransportCounters,
    rejected_senders: RejectedSenders,
    // An IPv6 socket reaches IPv4 peers by their mapped addresses.
    is_ipv6: bool,
    plaintext_bytes_max: usize,
}

impl Transport {
    /// Registers `bound` with the current runtime. `datagram_bytes_max` is the maximum size of a sent datagram after encryption.
    pub(crate) fn new(
        bound: BoundSocket,
        envelope: Arc<ArcSwap<DatagramCipher>>,
        datagram_bytes: usize,
    ) -> io::Result<Self> {
        // The deprecation concerns types that can close their descriptor early, which a socket of std cannot.
        #[expect(
            deprecated,
            reason = "most versions of tokio before 1.53.3 lack the replacement"
        )]
        let socket = AsyncFd::with_interest(bound.socket, Interest::READABLE);
        Ok(Self {
            is_ipv6: bound.address.is_ipv6(),
            socket: socket?,
            envelope,
            sequencer: Sequencer::new(IncarnationId::random(&mut StdRng::from_os_rng())),
            counters: TransportCounters::default(),
            rejected_senders: bound.rejected_senders,
            plaintext_bytes_max: datagram_bytes.saturating_sub(DatagramCipher::OVERHEAD_BYTES),
        })
    }

    pub(crate) fn counters(&self) -> &TransportCounters {
        &self.counters
    }

    /// Returns the current encryption state.
    pub(crate) fn envelope(&self) -> Arc<DatagramCipher> {
        self.envelope.load_full()
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.envelope.load().is_sealed()
    }

    fn encrypt(&self, parts: &[&[u8]], datagram: &mut Vec<u8>) {
        let envelope = self.envelope.load();
        envelope.encrypt_sequenced(self.sequencer.next(), parts, datagram);
    }

    /// Sends `handshake`. If it is lost, the peer's next datagram triggers another.
    fn send_handshake(&self, to: SocketAddr, handshake: ReplayHandshake) {
        let mut datagram = Vec::new();
        self.encrypt(&[&handshake.to_plaintext()], &mut datagram);
        if !self.try_send(to, &datagram) {
            self.counters.blocked_sends.add(1);
        }
    }

    /// Sends `datagram`. Returns false if the send buffer is full.
    fn try_send(&self, to: SocketAddr, datagram: &[u8]) -> bool {
        match self.socket.get_ref().send_to(datagram, self.to_socket_family(to)) {
            Ok(bytes) => {
                self.counters.datagrams_sent.add(1);
                self.counters.bytes_sent.add(bytes as u64);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return false,
            Err(error) => {
                self.counters.send_errors.add(1);
                debug!(%to, %error, "failed to send gossip datagram");
            }
        }
        true
    }

    /// Returns whether half of the send buffer is in use. Linux then reports the socket as not writable.
    fn is_half_full(&self) -> bool {
        let mut sockets = [PollFd::new(self.socket.get_ref(), PollFlags::OUT)];
        poll(&mut sockets, Some(&Timespec::default())) == Ok(0)
    }

    fn to_socket_family(&self, to: SocketAddr) -> SocketAddr {
        match to.ip() {
            IpAddr::V4(ip) if self.is_ipv6 => (ip.to_ipv6_mapped(), to.port()).into(),
            _ => to,
        }
    }
}

/// Sends frames and membership messages through a [`Transport`], using its own buffer.
pub(crate) struct Sender {
    transport: Arc<Transport>,
    datagram_buffer: Vec<u8>,
    message_id: u32,
    suspected_addresses: Vec<SocketAddr>,
}

impl Sender {
    pub(crate) fn new(transport: Arc<Transport>) -> Self {
        Self {
            // Random, so that a restarted node does not reuse a message ID of its previous incarnation.
            message_id: StdRng::from_os_rng().next_u32(),
            transport,
            datagram_buffer: Vec::new(),
            suspected_addresses: Vec::new(),
        }
    }

    /// Sets the peers that do not answer. Apart from probes, they may use only half of the send buffer.
    ///
    /// Linux queues the datagrams for a neighbor that ARP does not resolve, and charges them to the socket. A few such peers would
    /// leave no room for the others. Peers that are suspected for another reason still get everything.
    pub(crate) fn set_suspected_addresses(&mut self, addresses: impl Iterator<Item = SocketAddr>) {
        self.suspected_addresses.clear();
        self.suspected_addresses.extend(addresses);
    }

    /// Sends one replication frame to every address in `to`. The frame is encrypted only once, which is safe because identical
    /// copies of a ciphertext reveal nothing more than a single copy.
    ///
    /// Returns the addresses that remain because the send buffer is full.
    pub(crate) fn send_frame<'a>(&mut self, to: &'a [SocketAddr], frame: &[u8]) -> &'a [SocketAddr] {
        if frame.len() + fragment::FRAME_HEADER.len() > self.transport.plaintext_bytes_max {
            self.transport.counters.dropped_too_long.add(1);
            let bytes = frame.len();
            warn!(bytes, "replication frame exceeds the maximum datagram size");
            return &[];
        }
        self.encrypt(&[fragment::FRAME_HEADER, frame]);
        let may_be_probe = is_lease_frame(frame);
        let blocked = to.iter().position(|it| !self.try_send(*it, may_be_probe));
        &to[blocked.unwrap_or(to.len())..]
    }

    /// Sends one membership message, in fragments if need be.
    pub(crate) fn send_message(&mut self, to: SocketAddr, message: &[u8]) {
        self.message_id = self.message_id.wrapping_add(1);
        match fragment::split_message(message, self.message_id, self.transport.plaintext_bytes_max) {
            Ok(pieces) => {
                for (header, payload) in pieces {
                    self.encrypt(&[header.as_slice(), payload]);
                    if !self.try_send(to, false) {
                        self.transport.counters.blocked_sends.add(1);
                    }
                }
            }
            Err(error) => {
                self.transport.counters.dropped_too_long.add(1);
                warn!(%error, "failed to send membership message");
            }
        }
    }

    /// Sends the encrypted datagram, or drops it if `to` has used its part of the send buffer. Returns false if the buffer is full.
    fn try_send(&self, to: SocketAddr, may_be_probe: bool) -> bool {
        if !may_be_probe && self.suspected_addresses.contains(&to) && self.transport.is_half_full() {
            // Anti-entropy repairs the loss.
            self.transport.counters.blocked_sends.add(1);
            return true;
        }
        self.transport.try_send(to, &self.datagram_buffer)
    }

    fn encrypt(&mut self, parts: &[&[u8]]) {
        self.transport.encrypt(parts, &mut self.datagram_buffer);
    }
}

/// The content of a received datagram, after decryption and reassembly.
#[derive(Debug)]
pub(crate) enum Received<'a> {
    /// A replication frame.
    Frame(&'a [u8]),
    /// The sender's address and a complete membership message.
    MembershipMessage(SocketAddr, Vec<u8>),
    /// The source of a membership message that may be a replay. Start a handshake with it to get its current state.
    UnverifiedSender(SocketAddr),
    /// Nothing to process: a dropped datagram, or a fragment of an incomplete message.
    Nothing,
}

/// The single receiver of a [`Transport`], which decrypts datagrams, rejects replays and reassembles messages.
pub(crate) struct Receiver {
    transport: Arc<Transport>,
    datagram_buffer: Box<[u8]>,
    reassembly: Reassembly,
    replay_guard: ReplayGuard,
    legacy_guard: LegacyReplayGuard,
    rng: StdRng,
}

impl Receiver {
    /// Creates the receiver of the replica `me`.
    pub(crate) fn new(transport: Arc<Transport>, me: &ReplicaId) -> Self {
        Self {
            replay_guard: ReplayGuard::new(transport.sequencer.incarnation()),
            transport,
            datagram_buffer: vec![0; RECEIVE_BYTES_MAX].into(),
            reassembly: Reassembly::default(),
            legacy_guard: LegacyReplayGuard::new(me),
            rng: StdRng::from_os_rng(),
        }
    }

    /// Sets whether any live member sends datagrams without sequence numbers.
    pub(crate) fn set_has_legacy_peers(&mut self, has_legacy_peers: bool) {
        self.legacy_guard.has_legacy_peers = has_legacy_peers;
    }

    /// Waits until the socket may be readable.
    pub(crate) async fn readable(&self) {
        if let Err(error) = self.transport.socket.readable().await {
            // This error occurs only while the runtime shuts down.
            debug!(%error, "gossip socket is unusable");
        }
    }

    /// Returns the next datagram, or `None` if none is waiting.
    pub(crate) fn receive(&mut self, now: Duration) -> Option<Received<'_>> {
        let counters = &self.transport.counters;
        let last_sent = self.transport.sequencer.last_sequence();
        let rejected = self.replay_guard.tick(last_sent, now);
        counters.dropped_replayed.add(rejected.replayed);
        counters.dropped_unverified.add(rejected.unverified);
        if let Some(pending) = self.replay_guard.pop_verified_datagram() {
            let plaintext = self.datagram_buffer.get_mut(..pending.plaintext.len())?;
            plaintext.copy_from_slice(&pending.plaintext);
            let received = decode(plaintext, pending.from, &mut self.reassembly, counters, now);
            return Some(received);
        }
        let socket = &self.transport.socket;
        // The runtime updates readiness only while this thread waits, so a busy thread must ask the socket itself.
        let received = socket.get_ref().recv_from(&mut self.datagram_buffer);
        let (length, from) = match received {
            Ok(received) => received,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                // Clears the readiness. No event is lost, because the runtime polls on this thread.
                let _ = socket.try_io(Interest::READABLE, |_| Err::<(), _>(error));
                return None;
            }
            Err(error) => {
                // A transient error: an ICMP reply to an earlier send, or memory pressure.
                counters.receive_errors.add(1);
                debug!(%error, "failed to receive gossip datagram");
                return Some(Received::Nothing);
            }
        };
        counters.datagrams_received.add(1);
        counters.bytes_received.add(length as u64);
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        let datagram = self.datagram_buffer.get_mut(..length)?;
        let envelope = self.transport.envelope.load();
        let (stamp, plaintext) = match envelope.decrypt_sequenced(datagram) {
            Ok(opened) => opened,
            Err(reason) => {
                counters.count_rejected(reason);
                self.transport.rejected_senders.record(from, reason);
                debug!(%from, %reason, "gossip datagram rejected");
                return Some(Received::Nothing);
            }
        };
        let Some(stamp) = stamp else {
            return Some(if envelope.is_sealed() {
                decode_legacy(plaintext, from, &mut self.legacy_guard, counters, now)
            } else {
                // Unencrypted datagrams can be forged, so a sequence number would prove nothing.
                decode(plaintext, from, &mut self.reassembly, counters, now)
            });
        };
        let guard = &mut self.replay_guard;
        let decision = guard.check(stamp, from, plaintext, now, &mut self.rng);
        if let Some(handshake) = decision.reply {
            self.transport.send_handshake(from, handshake);
        }
        if !decision.is_accepted {
            return Some(Received::Nothing);
        }
        Some(decode(plaintext, from, &mut self.reassembly, counters, now))
    }
}

/// Decodes `plaintext`. A fragment is combined with the earlier ones in `reassembly`.
fn decode<'a>(
    plaintext: &'a [u8],
    from: SocketAddr,
    reassembly: &mut Reassembly,
    counters: &TransportCounters,
    now: Duration,
) -> Received<'a> {
    match fragment::parse_datagram_content(plaintext) {
        Ok(DatagramContent::Frame(frame)) => Received::Frame(frame),
        Ok(DatagramContent::Message(message)) => Received::MembershipMessage(from, message.to_vec()),
        Ok(DatagramContent::Fragment(part)) => {
            let expired = reassembly.expired();
            let whole = reassembly.insert(from, part, now);
            counters.dropped_incomplete.add(reassembly.expired() - expired);
            whole.map_or(Received::Nothing, |message| {
                Received::MembershipMessage(from, message)
            })
        }
        Err(error) => {
            counters.dropped_malformed.add(1);
            debug!(%from, %error, "gossip datagram rejected");
            Received::Nothing
        }
    }
}

/// Like [`decode`], for an encrypted datagram of the first release, which may be a replay.
fn decode_legacy<'a>(
    plaintext: &'a [u8],
    from: SocketAddr,
    guard: &mut LegacyReplayGuard,
    counters: &TransportCounters,
    now: Duration,
) -> Received<'a> {
    let received = decode(plaintext, from, &mut guard.reassembly, counters, now);
    let is_unverified = match &received {
        Received::Frame(_) => !guard.has_legacy_peers,
        Received::MembershipMessage(_, message) if guard.contains_local_id(message) => false,
        Received::MembershipMessage(_, message) if !LegacyReplayGuard::may_carry_state_changes(message) => {
            return Received::Nothing;
        }
        Received::MembershipMessage(..) => true,
        Received::UnverifiedSender(_) | Received::Nothing => false,
    };
    if !is_unverified {
        return received;
    }
    counters.dropped_unverified.add(1);
    let is_message = matches!(received, Received::MembershipMessage(..));
    if is_message && guard.allow_handshake(now) {
        Received::UnverifiedSender(from)
    } else {
        Received::Nothing
    }
}

#[cfg(test)]
mod tests;
