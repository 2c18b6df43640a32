//! A UDP proxy between the nodes, with which a scenario records, drops, delays and replays datagrams.
//!
//! Each node advertises one socket of the proxy, which forwards what arrives there. The proxy identifies a node by its source
//! address and sends its datagrams from that node's socket, so every node sees its peers at their advertised addresses.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use rand::{Rng as _, SeedableRng as _};
use tokio::net::UdpSocket;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use super::sender::DATAGRAM_BYTES_MAX;

/// The maximum number of datagrams in a recording, which amounts to a few megabytes.
const RECORDED_DATAGRAMS_MAX: usize = 4_000;

/// The UDP proxy between the nodes of one cluster. Dropping it stops all forwarding.
#[derive(Debug)]
pub struct GossipProxy {
    shared: Arc<SharedProxyState>,
    address: IpAddr,
    /// The runtime of the proxy's thread.
    runtime: Handle,
    /// Stops the proxy's thread when dropped.
    _shutdown: oneshot::Sender<()>,
}

/// The loss, duplication and delay that apply to datagrams that are not blocked.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Impairment {
    /// The fraction of datagrams that are dropped.
    pub loss_probability: f64,
    /// The fraction of datagrams that are delivered twice.
    pub duplication_probability: f64,
    /// The minimum delay of each datagram.
    pub latency: Duration,
    /// The maximum additional delay. Each datagram gets a random part of it, which reorders datagrams.
    pub jitter: Duration,
}

/// The counts of the datagrams that the proxy forwarded and dropped.
#[derive(Clone, Debug, Default)]
pub struct ProxyStats {
    /// The number of datagrams forwarded.
    pub forwarded_datagrams: u64,
    /// The number of datagrams dropped at random.
    pub lost_datagrams: u64,
    /// The number of datagrams dropped by a partition, a blocked link or the size limit.
    pub blocked_datagrams: u64,
    /// The number of datagrams delayed.
    pub delayed_datagrams: u64,
    /// The number of datagrams delivered twice.
    pub duplicated_datagrams: u64,
    /// The number of recorded datagrams that were replayed.
    pub replayed_datagrams: u64,
    /// The size of the largest datagram that any node sent, in bytes.
    pub datagram_bytes_peak: usize,
    /// The number of unencrypted datagrams on each channel: frames, whole messages, fragments.
    pub datagrams_by_channel: [u64; 3],
}

/// A datagram that was recorded.
#[derive(Clone, Debug)]
pub struct RecordedDatagram {
    /// The bind address of the sending node.
    pub from: SocketAddr,
    /// The bind address of the receiving node.
    pub to: SocketAddr,
    datagram: Vec<u8>,
}

#[derive(Debug)]
struct SharedProxyState {
    state: Mutex<ProxyState>,
}

#[derive(Debug)]
struct ProxyState {
    rng: StdRng,
    impairment: Impairment,
    isolated_nodes: Vec<SocketAddr>,
    blocked_link: Option<[SocketAddr; 2]>,
    datagram_bytes_max: usize,
    stats: ProxyStats,
    recording: Option<Recording>,
    /// The proxy socket that represents each node, by the node's bind address.
    sockets: BTreeMap<SocketAddr, Arc<UdpSocket>>,
}

/// A uniform random sample of all datagrams since the recording started.
#[derive(Debug, Default)]
struct Recording {
    datagrams: Vec<RecordedDatagram>,
    datagrams_seen: usize,
}

/// The source socket and the delays with which a datagram is forwarded.
struct Delivery {
    sender: Arc<UdpSocket>,
    /// The delay of each copy of the datagram.
    delay_per_copy: Vec<Duration>,
}

impl GossipProxy {
    /// Creates a lossless proxy on loopback, whose random choices are derived from `seed`.
    ///
    /// # Panics
    /// No thread can be started.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::bind(Ipv4Addr::LOCALHOST.into(), seed)
    }

    /// Like [`GossipProxy::new`], but binds to `address` in the network namespace of the calling thread.
    ///
    /// # Panics
    /// No thread can be started.
    #[must_use]
    pub fn bind(address: IpAddr, seed: u64) -> Self {
        let state = ProxyState {
            rng: StdRng::seed_from_u64(seed),
            impairment: Impairment::default(),
            isolated_nodes: Vec::new(),
            blocked_link: None,
            datagram_bytes_max: usize::MAX,
            stats: ProxyStats::default(),
            recording: None,
            sockets: BTreeMap::new(),
        };
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime needs some files");
        let handle = runtime.handle().clone();
        let (end, shutdown) = oneshot::channel();
        // Nothing is sent on the channel. Dropping the sender stops the runtime and all its tasks.
        std::thread::spawn(move || drop(runtime.block_on(shutdown)));
        Self {
            shared: Arc::new(SharedProxyState {
                state: Mutex::new(state),
            }),
            address,
            runtime: handle,
            _shutdown: end,
        }
    }

    /// Registers the node that is bound to `node`, and returns the address that it must advertise.
    ///
    /// # Panics
    /// No port is free.
    pub fn register_node(&mut self, node: SocketAddr) -> SocketAddr {
        let _inside = self.runtime.enter();
        let socket = std::net::UdpSocket::bind((self.address, 0)).expect("a port is free");
        socket
            .set_nonblocking(true)
            .expect("a socket can be non-blocking");
        let socket = Arc::new(UdpSocket::from_std(socket).expect("the runtime of the wire is entered"));
        let advertised = socket.local_addr().expect("a bound socket has an address");
        self.shared.state().sockets.insert(node, Arc::clone(&socket));
        let shared = Arc::clone(&self.shared);
        self.runtime
            .spawn(async move { shared.forward(&socket, node).await });
        advertised
    }

    /// Sets the fraction of datagrams that are dropped at random.
    pub fn set_loss(&self, share: f64) {
        self.shared.state().impairment.loss_probability = share;
    }

    /// Sets the loss, duplication and delay of subsequent datagrams.
    pub fn set_impairment(&self, impairment: Impairment) {
        self.shared.state().impairment = impairment;
    }

    /// Separates the nodes that are bound to `isolated` from all others, replacing any earlier partition.
    pub fn partition(&self, isolated: &[SocketAddr]) {
        self.shared.state().isolated_nodes = isolated.to_vec();
    }

    /// Drops the datagrams between the two nodes that are bound to `link`. `None` removes the block.
    pub fn block_link(&self, link: Option<[SocketAddr; 2]>) {
        self.shared.state().blocked_link = link;
    }

    /// Drops datagrams of more than `bytes`.
    pub fn limit_datagram_size(&self, bytes: usize) {
        self.shared.state().datagram_bytes_max = bytes;
    }

    /// Starts recording datagrams for [`GossipProxy::replay`].
    pub fn start_recording(&self) {
        self.shared.state().recording = Some(Recording::default());
    }

    /// Resends `count` recorded datagrams as if from their original senders: half to the original recipient, and half to a
    /// random node.
    pub fn replay(&self, count: usize) {
        let shared = Arc::clone(&self.shared);
        self.runtime.spawn(async move {
            let again = shared.state().sample_replays(count);
            for (sender, entry) in again {
                // Datagrams that a node cannot receive are lost, as on a real network.
                let _ = sender.send_to(&entry.datagram, entry.to).await;
            }
        });
    }

    /// Stops recording and returns the recorded datagrams.
    #[must_use]
    pub fn take_recorded(&self) -> Vec<RecordedDatagram> {
        let recording = self.shared.state().recording.take();
        recording.map_or_else(Vec::new, |recording| recording.datagrams)
    }

    /// Resends each datagram in `recorded` from its original sender to its original recipient. A node cannot receive several
    /// hundred at once.
    pub async fn resend(&self, recorded: &[RecordedDatagram]) {
        for RecordedDatagram { from, to, datagram } in recorded {
            let sender = self.shared.state().sockets.get(from).cloned();
            if let Some(sender) = sender {
                // Datagrams that the node cannot receive are lost, as on a real network.
                let _ = sender.send_to(datagram, to).await;
            }
        }
    }

    /// Returns the datagram counts so far.
    #[must_use]
    pub fn stats(&self) -> ProxyStats {
        self.shared.state().stats.clone()
    }
}

impl SharedProxyState {
    fn state(&self) -> MutexGuard<'_, ProxyState> {
        self.state.lock().expect("no holder of this lock panics")
    }

    /// Forwards the datagrams that arrive at `socket` to `node`.
    async fn forward(&self, socket: &UdpSocket, node: SocketAddr) {
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            // An error here stems from an earlier datagram to a node that is down.
            let Ok((length, from)) = socket.recv_from(&mut buffer).await else {
                continue;
            };
            let datagram = &buffer[..length];
            let delivery = self.state().plan_delivery(datagram, from, node);
            let Some(Delivery {
                sender,
                delay_per_copy: delays,
            }) = delivery
            else {
                continue;
            };
            for delay in delays {
                if delay.is_zero() {
                    // Datagrams that the node cannot receive are lost, as on a real network.
                    let _ = sender.send_to(datagram, node).await;
                } else {
                    let (sender, datagram) = (Arc::clone(&sender), datagram.to_vec());
                    tokio::spawn(async move {
                        tokio::time::sleep(delay).await;
                        let _ = sender.send_to(&datagram, node).await;
                    });
                }
            }
        }
    }
}

impl ProxyState {
    /// Counts a datagram and decides how to forward it. Returns `None` to drop it.
    fn plan_delivery(&mut self, datagram: &[u8], from: SocketAddr, to: SocketAddr) -> Option<Delivery> {
        let sender = Arc::clone(self.sockets.get(&from)?);
        self.stats.datagram_bytes_peak = self.stats.datagram_bytes_peak.max(datagram.len());
        // The channel follows the version byte (0 if unencrypted) and 8 bytes that identify the cluster.
        if let (Some(0), Some(&channel)) = (datagram.first(), datagram.get(9))
            && let Some(count) = self.stats.datagrams_by_channel.get_mut(usize::from(channel))
        {
            *count += 1;
        }
        if let Some(recording) = &mut self.recording {
            recording.sample_datagram(&mut self.rng, datagram, from, to);
        }
        let is_blocked = self
            .blocked_link
            .is_some_and(|link| link.contains(&from) && link.contains(&to));
        if is_blocked
            || datagram.len() > self.datagram_bytes_max
            || self.isolated_nodes.contains(&from) != self.isolated_nodes.contains(&to)
        {
            self.stats.blocked_datagrams += 1;
            return None;
        }
        if self.rng.random_bool(self.impairment.loss_probability) {
            self.stats.lost_datagrams += 1;
            return None;
        }
        self.stats.forwarded_datagrams += 1;
        let is_twice = self.rng.random_bool(self.impairment.duplication_probability);
        self.stats.duplicated_datagrams += u64::from(is_twice);
        let delays: Vec<_> = (0..1 + usize::from(is_twice))
            .map(|_| self.impairment.latency + self.impairment.jitter.mul_f64(self.rng.random()))
            .collect();
        self.stats.delayed_datagrams += u64::from(!delays[0].is_zero());
        Some(Delivery {
            sender,
            delay_per_copy: delays,
        })
    }

    /// Picks `count` recorded datagrams at random, each with the socket to send it from.
    fn sample_replays(&mut self, count: usize) -> Vec<(Arc<UdpSocket>, RecordedDatagram)> {
        let entry = self.recording.iter().flat_map(|recording| &recording.datagrams);
        let mut again = entry.cloned().choose_multiple(&mut self.rng, count);
        for entry in &mut again {
            if self.rng.random()
                && let Some(&any_node) = self.sockets.keys().choose(&mut self.rng)
            {
                entry.to = any_node;
            }
        }
        self.stats.replayed_datagrams += u64::try_from(again.len()).expect("few datagrams");
        let sender = |entry: RecordedDatagram| Some((Arc::clone(self.sockets.get(&entry.from)?), entry));
        again.into_iter().filter_map(sender).collect()
    }
}

impl Recording {
    /// Offers a datagram to the sample, where it may replace another: reservoir sampling (Vitter 1985, algorithm R).
    fn sample_datagram(&mut self, rng: &mut StdRng, datagram: &[u8], from: SocketAddr, to: SocketAddr) {
        self.datagrams_seen += 1;
        let index = match self.datagrams.len() {
            fewer if fewer < RECORDED_DATAGRAMS_MAX => fewer,
            _ => rng.random_range(0..self.datagrams_seen),
        };
        if index >= RECORDED_DATAGRAMS_MAX {
            return;
        }
        let datagram = datagram.to_vec();
        let entry = RecordedDatagram { from, to, datagram };
        match self.datagrams.get_mut(index) {
            Some(slot) => *slot = entry,
            None => self.datagrams.push(entry),
        }
    }
}
