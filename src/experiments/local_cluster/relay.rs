//! A UDP relay for the gossip between nodes, which injects partitions and packet loss.
//!
//! Each node advertises a relay socket instead of its own. Datagrams that arrive there are forwarded to the node from the
//! sender's relay socket, so that replies also pass through the relay.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::net::UdpSocket;
use tokio::task::JoinSet;

/// Largest payload of a UDP datagram over IPv4.
const DATAGRAM_BYTES_MAX: usize = 65_507;

/// A UDP relay between the nodes, which runs until it is dropped.
pub(crate) struct Relay {
    state: Arc<RelayState>,
    _tasks: JoinSet<()>,
}

struct RelayState {
    /// The real gossip address of each node.
    node_addresses: Vec<SocketAddr>,
    /// The relay socket that each node advertises.
    sockets: Vec<UdpSocket>,
    loss_rate: f64,
    /// Whether datagrams between the two halves of the nodes are blocked.
    is_partitioned: AtomicBool,
    /// The numbers of forwarded, lost and blocked datagrams.
    datagram_counts: [AtomicU64; 3],
}

/// The numbers of datagrams that the relay forwarded, lost, or blocked in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RelayStats {
    pub(crate) forwarded_datagrams: u64,
    pub(crate) randomly_dropped: u64,
    pub(crate) blocked_by_partition: u64,
}

impl Relay {
    /// Starts a relay between `nodes` that drops the fraction `loss` of the datagrams, chosen randomly from `seed`. Also
    /// returns the addresses that the nodes must advertise.
    pub(crate) async fn start(
        nodes: Vec<SocketAddr>,
        loss: f64,
        seed: u64,
    ) -> std::io::Result<(Self, Vec<SocketAddr>)> {
        let mut sockets = Vec::new();
        for _ in &nodes {
            sockets.push(UdpSocket::bind("127.0.0.1:0").await?);
        }
        let local_addresses = sockets.iter().map(UdpSocket::local_addr);
        let advertised = local_addresses.collect::<Result<_, _>>()?;
        let state = Arc::new(RelayState {
            node_addresses: nodes,
            sockets,
            loss_rate: loss,
            is_partitioned: AtomicBool::new(false),
            datagram_counts: Default::default(),
        });
        let mut tasks = JoinSet::new();
        for (index, seed) in (0..state.node_addresses.len()).zip(seed..) {
            let state = Arc::clone(&state);
            tasks.spawn(async move { state.forward_to(index, StdRng::seed_from_u64(seed)).await });
        }
        let relay = Self { state, _tasks: tasks };
        Ok((relay, advertised))
    }

    /// Starts or ends a partition between the two halves of the nodes.
    pub(crate) fn set_partitioned(&self, is_partitioned: bool) {
        self.state.is_partitioned.store(is_partitioned, Relaxed);
    }

    /// Returns the index of the first node on the second side of a partition.
    pub(crate) fn first_node_of_second_side(&self) -> usize {
        self.state.first_node_of_second_side()
    }

    /// Returns the datagram counts so far.
    pub(crate) fn stats(&self) -> RelayStats {
        let counts = self.state.datagram_counts.each_ref();
        let [forwarded, lost, blocked] = counts.map(|count| count.load(Relaxed));
        RelayStats {
            forwarded_datagrams: forwarded,
            randomly_dropped: lost,
            blocked_by_partition: blocked,
        }
    }
}

impl RelayState {
    fn first_node_of_second_side(&self) -> usize {
        self.node_addresses.len().div_ceil(2)
    }

    async fn forward_to(&self, receiver: usize, mut rng: StdRng) {
        let [forwarded, lost, blocked] = &self.datagram_counts;
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            // The kernel reports an error here for datagrams that a dead node refused. It is harmless.
            let Ok((length, from)) = self.sockets[receiver].recv_from(&mut buffer).await else {
                continue;
            };
            let Some(sender) = self.node_addresses.iter().position(|node| *node == from) else {
                continue;
            };
            let half = self.first_node_of_second_side();
            let is_across = (sender < half) != (receiver < half);
            let counter = if is_across && self.is_partitioned.load(Relaxed) {
                blocked
            } else if rng.random_bool(self.loss_rate) {
                lost
            } else {
                let sent = self.sockets[sender].send_to(&buffer[..length], self.node_addresses[receiver]);
                // A datagram that the kernel rejects counts as lost.
                if sent.await.is_ok() { forwarded } else { lost }
            };
            counter.fetch_add(1, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Sends a datagram from `from` to `advertised`, and returns its source address if `to` receives it.
    async fn send_hello(from: &UdpSocket, advertised: SocketAddr, to: &UdpSocket) -> Option<SocketAddr> {
        from.send_to(b"hello", advertised).await.unwrap();
        let mut buffer = [0; 16];
        let received = tokio::time::timeout(Duration::from_millis(300), to.recv_from(&mut buffer));
        let (length, sender) = received.await.ok()?.unwrap();
        assert_eq!(&buffer[..length], b"hello");
        Some(sender)
    }

    #[tokio::test]
    async fn datagrams_arrive_from_where_they_can_be_answered_unless_the_nodes_are_cut() {
        let [a, b] = [
            UdpSocket::bind("127.0.0.1:0").await.unwrap(),
            UdpSocket::bind("127.0.0.1:0").await.unwrap(),
        ];
        let nodes = vec![a.local_addr().unwrap(), b.local_addr().unwrap()];
        let (relay, advertised) = Relay::start(nodes, 0.0, 0).await.unwrap();
        let answer_to = send_hello(&a, advertised[1], &b).await.unwrap();
        assert_eq!(answer_to, advertised[0]);
        relay.set_partitioned(true);
        assert_eq!(send_hello(&b, advertised[0], &a).await, None);
        relay.set_partitioned(false);
        assert!(send_hello(&b, advertised[0], &a).await.is_some());
        let expected = RelayStats {
            forwarded_datagrams: 2,
            randomly_dropped: 0,
            blocked_by_partition: 1,
        };
        assert_eq!(relay.stats(), expected);
    }
}
