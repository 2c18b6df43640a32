//! One simulated node: a real limiter and a real replication core, and clocks that may be wrong.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use weir_core::bounded::RosterConfig;
use weir_core::clients::ClientSync;
use weir_core::decide::Limiter;
use weir_core::gossip::codec::DeltaRow;
use weir_core::gossip::{Replication, ReplicationConfig};
use weir_core::membership::ClusterView;
use weir_core::readiness::{PeerData, Readiness};
use weir_core::replica::{Generation, NodeId, ReplicaId};
use weir_core::{GossipSendThresholds, Now, Rule, SyncMode, UnixMillis};

use super::bounded_node::BoundedNode;
use super::cpu::Cpu;

/// The default start time of simulations: a Monday at noon, so that no calendar window ends by accident.
pub(crate) const DEFAULT_WALL_CLOCK_ORIGIN: UnixMillis = UnixMillis(1_767_614_400_000);

/// The default of `cluster.join_grace`.
pub(crate) const JOIN_GRACE: Duration = Duration::from_secs(3);

/// The skew and drift of a node's wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockError {
    /// The clock's initial offset in milliseconds; positive if it is ahead.
    pub(crate) skew_ms: i64,
    /// The clock's drift in parts per million; positive if it runs fast.
    pub(crate) drift_ppm: i64,
}

impl ClockError {
    /// Returns the milliseconds by which the clock is ahead at virtual time `at`.
    fn offset_ms(self, at: Duration) -> i128 {
        let drift = at.as_millis() as i128 * i128::from(self.drift_ppm) / 1_000_000;
        drift + i128::from(self.skew_ms)
    }
}

/// The ID and the address of a node, which a restart can change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Host {
    pub(crate) index: usize,
    /// The number of times that the node has got another address.
    pub(crate) moves: u8,
    /// The number of times that the node has got another ID.
    pub(crate) renames: u8,
}

impl Host {
    pub(crate) fn new(index: usize) -> Self {
        Self {
            index,
            ..Self::default()
        }
    }

    pub(crate) fn address(self) -> SocketAddr {
        let [.., high, low] = u32::try_from(self.index).unwrap_or(u32::MAX).to_be_bytes();
        SocketAddr::from((Ipv4Addr::new(127, self.moves, high, low), 7946))
    }

    fn node_id(self) -> NodeId {
        let name = match self.renames {
            0 => format!("n{:04}", self.index),
            renames => format!("n{:04}-{renames}", self.index),
        };
        name.parse().expect("letters and digits are a node id")
    }
}

/// The settings of a simulated node.
#[derive(Clone, Debug)]
pub(crate) struct NodeConfig {
    pub(crate) rules: Vec<Rule>,
    pub(crate) mode: SyncMode,
    pub(crate) send_thresholds: GossipSendThresholds,
    pub(crate) max_keys: u32,
    pub(crate) replication: ReplicationConfig,
    /// The true wall-clock time at virtual time zero.
    pub(crate) wall_clock_origin: UnixMillis,
    /// The roster settings, if bounded mode is simulated.
    pub(crate) roster: Option<RosterConfig>,
}

pub(crate) struct Node {
    pub(crate) replica: ReplicaId,
    pub(crate) host: Host,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) replication: Replication,
    pub(crate) client_sync: ClientSync,
    pub(crate) readiness: Readiness,
    /// The data that the node gave up on when it became ready.
    pub(crate) missing_data: Vec<PeerData>,
    pub(crate) is_alive: bool,
    /// The virtual time at which the node's pause ends.
    pub(crate) paused_until: Duration,
    /// The number of datagrams that wait in the node's socket.
    pub(crate) unread_datagrams: usize,
    /// Whether the node only sends forged frames, and does not run its replication core.
    pub(crate) is_hostile: bool,
    pub(crate) clock_error: ClockError,
    /// The CPU model. Without one, work takes no time.
    pub(crate) cpu: Option<Cpu>,
    /// The node's bounded mode state, if that mode is simulated.
    pub(crate) bounded: Option<BoundedNode>,
    started_at: Duration,
    wall_clock_origin: UnixMillis,
    /// The time of the node's next scheduled wake-up. While it is set, only an earlier wake-up can be scheduled.
    pub(crate) wake_at: Option<Duration>,
}

/// The index of the node with this address.
pub(crate) fn node_index_of(address: SocketAddr) -> Option<usize> {
    match address {
        SocketAddr::V4(v4) => {
            let [_, _, high, low] = v4.ip().octets();
            Some(usize::from(high) << 8 | usize::from(low))
        }
        SocketAddr::V6(_) => None,
    }
}

impl Node {
    /// Lets requests wait up to `wait` for a lease. Assumes that all peers support leases.
    pub(crate) fn set_lease_wait(&mut self, wait: Duration) {
        if !wait.is_zero() {
            self.replication.set_frame_versions(&ClusterView::default());
        }
        self.replication.set_confirmation_patience(wait);
    }

    /// Starts a new incarnation of the node `host` at virtual time `now`.
    pub(crate) fn start(
        host: Host,
        config: &NodeConfig,
        clock: ClockError,
        seed: u64,
        now: Duration,
    ) -> Self {
        let node = host.node_id();
        // The generation has the same encoded size as in production, so that byte counts are realistic.
        let generation = config.wall_clock_origin.0 * 1_000 + u64::try_from(now.as_micros()).unwrap_or(0);
        let generation = match config.roster {
            // Bounded mode requires the generation to be the start time by the node's own clock.
            Some(_) => {
                let ahead = clock.offset_ms(now) * 1_000;
                generation.saturating_add_signed(i64::try_from(ahead).unwrap_or(0))
            }
            None => generation,
        };
        let replica = ReplicaId {
            node,
            generation: Generation(generation),
        };
        let (rules, mode) = (config.rules.clone(), config.mode);
        let limiter = Arc::new(Limiter::new(rules, mode, config.send_thresholds, config.max_keys));
        let counters = Arc::clone(limiter.counters());
        let mut replication = Replication::new(replica.clone(), counters, config.replication.clone(), seed);
        let bounded = config.roster.clone().map(|roster| {
            let grace = config.replication.grace;
            let (me, address) = (replica.clone(), host.address());
            BoundedNode::start(me, address, roster, mode, &mut replication, grace)
        });
        Self {
            client_sync: ClientSync::new(&replica, Arc::clone(&limiter), config.replication.frame_bytes_max),
            readiness: Readiness::new(JOIN_GRACE),
            missing_data: Vec::new(),
            bounded,
            replica,
            host,
            limiter,
            replication,
            is_alive: true,
            paused_until: Duration::ZERO,
            unread_datagrams: 0,
            is_hostile: false,
            clock_error: clock,
            cpu: None,
            started_at: now,
            wall_clock_origin: config.wall_clock_origin,
            wake_at: None,
        }
    }

    /// Returns the time on the node's clocks at virtual time `at`.
    pub(crate) fn now(&self, at: Duration) -> Now {
        let true_ms = i128::from(self.wall_clock_origin.0) + at.as_millis() as i128;
        let wall = true_ms + self.clock_error.offset_ms(at);
        Now {
            monotonic: at.saturating_sub(self.started_at),
            wall: UnixMillis(u64::try_from(wall).unwrap_or(0)),
        }
    }

    /// Sets the true wall-clock time at virtual time zero.
    pub(crate) fn set_wall_clock_origin(&mut self, origin: UnixMillis) {
        self.wall_clock_origin = origin;
    }

    /// Returns the virtual time at which the node started.
    pub(crate) fn started_at(&self) -> Duration {
        self.started_at
    }

    /// Returns the first virtual time, at or after `earliest`, when the node's wall clock has reached `wall`. Returns `None` if
    /// the clock never reaches `wall`.
    pub(crate) fn virtual_time_of_wall(&self, wall: UnixMillis, earliest: Duration) -> Option<Duration> {
        if self.now(earliest).wall >= wall {
            return Some(earliest);
        }
        let ms =
            i128::from(wall.0) - i128::from(self.wall_clock_origin.0) - i128::from(self.clock_error.skew_ms);
        let at = ms * 1_000_000 / (1_000_000 + i128::from(self.clock_error.drift_ppm));
        let at = u64::try_from(at - 2).unwrap_or(0);
        // This is later than any simulation runs.
        if at > 1 << 40 {
            return None;
        }
        let mut about = (at..at + 6).map(Duration::from_millis);
        about.find(|at| *at > earliest && self.now(*at).wall >= wall)
    }

    /// Returns the rows of a snapshot taken at virtual time `at`.
    pub(crate) fn snapshot(&self, at: Duration) -> Vec<DeltaRow> {
        let wall = self.now(at).wall;
        self.replication.kept_rows(0, u32::MAX, Duration::ZERO, wall).0
    }

    /// Returns two counts: the rows that the node evicted, and the rows from peers that it rejected.
    pub(crate) fn evicted_and_rejected_rows(&self) -> (u64, u64) {
        let evicted = self.limiter.counters().stats().evicted;
        (evicted, self.replication.stats().rows_refused)
    }

    /// Converts a time on the node's monotonic clock to virtual time.
    pub(crate) fn virtual_time(&self, monotonic: Duration) -> Duration {
        self.started_at + monotonic
    }
}
