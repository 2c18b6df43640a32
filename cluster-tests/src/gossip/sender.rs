//! Sends arbitrary and corrupted datagrams to a gossip port from outside the cluster.

use std::net::SocketAddr;

use rand::rngs::StdRng;
use rand::{Rng as _, RngCore as _};
use tokio::net::UdpSocket;

use crate::DEADLINE;

/// The maximum payload of a UDP datagram over IPv4, in bytes.
pub(crate) const DATAGRAM_BYTES_MAX: usize = 65_507;

/// A UDP socket that sends to the nodes of a cluster without being a member.
#[derive(Debug)]
pub struct ExternalSender {
    socket: UdpSocket,
}

impl ExternalSender {
    /// Binds a free loopback port.
    ///
    /// # Panics
    /// No port is free.
    pub async fn new() -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0")
            .await
            .expect("a loopback port is free");
        Self { socket }
    }

    /// Returns the bound address, which a node can use as a seed.
    ///
    /// # Panics
    /// Never: the socket is bound.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.socket.local_addr().expect("a bound socket has an address")
    }

    /// Returns the next datagram that a node sends to this socket.
    ///
    /// # Panics
    /// No datagram arrives within [`DEADLINE`].
    pub async fn receive(&self) -> Vec<u8> {
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        let received = tokio::time::timeout(DEADLINE, self.socket.recv(&mut buffer));
        let length = received
            .await
            .expect("a node calls its seeds")
            .expect("the socket is readable");
        buffer.truncate(length);
        buffer
    }

    /// Sends `datagram` to `node`.
    ///
    /// # Panics
    /// The kernel rejects the datagram.
    pub async fn send(&self, datagram: &[u8], node: SocketAddr) {
        let sent = self
            .socket
            .send_to(datagram, node)
            .await
            .expect("loopback takes a datagram");
        assert_eq!(sent, datagram.len());
    }
}

/// Returns random bytes of a random length, usually at most 1,500.
pub fn random_bytes(rng: &mut StdRng) -> Vec<u8> {
    let length_max = if rng.random_ratio(1, 50) {
        DATAGRAM_BYTES_MAX
    } else {
        1_500
    };
    let mut bytes = vec![0; rng.random_range(0..=length_max)];
    rng.fill_bytes(&mut bytes);
    bytes
}

/// Returns `genuine` truncated to a random length.
pub fn truncate_randomly(rng: &mut StdRng, genuine: &[u8]) -> Vec<u8> {
    genuine[..rng.random_range(0..genuine.len())].to_vec()
}

/// Returns `genuine` with one random bit flipped.
pub fn with_flipped_bit(rng: &mut StdRng, genuine: &[u8]) -> Vec<u8> {
    let mut bytes = genuine.to_vec();
    let at = rng.random_range(0..bytes.len());
    bytes[at] ^= 1 << rng.random_range(0..8);
    bytes
}

/// Returns the first `prefix_len` bytes of `genuine`, then bytes that a varint decoder reads as a length of up to 2^64, then
/// random bytes.
pub fn with_huge_length_field(rng: &mut StdRng, genuine: &[u8], prefix_len: usize) -> Vec<u8> {
    let mut bytes = genuine[..prefix_len].to_vec();
    let (marker, width) = [(251, 2), (252, 4), (253, 8), (0xff, 9)][rng.random_range(0..4)];
    bytes.push(marker);
    bytes.extend(std::iter::repeat_n(0xff, width));
    bytes.extend(random_bytes(rng).into_iter().take(200));
    bytes
}
