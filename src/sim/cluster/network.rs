//! The virtual network: delay, loss, duplication, partitions and an MTU, by link.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;

/// The bytes that encryption adds to a datagram.
pub(crate) const ENCRYPTION_BYTES: usize = 45;

/// The behavior of one direction of the link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LinkConfig {
    /// The minimum delay.
    pub delay: Duration,
    /// The mean of an additional, exponentially distributed delay, which reorders datagrams.
    pub jitter: Duration,
    /// Share of datagrams lost, 0 to 1.
    pub loss: f64,
    /// Share of datagrams delivered twice, 0 to 1.
    pub duplication: f64,
}

impl Default for LinkConfig {
    /// Returns the link of an idle data center: 1 ms of delay, and no loss.
    fn default() -> Self {
        Self {
            delay: Duration::from_millis(1),
            jitter: Duration::from_micros(100),
            loss: 0.0,
            duplication: 0.0,
        }
    }
}

/// Statistics of the datagrams sent so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrafficStats {
    /// Datagrams handed to the network.
    pub sent: u64,
    /// The total size of the sent datagrams.
    pub bytes: u64,
    /// Datagrams dropped by random loss.
    pub lost: u64,
    /// Datagrams delivered twice.
    pub duplicated: u64,
    /// Datagrams dropped by a partition.
    pub cut: u64,
    /// Datagrams dropped for exceeding the MTU.
    pub oversized: u64,
    /// Datagrams delivered after one that was sent later on the same link.
    pub reordered: u64,
}

/// The virtual network between nodes, which are identified by index.
#[derive(Clone, Debug)]
pub struct Network {
    link: LinkConfig,
    pub(crate) mtu: usize,
    partition_count_by_link: BTreeMap<(usize, usize), u32>,
    last_arrival_by_link: BTreeMap<(usize, usize), Duration>,
    extra_delay_by_link: BTreeMap<(usize, usize), Duration>,
    /// The traffic statistics so far.
    pub traffic: TrafficStats,
}

impl Network {
    /// Creates a network whose links all behave like `link`, and drop datagrams above `mtu` bytes.
    #[must_use]
    pub fn new(link: LinkConfig, mtu: usize) -> Self {
        Self {
            link,
            mtu,
            partition_count_by_link: BTreeMap::new(),
            last_arrival_by_link: BTreeMap::new(),
            extra_delay_by_link: BTreeMap::new(),
            traffic: TrafficStats::default(),
        }
    }

    /// Changes every link.
    pub fn set_link(&mut self, link: LinkConfig) {
        self.link = link;
    }

    /// Blocks or unblocks the direction from one node to another. Each block needs its own unblock.
    pub fn cut(&mut self, from: usize, to: usize, is_cut: bool) {
        let depth = self.partition_count_by_link.entry((from, to)).or_default();
        *depth = if is_cut {
            *depth + 1
        } else {
            depth.saturating_sub(1)
        };
    }

    /// Slows down the direction from one node to another by `delay`.
    pub(crate) fn set_extra_delay(&mut self, from: usize, to: usize, delay: Duration) {
        self.extra_delay_by_link.insert((from, to), delay);
    }

    pub(crate) fn extra_delay(&self, from: usize, to: usize) -> Duration {
        self.extra_delay_by_link
            .get(&(from, to))
            .copied()
            .unwrap_or_default()
    }

    /// Ends all partitions, loss, duplication and slow links.
    pub fn heal(&mut self) {
        self.extra_delay_by_link.clear();
        self.partition_count_by_link.clear();
        self.link.loss = 0.0;
        self.link.duplication = 0.0;
    }

    /// Returns whether the direction from one node to another is blocked.
    #[must_use]
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        let depth = self.partition_count_by_link.get(&(from, to));
        depth.is_some_and(|depth| *depth > 0)
    }

    /// The share of datagrams lost.
    #[must_use]
    pub fn loss(&self) -> f64 {
        self.link.loss
    }

    /// Sends a datagram at `now`, and returns its arrival times: none if it is dropped, two if it is duplicated.
    pub fn send(
        &mut self,
        from: usize,
        to: usize,
        bytes: usize,
        now: Duration,
        rng: &mut SmallRng,
    ) -> Vec<Duration> {
        self.traffic.sent += 1;
        self.traffic.bytes += bytes as u64;
        if bytes > self.mtu {
            self.traffic.oversized += 1;
            return Vec::new();
        }
        if self.is_cut(from, to) {
            self.traffic.cut += 1;
            return Vec::new();
        }
        if rng.random_bool(self.link.loss) {
            self.traffic.lost += 1;
            return Vec::new();
        }
        let duplicates = u64::from(rng.random_bool(self.link.duplication));
        self.traffic.duplicated += duplicates;
        (0..=duplicates)
            .map(|_| self.arrival_time(from, to, now, rng))
            .collect()
    }

    fn arrival_time(&mut self, from: usize, to: usize, now: Duration, rng: &mut SmallRng) -> Duration {
        let exponential = -(1.0 - rng.random::<f64>()).ln();
        let at = now + self.link.delay + self.extra_delay(from, to) + self.link.jitter.mul_f64(exponential);
        let last = self.last_arrival_by_link.entry((from, to)).or_default();
        if at < *last {
            self.traffic.reordered += 1;
        }
        *last = (*last).max(at);
        at
    }
}
