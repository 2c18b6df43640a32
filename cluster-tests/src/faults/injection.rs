//! Injects each kind of fault, confirms that it took effect, and removes it.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::load::LoadGenerator;
use super::plan::{Fault, FaultKind, node_letter};
use crate::gossip::proxy::Impairment;
use crate::host::clock::SettableClock;
use crate::{Cluster, Node};

/// The number of connections opened to use up the remaining file descriptors of a process.
const FILLER_CONNECTIONS: usize = 40;
/// The timeout for connecting to a node. On the same machine, connecting takes less than a millisecond.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(50);
/// The timeout for an admin request. A node normally responds within a few milliseconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(250);

/// Injects faults into a cluster, and tracks the active ones.
#[derive(Debug)]
pub struct FaultInjector {
    clocks: Vec<SettableClock>,
    impairment: Impairment,
    file_exhaustions: HashMap<usize, FileExhaustion>,
    confirmed_faults: BTreeMap<FaultKind, u64>,
}

/// The state of a fault that leaves a process unable to open more files.
#[derive(Debug)]
struct FileExhaustion {
    file_limit: u64,
    /// The open file limit before the fault.
    previous_limit: u64,
    _connections: Vec<TcpStream>,
}

impl FaultInjector {
    /// Creates an injector without active faults. The clock files of the `nodes` are stored in `folder`.
    #[must_use]
    pub fn new(nodes: usize, folder: &Path) -> Self {
        let clock = |node| SettableClock::new(folder.join(format!("clock-{}", node_letter(node))));
        Self {
            clocks: (0..nodes).map(clock).collect(),
            impairment: Impairment::default(),
            file_exhaustions: HashMap::new(),
            confirmed_faults: BTreeMap::new(),
        }
    }

    /// Returns the wall clock of each node.
    #[must_use]
    pub fn clocks(&self) -> &[SettableClock] {
        &self.clocks
    }

    /// Returns how often each kind of fault was confirmed to have taken effect.
    #[must_use]
    pub fn confirmed_faults(&self) -> &BTreeMap<FaultKind, u64> {
        &self.confirmed_faults
    }

    /// Injects `fault`.
    pub async fn begin(&mut self, fault: Fault, cluster: &mut Cluster, load: &LoadGenerator) {
        let Fault {
            kind,
            node,
            magnitude: amount,
        } = fault;
        match kind {
            FaultKind::Partition => {
                let island: Vec<_> = cluster.nodes[..=node].iter().map(Node::gossip).collect();
                cluster.proxy().partition(&island);
            }
            FaultKind::Loss | FaultKind::Delay | FaultKind::Duplicate => {
                self.set_impairment(kind, amount, cluster);
            }
            FaultKind::Replay => cluster.proxy().replay(to_usize(amount)),
            FaultKind::Pause => cluster.nodes[node].pause(),
            FaultKind::Kill => {
                load.mark_unready(node);
                cluster.nodes[node].kill();
            }
            FaultKind::Restart => cluster.nodes[node].terminate(),
            FaultKind::SmallSkew | FaultKind::LargeSkew => self.clocks[node].set_offset_ms(amount),
            FaultKind::DiskFull => {
                cluster.network().host(node).disk().fill();
                self.confirm(kind);
            }
            FaultKind::FileLimit => {
                let exhausted = FileExhaustion::begin(&cluster.nodes[node]).await;
                self.file_exhaustions.insert(node, exhausted);
            }
        }
    }

    /// Removes `fault`, and records whether it took effect.
    pub async fn end(&mut self, fault: Fault, cluster: &mut Cluster, load: &LoadGenerator) {
        let Fault {
            kind,
            node,
            magnitude: amount,
        } = fault;
        match kind {
            FaultKind::Partition => cluster.proxy().partition(&[]),
            FaultKind::Loss | FaultKind::Delay | FaultKind::Duplicate => {
                self.set_impairment(kind, 0, cluster);
            }
            FaultKind::Replay => cluster.proxy().replay(to_usize(amount)),
            FaultKind::Pause => {
                if cluster.nodes[node].process().is_stopped() {
                    self.confirm(kind);
                }
                cluster.nodes[node].resume();
            }
            FaultKind::Kill => {
                cluster.nodes[node].start();
                self.confirm(kind);
            }
            FaultKind::Restart => {
                let status = cluster.nodes[node].await_exit().await;
                load.mark_unready(node);
                if status.success() {
                    self.confirm(kind);
                }
                cluster.nodes[node].start();
            }
            FaultKind::SmallSkew | FaultKind::LargeSkew => {
                if is_skew_detected(amount, node, cluster).await {
                    self.confirm(kind);
                }
                self.clocks[node].set_offset_ms(0);
            }
            FaultKind::DiskFull => cluster.network().host(node).disk().free(),
            FaultKind::FileLimit => {
                let exhausted = self.file_exhaustions.remove(&node).expect("it began");
                let process = cluster.nodes[node].process();
                if process.open_files() >= exhausted.file_limit {
                    self.confirm(kind);
                }
                let _ = process.set_file_limit(exhausted.previous_limit);
            }
        }
    }

    /// Adds the gossip proxy's datagram counts to the confirmed faults.
    pub fn count_datagrams(&mut self, cluster: &Cluster) {
        let traffic = cluster.proxy().stats();
        let seen = [
            (FaultKind::Partition, traffic.blocked),
            (FaultKind::Loss, traffic.lost),
            (FaultKind::Delay, traffic.delayed),
            (FaultKind::Duplicate, traffic.duplicated),
            (FaultKind::Replay, traffic.replayed),
        ];
        self.confirmed_faults.extend(seen);
    }

    fn confirm(&mut self, kind: FaultKind) {
        *self.confirmed_faults.entry(kind).or_default() += 1;
    }

    fn set_impairment(&mut self, kind: FaultKind, amount: i64, cluster: &Cluster) {
        let amount = u32::try_from(amount).expect("a percentage or a short time");
        let impairment = &mut self.impairment;
        match kind {
            FaultKind::Loss => impairment.loss = f64::from(amount) / 100.0,
            FaultKind::Duplicate => impairment.duplication = f64::from(amount) / 100.0,
            _ => impairment.jitter = std::time::Duration::from_millis(amount.into()),
        }
        cluster.proxy().set_impairment(*impairment);
    }
}

impl FileExhaustion {
    async fn begin(node: &Node) -> Self {
        let process = node.process();
        let file_limit = process.open_files();
        let previous_limit = process.set_file_limit(file_limit);
        let mut connections = Vec::new();
        for _ in 0..FILLER_CONNECTIONS {
            // Once the node stops accepting, a connect would block for 30 seconds and delay the end of other faults.
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(node.listen())).await;
            connections.extend(connected.into_iter().flatten());
        }
        Self {
            file_limit,
            previous_limit,
            _connections: connections,
        }
    }
}

/// Returns whether the cluster has measured a clock offset of about `ahead` milliseconds for `node`, on a peer or on `node`
/// itself. Peers detect a slow clock only after the measurement interval, which outlasts a fault, but the slow node sees their
/// clocks as ahead immediately.
async fn is_skew_detected(ahead: i64, node: usize, cluster: &Cluster) -> bool {
    let id = cluster.nodes[node].id();
    for observer in &cluster.nodes {
        // A node that is paused or accepts no connections does not respond, and would delay the end of other faults.
        let offsets = timeout(RESPONSE_TIMEOUT, observer.clock_offsets()).await;
        let offsets = offsets.unwrap_or_else(|_| Ok(Vec::new())).unwrap_or_default();
        let is_itself = observer.id() == id;
        let expected = if is_itself { -ahead } else { ahead };
        let is_near = |offset: i64| (offset - expected).abs() <= ahead.abs() / 2;
        let mut reported = offsets.iter().filter(|(peer, _)| is_itself || peer == id);
        if reported.any(|(_, offset)| is_near(*offset)) {
            return true;
        }
    }
    false
}

fn to_usize(amount: i64) -> usize {
    usize::try_from(amount).expect("a count")
}
