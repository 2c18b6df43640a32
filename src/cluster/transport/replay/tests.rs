//! Nodes that send, restart, fall silent and change their keys, and somebody who recorded all of it and sends it again.

use std::collections::HashSet;
use std::net::Ipv4Addr;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};

use super::*;
use crate::crypto::keyring::{GossipKey, Keyring};
use crate::crypto::nonce::Numbers;
use crate::crypto::seal::Envelope;

const NODES: usize = 4;
const STEP: Duration = Duration::from_millis(20);
const DELAY_STEPS: std::ops::Range<u32> = 0..5;
const STRANGER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(10, 9, 9, 9)), 9);
/// Each ring opens what the one before sealed, and every key comes back.
const RINGS: [&[u64]; 6] = [&[1], &[1, 2], &[2, 1], &[2], &[2, 1], &[1, 2]];
/// An answer is good for a while, and calls recent what was sent in twice the age before it.
const TAKEN_AGE_MAX: Duration = Duration::from_secs(20 + 2 + 1);

fn address(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(node).unwrap()], 7))
}

fn envelope(ring: &[u64]) -> Envelope {
    let key = |seed: &u64| GossipKey::generate(&mut StdRng::seed_from_u64(*seed)).to_base64() + "\n";
    let lines: String = ring.iter().map(key).collect();
    Envelope::sealed(&Keyring::parse(&lines).unwrap(), "weir")
}

/// One life of a node.
struct Node {
    numbers: Numbers,
    guard: ReplayGuard,
    began: Duration,
    taken: HashSet<u64>,
}

impl Node {
    fn new(rng: &mut StdRng, now: Duration) -> Self {
        let life = Life::random(rng);
        Self {
            numbers: Numbers::of(life),
            guard: ReplayGuard::new(life),
            began: now,
            taken: HashSet::new(),
        }
    }
}

struct Letter {
    arrives_at: Duration,
    from: SocketAddr,
    to: usize,
    datagram: Vec<u8>,
}

struct World {
    rng: StdRng,
    now: Duration,
    envelope: Envelope,
    nodes: Vec<Node>,
    letters: Vec<Letter>,
    /// Everything that was ever sent.
    tape: Vec<Vec<u8>>,
    /// When each message was sent, by its number.
    sent: Vec<Duration>,
    taken: usize,
    replays: usize,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        Self {
            nodes: (0..NODES).map(|_| Node::new(&mut rng, Duration::ZERO)).collect(),
            rng,
            now: Duration::ZERO,
            envelope: envelope(RINGS[0]),
            letters: Vec::new(),
            tape: Vec::new(),
            sent: Vec::new(),
            taken: 0,
            replays: 0,
        }
    }

    /// Sends a new message from one node to another.
    fn say(&mut self) {
        let from = self.rng.random_range(0..NODES);
        let to = (from + self.rng.random_range(1..NODES)) % NODES;
        let mut plaintext = [0; 40];
        plaintext[1..9].copy_from_slice(&(self.sent.len() as u64).to_be_bytes());
        self.sent.push(self.now);
        self.post(from, address(to), &plaintext);
    }

    fn post(&mut self, from: usize, to: SocketAddr, plaintext: &[u8]) {
        let mut datagram = Vec::new();
        let stamp = self.nodes[from].numbers.next();
        self.envelope.seal_numbered(stamp, &[plaintext], &mut datagram);
        self.tape.push(datagram.clone());
        if let Some(to) = (0..NODES).find(|&node| address(node) == to) {
            let copies = 1 + usize::from(self.rng.random_ratio(1, 10));
            for _ in 0..copies {
                self.letters.push(Letter {
                    arrives_at: self.now + STEP * self.rng.random_range(DELAY_STEPS),
                    from: address(from),
                    to,
                    datagram: datagram.clone(),
                });
            }
        }
    }

    /// Sends something of the tape to anybody, from anywhere.
    fn replay(&mut self) {
        let Some(datagram) = self.tape.choose(&mut self.rng).cloned() else {
            return;
        };
        self.replays += 1;
        let from = [STRANGER, address(self.rng.random_range(0..NODES))];
        self.letters.push(Letter {
            arrives_at: self.now,
            from: *from.choose(&mut self.rng).unwrap(),
            to: self.rng.random_range(0..NODES),
            datagram,
        });
    }

    fn restart(&mut self) {
        let node = self.rng.random_range(0..NODES);
        self.nodes[node] = Node::new(&mut self.rng, self.now);
    }

    fn step(&mut self) {
        self.now += STEP;
        for node in &mut self.nodes {
            node.guard.tick(node.numbers.newest(), self.now);
        }
        let now = self.now;
        let (arrived, waiting) = std::mem::take(&mut self.letters)
            .into_iter()
            .partition(|letter: &Letter| letter.arrives_at <= now);
        self.letters = waiting;
        for letter in arrived {
            self.deliver(letter);
        }
    }

    fn deliver(&mut self, mut letter: Letter) {
        let Ok((stamp, plaintext)) = self.envelope.open_numbered(&mut letter.datagram) else {
            return;
        };
        let (stamp, to) = (stamp.expect("all datagrams are numbered"), letter.to);
        let guard = &mut self.nodes[to].guard;
        let judgement = guard.judge(stamp, letter.from, plaintext, self.now, &mut self.rng);
        if judgement.is_taken {
            let plaintext = plaintext.to_vec();
            self.take(to, &plaintext);
        }
        if let Some(greeting) = judgement.reply {
            self.post(to, letter.from, &greeting.to_plaintext());
        }
        while let Some(held) = self.nodes[to].guard.next_proven() {
            self.take(to, &held.plaintext);
        }
    }

    fn take(&mut self, by: usize, plaintext: &[u8]) {
        let message = u64::from_be_bytes(plaintext[1..9].try_into().unwrap());
        let sent_at = self.sent[usize::try_from(message).unwrap()];
        let node = &mut self.nodes[by];
        assert!(node.taken.insert(message), "{message} was taken twice");
        let age = self.now - sent_at;
        assert!(age <= TAKEN_AGE_MAX, "{message} is {age:?} old");
        let before_birth = node.began.saturating_sub(sent_at);
        assert!(
            before_birth <= AGE * 2,
            "{message} was sent {before_birth:?} before this life"
        );
        self.taken += 1;
    }
}

#[test]
fn a_recording_is_never_taken_whatever_its_age_through_restarts_silence_and_key_changes() {
    let (mut taken, mut restarts) = (0, 0);
    for seed in 0..20 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        for step in 0_usize..6_000 {
            if step % 400 == 0 {
                world.envelope = envelope(RINGS[(step / 400) % RINGS.len()]);
            }
            // Half of the time all are silent, but for the replays.
            if step % 3_000 < 1_500 {
                world.say();
            }
            world.replay();
            if world.rng.random_ratio(1, 200) {
                world.restart();
                restarts += 1;
            }
            world.step();
        }
        taken += world.taken;
    }
    println!("{taken} taken, {restarts} restarts");
    assert!(taken > 20 * 2_000 && restarts > 200);
}

#[test]
fn whatever_is_replayed_every_message_between_living_nodes_is_taken_once() {
    for seed in 0..10 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        for _ in 0..2_000 {
            world.say();
            world.replay();
            world.step();
        }
        (0..100).for_each(|_| world.step());
        // A copy for somebody else that is still young is taken there, too.
        let addressed = world.sent.len();
        assert!(world.taken >= addressed, "{} of {addressed}", world.taken);
        assert!(world.replays > 1_000);
    }
}

fn life(seed: u64) -> Life {
    Life::random(&mut StdRng::seed_from_u64(seed))
}

/// A guard that was asked about a datagram of a life that it does not know, and what it asked that life.
fn asked(now: Duration) -> (ReplayGuard, Greeting) {
    let mut guard = ReplayGuard::new(life(1));
    let stamp = Stamp {
        life: life(2),
        number: 7,
    };
    let judgement = guard.judge(stamp, STRANGER, &[0; 40], now, &mut StdRng::seed_from_u64(3));
    assert!(!judgement.is_taken);
    (guard, judgement.reply.expect("a question"))
}

#[test]
fn an_answer_proves_the_life_that_was_asked_while_the_question_is_young() {
    let answer = |question: Greeting, of: u64, at: u64| {
        let (mut guard, _) = asked(Duration::ZERO);
        let greeting = Greeting {
            answer: question.question,
            recent_after: 6,
            question: 0,
        };
        let stamp = Stamp {
            life: life(of),
            number: 8,
        };
        let mut rng = StdRng::seed_from_u64(4);
        let now = Duration::from_millis(at);
        guard.judge(stamp, STRANGER, &greeting.to_plaintext(), now, &mut rng);
        guard.next_proven().is_some()
    };
    let (_, question) = asked(Duration::ZERO);
    assert!(answer(question, 2, 100));
    assert!(!answer(question, 3, 100), "another life");
    assert!(!answer(question, 2, 6_000), "an answer that was kept");
    let guessed = Greeting {
        question: question.question ^ 1,
        ..question
    };
    assert!(!answer(guessed, 2, 100));
}

#[test]
fn a_flood_of_recordings_leaves_nothing_but_counts() {
    let (mut guard, _) = asked(Duration::ZERO);
    let mut rng = StdRng::seed_from_u64(5);
    for number in 0..5_000 {
        let stamp = Stamp {
            life: Life::random(&mut rng),
            number,
        };
        guard.judge(stamp, STRANGER, &[0; 4_000], Duration::ZERO, &mut rng);
        assert!(guard.held.len() <= HELD_MAX && guard.held_bytes <= HELD_BYTES_MAX);
        assert!(guard.questions.len() <= QUESTIONS_MAX);
    }
    let refused = guard.tick(0, Duration::ZERO).unproven + guard.tick(0, HELD_AGE_MAX * 2).unproven;
    let rest = guard.tick(0, HELD_AGE_MAX * 2).unproven;
    assert_eq!(refused + rest, 5_001);
    assert_eq!((guard.held.len(), guard.held_bytes), (0, 0));
}

#[test]
fn what_is_shorter_than_a_greeting_provokes_none() {
    let mut guard = ReplayGuard::new(life(1));
    let stamp = Stamp {
        life: life(2),
        number: 1,
    };
    let mut rng = StdRng::seed_from_u64(1);
    let mut judge = |length| guard.judge(stamp, STRANGER, &vec![0; length], Duration::ZERO, &mut rng);
    assert_eq!(judge(Greeting::BYTES - 1).reply, None);
    assert!(judge(Greeting::BYTES).reply.is_some());
}
