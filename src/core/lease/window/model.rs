//! Model checks of [`LeaseAccount`] and [`Ledger`], the code that production runs, on three nodes.
//!
//! A message that was sent may arrive at any later time, repeatedly or never. Counts are replicated at any time or never.
//! Clients may disconnect while they wait. Time stands still: a timeout is the action that suspects an arbiter.

use std::collections::BTreeSet;
use std::time::Duration;

use stateright::{Model, Property};

use super::account::{LeaseAccount, LeaseUsage, SerialCounter};
use super::ledger::Ledger;
use super::size;
use crate::bounded::model::{assert_holds, assert_violates};
use crate::decide::LeaseDemand;
use crate::gossip::codec::{GrantStatus, LeaseMessage};
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::peers::cluster::Cluster;

const NODES: usize = 3;
const BOUND_INVARIANT: &str = "the admitted hits and the unused leases stay within the bound";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    /// The arbiter forgets its ledger once the counts are replicated and the accounts are closed.
    IdleLedger,
    /// The arbiter crashes at any moment, and each survivor notices at its own time.
    Crash,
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
    requests: u64,
    fault: Fault,
    /// Whether request costs differ, so that the arbiter may not round grants to the cost.
    has_mixed_costs: bool,
    /// Whether the waiting requests also wait for other rows.
    is_conditional: bool,
    /// Breaks the rule that grants of an earlier term are void.
    ignores_terms: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    account: LeaseAccount,
    serials: SerialCounter,
    reports: u8,
    arbiter: usize,
    ledger: Ledger,
    /// The node's copy of the G-Counter.
    counts: [u64; NODES],
    waiting: u64,
    requests_received: u64,
}

impl Node {
    /// Starts a term with the lease that an arbiter without a ledger assumes.
    fn lower_lease(&mut self, me: usize, limit: u64) {
        let most = size::upper_bound(self.counts[me], limit, NODES as u64);
        self.account = LeaseAccount::open(self.account.lease().min(most), &mut self.serials);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    nodes: [Node; NODES],
    network: BTreeSet<(usize, usize, LeaseMessage)>,
    /// After a crash: the hits and leases that the next arbiter cannot know about.
    unknown_hits: Option<u64>,
    has_dropped_ledger: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    ClientRequest(usize),
    Disconnect(usize),
    Request(usize),
    Deliver(usize, usize, LeaseMessage),
    Replicate(usize, usize),
    DropLedger,
    Crash,
    Suspect(usize),
}

fn index(node: usize) -> OriginIndex {
    OriginIndex(u16::try_from(node).unwrap())
}

impl LeaseModel {
    fn new(limit: u64, cost: u64, requests: u64, fault: Fault) -> Self {
        Self {
            limit,
            cost,
            requests,
            fault,
            has_mixed_costs: false,
            is_conditional: false,
            ignores_terms: false,
        }
    }

    /// The size of the cluster as `node` sees it.
    fn cluster_size_at(&self, node: usize) -> u64 {
        NODES as u64 - u64::from(self.fault == Fault::UnknownJoiner && node != 2)
    }

    fn admission_bound(&self, state: &State) -> u64 {
        self.limit
            + match self.fault {
                Fault::None | Fault::IdleLedger => 0,
                Fault::Crash => state.unknown_hits.unwrap_or(0),
                Fault::TwoArbiters => self.limit,
                Fault::UnknownJoiner => size::implicit_lease(self.limit, NODES as u64),
            }
    }

    fn usage(&self, node: &Node, me: usize) -> LeaseUsage {
        let count = node.counts[me];
        let covered = node.waiting.min((node.account.lease() - count) / self.cost) * self.cost;
        let demand = LeaseDemand {
            covered_hits: covered,
            uncovered_hits: node.waiting * self.cost - covered,
            next_cost: self.cost,
            has_mixed_costs: self.has_mixed_costs,
            needs_other_rows: self.is_conditional,
        };
        LeaseUsage {
            effective_limit: self.limit,
            count,
            demand,
        }
    }

    fn report(&self, state: &mut State, from: usize, to: usize, is_request: bool) {
        let node = &mut state.nodes[from];
        let usage = self.usage(node, from);
        let report = node.account.report(&usage, is_request, &mut node.serials);
        node.reports += 1;
        state
            .network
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
                    Fault::Crash => *peer != 0 || to == 0,
                    Fault::UnknownJoiner => *peer != 2,
                    _ => true,
                };
                let reachable: Vec<_> = (0..NODES).filter(sees).map(index).collect();
                let cluster = Cluster {
                    reachable: &reachable,
                    lagging: &[],
                    nodes: self.cluster_size_at(to),
                    timeout: Duration::from_secs(1),
                    retry_interval: Duration::from_secs(1),
                };
                for (peer, count) in node.counts.into_iter().enumerate() {
                    node.ledger.merge_count(index(peer), count);
                }
                node.ledger
                    .handle_report(index(from), report, cluster.timeout, Duration::ZERO);
                let mut grants = Vec::new();
                node.ledger.allocate(cluster, Duration::ZERO, &mut grants);
                let sent = grants
                    .into_iter()
                    .map(|(peer, grant)| (to, usize::from(peer.0), LeaseMessage::Grant(grant)));
                state.network.extend(sent);
            }
            LeaseMessage::Grant(mut grant) => {
                if self.ignores_terms {
                    let (mut account, mut serials) = (node.account, node.serials);
                    grant.term = account.report(&self.usage(node, to), false, &mut serials).term;
                }
                node.account.handle_grant(&grant);
                if let GrantStatus::Recall { keep, .. } = grant.status {
                    // Time stands still, so no recall is repeated. Here every recall preempts conditional requests.
                    let usage = self.usage(node, to);
                    let needed = if self.is_conditional {
                        usage.count
                    } else {
                        usage.covered_count()
                    };
                    node.account.release(needed + keep, &mut node.serials);
                    let is_request = from == node.arbiter && usage.demand.uncovered_hits > 0;
                    if node.reports < REPORTS_MAX {
                        self.report(state, to, from, is_request);
                    }
                }
            }
        }
    }

    /// Admits one waiting request if the lease covers it. The replicated counts, which could only deny it, are ignored.
    fn admit(&self, node: &mut Node, me: usize) {
        if self.usage(node, me).demand.covered_hits > 0 {
            node.waiting -= 1;
            node.counts[me] += self.cost;
        }
    }

    /// Returns the hits that nodes have or may still obtain from node 0, beyond the bounds that node 1 derives.
    fn hits_unknown_to_successor(&self, state: &State) -> u64 {
        let granted = |peer: usize| {
            let grants = state
                .network
                .iter()
                .filter_map(move |(_, to, message)| match message {
                    LeaseMessage::Grant(grant) if *to == peer => Some(grant.lease),
                    _ => None,
                });
            grants.fold(state.nodes[peer].account.lease(), u64::max)
        };
        let known = state.nodes[1].counts;
        let assumed = |peer: usize| size::upper_bound(known[peer], self.limit, NODES as u64);
        let of_survivors: u64 = (1..NODES)
            .map(|peer| granted(peer).saturating_sub(assumed(peer)))
            .sum();
        of_survivors + state.nodes[0].counts[0] - known[0]
    }
}

/// The most reports per node, which bounds the state space.
const REPORTS_MAX: u8 = 5;

impl Model for LeaseModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let node = |me| {
            let mut serials = SerialCounter::default();
            Node {
                account: LeaseAccount::open(
                    size::implicit_lease(self.limit, self.cluster_size_at(me)),
                    &mut serials,
                ),
                serials,
                reports: 0,
                arbiter: usize::from(self.fault == Fault::TwoArbiters && me == 2),
                ledger: Ledger::default(),
                counts: [0; NODES],
                waiting: 0,
                requests_received: 0,
            }
        };
        vec![State {
            nodes: std::array::from_fn(node),
            network: BTreeSet::new(),
            unknown_hits: None,
            has_dropped_ledger: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let first_live = usize::from(state.unknown_hits.is_some());
        for (me, node) in state.nodes.iter().enumerate().skip(first_live) {
            let is_heard = self.fault != Fault::UnknownJoiner || me != 2;
            let offers = [
                (node.requests_received < self.requests, Action::ClientRequest(me)),
                (node.waiting > 0, Action::Disconnect(me)),
                (
                    node.reports < REPORTS_MAX && node.requests_received > 0 && is_heard,
                    Action::Request(me),
                ),
                (first_live == 1 && node.arbiter == 0, Action::Suspect(me)),
            ];
            actions.extend(
                offers
                    .into_iter()
                    .filter_map(|(is_enabled, action)| is_enabled.then_some(action)),
            );
            let is_stale =
                |from: &usize| *from >= first_live && node.counts[*from] < state.nodes[*from].counts[*from];
            actions.extend(
                (0..NODES)
                    .filter(is_stale)
                    .map(|from| Action::Replicate(from, me)),
            );
        }
        let deliverable = state.network.iter().filter(|(_, to, _)| *to >= first_live);
        actions.extend(deliverable.map(|(from, to, message)| Action::Deliver(*from, *to, *message)));
        match self.fault {
            Fault::IdleLedger
                if !state.has_dropped_ledger && state.nodes.iter().all(|node| node.waiting == 0) =>
            {
                actions.push(Action::DropLedger);
            }
            Fault::Crash if first_live == 0 => actions.push(Action::Crash),
            _ => {}
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::ClientRequest(me) => {
                let node = &mut state.nodes[me];
                (node.requests_received, node.waiting) = (node.requests_received + 1, node.waiting + 1);
                self.admit(node, me);
            }
            Action::Disconnect(me) => state.nodes[me].waiting -= 1,
            Action::Request(me) => {
                let node = &mut state.nodes[me];
                self.admit(node, me);
                let usage = self.usage(node, me);
                if usage.demand.uncovered_hits > 0 && !node.account.has_request() {
                    node.account.release(usage.covered_count(), &mut node.serials);
                }
                let arbiter = node.arbiter;
                self.report(&mut state, me, arbiter, true);
            }
            Action::Deliver(from, to, message) => {
                self.deliver(&mut state, from, to, message);
                self.admit(&mut state.nodes[to], to);
            }
            Action::Replicate(from, to) => state.nodes[to].counts[from] = state.nodes[from].counts[from],
            Action::DropLedger => {
                (state.has_dropped_ledger, state.nodes[0].ledger) = (true, Ledger::default());
                state.network.clear();
                for me in 0..NODES {
                    state.nodes[0].counts[me] = state.nodes[me].counts[me];
                    state.nodes[me].lower_lease(me, self.limit);
                }
            }
            Action::Crash => state.unknown_hits = Some(self.hits_unknown_to_successor(&state)),
            Action::Suspect(me) => {
                let node = &mut state.nodes[me];
                node.arbiter = 1;
                node.lower_lease(me, self.limit);
            }
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(BOUND_INVARIANT, |model: &Self, state: &State| {
                let is_crashed = |me| me == 0 && state.unknown_hits.is_some();
                let most = |(me, node): (usize, &Node)| {
                    if is_crashed(me) {
                        node.counts[me]
                    } else {
                        node.account.lease()
                    }
                };
                state.nodes.iter().enumerate().map(most).sum::<u64>() <= model.admission_bound(state)
            }),
            Property::sometimes("the whole limit is admitted", |model: &Self, state: &State| {
                let admitted: u64 = state
                    .nodes
                    .iter()
                    .enumerate()
                    .map(|(me, node)| node.counts[me])
                    .sum();
                admitted + model.cost > model.limit
            }),
        ]
    }
}

#[test]
fn one_arbiter_never_leases_more_than_the_limit() {
    assert_holds("below the node count", &LeaseModel::new(2, 1, 2, Fault::None));
    assert_holds("implicit leases", &LeaseModel::new(4, 1, 3, Fault::None));
    let costs = LeaseModel::new(6, 3, 2, Fault::None);
    assert_holds("costs", &costs);
    assert_holds(
        "mixed costs and several rows",
        &LeaseModel {
            has_mixed_costs: true,
            is_conditional: true,
            ..costs
        },
    );
}

#[test]
fn an_arbiter_can_forget_an_idle_ledger() {
    assert_holds("idle ledger", &LeaseModel::new(12, 2, 4, Fault::IdleLedger));
}

#[test]
fn a_crash_of_the_arbiter_adds_only_the_hits_that_its_successor_cannot_know() {
    assert_holds("crash", &LeaseModel::new(2, 1, 2, Fault::Crash));
    assert_holds(
        "crash with spare leases",
        &LeaseModel::new(12, 2, 4, Fault::Crash),
    );
}

#[test]
fn two_arbiters_lease_at_most_twice_the_limit() {
    assert_holds("two arbiters", &LeaseModel::new(2, 1, 2, Fault::TwoArbiters));
}

#[test]
fn a_node_that_the_arbiter_does_not_know_adds_at_most_its_implicit_lease() {
    assert_holds("unknown joiner", &LeaseModel::new(6, 1, 4, Fault::UnknownJoiner));
}

#[test]
fn the_limit_is_exceeded_if_grants_of_an_earlier_term_are_accepted() {
    let broken = LeaseModel {
        ignores_terms: true,
        ..LeaseModel::new(1, 1, 1, Fault::None)
    };
    assert_violates("without terms", BOUND_INVARIANT, broken);
}
