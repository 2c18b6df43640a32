//! The UDP socket of membership and replication. It encrypts all that it sends, and drops what it cannot decrypt.
//!
//! Owns the socket, the sealing of what goes out and the opening of what comes in. Promises that a full
//! send buffer delays the gossip thread by a bounded time, that no datagram, however malformed, is more than
//! counted, and that under a key none is taken in that was recorded earlier.

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket as StdUdpSocket};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use rand::rngs::StdRng;
use rand::{RngCore, SeedableRng};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use weir_core::replica::ReplicaId;
use weir_telemetry::log::{debug, info, warn};

use super::fragment::{self, Content, Reassembly};
use super::legacy_replay::LegacyGuard;
use super::replay::{ReplayHandshake, ReplayGuard};
use super::stats::TransportCounters;
use crate::crypto::nonce::{IncarnationId, Sequencer};
use crate::crypto::seal::Envelope;

/// Asked of the kernel for each direction: a burst of thousands of datagrams fits while the thread is
/// busy. With the default of about 200 KiB, 9 % were lost at 50,000 changed keys a tick.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
/// Largest payload of a UDP datagram, and so of what may arrive: peers may be set to larger datagrams.
const RECEIVE_BYTES_MAX: usize = 65_535;
/// How often, a millisecond apart, room is looked for in a full send buffer before a datagram is dropped: what is lost is
/// repaired.
const SEND_RETRIES_MAX: u32 = 10;
const SEND_RETRY_DELAY: Duration = Duration::from_millis(1);

/// A bound socket that no runtime knows yet.
pub(crate) struct BoundSocket {
    socket: StdUdpSocket,
    /// The actual address.
    pub(crate) address: SocketAddr,
}

impl BoundSocket {
    /// Binds `address`; port 0 takes a free one.
    pub(crate) fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
        if address.is_ipv6() && address.ip().is_unspecified() {
            // `[::]` means every address, those of IPv4 too, whatever the system's default.
            socket.set_only_v6(false)?;
        }
        socket.set_nonblocking(true)?;
        grow_buffers(&socket);
        socket.bind(&address.into())?;
        let socket = StdUdpSocket::from(socket);
        let address = socket.local_addr()?;
        Ok(Self { socket, address })
    }

    /// Returns a socket without a port, which receives nothing. Sending would bind it, so the node must know no other address.
    pub(crate) fn unbound() -> io::Result<Self> {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        Ok(Self {
            socket: socket.into(),
            address: ([0, 0, 0, 0], 0).into(),
        })
    }
}

fn grow_buffers(socket: &Socket) {
    // The kernel caps silently what it may not grant, so the answer is read back.
    let asked = socket
        .set_recv_buffer_size(SOCKET_BUFFER_BYTES)
        .and_then(|()| socket.set_send_buffer_size(SOCKET_BUFFER_BYTES));
    let reported = socket.recv_buffer_size().unwrap_or(0);
    // Linux reports twice what it granted: the other half is for its own bookkeeping (socket(7)).
    let granted = if cfg!(target_os = "linux") {
        reported / 2
    } else {
        reported
    };
    if asked.is_err() || granted < SOCKET_BUFFER_BYTES {
        info!(
            asked = SOCKET_BUFFER_BYTES,
            granted,
            "gossip receive buffer is smaller than requested; raise net.core.rmem_max to reduce \
                 packet loss during bursts"
        );
    }
}

/// The socket with what seals and opens, shared by everything on the gossip thread.
pub(crate) struct Transport {
    /// Only watched for what can be read: each datagram that has left would wake the thread once more.
    socket: AsyncFd<StdUdpSocket>,
    envelope: Arc<ArcSwap<Envelope>>,
    sequence: Sequencer,
    counters: TransportCounters,
    // An IPv6 socket reaches IPv4 peers by their mapped addresses.
    is_ipv6: bool,
    plaintext_bytes_max: usize,
}

impl Transport {
    /// Registers `bound` with the current runtime. No datagram is larger than `datagram_bytes`, sealed.
    pub(crate) fn new(
        bound: BoundSocket,
        envelope: Arc<ArcSwap<Envelope>>,
        datagram_bytes: usize,
    ) -> io::Result<Self> {
        // SAFETY: the descriptor is that of the socket, which keeps it open for as long as it is watched.
        #[expect(
            unsafe_code,
            reason = "tokio cannot see that a socket of std keeps its descriptor"
        )]
        let socket = unsafe { AsyncFd::register_with_interest(bound.socket, Interest::READABLE) };
        Ok(Self {
            is_ipv6: bound.address.is_ipv6(),
            socket: socket?,
            envelope,
            sequence: Sequencer::new(IncarnationId::random(&mut StdRng::from_os_rng())),
            counters: TransportCounters::default(),
            plaintext_bytes_max: datagram_bytes.saturating_sub(Envelope::OVERHEAD_BYTES),
        })
    }

    pub(crate) fn counters(&self) -> &TransportCounters {
        &self.counters
    }

    /// The envelope in force.
    pub(crate) fn envelope(&self) -> Arc<Envelope> {
        self.envelope.load_full()
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.envelope.load().is_sealed()
    }

    fn encrypt(&self, parts: &[&[u8]], datagram: &mut Vec<u8>) {
        let envelope = self.envelope.load();
        envelope.encrypt_sequenced(self.sequence.next(), parts, datagram);
    }

    /// Sends `greeting` at once or not at all: the next datagram from there brings another.
    fn send_handshake(&self, to: SocketAddr, handshake: ReplayHandshake) {
        let mut datagram = Vec::new();
        self.encrypt(&[&handshake.to_plaintext()], &mut datagram);
        self.count_sent(to, self.socket.get_ref().send_to(&datagram, self.target(to)));
    }

    async fn send(&self, to: SocketAddr, datagram: &[u8]) {
        let target = self.target(to);
        for _ in 0..=SEND_RETRIES_MAX {
            let sent = self.socket.get_ref().send_to(datagram, target);
            if !matches!(&sent, Err(error) if error.kind() == io::ErrorKind::WouldBlock) {
                return self.count_sent(to, sent);
            }
            tokio::time::sleep(SEND_RETRY_DELAY).await;
        }
        self.counters.send_blocked.add(1);
    }

    fn count_sent(&self, to: SocketAddr, sent: io::Result<usize>) {
        match sent {
            Ok(bytes) => {
                self.counters.datagrams_sent.add(1);
                self.counters.bytes_sent.add(bytes as u64);
            }
            Err(error) => {
                self.counters.send_errors.add(1);
                debug!(%to, %error, "failed to send gossip datagram");
            }
        }
    }

    fn target(&self, to: SocketAddr) -> SocketAddr {
        match to.ip() {
            IpAddr::V4(ip) if self.is_ipv6 => (ip.to_ipv6_mapped(), to.port()).into(),
            _ => to,
        }
    }
}

/// Sends through a [`Transport`], with buffers of its own.
pub(crate) struct Sender {
    transport: Arc<Transport>,
    datagram: Vec<u8>,
    message_id: u32,
}

impl Sender {
    pub(crate) fn new(transport: Arc<Transport>) -> Self {
        Self {
            // Random, so that a restarted node does not continue a message of its former life.
            message_id: StdRng::from_os_rng().next_u32(),
            transport,
            datagram: Vec::new(),
        }
    }

    /// Sends one replication frame to every address in `to`, sealed once: the same ciphertext to all
    /// says no more than one of them.
    pub(crate) async fn send_frame(&mut self, to: &[SocketAddr], frame: &[u8]) {
        if frame.len() + fragment::FRAME_HEADER.len() > self.transport.plaintext_bytes_max {
            self.transport.counters.too_long.add(1);
            warn!(
                bytes = frame.len(),
                "replication frame exceeds the maximum datagram size"
            );
            return;
        }
        self.encrypt(&[fragment::FRAME_HEADER, frame]);
        for address in to {
            self.transport.send(*address, &self.datagram).await;
        }
    }

    /// Sends one membership message, in fragments if need be.
    pub(crate) async fn send_message(&mut self, to: SocketAddr, message: &[u8]) {
        self.message_id = self.message_id.wrapping_add(1);
        match fragment::split(message, self.message_id, self.transport.plaintext_bytes_max) {
            Ok(pieces) => {
                for (header, payload) in pieces {
                    self.encrypt(&[header.as_slice(), payload]);
                    self.transport.send(to, &self.datagram).await;
                }
            }
            Err(error) => {
                self.transport.counters.too_long.add(1);
                warn!(%error, "failed to send membership message");
            }
        }
    }

    fn encrypt(&mut self, parts: &[&[u8]]) {
        self.transport.encrypt(parts, &mut self.datagram);
    }
}

/// What arrived, opened.
#[derive(Debug)]
pub(crate) enum Received<'a> {
    /// A replication frame.
    Frame(&'a [u8]),
    /// A whole membership message and where to answer.
    Message(SocketAddr, Vec<u8>),
    /// A membership message that may be old: whoever is there is to be called, and says what is true now.
    Unverified(SocketAddr),
    /// Something that was counted, or a fragment that completes nothing yet.
    Nothing,
}

/// Receives through a [`Transport`]; there is one.
pub(crate) struct Receiver {
    transport: Arc<Transport>,
    datagram: Box<[u8]>,
    reassembly: Reassembly,
    guard: ReplayGuard,
    legacy_guard: LegacyGuard,
    rng: StdRng,
}

impl Receiver {
    /// The receiver of the replica `me`.
    pub(crate) fn new(transport: Arc<Transport>, me: &ReplicaId) -> Self {
        Self {
            guard: ReplayGuard::new(transport.sequence.incarnation()),
            transport,
            datagram: vec![0; RECEIVE_BYTES_MAX].into(),
            reassembly: Reassembly::default(),
            legacy_guard: LegacyGuard::new(me),
            rng: StdRng::from_os_rng(),
        }
    }

    /// Whether some live member does not number what it sends.
    pub(crate) fn set_legacy_peers(&mut self, has_legacy_peers: bool) {
        self.legacy_guard.has_legacy_peers = has_legacy_peers;
    }

    /// Waits until something may have arrived.
    pub(crate) async fn readable(&self) {
        if let Err(error) = self.transport.socket.readable().await {
            // Only when the runtime shuts down.
            debug!(%error, "gossip socket is unusable");
        }
    }

    /// The next datagram, or `None` when none is waiting.
    pub(crate) fn receive(&mut self, now: Duration) -> Option<Received<'_>> {
        let counters = &self.transport.counters;
        let rejected = self.guard.tick(self.transport.sequence.last(), now);
        counters.replayed.add(rejected.replayed);
        counters.unverified.add(rejected.unverified);
        if let Some(pending) = self.guard.next_verified() {
            let plaintext = self.datagram.get_mut(..pending.plaintext.len())?;
            plaintext.copy_from_slice(&pending.plaintext);
            return Some(decode(plaintext, pending.from, &mut self.reassembly, counters, now));
        }
        let socket = &self.transport.socket;
        let received = socket.try_io(Interest::READABLE, |socket| socket.recv_from(&mut self.datagram));
        let (length, from) = match received {
            Ok(received) => received,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return None,
            Err(error) => {
                // An ICMP answer to an earlier send, or memory pressure: of no lasting meaning.
                counters.receive_errors.add(1);
                debug!(%error, "failed to receive gossip datagram");
                return Some(Received::Nothing);
            }
        };
        counters.datagrams_received.add(1);
        counters.bytes_received.add(length as u64);
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        let datagram = self.datagram.get_mut(..length)?;
        let envelope = self.transport.envelope.load();
        let (stamp, plaintext) = match envelope.decrypt_sequenced(datagram) {
            Ok(opened) => opened,
            Err(reason) => {
                counters.count_rejected(reason);
                debug!(%from, %reason, "gossip datagram rejected");
                return Some(Received::Nothing);
            }
        };
        let Some(stamp) = stamp else {
            return Some(if envelope.is_sealed() {
                decode_legacy(plaintext, from, &mut self.legacy_guard, counters, now)
            } else {
                // Anybody can make one of these, so that a number would prove nothing.
                decode(plaintext, from, &mut self.reassembly, counters, now)
            });
        };
        let decision = self.guard.check(stamp, from, plaintext, now, &mut self.rng);
        if let Some(handshake) = decision.reply {
            self.transport.send_handshake(from, handshake);
        }
        Some(if decision.is_accepted {
            decode(plaintext, from, &mut self.reassembly, counters, now)
        } else {
            Received::Nothing
        })
    }
}

/// What `plaintext` carries, put together with the fragments in `reassembly`.
fn decode<'a>(
    plaintext: &'a [u8],
    from: SocketAddr,
    reassembly: &mut Reassembly,
    counters: &TransportCounters,
    now: Duration,
) -> Received<'a> {
    match fragment::parse(plaintext) {
        Ok(Content::Frame(frame)) => Received::Frame(frame),
        Ok(Content::Message(message)) => Received::Message(from, message.to_vec()),
        Ok(Content::Fragment(part)) => {
            let expired = reassembly.expired();
            let whole = reassembly.insert(from, part, now);
            counters.incomplete.add(reassembly.expired() - expired);
            whole.map_or(Received::Nothing, |message| Received::Message(from, message))
        }
        Err(error) => {
            counters.malformed.add(1);
            debug!(%from, %error, "gossip datagram rejected");
            Received::Nothing
        }
    }
}

/// As [`decode`], for what a node of the first release sealed, now or earlier.
fn decode_legacy<'a>(
    plaintext: &'a [u8],
    from: SocketAddr,
    guard: &mut LegacyGuard,
    counters: &TransportCounters,
    now: Duration,
) -> Received<'a> {
    let received = decode(plaintext, from, &mut guard.reassembly, counters, now);
    let is_unverified = match &received {
        Received::Frame(_) => !guard.has_legacy_peers,
        Received::Message(_, message) if guard.has_local_id(message) => false,
        Received::Message(_, message) if !LegacyGuard::may_have_changes(message) => return Received::Nothing,
        Received::Message(..) => true,
        Received::Unverified(_) | Received::Nothing => false,
    };
    if !is_unverified {
        return received;
    }
    counters.unverified.add(1);
    let is_message = matches!(received, Received::Message(..));
    if is_message && guard.allow_handshake(now) {
        Received::Unverified(from)
    } else {
        Received::Nothing
    }
}

#[cfg(test)]
mod tests;
