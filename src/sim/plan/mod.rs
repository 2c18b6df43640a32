//! Predicts how accurately a cluster enforces a limit under a given traffic and network. `report` has the results.

pub(crate) mod report;

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use serde::Serialize;
use thiserror::Error;
use weir_core::bounded::{RosterConfig, RosterRecord};
use weir_core::decide::{Charge, WaitLimits};
use weir_core::{Hits, KeyHash, LimitKind, RowKey, Rule, RuleError, SyncMode, UnixMillis, WindowLimit};

use crate::checks::oracle::Violation;
use crate::cluster::network::LinkConfig;
use crate::cluster::node::DEFAULT_WALL_CLOCK_ORIGIN;
use crate::exact::{self, ExactLimiter, UPSTREAM_DELAY};
use crate::requests::request::Request;
use crate::world::config::{BoundedWorldConfig, WorldConfig};
use crate::world::state::World;
use report::{PlanOutcome, PlanReport, WaitStats, convergence_percentiles, rounded};

/// The maximum number of requests in a plan, which take some minutes to simulate.
const REQUESTS_MAX: f64 = 5_000_000.0;

/// The maximum number of datagrams in a plan, so that an oversized plan fails instead of running indefinitely.
const DATAGRAMS_MAX: u64 = 200_000_000;

/// The maximum number of peer counts that all nodes store together. At about 40 bytes each, they fit a typical machine's free
/// memory.
const STORED_PEER_ROWS_MAX: u64 = 60_000_000;

/// The time before the traffic starts, in which the nodes discover each other.
const WARM_UP: Duration = Duration::from_secs(1);

/// The warm-up time for token buckets and concurrency limits. It is longer because these limits also need a stable arbiter.
const WINDOWLESS_WARM_UP: Duration = Duration::from_secs(6);

/// The default duration for limits without windows.
const WINDOWLESS_DURATION: Duration = Duration::from_secs(10);

/// The longest wait for pending counts and requests after the traffic ends.
const DRAIN_TIME: Duration = WaitLimits::CAP;

/// The longest wait of a request for tokens on a local network, as in the default configuration.
const TOKEN_WAIT: Duration = Duration::from_millis(20);

/// The tolerated clock skew. A plan's clocks are exact, and a small value lets new nodes get shares of the first window.
const CLOCK_SKEW_MAX: Duration = Duration::from_millis(200);

/// The virtual time between two checks of [`DATAGRAMS_MAX`].
const DATAGRAM_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The distribution of requests over clients and time. Each request goes to a random node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TrafficPattern {
    /// All clients send at the same rate, at random times (Poisson).
    Even,
    /// The nth client sends 1/n as many requests as the first (Zipf's law with exponent 1).
    Zipf,
    /// One client sends all requests.
    One,
    /// Like `Even`, but the requests of each second arrive within its first ten milliseconds.
    Burst,
}

impl FromStr for TrafficPattern {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        let all = [Self::Even, Self::Zipf, Self::One, Self::Burst];
        let found = all.into_iter().find(|pattern| pattern.to_string() == text);
        let expected = "`even`, `zipf`, `one` or `burst`";
        found.ok_or_else(|| RuleError(format!("unknown pattern `{text}`: expected {expected}")))
    }
}

impl fmt::Display for TrafficPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Even => "even",
            Self::Zipf => "zipf",
            Self::One => "one",
            Self::Burst => "burst",
        })
    }
}

/// The cluster, network and traffic to simulate.
#[derive(Clone, Debug, PartialEq)]
pub struct SimulationPlan {
    /// The number of nodes, from 1 to 1,000.
    pub nodes: u16,
    /// The limit of each client.
    pub limit: WindowLimit,
    /// The total number of requests per second.
    pub rate: u32,
    /// The distribution of requests over clients and time.
    pub pattern: TrafficPattern,
    /// The number of clients; `None` for a default that suits the pattern and fits in memory.
    pub clients: Option<u32>,
    /// The one-way network delay. Each datagram also gets exponentially distributed jitter, whose mean is a tenth of this
    /// delay.
    pub delay: Duration,
    /// Share of datagrams lost, 0 to below 1.
    pub loss: f64,
    /// The sync mode.
    pub mode: SyncMode,
    /// The duration of the traffic, which begins at the start of a window. `None` means one window, but at most a minute.
    pub duration: Option<Duration>,
    /// The seed for all random choices.
    pub seed: u64,
}

/// The reason why a plan could not be simulated.
#[derive(Clone, Debug, PartialEq, Error)]
pub enum PlanError {
    /// The plan has too many requests.
    #[error(
        "--rate {rate} for {duration:?} is more than {REQUESTS_MAX} requests: lower --rate, or set --duration to at most {most:?}"
    )]
    Requests {
        /// The requested rate per second.
        rate: u32,
        /// The requested duration, or its default.
        duration: Duration,
        /// The longest duration allowed at this rate.
        most: Duration,
    },
    /// The plan needs too many counters.
    #[error(
        "--clients {clients} on {nodes} nodes exceeds the simulator's memory limit: set --clients to at most {most}, or lower --nodes"
    )]
    Clients {
        /// The requested number of clients.
        clients: u32,
        /// The requested number of nodes.
        nodes: u16,
        /// The maximum number of clients for this many nodes.
        most: u64,
    },
    /// The plan has more nodes than bounded mode supports.
    #[error("--nodes {nodes} exceeds the bounded mode maximum of {most}")]
    Members {
        /// The requested number of nodes.
        nodes: u16,
        /// The maximum size of a roster.
        most: usize,
    },
    /// The pattern `one` was combined with several clients.
    #[error("--pattern one uses a single client: omit --clients, or use --pattern even")]
    OneClient,
    /// The simulation sent too many datagrams.
    #[error(
        "the simulation exceeded {DATAGRAMS_MAX} datagrams after {at:?} of {duration:?}: shorten --duration or lower --nodes"
    )]
    Datagrams {
        /// Time since requests began.
        at: Duration,
        /// The planned duration of the traffic.
        duration: Duration,
    },
    /// An invariant did not hold.
    #[error(transparent)]
    Violation(#[from] Violation),
}

impl SimulationPlan {
    /// Runs the plan.
    ///
    /// # Errors
    /// The plan is too large; the error names the flag to change. A limit that cannot be simulated is a
    /// [`PlanError::Violation`] at time zero.
    pub fn run(&self) -> Result<PlanReport, PlanError> {
        self.check(None).map_err(|error| Violation {
            at: Duration::ZERO,
            what: error.to_string(),
        })?;
        Ok(self.simulate(UPSTREAM_DELAY)?.report)
    }

    /// Runs the plan. Under a concurrency limit, each admitted request takes `upstream_delay`, by default 500 ms.
    ///
    /// # Errors
    /// Returns a [`PlanError`] if the plan fails. Also fails if the limit cannot be simulated in this sync mode, or does not
    /// support `upstream_delay`.
    pub fn run_with(&self, upstream_delay: Option<Duration>) -> anyhow::Result<PlanOutcome> {
        self.check(upstream_delay)?;
        Ok(self.simulate(upstream_delay.unwrap_or(UPSTREAM_DELAY))?)
    }

    fn check(&self, upstream_delay: Option<Duration>) -> anyhow::Result<()> {
        exact::check_limit_supported(self.limit, upstream_delay)?;
        exact::check_mode_supports_limit(self.limit, self.mode)
            .map_err(|reason| anyhow::anyhow!("{reason}; use --mode gossip"))
    }

    fn simulate(&self, upstream_delay: Duration) -> Result<PlanOutcome, PlanError> {
        let most = RosterRecord::ENTRIES_MAX;
        if self.mode == SyncMode::Bounded && usize::from(self.nodes) > most {
            let nodes = self.nodes;
            return Err(PlanError::Members { nodes, most });
        }
        let clients = self.client_count()?;
        let duration = self.duration()?;
        let mut run = PlanRun {
            plan: self,
            world: World::new(self.world_config(clients), self.seed),
            traffic: RequestGenerator::new(self, clients),
            offered_by_row: HashMap::new(),
            exact_limiter_template: ExactLimiter::new(self.limit, upstream_delay),
            exact_limiters: HashMap::new(),
            duration,
            upstream_delay,
        };
        run.world.waits.admitted_by_client = run.exact_limiter_template.is_some().then(BTreeMap::new);
        run.world.set_confirmation_patience(WaitLimits::CAP);
        run.world.waits.measures_convergence = self.mode == SyncMode::Gossip;
        run.world.run_until(self.warm_up())?;
        let (bytes, datagrams) = (run.world.bytes_sent(), run.world.datagrams_sent());
        run.offer_all_requests()?;
        let bytes = run.world.bytes_sent() - bytes;
        let sent = (bytes, run.world.datagrams_sent() - datagrams);
        let end = run.world.now() + DRAIN_TIME;
        while (run.world.is_following() || run.world.waiting() > 0) && run.world.now() < end {
            run.world.run_until(run.world.now() + DATAGRAM_CHECK_INTERVAL)?;
        }
        let peak = run.world.waits.exchanges.in_flight_peak;
        Ok(PlanOutcome {
            report: run.report(clients, sent),
            burst: self.limit.cost_max().filter(|_| !self.limit.is_window()),
            upstream_peak: self.has_concurrency_limit().then_some(peak),
        })
    }

    fn has_concurrency_limit(&self) -> bool {
        self.limit.kind() == LimitKind::Concurrency
    }

    fn warm_up(&self) -> Duration {
        if self.limit.is_window() {
            WARM_UP
        } else {
            WINDOWLESS_WARM_UP
        }
    }

    fn duration(&self) -> Result<Duration, PlanError> {
        let window = self.limit.period.nominal().min(Duration::from_secs(60));
        let is_window = self.limit.is_window();
        let default = if is_window { window } else { WINDOWLESS_DURATION };
        let duration = self.duration.unwrap_or(default);
        let most = Duration::from_secs_f64(REQUESTS_MAX / f64::from(self.rate.max(1)));
        if duration > most {
            let rate = self.rate;
            return Err(PlanError::Requests { rate, duration, most });
        }
        Ok(duration)
    }

    fn client_count(&self) -> Result<u32, PlanError> {
        if self.pattern == TrafficPattern::One {
            return match self.clients {
                None | Some(1) => Ok(1),
                Some(_) => Err(PlanError::OneClient),
            };
        }
        let squared = u64::from(self.nodes).pow(2).max(1);
        let most = (STORED_PEER_ROWS_MAX / squared / self.retained_windows()).max(1);
        let default = u32::try_from(most.min(100)).unwrap_or(100);
        let clients = self.clients.unwrap_or(default);
        if u64::from(clients) > most {
            let nodes = self.nodes;
            return Err(PlanError::Clients { clients, nodes, most });
        }
        Ok(clients)
    }

    /// Returns the number of windows that a node stores at once: the current one, and those that ended within the grace period.
    fn retained_windows(&self) -> u64 {
        let length = self.limit.period.nominal().as_millis().max(1);
        u64::try_from(2_000 / length).unwrap_or(0) + 2
    }

    fn world_config(&self, clients: u32) -> WorldConfig {
        let rule = Rule::new("planned", [self.limit]);
        // A bucket or concurrency limit takes the room of four rows.
        let rows = if self.limit.is_window() { 1 } else { 4 };
        let keys = u64::from(clients) * self.retained_windows() * 2 * rows;
        let window = self.limit.period.window_at(DEFAULT_WALL_CLOCK_ORIGIN);
        WorldConfig {
            max_keys: u32::try_from(keys).unwrap_or(u32::MAX).max(256),
            link: LinkConfig {
                delay: self.delay,
                jitter: self.delay / 10,
                loss: self.loss,
                duplication: 0.0,
            },
            judge: false,
            bounded: self.bounded_config(),
            starts_at: UnixMillis(window.end.0 - self.warm_up().as_millis() as u64),
            ..WorldConfig::quiet(usize::from(self.nodes), vec![rule], self.mode)
        }
    }

    fn bounded_config(&self) -> Option<BoundedWorldConfig> {
        let roster = RosterConfig {
            skew: CLOCK_SKEW_MAX,
            min_roster: usize::from(self.nodes / 2 + 1),
            ..BoundedWorldConfig::default().roster
        };
        let bounded = BoundedWorldConfig {
            roster,
            news_delay: self.delay * 2,
            ..BoundedWorldConfig::default()
        };
        (self.mode == SyncMode::Bounded).then_some(bounded)
    }
}

struct PlanRun<'a> {
    plan: &'a SimulationPlan,
    world: World,
    traffic: RequestGenerator,
    /// The requests offered for each row, if the limit has windows.
    offered_by_row: HashMap<RowKey, u64>,
    /// The initial exact limiter of a client, if the limit has no windows.
    exact_limiter_template: Option<ExactLimiter>,
    /// Each client's exact limiter, and the number of requests that it has admitted.
    exact_limiters: HashMap<KeyHash, (ExactLimiter, u64)>,
    duration: Duration,
    upstream_delay: Duration,
}

impl PlanRun<'_> {
    fn offer_all_requests(&mut self) -> Result<(), PlanError> {
        let start = self.plan.warm_up();
        let mut checked = start;
        loop {
            let (at, key, node) = self.traffic.next_request();
            let until = (start + at).min(start + self.duration);
            while checked + DATAGRAM_CHECK_INTERVAL < until {
                checked += DATAGRAM_CHECK_INTERVAL;
                self.world.run_until(checked)?;
                if self.world.datagrams_sent() > DATAGRAMS_MAX {
                    let (at, duration) = (checked - start, self.duration);
                    return Err(PlanError::Datagrams { at, duration });
                }
            }
            self.world.run_until(until)?;
            if at >= self.duration {
                return Ok(());
            }
            self.offer_request(node, key)?;
        }
    }

    fn offer_request(&mut self, node: usize, key: KeyHash) -> Result<(), PlanError> {
        if let Some(exact) = &self.exact_limiter_template {
            let entry = self.exact_limiters.entry(key);
            let (limiter, admitted) = entry.or_insert_with(|| (exact.clone(), 0));
            *admitted += u64::from(limiter.try_admit(self.world.now()));
        } else {
            let period = self.plan.limit.period;
            let rule = self.world.rule(0).id(period);
            let window = period.window_at(self.world.true_wall_time());
            let row = RowKey { rule, window, key };
            *self.offered_by_row.entry(row).or_default() += 1;
        }
        let hits = Hits::ONE;
        let charge = Charge { rule: 0, key, hits };
        let wait = WaitLimits::for_tokens(TOKEN_WAIT, 2 * self.plan.delay);
        let (request, lasts) = (Request::with_one_charge(charge, wait), self.upstream_delay);
        self.world.send_request_with_duration(node, request, lasts)?;
        Ok(())
    }

    fn wait_stats(&self) -> Option<WaitStats> {
        let report = self.world.waits();
        let admitted = self.world.oracle.total;
        let milliseconds = |wait: Duration| rounded(wait.as_secs_f64() * 1_000.0, 3);
        (self.plan.mode != SyncMode::Local).then(|| WaitStats {
            admitted_share: rounded(report.waits.len() as f64 / admitted.max(1) as f64, 4),
            p50_ms: report.percentile(50).map(milliseconds),
            p99_ms: report.percentile(99).map(milliseconds),
            denied: report.in_vain.len() as u64 + report.turned_away,
        })
    }

    /// Returns the requests that an exact limiter admits, and [`PlanReport::worst_ratio`].
    fn exact_admissions_and_worst_ratio(&self) -> (u64, f64) {
        if let Some(admitted) = &self.world.waits.admitted_by_client {
            let ratios = self.exact_limiters.iter().map(|(key, (_, exact))| {
                admitted.get(key).copied().unwrap_or(0) as f64 / (*exact).max(1) as f64
            });
            let ideal = self.exact_limiters.values().map(|(_, exact)| exact).sum();
            return (ideal, ratios.fold(0.0, f64::max));
        }
        let limit = self.plan.limit.limit.hits();
        let offered_counts = self.offered_by_row.values();
        let ideal = offered_counts.map(|offered| (*offered).min(limit)).sum();
        let oracle = &self.world.oracle;
        let most = self.offered_by_row.keys().map(|row| oracle.admitted(row)).max();
        (ideal, most.unwrap_or(0) as f64 / limit as f64)
    }

    fn report(&self, clients: u32, sent: (u64, u64)) -> PlanReport {
        let (ideal, worst_ratio) = self.exact_admissions_and_worst_ratio();
        let oracle = &self.world.oracle;
        let node_seconds = f64::from(self.plan.nodes) * self.duration.as_secs_f64();
        PlanReport {
            nodes: self.plan.nodes,
            mode: self.plan.mode,
            pattern: self.plan.pattern,
            limit: self.plan.limit.limit.hits(),
            period: if self.plan.has_concurrency_limit() {
                String::new()
            } else {
                self.plan.limit.period.to_string()
            },
            clients,
            offered: oracle.offered,
            admitted: oracle.total,
            ratio: rounded(oracle.total as f64 / ideal.max(1) as f64, 4),
            worst_ratio: rounded(worst_ratio, 4),
            convergence_ms: convergence_percentiles(self.world.convergence_times()),
            bytes_per_node_per_second: rounded(sent.0 as f64 / node_seconds, 1),
            datagrams_per_node_per_second: rounded(sent.1 as f64 / node_seconds, 1),
            datagrams_per_request: rounded(sent.1 as f64 / oracle.offered.max(1) as f64, 4),
            waits: self.wait_stats(),
            seed: self.plan.seed,
        }
    }
}

/// Generates the requests of a plan in order of arrival.
struct RequestGenerator {
    rng: SmallRng,
    requests_per_second: f64,
    node_count: usize,
    pattern: TrafficPattern,
    /// The cumulative distribution of requests over clients: entry `i` is the fraction of requests from clients 0 to `i`.
    client_cdf: Vec<f64>,
    elapsed_seconds: f64,
}

impl RequestGenerator {
    fn new(plan: &SimulationPlan, clients: u32) -> Self {
        let weight = |client: u32| match plan.pattern {
            TrafficPattern::Zipf => 1.0 / f64::from(client + 1),
            _ => 1.0,
        };
        let total: f64 = (0..clients).map(weight).sum();
        let mut sum = 0.0;
        let client_cdf = (0..clients).map(|client| {
            sum += weight(client) / total;
            sum
        });
        Self {
            // A separate random stream from that of the network's delays.
            rng: SmallRng::seed_from_u64(plan.seed ^ 0x7472_6166_6669_6300),
            requests_per_second: f64::from(plan.rate),
            node_count: usize::from(plan.nodes),
            pattern: plan.pattern,
            client_cdf: client_cdf.collect(),
            elapsed_seconds: 0.0,
        }
    }

    /// Returns the time, client and node of the next request.
    fn next_request(&mut self) -> (Duration, KeyHash, usize) {
        self.elapsed_seconds += -(1.0 - self.rng.random::<f64>()).ln() / self.requests_per_second;
        let at = match self.pattern {
            TrafficPattern::Burst => self.elapsed_seconds.floor() + self.elapsed_seconds.fract() / 100.0,
            _ => self.elapsed_seconds,
        };
        let share = self.rng.random::<f64>();
        let client = self.client_cdf.partition_point(|sum| *sum < share);
        let client = client.min(self.client_cdf.len().saturating_sub(1)) as u128;
        let key = KeyHash(client.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835) | 1);
        let node = self.rng.random_range(0..self.node_count);
        (Duration::from_secs_f64(at), key, node)
    }
}
