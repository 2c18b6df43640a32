//! Plays a scenario on a number of nodes, and records the answer to every request.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_core::limit::{Charge, CountBy, Hits, KeyHash, SyncMode, WaitLimits, WindowState};

use super::scenario::{Arrival, Fault, MS, Role, SECOND, Scenario};
use crate::cpu::{Cpu, DEAD_AFTER};
use crate::network::Link;
use crate::waits::{Exchange, Request};
use crate::world::{World, WorldConfig};

/// The CPU time per byte of a datagram, in a crowd and otherwise. A crowd is a tenth of the size that overloads real nodes,
/// and each of its messages costs ten times as much.
const PER_BYTE_IN_CROWD: Duration = Duration::from_nanos(300);
const PER_BYTE: Duration = Duration::from_nanos(30);
/// As in `weir_io::admission`.
const IN_TOUCH_MAX: Duration = Duration::from_secs(4);
/// The polite client gives up rather than wait for longer.
const RETRY_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) request: Arrival,
    pub(super) at: Duration,
    pub(super) states: Vec<WindowState>,
    pub(super) denier: Option<WindowState>,
    /// The client had waited for the `Retry-After` of its previous request.
    pub(super) is_retry: bool,
}

pub(super) struct Run {
    /// In the order of the decisions.
    pub(super) answers: Vec<Answer>,
    /// `weir status` on some node has reported that limits may have been exceeded.
    pub(super) is_reported: bool,
    /// When a node changed its arbiters or its rules.
    pub(super) changes: Vec<Duration>,
    /// When the full socket of a node dropped datagrams.
    pub(super) drops: Vec<Duration>,
}

enum Step {
    Request(usize),
    ChangeRules(usize),
    Membership,
    Inject(crate::Fault),
}

struct Player<'s> {
    scenario: &'s Scenario,
    world: World,
    agenda: BTreeMap<(Duration, usize), Step>,
    serial: usize,
    /// Each with whether it is a retry.
    requests: Vec<(Arrival, bool)>,
    answers: Vec<Answer>,
    ends_at: Duration,
    handovers: u64,
    changes: Vec<Duration>,
    drops: Vec<Duration>,
}

impl Answer {
    pub(super) fn is_admitted(&self) -> bool {
        self.denier.is_none()
    }
}

impl Run {
    pub(super) fn admitted(&self) -> usize {
        self.answers.iter().filter(|answer| answer.is_admitted()).count()
    }
}

/// A single node suffers no fault other than a change of the rules.
pub(super) fn play(scenario: &Scenario, nodes: usize) -> Run {
    let traced = std::env::var("WEIR_SCENARIO_CLIENT").ok().filter(|_| nodes > 1);
    let traced = traced.map(|client| format!("{:x?}", key_of(client.parse().unwrap())));
    let mut player = Player {
        scenario,
        world: world(scenario, nodes, traced.is_some()),
        agenda: BTreeMap::new(),
        serial: 0,
        requests: Vec::new(),
        answers: Vec::new(),
        handovers: 0,
        changes: Vec::new(),
        drops: Vec::new(),
        ends_at: scenario.arrivals.iter().map(|arrival| arrival.at).max().unwrap(),
    };
    for arrival in &scenario.arrivals {
        player.add_request(*arrival, false);
    }
    player.plan_fault();
    while player.answers.len() < player.requests.len() {
        player.advance();
        if let Some(key) = &traced {
            print_trace(&mut player.world, key);
        }
    }
    let is_reported = player.world.nodes.iter().any(|node| {
        let health = node.replication.lease_health(node.now(player.world.now()));
        let timeout = node.limiter.counters().last_lease_timeout();
        timeout.or(health.last_stall()).or(health.last_lag()).is_some() || node.refusals() != (0, 0)
    });
    Run {
        is_reported,
        answers: player.answers,
        changes: player.changes,
        drops: player.drops,
    }
}

fn key_of(client: u64) -> KeyHash {
    KeyHash((u128::from(client) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

/// Prints the decisions and the lease messages that mention `key`.
fn print_trace(world: &mut World, key: &str) {
    for entry in world.take_trace().filter(|entry| entry.contains(key)) {
        let lines = entry.lines().enumerate();
        let lines = lines.filter(|(at, line)| *at == 0 || line.contains(key));
        println!(
            "{}",
            Vec::from_iter(lines.map(|(_, line)| line.replace(key, ""))).join("")
        );
    }
}

fn world(scenario: &Scenario, nodes: usize, trace: bool) -> World {
    let config = WorldConfig {
        link: Link {
            delay: scenario.round_trip / 2,
            jitter: scenario.round_trip / 50,
            ..Link::default()
        },
        judge: false,
        trace,
        detection: (Duration::ZERO, 300 * MS),
        max_keys: match scenario.fault {
            Fault::FullTable if nodes > 1 => 512,
            _ => 1 << 16,
        },
        ..WorldConfig::quiet(nodes, scenario.rules.clone(), SyncMode::Gossip)
    };
    let mut world = World::new(config, scenario.seed);
    world.set_confirmation_patience(WaitLimits::CAP);
    for &(one, other, round_trip) in &scenario.shorter_links {
        world.network.set_delay(one, other, round_trip / 2);
    }
    for (index, node) in world.nodes.iter_mut().enumerate().filter(|_| nodes > 1) {
        let (cpu, during) = (node.cpu.insert(Cpu::default()), scenario.during.clone());
        (cpu.per_byte, cpu.per_byte_in_throttle) = (PER_BYTE, PER_BYTE_IN_CROWD);
        cpu.runs_timers_first = scenario.fault == Fault::Stall && scenario.seed / 14 % 2 == 1;
        match scenario.fault {
            Fault::Stall if index == scenario.faulty_node => cpu.stall = during,
            Fault::SlowNode if index == scenario.faulty_node || index == 0 && scenario.is_arbiter_slow => {
                (cpu.throttle, cpu.quota) = (during, 5 * MS);
            }
            Fault::SlowCluster => {
                let phase = u32::try_from(index * 37 % 100).unwrap() * MS;
                (cpu.throttle, cpu.quota) = (during.start + phase..during.end, 10 * MS);
            }
            _ => {}
        }
        if index == 0 && !scenario.arbiter_stall.is_empty() {
            cpu.stall = scenario.arbiter_stall.clone();
        }
    }
    world
}

impl Player<'_> {
    fn plan(&mut self, at: Duration, step: Step) {
        self.serial += 1;
        self.agenda.insert((at, self.serial), step);
    }

    fn add_request(&mut self, arrival: Arrival, is_retry: bool) {
        let node = arrival.node % self.world.nodes.len();
        self.plan(arrival.at, Step::Request(self.requests.len()));
        self.requests.push((Arrival { node, ..arrival }, is_retry));
    }

    fn plan_fault(&mut self) {
        let during = self.scenario.during.clone();
        match self.scenario.fault {
            Fault::Rewrite | Fault::LowerRate => {
                for node in 0..self.world.nodes.len() {
                    let at = [during.start, during.end][(node + self.scenario.faulty_node) % 2];
                    self.plan(at, Step::ChangeRules(node));
                }
            }
            Fault::Stall if during.start + DEAD_AFTER < during.end => {
                self.plan(during.start + DEAD_AFTER, Step::Membership);
                self.plan(during.end, Step::Membership);
            }
            _ if self.world.nodes.len() == 1 => {}
            Fault::Join => self.plan(during.start, Step::Inject(crate::Fault::Join)),
            Fault::Leave => {
                let node = self.scenario.faulty_node;
                self.plan(during.start, Step::Inject(crate::Fault::Crash { node }));
            }
            _ => {}
        }
    }

    /// Runs until the next step, for at most a millisecond.
    fn advance(&mut self) {
        let soon = self.world.now() + MS;
        assert!(soon < self.ends_at + 60 * SECOND, "a request is never decided");
        let next = self.agenda.first_entry().filter(|entry| entry.key().0 <= soon);
        let next = next.map(|entry| (entry.key().0, entry.remove()));
        let lost = self.world.faults.lost;
        self.world
            .run_until(next.as_ref().map_or(soon, |(at, _)| *at))
            .unwrap();
        if self.world.faults.lost > lost {
            self.drops.push(self.world.now());
        }
        let handovers = self
            .world
            .nodes
            .iter()
            .map(|node| node.replication.handovers())
            .sum();
        if std::mem::replace(&mut self.handovers, handovers) != handovers {
            self.changes.push(self.world.now());
        }
        match next.map(|(_, step)| step) {
            Some(Step::Request(id)) => self.send(id),
            Some(Step::ChangeRules(node)) => {
                self.changes.push(self.world.now());
                let at = &self.world.nodes[node];
                at.limiter
                    .set_rules(self.scenario.changed_rules(), at.now(self.world.now()).wall);
                self.world.announce(node, &[]).unwrap();
                self.world.serve().unwrap();
            }
            Some(Step::Membership) => self.world.membership_changed(),
            Some(Step::Inject(fault)) => self.world.inject(&fault),
            None => {}
        }
        for (id, at, decision) in std::mem::take(&mut self.world.waits.answers) {
            let (request, is_retry) = self.requests[id];
            let denier = decision.denier().copied();
            if request.role == Role::Polite {
                self.continue_politely(request, at, denier);
            }
            self.answers.push(Answer {
                request,
                at,
                states: decision.windows.to_vec(),
                denier,
                is_retry,
            });
        }
    }

    fn continue_politely(&mut self, last: Arrival, now: Duration, denier: Option<WindowState>) {
        let pause = denier.map_or(15 * MS, |state| Duration::from_secs(state.reset_seconds));
        let (at, node) = (now + pause, last.node + 1);
        if pause <= RETRY_MAX && now < self.ends_at {
            self.add_request(Arrival { at, node, ..last }, denier.is_some());
        }
    }

    fn send(&mut self, id: usize) {
        let (arrival, now) = (self.requests[id].0, self.world.now());
        if let Some(at) = self.world.resumes_at(arrival.node) {
            return self.plan(at, Step::Request(id));
        }
        let rules = self.scenario.rules.iter().enumerate();
        let charges = rules
            .filter(|(_, rule)| arrival.role.is_under(rule))
            .map(|(place, rule)| {
                let client = if rule.count_by == CountBy::All {
                    u64::MAX
                } else {
                    arrival.client
                };
                Charge {
                    rule: place,
                    key: key_of(client),
                    hits: Hits::try_new(arrival.cost).unwrap(),
                }
            });
        let request = Request {
            charges: charges.collect(),
            wait: Duration::ZERO,
            stays: Duration::MAX,
        };
        let node = &self.world.nodes[arrival.node];
        let wall = node.now(now).wall;
        let is_behind =
            !node.limiter.is_in_touch(wall) && node.limiter.relies_on_peers(&request.charges, wall);
        if is_behind && now < arrival.at.max(self.scenario.during.end) + IN_TOUCH_MAX {
            self.world.announce(arrival.node, &[]).unwrap();
            return self.plan(now + MS, Step::Request(id));
        }
        let exchange = Exchange {
            id: Some(id),
            lasts: arrival.lasts,
            fails: arrival.fails,
        };
        self.world.begin(arrival.node, request, exchange).unwrap();
    }
}
