//! The settings of a simulated cluster.

use std::time::Duration;

use weir_core::bounded::RosterConfig;
use weir_core::gossip::ReplicationConfig;
use weir_core::{GossipSendThresholds, Rule, SyncMode, UnixMillis};

use crate::cluster::network::LinkConfig;
use crate::cluster::node::DEFAULT_WALL_CLOCK_ORIGIN;

/// A deliberate defect in bounded mode, which shows that the simulator's checks would detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// A node does not deduct the tokens that it grants.
    Undeducted,
    /// Members take shares of windows that began before they joined the roster.
    Undated,
    /// A leaving node is treated as if it had left before the current windows began.
    Undeparted,
    /// A successor takes over tokens before it has the leaving node's rows.
    Incomplete,
}

/// The additional settings for simulating bounded mode.
#[derive(Clone, Debug)]
pub struct BoundedWorldConfig {
    /// The roster settings.
    pub roster: RosterConfig,
    /// The maximum delay of a membership message.
    pub news_delay: Duration,
    /// The time between two rounds of membership gossip.
    pub round: Duration,
    /// The time for which the membership state of a dead node is retained.
    pub retention: Duration,
    /// A deliberate defect to inject, if any.
    pub sabotage: Option<InjectedBug>,
}

impl Default for BoundedWorldConfig {
    fn default() -> Self {
        Self {
            roster: RosterConfig {
                skew: Duration::from_secs(1),
                min_roster: 2,
                strict_start: false,
                retire_on_restart: true,
                forget_after: None,
                listen: Duration::ZERO,
            },
            news_delay: Duration::from_millis(20),
            round: Duration::from_millis(100),
            retention: Duration::from_secs(3_600),
            sabotage: None,
        }
    }
}

/// The settings of a simulated cluster.
#[derive(Clone, Debug)]
pub struct WorldConfig {
    /// The initial number of nodes.
    pub nodes: usize,
    /// The rules, the same on all nodes.
    pub rules: Vec<Rule>,
    /// The sync mode.
    pub mode: SyncMode,
    /// The thresholds α and ε, which decide when a count is sent to peers.
    pub significance: GossipSendThresholds,
    /// The maximum number of rows per node.
    pub max_keys: u32,
    /// The replication settings.
    pub replication: ReplicationConfig,
    /// The behavior of every link.
    pub link: LinkConfig,
    /// The maximum datagram size in bytes. Larger datagrams are dropped.
    pub mtu: usize,
    /// The maximum initial clock offset in milliseconds, in either direction.
    pub skew_ms: u32,
    /// The maximum clock drift in parts per million, in either direction.
    pub drift_ppm: u32,
    /// The minimum and maximum time that membership takes to detect a change.
    pub detection: (Duration, Duration),
    /// Whether to record a readable trace.
    pub trace: bool,
    /// Whether to check the invariants after every event, which costs more than the events themselves.
    pub judge: bool,
    /// The true wall-clock time at virtual time zero.
    pub starts_at: UnixMillis,
    /// Enables the simulation of bounded mode: rosters, handoffs and token transfers.
    pub bounded: Option<BoundedWorldConfig>,
}

impl WorldConfig {
    /// Returns a cluster of `nodes` nodes with exact clocks, default settings and a lossless network, checked after every
    /// event.
    #[must_use]
    pub fn quiet(nodes: usize, rules: Vec<Rule>, mode: SyncMode) -> Self {
        Self {
            nodes,
            rules,
            mode,
            significance: GossipSendThresholds::default(),
            max_keys: 4_096,
            replication: ReplicationConfig::default(),
            link: LinkConfig::default(),
            mtu: 1_200,
            skew_ms: 0,
            drift_ppm: 0,
            detection: (Duration::from_millis(100), Duration::from_millis(1_500)),
            trace: false,
            judge: true,
            starts_at: DEFAULT_WALL_CLOCK_ORIGIN,
            bounded: None,
        }
    }
}
