//! The schedule of faults. It is generated from a seed, and can be printed and parsed as text.
//!
//! To shrink a failing run, print its plan, remove lines, and run the rest.

use std::fmt;
use std::str::FromStr;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{Rng as _, SeedableRng as _};

/// What can go wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// Some nodes and the others do not hear each other.
    Partition,
    /// Datagrams are lost.
    Loss,
    /// Datagrams are late, and overtake each other.
    Delay,
    /// Datagrams arrive twice.
    Duplicate,
    /// Datagrams of long ago are sent again.
    Replay,
    /// A process stands still, as when its machine is moved.
    Pause,
    /// A process is killed, and starts again.
    Kill,
    /// A process is told to stop, and starts again.
    Restart,
    /// A clock steps, by less than the nodes tolerate.
    SmallSkew,
    /// A clock steps by seconds.
    LargeSkew,
    /// The disk of a node is full.
    DiskFull,
    /// A process can open no more files or sockets.
    FileLimit,
}

impl FaultKind {
    /// All of them.
    pub const ALL: [Self; 12] = [
        Self::Partition,
        Self::Loss,
        Self::Delay,
        Self::Duplicate,
        Self::Replay,
        Self::Pause,
        Self::Kill,
        Self::Restart,
        Self::SmallSkew,
        Self::LargeSkew,
        Self::DiskFull,
        Self::FileLimit,
    ];

    /// Its name in plans.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Partition => "cut",
            Self::Loss => "lose",
            Self::Delay => "delay",
            Self::Duplicate => "duplicate",
            Self::Replay => "replay",
            Self::Pause => "pause",
            Self::Kill => "kill",
            Self::Restart => "restart",
            Self::SmallSkew => "drift",
            Self::LargeSkew => "step",
            Self::DiskFull => "disk",
            Self::FileLimit => "files",
        }
    }
}

/// Something that goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// What.
    pub kind: FaultKind,
    /// The node that has it. A cut parts the nodes up to this one from those behind it; what happens to datagrams happens
    /// to those of all nodes.
    pub node: usize,
    /// How much: the percentage of datagrams, how many of them, or milliseconds. Unused by other kinds.
    pub amount: i64,
}

/// A fault with its time, in milliseconds since its round began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedFault {
    /// When it begins.
    pub from: u64,
    /// When it is over.
    pub until: u64,
    /// What it is.
    pub fault: Fault,
}

/// Moves that may overlap. After them the cluster is left alone until it has recovered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Round {
    /// In no order.
    pub faults: Vec<TimedFault>,
}

/// Rounds without an end, all from one seed.
///
/// Each kind is dealt once before one comes again. Every second time each has a round to itself, so that one can tell
/// what it does; else they come together.
#[derive(Debug)]
pub struct FaultPlan {
    rng: StdRng,
    nodes: usize,
    unused_kinds: Vec<FaultKind>,
    is_single: bool,
}

impl FaultPlan {
    /// Rounds for a cluster of so many nodes. To the first node nothing happens but what happens to the network, so that
    /// somebody has seen the whole run.
    #[must_use]
    pub fn new(seed: u64, nodes: usize) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            nodes,
            unused_kinds: Vec::new(),
            is_single: true,
        }
    }

    fn fault(&mut self, kind: FaultKind, node: usize) -> Fault {
        let rng = &mut self.rng;
        let amount = match kind {
            FaultKind::Loss => rng.random_range(5..=40),
            FaultKind::Delay => rng.random_range(20..=200),
            FaultKind::Duplicate => rng.random_range(10..=100),
            FaultKind::Replay => rng.random_range(100..=1_000),
            FaultKind::SmallSkew => rng.random_range(100..=200) * [-1, 1][rng.random_range(0..2)],
            FaultKind::LargeSkew => rng.random_range(1_500..=8_000) * [-1, 1][rng.random_range(0..2)],
            FaultKind::Partition | FaultKind::Pause | FaultKind::Kill | FaultKind::Restart | FaultKind::DiskFull | FaultKind::FileLimit => 0,
        };
        let node = match kind {
            FaultKind::Partition => rng.random_range(0..self.nodes - 1),
            _ => node,
        };
        Fault { kind, node, amount }
    }
}

impl Iterator for FaultPlan {
    type Item = Round;

    fn next(&mut self) -> Option<Round> {
        if self.unused_kinds.is_empty() {
            self.unused_kinds = FaultKind::ALL.to_vec();
            self.unused_kinds.shuffle(&mut self.rng);
            self.is_single = !self.is_single;
        }
        let count = if self.is_single {
            1
        } else {
            self.rng.random_range(2..=4)
        };
        // A process has one trouble at a time.
        let mut nodes: Vec<usize> = (1..self.nodes).collect();
        nodes.shuffle(&mut self.rng);
        let kinds = self.unused_kinds.split_off(self.unused_kinds.len().saturating_sub(count));
        let faults = kinds.into_iter().zip(nodes).map(|(kind, node)| {
            let from = self.rng.random_range(300..3_000);
            let lasts = match kind {
                FaultKind::Kill => self.rng.random_range(200..3_000),
                _ => self.rng.random_range(2_500..6_000),
            };
            TimedFault {
                from,
                until: from + lasts,
                fault: self.fault(kind, node),
            }
        });
        let faults = faults.collect();
        Some(Round { faults })
    }
}

/// The name of the node number `index`.
pub(super) fn node_letter(index: usize) -> char {
    char::from(b'a' + u8::try_from(index).expect("few nodes"))
}

impl fmt::Display for TimedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Fault { kind, node, amount } = self.fault;
        let (node, name) = (node_letter(node), kind.name());
        write!(f, "{}..{} {name} {node} {amount}", self.from, self.until)
    }
}

impl FromStr for TimedFault {
    type Err = String;

    /// What [`TimedFault`] displays.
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
            from: from.parse().map_err(|_| wrong())?,
            until: until.parse().map_err(|_| wrong())?,
            fault: Fault {
                kind: kind.ok_or_else(wrong)?,
                node: usize::from(node.ok_or_else(wrong)?),
                amount: amount.parse().map_err(|_| wrong())?,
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

    /// What [`Round`] displays: a line, with commas between its moves.
    fn from_str(text: &str) -> Result<Self, String> {
        let moves = text.split(',').map(str::parse).collect::<Result<_, _>>()?;
        Ok(Self { faults: moves })
    }
}

/// As many as the figures of the documentation are about.
pub const NODES: usize = 5;
