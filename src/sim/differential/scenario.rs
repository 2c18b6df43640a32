//! Generates a scenario from a seed: rules, requests, and one situation of the fault table.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use weir_core::SyncMode;

use super::model::{Limit, LimitModel, LimitType, PICK_END, PickTime, ReferenceLimiter, RequestUsage};

pub(super) const MS: Duration = Duration::from_millis(1);
pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const HOUR: Duration = Duration::from_secs(3_600);
/// The time by which the cluster has formed.
pub(super) const CLUSTER_FORMED_AT: Duration = Duration::from_secs(6);
/// The default of `sync.tick`, with its jitter. A node sends its counts within this time.
pub(super) const TICK: Duration = Duration::from_millis(110);
/// The time for which a node keeps denying requests based on the arbiter's last reply. During this time, the node can miss a
/// reset or a limit change.
const ARBITER_REPLY_TTL: Duration = Duration::from_millis(250);
/// The number of denials that trigger a ban.
pub(super) const DENIALS_PER_BAN: usize = 5;
/// The client that uses at most half of its limits.
pub(super) const HONEST_CLIENT: u64 = 99;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Situation {
    Healthy,
    PacketLoss,
    /// The nodes restart gracefully, one at a time.
    Restarts,
    /// Nodes join, or leave gracefully. The cluster may shrink to one node.
    Scaling,
    /// An operator resets the clients with even numbers.
    ClientReset,
    /// The first rule gets another limit, for all clients or for those with even numbers.
    LimitChange,
    Stall,
    Crash,
    /// One node has 5% of a CPU.
    SlowNode,
    /// All nodes have 10% of a CPU.
    SlowCluster,
    Partition,
    /// Many new clients overflow the counter table.
    FullTable,
}

/// An event that coincides with the situation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// This node applies [`Scenario::limit_change`].
    Reload(usize),
    RollingRestart {
        has_new_limit: bool,
        has_snapshots: bool,
    },
    SetMode(SyncMode),
    SetClock {
        node: usize,
        by_ms: i64,
    },
}

/// A row of the fault table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultClass {
    NoFault,
    FaultyNode,
    Partition,
    FullTable,
}

impl Situation {
    const ALL: [Self; 12] = [
        Self::Healthy,
        Self::PacketLoss,
        Self::Restarts,
        Self::Scaling,
        Self::ClientReset,
        Self::LimitChange,
        Self::Stall,
        Self::Crash,
        Self::SlowNode,
        Self::SlowCluster,
        Self::Partition,
        Self::FullTable,
    ];

    pub(super) fn from_seed(seed: u64) -> Self {
        Self::ALL[usize::try_from(seed).unwrap() % Self::ALL.len()]
    }

    pub(super) fn fault_class(self) -> FaultClass {
        match self {
            Self::Stall | Self::Crash | Self::SlowNode | Self::SlowCluster => FaultClass::FaultyNode,
            Self::Partition => FaultClass::Partition,
            Self::FullTable => FaultClass::FullTable,
            _ => FaultClass::NoFault,
        }
    }
}

/// The source of a rule's hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HitSource {
    Requests,
    /// Only responses with status 401 count.
    Failures,
    /// The response states the cost.
    Responses,
}

#[derive(Clone, Debug)]
pub(super) struct Rule {
    pub(super) limit: Limit,
    pub(super) hit_source: HitSource,
    /// Whether the rule counts all clients together.
    pub(super) is_shared_by_clients: bool,
    pub(super) queue_wait: Option<Duration>,
    pub(super) ban_duration: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) at: Duration,
    /// The node that receives the request. If it is not serving, another does.
    pub(super) node: usize,
    pub(super) client: u64,
    pub(super) hits: u32,
    /// The time from admission to the response. `cost` is the cost that the response implies.
    pub(super) duration: Duration,
    pub(super) response_cost: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) mode: SyncMode,
    pub(super) situation: Situation,
    pub(super) situation_interval: Range<Duration>,
    /// The initial number of nodes. [`Situation::Scaling`] changes it to `final_node_count`.
    pub(super) initial_node_count: usize,
    pub(super) final_node_count: usize,
    pub(super) round_trip: Duration,
    /// The faulty nodes, or one side of the partition.
    pub(super) affected_nodes: Vec<usize>,
    /// The rules. A shared rule, if any, comes last.
    pub(super) rules: Vec<Rule>,
    /// The limit after [`Situation::LimitChange`], and whether it is for all clients.
    pub(super) limit_change: (Limit, bool),
    pub(super) events: Vec<(Duration, Event)>,
    /// The interval in which events changed the limit, and the time that clock steps may have added to a refill. Both are known
    /// only after the run.
    pub(super) change_interval: Option<Range<Duration>>,
    pub(super) clock_error: Duration,
    /// The requests, in order of arrival.
    pub(super) arrivals: Vec<Arrival>,
}

impl Arrival {
    /// Returns the request's usage under `rule` on a single node that admits it at `at`.
    pub(super) fn usage(&self, rule: &Rule, at: Duration) -> RequestUsage {
        let hold = self.hits.into();
        RequestUsage {
            sent_at: at,
            decided_at: at,
            counted_at: if rule.hit_source == HitSource::Requests {
                at
            } else {
                at + self.duration
            },
            ended_at: at + self.duration,
            replicated_at: at + self.duration,
            provisional_hits: hold,
            cost: if rule.hit_source == HitSource::Requests {
                hold
            } else {
                self.response_cost
            },
        }
    }
}

impl Scenario {
    pub(super) fn generate(seed: u64) -> Self {
        let (rng, situation) = (&mut SmallRng::seed_from_u64(seed), Situation::from_seed(seed));
        let mut scenario = Self::without_requests(seed, situation, rng);
        scenario.add_clients(rng);
        if situation == Situation::FullTable {
            scenario.add_one_off_clients(rng, 400);
        } else if rng.random_bool(0.3) {
            scenario.add_shared_rule(rng);
        }
        scenario
    }

    pub(super) fn without_requests(seed: u64, situation: Situation, rng: &mut SmallRng) -> Self {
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
            Situation::LimitChange => pick(rng, &[0, 20, 400]),
            _ => 0,
        };
        let from = CLUSTER_FORMED_AT + rng.random_range(1_000..2_000) * MS;
        let rules = random_client_rules(rng, situation);
        Self {
            seed,
            mode: SyncMode::Gossip,
            situation,
            situation_interval: from..from + lasts * MS,
            initial_node_count: nodes,
            final_node_count: match nodes {
                _ if situation != Situation::Scaling => nodes,
                1 | 16 => nodes + 1,
                17 => 16,
                _ => pick(rng, &[1, nodes - 1, nodes + 1, nodes + 2]),
            },
            round_trip: pick(rng, &[1, 1, 1, 4, 10, 40]) * MS,
            affected_nodes: pick_affected_nodes(rng, situation, nodes),
            limit_change: random_limit_change(rng, &rules[0]),
            rules,
            events: Vec::new(),
            change_interval: None,
            clock_error: Duration::ZERO,
            arrivals: Vec::new(),
        }
    }

    /// Returns the time that a count, a ban or a reset needs to reach all nodes. With loss, this includes some rounds of
    /// repair.
    pub(super) fn replication_delay(&self) -> Duration {
        let rounds = if self.situation == Situation::PacketLoss {
            4
        } else {
            1
        };
        rounds * (TICK + self.round_trip)
    }

    /// Returns the default of `bounded.wait`.
    pub(super) fn allowance_wait(&self) -> Duration {
        match self.mode {
            SyncMode::Bounded => 20 * MS + 4 * self.round_trip,
            _ => Duration::ZERO,
        }
    }

    /// Returns the model of rule `index` for `client`.
    pub(super) fn limit_model(&self, index: usize, client: u64) -> LimitModel {
        let (rule, is_even) = (&self.rules[index], client.is_multiple_of(2));
        let during = self.change_interval.as_ref().unwrap_or(&self.situation_interval);
        let during = during.start..during.end + ARBITER_REPLY_TTL + self.round_trip;
        let has_change = self.situation == Situation::LimitChange || self.change_interval.is_some();
        let is_changed = has_change && index == 0 && (self.limit_change.1 || is_even);
        let is_reset = self.situation == Situation::ClientReset && is_even && !rule.is_shared_by_clients;
        // With a queue, the limiter may admit an extra 50 ms worth of refill to catch up.
        let catch_up = rule.queue_wait.map_or(MS, |_| 50 * MS);
        LimitModel {
            limit: rule.limit,
            limit_change: is_changed.then(|| (during.clone(), self.limit_change.0)),
            reset_interval: is_reset.then_some(during),
            replication_delay: self.replication_delay(),
            refill_slack: self.round_trip + catch_up + self.clock_error,
        }
    }

    pub(super) fn per_client_rules(&self) -> impl Iterator<Item = (usize, &Rule)> {
        self.rules
            .iter()
            .enumerate()
            .filter(|(_, rule)| !rule.is_shared_by_clients)
    }

    pub(super) fn reference_limiter(
        &self,
        client: u64,
        wait: Duration,
        moment: PickTime,
    ) -> ReferenceLimiter {
        let models = self
            .per_client_rules()
            .map(|(index, _)| self.limit_model(index, client));
        ReferenceLimiter::new(models.map(|model| model.on_one_node(moment)), wait)
    }

    pub(super) fn add_clients(&mut self, rng: &mut SmallRng) {
        let size = self.rules.iter().map(|rule| rule.limit.size).min().unwrap();
        let hit_source = self.rules[0].hit_source;
        let hits_max = match hit_source {
            HitSource::Failures => 1,
            _ => pick(rng, &[1, 1, 1, 2, 5]).min(u32::try_from(size / 2).unwrap()),
        };
        // Nodes without requests notice a fault late.
        let mut nodes = Vec::from_iter(0..self.initial_node_count.max(self.final_node_count));
        nodes.shuffle(rng);
        nodes.truncate(pick(rng, &[2, 20, 20, 20]));
        let mut clients = 0..;
        let mut client = |rng: &mut SmallRng, lasts: &[u32]| Client {
            id: clients.next().unwrap(),
            target_nodes: nodes.clone(),
            hits_per_request: pick(rng, &[1, hits_max])..hits_max + 1,
            duration: pick(rng, lasts) * MS,
            response_cost_halves: match hit_source {
                HitSource::Responses => pick(rng, &[0, 1, 2, 4]),
                _ => 2,
            },
        };
        let (Range { start, end }, size) = (self.situation_interval.clone(), usize::try_from(size).unwrap());
        let every = |period: Duration| {
            let times = (0..).map(move |step| CLUSTER_FORMED_AT + step * period);
            times.take_while(move |at| *at < end + 4 * SECOND)
        };
        let long: &[u32] = if hit_source == HitSource::Failures {
            &[50]
        } else {
            &[50, 800, 2_500]
        };

        let (heavy, (period, volley)) = (
            client(rng, &long[..long.len().min(2)]),
            pick(rng, &[(37, 1), (530, 14)]),
        );
        for at in every(period * MS) {
            self.arrivals.extend(heavy.burst(rng, at, volley));
        }
        // A steady client sends only what fits its limits.
        let steady = client(rng, long);
        let mut one_node = self.reference_limiter(steady.id, Duration::ZERO, PICK_END);
        for at in every(pick(rng, &[110, 290]) * MS) {
            let request = steady.burst(rng, at, 1)[0];
            let admitted = one_node.admit(at, |index, at| request.usage(&self.rules[index], at));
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
            self.arrivals.extend(burst.burst(rng, at, requests));
        }
        // These clients use part of their limit before the event, on one node or on all nodes, and return later.
        for first_nodes in [vec![self.affected_nodes[0]], nodes.clone()] {
            let returning = client(rng, long);
            let at = start - rng.random_range(0..600) * MS;
            let requests = pick(rng, &[size / 2, size]) / hits_max as usize;
            let first = Client {
                target_nodes: first_nodes,
                ..returning.clone()
            };
            self.arrivals.extend(first.burst(rng, at, requests));
            for base in [start, end + 3 * SECOND] {
                let (at, requests) = (base + rng.random_range(0..700) * MS, pick(rng, &[size / 2, size]));
                self.arrivals.extend(returning.burst(rng, at, requests));
            }
        }
        if hit_source == HitSource::Failures {
            // A browser's parallel requests succeed.
            let valid = Client {
                response_cost_halves: 0,
                ..client(rng, &[50])
            };
            for at in every(1_700 * MS) {
                self.arrivals.extend(valid.burst(rng, at, size + 3));
            }
        }
        self.arrivals.sort_by_key(|arrival| arrival.at);
    }

    /// Adds a client that sends half of what both the old and the new limit allow. It returns after all events, as do the others.
    pub(super) fn add_honest_client(&mut self, rng: &mut SmallRng) {
        let end = self.situation_interval.end;
        let client = Client {
            id: HONEST_CLIENT,
            target_nodes: (0..self.initial_node_count).collect(),
            hits_per_request: 1..2,
            duration: 50 * MS,
            response_cost_halves: 2,
        };
        let limits = self
            .rules
            .iter()
            .map(|rule| rule.limit)
            .chain([self.limit_change.0]);
        let models = limits.map(|limit| {
            LimitModel {
                limit,
                ..self.limit_model(0, client.id)
            }
            .on_one_node(PICK_END)
        });
        let mut one_node = ReferenceLimiter::new(models, Duration::ZERO);
        let mut at = CLUSTER_FORMED_AT;
        while at < end + 10 * SECOND {
            let request = client.burst(rng, at, 1)[0];
            if (0..2).all(|_| {
                one_node
                    .admit(at, |_, at| request.usage(&self.rules[0], at))
                    .is_some()
            }) {
                self.arrivals.push(request);
            }
            at += pick(rng, &[110, 290, 900]) * MS;
        }
        for id in 0..9 {
            self.arrivals
                .extend(Client { id, ..client.clone() }.burst(rng, end + 10 * SECOND, 6));
        }
        self.arrivals.sort_by_key(|arrival| arrival.at);
    }

    /// Returns the interval in which nodes decide alone, or lack the counts of that time.
    pub(super) fn local_mode_interval(&self) -> Option<Range<Duration>> {
        let time_of = |mode| {
            Some(
                self.events
                    .iter()
                    .find(|(_, event)| *event == Event::SetMode(mode))?
                    .0,
            )
        };
        Some(
            time_of(SyncMode::Local)?
                ..time_of(SyncMode::Gossip)? + ARBITER_REPLY_TTL + self.replication_delay(),
        )
    }

    /// Adds this many `clients` with one request each.
    pub(super) fn add_one_off_clients(&mut self, rng: &mut SmallRng, clients: u32) {
        let Range { start, end } = self.situation_interval;
        self.arrivals.extend((0..clients).map(|index| Arrival {
            at: start + (end - start) * index / clients,
            node: rng.random_range(0..self.initial_node_count),
            client: 100 + u64::from(index),
            hits: 1,
            duration: MS,
            response_cost: 1,
        }));
        self.arrivals.sort_by_key(|arrival| arrival.at);
    }

    /// Adds a rule that counts all clients together. Its limit is twice their peak combined usage on a single node.
    fn add_shared_rule(&mut self, rng: &mut SmallRng) {
        let mut admitted = Vec::new();
        for client in 0..=self.arrivals.iter().map(|arrival| arrival.client).max().unwrap() {
            let mut one_node =
                self.reference_limiter(client, self.rules[0].queue_wait.unwrap_or_default(), PICK_END);
            for request in self.arrivals.iter().filter(|arrival| arrival.client == client) {
                let at = one_node.admit(request.at, |index, at| request.usage(&self.rules[index], at));
                admitted
                    .extend(at.map(|at| (at..at + request.duration.max(SECOND), u64::from(request.hits))));
            }
        }
        let within = |at| admitted.iter().filter(move |(span, _)| span.contains(at));
        let peaks = admitted
            .iter()
            .map(|(span, _)| within(&span.start).map(|(_, hits)| hits).sum());
        let size = 2 * peaks.max().unwrap_or(1_u64);
        let kind = pick(
            rng,
            &[LimitType::Fixed, LimitType::Bucket(size), LimitType::Concurrency],
        );
        self.rules.push(Rule {
            is_shared_by_clients: true,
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
    target_nodes: Vec<usize>,
    hits_per_request: Range<u32>,
    duration: Duration,
    /// The cost of a response, in halves of the request's hits.
    response_cost_halves: u64,
}

impl Client {
    /// Returns a burst of `requests` arrivals, which are simultaneous or within a few milliseconds of each other.
    fn burst(&self, rng: &mut SmallRng, at: Duration, requests: usize) -> Vec<Arrival> {
        let spread = pick(rng, &[0, 1, 10]) * MS;
        let request = |_| {
            let hits = rng.random_range(self.hits_per_request.clone());
            Arrival {
                at: at + spread.mul_f64(rng.random()),
                node: pick(rng, &self.target_nodes),
                client: self.id,
                hits,
                duration: self.duration,
                response_cost: u64::from(hits) * self.response_cost_halves / 2,
            }
        };
        (0..requests).map(request).collect()
    }
}

impl Rule {
    pub(super) fn new(limit: Limit) -> Self {
        Self {
            limit,
            hit_source: HitSource::Requests,
            is_shared_by_clients: false,
            queue_wait: None,
            ban_duration: None,
        }
    }
}

pub(super) fn pick<T: Copy>(rng: &mut SmallRng, values: &[T]) -> T {
    *values.choose(rng).unwrap()
}

fn random_limit(rng: &mut SmallRng) -> Limit {
    let (kind, period) = match rng.random_range(0..8) {
        0 | 1 => (LimitType::Fixed, pick(rng, &[SECOND, 2 * SECOND, HOUR])),
        2 => (LimitType::Sliding, pick(rng, &[SECOND, 2 * SECOND])),
        3 => (LimitType::Bucket(10), HOUR),
        4 | 5 => (LimitType::Bucket(pick(rng, &[2, 6, 20])), SECOND),
        _ => (LimitType::Concurrency, SECOND),
    };
    let size = pick(rng, &[3, 5, 12, 12, 20, 40]);
    Limit { kind, size, period }
}

fn random_client_rules(rng: &mut SmallRng, situation: Situation) -> Vec<Rule> {
    let mut first = Rule::new(random_limit(rng));
    let has_costs = first.limit.kind != LimitType::Concurrency;
    match rng.random_range(0..8) {
        0 => first.queue_wait = Some(pick(rng, &[300, 1_500]) * MS),
        // A reset also lifts a ban.
        1 if situation != Situation::ClientReset => first.ban_duration = Some(pick(rng, &[2 * SECOND, HOUR])),
        2 if has_costs => first.hit_source = HitSource::Failures,
        3 if has_costs => first.hit_source = HitSource::Responses,
        4 | 5 => return vec![first, Rule::new(random_limit(rng))],
        _ => {}
    }
    vec![first]
}

fn random_limit_change(rng: &mut SmallRng, rule: &Rule) -> (Limit, bool) {
    let size = pick(rng, &[rule.limit.size.div_ceil(2), 2 * rule.limit.size]);
    let limit = match rule.limit.kind {
        LimitType::Bucket(rate) if rng.random_bool(0.5) => Limit {
            kind: LimitType::Bucket(pick(rng, &[rate / 2, 2 * rate])),
            ..rule.limit
        },
        _ => Limit { size, ..rule.limit },
    };
    (limit, rng.random_bool(0.7))
}

fn pick_affected_nodes(rng: &mut SmallRng, situation: Situation, nodes: usize) -> Vec<usize> {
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
        let (nodes, situation, affected, during) = (
            self.initial_node_count,
            self.situation,
            &self.affected_nodes,
            &self.situation_interval,
        );
        write!(
            f,
            "{nodes} nodes {:?} apart, {situation:?} of {affected:?} at {during:?}",
            self.round_trip
        )?;
        match situation {
            Situation::Scaling => write!(f, " to {} nodes", self.final_node_count)?,
            Situation::LimitChange => write!(f, " to {:?}", self.limit_change)?,
            _ => {}
        }
        if !self.events.is_empty() {
            write!(
                f,
                ", {:?} to {:?} in {:?}",
                self.events, self.limit_change.0, self.change_interval
            )?;
        }
        for rule in &self.rules {
            write!(f, "; {}", super::run::format_limits(rule, rule.limit).join(", "))?;
            f.write_str(if rule.limit.kind == LimitType::Sliding {
                ", sliding"
            } else {
                ""
            })?;
            f.write_str(if rule.is_shared_by_clients { ", shared" } else { "" })?;
            if rule.hit_source != HitSource::Requests {
                write!(f, ", {:?}", rule.hit_source)?;
            }
        }
        Ok(())
    }
}
