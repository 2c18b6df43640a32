//! Replay protection: uses sequence numbers to accept only fresh datagrams. This module does no I/O.
//!
//! An attacker can resend a recorded datagram after either node has restarted. A restarted receiver has lost its replay window,
//! and a restarted sender has different state. A receiver therefore challenges each new incarnation of a sender with a random
//! nonce. Only a running node can respond, and the response states which of the sender's sequence numbers are recent. The
//! receiver accepts each recent number once (as in RFC 4303, section 3.4.3).
//!
//! A response is valid for [`VERIFICATION_TTL`], and is renewed before it expires. Without a valid response, datagrams are
//! buffered until a response arrives.
//!
//! The state of a sender can be dropped at any time, which only causes a new challenge. No datagram triggers more than one
//! [`ReplayHandshake`], and all state is bounded for any input.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngCore;

use crate::crypto::nonce::{DatagramId, IncarnationId};

/// The age below which a sequence number always counts as recent. A number that is more than twice as old never counts as
/// recent. The value exceeds any round-trip time, because a buffered datagram waits one round trip for the challenge response.
pub(crate) const RECENT_SEQUENCE_AGE: Duration = Duration::from_secs(1);
/// How long a challenge response is valid. This is also the maximum age at which a replayed datagram that was addressed to
/// another node can be accepted.
pub(crate) const VERIFICATION_TTL: Duration = Duration::from_secs(20);
/// The age of a challenge response at which the sender is challenged again. With 100 peers, this causes ten challenges per
/// second. In a cluster of that size, each pair of peers exchanges datagrams every few seconds.
const REVERIFY_AFTER: Duration = Duration::from_secs(10);
/// The maximum number of tracked sender incarnations, which is more than chitchat supports. Each takes 1 kB.
const TRACKED_SENDERS_MAX: usize = 2_048;
/// How long the state of a sender is retained after its last response.
const SENDER_RETENTION: Duration = Duration::from_secs(600);
/// The bounds on datagrams that wait for a challenge response. They fit one round trip of traffic from all peers to a new node.
const PENDING_DATAGRAMS_MAX: usize = 512;
const PENDING_DATAGRAM_BYTES_MAX: usize = 1 << 20;
const PENDING_DATAGRAM_AGE_MAX: Duration = Duration::from_secs(2);
/// The maximum number of outstanding challenges: one for each peer of the largest cluster.
const CHALLENGES_MAX: usize = 1_024;
const CHALLENGE_AGE_MAX: Duration = Duration::from_secs(5);
/// The minimum time before a challenge, which may have been lost, is resent. Another datagram from the sender triggers the
/// resend.
const CHALLENGE_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A challenge-response message by which two incarnations prove to each other that they are running. A zero field is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplayHandshake {
    /// The nonce of the challenge that this message responds to.
    response_nonce: u64,
    /// In a response, the highest sequence number of the sender that may be old. The receiver accepts only higher numbers.
    sequence_floor: u64,
    /// A nonce that the receiver must return in its response.
    challenge_nonce: u64,
}

impl ReplayHandshake {
    /// The channel byte that marks a replay handshake. The [`fragment`](super::fragment) module does not use this value.
    const CHANNEL: u8 = 3;
    const ENCODED_BYTES: usize = 25;

    pub(crate) fn to_plaintext(self) -> [u8; Self::ENCODED_BYTES] {
        let mut plaintext = [Self::CHANNEL; Self::ENCODED_BYTES];
        let fields = [self.response_nonce, self.sequence_floor, self.challenge_nonce];
        for (chunk, field) in plaintext[1..].as_chunks_mut::<8>().0.iter_mut().zip(fields) {
            *chunk = field.to_be_bytes();
        }
        plaintext
    }

    /// Parses a handshake, or returns `None` for any other `plaintext`. Ignores trailing bytes that a later version may add.
    fn parse(plaintext: &[u8]) -> Option<Self> {
        let (&Self::CHANNEL, fields) = plaintext.split_first()? else {
            return None;
        };
        let (response, fields) = fields.split_first_chunk()?;
        let (recent_after, fields) = fields.split_first_chunk()?;
        let (challenge, _) = fields.split_first_chunk()?;
        Some(Self {
            response_nonce: u64::from_be_bytes(*response),
            sequence_floor: u64::from_be_bytes(*recent_after),
            challenge_nonce: u64::from_be_bytes(*challenge),
        })
    }
}

/// The result of the replay check of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplayDecision {
    /// Whether to process the datagram now. False for a replay, for a handshake, and for a datagram that is buffered until its
    /// sender responds to a challenge.
    pub(crate) is_accepted: bool,
    /// The handshake to send to the source address.
    pub(crate) reply: Option<ReplayHandshake>,
}

impl ReplayDecision {
    fn skip(reply: Option<ReplayHandshake>) -> Self {
        Self {
            is_accepted: false,
            reply,
        }
    }
}

/// A decrypted datagram that is buffered until its sender responds to a challenge.
#[derive(Debug)]
pub(crate) struct PendingDatagram {
    id: DatagramId,
    pub(crate) from: SocketAddr,
    pub(crate) plaintext: Box<[u8]>,
    received_at: Duration,
}

/// The numbers of rejected datagrams, by reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RejectCounts {
    /// Datagrams whose sequence number was a duplicate or too old.
    pub(crate) replayed: u64,
    /// Datagrams whose sender did not respond to the challenge in time.
    pub(crate) unverified: u64,
}

#[derive(Debug)]
struct Challenge {
    incarnation: IncarnationId,
    peer_address: SocketAddr,
    nonce: u64,
    first_sent_at: Duration,
    last_sent_at: Duration,
}

/// Rejects replayed datagrams, using challenges and a replay window per sender.
#[derive(Debug)]
pub(crate) struct ReplayGuard {
    me: IncarnationId,
    sent_sequence: DelayedSequence,
    senders: HashMap<IncarnationId, ReplayWindow>,
    // This queue and the following ones are ordered oldest first.
    challenges: VecDeque<Challenge>,
    pending_datagrams: VecDeque<PendingDatagram>,
    pending_datagram_bytes: usize,
    verified_datagrams: VecDeque<PendingDatagram>,
    reject_counts: RejectCounts,
}

impl ReplayGuard {
    pub(crate) fn new(me: IncarnationId) -> Self {
        Self {
            me,
            sent_sequence: DelayedSequence::default(),
            senders: HashMap::new(),
            challenges: VecDeque::new(),
            pending_datagrams: VecDeque::new(),
            pending_datagram_bytes: 0,
            verified_datagrams: VecDeque::new(),
            reject_counts: RejectCounts::default(),
        }
    }

    /// Records that `sent` is this node's newest sequence number at `now`. Returns the numbers of datagrams rejected since the
    /// last call.
    ///
    /// Call this method frequently, because challenge responses report a sequence number that an earlier call recorded.
    pub(crate) fn tick(&mut self, sent: u64, now: Duration) -> RejectCounts {
        self.sent_sequence.update(sent, now);
        let is_old = |held: &PendingDatagram| now.saturating_sub(held.received_at) > PENDING_DATAGRAM_AGE_MAX;
        while self.pending_datagrams.front().is_some_and(is_old) {
            self.drop_oldest_pending_datagram();
        }
        std::mem::take(&mut self.reject_counts)
    }

    /// Returns the next buffered datagram whose sender has been verified.
    pub(crate) fn pop_verified_datagram(&mut self) -> Option<PendingDatagram> {
        self.verified_datagrams.pop_front()
    }

    /// Checks whether a decrypted datagram is a replay.
    pub(crate) fn check(
        &mut self,
        stamp: DatagramId,
        from: SocketAddr,
        plaintext: &[u8],
        now: Duration,
        rng: &mut impl RngCore,
    ) -> ReplayDecision {
        if stamp.incarnation == self.me {
            // This node sent the datagram itself. Either a seed address points to this node, or the datagram was echoed.
            return ReplayDecision::skip(None);
        }
        if let Some(handshake) = ReplayHandshake::parse(plaintext) {
            return ReplayDecision::skip(self.handle_handshake(stamp.incarnation, from, handshake, now, rng));
        }
        let window = self.senders.get_mut(&stamp.incarnation);
        let proof_age = window.as_ref().map(|it| it.verification_age(now));
        let proof_age = proof_age.unwrap_or(Duration::MAX);
        let is_accepted = if let Some(window) = window.filter(|_| proof_age <= VERIFICATION_TTL) {
            if !window.try_accept_sequence(stamp.sequence) {
                self.reject_counts.replayed += 1;
                return ReplayDecision::skip(None);
            }
            true
        } else {
            self.add_pending_datagram(stamp, from, plaintext, now);
            false
        };
        // To prevent traffic amplification, a datagram that is shorter than a handshake does not trigger a challenge. Every
        // real peer soon sends a longer datagram.
        let may_challenge = proof_age >= REVERIFY_AFTER && plaintext.len() >= ReplayHandshake::ENCODED_BYTES;
        let challenge = may_challenge.then(|| self.issue_challenge(stamp.incarnation, from, now, rng));
        let reply = challenge.flatten().map(|challenge| ReplayHandshake {
            response_nonce: 0,
            sequence_floor: 0,
            challenge_nonce: challenge,
        });
        ReplayDecision { is_accepted, reply }
    }

    fn add_pending_datagram(&mut self, stamp: DatagramId, from: SocketAddr, plaintext: &[u8], now: Duration) {
        self.pending_datagram_bytes += plaintext.len();
        self.pending_datagrams.push_back(PendingDatagram {
            id: stamp,
            from,
            plaintext: plaintext.into(),
            received_at: now,
        });
        while self.pending_datagrams.len() > PENDING_DATAGRAMS_MAX
            || self.pending_datagram_bytes > PENDING_DATAGRAM_BYTES_MAX
        {
            self.drop_oldest_pending_datagram();
        }
    }

    fn drop_oldest_pending_datagram(&mut self) {
        if let Some(held) = self.pending_datagrams.pop_front() {
            self.pending_datagram_bytes -= held.plaintext.len();
            self.reject_counts.unverified += 1;
        }
    }

    /// Returns the nonce with which to challenge `incarnation` at `from`, or `None` if a challenge was just sent.
    fn issue_challenge(
        &mut self,
        incarnation: IncarnationId,
        from: SocketAddr,
        now: Duration,
        rng: &mut impl RngCore,
    ) -> Option<u64> {
        self.challenges
            .retain(|sent| now.saturating_sub(sent.first_sent_at) <= CHALLENGE_AGE_MAX);
        let same = |sent: &&mut Challenge| sent.incarnation == incarnation && sent.peer_address == from;
        if let Some(sent) = self.challenges.iter_mut().find(same) {
            let is_due = now.saturating_sub(sent.last_sent_at) >= CHALLENGE_RETRY_INTERVAL;
            return is_due.then(|| {
                sent.last_sent_at = now;
                sent.nonce
            });
        }
        if self.challenges.len() >= CHALLENGES_MAX {
            self.challenges.pop_front();
        }
        let nonce = rng.next_u64().max(1);
        self.challenges.push_back(Challenge {
            incarnation,
            peer_address: from,
            nonce,
            first_sent_at: now,
            last_sent_at: now,
        });
        Some(nonce)
    }

    /// Handles a handshake, and returns the reply. Every challenge gets a response, even from an unknown sender, because the
    /// response is useless to any other node.
    fn handle_handshake(
        &mut self,
        incarnation: IncarnationId,
        from: SocketAddr,
        handshake: ReplayHandshake,
        now: Duration,
        rng: &mut impl RngCore,
    ) -> Option<ReplayHandshake> {
        let answered = |sent: &Challenge| {
            let is_young = now.saturating_sub(sent.first_sent_at) <= CHALLENGE_AGE_MAX;
            is_young && sent.incarnation == incarnation && sent.nonce == handshake.response_nonce
        };
        if self.challenges.iter().any(answered) {
            self.mark_verified(incarnation, handshake.sequence_floor, now);
        }
        if handshake.challenge_nonce == 0 {
            return None;
        }
        let window = self.senders.get(&incarnation);
        let is_known = window.is_some_and(|window| window.verification_age(now) < REVERIFY_AFTER);
        let challenge = (!is_known).then(|| self.issue_challenge(incarnation, from, now, rng));
        Some(ReplayHandshake {
            response_nonce: handshake.challenge_nonce,
            sequence_floor: self.sent_sequence.delayed_value,
            challenge_nonce: challenge.flatten().unwrap_or(0),
        })
    }

    /// Marks `incarnation` as verified, so that each of its sequence numbers above `recent_after` is accepted once.
    fn mark_verified(&mut self, incarnation: IncarnationId, recent_after: u64, now: Duration) {
        self.challenges.retain(|sent| sent.incarnation != incarnation);
        if !self.senders.contains_key(&incarnation) {
            self.evict_senders(now);
        }
        let window = self.senders.entry(incarnation).or_default();
        window.renew_verification(recent_after, now);
        for held in std::mem::take(&mut self.pending_datagrams) {
            if held.id.incarnation != incarnation {
                self.pending_datagrams.push_back(held);
                continue;
            }
            self.pending_datagram_bytes -= held.plaintext.len();
            if window.try_accept_sequence(held.id.sequence) {
                self.verified_datagrams.push_back(held);
            } else {
                self.reject_counts.replayed += 1;
            }
        }
    }

    fn evict_senders(&mut self, now: Duration) {
        self.senders
            .retain(|_, window| window.verification_age(now) <= SENDER_RETENTION);
        if self.senders.len() >= TRACKED_SENDERS_MAX {
            let oldest = self.senders.iter().min_by_key(|(_, window)| window.verified_at);
            if let Some(oldest) = oldest.map(|(incarnation, _)| *incarnation) {
                self.senders.remove(&oldest);
            }
        }
    }
}

/// The sliding window of the sequence numbers accepted from one incarnation.
#[derive(Debug, Default)]
struct ReplayWindow {
    newest_sequence: u64,
    /// Sequence numbers up to this one may be old, and are rejected.
    sequence_floor: u64,
    /// One bit for each accepted sequence number, in a ring buffer.
    seen: Box<SeenBitmap>,
    /// The time of the sender's last challenge response.
    verified_at: Duration,
}

impl ReplayWindow {
    fn renew_verification(&mut self, recent_after: u64, now: Duration) {
        self.advance(recent_after);
        self.sequence_floor = self.sequence_floor.max(recent_after);
        self.verified_at = now;
    }

    fn verification_age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.verified_at)
    }

    /// Accepts `number` and returns true, unless it is a duplicate or may be old.
    fn try_accept_sequence(&mut self, number: u64) -> bool {
        self.advance(number);
        number > self.sequence_floor && self.seen.insert(number, self.newest_sequence)
    }

    fn advance(&mut self, number: u64) {
        if number > self.newest_sequence {
            self.seen.clear_between(self.newest_sequence, number);
            self.newest_sequence = number;
        }
    }
}

/// A ring bitmap that records which of the newest sequence numbers have been seen (RFC 6479). It covers at least 8,128 numbers,
/// which is as many as a node can send in a quarter of a second.
#[derive(Debug)]
struct SeenBitmap([u64; Self::WORDS]);

impl Default for SeenBitmap {
    fn default() -> Self {
        Self([0; Self::WORDS])
    }
}

impl SeenBitmap {
    const WORDS: usize = 128;

    fn word_mut(&mut self, index: u64) -> &mut u64 {
        let slot = usize::try_from(index % Self::WORDS as u64).unwrap_or(0);
        &mut self.0[slot]
    }

    /// Clears the words after the one that holds `newest`, up to and including the one that holds `number`.
    fn clear_between(&mut self, newest: u64, number: u64) {
        for index in (newest / 64 + 1..=number / 64).take(Self::WORDS) {
            *self.word_mut(index) = 0;
        }
    }

    /// Marks `number` as seen. Returns false if it was seen before, or is too far behind `newest` to be in the ring.
    fn insert(&mut self, number: u64, newest: u64) -> bool {
        if number / 64 + Self::WORDS as u64 <= newest / 64 {
            return false;
        }
        let bit = 1 << (number % 64);
        let word = self.word_mut(number / 64);
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }
}

/// Tracks the value that an increasing sequence number had a short time ago.
#[derive(Debug, Default)]
struct DelayedSequence {
    /// The sequence number as it was between one and two times [`RECENT_SEQUENCE_AGE`] ago, provided that updates are frequent.
    /// After a process pause, the value can be older. That is safe, because the process still has the state that it sent before
    /// the pause.
    delayed_value: u64,
    latest_sample: u64,
    sampled_at: Duration,
}

impl DelayedSequence {
    /// Records that the sequence number is `number` at `now`.
    fn update(&mut self, number: u64, now: Duration) {
        if now.saturating_sub(self.sampled_at) >= RECENT_SEQUENCE_AGE {
            self.delayed_value = self.latest_sample;
            self.latest_sample = number;
            self.sampled_at = now;
        }
    }
}

#[cfg(test)]
mod tests;
