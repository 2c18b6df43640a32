//! Replay protection: accepts only fresh datagrams, by their sequence numbers.
//!
//! Pure. Whoever recorded a sealed datagram can send it again: after a restart of its receiver, which has forgotten what it
//! had seen, or of its sender, which would say something else by now. So a receiver asks each life that it hears of, with a
//! secret made up for it. Only a node that lives can answer, and it says which of its numbers are recent. Of these the receiver
//! takes each once (after RFC 4303, section 3.4.3). An answer is good for [`PROOF_AGE_MAX`], and asked for anew in time; without
//! one, what comes is held for as long as an answer takes.
//!
//! What is known of a life can be forgotten at any time: then it is asked again. Promises that no datagram is answered by
//! more than one [`ReplayHandshake`], and that nothing here grows beyond its bound, whatever arrives.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngCore;

use crate::crypto::nonce::{IncarnationId, DatagramId};

/// What was numbered in this time is recent, and of twice that nothing: above any round trip, since what is held has to wait
/// for one.
pub(crate) const RECENT_AGE: Duration = Duration::from_secs(1);
/// How long an answer is good for. A copy of what was meant for another node can be as old when it is taken.
pub(crate) const PROOF_AGE_MAX: Duration = Duration::from_secs(20);
/// The age at which the next answer is asked for. Of a hundred peers that makes ten questions a second, and peers in such a
/// cluster hear from each other every few seconds.
const PROOF_RENEW_AGE: Duration = Duration::from_secs(10);
/// Lives that are known: more than chitchat can carry. Each takes a kilobyte.
const SENDERS_MAX: usize = 2_048;
/// What is known of a life that has gone is kept for so long.
const SENDER_RETENTION: Duration = Duration::from_secs(600);
/// Room for datagrams that wait for an answer: those of a round trip, when a node has just started and all peers call it.
const PENDING_MAX: usize = 512;
const PENDING_BYTES_MAX: usize = 1 << 20;
const PENDING_AGE_MAX: Duration = Duration::from_secs(2);
/// Questions that wait for an answer: one for each peer of the largest cluster.
const CHALLENGES_MAX: usize = 1_024;
const CHALLENGE_AGE_MAX: Duration = Duration::from_secs(5);
/// A question may be lost. It is repeated after this time, when another datagram comes.
const CHALLENGE_INTERVAL: Duration = Duration::from_millis(50);

/// How two lives prove to each other that they are there. Zero stands for nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplayHandshake {
    /// The secret that was asked with.
    response: u64,
    /// With an answer: what the sender numbered up to here may be old.
    recent_after: u64,
    /// A secret to be answered with.
    challenge: u64,
}

impl ReplayHandshake {
    /// The channel byte that [`fragment`](super::fragment) leaves free.
    const CHANNEL: u8 = 3;
    const BYTES: usize = 25;

    pub(crate) fn to_plaintext(self) -> [u8; Self::BYTES] {
        let mut plaintext = [Self::CHANNEL; Self::BYTES];
        let fields = [self.response, self.recent_after, self.challenge];
        for (chunk, field) in plaintext[1..].chunks_exact_mut(8).zip(fields) {
            chunk.copy_from_slice(&field.to_be_bytes());
        }
        plaintext
    }

    /// Reads a greeting; `None` if `plaintext` is something else. What a later version appends is ignored.
    fn parse(plaintext: &[u8]) -> Option<Self> {
        let (&Self::CHANNEL, fields) = plaintext.split_first()? else {
            return None;
        };
        let (response, fields) = fields.split_first_chunk()?;
        let (recent_after, fields) = fields.split_first_chunk()?;
        let (challenge, _) = fields.split_first_chunk()?;
        Some(Self {
            response: u64::from_be_bytes(*response),
            recent_after: u64::from_be_bytes(*recent_after),
            challenge: u64::from_be_bytes(*challenge),
        })
    }
}

/// What to do with a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplayDecision {
    /// Whether to take it in. If not, it was a replay or a greeting, or is held until its sender has answered.
    pub(crate) is_accepted: bool,
    /// What to send to where it came from.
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

/// A datagram that has opened.
#[derive(Debug)]
pub(crate) struct PendingDatagram {
    stamp: DatagramId,
    pub(crate) from: SocketAddr,
    pub(crate) plaintext: Box<[u8]>,
    received_at: Duration,
}

/// How many datagrams were refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RejectCounts {
    /// Their number was taken before, or too old.
    pub(crate) replayed: u64,
    /// Nobody answered for them.
    pub(crate) unverified: u64,
}

#[derive(Debug)]
struct Challenge {
    incarnation: IncarnationId,
    from: SocketAddr,
    nonce: u64,
    first_sent_at: Duration,
    last_sent_at: Duration,
}

/// Keeps out what was made for another time.
#[derive(Debug)]
pub(crate) struct ReplayGuard {
    me: IncarnationId,
    sent: DelayedSequence,
    senders: HashMap<IncarnationId, ReplayWindow>,
    // Oldest first, like all that follow.
    challenges: VecDeque<Challenge>,
    pending: VecDeque<PendingDatagram>,
    pending_bytes: usize,
    verified: VecDeque<PendingDatagram>,
    rejected: RejectCounts,
}

impl ReplayGuard {
    pub(crate) fn new(me: IncarnationId) -> Self {
        Self {
            me,
            sent: DelayedSequence::default(),
            senders: HashMap::new(),
            challenges: VecDeque::new(),
            pending: VecDeque::new(),
            pending_bytes: 0,
            verified: VecDeque::new(),
            rejected: RejectCounts::default(),
        }
    }

    /// Notes the time, and that this life has numbered its datagrams up to `sent`. To be called all the time, since answers
    /// say how far it was a while ago. Gives what was refused since the last call.
    pub(crate) fn tick(&mut self, sent: u64, now: Duration) -> RejectCounts {
        self.sent.update(sent, now);
        let is_old = |held: &PendingDatagram| now.saturating_sub(held.received_at) > PENDING_AGE_MAX;
        while self.pending.front().is_some_and(is_old) {
            self.drop_oldest();
        }
        std::mem::take(&mut self.rejected)
    }

    /// A datagram that was held, and whose sender has answered since.
    pub(crate) fn next_verified(&mut self) -> Option<PendingDatagram> {
        self.verified.pop_front()
    }

    /// Judges a datagram that has opened.
    pub(crate) fn check(
        &mut self,
        stamp: DatagramId,
        from: SocketAddr,
        plaintext: &[u8],
        now: Duration,
        rng: &mut impl RngCore,
    ) -> ReplayDecision {
        if stamp.incarnation == self.me {
            // A seed that leads back here, or an echo: nothing that this node does not know.
            return ReplayDecision::skip(None);
        }
        if let Some(handshake) = ReplayHandshake::parse(plaintext) {
            return ReplayDecision::skip(self.handle_handshake(stamp.incarnation, from, handshake, now, rng));
        }
        let window = self.senders.get_mut(&stamp.incarnation);
        let proof_age = window
            .as_ref()
            .map_or(Duration::MAX, |window| window.proof_age(now));
        let is_accepted = if let Some(window) = window.filter(|_| proof_age <= PROOF_AGE_MAX) {
            if !window.accept(stamp.sequence) {
                self.rejected.replayed += 1;
                return ReplayDecision::skip(None);
            }
            true
        } else {
            self.add_pending(stamp, from, plaintext, now);
            false
        };
        // Strangers cannot have more sent than they send, and every peer says something longer soon.
        let may_challenge = proof_age >= PROOF_RENEW_AGE && plaintext.len() >= ReplayHandshake::BYTES;
        let challenge = may_challenge
            .then(|| self.challenge(stamp.incarnation, from, now, rng))
            .flatten();
        let reply = challenge.map(|challenge| ReplayHandshake {
            response: 0,
            recent_after: 0,
            challenge,
        });
        ReplayDecision { is_accepted, reply }
    }

    fn add_pending(&mut self, stamp: DatagramId, from: SocketAddr, plaintext: &[u8], now: Duration) {
        self.pending_bytes += plaintext.len();
        self.pending.push_back(PendingDatagram {
            stamp,
            from,
            plaintext: plaintext.into(),
            received_at: now,
        });
        while self.pending.len() > PENDING_MAX || self.pending_bytes > PENDING_BYTES_MAX {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        if let Some(held) = self.pending.pop_front() {
            self.pending_bytes -= held.plaintext.len();
            self.rejected.unverified += 1;
        }
    }

    /// The secret to ask `incarnation` with at `from`, unless that was done a moment ago.
    fn challenge(
        &mut self,
        incarnation: IncarnationId,
        from: SocketAddr,
        now: Duration,
        rng: &mut impl RngCore,
    ) -> Option<u64> {
        self.challenges
            .retain(|sent| now.saturating_sub(sent.first_sent_at) <= CHALLENGE_AGE_MAX);
        let same = |sent: &&mut Challenge| sent.incarnation == incarnation && sent.from == from;
        if let Some(sent) = self.challenges.iter_mut().find(same) {
            let is_due = now.saturating_sub(sent.last_sent_at) >= CHALLENGE_INTERVAL;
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
            from,
            nonce,
            first_sent_at: now,
            last_sent_at: now,
        });
        Some(nonce)
    }

    /// Takes in a greeting, and gives the one to reply with. Whoever asks is answered, known or not: an answer is of no use
    /// to anybody else.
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
            is_young && sent.incarnation == incarnation && sent.nonce == handshake.response
        };
        if self.challenges.iter().any(answered) {
            self.mark_verified(incarnation, handshake.recent_after, now);
        }
        if handshake.challenge == 0 {
            return None;
        }
        let window = self.senders.get(&incarnation);
        let is_known = window.is_some_and(|window| window.proof_age(now) < PROOF_RENEW_AGE);
        let challenge = (!is_known).then(|| self.challenge(incarnation, from, now, rng)).flatten();
        Some(ReplayHandshake {
            response: handshake.challenge,
            recent_after: self.sent.delayed,
            challenge: challenge.unwrap_or(0),
        })
    }

    /// `incarnation` lives: its numbers above `recent_after` are good, once each.
    fn mark_verified(&mut self, incarnation: IncarnationId, recent_after: u64, now: Duration) {
        self.challenges.retain(|sent| sent.incarnation != incarnation);
        if !self.senders.contains_key(&incarnation) {
            self.evict_senders(now);
        }
        let window = self.senders.entry(incarnation).or_default();
        window.renew(recent_after, now);
        for held in std::mem::take(&mut self.pending) {
            if held.stamp.incarnation != incarnation {
                self.pending.push_back(held);
                continue;
            }
            self.pending_bytes -= held.plaintext.len();
            if window.accept(held.stamp.sequence) {
                self.verified.push_back(held);
            } else {
                self.rejected.replayed += 1;
            }
        }
    }

    fn evict_senders(&mut self, now: Duration) {
        self.senders.retain(|_, window| window.proof_age(now) <= SENDER_RETENTION);
        if self.senders.len() >= SENDERS_MAX {
            let oldest = self.senders.iter().min_by_key(|(_, window)| window.verified_at);
            if let Some(oldest) = oldest.map(|(incarnation, _)| *incarnation) {
                self.senders.remove(&oldest);
            }
        }
    }
}

/// The numbers of one life that were taken.
#[derive(Debug, Default)]
struct ReplayWindow {
    newest: u64,
    /// What is numbered up to here may be old.
    recent_after: u64,
    /// One bit for each number, at the place that it has in a ring.
    seen: Box<SeenBitmap>,
    /// When the life answered last.
    verified_at: Duration,
}

impl ReplayWindow {
    fn renew(&mut self, recent_after: u64, now: Duration) {
        self.advance(recent_after);
        self.recent_after = self.recent_after.max(recent_after);
        self.verified_at = now;
    }

    fn proof_age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.verified_at)
    }

    /// Takes `number`, unless it was taken before, or may be old.
    fn accept(&mut self, number: u64) -> bool {
        self.advance(number);
        number > self.recent_after && self.seen.insert(number, self.newest)
    }

    fn advance(&mut self, number: u64) {
        if number > self.newest {
            self.seen.clear_between(self.newest, number);
            self.newest = number;
        }
    }
}

/// A bit for each of the newest 8,128 numbers at least (RFC 6479): what a node seals in a quarter of a second at most.
#[derive(Debug)]
struct SeenBitmap([u64; Self::WORDS]);

impl Default for SeenBitmap {
    fn default() -> Self {
        Self([0; Self::WORDS])
    }
}

impl SeenBitmap {
    const WORDS: usize = 128;

    fn word(&mut self, index: u64) -> &mut u64 {
        let slot = usize::try_from(index % Self::WORDS as u64).unwrap_or(0);
        &mut self.0[slot]
    }

    /// Forgets what stood at the places of the words behind that of `newest`, up to that of `number`.
    fn clear_between(&mut self, newest: u64, number: u64) {
        for index in (newest / 64 + 1..=number / 64).take(Self::WORDS) {
            *self.word(index) = 0;
        }
    }

    /// Notes `number`; false if it stood there, or its place was taken over on the way to `newest`.
    fn insert(&mut self, number: u64, newest: u64) -> bool {
        if number / 64 + Self::WORDS as u64 <= newest / 64 {
            return false;
        }
        let bit = 1 << (number % 64);
        let word = self.word(number / 64);
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }
}

/// What a number that only rises was a while ago.
#[derive(Debug, Default)]
struct DelayedSequence {
    /// At least [`RECENT_AGE`] ago, and at most twice that while it is followed all the time. A process that was paused meanwhile
    /// has forgotten nothing of what it said before, so that is no older than the node itself.
    delayed: u64,
    sample: u64,
    sampled_at: Duration,
}

impl DelayedSequence {
    /// Notes that it is `number` now.
    fn update(&mut self, number: u64, now: Duration) {
        if now.saturating_sub(self.sampled_at) >= RECENT_AGE {
            self.delayed = self.sample;
            self.sample = number;
            self.sampled_at = now;
        }
    }
}

#[cfg(test)]
mod tests;
