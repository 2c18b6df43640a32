//! Model checks of [`Pool`] and [`PoolLedger`], the code that production runs, on two and three nodes.
//!
//! A message that was sent may arrive at any later time, repeatedly or never. Clients may disconnect while they wait. Time
//! stands still, so a bucket does not refill, and a timeout is the action that suspects the arbiter.

use std::collections::BTreeSet;
use std::time::Duration;

use stateright::{Model, Property};
use weir_rules::{Now, UnixMillis};

use super::ledger::{PoolCluster, PoolLedger};
use super::state::{Pool, PoolSharing, QueueLimit};
use crate::bounded::model::{assert_holds, assert_violates};
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::bucket::balance::PoolShape;
use crate::lease::peers::cluster::Cluster;

const CAPACITY_INVARIANT: &str = "the slots in use or the tokens spent stay within the capacity";
const NOW: UnixMillis = UnixMillis(0);
/// The maximum reports per node, which bounds the state space.
const REPORTS_MAX: u8 = 3;

#[derive(Clone, Debug)]
struct PoolModel {
    shape: PoolShape,
    nodes: usize,
    /// Requests per node.
    requests: u8,
    /// The costs of each node's requests, repeated as necessary.
    costs: &'static [u64],
    /// The rule's queue, if requests wait in one.
    queue: Option<QueueLimit>,
    /// Whether node 0, the arbiter, can stall at any moment. Each other node then switches to node 1 independently.
    has_stall: bool,
    /// Breaks the rule that an arbiter reports its own slots to its standby.
    has_no_standby: bool,
    /// Whether holds can become final at any time.
    has_commits: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    pool: Pool,
    ledger: PoolLedger,
    arbiter: usize,
    serial: u64,
    /// The ticket and the cost of the node's last request that had to wait.
    waiting_request: Option<(u64, u64)>,
    requests_made: u8,
    reports: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    nodes: Vec<Node>,
    network: BTreeSet<(usize, usize, LeaseMessage)>,
    is_stalled: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Request(usize),
    Disconnect(usize),
    Release(usize),
    /// Makes all holds final.
    Commit(usize),
    Report(usize),
    Deliver(usize, usize, LeaseMessage),
    Stall,
    Suspect(usize),
}

fn index(node: usize) -> OriginIndex {
    OriginIndex(u16::try_from(node).unwrap())
}

fn bucket(capacity: u64) -> PoolShape {
    PoolShape {
        capacity,
        rate: 1,
        period_millis: 1_000,
    }
}

impl Node {
    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }
}

impl PoolModel {
    fn new(shape: PoolShape, nodes: usize, requests: u8) -> Self {
        Self {
            shape,
            nodes,
            requests,
            costs: &[1],
            queue: None,
            has_stall: false,
            has_no_standby: false,
            has_commits: false,
        }
    }

    fn with_stall(self) -> Self {
        Self {
            has_stall: true,
            ..self
        }
    }

    fn sharing(&self) -> PoolSharing {
        PoolSharing {
            nodes: self.nodes as u64,
            has_implicit_leases: true,
            ..PoolSharing::default()
        }
    }

    fn deliver(&self, state: &mut State, from: usize, to: usize, message: LeaseMessage) {
        let standby = state.nodes[0].pool.slots_over_implicit_lease(self.sharing());
        let standby = standby.filter(|_| to == 1 && !self.has_no_standby);
        let node = &mut state.nodes[to];
        match message {
            LeaseMessage::PoolReport(report) => {
                let reachable: Vec<_> = (to..self.nodes).map(index).collect();
                let view = PoolCluster {
                    cluster: Cluster {
                        reachable: &reachable,
                        lagging: &[],
                        nodes: self.nodes as u64,
                        timeout: Duration::from_secs(1),
                        retry_interval: Duration::from_secs(1),
                    },
                    suspects: &[index(0)][..to],
                    standby_slots: &|node| standby.filter(|_| node == index(0)).unwrap_or(0),
                };
                let mut messages = Vec::new();
                node.ledger.handle_report(index(from), &report, Now::default());
                node.ledger.allocate(view, Now::default(), &mut messages);
                let sent = messages
                    .into_iter()
                    .map(|(peer, message)| (to, usize::from(peer.0), message));
                state.network.extend(sent);
            }
            LeaseMessage::PoolGrant(grant) => {
                node.pool.handle_grant(&grant, self.sharing(), NOW);
            }
            LeaseMessage::PoolRecall(recall) if from == node.arbiter => {
                node.pool.handle_recall(Some(recall.round), self.sharing());
            }
            LeaseMessage::PoolRecall(recall) if node.reports < REPORTS_MAX => {
                node.pool.handle_recall(None, self.sharing());
                let serial = node.next_serial();
                let report = node.pool.report_to_non_arbiter(serial, recall.round, NOW);
                node.reports += 1;
                state.network.insert((to, from, LeaseMessage::PoolReport(report)));
            }
            _ => {}
        }
    }
}

impl Model for PoolModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let node = |me| Node {
            pool: Pool::new(self.shape),
            ledger: PoolLedger::new(self.shape, me > 0),
            arbiter: 0,
            serial: 0,
            waiting_request: None,
            requests_made: 0,
            reports: 0,
        };
        vec![State {
            nodes: (0..self.nodes).map(node).collect(),
            network: BTreeSet::new(),
            is_stalled: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let first_running = usize::from(state.is_stalled);
        for (me, node) in state.nodes.iter().enumerate().skip(first_running) {
            let offers = [
                (node.requests_made < self.requests, Action::Request(me)),
                (node.waiting_request.is_some(), Action::Disconnect(me)),
                (node.pool.slots_used() > 0, Action::Release(me)),
                (self.has_commits && node.pool.holds() > 0, Action::Commit(me)),
                (
                    node.pool.needs_report(true) && node.reports < REPORTS_MAX,
                    Action::Report(me),
                ),
                (state.is_stalled && node.arbiter == 0, Action::Suspect(me)),
            ];
            actions.extend(
                offers
                    .into_iter()
                    .filter_map(|(is_enabled, action)| is_enabled.then_some(action)),
            );
        }
        let deliverable = state.network.iter().filter(|(_, to, _)| *to >= first_running);
        actions.extend(deliverable.map(|(from, to, message)| Action::Deliver(*from, *to, *message)));
        actions.extend((self.has_stall && !state.is_stalled).then_some(Action::Stall));
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let (mut state, sharing) = (before.clone(), self.sharing());
        match action {
            Action::Request(me) => {
                let node = &mut state.nodes[me];
                let cost = self.costs[usize::from(node.requests_made) % self.costs.len()];
                node.requests_made += 1;
                if !node.pool.try_take(cost, sharing, NOW) {
                    let request = (node.next_serial(), cost);
                    node.waiting_request = node
                        .pool
                        .enqueue(request, self.queue, sharing, NOW)
                        .then_some(request);
                }
            }
            Action::Disconnect(me) => {
                let node = &mut state.nodes[me];
                let (ticket, cost) = node.waiting_request.take()?;
                // A slot that was granted meanwhile is returned by `Release`.
                if node.pool.cancel(ticket, sharing) && self.shape.is_bucket() {
                    node.pool.give_back(cost, sharing);
                }
            }
            Action::Release(me) => state.nodes[me].pool.give_back(1, sharing),
            Action::Commit(me) => {
                let (node, holds) = (&mut state.nodes[me], before.nodes[me].pool.holds());
                // A request that was granted but has not noticed can still disconnect.
                node.waiting_request
                    .is_none()
                    .then(|| node.pool.settle(holds, holds, sharing))?;
            }
            Action::Report(me) => {
                let node = &mut state.nodes[me];
                let serial = node.next_serial();
                let report = node.pool.report(serial, true, sharing, NOW);
                node.reports += 1;
                state
                    .network
                    .insert((me, node.arbiter, LeaseMessage::PoolReport(report)));
            }
            Action::Deliver(from, to, message) => self.deliver(&mut state, from, to, message),
            Action::Stall => state.is_stalled = true,
            Action::Suspect(me) => {
                // No datagram is in transit for a whole timeout.
                state.network.retain(|(from, to, _)| *from != 0 && *to != 0);
                state.nodes[me].arbiter = 1;
                state.nodes[me].pool.reset_account();
            }
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn used(state: &State) -> u64 {
            state
                .nodes
                .iter()
                .map(|node| node.pool.used().cast_unsigned())
                .sum()
        }
        vec![
            Property::always(CAPACITY_INVARIANT, |model: &Self, state| {
                used(state) <= model.shape.capacity
            }),
            Property::sometimes("the whole pool is used", |model: &Self, state| {
                used(state) == model.shape.capacity
            }),
        ]
    }
}

#[test]
fn one_arbiter_never_leases_more_than_the_pool() {
    for (name, shape) in [
        ("slots", PoolShape::slots as fn(u64) -> PoolShape),
        ("tokens", bucket),
    ] {
        assert_holds(
            &format!("{name} below the node count"),
            &PoolModel::new(shape(1), 2, 1),
        );
        assert_holds(
            &format!("{name} with implicit leases"),
            &PoolModel::new(shape(2), 2, 2),
        );
        assert_holds(&format!("{name} on three nodes"), &PoolModel::new(shape(3), 3, 2));
    }
}

#[test]
fn holds_and_final_costs_together_never_exceed_the_bucket() {
    let model = PoolModel {
        has_commits: true,
        ..PoolModel::new(bucket(2), 2, 2)
    };
    assert_holds("final costs", &model);
}

#[test]
fn partial_grants_for_different_costs_never_exceed_the_bucket() {
    let queue = QueueLimit {
        wait_max: Duration::from_secs(60),
        requests_max: 3,
    };
    for (name, queue) in [("without a queue", None), ("with a queue", Some(queue))] {
        let model = PoolModel {
            costs: &[2, 1],
            queue,
            ..PoolModel::new(bucket(4), 2, 3)
        };
        assert_holds(&format!("different costs {name}"), &model);
    }
}

#[test]
fn the_slots_of_a_stalled_arbiter_stay_taken() {
    assert_holds("stall", &PoolModel::new(PoolShape::slots(1), 2, 1).with_stall());
    assert_holds(
        "stall on three nodes",
        &PoolModel::new(PoolShape::slots(1), 3, 1).with_stall(),
    );
}

#[test]
fn the_limit_is_exceeded_if_an_arbiter_has_no_standby() {
    let broken = PoolModel {
        has_no_standby: true,
        ..PoolModel::new(PoolShape::slots(1), 2, 1).with_stall()
    };
    assert_violates("without a standby", CAPACITY_INVARIANT, broken);
}
