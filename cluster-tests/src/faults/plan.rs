//! The schedule of faults. It is generated from a seed, and can be printed and parsed as text.
//!
//! To shrink a failing run, print its plan, remove lines, and run the rest.

use std::fmt;
use std::str::FromStr;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{Rng as _, SeedableRng as _};

/// The kinds of faults that can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// A network partition splits the nodes into two groups.
    Partition,
    /// Datagrams are lost.
    PacketLoss,
    /// Datagrams are delayed and reordered.
    Delay,
    /// Datagrams arrive twice.
    Duplicate,
    /// Old datagrams are sent again.
    Replay,
    /// A process is suspended, as during the live migration of its machine.
    Pause,
    /// A process is killed and restarted.
    Kill,
    /// A process shuts down gracefully and is restarted.
    Restart,
    /// A node's clock steps by less than the tolerated skew.
    SmallClockSkew,
    /// A node's clock steps by several seconds.
    LargeClockSkew,
    /// The disk of a node is full.
    DiskFull,
    /// A process can open no more files or sockets.
    OpenFileLimit,
}

impl FaultKind {
    /// All fault kinds.
    pub const ALL: [Self; 12] = [
        Self::Partition,
        Self::PacketLoss,
        Self::Delay,
        Self::Duplicate,
        Self::Replay,
        Self::Pause,
        Self::Kill,
        Self::Restart,
        Self::SmallClockSkew,
        Self::LargeClockSkew,
        Self::DiskFull,
        Self::OpenFileLimit,
    ];

    /// Returns the name of this kind in a printed plan.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Partition => "cut",
            Self::PacketLoss => "lose",
            Self::Delay => "delay",
            Self::Duplicate => "duplicate",
            Self::Replay => "replay",
            Self::Pause => "pause",
            Self::Kill => "kill",
            Self::Restart => "restart",
            Self::SmallClockSkew => "drift",
            Self::LargeClockSkew => "step",
            Self::DiskFull => "disk",
            Self::OpenFileLimit => "files",
        }
    }
}

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The index of the affected node. A partition separates the nodes up to this index from the rest. Datagram faults affect
    /// all nodes.
    pub node_index: usize,
    /// The magnitude: a percentage of datagrams, a number of datagrams or milliseconds, depending on the kind. Some kinds
    /// ignore it.
    pub magnitude: i64,
}

/// A fault with its start and end, in milliseconds since the start of its round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedFault {
    /// The time at which the fault is injected.
    pub start_ms: u64,
    /// The time at which the fault is removed.
    pub end_ms: u64,
    /// The fault to inject.
    pub fault: Fault,
}

/// A set of faults that may overlap. Afterward, the cluster is left alone until it has recovered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Round {
    /// The faults, in no particular order.
    pub faults: Vec<TimedFault>,
}

/// An endless sequence of rounds, generated from one seed.
///
/// Each pass uses every fault kind once. Passes alternate between one fault per round, which isolates its effect, and several
/// faults per round.
#[derive(Debug)]
pub struct FaultPlan {
    rng: StdRng,
    node_count: usize,
    unused_kinds: Vec<FaultKind>,
    is_one_fault_per_round: bool,
}

impl FaultPlan {
    /// Creates a plan for a cluster of `nodes` nodes. Only network faults affect the first node, so that it observes the whole
    /// run.
    #[must_use]
    pub fn new(seed: u64, nodes: usize) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            node_count: nodes,
            unused_kinds: Vec::new(),
            is_one_fault_per_round: true,
        }
    }

    fn random_fault(&mut self, kind: FaultKind, node: usize) -> Fault {
        let rng = &mut self.rng;
        let amount = match kind {
            FaultKind::PacketLoss => rng.random_range(5..=40),
            FaultKind::Delay => rng.random_range(20..=200),
            FaultKind::Duplicate => rng.random_range(10..=100),
            FaultKind::Replay => rng.random_range(100..=1_000),
            FaultKind::SmallClockSkew => rng.random_range(100..=200) * [-1, 1][rng.random_range(0..2)],
            FaultKind::LargeClockSkew => rng.random_range(1_500..=8_000) * [-1, 1][rng.random_range(0..2)],
            FaultKind::Partition
            | FaultKind::Pause
            | FaultKind::Kill
            | FaultKind::Restart
            | FaultKind::DiskFull
            | FaultKind::OpenFileLimit => 0,
        };
        let node = match kind {
            FaultKind::Partition => rng.random_range(0..self.node_count - 1),
            _ => node,
        };
        Fault {
            kind,
            node_index: node,
            magnitude: amount,
        }
    }
}

impl Iterator for FaultPlan {
    type Item = Round;

    fn next(&mut self) -> Option<Round> {
        if self.unused_kinds.is_empty() {
            self.unused_kinds = FaultKind::ALL.to_vec();
            self.unused_kinds.shuffle(&mut self.rng);
            self.is_one_fault_per_round = !self.is_one_fault_per_round;
        }
        let count = if self.is_one_fault_per_round {
            1
        } else {
            self.rng.random_range(2..=4)
        };
        // Each process has at most one fault at a time.
        let mut nodes: Vec<usize> = (1..self.node_count).collect();
        nodes.shuffle(&mut self.rng);
        let kinds = self
            .unused_kinds
            .split_off(self.unused_kinds.len().saturating_sub(count));
        let faults = kinds.into_iter().zip(nodes).map(|(kind, node)| {
            let from = self.rng.random_range(300..3_000);
            let lasts = match kind {
                FaultKind::Kill => self.rng.random_range(200..3_000),
                _ => self.rng.random_range(2_500..6_000),
            };
            TimedFault {
                start_ms: from,
                end_ms: from + lasts,
                fault: self.random_fault(kind, node),
            }
        });
        let faults = faults.collect();
        Some(Round { faults })
    }
}

/// Returns the name of the node at `index`.
pub(super) fn node_letter(index: usize) -> char {
    char::from(b'a' + u8::try_from(index).expect("few nodes"))
}

impl fmt::Display for TimedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Fault {
            kind,
            node_index: node,
            magnitude: amount,
        } = self.fault;
        let (node, name) = (node_letter(node), kind.name());
        write!(f, "{}..{} {name} {node} {amount}", self.start_ms, self.end_ms)
    }
}

impl FromStr for TimedFault {
    type Err = String;

    /// Parses the `Display` format, such as `300..2500 pause c 0`.
    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is no move such as `300..2500 pause c 0`");
        let words: Vec<&str> = text.split_whitespace().collect();
        let [time, name, node, amount] = words[..] else {
            return Err(wrong());
        };
        let (from, until) = time.split_once("..").ok_or_else(wrong)?;
        let kind = FaultKind::ALL.into_iter().find(|kind| kind.name() == name);
        let node = node.bytes().next().and_then(|letter| letter.checked_sub(b'a'));
        Ok(Self {
            start_ms: from.parse().map_err(|_| wrong())?,
            end_ms: until.parse().map_err(|_| wrong())?,
            fault: Fault {
                kind: kind.ok_or_else(wrong)?,
                node_index: usize::from(node.ok_or_else(wrong)?),
                magnitude: amount.parse().map_err(|_| wrong())?,
            },
        })
    }
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moves: Vec<String> = self.faults.iter().map(TimedFault::to_string).collect();
        f.write_str(&moves.join(", "))
    }
}

impl FromStr for Round {
    type Err = String;

    /// Parses the `Display` format: one line of comma-separated faults.
    fn from_str(text: &str) -> Result<Self, String> {
        let moves = text.split(',').map(str::parse).collect::<Result<_, _>>()?;
        Ok(Self { faults: moves })
    }
}

/// The number of nodes in a run, which matches the figures in the documentation.
pub const NODE_COUNT: usize = 5;
