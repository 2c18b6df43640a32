//! Generates a scenario from a seed: rules, requests and one fault.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use weir_core::limit::{Algorithm, CountBy, LimitKind, Rule, WindowLimit};

use super::run;

pub(super) const MS: Duration = Duration::from_millis(1);
pub(super) const SECOND: Duration = Duration::from_secs(1);
/// The cluster has formed by then.
pub(super) const START: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    None,
    /// One node does not run.
    Stall,
    /// One node has 5% of a CPU during a crowd of new clients.
    SlowNode,
    /// All nodes have 10% of a CPU during a crowd.
    SlowCluster,
    /// The rules are reloaded with the same rates in other units.
    Rewrite,
    /// The rates of buckets are halved.
    LowerRate,
    /// A crowd overflows the counter table.
    FullTable,
    /// A node joins. Only directed scenarios have this and the next.
    Join,
    /// The faulty node, which has no requests, stops.
    Leave,
}

pub(super) const FAULTS: [Fault; 7] = [
    Fault::None,
    Fault::Stall,
    Fault::SlowNode,
    Fault::SlowCluster,
    Fault::Rewrite,
    Fault::LowerRate,
    Fault::FullTable,
];

/// The behavior of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Exceeds its own limits all the time.
    Heavy,
    /// Stays within its own limits.
    Innocent,
    /// Sends one request, in a crowd.
    Crowd,
    /// Sends three times its limit at once.
    Burst,
    /// Uses its limit on one node, and tries again on all nodes later.
    Returning,
    /// Sends requests in sequence, and waits for `Retry-After` when it is denied.
    Polite,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) at: Duration,
    pub(super) node: usize,
    pub(super) client: u64,
    pub(super) role: Role,
    pub(super) cost: u32,
    /// The duration of the exchange.
    pub(super) lasts: Duration,
    /// The response is a 401.
    pub(super) fails: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) nodes: usize,
    pub(super) round_trip: Duration,
    /// The pairs of nodes with a shorter round trip.
    pub(super) shorter_links: Vec<(usize, usize, Duration)>,
    pub(super) rules: Vec<Rule>,
    pub(super) arrivals: Vec<Arrival>,
    pub(super) fault: Fault,
    pub(super) faulty_node: usize,
    pub(super) during: Range<Duration>,
    /// A stall of node 0, in addition to the fault.
    pub(super) arbiter_stall: Range<Duration>,
    /// [`Fault::SlowNode`] throttles node 0 as well.
    pub(super) is_arbiter_slow: bool,
}

impl Role {
    /// Returns whether `rule` applies to its requests. Only the heavy and the innocent clients share a limit.
    pub(super) fn is_under(self, rule: &Rule) -> bool {
        rule.count_by != CountBy::All || matches!(self, Self::Heavy | Self::Innocent)
    }
}

impl Scenario {
    pub(super) fn generate(seed: u64) -> Self {
        Self::generate_with(seed, |_| {})
    }

    /// Like [`Scenario::generate`], but each request of the heavy client has its own cost.
    pub(super) fn generate_with_mixed_costs(seed: u64) -> Self {
        Self::generate_with(seed, |scenario| {
            let rng = &mut SmallRng::seed_from_u64(!seed);
            let most = u32::try_from(scenario.allowance(1).min(pick(rng, &[2, 3, 5, 10]))).unwrap();
            let is_heavy = |arrival: &&mut Arrival| arrival.role == Role::Heavy;
            for arrival in scenario.arrivals.iter_mut().filter(is_heavy) {
                arrival.cost = rng.random_range(1..=most);
            }
        })
    }

    /// Calls `adjust` before it sizes the shared limit.
    fn generate_with(seed: u64, adjust: impl FnOnce(&mut Self)) -> Self {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let fault = FAULTS[usize::try_from(seed).unwrap() % FAULTS.len()];
        let nodes = pick(rng, &[3, 3, 3, 4, 4, 5, 5, 8, 10, 10, 17, 40]);
        let from = START + rng.random_range(1_000..2_000) * MS;
        let lasts = match fault {
            Fault::None | Fault::Join | Fault::Leave => 0,
            Fault::Stall => pick(rng, &[100, 190, 250, 400, 600, 1_500, 2_800, 5_000]),
            // The nodes apply a change at different times.
            Fault::Rewrite => pick(
                rng,
                &[0, [20, 20, 400, 3_000][usize::try_from(seed / 7 % 4).unwrap()]],
            ),
            Fault::LowerRate => pick(rng, &[0, 20]),
            Fault::SlowNode | Fault::SlowCluster | Fault::FullTable => 3_000,
        };
        let own_rules = 1 + usize::from(rng.random_bool(0.3));
        let mut scenario = Self {
            seed,
            nodes,
            round_trip: pick(rng, &[1, 1, 4, 10, 40]) * MS,
            rules: (0..own_rules).map(|_| own_rule(rng)).collect(),
            shorter_links: Vec::new(),
            arrivals: Vec::new(),
            fault,
            // Node 0 is an arbiter.
            faulty_node: pick(rng, &[0, 0, 1, nodes - 1]),
            during: from..from + lasts * MS,
            arbiter_stall: Range::default(),
            is_arbiter_slow: false,
        };
        scenario.add_clients(rng);
        adjust(&mut scenario);
        if fault == Fault::Stall {
            scenario.stagger(&mut SmallRng::seed_from_u64(!seed));
        }
        if rng.random_bool(0.5) {
            scenario.add_shared_rule(rng);
        }
        scenario
    }

    /// Returns the rules after [`Fault::Rewrite`] or [`Fault::LowerRate`].
    pub(super) fn changed_rules(&self) -> Vec<Rule> {
        let mut rules = self.rules.clone();
        for limit in rules.iter_mut().flat_map(|rule| &mut rule.windows) {
            if let LimitKind::Bucket { burst } = limit.kind() {
                let (hits, period) = (limit.limit.hits(), limit.period);
                let rate = match self.fault {
                    Fault::Rewrite => format!("{}/{}s", 3 * hits, 3 * period.nominal().as_secs()),
                    _ => format!("{}/{period}", hits / 2),
                };
                *limit = format!("{rate} burst {burst}").parse().unwrap();
            }
        }
        rules
    }

    /// Returns the most requests of this cost that a new client can have admitted at once.
    pub(super) fn allowance(&self, cost: u32) -> u64 {
        let own = self.rules.iter().filter(|rule| rule.count_by != CountBy::All);
        let requests = |limit: &WindowLimit| match limit.kind() {
            LimitKind::Concurrency => Some(limit.limit.hits()),
            _ => Some(limit.cost_max()? / u64::from(cost)),
        };
        own.flat_map(|rule| &rule.windows)
            .filter_map(requests)
            .min()
            .unwrap()
    }

    pub(super) fn has(&self, is_kind: impl Fn(LimitKind) -> bool) -> bool {
        let mut limits = self.rules.iter().flat_map(|rule| &rule.windows);
        limits.any(|limit| is_kind(limit.kind()))
    }

    fn add_clients(&mut self, rng: &mut SmallRng) {
        let end = self.during.end.max(START + 3 * SECOND) + 3 * SECOND;
        let every = |period: Duration| {
            (0..)
                .map(move |at| START + at * period)
                .take_while(move |at| *at < end)
        };
        let cost = pick(rng, &[1, 1, 1, 2]);
        let allowance = self.allowance(cost);
        let mut clients = 0..;
        let mut client = |role, lasts| Arrival {
            at: START,
            node: 0,
            client: clients.next().unwrap(),
            role,
            cost,
            lasts,
            fails: role != Role::Innocent,
        };
        let (heavy, (period, volley)) = (client(Role::Heavy, 100 * MS), pick(rng, &[(10, 1), (200, 60)]));
        for at in every(period * MS) {
            let cost = rng.random_range(1..=cost);
            self.add(rng, Arrival { at, cost, ..heavy }, volley, None);
        }
        // A browser's parallel requests fit a rule that counts only failures.
        let counts_failures = |rule: &Rule| rule.options.hits.is_known_later();
        let is_page = self.rules.iter().all(counts_failures);
        for at in every(if is_page { 403 * MS } else { 101 * MS }) {
            let innocent = client(Role::Innocent, 50 * MS);
            self.add(
                rng,
                Arrival { at, ..innocent },
                if is_page { 20 } else { 1 },
                None,
            );
        }
        let around_fault = [10, 150, 260].map(|millis| self.during.start + millis * MS);
        for at in every(370 * MS).chain(around_fault) {
            let burst = client(Role::Burst, 2 * SECOND);
            self.add(rng, Arrival { at, ..burst }, 3 * allowance, None);
        }
        for first_node in [self.faulty_node, (self.faulty_node + 1) % self.nodes] {
            let (returning, at) = (client(Role::Returning, 6 * SECOND), START + 300 * MS);
            self.add(rng, Arrival { at, ..returning }, allowance, Some(first_node));
            for at in [self.during.start + 30 * MS, self.during.end + SECOND] {
                self.add(rng, Arrival { at, ..returning }, 2 * allowance, None);
            }
        }
        self.add(rng, client(Role::Polite, Duration::ZERO), 1, None);
        let crowd = match self.fault {
            Fault::SlowNode | Fault::SlowCluster => 4_500,
            Fault::FullTable => 1_500,
            _ => 0,
        };
        for index in 0..crowd {
            let at = self.during.start + (self.during.end - self.during.start) * index / crowd;
            let node = (self.faulty_node + rng.random_range(1..self.nodes)) % self.nodes;
            let one = client(Role::Crowd, MS);
            self.add(rng, Arrival { at, ..one }, 1, Some(node));
        }
    }

    /// Delays the requests of each node by its own amount, in half of the scenarios. Nodes then probe a stalled arbiter, and
    /// replace it, at different times.
    pub(super) fn stagger(&mut self, rng: &mut SmallRng) {
        let most = pick(rng, &[0, 0, 30, 100]);
        let delays = Vec::from_iter((0..self.nodes).map(|_| rng.random_range(0..=most) * MS));
        for arrival in &mut self.arrivals {
            arrival.at += delays[arrival.node];
        }
    }

    /// Adds `copies` of a request, on `node` or on random nodes.
    pub(super) fn add(&mut self, rng: &mut SmallRng, arrival: Arrival, copies: u64, node: Option<usize>) {
        for _ in 0..copies {
            let node = node.unwrap_or_else(|| rng.random_range(0..self.nodes));
            self.arrivals.push(Arrival { node, ..arrival });
        }
    }

    /// Adds a limit for all clients together, with three times the room that one node needs for them.
    fn add_shared_rule(&mut self, rng: &mut SmallRng) {
        let answers = run::play(self, 1).answers;
        let is_shared = |role| matches!(role, Role::Heavy | Role::Innocent);
        let admitted = answers
            .iter()
            .filter(|answer| answer.is_admitted() && is_shared(answer.request.role));
        let admitted: Vec<_> = admitted.map(|answer| (answer.at, answer.request.cost)).collect();
        let peak = |span: Duration| {
            let within = |from| {
                admitted
                    .iter()
                    .filter(move |(at, _)| (from..from + span).contains(at))
            };
            let hits = admitted
                .iter()
                .map(|(from, _)| within(*from).map(|(_, cost)| cost).sum::<u32>());
            3 * hits.max().unwrap_or(1)
        };
        let limit = match rng.random_range(0..3) {
            0 => format!("{} concurrent", peak(150 * MS)),
            1 => format!("{}/second burst {}", 2 * peak(SECOND), peak(150 * MS)),
            _ => format!("{}/second", peak(SECOND)),
        };
        let shared = Rule {
            count_by: CountBy::All,
            ..named(rng, &[limit])
        };
        self.rules.insert(rng.random_range(0..=self.rules.len()), shared);
    }
}

pub(super) fn pick<T: Copy>(rng: &mut SmallRng, values: &[T]) -> T {
    *values.choose(rng).unwrap()
}

/// Returns a rule with a random name, because IDs are hashes of names.
pub(super) fn named(rng: &mut SmallRng, limits: &[String]) -> Rule {
    let limits = limits.iter().map(|text| text.parse().unwrap());
    Rule::new(format!("r{}", rng.random::<u32>()), limits)
}

fn own_rule(rng: &mut SmallRng) -> Rule {
    let (kind, size) = (rng.random_range(0..9), pick(rng, &[3, 5, 12, 20, 60]));
    let mut limits = vec![match kind {
        0 | 1 => format!("{size}/{}", pick(rng, &["second", "2s", "hour"])),
        2..=4 => {
            let rate = pick(rng, &["10/hour", "30/minute", "4/second", "50/second"]);
            format!("{rate} burst {size}")
        }
        5 | 6 => format!("{size} concurrent"),
        7 => "5/15m".to_owned(),
        _ => "6/15m burst 5".to_owned(),
    }];
    match rng.random_range(0..5) {
        0 => limits.push("queue 50 for 300ms".to_owned()),
        1 => limits.push(format!("ban {} after 5/hour", pick(rng, &["1s", "1h"]))),
        _ => {}
    }
    let mut rule = named(rng, &limits);
    match kind {
        1 => rule.options.algorithm = Algorithm::Sliding,
        7 | 8 => rule.options.hits.statuses = vec!["401".parse().unwrap()],
        _ => {}
    }
    rule
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (nodes, fault, node, during) = (self.nodes, self.fault, self.faulty_node, &self.during);
        write!(
            f,
            "{nodes} nodes {:?} apart, {fault:?} on {node} at {during:?}",
            self.round_trip
        )?;
        for rule in &self.rules {
            let limits: Vec<_> = rule.windows.iter().map(ToString::to_string).collect();
            write!(
                f,
                "; by {}, {}: {}",
                rule.count_by,
                rule.options.algorithm,
                limits.join(", ")
            )?;
            if rule.options.hits.is_known_later() {
                f.write_str(", failures only")?;
            }
        }
        Ok(())
    }
}
