//! Model checks of [`Pool`] and [`PoolLedger`], the code that production runs, on two and three nodes.
//!
//! A message that was sent may arrive at any later time, repeatedly or never. Clients may disconnect while they wait. Time
//! stands still, so a bucket does not refill, and a timeout is the action that suspects the arbiter.

use std::collections::BTreeSet;
use std::time::Duration;

use stateright::{Model, Property};
use weir_rules::{Now, UnixMillis};

use super::ledger::{ArbiterClusterView, PoolLedger};
use super::state::{Pool, PoolSharing, QueueLimit};
use crate::bounded::model::{assert_properties_hold, assert_violates};
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::bucket::balance::PoolShape;
use crate::lease::peers::cluster::Cluster;

const CAPACITY_INVARIANT: &str = "the slots in use or the tokens spent stay within the capacity";
const NOW: UnixMillis = UnixMillis(0);
/// The maximum reports per node, which bounds the state space.
const REPORTS_PER_NODE_MAX: u8 = 3;

#[derive(Clone, Debug)]
struct PoolModel {
    shape: PoolShape,
    node_count: usize,
    /// Requests per node.
    requests_per_node: u8,
    /// The costs of each node's requests, repeated as necessary.
    request_costs: &'static [u64],
    /// The rule's queue, if requests wait in one.
    queue: Option<QueueLimit>,
    /// Whether node 0, the arbiter, can stall at any moment. Each other node then switches to node 1 independently.
    can_arbiter_stall: bool,
    /// Whether to inject a fault: the arbiter does not report its own slots to its standby.
    skips_standby_reports: bool,
    /// Whether holds can become final at any time.
    can_commit_holds: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    pool: Pool,
    ledger: PoolLedger,
    arbiter: usize,
    last_serial: u64,
    /// The ticket and the cost of the node's last request that had to wait.
    waiting_request: Option<(u64, u64)>,
    requests_made: u8,
    sent_report_count: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    nodes: Vec<Node>,
    messages_in_flight: BTreeSet<(usize, usize, LeaseMessage)>,
    is_arbiter_stalled: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    ClientRequest(usize),
    DisconnectClient(usize),
    Release(usize),
    /// Makes all holds final.
    CommitHolds(usize),
    Report(usize),
    Deliver(usize, usize, LeaseMessage),
    StallArbiter,
    SuspectArbiter(usize),
}

fn origin_index(node: usize) -> OriginIndex {
    OriginIndex(u16::try_from(node).unwrap())
}

fn bucket_shape(capacity: u64) -> PoolShape {
    PoolShape {
        capacity,
        tokens_per_period: 1,
        period_millis: 1_000,
    }
}

impl Node {
    fn next_serial(&mut self) -> u64 {
        self.last_serial += 1;
        self.last_serial
    }
}

impl PoolModel {
    fn new(shape: PoolShape, nodes: usize, requests: u8) -> Self {
        Self {
            shape,
            node_count: nodes,
            requests_per_node: requests,
            request_costs: &[1],
            queue: None,
            can_arbiter_stall: false,
            skips_standby_reports: false,
            can_commit_holds: false,
        }
    }

    fn with_arbiter_stall(self) -> Self {
        Self {
            can_arbiter_stall: true,
            ..self
        }
    }

    fn sharing(&self) -> PoolSharing {
        PoolSharing {
            node_count: self.node_count as u64,
            has_implicit_leases: true,
            ..PoolSharing::default()
        }
    }

    fn deliver(&self, state: &mut State, from: usize, to: usize, message: LeaseMessage) {
        let standby = state.nodes[0].pool.slots_over_implicit_lease(self.sharing());
        let standby = standby.filter(|_| to == 1 && !self.skips_standby_reports);
        let node = &mut state.nodes[to];
        match message {
            LeaseMessage::PoolReport(report) => {
                let reachable: Vec<_> = (to..self.node_count).map(origin_index).collect();
                let view = ArbiterClusterView {
                    cluster: Cluster {
                        reachable_nodes: &reachable,
                        lagging_nodes: &[],
                        node_count: self.node_count as u64,
                        reply_timeout: Duration::from_secs(1),
                        retry_interval: Duration::from_secs(1),
                        all_know_remainders: true,
                    },
                    suspects: &[origin_index(0)][..to],
                    leaving_nodes: &[],
                    standby_slots: &|node| standby.filter(|_| node == origin_index(0)).unwrap_or(0),
                };
                let mut messages = Vec::new();
                node.ledger
                    .handle_report(origin_index(from), &report, Now::default());
                node.ledger.allocate_leases(view, Now::default(), &mut messages);
                let sent = messages
                    .into_iter()
                    .map(|(peer, message)| (to, usize::from(peer.0), message));
                state.messages_in_flight.extend(sent);
            }
            LeaseMessage::PoolGrant(grant) => {
                node.pool.handle_grant(&grant, self.sharing(), NOW);
            }
            LeaseMessage::PoolRecall(recall) if from == node.arbiter => {
                node.pool.handle_recall(Some(recall.round), self.sharing());
            }
            LeaseMessage::PoolRecall(recall) if node.sent_report_count < REPORTS_PER_NODE_MAX => {
                node.pool.handle_recall(None, self.sharing());
                let serial = node.next_serial();
                let report = node.pool.report_to_non_arbiter(serial, recall.round, NOW);
                node.sent_report_count += 1;
                state
                    .messages_in_flight
                    .insert((to, from, LeaseMessage::PoolReport(report)));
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
            last_serial: 0,
            waiting_request: None,
            requests_made: 0,
            sent_report_count: 0,
        };
        vec![State {
            nodes: (0..self.node_count).map(node).collect(),
            messages_in_flight: BTreeSet::new(),
            is_arbiter_stalled: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let first_running = usize::from(state.is_arbiter_stalled);
        for (me, node) in state.nodes.iter().enumerate().skip(first_running) {
            let offers = [
                (
                    node.requests_made < self.requests_per_node,
                    Action::ClientRequest(me),
                ),
                (node.waiting_request.is_some(), Action::DisconnectClient(me)),
                (node.pool.slots_used() > 0, Action::Release(me)),
                (
                    self.can_commit_holds && node.pool.held_tokens() > 0,
                    Action::CommitHolds(me),
                ),
                (
                    node.pool.needs_report(true) && node.sent_report_count < REPORTS_PER_NODE_MAX,
                    Action::Report(me),
                ),
                (
                    state.is_arbiter_stalled && node.arbiter == 0,
                    Action::SuspectArbiter(me),
                ),
            ];
            actions.extend(
                offers
                    .into_iter()
                    .filter_map(|(is_enabled, action)| is_enabled.then_some(action)),
            );
        }
        let deliverable = state
            .messages_in_flight
            .iter()
            .filter(|(_, to, _)| *to >= first_running);
        actions.extend(deliverable.map(|(from, to, message)| Action::Deliver(*from, *to, *message)));
        actions.extend((self.can_arbiter_stall && !state.is_arbiter_stalled).then_some(Action::StallArbiter));
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let (mut state, sharing) = (before.clone(), self.sharing());
        match action {
            Action::ClientRequest(me) => {
                let node = &mut state.nodes[me];
                let cost = self.request_costs[usize::from(node.requests_made) % self.request_costs.len()];
                node.requests_made += 1;
                if !node.pool.try_take(cost, sharing, NOW) {
                    let request = (node.next_serial(), cost);
                    node.waiting_request = node
                        .pool
                        .enqueue(request, self.queue, sharing, NOW)
                        .then_some(request);
                }
            }
            Action::DisconnectClient(me) => {
                let node = &mut state.nodes[me];
                let (ticket, cost) = node.waiting_request.take()?;
                // A slot that was granted meanwhile is returned by `Release`.
                if node.pool.cancel_waiter(ticket, sharing) && self.shape.is_bucket() {
                    node.pool.return_capacity(cost, sharing);
                }
            }
            Action::Release(me) => state.nodes[me].pool.return_capacity(1, sharing),
            Action::CommitHolds(me) => {
                let (node, holds) = (&mut state.nodes[me], before.nodes[me].pool.held_tokens());
                // A client can still disconnect after its request was granted, until the request observes the grant.
                node.waiting_request
                    .is_none()
                    .then(|| node.pool.settle_hold(holds, holds, sharing))?;
            }
            Action::Report(me) => {
                let node = &mut state.nodes[me];
                let serial = node.next_serial();
                let report = node.pool.next_report(serial, true, sharing, NOW);
                node.sent_report_count += 1;
                state
                    .messages_in_flight
                    .insert((me, node.arbiter, LeaseMessage::PoolReport(report)));
            }
            Action::Deliver(from, to, message) => self.deliver(&mut state, from, to, message),
            Action::StallArbiter => state.is_arbiter_stalled = true,
            Action::SuspectArbiter(me) => {
                // No datagram is in transit for a whole timeout.
                state
                    .messages_in_flight
                    .retain(|(from, to, _)| *from != 0 && *to != 0);
                state.nodes[me].arbiter = 1;
                state.nodes[me].pool.reset_held_lease();
            }
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn total_used_capacity(state: &State) -> u64 {
            state
                .nodes
                .iter()
                .map(|node| node.pool.used_capacity().cast_unsigned())
                .sum()
        }
        vec![
            Property::always(CAPACITY_INVARIANT, |model: &Self, state| {
                total_used_capacity(state) <= model.shape.capacity
            }),
            Property::sometimes("the whole pool is used", |model: &Self, state| {
                total_used_capacity(state) == model.shape.capacity
            }),
        ]
    }
}

#[test]
fn one_arbiter_never_leases_more_than_the_pool() {
    for (name, shape) in [
        ("slots", PoolShape::slots as fn(u64) -> PoolShape),
        ("tokens", bucket_shape),
    ] {
        assert_properties_hold(
            &format!("{name} below the node count"),
            &PoolModel::new(shape(1), 2, 1),
        );
        assert_properties_hold(
            &format!("{name} with implicit leases"),
            &PoolModel::new(shape(2), 2, 2),
        );
        assert_properties_hold(&format!("{name} on three nodes"), &PoolModel::new(shape(3), 3, 2));
    }
}

#[test]
fn holds_and_final_costs_together_never_exceed_the_bucket() {
    let model = PoolModel {
        can_commit_holds: true,
        ..PoolModel::new(bucket_shape(2), 2, 2)
    };
    assert_properties_hold("final costs", &model);
}

#[test]
fn partial_grants_for_different_costs_never_exceed_the_bucket() {
    let queue = QueueLimit {
        wait_max: Duration::from_secs(60),
        requests_max: 3,
    };
    for (name, queue) in [("without a queue", None), ("with a queue", Some(queue))] {
        let model = PoolModel {
            request_costs: &[2, 1],
            queue,
            ..PoolModel::new(bucket_shape(4), 2, 3)
        };
        assert_properties_hold(&format!("different costs {name}"), &model);
    }
}

#[test]
fn the_slots_of_a_stalled_arbiter_stay_taken() {
    assert_properties_hold(
        "stall",
        &PoolModel::new(PoolShape::slots(1), 2, 1).with_arbiter_stall(),
    );
    assert_properties_hold(
        "stall on three nodes",
        &PoolModel::new(PoolShape::slots(1), 3, 1).with_arbiter_stall(),
    );
}

#[test]
fn the_limit_is_exceeded_if_an_arbiter_has_no_standby() {
    let broken = PoolModel {
        skips_standby_reports: true,
        ..PoolModel::new(PoolShape::slots(1), 2, 1).with_arbiter_stall()
    };
    assert_violates("without a standby", CAPACITY_INVARIANT, broken);
}
