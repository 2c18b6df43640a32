//! Injects each kind of fault, confirms that it took effect, and removes it.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::load::Load;
use super::plan::{Fault, Kind, letter};
use crate::gossip::proxy::Weather;
use crate::host::clock::SettableClock;
use crate::{Cluster, Node};

/// Connections that take the files which a process is still allowed.
const GREEDY: usize = 40;
/// On the same machine a connection takes less than a millisecond.
const CONNECTING_MAX: Duration = Duration::from_millis(50);
/// A node answers within some milliseconds.
const ANSWERING_MAX: Duration = Duration::from_millis(250);

/// What is wrong with a cluster.
#[derive(Debug)]
pub struct Injuries {
    clocks: Vec<SettableClock>,
    weather: Weather,
    starved: HashMap<usize, Starved>,
    happened: BTreeMap<Kind, u64>,
}

/// A process that can open no more files.
#[derive(Debug)]
struct Starved {
    allowed: u64,
    /// What it was allowed before.
    former: u64,
    _connections: Vec<TcpStream>,
}

impl Injuries {
    /// None yet. The clocks of so many nodes are kept in `folder`.
    #[must_use]
    pub fn new(nodes: usize, folder: &Path) -> Self {
        let clock = |node| SettableClock::new(folder.join(format!("clock-{}", letter(node))));
        Self {
            clocks: (0..nodes).map(clock).collect(),
            weather: Weather::default(),
            starved: HashMap::new(),
            happened: BTreeMap::new(),
        }
    }

    /// What each node goes by.
    #[must_use]
    pub fn clocks(&self) -> &[SettableClock] {
        &self.clocks
    }

    /// How often each kind was seen to have happened.
    #[must_use]
    pub fn happened(&self) -> &BTreeMap<Kind, u64> {
        &self.happened
    }

    /// Has `fault` begin.
    pub async fn begin(&mut self, fault: Fault, cluster: &mut Cluster, load: &Load) {
        let Fault { kind, node, amount } = fault;
        match kind {
            Kind::Cut => {
                let island: Vec<_> = cluster.nodes[..=node].iter().map(Node::gossip).collect();
                cluster.wire().cut_off(&island);
            }
            Kind::Lose | Kind::Delay | Kind::Duplicate => self.change_weather(kind, amount, cluster),
            Kind::Replay => cluster.wire().replay(size(amount)),
            Kind::Pause => cluster.nodes[node].pause(),
            Kind::Kill => {
                load.leave_out(node);
                cluster.nodes[node].kill();
            }
            Kind::Restart => cluster.nodes[node].terminate(),
            Kind::Drift | Kind::Step => self.clocks[node].set_ahead(amount),
            Kind::Disk => {
                cluster.network().host(node).disk().fill();
                self.saw(kind);
            }
            Kind::Files => {
                let starved = Starved::begin(&cluster.nodes[node]).await;
                self.starved.insert(node, starved);
            }
        }
    }

    /// Has `fault` end, and notes whether it had happened.
    pub async fn end(&mut self, fault: Fault, cluster: &mut Cluster, load: &Load) {
        let Fault { kind, node, amount } = fault;
        match kind {
            Kind::Cut => cluster.wire().cut_off(&[]),
            Kind::Lose | Kind::Delay | Kind::Duplicate => self.change_weather(kind, 0, cluster),
            Kind::Replay => cluster.wire().replay(size(amount)),
            Kind::Pause => {
                if cluster.nodes[node].process().is_stopped() {
                    self.saw(kind);
                }
                cluster.nodes[node].resume();
            }
            Kind::Kill => {
                cluster.nodes[node].start();
                self.saw(kind);
            }
            Kind::Restart => {
                let status = cluster.nodes[node].exited().await;
                load.leave_out(node);
                if status.success() {
                    self.saw(kind);
                }
                cluster.nodes[node].start();
            }
            Kind::Drift | Kind::Step => {
                if is_seen(amount, node, cluster).await {
                    self.saw(kind);
                }
                self.clocks[node].set_ahead(0);
            }
            Kind::Disk => cluster.network().host(node).disk().free(),
            Kind::Files => {
                let starved = self.starved.remove(&node).expect("it began");
                let process = cluster.nodes[node].process();
                if process.open_files() >= starved.allowed {
                    self.saw(kind);
                }
                let _ = process.allow_files(starved.former);
            }
        }
    }

    /// Adds what the wire has seen.
    pub fn count_datagrams(&mut self, cluster: &Cluster) {
        let traffic = cluster.wire().traffic();
        let seen = [
            (Kind::Cut, traffic.cut),
            (Kind::Lose, traffic.lost),
            (Kind::Delay, traffic.delayed),
            (Kind::Duplicate, traffic.duplicated),
            (Kind::Replay, traffic.replayed),
        ];
        self.happened.extend(seen);
    }

    fn saw(&mut self, kind: Kind) {
        *self.happened.entry(kind).or_default() += 1;
    }

    fn change_weather(&mut self, kind: Kind, amount: i64, cluster: &Cluster) {
        let amount = u32::try_from(amount).expect("a percentage or a short time");
        let weather = &mut self.weather;
        match kind {
            Kind::Lose => weather.loss = f64::from(amount) / 100.0,
            Kind::Duplicate => weather.duplication = f64::from(amount) / 100.0,
            _ => weather.delay = std::time::Duration::from_millis(amount.into()),
        }
        cluster.wire().set_weather(*weather);
    }
}

impl Starved {
    async fn begin(node: &Node) -> Self {
        let process = node.process();
        let allowed = process.open_files();
        let former = process.allow_files(allowed);
        let mut connections = Vec::new();
        for _ in 0..GREEDY {
            // Once it takes no more, a connection would wait for half a minute, and other faults for their end.
            let connected = timeout(CONNECTING_MAX, TcpStream::connect(node.listen())).await;
            connections.extend(connected.into_iter().flatten());
        }
        Self {
            allowed,
            former,
            _connections: connections,
        }
    }
}

/// Whether some node knows that this one's clock is wrong by about so many milliseconds, or it takes those of others for wrong.
/// A clock that is behind is known for sure only after the time that it is compared over, longer than faults last; but the others
/// seem ahead to it at once.
async fn is_seen(ahead: i64, node: usize, cluster: &Cluster) -> bool {
    let id = cluster.nodes[node].id();
    for one in &cluster.nodes {
        // One that stands still or takes no connections does not answer, and other faults wait for their end.
        let offsets = timeout(ANSWERING_MAX, one.clock_offsets()).await;
        let offsets = offsets.unwrap_or_else(|_| Ok(Vec::new())).unwrap_or_default();
        let is_itself = one.id() == id;
        let expected = if is_itself { -ahead } else { ahead };
        let is_near = |offset: i64| (offset - expected).abs() <= ahead.abs() / 2;
        let mut told = offsets.iter().filter(|(peer, _)| is_itself || peer == id);
        if told.any(|(_, offset)| is_near(*offset)) {
            return true;
        }
    }
    false
}

fn size(amount: i64) -> usize {
    usize::try_from(amount).expect("a count")
}
