//! Model checks token transfers: the real [`TokenExchange`] of one row at three replicas. Every request and grant that was ever
//! sent can arrive at any time.

use std::collections::BTreeSet;
use std::time::Duration;

use stateright::{Model, Property};

use super::{HashedCow, assert_holds, assert_violates};
use crate::bounded::safety_rules::SafetyRules;
use crate::bounded::tokens::{TokenAccount, TokenExchange, TokenRequest};

const SAFETY_PROPERTY: &str = "never more than the limit is admitted";
const CONSERVATION_PROPERTY: &str = "no right is lost or made";

#[derive(Clone, Debug)]
struct TransferModel {
    shares: Vec<u64>,
    /// The costs of the arriving requests, in hits.
    request_costs: Vec<u64>,
    /// The number of times that each replica may poll for tokens.
    polls_max: usize,
    rules: SafetyRules,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    rows: Vec<HashedCow<Row>>,
    /// Every token request sent, as (requester, grantor, request).
    requests: BTreeSet<(usize, usize, TokenRequest)>,
    /// Every grant published, as (grantor, recipient, cumulative tokens).
    grants: BTreeSet<(usize, usize, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Row {
    tokens: TokenExchange<usize>,
    received: Vec<u64>,
    consumed: u64,
    share: u64,
    polls: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Admit {
        at: usize,
        hits: u64,
    },
    /// A request for `hits` finds too few tokens and waits; 0 means that it gave up.
    Wait {
        at: usize,
        hits: u64,
    },
    Poll {
        at: usize,
    },
    Serve {
        requester: usize,
        grantor: usize,
        ask: TokenRequest,
    },
    Receive {
        grantor: usize,
        recipient: usize,
        cumulative: u64,
    },
}

struct RowAccount<'a> {
    allowance: u64,
    consumed: &'a mut u64,
}

impl TokenAccount for RowAccount<'_> {
    fn left(&self) -> u64 {
        self.allowance.saturating_sub(*self.consumed)
    }
    fn deduct(&mut self, hits: u64) -> u64 {
        let hits = hits.min(self.left());
        *self.consumed += hits;
        hits
    }
}

impl Row {
    fn remaining(&self) -> u64 {
        self.tokens.allowance(self.share).saturating_sub(self.consumed)
    }
}

impl TransferModel {
    fn limit(&self) -> u64 {
        self.shares.iter().sum()
    }
}

impl Model for TransferModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let row = |share: &u64| {
            let tokens = TokenExchange::new().with_rules(self.rules);
            let received = vec![0; self.shares.len()];
            HashedCow::new(Row {
                tokens,
                received,
                consumed: 0,
                share: *share,
                polls: 0,
            })
        };
        let rows = self.shares.iter().map(row).collect();
        vec![State {
            rows,
            requests: BTreeSet::new(),
            grants: BTreeSet::new(),
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (at, row) in state.rows.iter().enumerate() {
            for hits in self.request_costs.iter().copied() {
                let able = row.remaining() >= hits;
                actions.push(if able {
                    Action::Admit { at, hits }
                } else {
                    Action::Wait { at, hits }
                });
            }
            actions.push(Action::Wait { at, hits: 0 });
            if row.polls < self.polls_max {
                actions.push(Action::Poll { at });
            }
        }
        actions.extend(
            state
                .requests
                .iter()
                .map(|(requester, grantor, ask)| Action::Serve {
                    requester: *requester,
                    grantor: *grantor,
                    ask: *ask,
                }),
        );
        actions.extend(
            state
                .grants
                .iter()
                .map(|(grantor, recipient, cumulative)| Action::Receive {
                    grantor: *grantor,
                    recipient: *recipient,
                    cumulative: *cumulative,
                }),
        );
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Admit { at, hits } => state.rows[at].change(|row| row.consumed += hits),
            Action::Wait { at, hits } => state.rows[at].change(|row| row.tokens.set_largest_waiter(hits)),
            Action::Poll { at } => {
                let peers = (0..self.shares.len())
                    .filter(|peer| *peer != at)
                    .map(|peer| (peer, 1));
                let requests = state.rows[at].change(|row| {
                    row.polls += 1;
                    // Far enough apart that what was lost is asked for again.
                    let now = Duration::from_secs(row.polls as u64);
                    row.tokens.poll_asks(now, row.remaining(), (1, 1), peers)
                });
                state
                    .requests
                    .extend(requests.into_iter().map(|(grantor, ask)| (at, grantor, ask)));
            }
            Action::Serve {
                requester,
                grantor,
                ask,
            } => {
                let answer = state.rows[grantor].change(|row| {
                    let allowance = row.tokens.allowance(row.share);
                    let mut purse = RowAccount {
                        allowance,
                        consumed: &mut row.consumed,
                    };
                    row.tokens
                        .handle_ask(requester, ask, requester > grantor, &mut purse)
                });
                state
                    .grants
                    .extend((answer.granted > 0).then_some((grantor, requester, answer.granted)));
            }
            Action::Receive {
                grantor,
                recipient,
                cumulative,
            } => {
                state.rows[recipient]
                    .change(|row| row.received[grantor] += row.tokens.handle_grant(grantor, cumulative));
            }
        }
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFETY_PROPERTY, |model: &Self, state: &State| {
                total_admitted(state) <= model.limit()
            }),
            Property::always(CONSERVATION_PROPERTY, |model: &Self, state: &State| {
                let left: u64 = state.rows.iter().map(|row| row.remaining()).sum();
                total_admitted(state) + left + tokens_in_flight(state) == model.limit()
            }),
            Property::sometimes(
                "one replica admits the whole limit",
                |model: &Self, state: &State| {
                    let whole = |row: &HashedCow<Row>| row.tokens.admitted(row.consumed) == model.limit();
                    state.rows.iter().any(whole)
                },
            ),
        ]
    }
}

fn total_admitted(state: &State) -> u64 {
    state
        .rows
        .iter()
        .map(|row| row.tokens.admitted(row.consumed))
        .sum()
}

/// Returns the tokens that were granted, but that their recipients have not received yet.
fn tokens_in_flight(state: &State) -> u64 {
    let per_grantor = |(grantor, row): (usize, &HashedCow<Row>)| -> u64 {
        let undelivered = |(recipient, hits): (usize, u64)| hits - state.rows[recipient].received[grantor];
        row.tokens.granted().map(undelivered).sum()
    };
    state.rows.iter().enumerate().map(per_grantor).sum()
}

fn transfers(shares: &[u64], hits: &[u64]) -> TransferModel {
    TransferModel {
        shares: shares.to_vec(),
        request_costs: hits.to_vec(),
        polls_max: 2,
        rules: SafetyRules::ALL,
    }
}

#[test]
fn transfers_never_make_or_lose_a_right() {
    assert_holds("two replicas", &transfers(&[2, 1], &[1]));
    assert_holds("two replicas, two sizes", &transfers(&[2, 2], &[1, 3]));
    assert_holds("three replicas", &transfers(&[1, 1, 1], &[1]));
    assert_holds("three replicas, need of two", &transfers(&[1, 1, 0], &[2]));
}

#[test]
fn without_the_deduction_a_right_is_spent_by_giver_and_taker() {
    let rules = SafetyRules {
        deduct_before_grant: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no deduction",
        SAFETY_PROPERTY,
        TransferModel {
            rules,
            ..transfers(&[2, 1], &[1])
        },
    );
}
