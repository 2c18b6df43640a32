//! Runs a scenario on a simulated cluster, and records the reply to every request.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use weir_core::clients::{ClientId, OverrideKind, family_id};
use weir_core::decide::{Charge, WaitLimits};
use weir_core::gossip::LinkState;
use weir_core::lease::{LeaseIncident, lease_incidents};
use weir_core::{Algorithm, CountBy, Hits, KeyHash, SyncMode};

use super::model::{Limit, LimitType};
use super::scenario::{
    Arrival, CLUSTER_FORMED_AT, DENIALS_PER_BAN, Event, FaultClass, HOUR, HitSource, MS, Rule, SECOND,
    Scenario, Situation, TICK,
};
use crate::cluster::cpu::{Cpu, FAILURE_TIMEOUT};
use crate::cluster::fault::Fault;
use crate::cluster::network::LinkConfig;
use crate::cluster::node::DEFAULT_WALL_CLOCK_ORIGIN;
use crate::requests::request::{Request, UpstreamExchange};
use crate::world::config::{BoundedWorldConfig, WorldConfig};
use crate::world::state::World;

/// The CPU time per byte of a datagram.
const CPU_TIME_PER_BYTE: Duration = Duration::from_nanos(30);
/// The possible CPU times per byte on a slow node, in nanoseconds. Expensive messages simulate the load of many other clients.
const SLOW_NANOS_PER_BYTE: [u64; 3] = [300, 3_000, 10_000];
/// The minimum and maximum time that membership takes to spread a change.
const DETECTION_DELAY: (Duration, Duration) = (Duration::ZERO, Duration::from_millis(300));
/// After a stall, the proxy waits at most this long for its node to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(4);
/// The minimum time from a node's start until it is ready.
const READINESS_DELAY: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyKind {
    Admitted,
    /// Denied by the rule with this index.
    Denied(usize),
    Banned,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Reply {
    pub(super) request: Arrival,
    pub(super) at: Duration,
    pub(super) kind: ReplyKind,
}

pub(super) struct RunResult {
    /// The replies in the order of their decisions.
    pub(super) replies: Vec<Reply>,
    /// The requests that were waiting on a node when it crashed, as if it had denied them then.
    pub(super) abandoned: Vec<Reply>,
    /// The findings that `weir status` shows at the end, or before a restart.
    pub(super) finding_codes: BTreeSet<&'static str>,
    /// The intervals in which a node changed its arbiters, since the cluster formed.
    pub(super) arbiter_changes: Vec<Range<Duration>>,
    /// The interval in which the nodes applied the new limit because of events.
    pub(super) change_interval: Option<Range<Duration>>,
    /// When the last restarted node began to serve.
    pub(super) rollout_end: Duration,
    pub(super) datagram_count: u64,
}

enum Step {
    Request(usize),
    StartSituation,
    Event(Event),
    ChangeLimit(usize),
    UpdateMembership,
    AdvanceRollout,
}

/// A step of a restart or of scaling. Each waits for the previous one.
#[derive(Clone, Copy)]
enum RolloutStep {
    Drain(usize),
    Leave(usize),
    Start(usize),
    StartServing(usize),
}

pub(super) struct Runner<'s> {
    scenario: &'s Scenario,
    pub(super) world: World,
    steps: BTreeMap<(Duration, usize), Step>,
    last_step_id: usize,
    requests: Vec<Arrival>,
    /// The nodes that get requests.
    serving_nodes: Vec<usize>,
    rollout_steps: VecDeque<RolloutStep>,
    rollout_end: Duration,
    arbiter_changes: Vec<Range<Duration>>,
    change_interval: Option<Range<Duration>>,
    findings: BTreeSet<&'static str>,
    /// The settings of the rolling restart.
    has_new_limit: bool,
    has_snapshots: bool,
    /// The key whose decisions and lease messages are printed.
    traced_key: Option<String>,
}

pub(super) fn simulate(scenario: &Scenario) -> RunResult {
    let mut runner = Runner::new(scenario);
    runner.run_steps(Duration::MAX);
    runner.finish()
}

fn restart_steps(node: usize) -> [RolloutStep; 4] {
    [
        RolloutStep::Drain,
        RolloutStep::Leave,
        RolloutStep::Start,
        RolloutStep::StartServing,
    ]
    .map(|step| step(node))
}

pub(super) fn client_key(client: u64) -> KeyHash {
    KeyHash((u128::from(client) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

/// Returns the limits of `rule` in configuration syntax, with the given main limit.
pub(super) fn format_limits(rule: &Rule, Limit { kind, size, period }: Limit) -> Vec<String> {
    let seconds = period.as_secs();
    let limit = match kind {
        LimitType::Fixed | LimitType::Sliding => format!("{size}/{seconds}s"),
        LimitType::Bucket(rate) => format!("{rate}/{seconds}s burst {size}"),
        LimitType::Concurrency => format!("{size} concurrent"),
    };
    let queue = rule
        .queue_wait
        .map(|wait| format!("queue 1000 for {}ms", wait.as_millis()));
    let ban = rule
        .ban_duration
        .map(|lasts| format!("ban {}s after {DENIALS_PER_BAN}/hour", lasts.as_secs()));
    [Some(limit), queue, ban].into_iter().flatten().collect()
}

/// Builds the rules of `scenario`, using `first` as the limit of the first rule.
fn build_rules(scenario: &Scenario, first: Limit) -> Vec<weir_core::Rule> {
    let rule = |(index, text): (usize, &Rule)| {
        let limits = format_limits(text, if index == 0 { first } else { text.limit });
        // IDs are hashes of names.
        let name = format!("r{}-{index}", scenario.seed);
        let mut rule = weir_core::Rule::new(name, limits.iter().map(|limit| limit.parse().unwrap()));
        if text.is_shared_by_clients {
            rule.count_by = CountBy::All;
        }
        if text.limit.kind == LimitType::Sliding {
            rule.options.algorithm = Algorithm::Sliding;
        }
        match text.hit_source {
            HitSource::Requests => {}
            HitSource::Failures => rule.options.hits.statuses = vec!["401".parse().unwrap()],
            HitSource::Responses => rule.options.hits.response_header = Some("x-cost".parse().unwrap()),
        }
        rule
    };
    scenario.rules.iter().enumerate().map(rule).collect()
}

fn build_cpu(scenario: &Scenario, node: usize) -> Cpu {
    let (mut cpu, during, variant) = (
        Cpu::default(),
        scenario.situation_interval.clone(),
        scenario.seed / 12,
    );
    cpu.time_per_byte = CPU_TIME_PER_BYTE;
    cpu.throttled_time_per_byte = Duration::from_nanos(SLOW_NANOS_PER_BYTE[(variant % 3) as usize]);
    match scenario.situation {
        _ if !scenario.affected_nodes.contains(&node) => {}
        Situation::Stall => (cpu.stall_interval, cpu.runs_timers_before_socket) = (during, variant % 2 == 1),
        Situation::SlowNode => (cpu.throttle_interval, cpu.quota) = (during, 5 * MS),
        Situation::SlowCluster => {
            let phase = u32::try_from(node * 37 % 100).unwrap() * MS;
            (cpu.throttle_interval, cpu.quota) = (during.start + phase..during.end, 10 * MS);
        }
        _ => {}
    }
    cpu
}

impl<'s> Runner<'s> {
    pub(super) fn new(scenario: &'s Scenario) -> Self {
        let traced_key = std::env::var("WEIR_SCENARIO_CLIENT").ok();
        let is_lossy = scenario.situation == Situation::PacketLoss;
        let config = WorldConfig {
            link: LinkConfig {
                delay: scenario.round_trip / 2,
                jitter: scenario.round_trip / 50,
                loss: if is_lossy { 0.05 } else { 0.0 },
                duplication: if is_lossy { 0.05 } else { 0.0 },
            },
            starts_at: DEFAULT_WALL_CLOCK_ORIGIN.plus(match scenario.mode {
                // The nodes take their shares at midnight, before the first request.
                SyncMode::Bounded => 12 * HOUR - CLUSTER_FORMED_AT / 2,
                // Clock steps stay within the hour.
                _ => HOUR / 2 * u32::from(!scenario.events.is_empty()),
            }),
            bounded: (scenario.mode == SyncMode::Bounded).then(BoundedWorldConfig::default),
            judge: false,
            trace: traced_key.is_some(),
            detection: DETECTION_DELAY,
            max_keys: match scenario.situation {
                Situation::FullTable => 256,
                _ => u32::try_from(4 * scenario.arrivals.len()).unwrap(),
            },
            ..WorldConfig::quiet(
                scenario.initial_node_count,
                build_rules(scenario, scenario.rules[0].limit),
                scenario.mode,
            )
        };
        let mut world = World::new(config, scenario.seed);
        world.set_confirmation_patience(WaitLimits::CAP);
        for (index, node) in world.nodes.iter_mut().enumerate() {
            node.cpu = Some(build_cpu(scenario, index));
        }
        let mut runner = Self {
            scenario,
            world,
            steps: BTreeMap::new(),
            last_step_id: 0,
            requests: scenario.arrivals.clone(),
            serving_nodes: (0..scenario.initial_node_count).collect(),
            rollout_steps: VecDeque::new(),
            rollout_end: Duration::ZERO,
            arbiter_changes: Vec::new(),
            change_interval: None,
            findings: BTreeSet::new(),
            has_new_limit: false,
            has_snapshots: false,
            traced_key: traced_key.map(|client| format!("{:x?}", client_key(client.parse().unwrap()))),
        };
        runner.schedule(scenario.situation_interval.start, Step::StartSituation);
        for (at, event) in &scenario.events {
            runner.schedule(*at, Step::Event(*event));
        }
        for (id, arrival) in scenario.arrivals.iter().enumerate() {
            runner.schedule(arrival.at, Step::Request(id));
        }
        runner
    }

    /// Runs the steps that are scheduled up to `end`.
    pub(super) fn run_steps(&mut self, end: Duration) {
        while let Some(entry) = self.steps.first_entry().filter(|entry| entry.key().0 <= end) {
            let ((at, _), step) = entry.remove_entry();
            self.run_until(at);
            match step {
                Step::Request(id) => self.send_request(id),
                Step::StartSituation => self.start_situation(),
                Step::Event(event) => self.apply_event(event),
                Step::ChangeLimit(node) => self.change_limit(node),
                Step::UpdateMembership => self.world.schedule_membership_detection(),
                Step::AdvanceRollout => self.run_rollout_steps(),
            }
        }
    }

    fn finish(mut self) -> RunResult {
        let deadline = self.world.now() + 30 * SECOND;
        while self.world.waiting() > 0 {
            let seed = self.scenario.seed;
            assert!(
                self.world.now() < deadline,
                "seed {seed}: a request is never decided"
            );
            self.run_until(self.world.now() + TICK);
        }
        if self.scenario.mode == SyncMode::Bounded {
            // Nodes audit their denials after a delay.
            self.run_until(self.world.now() + 3 * SECOND);
        }
        self.record_findings();
        let replies = self.world.waits.decisions.iter().map(|(id, at, decision)| Reply {
            request: self.with_actual_duration(self.requests[*id], *at),
            at: *at,
            kind: match decision.denier() {
                None => ReplyKind::Admitted,
                Some(state) if state.is_ban() => ReplyKind::Banned,
                Some(state) => ReplyKind::Denied(state.rule),
            },
        });
        let decided = BTreeSet::from_iter(self.world.waits.decisions.iter().map(|(id, ..)| *id));
        let abandoned = (0..self.requests.len())
            .filter(|id| !decided.contains(id))
            .map(|id| Reply {
                request: self.requests[id],
                at: self.scenario.situation_interval.start,
                kind: ReplyKind::Denied(0),
            });
        RunResult {
            abandoned: abandoned.collect(),
            replies: replies.collect(),
            finding_codes: self.findings,
            change_interval: self.change_interval,
            arbiter_changes: self.arbiter_changes,
            rollout_end: self.rollout_end,
            datagram_count: self.world.datagrams_sent(),
        }
    }

    /// Extends a request that is decided at `at` until its node has the CPU to send the response.
    fn with_actual_duration(&self, mut request: Arrival, at: Duration) -> Arrival {
        if matches!(
            self.scenario.situation,
            Situation::SlowNode | Situation::SlowCluster
        ) {
            request.duration =
                build_cpu(self.scenario, request.node).next_run_time(at + request.duration) - at;
        }
        request
    }

    fn record_findings(&mut self) {
        let findings = &mut self.findings;
        // Membership reports a peer that has died without leaving.
        findings.extend((self.world.faults.crashes > 0).then_some("node-silent"));
        for node in self.world.nodes.iter().filter(|node| node.is_alive) {
            let (now, counters) = (node.now(self.world.now()), node.limiter.counters());
            let health = node.replication.lease_health(now);
            findings.extend(lease_incidents(&health, counters, now.wall).iter().map(
                |incident| match incident {
                    LeaseIncident::Timeout => "burst-protection-timeouts",
                    LeaseIncident::NodeStalled => "burst-protection-stalled",
                    LeaseIncident::NodeLagged => "burst-protection-lagging",
                    LeaseIncident::ArbiterTakeover(_) => "burst-protection-takeover",
                },
            ));
            let is_unreachable = health
                .links
                .iter()
                .any(|link| link.state == LinkState::Unreachable);
            findings.extend(is_unreachable.then_some("burst-protection-unreachable"));
            findings.extend((counters.losses().lost_counters() > 0).then_some("table-full"));
            findings.extend((counters.bucket_levels_dropped() > 0).then_some("buckets-dropped"));
            let reduced = node.limiter.rules_with_lost_allowance(now.wall);
            findings.extend((!reduced.is_empty()).then_some("allowance-lost"));
        }
    }

    fn run_until(&mut self, at: Duration) {
        loop {
            let (from, before) = (self.world.now(), self.count_arbiter_changes());
            self.world.run_until(at.min(from + TICK)).unwrap();
            if from >= CLUSTER_FORMED_AT && self.count_arbiter_changes() != before {
                self.arbiter_changes.push(from..self.world.now());
            }
            if self.world.now() >= at {
                break;
            }
        }
        let Some(key) = &self.traced_key else { return };
        for entry in self
            .world
            .take_trace()
            .filter(|entry| entry.contains(key) || entry.contains("] fault "))
        {
            let lines = entry.lines().enumerate();
            let lines = lines.filter(|(at, line)| *at == 0 || line.contains(key));
            println!(
                "{}",
                String::from_iter(lines.map(|(_, line)| line.replace(key, "")))
            );
        }
    }

    fn schedule(&mut self, at: Duration, step: Step) {
        self.last_step_id += 1;
        self.steps.insert((at, self.last_step_id), step);
    }

    fn count_arbiter_changes(&self) -> u64 {
        self.world
            .nodes
            .iter()
            .map(|node| node.replication.arbiter_change_count())
            .sum()
    }

    fn start_situation(&mut self) {
        use RolloutStep::{Drain, Leave, Start, StartServing};
        let (scenario, during) = (self.scenario, self.scenario.situation_interval.clone());
        let (nodes, first) = (scenario.initial_node_count, scenario.affected_nodes[0]);
        match scenario.situation {
            Situation::Restarts => {
                self.rollout_steps
                    .extend((0..nodes.min(3)).flat_map(restart_steps));
            }
            Situation::Scaling => {
                let leaving = (first..).take(nodes.saturating_sub(scenario.final_node_count));
                let (leaving, joining) = (leaving.map(|node| node % nodes), nodes..scenario.final_node_count);
                self.rollout_steps
                    .extend(leaving.clone().map(Drain).chain(leaving.map(Leave)));
                self.rollout_steps
                    .extend(joining.clone().map(Start).chain(joining.map(StartServing)));
            }
            Situation::ClientReset => {
                let (node, wall) = (
                    &self.world.nodes[first],
                    self.world.nodes[first].now(during.start).wall,
                );
                for (index, _) in scenario.per_client_rules() {
                    for client in self.even_numbered_clients() {
                        node.limiter.reset(index, client_key(client), wall).unwrap();
                    }
                }
                self.world.wake_gossip(first, &[]).unwrap();
            }
            Situation::LimitChange => {
                for node in 0..nodes {
                    self.schedule(
                        [during.start, during.end][(node + first) % 2],
                        Step::ChangeLimit(node),
                    );
                }
            }
            Situation::Stall if during.start + FAILURE_TIMEOUT < during.end => {
                self.schedule(during.start + FAILURE_TIMEOUT, Step::UpdateMembership);
                self.schedule(during.end, Step::UpdateMembership);
            }
            Situation::Crash => {
                self.serving_nodes.retain(|node| *node != first);
                self.inject_silent_fault(&Fault::Crash { node: first });
            }
            Situation::Partition => self.inject_silent_fault(&Fault::Partition {
                side: scenario.affected_nodes.clone(),
                one_way: false,
                lasts: during.end - during.start,
            }),
            _ => {}
        }
        self.run_rollout_steps();
    }

    fn apply_event(&mut self, event: Event) {
        let now = self.world.now();
        match event {
            Event::Reload(node) => {
                if let Some(at) = self.world.resumes_at(node) {
                    return self.schedule(at, Step::Event(event));
                }
                self.deploy_new_limit();
                self.change_limit(node);
            }
            Event::RollingRestart {
                has_new_limit,
                has_snapshots,
            } => {
                self.has_new_limit = has_new_limit;
                self.has_snapshots = has_snapshots;
                // The faulty node is last, so that the other restarts coincide with its fault.
                let mut nodes = Vec::from_iter(0..self.scenario.initial_node_count);
                nodes.sort_by_key(|node| self.must_stay(*node));
                self.rollout_steps
                    .extend(nodes.into_iter().flat_map(restart_steps));
                self.run_rollout_steps();
            }
            Event::SetMode(mode) => {
                self.world.configured_mode = mode;
                for node in self.world.alive() {
                    let at = &self.world.nodes[node];
                    at.limiter.set_mode(mode, at.now(now).wall);
                    self.world.wake_gossip(node, &[]).unwrap();
                }
            }
            Event::SetClock { node, by_ms } => self.world.inject(&Fault::SetClock { node, by_ms }),
        }
    }

    /// Gives the new limit to the nodes that start from now on, and records that a node applies it.
    fn deploy_new_limit(&mut self) {
        let now = self.world.now();
        self.world.config.rules = build_rules(self.scenario, self.scenario.limit_change.0);
        // A bounded window keeps its old limit.
        let checker = &mut self.world.limit_checker;
        checker
            .limit_during_change
            .get_or_insert(self.scenario.rules[0].limit.size);
        self.change_interval.get_or_insert(now..now).end = now;
    }

    /// Returns whether `node` cannot restart in an orderly way, because its fault is not over.
    fn must_stay(&self, node: usize) -> bool {
        self.scenario.situation.fault_class() != FaultClass::NoFault
            && self.scenario.affected_nodes.contains(&node)
            && self.world.now() < self.scenario.situation_interval.end + SECOND
    }

    /// Injects a `fault` that membership can detect only because a node stops responding.
    fn inject_silent_fault(&mut self, fault: &Fault) {
        self.world.config.detection = (FAILURE_TIMEOUT, FAILURE_TIMEOUT + DETECTION_DELAY.1);
        self.world.partitions_detected_at = self.world.now() + FAILURE_TIMEOUT;
        self.world.inject(fault);
        self.world.config.detection = DETECTION_DELAY;
    }

    fn even_numbered_clients(&self) -> impl Iterator<Item = u64> + use<> {
        let last = self.requests.iter().map(|request| request.client).max();
        (0..=last.unwrap()).step_by(2)
    }

    fn change_limit(&mut self, node: usize) {
        let ((limit, is_for_all), at) = (self.scenario.limit_change, &self.world.nodes[node]);
        let (rules, wall) = (build_rules(self.scenario, limit), at.now(self.world.now()).wall);
        if is_for_all {
            at.limiter.set_rules(rules, wall);
        } else {
            for client in self.even_numbered_clients() {
                let client = (
                    ClientId::new(family_id(&rules[0]), client_key(client)),
                    String::new(),
                );
                let (limits, until) = (vec![rules[0].windows[0]], wall.plus(600 * SECOND));
                let written =
                    at.limiter
                        .clients()
                        .set_override(OverrideKind::Limits, client, limits, until, wall);
                written.unwrap();
            }
        }
        self.world.wake_gossip(node, &[]).unwrap();
        self.world.poll_woken_waiters().unwrap();
    }

    fn run_rollout_steps(&mut self) {
        while let Some(&operation) = self.rollout_steps.front() {
            let (world, now) = (&self.world, self.world.now());
            match operation {
                RolloutStep::Drain(node) if !self.must_stay(node) => {
                    self.serving_nodes.retain(|serving| *serving != node);
                }
                RolloutStep::Leave(node) if !world.waits.has_requests(node) => {
                    self.record_findings();
                    self.world.inject(&Fault::Leave { node });
                }
                RolloutStep::Start(node) if world.nodes.get(node).is_none_or(|node| !node.is_alive) => {
                    let is_new = node == world.nodes.len();
                    if self.has_new_limit {
                        self.deploy_new_limit();
                    }
                    // A new process cannot know the old limit of the current window.
                    if let Some(limit) = &mut self.world.limit_checker.limit_during_change {
                        *limit = self.scenario.limit_change.0.size.max(*limit);
                    }
                    self.world.inject(&if is_new {
                        Fault::Join
                    } else if self.has_snapshots {
                        Fault::Restore { node }
                    } else {
                        Fault::Restart { node }
                    });
                    self.world.nodes[node].cpu = Some(build_cpu(self.scenario, node));
                }
                RolloutStep::StartServing(node)
                    if now >= world.nodes[node].started_at() + READINESS_DELAY
                        && world.replication(node).is_caught_up() =>
                {
                    self.serving_nodes.push(node);
                    self.rollout_end = now;
                }
                _ => return self.schedule(now + 20 * MS, Step::AdvanceRollout),
            }
            self.rollout_steps.pop_front();
        }
    }

    fn send_request(&mut self, id: usize) {
        let (request, now) = (&mut self.requests[id], self.world.now());
        if !self.serving_nodes.contains(&request.node) {
            request.node = self.serving_nodes[id % self.serving_nodes.len()];
        }
        let arrival = *request;
        if let Some(at) = self.world.resumes_at(arrival.node) {
            return self.schedule(at, Step::Request(id));
        }
        let node = &self.world.nodes[arrival.node];
        let is_behind = !node.limiter.is_in_touch(node.now(now).wall);
        if is_behind && now < arrival.at.max(self.scenario.situation_interval.end) + CATCH_UP_TIMEOUT {
            self.world.wake_gossip(arrival.node, &[]).unwrap();
            return self.schedule(now + 5 * MS, Step::Request(id));
        }
        let charges = self
            .scenario
            .rules
            .iter()
            .enumerate()
            .map(|(index, rule)| Charge {
                rule: index,
                key: client_key(if rule.is_shared_by_clients {
                    u64::MAX
                } else {
                    arrival.client
                }),
                hits: Hits::try_new(arrival.hits).unwrap(),
            });
        let request = Request {
            charges: charges.collect(),
            wait: self.scenario.allowance_wait(),
            stays: Duration::MAX,
        };
        let exchange = UpstreamExchange {
            request_id: Some(id),
            duration: arrival.duration,
            response_cost: arrival.response_cost,
        };
        self.world.start_request(arrival.node, request, exchange).unwrap();
    }
}
