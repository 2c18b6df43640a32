//! The settings of a simulated cluster.

use std::time::Duration;

use weir_core::bounded::RosterConfig;
use weir_core::gossip::ReplicationConfig;
use weir_core::{Rule, SendThresholds, SyncMode, UnixMillis};

use crate::cluster::network::Link;
use crate::cluster::node::EPOCH;

/// A rule of bounded mode that a world breaks, to show that its judge would see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// A giver spends what it granted.
    Undeducted,
    /// Members take shares of windows that began before they were counted.
    Undated,
    /// Who leaves has left before the windows in progress.
    Undeparted,
    /// Heirs own before they hold the leaver's rows.
    Incomplete,
}

/// What bounded mode adds to a world.
#[derive(Clone, Debug)]
pub struct BoundedWorld {
    /// What the operator decided.
    pub roster: RosterConfig,
    /// Longest delay of what membership tells.
    pub news_delay: Duration,
    /// Time between two rounds of membership.
    pub round: Duration,
    /// How long the last words of the dead stay known.
    pub retention: Duration,
    /// A rule of the mode that is broken on purpose.
    pub sabotage: Option<Sabotage>,
}

impl Default for BoundedWorld {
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

/// What a world is made of.
#[derive(Clone, Debug)]
pub struct WorldConfig {
    /// Nodes at the start.
    pub nodes: usize,
    /// The rules, the same on all nodes.
    pub rules: Vec<Rule>,
    /// The sync mode.
    pub mode: SyncMode,
    /// α and ε.
    pub significance: SendThresholds,
    /// Rows a node holds at most.
    pub max_keys: u32,
    /// Replication's settings.
    pub replication: ReplicationConfig,
    /// Every link.
    pub link: Link,
    /// Datagrams above this many bytes vanish.
    pub mtu: usize,
    /// Clocks start up to this many milliseconds off, either way.
    pub skew_ms: u32,
    /// Clocks run up to this many millionths fast or slow.
    pub drift_ppm: u32,
    /// How long membership takes to notice a change, at least and at most.
    pub detection: (Duration, Duration),
    /// Keep a readable trace.
    pub trace: bool,
    /// Judge the invariants at every event. Costs more than the events themselves.
    pub judge: bool,
    /// What a right wall clock shows at virtual time zero.
    pub starts_at: UnixMillis,
    /// Plays rosters, wills and transfers of rights, where rules may be bounded.
    pub bounded: Option<BoundedWorld>,
}

impl WorldConfig {
    /// `nodes` nodes with right clocks and default settings on a quiet network, judged at every event.
    #[must_use]
    pub fn quiet(nodes: usize, rules: Vec<Rule>, mode: SyncMode) -> Self {
        Self {
            nodes,
            rules,
            mode,
            significance: SendThresholds::default(),
            max_keys: 4_096,
            replication: ReplicationConfig::default(),
            link: Link::default(),
            mtu: 1_200,
            skew_ms: 0,
            drift_ppm: 0,
            detection: (Duration::from_millis(100), Duration::from_millis(1_500)),
            trace: false,
            judge: true,
            starts_at: EPOCH,
            bounded: None,
        }
    }
}
