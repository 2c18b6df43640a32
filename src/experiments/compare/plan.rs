//! The modes to compare, and the schedule of requests: their time, node and client. Does no I/O: the same seed gives the same schedule.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rand::SeedableRng as _;
use rand::distr::Distribution as _;
use rand::distr::weighted::WeightedIndex;
use rand::rngs::StdRng;
use serde::{Serialize, Serializer};
use weir_core::{Period, RuleError, SyncMode, UnixMillis, Window};

/// The idle time at the end of each window, so that the last request is decided in the window in which it was sent.
const WINDOW_END_MARGIN: Duration = Duration::from_millis(40);

/// A mode or reference implementation to compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparedMode {
    /// Weir in a sync mode.
    Mode(SyncMode),
    /// A gateway that increments a counter in Redis for each request.
    Redis,
    /// A running cluster, in its current mode.
    AsItIs,
    /// Gossip mode without burst protection: `sync.confirmation_wait: 0s`.
    Eventual,
}

impl ComparedMode {
    /// Returns whether decisions depend on the gossip between nodes, and thus on partitions and loss.
    pub(crate) fn uses_gossip(self) -> bool {
        !matches!(self, Self::Mode(SyncMode::Local) | Self::Redis)
    }
}

/// The distribution of requests across nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Pattern {
    /// Round robin.
    Even,
    /// All requests go to the first node.
    One,
    /// The nth node gets 1/n of the first node's traffic.
    Zipf,
    /// Round robin, with all requests of a window sent at its start.
    Burst,
}

/// The traffic parameters of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Traffic {
    pub(crate) pattern: Pattern,
    pub(crate) node_count: usize,
    pub(crate) client_count: u32,
    /// Requests per second.
    pub(crate) requests_per_second: u32,
    pub(crate) duration: Duration,
    pub(crate) seed: u64,
}

/// One scheduled request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScheduledRequest {
    /// The send time, relative to the start of the first window.
    pub(crate) send_at: Duration,
    pub(crate) node_index: usize,
    pub(crate) client_index: u32,
}

impl Traffic {
    /// Returns all requests in send order, beginning at the start of `first`, a window of `period`.
    pub(crate) fn scheduled_requests(&self, first: Window, period: Period) -> Vec<ScheduledRequest> {
        let mut rng = StdRng::seed_from_u64(self.seed);
        let weights = (1..=self.node_count).map(|index| 1.0 / index as f64);
        let zipf = WeightedIndex::new(weights).expect("a weight for each of at least one node");
        let mut arrivals = Vec::new();
        let (mut window, end) = (first, first.start.plus(self.duration));
        let mut number = 0;
        while window.start < end {
            let offset = window.start.since(first.start);
            let length = window.end.min(end).since(window.start);
            let count = (length.as_secs_f64() * f64::from(self.requests_per_second)).round() as u32;
            let step = length.saturating_sub(WINDOW_END_MARGIN) / count.max(1);
            for index in 0..count {
                let at = match self.pattern {
                    Pattern::Burst => offset,
                    _ => offset + step * index,
                };
                let node = match self.pattern {
                    Pattern::Even | Pattern::Burst => number % self.node_count,
                    Pattern::One => 0,
                    Pattern::Zipf => zipf.sample(&mut rng),
                };
                // Each client sends one request to every node before the next client starts.
                let round = u32::try_from(number / self.node_count).unwrap_or(u32::MAX);
                let client = round % self.client_count;
                arrivals.push(ScheduledRequest {
                    send_at: at,
                    node_index: node,
                    client_index: client,
                });
                number += 1;
            }
            window = period.window_at(window.end);
        }
        arrivals
    }
}

/// Returns the windows that the traffic covers completely, or only the first if it covers none.
pub(crate) fn measured_windows(first: Window, period: Period, duration: Duration) -> Vec<Window> {
    let end = first.start.plus(duration);
    let next = |window: &Window| Some(period.window_at(window.end));
    let all_windows = std::iter::successors(Some(first), next);
    let mut windows: Vec<_> = all_windows.take_while(|window| window.end <= end).collect();
    if windows.is_empty() {
        windows.push(first);
    }
    windows
}

/// Returns the first window of `period` that starts at or after `ready`.
pub(crate) fn first_window(period: Period, ready: UnixMillis) -> Window {
    let current = period.window_at(ready);
    if current.start == ready {
        current
    } else {
        period.window_at(current.end)
    }
}

impl FromStr for Pattern {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        let all = [Self::Even, Self::One, Self::Zipf, Self::Burst];
        let found = all.into_iter().find(|pattern| pattern.to_string() == text);
        let expected = "`even`, `one`, `zipf` or `burst`";
        found.ok_or_else(|| RuleError(format!("unknown pattern `{text}`: expected {expected}")))
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Even => "even",
            Self::One => "one",
            Self::Zipf => "zipf",
            Self::Burst => "burst",
        })
    }
}

impl FromStr for ComparedMode {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        let mode = match text {
            "redis" => Ok(Self::Redis),
            "eventual" => Ok(Self::Eventual),
            _ => text.parse().map(Self::Mode),
        };
        mode.map_err(|RuleError(error)| RuleError(format!("{error}, or `eventual` or `redis`")))
    }
}

impl fmt::Display for ComparedMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mode(mode) => write!(f, "{mode}"),
            Self::Redis => f.write_str("redis"),
            Self::Eventual => f.write_str("eventual"),
            Self::AsItIs => f.write_str("as it is"),
        }
    }
}

impl Serialize for ComparedMode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn test_traffic(pattern: Pattern, clients: u32) -> Traffic {
        Traffic {
            pattern,
            node_count: 3,
            client_count: clients,
            requests_per_second: 200,
            duration: Duration::from_secs(10),
            seed: 1,
        }
    }

    fn period_and_window(seconds: u64) -> (Period, Window) {
        let period = Period::try_every(Duration::from_secs(seconds)).unwrap();
        (period, period.window_at(UnixMillis(1_700_000_000_000)))
    }

    #[test]
    fn requests_are_evenly_spaced_and_each_client_meets_every_node() {
        let (period, first) = period_and_window(10);
        let arrivals = test_traffic(Pattern::Even, 2).scheduled_requests(first, period);
        assert_eq!(arrivals.len(), 2000);
        let gaps = arrivals.windows(2).map(|pair| pair[1].send_at - pair[0].send_at);
        assert!(
            gaps.min()
                == arrivals
                    .windows(2)
                    .map(|pair| pair[1].send_at - pair[0].send_at)
                    .max()
        );
        for client in 0..2 {
            for node in 0..3 {
                let met = arrivals
                    .iter()
                    .filter(|one| (one.client_index, one.node_index) == (client, node));
                assert!((330..=336).contains(&met.count()), "client {client}, node {node}");
            }
        }
    }

    #[test]
    fn patterns_do_what_they_are_called() {
        let (period, first) = period_and_window(5);
        let arrivals = |pattern| test_traffic(pattern, 1).scheduled_requests(first, period);
        assert!(arrivals(Pattern::One).iter().all(|one| one.node_index == 0));
        let burst = arrivals(Pattern::Burst);
        let starts: std::collections::BTreeSet<_> = burst.iter().map(|one| one.send_at.as_secs()).collect();
        assert_eq!(starts.into_iter().collect::<Vec<_>>(), [0, 5]);
        let to = |node| {
            arrivals(Pattern::Zipf)
                .iter()
                .filter(|one| one.node_index == node)
                .count()
        };
        assert!(to(0) > to(1) && to(1) > to(2) && to(2) > 0);
        assert_eq!(
            arrivals(Pattern::Zipf),
            arrivals(Pattern::Zipf),
            "the seed decides"
        );
    }

    #[test]
    fn only_whole_windows_count_unless_there_is_none() {
        let (period, first) = period_and_window(10);
        let count = |seconds| measured_windows(first, period, Duration::from_secs(seconds)).len();
        assert_eq!([count(3), count(10), count(19), count(20)], [1, 1, 1, 2]);
        assert_eq!(first_window(period, first.start), first);
        assert_eq!(
            first_window(period, UnixMillis(first.start.0 + 1)).start,
            first.end
        );
    }

    proptest! {
        #[test]
        fn no_request_is_sent_in_the_last_moments_of_a_window(rate in 1u32..5_000, seconds in 1u64..30, window in 1u64..12) {
            let (period, first) = period_and_window(window);
            let traffic = Traffic { requests_per_second: rate, duration: Duration::from_secs(seconds), ..test_traffic(Pattern::Even, 1) };
            for arrival in traffic.scheduled_requests(first, period) {
                let at = first.start.plus(arrival.send_at);
                prop_assert!(period.window_at(at).end.since(at) >= WINDOW_END_MARGIN - Duration::from_millis(1));
            }
        }
    }
}
