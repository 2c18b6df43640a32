//! Generates a scenario from a seed: rules, requests, and one situation of the fault table.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};

use super::model::{Kind, LAST, Limit, Model, Moment, OneNode, Use};

pub(super) const MS: Duration = Duration::from_millis(1);
pub(super) const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
/// The cluster has formed by then.
const START: Duration = Duration::from_secs(6);
/// The default of `sync.tick`, with its jitter. A node sends its counts within this time.
pub(super) const TICK: Duration = Duration::from_millis(110);
/// A node denies by the last answer of an arbiter for this long, and so can miss a reset or a change.
const ANSWER_LASTS: Duration = Duration::from_millis(250);
/// A ban follows this many denials.
pub(super) const DENIALS_PER_BAN: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Situation {
    Healthy,
    Loss,
    /// The nodes restart in order, one after the other.
    Restarts,
    /// Nodes join, or leave in order. One may remain.
    Scaling,
    /// An operator resets the clients with even numbers.
    Reset,
    /// The first rule gets another limit, for all clients or for those with even numbers.
    Change,
    Stall,
    Crash,
    /// One node has 5% of a CPU.
    SlowNode,
    /// All nodes have 10% of a CPU.
    SlowCluster,
    Partition,
    /// A crowd of new clients overflows the counter table.
    FullTable,
}

/// A row of the fault table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Row {
    NoFault,
    FaultyNode,
    Partition,
    FullTable,
}

impl Situation {
    const ALL: [Self; 12] = [
        Self::Healthy,
        Self::Loss,
        Self::Restarts,
        Self::Scaling,
        Self::Reset,
        Self::Change,
        Self::Stall,
        Self::Crash,
        Self::SlowNode,
        Self::SlowCluster,
        Self::Partition,
        Self::FullTable,
    ];

    pub(super) fn of(seed: u64) -> Self {
        Self::ALL[usize::try_from(seed).unwrap() % Self::ALL.len()]
    }

    pub(super) fn row(self) -> Row {
        match self {
            Self::Stall | Self::Crash | Self::SlowNode | Self::SlowCluster => Row::FaultyNode,
            Self::Partition => Row::Partition,
            Self::FullTable => Row::FullTable,
            _ => Row::NoFault,
        }
    }
}

/// The source of a rule's hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Counting {
    Requests,
    /// Only responses with status 401 count.
    Failures,
    /// The response states the cost.
    Responses,
}

#[derive(Clone, Debug)]
pub(super) struct Rule {
    pub(super) limit: Limit,
    pub(super) counting: Counting,
    /// It counts all clients together.
    pub(super) is_shared: bool,
    pub(super) queue: Option<Duration>,
    pub(super) ban: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) at: Duration,
    /// Another node gets it if this one does not serve.
    pub(super) node: usize,
    pub(super) client: u64,
    pub(super) hits: u32,
    /// The duration of the exchange, and the cost that its response implies.
    pub(super) lasts: Duration,
    pub(super) cost: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) situation: Situation,
    pub(super) during: Range<Duration>,
    /// At the start, and after [`Situation::Scaling`].
    pub(super) nodes: usize,
    pub(super) final_nodes: usize,
    pub(super) round_trip: Duration,
    /// The faulty nodes, or one side of the partition.
    pub(super) affected: Vec<usize>,
    /// A shared rule is the last.
    pub(super) rules: Vec<Rule>,
    /// The limit after [`Situation::Change`], and whether it is for all clients.
    pub(super) change: (Limit, bool),
    /// In the order of their times.
    pub(super) arrivals: Vec<Arrival>,
}

impl Arrival {
    /// Returns its use of `rule` on a single node that admits it `at` that time.
    pub(super) fn under(&self, rule: &Rule, at: Duration) -> Use {
        let hold = self.hits.into();
        Use {
            sent: at,
            decided: at,
            counted: if rule.counting == Counting::Requests {
                at
            } else {
                at + self.lasts
            },
            ended: at + self.lasts,
            settled: at + self.lasts,
            hold,
            cost: if rule.counting == Counting::Requests {
                hold
            } else {
                self.cost
            },
        }
    }
}

impl Scenario {
    pub(super) fn generate(seed: u64) -> Self {
        let (rng, situation) = (&mut SmallRng::seed_from_u64(seed), Situation::of(seed));
        // Above 16 nodes, a cluster has several arbiters.
        let nodes = match rng.random_range(0..24) {
            0 => pick(rng, &[16, 17]),
            _ if situation == Situation::Scaling => pick(rng, &[1, 2, 3, 4, 5]),
            _ => pick(rng, &[2, 3, 3, 3, 4, 5, 5, 8]),
        };
        let lasts = match situation {
            Situation::Stall => pick(rng, &[100, 190, 250, 400, 600, 1_500, 2_800, 5_000]),
            Situation::Partition => pick(rng, &[150, 400, 1_500, 2_800, 5_000]),
            Situation::SlowNode | Situation::SlowCluster => pick(rng, &[2_000, 5_000]),
            Situation::Crash | Situation::Restarts | Situation::FullTable => 3_000,
            Situation::Change => pick(rng, &[0, 20, 400]),
            _ => 0,
        };
        let from = START + rng.random_range(1_000..2_000) * MS;
        let rules = own_rules(rng, situation);
        let mut scenario = Self {
            seed,
            situation,
            during: from..from + lasts * MS,
            nodes,
            final_nodes: match nodes {
                _ if situation != Situation::Scaling => nodes,
                1 | 16 => nodes + 1,
                17 => 16,
                _ => pick(rng, &[1, nodes - 1, nodes + 1, nodes + 2]),
            },
            round_trip: pick(rng, &[1, 1, 1, 4, 10, 40]) * MS,
            affected: affected(rng, situation, nodes),
            change: changed(rng, &rules[0]),
            rules,
            arrivals: Vec::new(),
        };
        scenario.add_clients(rng);
        if situation == Situation::FullTable {
            scenario.add_crowd(rng, 400);
        } else if rng.random_bool(0.3) {
            scenario.add_shared_rule(rng);
        }
        scenario
    }

    /// Returns the time in which a count, a ban or a reset reaches all nodes. A lost one needs some rounds of repair.
    pub(super) fn replication(&self) -> Duration {
        let rounds = if self.situation == Situation::Loss { 4 } else { 1 };
        rounds * (TICK + self.round_trip)
    }

    /// Returns the model of the rule at `place` for `client`.
    pub(super) fn model(&self, place: usize, client: u64) -> Model {
        let (rule, is_even) = (&self.rules[place], client.is_multiple_of(2));
        let during = self.during.start..self.during.end + ANSWER_LASTS + self.round_trip;
        let is_changed = self.situation == Situation::Change && place == 0 && (self.change.1 || is_even);
        let is_reset = self.situation == Situation::Reset && is_even && !rule.is_shared;
        // Queued requests catch up on 50 ms of the rate.
        let catch_up = rule.queue.map_or(MS, |_| 50 * MS);
        Model {
            limit: rule.limit,
            change: is_changed.then(|| (during.clone(), self.change.0)),
            reset: is_reset.then_some(during),
            replication: self.replication(),
            precision: self.round_trip + catch_up,
        }
    }

    pub(super) fn own_rules(&self) -> impl Iterator<Item = (usize, &Rule)> {
        self.rules.iter().enumerate().filter(|(_, rule)| !rule.is_shared)
    }

    pub(super) fn one_node(&self, client: u64, patience: Duration, moment: Moment) -> OneNode {
        let models = self.own_rules().map(|(place, _)| self.model(place, client));
        OneNode::new(models.map(|model| model.on_one_node(moment)), patience)
    }

    fn add_clients(&mut self, rng: &mut SmallRng) {
        let size = self.rules.iter().map(|rule| rule.limit.size).min().unwrap();
        let counting = self.rules[0].counting;
        let hits_max = match counting {
            Counting::Failures => 1,
            _ => pick(rng, &[1, 1, 1, 2, 5]).min(u32::try_from(size / 2).unwrap()),
        };
        // Nodes without requests notice a fault late.
        let mut nodes = Vec::from_iter(0..self.nodes.max(self.final_nodes));
        nodes.shuffle(rng);
        nodes.truncate(pick(rng, &[2, 20, 20, 20]));
        let mut clients = 0..;
        let mut client = |rng: &mut SmallRng, lasts: &[u32]| Client {
            id: clients.next().unwrap(),
            nodes: nodes.clone(),
            hits: pick(rng, &[1, hits_max])..hits_max + 1,
            lasts: pick(rng, lasts) * MS,
            cost_halves: match counting {
                Counting::Responses => pick(rng, &[0, 1, 2, 4]),
                _ => 2,
            },
        };
        let (Range { start, end }, size) = (self.during.clone(), usize::try_from(size).unwrap());
        let every = |period: Duration| {
            let times = (0..).map(move |step| START + step * period);
            times.take_while(move |at| *at < end + 4 * SECOND)
        };
        let long: &[u32] = if counting == Counting::Failures {
            &[50]
        } else {
            &[50, 800, 2_500]
        };

        let (heavy, (period, volley)) = (
            client(rng, &long[..long.len().min(2)]),
            pick(rng, &[(37, 1), (530, 14)]),
        );
        for at in every(period * MS) {
            self.arrivals.extend(heavy.send(rng, at, volley));
        }
        // A steady client sends only what fits its limits.
        let steady = client(rng, long);
        let mut one_node = self.one_node(steady.id, Duration::ZERO, LAST);
        for at in every(pick(rng, &[110, 290]) * MS) {
            let request = steady.send(rng, at, 1)[0];
            let admitted = one_node.admit(at, |place, at| request.under(&self.rules[place], at));
            self.arrivals.extend(admitted.map(|_| request));
        }
        // Bursts of the limit or of more: around the event, and when a recovered node takes its keys back.
        for (base, spread) in [
            (start - 50 * MS, 100),
            (start, 400),
            (start, 3_000),
            (end, 800),
            (end + 4_900 * MS, 300),
        ] {
            let (burst, at) = (client(rng, long), base + rng.random_range(0..spread) * MS);
            let requests = pick(rng, &[size / hits_max as usize, 2 * size + 2]);
            self.arrivals.extend(burst.send(rng, at, requests));
        }
        // These use a part of their limit before the event, on one node or on all, and return later.
        for first_nodes in [vec![self.affected[0]], nodes.clone()] {
            let returning = client(rng, long);
            let at = start - rng.random_range(0..600) * MS;
            let requests = pick(rng, &[size / 2, size]) / hits_max as usize;
            let first = Client {
                nodes: first_nodes,
                ..returning.clone()
            };
            self.arrivals.extend(first.send(rng, at, requests));
            for base in [start, end + 3 * SECOND] {
                let (at, requests) = (base + rng.random_range(0..700) * MS, pick(rng, &[size / 2, size]));
                self.arrivals.extend(returning.send(rng, at, requests));
            }
        }
        if counting == Counting::Failures {
            // A browser's parallel requests succeed.
            let valid = Client {
                cost_halves: 0,
                ..client(rng, &[50])
            };
            for at in every(1_700 * MS) {
                self.arrivals.extend(valid.send(rng, at, size + 3));
            }
        }
        self.arrivals.sort_by_key(|arrival| arrival.at);
    }

    /// Adds this many `clients` with one request each.
    pub(super) fn add_crowd(&mut self, rng: &mut SmallRng, clients: u32) {
        let Range { start, end } = self.during;
        self.arrivals.extend((0..clients).map(|index| Arrival {
            at: start + (end - start) * index / clients,
            node: rng.random_range(0..self.nodes),
            client: 100 + u64::from(index),
            hits: 1,
            lasts: MS,
            cost: 1,
        }));
        self.arrivals.sort_by_key(|arrival| arrival.at);
    }

    /// Adds a limit for all clients together, with twice the room that they need on one node.
    fn add_shared_rule(&mut self, rng: &mut SmallRng) {
        let mut admitted = Vec::new();
        for client in 0..=self.arrivals.iter().map(|arrival| arrival.client).max().unwrap() {
            let mut one_node = self.one_node(client, self.rules[0].queue.unwrap_or_default(), LAST);
            for request in self.arrivals.iter().filter(|arrival| arrival.client == client) {
                let at = one_node.admit(request.at, |place, at| request.under(&self.rules[place], at));
                admitted.extend(at.map(|at| (at..at + request.lasts.max(SECOND), u64::from(request.hits))));
            }
        }
        let within = |at| admitted.iter().filter(move |(span, _)| span.contains(at));
        let peaks = admitted
            .iter()
            .map(|(span, _)| within(&span.start).map(|(_, hits)| hits).sum());
        let size = 2 * peaks.max().unwrap_or(1_u64);
        let kind = pick(rng, &[Kind::Fixed, Kind::Bucket(size), Kind::Slots]);
        self.rules.push(Rule {
            is_shared: true,
            ..Rule::new(Limit {
                kind,
                size,
                period: SECOND,
            })
        });
    }
}

#[derive(Clone)]
struct Client {
    id: u64,
    nodes: Vec<usize>,
    hits: Range<u32>,
    lasts: Duration,
    /// The cost of a response, in halves of the request's hits.
    cost_halves: u64,
}

impl Client {
    /// Returns this many `requests`, at once or within a few milliseconds.
    fn send(&self, rng: &mut SmallRng, at: Duration, requests: usize) -> Vec<Arrival> {
        let spread = pick(rng, &[0, 1, 10]) * MS;
        let request = |_| {
            let hits = rng.random_range(self.hits.clone());
            Arrival {
                at: at + spread.mul_f64(rng.random()),
                node: pick(rng, &self.nodes),
                client: self.id,
                hits,
                lasts: self.lasts,
                cost: u64::from(hits) * self.cost_halves / 2,
            }
        };
        (0..requests).map(request).collect()
    }
}

impl Rule {
    pub(super) fn new(limit: Limit) -> Self {
        Self {
            limit,
            counting: Counting::Requests,
            is_shared: false,
            queue: None,
            ban: None,
        }
    }
}

pub(super) fn pick<T: Copy>(rng: &mut SmallRng, values: &[T]) -> T {
    *values.choose(rng).unwrap()
}

fn limit(rng: &mut SmallRng) -> Limit {
    let (kind, period) = match rng.random_range(0..8) {
        0 | 1 => (Kind::Fixed, pick(rng, &[SECOND, 2 * SECOND, HOUR])),
        2 => (Kind::Sliding, pick(rng, &[SECOND, 2 * SECOND])),
        3 => (Kind::Bucket(10), HOUR),
        4 | 5 => (Kind::Bucket(pick(rng, &[2, 6, 20])), SECOND),
        _ => (Kind::Slots, SECOND),
    };
    let size = pick(rng, &[3, 5, 12, 12, 20, 40]);
    Limit { kind, size, period }
}

fn own_rules(rng: &mut SmallRng, situation: Situation) -> Vec<Rule> {
    let mut first = Rule::new(limit(rng));
    let has_costs = first.limit.kind != Kind::Slots;
    match rng.random_range(0..8) {
        0 => first.queue = Some(pick(rng, &[300, 1_500]) * MS),
        // A reset also lifts a ban.
        1 if situation != Situation::Reset => first.ban = Some(pick(rng, &[2 * SECOND, HOUR])),
        2 if has_costs => first.counting = Counting::Failures,
        3 if has_costs => first.counting = Counting::Responses,
        4 | 5 => return vec![first, Rule::new(limit(rng))],
        _ => {}
    }
    vec![first]
}

fn changed(rng: &mut SmallRng, rule: &Rule) -> (Limit, bool) {
    let size = pick(rng, &[rule.limit.size.div_ceil(2), 2 * rule.limit.size]);
    let limit = match rule.limit.kind {
        Kind::Bucket(rate) if rng.random_bool(0.5) => Limit {
            kind: Kind::Bucket(pick(rng, &[rate / 2, 2 * rate])),
            ..rule.limit
        },
        _ => Limit { size, ..rule.limit },
    };
    (limit, rng.random_bool(0.7))
}

fn affected(rng: &mut SmallRng, situation: Situation, nodes: usize) -> Vec<usize> {
    // Node 0 is an arbiter, and node 1 its successor.
    let first = pick(rng, &[0, 0, 1, nodes - 1]) % nodes;
    let count = match situation {
        Situation::SlowCluster => nodes,
        Situation::Partition => rng.random_range(1..=nodes / 2),
        _ => 1,
    };
    (first..first + count).map(|node| node % nodes).collect()
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (nodes, situation, affected, during) = (self.nodes, self.situation, &self.affected, &self.during);
        write!(
            f,
            "{nodes} nodes {:?} apart, {situation:?} of {affected:?} at {during:?}",
            self.round_trip
        )?;
        match situation {
            Situation::Scaling => write!(f, " to {} nodes", self.final_nodes)?,
            Situation::Change => write!(f, " to {:?}", self.change)?,
            _ => {}
        }
        for rule in &self.rules {
            write!(f, "; {}", super::run::limits(rule, rule.limit).join(", "))?;
            f.write_str(if rule.limit.kind == Kind::Sliding {
                ", sliding"
            } else {
                ""
            })?;
            f.write_str(if rule.is_shared { ", shared" } else { "" })?;
            if rule.counting != Counting::Requests {
                write!(f, ", {:?}", rule.counting)?;
            }
        }
        Ok(())
    }
}
