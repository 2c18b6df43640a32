//! A UDP relay for the gossip between nodes, which injects partitions and packet loss.
//!
//! Each node advertises a socket of the relay in place of its own. What arrives there goes on to the node, from the
//! relay's socket of whoever sent it, so that an answer takes the same way back.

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

/// Runs until it is dropped.
pub(crate) struct Relay {
    links: Arc<Links>,
    _tasks: JoinSet<()>,
}

struct Links {
    /// Where each node listens.
    nodes: Vec<SocketAddr>,
    /// Where the others reach it.
    sockets: Vec<UdpSocket>,
    loss: f64,
    /// The first half does not hear the others, nor they it.
    is_partitioned: AtomicBool,
    /// The datagrams that were carried, lost and cut.
    counts: [AtomicU64; 3],
}

/// Datagrams that came to the relay, by what became of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RelayStats {
    pub(crate) forwarded: u64,
    pub(crate) lost: u64,
    pub(crate) blocked: u64,
}

impl Relay {
    /// Stands between the nodes that listen on `nodes`, and loses the share `loss` of what they say, as `seed` has it.
    /// Gives the addresses that they are to advertise, too.
    pub(crate) async fn start(
        nodes: Vec<SocketAddr>,
        loss: f64,
        seed: u64,
    ) -> std::io::Result<(Self, Vec<SocketAddr>)> {
        let mut sockets = Vec::new();
        for _ in &nodes {
            sockets.push(UdpSocket::bind("127.0.0.1:0").await?);
        }
        let advertised = sockets
            .iter()
            .map(UdpSocket::local_addr)
            .collect::<Result<_, _>>()?;
        let links = Arc::new(Links {
            nodes,
            sockets,
            loss,
            is_partitioned: AtomicBool::new(false),
            counts: Default::default(),
        });
        let mut tasks = JoinSet::new();
        for (index, seed) in (0..links.nodes.len()).zip(seed..) {
            let links = Arc::clone(&links);
            tasks.spawn(async move { links.forward_to(index, StdRng::seed_from_u64(seed)).await });
        }
        Ok((Self { links, _tasks: tasks }, advertised))
    }

    /// Cuts the nodes into two halves, or joins them again.
    pub(crate) fn partition(&self, is_partitioned: bool) {
        self.links.is_partitioned.store(is_partitioned, Relaxed);
    }

    /// What became of the datagrams so far.
    pub(crate) fn stats(&self) -> RelayStats {
        let [forwarded, lost, blocked] = self.links.counts.each_ref().map(|count| count.load(Relaxed));
        RelayStats { forwarded, lost, blocked }
    }
}

impl Links {
    async fn forward_to(&self, receiver: usize, mut rng: StdRng) {
        let [forwarded, lost, blocked] = &self.counts;
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            // A node that is gone makes the kernel report refused datagrams here, which concerns nobody.
            let Ok((length, from)) = self.sockets[receiver].recv_from(&mut buffer).await else {
                continue;
            };
            let Some(sender) = self.nodes.iter().position(|node| *node == from) else {
                continue;
            };
            let half = self.nodes.len().div_ceil(2);
            let is_across = (sender < half) != (receiver < half);
            let counter = if is_across && self.is_partitioned.load(Relaxed) {
                blocked
            } else if rng.random_bool(self.loss) {
                lost
            } else {
                let sent = self.sockets[sender].send_to(&buffer[..length], self.nodes[receiver]);
                // What the kernel does not take is lost, as on any network.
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

    /// What `to` hears when `from` writes to where `to` is advertised, and from where.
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
        relay.partition(true);
        assert_eq!(send_hello(&b, advertised[0], &a).await, None);
        relay.partition(false);
        assert!(send_hello(&b, advertised[0], &a).await.is_some());
        let expected = RelayStats {
            forwarded: 2,
            lost: 0,
            blocked: 1,
        };
        assert_eq!(relay.stats(), expected);
    }
}
