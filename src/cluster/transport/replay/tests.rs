//! Tests nodes that send, restart, go silent and rotate keys, against an attacker who records and replays all datagrams.

use std::collections::HashSet;
use std::net::Ipv4Addr;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};

use super::*;
use crate::crypto::keyring::{GossipKey, Keyring};
use crate::crypto::nonce::Sequencer;
use crate::crypto::seal::DatagramCipher;

const NODE_COUNT: usize = 4;
const STEP_DURATION: Duration = Duration::from_millis(20);
const DELAY_STEPS: std::ops::Range<u32> = 0..5;
const ATTACKER_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(10, 9, 9, 9)), 9);
/// The keyrings of a repeating key rotation. Each keyring can decrypt the datagrams of the previous keyring, and every key is
/// used again later.
const KEYRINGS: [&[u64]; 6] = [&[1], &[1, 2], &[2, 1], &[2], &[2, 1], &[1, 2]];
/// The maximum age of an accepted datagram: `VERIFICATION_TTL`, plus twice `RECENT_SEQUENCE_AGE`, plus a margin of one second.
const ACCEPTED_AGE_MAX: Duration = Duration::from_secs(20 + 2 + 1);

fn node_address(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, u8::try_from(node).unwrap()], 7))
}

fn envelope_with_keys(ring: &[u64]) -> DatagramCipher {
    let key = |seed: &u64| GossipKey::generate(&mut StdRng::seed_from_u64(*seed)).to_base64() + "\n";
    let lines: String = ring.iter().map(key).collect();
    DatagramCipher::sealed(&Keyring::parse(&lines).unwrap(), "weir")
}

/// One incarnation of a node.
struct Node {
    sequencer: Sequencer,
    guard: ReplayGuard,
    started_at: Duration,
    accepted_messages: HashSet<u64>,
}

impl Node {
    fn new(rng: &mut StdRng, now: Duration) -> Self {
        let incarnation_id = IncarnationId::random(rng);
        Self {
            sequencer: Sequencer::new(incarnation_id),
            guard: ReplayGuard::new(incarnation_id),
            started_at: now,
            accepted_messages: HashSet::new(),
        }
    }
}

struct Packet {
    arrives_at: Duration,
    from: SocketAddr,
    receiver_index: usize,
    datagram: Vec<u8>,
}

struct World {
    rng: StdRng,
    now: Duration,
    envelope: DatagramCipher,
    nodes: Vec<Node>,
    in_flight: Vec<Packet>,
    /// All datagrams that were ever sent.
    recorded_datagrams: Vec<Vec<u8>>,
    /// When each message was sent, by its number.
    send_times: Vec<Duration>,
    accepted_count: usize,
    replay_count: usize,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        Self {
            nodes: (0..NODE_COUNT)
                .map(|_| Node::new(&mut rng, Duration::ZERO))
                .collect(),
            rng,
            now: Duration::ZERO,
            envelope: envelope_with_keys(KEYRINGS[0]),
            in_flight: Vec::new(),
            recorded_datagrams: Vec::new(),
            send_times: Vec::new(),
            accepted_count: 0,
            replay_count: 0,
        }
    }

    /// Sends a new message from one node to another.
    fn send_new_message(&mut self) {
        let from = self.rng.random_range(0..NODE_COUNT);
        let to = (from + self.rng.random_range(1..NODE_COUNT)) % NODE_COUNT;
        let mut plaintext = [0; 40];
        plaintext[1..9].copy_from_slice(&(self.send_times.len() as u64).to_be_bytes());
        self.send_times.push(self.now);
        self.send_datagram(from, node_address(to), &plaintext);
    }

    fn send_datagram(&mut self, from: usize, to: SocketAddr, plaintext: &[u8]) {
        let mut datagram = Vec::new();
        let stamp = self.nodes[from].sequencer.next();
        self.envelope
            .encrypt_sequenced(stamp, &[plaintext], &mut datagram);
        self.recorded_datagrams.push(datagram.clone());
        if let Some(to) = (0..NODE_COUNT).find(|&node| node_address(node) == to) {
            let copies = 1 + usize::from(self.rng.random_ratio(1, 10));
            for _ in 0..copies {
                self.in_flight.push(Packet {
                    arrives_at: self.now + STEP_DURATION * self.rng.random_range(DELAY_STEPS),
                    from: node_address(from),
                    receiver_index: to,
                    datagram: datagram.clone(),
                });
            }
        }
    }

    /// Replays a recorded datagram between random addresses.
    fn replay_recorded_datagram(&mut self) {
        let Some(datagram) = self.recorded_datagrams.choose(&mut self.rng).cloned() else {
            return;
        };
        self.replay_count += 1;
        let from = [
            ATTACKER_ADDRESS,
            node_address(self.rng.random_range(0..NODE_COUNT)),
        ];
        self.in_flight.push(Packet {
            arrives_at: self.now,
            from: *from.choose(&mut self.rng).unwrap(),
            receiver_index: self.rng.random_range(0..NODE_COUNT),
            datagram,
        });
    }

    fn restart_random_node(&mut self) {
        let node = self.rng.random_range(0..NODE_COUNT);
        self.nodes[node] = Node::new(&mut self.rng, self.now);
    }

    fn advance_one_step(&mut self) {
        self.now += STEP_DURATION;
        for node in &mut self.nodes {
            node.guard.tick(node.sequencer.last_sequence(), self.now);
        }
        let now = self.now;
        let (arrived, waiting) = std::mem::take(&mut self.in_flight)
            .into_iter()
            .partition(|packet: &Packet| packet.arrives_at <= now);
        self.in_flight = waiting;
        for packet in arrived {
            self.deliver(packet);
        }
    }

    fn deliver(&mut self, mut packet: Packet) {
        let Ok((stamp, plaintext)) = self.envelope.decrypt_sequenced(&mut packet.datagram) else {
            return;
        };
        let (stamp, to) = (stamp.expect("all datagrams are numbered"), packet.receiver_index);
        let guard = &mut self.nodes[to].guard;
        let judgement = guard.check(stamp, packet.from, plaintext, self.now, &mut self.rng);
        if judgement.is_accepted {
            let plaintext = plaintext.to_vec();
            self.record_accepted_message(to, &plaintext);
        }
        if let Some(greeting) = judgement.reply {
            self.send_datagram(to, packet.from, &greeting.to_plaintext());
        }
        while let Some(held) = self.nodes[to].guard.pop_verified_datagram() {
            self.record_accepted_message(to, &held.plaintext);
        }
    }

    fn record_accepted_message(&mut self, by: usize, plaintext: &[u8]) {
        let message = u64::from_be_bytes(plaintext[1..9].try_into().unwrap());
        let sent_at = self.send_times[usize::try_from(message).unwrap()];
        let node = &mut self.nodes[by];
        assert!(
            node.accepted_messages.insert(message),
            "{message} was taken twice"
        );
        let age = self.now - sent_at;
        assert!(age <= ACCEPTED_AGE_MAX, "{message} is {age:?} old");
        let before_birth = node.started_at.saturating_sub(sent_at);
        assert!(
            before_birth <= RECENT_SEQUENCE_AGE * 2,
            "{message} was sent {before_birth:?} before this life"
        );
        self.accepted_count += 1;
    }
}

#[test]
fn a_recording_is_never_taken_whatever_its_age_through_restarts_silence_and_key_changes() {
    let (mut accepted, mut restarts) = (0, 0);
    for seed in 0..20 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        for step in 0_usize..6_000 {
            if step % 400 == 0 {
                world.envelope = envelope_with_keys(KEYRINGS[(step / 400) % KEYRINGS.len()]);
            }
            // For half of the time, the nodes send no new messages, and only the replays continue.
            if step % 3_000 < 1_500 {
                world.send_new_message();
            }
            world.replay_recorded_datagram();
            if world.rng.random_ratio(1, 200) {
                world.restart_random_node();
                restarts += 1;
            }
            world.advance_one_step();
        }
        accepted += world.accepted_count;
    }
    println!("{accepted} taken, {restarts} restarts");
    assert!(accepted > 20 * 2_000 && restarts > 200);
}

#[test]
fn whatever_is_replayed_every_message_between_living_nodes_is_taken_once() {
    for seed in 0..10 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        for _ in 0..2_000 {
            world.send_new_message();
            world.replay_recorded_datagram();
            world.advance_one_step();
        }
        (0..100).for_each(|_| world.advance_one_step());
        // More datagrams may be accepted than were sent, because a node also accepts a recent replay that was addressed to
        // another node.
        let addressed = world.send_times.len();
        assert!(
            world.accepted_count >= addressed,
            "{} of {addressed}",
            world.accepted_count
        );
        assert!(world.replay_count > 1_000);
    }
}

fn incarnation_id(seed: u64) -> IncarnationId {
    IncarnationId::random(&mut StdRng::seed_from_u64(seed))
}

/// Returns a guard that has checked a datagram from an unknown incarnation, and the challenge that it sent.
fn guard_with_challenge(now: Duration) -> (ReplayGuard, ReplayHandshake) {
    let mut guard = ReplayGuard::new(incarnation_id(1));
    let stamp = DatagramId {
        incarnation: incarnation_id(2),
        sequence: 7,
    };
    let judgement = guard.check(
        stamp,
        ATTACKER_ADDRESS,
        &[0; 40],
        now,
        &mut StdRng::seed_from_u64(3),
    );
    assert!(!judgement.is_accepted);
    (guard, judgement.reply.expect("a question"))
}

#[test]
fn a_handshake_response_needs_the_challenged_incarnation_and_a_recent_nonce() {
    let answer = |question: ReplayHandshake, of: u64, at: u64| {
        let (mut guard, _) = guard_with_challenge(Duration::ZERO);
        let greeting = ReplayHandshake {
            response_nonce: question.challenge_nonce,
            sequence_floor: 6,
            challenge_nonce: 0,
        };
        let stamp = DatagramId {
            incarnation: incarnation_id(of),
            sequence: 8,
        };
        let mut rng = StdRng::seed_from_u64(4);
        let now = Duration::from_millis(at);
        guard.check(stamp, ATTACKER_ADDRESS, &greeting.to_plaintext(), now, &mut rng);
        guard.pop_verified_datagram().is_some()
    };
    let (_, question) = guard_with_challenge(Duration::ZERO);
    assert!(answer(question, 2, 100));
    assert!(!answer(question, 3, 100), "another life");
    assert!(!answer(question, 2, 6_000), "an answer that was kept");
    let guessed = ReplayHandshake {
        challenge_nonce: question.challenge_nonce ^ 1,
        ..question
    };
    assert!(!answer(guessed, 2, 100));
}

#[test]
fn a_flood_of_recordings_leaves_nothing_but_counts() {
    let (mut guard, _) = guard_with_challenge(Duration::ZERO);
    let mut rng = StdRng::seed_from_u64(5);
    for number in 0..5_000 {
        let stamp = DatagramId {
            incarnation: IncarnationId::random(&mut rng),
            sequence: number,
        };
        guard.check(stamp, ATTACKER_ADDRESS, &[0; 4_000], Duration::ZERO, &mut rng);
        assert!(
            guard.pending_datagrams.len() <= PENDING_DATAGRAMS_MAX
                && guard.pending_datagram_bytes <= PENDING_DATAGRAM_BYTES_MAX
        );
        assert!(guard.challenges.len() <= CHALLENGES_MAX);
    }
    let refused =
        guard.tick(0, Duration::ZERO).unverified + guard.tick(0, PENDING_DATAGRAM_AGE_MAX * 2).unverified;
    let rest = guard.tick(0, PENDING_DATAGRAM_AGE_MAX * 2).unverified;
    assert_eq!(refused + rest, 5_001);
    assert_eq!(
        (guard.pending_datagrams.len(), guard.pending_datagram_bytes),
        (0, 0)
    );
}

#[test]
fn what_is_shorter_than_a_greeting_provokes_none() {
    let mut guard = ReplayGuard::new(incarnation_id(1));
    let stamp = DatagramId {
        incarnation: incarnation_id(2),
        sequence: 1,
    };
    let mut rng = StdRng::seed_from_u64(1);
    let mut judge = |length| {
        guard.check(
            stamp,
            ATTACKER_ADDRESS,
            &vec![0; length],
            Duration::ZERO,
            &mut rng,
        )
    };
    assert_eq!(judge(ReplayHandshake::ENCODED_BYTES - 1).reply, None);
    assert!(judge(ReplayHandshake::ENCODED_BYTES).reply.is_some());
}
