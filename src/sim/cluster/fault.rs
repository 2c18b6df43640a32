//! The faults that can be injected, and a report of those that occurred.

use std::time::Duration;

use weir_core::SyncMode;

use super::flood::FloodKind;

/// A fault or operator action that can be injected into a simulation.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// The node stops abruptly, and loses its unsent counts.
    Crash {
        /// The node's index.
        node: usize,
    },
    /// A stopped node restarts with the same ID, a new generation and no state.
    Restart {
        /// The node's index.
        node: usize,
    },
    /// Like [`Fault::Restart`], but the node restores its last counts from a snapshot.
    Restore {
        /// The node's index.
        node: usize,
    },
    /// A new node starts.
    Join,
    /// The node leaves gracefully: it pushes its counts, waits for acknowledgements, and stops.
    Leave {
        /// The node's index.
        node: usize,
    },
    /// The node is suspended, like a migrating virtual machine. Datagrams queue in its socket until that is full.
    Pause {
        /// The node's index.
        node: usize,
        /// The duration of the pause.
        lasts: Duration,
    },
    /// The node's wall clock jumps.
    SetClock {
        /// The node's index.
        node: usize,
        /// The size of the jump in milliseconds; negative for backward.
        by_ms: i64,
    },
    /// The network drops all datagrams between two sides.
    Partition {
        /// The nodes on one side. All others are on the other side.
        side: Vec<usize>,
        /// Whether only the datagrams that leave `side` are dropped.
        one_way: bool,
        /// The duration of the partition.
        lasts: Duration,
    },
    /// The operator removes a stopped node from the roster.
    Forget {
        /// The node's index.
        node: usize,
    },
    /// The operator switches the mode of the whole cluster.
    Switch {
        /// The new mode.
        mode: SyncMode,
    },
    /// A hostile peer joins, sends forged rows to all nodes, and never replies.
    Flood {
        /// The kind of forged rows.
        flood: FloodKind,
        /// The number of frames to send after the first.
        frames: u32,
    },
}

/// The number of times that each fault actually occurred.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultReport {
    /// Nodes that crashed.
    pub crashes: u64,
    /// Nodes that restarted.
    pub restarts: u64,
    /// Counts that nodes restored from snapshots.
    pub restored: u64,
    /// Nodes added.
    pub joins: u64,
    /// Nodes that started a graceful leave.
    pub leaves: u64,
    /// Leaving nodes that delivered all their tokens and counts.
    pub departed: u64,
    /// Replicas whose tokens were handed off to a successor.
    pub inherited: u64,
    /// Nodes that an operator removed from the roster.
    pub forgets: u64,
    /// Switches of the cluster's mode.
    pub switches: u64,
    /// Pauses of nodes.
    pub pauses: u64,
    /// Jumps of wall clocks.
    pub clocks_set: u64,
    /// Partitions that started.
    pub partitions: u64,
    /// Floods that started.
    pub floods: u64,
    /// Forged rows that floods sent.
    pub flooded: u64,
    /// Rows evicted from a full table.
    pub evicted: u64,
    /// Rows from peers that were rejected.
    pub refused: u64,
    /// Datagrams dropped at partitions.
    pub cut: u64,
    /// Datagrams dropped by random loss.
    pub lost: u64,
    /// Datagrams delivered twice.
    pub duplicated: u64,
    /// Datagrams overtaken by a later one.
    pub reordered: u64,
    /// Datagrams dropped for exceeding the MTU.
    pub oversized: u64,
}

impl std::ops::AddAssign for FaultReport {
    fn add_assign(&mut self, other: Self) {
        self.crashes += other.crashes;
        self.restarts += other.restarts;
        self.restored += other.restored;
        self.joins += other.joins;
        self.leaves += other.leaves;
        self.departed += other.departed;
        self.inherited += other.inherited;
        self.forgets += other.forgets;
        self.switches += other.switches;
        self.pauses += other.pauses;
        self.clocks_set += other.clocks_set;
        self.partitions += other.partitions;
        self.floods += other.floods;
        self.flooded += other.flooded;
        self.evicted += other.evicted;
        self.refused += other.refused;
        self.cut += other.cut;
        self.lost += other.lost;
        self.duplicated += other.duplicated;
        self.reordered += other.reordered;
        self.oversized += other.oversized;
    }
}
