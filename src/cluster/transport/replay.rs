//! Replay protection: accepts only fresh datagrams, by their sequence numbers.
//!
//! Pure. Whoever recorded a sealed datagram can send it again: after a restart of its receiver, which has forgotten what it
//! had seen, or of its sender, which would say something else by now. So a receiver asks each life that it hears of, with a
//! secret made up for it. Only a node that lives can answer, and it says which of its numbers are recent. Of these the receiver
//! takes each once (after RFC 4303, section 3.4.3). An answer is good for [`PROOF_MAX`], and asked for anew in time; without
//! one, what comes is held for as long as an answer takes.
//!
//! What is known of a life can be forgotten at any time: then it is asked again. Promises that no datagram is answered by
//! more than one [`Greeting`], and that nothing here grows beyond its bound, whatever arrives.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngCore;

use crate::crypto::nonce::{Life, Stamp};

/// What was numbered in this time is recent, and of twice that nothing: above any round trip, since what is held has to wait
/// for one.
pub(crate) const AGE: Duration = Duration::from_secs(1);
/// How long an answer is good for. A copy of what was meant for another node can be as old when it is taken.
pub(crate) const PROOF_MAX: Duration = Duration::from_secs(20);
/// The age at which the next answer is asked for. Of a hundred peers that makes ten questions a second, and peers in such a
/// cluster hear from each other every few seconds.
const PROOF_RENEWED: Duration = Duration::from_secs(10);
/// Lives that are known: more than chitchat can carry. Each takes a kilobyte.
const LIVES_MAX: usize = 2_048;
/// What is known of a life that has gone is kept for so long.
const LIFE_KEPT: Duration = Duration::from_secs(600);
/// Room for datagrams that wait for an answer: those of a round trip, when a node has just started and all peers call it.
const HELD_MAX: usize = 512;
const HELD_BYTES_MAX: usize = 1 << 20;
const HELD_AGE_MAX: Duration = Duration::from_secs(2);
/// Questions that wait for an answer: one for each peer of the largest cluster.
const QUESTIONS_MAX: usize = 1_024;
const QUESTION_AGE_MAX: Duration = Duration::from_secs(5);
/// A question may be lost. It is repeated after this time, when another datagram comes.
const QUESTION_INTERVAL: Duration = Duration::from_millis(50);

/// How two lives prove to each other that they are there. Zero stands for nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Greeting {
    /// The secret that was asked with.
    answer: u64,
    /// With an answer: what the sender numbered up to here may be old.
    recent_after: u64,
    /// A secret to be answered with.
    question: u64,
}

impl Greeting {
    /// The channel byte that [`fragment`](super::fragment) leaves free.
    const CHANNEL: u8 = 3;
    const BYTES: usize = 25;

    pub(crate) fn to_plaintext(self) -> [u8; Self::BYTES] {
        let mut plaintext = [Self::CHANNEL; Self::BYTES];
        let fields = [self.answer, self.recent_after, self.question];
        for (place, field) in plaintext[1..].chunks_exact_mut(8).zip(fields) {
            place.copy_from_slice(&field.to_be_bytes());
        }
        plaintext
    }

    /// Reads a greeting; `None` if `plaintext` is something else. What a later version appends is ignored.
    fn parse(plaintext: &[u8]) -> Option<Self> {
        let (&Self::CHANNEL, fields) = plaintext.split_first()? else {
            return None;
        };
        let (answer, fields) = fields.split_first_chunk()?;
        let (recent_after, fields) = fields.split_first_chunk()?;
        let (question, _) = fields.split_first_chunk()?;
        Some(Self {
            answer: u64::from_be_bytes(*answer),
            recent_after: u64::from_be_bytes(*recent_after),
            question: u64::from_be_bytes(*question),
        })
    }
}

/// What to do with a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Judgement {
    /// Whether to take it in. If not, it was a replay or a greeting, or is held until its sender has answered.
    pub(crate) is_taken: bool,
    /// What to send to where it came from.
    pub(crate) reply: Option<Greeting>,
}

impl Judgement {
    fn leave(reply: Option<Greeting>) -> Self {
        Self {
            is_taken: false,
            reply,
        }
    }
}

/// A datagram that has opened.
#[derive(Debug)]
pub(crate) struct Held {
    stamp: Stamp,
    pub(crate) from: SocketAddr,
    pub(crate) plaintext: Box<[u8]>,
    at: Duration,
}

/// How many datagrams were refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Refused {
    /// Their number was taken before, or too old.
    pub(crate) replayed: u64,
    /// Nobody answered for them.
    pub(crate) unproven: u64,
}

#[derive(Debug)]
struct Question {
    life: Life,
    from: SocketAddr,
    secret: u64,
    first_at: Duration,
    last_at: Duration,
}

/// Keeps out what was made for another time.
#[derive(Debug)]
pub(crate) struct ReplayGuard {
    me: Life,
    sent: Past,
    lives: HashMap<Life, Window>,
    // Oldest first, like all that follow.
    questions: VecDeque<Question>,
    held: VecDeque<Held>,
    held_bytes: usize,
    proven: VecDeque<Held>,
    refused: Refused,
}

impl ReplayGuard {
    pub(crate) fn new(me: Life) -> Self {
        Self {
            me,
            sent: Past::default(),
            lives: HashMap::new(),
            questions: VecDeque::new(),
            held: VecDeque::new(),
            held_bytes: 0,
            proven: VecDeque::new(),
            refused: Refused::default(),
        }
    }

    /// Notes the time, and that this life has numbered its datagrams up to `sent`. To be called all the time, since answers
    /// say how far it was a while ago. Gives what was refused since the last call.
    pub(crate) fn tick(&mut self, sent: u64, now: Duration) -> Refused {
        self.sent.follow(sent, now);
        let is_old = |held: &Held| now.saturating_sub(held.at) > HELD_AGE_MAX;
        while self.held.front().is_some_and(is_old) {
            self.give_up_oldest();
        }
        std::mem::take(&mut self.refused)
    }

    /// A datagram that was held, and whose sender has answered since.
    pub(crate) fn next_proven(&mut self) -> Option<Held> {
        self.proven.pop_front()
    }

    /// Judges a datagram that has opened.
    pub(crate) fn judge(
        &mut self,
        stamp: Stamp,
        from: SocketAddr,
        plaintext: &[u8],
        now: Duration,
        rng: &mut impl RngCore,
    ) -> Judgement {
        if stamp.life == self.me {
            // A seed that leads back here, or an echo: nothing that this node does not know.
            return Judgement::leave(None);
        }
        if let Some(greeting) = Greeting::parse(plaintext) {
            return Judgement::leave(self.hear(stamp.life, from, greeting, now, rng));
        }
        let window = self.lives.get_mut(&stamp.life);
        let proof_age = window
            .as_ref()
            .map_or(Duration::MAX, |window| window.proof_age(now));
        let is_taken = if let Some(window) = window.filter(|_| proof_age <= PROOF_MAX) {
            if !window.take(stamp.number) {
                self.refused.replayed += 1;
                return Judgement::leave(None);
            }
            true
        } else {
            self.hold(stamp, from, plaintext, now);
            false
        };
        // Strangers cannot have more sent than they send, and every peer says something longer soon.
        let may_ask = proof_age >= PROOF_RENEWED && plaintext.len() >= Greeting::BYTES;
        let question = may_ask
            .then(|| self.question(stamp.life, from, now, rng))
            .flatten();
        let reply = question.map(|question| Greeting {
            answer: 0,
            recent_after: 0,
            question,
        });
        Judgement { is_taken, reply }
    }

    fn hold(&mut self, stamp: Stamp, from: SocketAddr, plaintext: &[u8], now: Duration) {
        self.held_bytes += plaintext.len();
        self.held.push_back(Held {
            stamp,
            from,
            plaintext: plaintext.into(),
            at: now,
        });
        while self.held.len() > HELD_MAX || self.held_bytes > HELD_BYTES_MAX {
            self.give_up_oldest();
        }
    }

    fn give_up_oldest(&mut self) {
        if let Some(held) = self.held.pop_front() {
            self.held_bytes -= held.plaintext.len();
            self.refused.unproven += 1;
        }
    }

    /// The secret to ask `life` with at `from`, unless that was done a moment ago.
    fn question(
        &mut self,
        life: Life,
        from: SocketAddr,
        now: Duration,
        rng: &mut impl RngCore,
    ) -> Option<u64> {
        self.questions
            .retain(|asked| now.saturating_sub(asked.first_at) <= QUESTION_AGE_MAX);
        let same = |asked: &&mut Question| asked.life == life && asked.from == from;
        if let Some(asked) = self.questions.iter_mut().find(same) {
            let is_due = now.saturating_sub(asked.last_at) >= QUESTION_INTERVAL;
            return is_due.then(|| {
                asked.last_at = now;
                asked.secret
            });
        }
        if self.questions.len() >= QUESTIONS_MAX {
            self.questions.pop_front();
        }
        let secret = rng.next_u64().max(1);
        self.questions.push_back(Question {
            life,
            from,
            secret,
            first_at: now,
            last_at: now,
        });
        Some(secret)
    }

    /// Takes in a greeting, and gives the one to reply with. Whoever asks is answered, known or not: an answer is of no use
    /// to anybody else.
    fn hear(
        &mut self,
        life: Life,
        from: SocketAddr,
        greeting: Greeting,
        now: Duration,
        rng: &mut impl RngCore,
    ) -> Option<Greeting> {
        let answered = |asked: &Question| {
            let is_young = now.saturating_sub(asked.first_at) <= QUESTION_AGE_MAX;
            is_young && asked.life == life && asked.secret == greeting.answer
        };
        if self.questions.iter().any(answered) {
            self.admit(life, greeting.recent_after, now);
        }
        if greeting.question == 0 {
            return None;
        }
        let window = self.lives.get(&life);
        let is_known = window.is_some_and(|window| window.proof_age(now) < PROOF_RENEWED);
        let question = (!is_known).then(|| self.question(life, from, now, rng)).flatten();
        Some(Greeting {
            answer: greeting.question,
            recent_after: self.sent.before,
            question: question.unwrap_or(0),
        })
    }

    /// `life` lives: its numbers above `recent_after` are good, once each.
    fn admit(&mut self, life: Life, recent_after: u64, now: Duration) {
        self.questions.retain(|asked| asked.life != life);
        if !self.lives.contains_key(&life) {
            self.make_room(now);
        }
        let window = self.lives.entry(life).or_default();
        window.begin(recent_after, now);
        for held in std::mem::take(&mut self.held) {
            if held.stamp.life != life {
                self.held.push_back(held);
                continue;
            }
            self.held_bytes -= held.plaintext.len();
            if window.take(held.stamp.number) {
                self.proven.push_back(held);
            } else {
                self.refused.replayed += 1;
            }
        }
    }

    fn make_room(&mut self, now: Duration) {
        self.lives.retain(|_, window| window.proof_age(now) <= LIFE_KEPT);
        if self.lives.len() >= LIVES_MAX {
            let oldest = self.lives.iter().min_by_key(|(_, window)| window.proven_at);
            if let Some(oldest) = oldest.map(|(life, _)| *life) {
                self.lives.remove(&oldest);
            }
        }
    }
}

/// The numbers of one life that were taken.
#[derive(Debug, Default)]
struct Window {
    newest: u64,
    /// What is numbered up to here may be old.
    recent_after: u64,
    /// One bit for each number, at the place that it has in a ring.
    seen: Box<Ring>,
    /// When the life answered last.
    proven_at: Duration,
}

impl Window {
    fn begin(&mut self, recent_after: u64, now: Duration) {
        self.advance(recent_after);
        self.recent_after = self.recent_after.max(recent_after);
        self.proven_at = now;
    }

    fn proof_age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.proven_at)
    }

    /// Takes `number`, unless it was taken before, or may be old.
    fn take(&mut self, number: u64) -> bool {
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
struct Ring([u64; Self::WORDS]);

impl Default for Ring {
    fn default() -> Self {
        Self([0; Self::WORDS])
    }
}

impl Ring {
    const WORDS: usize = 128;

    fn word(&mut self, index: u64) -> &mut u64 {
        let place = usize::try_from(index % Self::WORDS as u64).unwrap_or(0);
        &mut self.0[place]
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
struct Past {
    /// At least [`AGE`] ago, and at most twice that while it is followed all the time. A process that was paused meanwhile
    /// has forgotten nothing of what it said before, so that is no older than the node itself.
    before: u64,
    noted: u64,
    noted_at: Duration,
}

impl Past {
    /// Notes that it is `number` now.
    fn follow(&mut self, number: u64, now: Duration) {
        if now.saturating_sub(self.noted_at) >= AGE {
            self.before = self.noted;
            self.noted = number;
            self.noted_at = now;
        }
    }
}

#[cfg(test)]
mod tests;
