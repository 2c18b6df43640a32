//! The datagrams and the socket options of the gossip socket.

use std::net::SocketAddr;
use std::time::Duration;

use rand::SeedableRng;
use weir_core::replica::Generation;

use super::*;
use crate::crypto::keyring::{GossipKey, Keyring};

const LOOPBACK: SocketAddr = SocketAddr::new(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

const TIMEOUT: Duration = Duration::from_secs(20);

/// A plain socket that receives datagrams without decrypting them.
struct RawSocket(StdUdpSocket);

impl RawSocket {
    fn new() -> Self {
        let bound = BoundSocket::bind(LOOPBACK).unwrap();
        bound.socket.set_nonblocking(false).unwrap();
        bound.socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(bound.socket)
    }

    fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }

    fn receive_datagrams(&self, count: u64) -> Vec<Vec<u8>> {
        let mut buffer = vec![0; RECEIVE_BYTES_MAX];
        let one = |_| {
            let length = self.0.recv(&mut buffer).unwrap();
            buffer[..length].to_vec()
        };
        (0..count).map(one).collect()
    }
}

fn test_envelope() -> DatagramCipher {
    let mut rng = StdRng::seed_from_u64(1);
    let ring = Keyring::parse(&GossipKey::generate(&mut rng).to_base64()).unwrap();
    DatagramCipher::sealed(&ring, "test")
}

fn bind_transport(datagram_bytes: usize) -> Arc<Transport> {
    let bound = BoundSocket::bind(LOOPBACK).unwrap();
    let envelope = Arc::new(ArcSwap::from_pointee(test_envelope()));
    Arc::new(Transport::new(bound, envelope, datagram_bytes).unwrap())
}

fn new_receiver(transport: &Arc<Transport>) -> Receiver {
    let me = ReplicaId {
        node: "a".parse().unwrap(),
        generation: Generation(1_700_000_000_000_000),
    };
    Receiver::new(Arc::clone(transport), &me)
}

impl Transport {
    fn address(&self) -> SocketAddr {
        self.socket.get_ref().local_addr().unwrap()
    }
}

fn datagrams_sent(transport: &Transport) -> u64 {
    transport.counters().datagrams_sent.get()
}

/// Delivers the `datagrams` from the node `from` to the node `to`, and completes the replay challenge between them. Returns the
/// messages that `to` then receives.
async fn deliver_with_handshake(
    datagrams: &[Vec<u8>],
    from: &Arc<Transport>,
    to: &Arc<Transport>,
) -> Vec<Vec<u8>> {
    let (mut sender, mut receiver) = (new_receiver(from), new_receiver(to));
    for datagram in datagrams {
        from.socket.get_ref().send_to(datagram, to.address()).unwrap();
    }
    let mut messages = Vec::new();
    while messages.is_empty() {
        tokio::select! {
            () = receiver.readable() => {}
            () = sender.readable() => {}
            () = tokio::time::sleep(TIMEOUT) => panic!("no message has come"),
        }
        while let Some(received) = receiver.receive(Duration::ZERO) {
            if let Received::MembershipMessage(_, message) = received {
                messages.push(message);
            }
        }
        while let Some(received) = sender.receive(Duration::ZERO) {
            assert!(matches!(received, Received::Nothing), "{received:?}");
        }
    }
    messages
}

#[tokio::test]
async fn the_largest_membership_message_arrives_in_datagrams_of_the_size_that_is_set() {
    let message: Vec<u8> = (0..fragment::MESSAGE_BYTES_MAX)
        .map(|at| (at % 251) as u8)
        .collect();
    for datagram_bytes in [crate::DATAGRAM_BYTES_MIN, 1_200, 9_000, 65_000] {
        let wire = RawSocket::new();
        let transport = bind_transport(datagram_bytes);
        Sender::new(Arc::clone(&transport)).send_message(wire.address(), &message);
        let datagrams = wire.receive_datagrams(datagrams_sent(&transport));
        let longest = datagrams.iter().map(Vec::len).max();
        assert_eq!(longest, Some(datagram_bytes), "full datagrams, and none above");
        assert_eq!(transport.counters().dropped_too_long.get(), 0);
        // Fragments may arrive in any order.
        let reversed: Vec<_> = datagrams.into_iter().rev().collect();
        let receiver = self::bind_transport(datagram_bytes);
        assert_eq!(
            deliver_with_handshake(&reversed, &transport, &receiver).await,
            std::slice::from_ref(&message)
        );
    }
}

#[tokio::test]
async fn a_frame_fills_a_datagram_to_the_last_byte_and_one_byte_more_is_not_sent() {
    const DATAGRAM_BYTES: usize = 1_200;
    let room = DATAGRAM_BYTES - DatagramCipher::OVERHEAD_BYTES - fragment::FRAME_HEADER.len();
    let wire = RawSocket::new();
    let transport = bind_transport(DATAGRAM_BYTES);
    let mut sender = Sender::new(Arc::clone(&transport));
    sender.send_frame(&[wire.address()], &vec![7; room + 1]);
    assert_eq!(
        (
            datagrams_sent(&transport),
            transport.counters().dropped_too_long.get()
        ),
        (0, 1)
    );
    sender.send_frame(&[wire.address()], &vec![7; room]);
    assert_eq!(
        (
            datagrams_sent(&transport),
            transport.counters().dropped_too_long.get()
        ),
        (1, 1)
    );
    assert_eq!(wire.receive_datagrams(1)[0].len(), DATAGRAM_BYTES);
}

/// The kernel grants at most `net.core.rmem_max`, and doubles it for its own bookkeeping (socket(7)).
#[cfg(target_os = "linux")]
#[test]
fn the_socket_has_the_buffers_that_it_asked_for_or_the_most_that_the_kernel_grants() {
    let granted_max = |name: &str| -> usize {
        let text = std::fs::read_to_string(format!("/proc/sys/net/core/{name}")).unwrap();
        text.trim().parse().unwrap()
    };
    let bound = BoundSocket::bind(LOOPBACK).unwrap();
    let socket = Socket::from(bound.socket);
    let receive = SOCKET_BUFFER_BYTES.min(granted_max("rmem_max")) * 2;
    assert_eq!(socket.recv_buffer_size().unwrap(), receive);
    let send = SOCKET_BUFFER_BYTES.min(granted_max("wmem_max")) * 2;
    assert_eq!(socket.send_buffer_size().unwrap(), send);
}

/// Encrypts `plaintext` as the first release does, and describes how `receiver` handles it.
async fn describe_legacy_receipt(receiver: &mut Receiver, plaintext: &[u8], at: Duration) -> String {
    let socket = StdUdpSocket::bind(LOOPBACK).unwrap();
    let mut datagram = Vec::new();
    test_envelope().seal(&mut StdRng::seed_from_u64(9), &[plaintext], &mut datagram);
    let to = receiver.transport.address();
    socket.send_to(&datagram, to).unwrap();
    receiver.readable().await;
    match receiver.receive(at).expect("it has arrived") {
        Received::Frame(_) => "frame",
        Received::MembershipMessage(..) => "message",
        Received::UnverifiedSender(from) => {
            assert_eq!(from, socket.local_addr().unwrap());
            "call"
        }
        Received::Nothing => "nothing",
    }
    .to_owned()
}

#[tokio::test]
async fn of_the_first_release_only_what_names_this_life_is_taken_and_frames_while_such_a_node_lives() {
    let transport = bind_transport(1_200);
    let mut receiver = new_receiver(&transport);
    let message = |generation: u64| {
        let id = chitchat::ChitchatId::new("a", generation, LOOPBACK);
        [
            &[1][..],
            b"digest",
            &chitchat::Serializable::serialize_to_vec(&id),
        ]
        .concat()
    };
    let second = Duration::from_secs(1);
    let this_life = message(1_700_000_000_000_000);
    assert_eq!(
        describe_legacy_receipt(&mut receiver, &this_life, second).await,
        "message"
    );
    let former_life = message(1_600_000_000_000_000);
    assert_eq!(
        describe_legacy_receipt(&mut receiver, &former_life, second).await,
        "call"
    );
    assert_eq!(
        describe_legacy_receipt(&mut receiver, &former_life, second).await,
        "nothing",
        "calls are few"
    );
    let nothing_new = [1, 83, 176, 0, 2, 0];
    assert_eq!(
        describe_legacy_receipt(&mut receiver, &nothing_new, second * 2).await,
        "nothing"
    );

    let frame = [0, 3, 1];
    assert_eq!(
        describe_legacy_receipt(&mut receiver, &frame, second).await,
        "nothing"
    );
    receiver.set_has_legacy_peers(true);
    assert_eq!(
        describe_legacy_receipt(&mut receiver, &frame, second).await,
        "frame"
    );
    assert_eq!(transport.counters().dropped_unverified.get(), 3);
}
