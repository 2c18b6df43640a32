//! Model checks of [`HeldWindowLease`] and [`Ledger`], the code that production runs, on three nodes.
//!
//! A message that was sent may arrive at any later time, repeatedly or never. Counts are replicated at any time or never.
//! Clients may disconnect while they wait. Time stands still: a timeout is the action that suspects an arbiter.

use std::collections::BTreeSet;
use std::time::Duration;

use stateright::{Model, Property};

use super::account::{HeldWindowLease, LeaseUsage, SerialCounter};
use super::ledger::Ledger;
use super::size;
use crate::bounded::model::{assert_properties_hold, assert_violates};
use crate::decide::LeaseDemand;
use crate::gossip::codec::{GrantStatus, LeaseMessage};
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::peers::cluster::Cluster;

const NODE_COUNT: usize = 3;
const ADMISSION_BOUND_INVARIANT: &str = "the admitted hits and the unused leases stay within the bound";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    /// The arbiter drops its ledger once the counts are replicated and the held leases are closed.
    IdleLedgerDropped,
    /// The arbiter crashes at any moment, and each survivor notices at its own time.
    ArbiterCrash,
    /// Node 2 considers node 1 the arbiter, while the others use node 0.
    TwoArbiters,
    /// Node 2 has joined, and the arbiter does not know yet.
    UnknownJoiner,
}

#[derive(Clone, Debug)]
struct LeaseModel {
    limit: u64,
    cost: u64,
    /// Requests per node.
    requests_per_node: u64,
    fault: Fault,
    /// Whether request costs differ, so that the arbiter may not round grants to the cost.
    has_mixed_costs: bool,
    /// Whether the waiting requests also wait for other rows.
    waits_for_other_rows: bool,
    /// Whether to inject a fault: nodes accept grants from an earlier term.
    ignores_terms: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    held_lease: HeldWindowLease,
    serials: SerialCounter,
    sent_report_count: u8,
    arbiter: usize,
    ledger: Ledger,
    /// The node's copy of the G-Counter.
    hits_by_node: [u64; NODE_COUNT],
    waiting_request_count: u64,
    requests_received: u64,
}

impl Node {
    /// Starts a new term, and lowers the node's lease to the bound that an arbiter without a ledger would assume.
    fn lower_lease(&mut self, me: usize, limit: u64) {
        let most = size::upper_bound(self.hits_by_node[me], limit, NODE_COUNT as u64);
        self.held_lease = HeldWindowLease::open(self.held_lease.ceiling().min(most), &mut self.serials);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    nodes: [Node; NODE_COUNT],
    messages_in_flight: BTreeSet<(usize, usize, LeaseMessage)>,
    /// After a crash: the hits and leases that the next arbiter cannot know about.
    hits_unknown_to_successor: Option<u64>,
    has_dropped_ledger: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    ClientRequest(usize),
    DisconnectClient(usize),
    RequestLease(usize),
    Deliver(usize, usize, LeaseMessage),
    Replicate(usize, usize),
    DropLedger,
    CrashArbiter,
    SuspectArbiter(usize),
}

fn origin_index(node: usize) -> OriginIndex {
    OriginIndex(u16::try_from(node).unwrap())
}

impl LeaseModel {
    fn new(limit: u64, cost: u64, requests: u64, fault: Fault) -> Self {
        Self {
            limit,
            cost,
            requests_per_node: requests,
            fault,
            has_mixed_costs: false,
            waits_for_other_rows: false,
            ignores_terms: false,
        }
    }

    /// The size of the cluster as `node` sees it.
    fn cluster_size_seen_by(&self, node: usize) -> u64 {
        NODE_COUNT as u64 - u64::from(self.fault == Fault::UnknownJoiner && node != 2)
    }

    fn admission_bound(&self, state: &State) -> u64 {
        self.limit
            + match self.fault {
                Fault::None | Fault::IdleLedgerDropped => 0,
                Fault::ArbiterCrash => state.hits_unknown_to_successor.unwrap_or(0),
                Fault::TwoArbiters => self.limit,
                Fault::UnknownJoiner => size::implicit_lease(self.limit, NODE_COUNT as u64),
            }
    }

    fn usage(&self, node: &Node, me: usize) -> LeaseUsage {
        let count = node.hits_by_node[me];
        let covered = node
            .waiting_request_count
            .min((node.held_lease.ceiling() - count) / self.cost)
            * self.cost;
        let demand = LeaseDemand {
            covered_hits: covered,
            uncovered_hits: node.waiting_request_count * self.cost - covered,
            first_uncovered_cost: self.cost,
            has_mixed_costs: self.has_mixed_costs,
            has_multi_row_waiters: self.waits_for_other_rows,
        };
        LeaseUsage {
            effective_limit: self.limit,
            local_hits: count,
            demand,
        }
    }

    fn send_report(&self, state: &mut State, from: usize, to: usize, is_request: bool) {
        let node = &mut state.nodes[from];
        let usage = self.usage(node, from);
        let report = node.held_lease.next_report(&usage, is_request, &mut node.serials);
        node.sent_report_count += 1;
        state
            .messages_in_flight
            .insert((from, to, LeaseMessage::LeaseReport(report)));
    }

    fn deliver(&self, state: &mut State, from: usize, to: usize, message: LeaseMessage) {
        let node = &mut state.nodes[to];
        match message {
            LeaseMessage::PoolReport(_) | LeaseMessage::PoolGrant(_) | LeaseMessage::PoolRecall(_) => {
                unreachable!("the model has no pools")
            }
            LeaseMessage::LeaseReport(report) => {
                let sees = |peer: &usize| match self.fault {
                    Fault::ArbiterCrash => *peer != 0 || to == 0,
                    Fault::UnknownJoiner => *peer != 2,
                    _ => true,
                };
                let reachable: Vec<_> = (0..NODE_COUNT).filter(sees).map(origin_index).collect();
                let cluster = Cluster {
                    reachable_nodes: &reachable,
                    lagging_nodes: &[],
                    node_count: self.cluster_size_seen_by(to),
                    reply_timeout: Duration::from_secs(1),
                    retry_interval: Duration::from_secs(1),
                    all_know_remainders: true,
                };
                for (peer, count) in node.hits_by_node.into_iter().enumerate() {
                    node.ledger.merge_count(origin_index(peer), count);
                }
                node.ledger
                    .handle_report(origin_index(from), report, cluster.reply_timeout, Duration::ZERO);
                let mut grants = Vec::new();
                node.ledger.allocate_leases(cluster, Duration::ZERO, &mut grants);
                let sent = grants
                    .into_iter()
                    .map(|(peer, grant)| (to, usize::from(peer.0), LeaseMessage::Grant(grant)));
                state.messages_in_flight.extend(sent);
            }
            LeaseMessage::Grant(mut grant) => {
                if self.ignores_terms {
                    let (mut account, mut serials) = (node.held_lease, node.serials);
                    grant.term = account
                        .next_report(&self.usage(node, to), false, &mut serials)
                        .term;
                }
                node.held_lease.handle_grant(&grant);
                if let GrantStatus::Recall { keep, .. } = grant.status {
                    // Time does not advance in the model, so no recall is repeated. Every recall therefore preempts requests
                    // that also wait for other rows.
                    let usage = self.usage(node, to);
                    let needed = if self.waits_for_other_rows {
                        usage.local_hits
                    } else {
                        usage.covered_count()
                    };
                    node.held_lease.lower_ceiling(needed + keep, &mut node.serials);
                    let is_request = from == node.arbiter && usage.demand.uncovered_hits > 0;
                    if node.sent_report_count < REPORTS_PER_NODE_MAX {
                        self.send_report(state, to, from, is_request);
                    }
                }
            }
        }
    }

    /// Admits one waiting request if the lease covers it. The replicated counts, which could only deny it, are ignored.
    fn admit_waiting_request(&self, node: &mut Node, me: usize) {
        if self.usage(node, me).demand.covered_hits > 0 {
            node.waiting_request_count -= 1;
            node.hits_by_node[me] += self.cost;
        }
    }

    /// Returns the hits that the next arbiter (node 1) cannot know about: those that node 0 has leased or may still lease
    /// beyond the bounds that node 1 derives.
    fn hits_unknown_to_successor(&self, state: &State) -> u64 {
        let granted = |peer: usize| {
            let grants = state
                .messages_in_flight
                .iter()
                .filter_map(move |(_, to, message)| match message {
                    LeaseMessage::Grant(grant) if *to == peer => Some(grant.lease_ceiling),
                    _ => None,
                });
            grants.fold(state.nodes[peer].held_lease.ceiling(), u64::max)
        };
        let known = state.nodes[1].hits_by_node;
        let assumed = |peer: usize| size::upper_bound(known[peer], self.limit, NODE_COUNT as u64);
        let of_survivors: u64 = (1..NODE_COUNT)
            .map(|peer| granted(peer).saturating_sub(assumed(peer)))
            .sum();
        of_survivors + state.nodes[0].hits_by_node[0] - known[0]
    }
}

/// The most reports per node, which bounds the state space.
const REPORTS_PER_NODE_MAX: u8 = 5;

impl Model for LeaseModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let node = |me| {
            let mut serials = SerialCounter::default();
            Node {
                held_lease: HeldWindowLease::open(
                    size::implicit_lease(self.limit, self.cluster_size_seen_by(me)),
                    &mut serials,
                ),
                serials,
                sent_report_count: 0,
                arbiter: usize::from(self.fault == Fault::TwoArbiters && me == 2),
                ledger: Ledger::default(),
                hits_by_node: [0; NODE_COUNT],
                waiting_request_count: 0,
                requests_received: 0,
            }
        };
        vec![State {
            nodes: std::array::from_fn(node),
            messages_in_flight: BTreeSet::new(),
            hits_unknown_to_successor: None,
            has_dropped_ledger: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let first_live = usize::from(state.hits_unknown_to_successor.is_some());
        for (me, node) in state.nodes.iter().enumerate().skip(first_live) {
            let is_heard = self.fault != Fault::UnknownJoiner || me != 2;
            let offers = [
                (
                    node.requests_received < self.requests_per_node,
                    Action::ClientRequest(me),
                ),
                (node.waiting_request_count > 0, Action::DisconnectClient(me)),
                (
                    node.sent_report_count < REPORTS_PER_NODE_MAX && node.requests_received > 0 && is_heard,
                    Action::RequestLease(me),
                ),
                (first_live == 1 && node.arbiter == 0, Action::SuspectArbiter(me)),
            ];
            actions.extend(
                offers
                    .into_iter()
                    .filter_map(|(is_enabled, action)| is_enabled.then_some(action)),
            );
            let is_stale = |from: &usize| {
                *from >= first_live && node.hits_by_node[*from] < state.nodes[*from].hits_by_node[*from]
            };
            actions.extend(
                (0..NODE_COUNT)
                    .filter(is_stale)
                    .map(|from| Action::Replicate(from, me)),
            );
        }
        let deliverable = state
            .messages_in_flight
            .iter()
            .filter(|(_, to, _)| *to >= first_live);
        actions.extend(deliverable.map(|(from, to, message)| Action::Deliver(*from, *to, *message)));
        match self.fault {
            Fault::IdleLedgerDropped
                if !state.has_dropped_ledger
                    && state.nodes.iter().all(|node| node.waiting_request_count == 0) =>
            {
                actions.push(Action::DropLedger);
            }
            Fault::ArbiterCrash if first_live == 0 => actions.push(Action::CrashArbiter),
            _ => {}
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::ClientRequest(me) => {
                let node = &mut state.nodes[me];
                (node.requests_received, node.waiting_request_count) =
                    (node.requests_received + 1, node.waiting_request_count + 1);
                self.admit_waiting_request(node, me);
            }
            Action::DisconnectClient(me) => state.nodes[me].waiting_request_count -= 1,
            Action::RequestLease(me) => {
                let node = &mut state.nodes[me];
                self.admit_waiting_request(node, me);
                let usage = self.usage(node, me);
                if usage.demand.uncovered_hits > 0 && !node.held_lease.has_pending_request() {
                    node.held_lease
                        .lower_ceiling(usage.covered_count(), &mut node.serials);
                }
                let arbiter = node.arbiter;
                self.send_report(&mut state, me, arbiter, true);
            }
            Action::Deliver(from, to, message) => {
                self.deliver(&mut state, from, to, message);
                self.admit_waiting_request(&mut state.nodes[to], to);
            }
            Action::Replicate(from, to) => {
                state.nodes[to].hits_by_node[from] = state.nodes[from].hits_by_node[from];
            }
            Action::DropLedger => {
                (state.has_dropped_ledger, state.nodes[0].ledger) = (true, Ledger::default());
                state.messages_in_flight.clear();
                for me in 0..NODE_COUNT {
                    state.nodes[0].hits_by_node[me] = state.nodes[me].hits_by_node[me];
                    state.nodes[me].lower_lease(me, self.limit);
                }
            }
            Action::CrashArbiter => {
                state.hits_unknown_to_successor = Some(self.hits_unknown_to_successor(&state));
            }
            Action::SuspectArbiter(me) => {
                let node = &mut state.nodes[me];
                node.arbiter = 1;
                node.lower_lease(me, self.limit);
            }
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ADMISSION_BOUND_INVARIANT, |model: &Self, state: &State| {
                let is_crashed = |me| me == 0 && state.hits_unknown_to_successor.is_some();
                let most = |(me, node): (usize, &Node)| {
                    if is_crashed(me) {
                        node.hits_by_node[me]
                    } else {
                        node.held_lease.ceiling()
                    }
                };
                state.nodes.iter().enumerate().map(most).sum::<u64>() <= model.admission_bound(state)
            }),
            Property::sometimes("the whole limit is admitted", |model: &Self, state: &State| {
                let admitted: u64 = state
                    .nodes
                    .iter()
                    .enumerate()
                    .map(|(me, node)| node.hits_by_node[me])
                    .sum();
                admitted + model.cost > model.limit
            }),
        ]
    }
}

#[test]
fn one_arbiter_never_leases_more_than_the_limit() {
    assert_properties_hold("below the node count", &LeaseModel::new(2, 1, 2, Fault::None));
    assert_properties_hold("implicit leases", &LeaseModel::new(4, 1, 3, Fault::None));
    let costs = LeaseModel::new(6, 3, 2, Fault::None);
    assert_properties_hold("costs", &costs);
    assert_properties_hold(
        "mixed costs and several rows",
        &LeaseModel {
            has_mixed_costs: true,
            waits_for_other_rows: true,
            ..costs
        },
    );
}

#[test]
fn an_arbiter_can_forget_an_idle_ledger() {
    assert_properties_hold(
        "idle ledger",
        &LeaseModel::new(12, 2, 4, Fault::IdleLedgerDropped),
    );
}

#[test]
fn a_crash_of_the_arbiter_adds_only_the_hits_that_its_successor_cannot_know() {
    assert_properties_hold("crash", &LeaseModel::new(2, 1, 2, Fault::ArbiterCrash));
    assert_properties_hold(
        "crash with spare leases",
        &LeaseModel::new(12, 2, 4, Fault::ArbiterCrash),
    );
}

#[test]
fn two_arbiters_lease_at_most_twice_the_limit() {
    assert_properties_hold("two arbiters", &LeaseModel::new(2, 1, 2, Fault::TwoArbiters));
}

#[test]
fn a_node_that_the_arbiter_does_not_know_adds_at_most_its_implicit_lease() {
    assert_properties_hold("unknown joiner", &LeaseModel::new(6, 1, 4, Fault::UnknownJoiner));
}

#[test]
fn the_limit_is_exceeded_if_grants_of_an_earlier_term_are_accepted() {
    let broken = LeaseModel {
        ignores_terms: true,
        ..LeaseModel::new(1, 1, 1, Fault::None)
    };
    assert_violates("without terms", ADMISSION_BOUND_INVARIANT, broken);
}
