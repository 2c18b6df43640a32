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
const FD_EXHAUSTION_CONNECTION_COUNT: usize = 40;
/// The timeout for connecting to a node. On the same machine, connecting takes less than a millisecond.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(50);
/// The timeout for an admin request. A node normally responds within a few milliseconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(250);

/// Injects faults into a cluster, and tracks the active ones.
#[derive(Debug)]
pub struct FaultInjector {
    clocks: Vec<SettableClock>,
    impairment: Impairment,
    file_exhaustions: HashMap<usize, FileDescriptorExhaustion>,
    confirmed_fault_counts: BTreeMap<FaultKind, u64>,
}

/// The state of a fault that leaves a process unable to open more files.
#[derive(Debug)]
struct FileDescriptorExhaustion {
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
            confirmed_fault_counts: BTreeMap::new(),
        }
    }

    /// Returns the wall clock of each node.
    #[must_use]
    pub fn clocks(&self) -> &[SettableClock] {
        &self.clocks
    }

    /// Returns how often each kind of fault was confirmed to have taken effect.
    #[must_use]
    pub fn confirmed_fault_counts(&self) -> &BTreeMap<FaultKind, u64> {
        &self.confirmed_fault_counts
    }

    /// Injects `fault`.
    pub async fn begin(&mut self, fault: Fault, cluster: &mut Cluster, load: &LoadGenerator) {
        let Fault {
            kind,
            node_index: node,
            magnitude: amount,
        } = fault;
        match kind {
            FaultKind::Partition => {
                let island: Vec<_> = cluster.nodes[..=node].iter().map(Node::gossip_address).collect();
                cluster.proxy().partition(&island);
            }
            FaultKind::PacketLoss | FaultKind::Delay | FaultKind::Duplicate => {
                self.set_impairment(kind, amount, cluster);
            }
            FaultKind::Replay => cluster.proxy().replay(to_usize(amount)),
            FaultKind::Pause => cluster.nodes[node].pause(),
            FaultKind::Kill => {
                load.mark_unready(node);
                cluster.nodes[node].kill();
            }
            FaultKind::Restart => cluster.nodes[node].terminate(),
            FaultKind::SmallClockSkew | FaultKind::LargeClockSkew => self.clocks[node].set_offset_ms(amount),
            FaultKind::DiskFull => {
                cluster.network().host(node).disk().fill();
                self.record_confirmed_fault(kind);
            }
            FaultKind::OpenFileLimit => {
                let exhausted = FileDescriptorExhaustion::begin(&cluster.nodes[node]).await;
                self.file_exhaustions.insert(node, exhausted);
            }
        }
    }

    /// Removes `fault`, and records whether it took effect.
    pub async fn end(&mut self, fault: Fault, cluster: &mut Cluster, load: &LoadGenerator) {
        let Fault {
            kind,
            node_index: node,
            magnitude: amount,
        } = fault;
        match kind {
            FaultKind::Partition => cluster.proxy().partition(&[]),
            FaultKind::PacketLoss | FaultKind::Delay | FaultKind::Duplicate => {
                self.set_impairment(kind, 0, cluster);
            }
            FaultKind::Replay => cluster.proxy().replay(to_usize(amount)),
            FaultKind::Pause => {
                if cluster.nodes[node].process().is_stopped() {
                    self.record_confirmed_fault(kind);
                }
                cluster.nodes[node].resume();
            }
            FaultKind::Kill => {
                cluster.nodes[node].start();
                self.record_confirmed_fault(kind);
            }
            FaultKind::Restart => {
                let status = cluster.nodes[node].await_exit().await;
                load.mark_unready(node);
                if status.success() {
                    self.record_confirmed_fault(kind);
                }
                cluster.nodes[node].start();
            }
            FaultKind::SmallClockSkew | FaultKind::LargeClockSkew => {
                if is_skew_detected(amount, node, cluster).await {
                    self.record_confirmed_fault(kind);
                }
                self.clocks[node].set_offset_ms(0);
            }
            FaultKind::DiskFull => cluster.network().host(node).disk().remove_filler_file(),
            FaultKind::OpenFileLimit => {
                let exhausted = self.file_exhaustions.remove(&node).expect("it began");
                let process = cluster.nodes[node].process();
                if process.open_file_count() >= exhausted.file_limit {
                    self.record_confirmed_fault(kind);
                }
                let _ = process.set_file_limit(exhausted.previous_limit);
            }
        }
    }

    /// Adds the gossip proxy's datagram counts to the confirmed faults.
    pub fn confirm_network_faults(&mut self, cluster: &Cluster) {
        let traffic = cluster.proxy().stats();
        let seen = [
            (FaultKind::Partition, traffic.blocked_datagrams),
            (FaultKind::PacketLoss, traffic.lost_datagrams),
            (FaultKind::Delay, traffic.delayed_datagrams),
            (FaultKind::Duplicate, traffic.duplicated_datagrams),
            (FaultKind::Replay, traffic.replayed_datagrams),
        ];
        self.confirmed_fault_counts.extend(seen);
    }

    fn record_confirmed_fault(&mut self, kind: FaultKind) {
        *self.confirmed_fault_counts.entry(kind).or_default() += 1;
    }

    fn set_impairment(&mut self, kind: FaultKind, amount: i64, cluster: &Cluster) {
        let amount = u32::try_from(amount).expect("a percentage or a short time");
        let impairment = &mut self.impairment;
        match kind {
            FaultKind::PacketLoss => impairment.loss_probability = f64::from(amount) / 100.0,
            FaultKind::Duplicate => impairment.duplication_probability = f64::from(amount) / 100.0,
            _ => impairment.jitter = std::time::Duration::from_millis(amount.into()),
        }
        cluster.proxy().set_impairment(*impairment);
    }
}

impl FileDescriptorExhaustion {
    async fn begin(node: &Node) -> Self {
        let process = node.process();
        let file_limit = process.open_file_count();
        let previous_limit = process.set_file_limit(file_limit);
        let mut connections = Vec::new();
        for _ in 0..FD_EXHAUSTION_CONNECTION_COUNT {
            // Once the node stops accepting, a connect would block for 30 seconds and delay the end of other faults.
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(node.proxy_address())).await;
            connections.extend(connected.into_iter().flatten());
        }
        Self {
            file_limit,
            previous_limit,
            _connections: connections,
        }
    }
}

/// Returns whether any node has measured that the clock of `node` is about `ahead` milliseconds ahead.
///
/// The measurements of `node` itself also count. Peers detect a slow clock only after the measurement interval, which is longer
/// than a fault. The slow node, however, immediately sees that its peers' clocks are ahead.
async fn is_skew_detected(ahead: i64, node: usize, cluster: &Cluster) -> bool {
    let id = cluster.nodes[node].id();
    for observer in &cluster.nodes {
        // A node that is paused or accepts no connections does not respond, and would delay the end of other faults.
        let offsets = timeout(RESPONSE_TIMEOUT, observer.peer_clock_offsets_ms()).await;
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
