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

/// Datagrams that a tape holds, some megabytes of them.
const RECORDED_MAX: usize = 4_000;

/// The wire of one cluster. Dropping it cuts it for good.
#[derive(Debug)]
pub struct GossipProxy {
    shared: Arc<Shared>,
    address: IpAddr,
    /// The runtime of its thread.
    runtime: Handle,
    /// Ends the thread when it is dropped.
    _shutdown: oneshot::Sender<()>,
}

/// What becomes of the datagrams that no cut stops.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Impairment {
    /// The share that is lost.
    pub loss: f64,
    /// The share that arrives twice.
    pub duplication: f64,
    /// How long each is on its way at least.
    pub latency: Duration,
    /// The longest that one takes beyond that. Each takes a part of it at random, so that they overtake each other.
    pub jitter: Duration,
}

/// What passed, and what did not.
#[derive(Clone, Debug, Default)]
pub struct ProxyStats {
    /// Datagrams that went through.
    pub forwarded: u64,
    /// Datagrams that were lost at random.
    pub lost: u64,
    /// Datagrams that a cut stopped.
    pub blocked: u64,
    /// Datagrams that were held up.
    pub delayed: u64,
    /// Datagrams that went through twice.
    pub duplicated: u64,
    /// Datagrams that were sent again from the tape.
    pub replayed: u64,
    /// Bytes of the largest datagram that any node sent.
    pub largest_bytes: usize,
    /// How many a cluster without a key sent of each channel: frames, whole messages, fragments.
    pub channels: [u64; 3],
}

/// A datagram that was recorded.
#[derive(Clone, Debug)]
pub struct RecordedDatagram {
    /// The node that sent it, by the address that it binds.
    pub from: SocketAddr,
    /// The node that it was sent to.
    pub to: SocketAddr,
    datagram: Vec<u8>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    rng: StdRng,
    impairment: Impairment,
    isolated: Vec<SocketAddr>,
    blocked_link: Option<[SocketAddr; 2]>,
    bytes_max: usize,
    stats: ProxyStats,
    recording: Option<Recording>,
    /// The socket of the wire that stands for the node which is bound to an address.
    sockets: BTreeMap<SocketAddr, Arc<UdpSocket>>,
}

/// Datagrams that passed: each as likely to be here as any other, however long ago it was.
#[derive(Debug, Default)]
struct Recording {
    datagrams: Vec<RecordedDatagram>,
    total: usize,
}

/// How a datagram goes on.
struct Delivery {
    sender: Arc<UdpSocket>,
    /// How long each copy of it takes.
    delays: Vec<Duration>,
}

impl GossipProxy {
    /// A wire on loopback on which nothing is lost, and whose choices follow from `seed`.
    ///
    /// # Panics
    /// No thread can be started.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::at(Ipv4Addr::LOCALHOST.into(), seed)
    }

    /// Such a wire that stands at `address`, in the network of the calling thread.
    ///
    /// # Panics
    /// No thread can be started.
    #[must_use]
    pub fn at(address: IpAddr, seed: u64) -> Self {
        let state = State {
            rng: StdRng::seed_from_u64(seed),
            impairment: Impairment::default(),
            isolated: Vec::new(),
            blocked_link: None,
            bytes_max: usize::MAX,
            stats: ProxyStats::default(),
            recording: None,
            sockets: BTreeMap::new(),
        };
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime needs some files");
        let handle = runtime.handle().clone();
        let (end, shutdown) = oneshot::channel();
        // The sender says nothing: it is dropped, and with it ends all that the runtime does.
        std::thread::spawn(move || drop(runtime.block_on(shutdown)));
        Self {
            shared: Arc::new(Shared {
                state: Mutex::new(state),
            }),
            address,
            runtime: handle,
            _shutdown: end,
        }
    }

    /// Connects the node that binds `node`; gives the address that it has to advertise.
    ///
    /// # Panics
    /// No port is free.
    pub fn connect(&mut self, node: SocketAddr) -> SocketAddr {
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

    /// Loses this share of all datagrams from now on.
    pub fn set_loss(&self, share: f64) {
        self.shared.state().impairment.loss = share;
    }

    /// What becomes of datagrams from now on.
    pub fn set_impairment(&self, impairment: Impairment) {
        self.shared.state().impairment = impairment;
    }

    /// Cuts the nodes that are bound to `isolated` off from all others, and mends every earlier cut.
    pub fn partition(&self, isolated: &[SocketAddr]) {
        self.shared.state().isolated = isolated.to_vec();
    }

    /// Drops the datagrams between the two nodes that are bound to `link`, or no longer.
    pub fn block(&self, link: Option<[SocketAddr; 2]>) {
        self.shared.state().blocked_link = link;
    }

    /// Drops datagrams of more than `bytes`.
    pub fn limit_size(&self, bytes: usize) {
        self.shared.state().bytes_max = bytes;
    }

    /// Keeps datagrams from now on, for [`GossipProxy::replay`].
    pub fn record(&self) {
        self.shared.state().recording = Some(Recording::default());
    }

    /// Sends `count` of the recorded datagrams again, as if from the nodes that sent them: half of them to whom they were
    /// sent, half to any node.
    pub fn replay(&self, count: usize) {
        let shared = Arc::clone(&self.shared);
        self.runtime.spawn(async move {
            let again = shared.state().sample_replays(count);
            for (sender, entry) in again {
                // What a node does not take in is lost, as on any network.
                let _ = sender.send_to(&entry.datagram, entry.to).await;
            }
        });
    }

    /// Ends the recording, and gives what it holds.
    #[must_use]
    pub fn take_recorded(&self) -> Vec<RecordedDatagram> {
        let recording = self.shared.state().recording.take();
        recording.map_or_else(Vec::new, |recording| recording.datagrams)
    }

    /// Sends `take_recorded` again, each datagram from where it came to where it went. Some hundred at once are more than a
    /// node takes in.
    pub async fn resend(&self, recorded: &[RecordedDatagram]) {
        for RecordedDatagram { from, to, datagram } in recorded {
            let sender = self.shared.state().sockets.get(from).cloned();
            if let Some(sender) = sender {
                // What the node does not take in is lost, as on any network.
                let _ = sender.send_to(datagram, to).await;
            }
        }
    }

    /// What passed so far.
    #[must_use]
    pub fn stats(&self) -> ProxyStats {
        self.shared.state().stats.clone()
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }

    /// Passes on to `node` what arrives at `end`.
    async fn forward(&self, socket: &UdpSocket, node: SocketAddr) {
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            // An error is the echo of an earlier datagram to a node that is down.
            let Ok((length, from)) = socket.recv_from(&mut buffer).await else {
                continue;
            };
            let datagram = &buffer[..length];
            let delivery = self.state().plan_delivery(datagram, from, node);
            let Some(Delivery { sender, delays }) = delivery else {
                continue;
            };
            for delay in delays {
                if delay.is_zero() {
                    // What the node does not take in is lost, as on any network.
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

impl State {
    /// How a datagram goes on, if it does.
    fn plan_delivery(&mut self, datagram: &[u8], from: SocketAddr, to: SocketAddr) -> Option<Delivery> {
        let sender = Arc::clone(self.sockets.get(&from)?);
        self.stats.largest_bytes = self.stats.largest_bytes.max(datagram.len());
        // Behind the version, 0 for open, and 8 bytes of the cluster's name.
        if let (Some(0), Some(&channel)) = (datagram.first(), datagram.get(9))
            && let Some(count) = self.stats.channels.get_mut(usize::from(channel))
        {
            *count += 1;
        }
        if let Some(recording) = &mut self.recording {
            recording.sample(&mut self.rng, datagram, from, to);
        }
        let is_blocked = self
            .blocked_link
            .is_some_and(|link| link.contains(&from) && link.contains(&to));
        if is_blocked
            || datagram.len() > self.bytes_max
            || self.isolated.contains(&from) != self.isolated.contains(&to)
        {
            self.stats.blocked += 1;
            return None;
        }
        if self.rng.random_bool(self.impairment.loss) {
            self.stats.lost += 1;
            return None;
        }
        self.stats.forwarded += 1;
        let is_twice = self.rng.random_bool(self.impairment.duplication);
        self.stats.duplicated += u64::from(is_twice);
        let delays: Vec<_> = (0..1 + usize::from(is_twice))
            .map(|_| self.impairment.latency + self.impairment.jitter.mul_f64(self.rng.random()))
            .collect();
        self.stats.delayed += u64::from(!delays[0].is_zero());
        Some(Delivery { sender, delays })
    }

    /// Some datagrams of the tape, each with the socket that it leaves from.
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
        self.stats.replayed += u64::try_from(again.len()).expect("few datagrams");
        let sender = |entry: RecordedDatagram| Some((Arc::clone(self.sockets.get(&entry.from)?), entry));
        again.into_iter().filter_map(sender).collect()
    }
}

impl Recording {
    /// Keeps the datagram, perhaps in the place of another one: reservoir sampling (Vitter 1985, algorithm R).
    fn sample(&mut self, rng: &mut StdRng, datagram: &[u8], from: SocketAddr, to: SocketAddr) {
        self.total += 1;
        let index = match self.datagrams.len() {
            fewer if fewer < RECORDED_MAX => fewer,
            _ => rng.random_range(0..self.total),
        };
        if index >= RECORDED_MAX {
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
