//! Model checks token transfers: the real [`TokenExchange`] of one row at three replicas. Every request and grant that was ever
//! sent can arrive at any time, at whichever process has the address by then.

use std::collections::BTreeSet;
use std::time::Duration;

use stateright::{Model, Property};
use weir_rules::{KeyHash, Period, RowKey, RuleId, UnixMillis};

use super::{HashedCow, assert_properties_hold, assert_violates};
use crate::bounded::safety_rules::SafetyRules;
use crate::bounded::tokens::{TokenAccount, TokenExchange, TokenReply, TokenRequest};
use crate::bounded::transfer::recipient::{is_recipient, recipient_header};
use crate::gossip::codec::{Transfer, TransferKind};

const SAFETY_PROPERTY: &str = "never more than the limit is admitted";
const CONSERVATION_PROPERTY: &str = "no right is lost or made";

#[derive(Clone, Debug)]
struct TransferModel {
    initial_shares: Vec<u64>,
    /// The costs of the arriving requests, in hits.
    request_costs: Vec<u64>,
    /// The number of times that each replica may poll for tokens.
    polls_max: usize,
    /// Whether the last replica is a restart of the first at the same address.
    has_restart: bool,
    /// Whether frames of replies name their recipient. Versions up to 0.8.0 do not.
    names_recipient: bool,
    rules: SafetyRules,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    rows: Vec<HashedCow<Row>>,
    /// Every token request sent, as (requester, grantor, request).
    sent_token_requests: BTreeSet<(usize, usize, TokenRequest)>,
    /// Every reply sent, as (grantor, requester, cumulative tokens). Its receiver sees only [`TransferModel::reply_frame`].
    published_grants: BTreeSet<(usize, usize, u64)>,
    has_restarted: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Row {
    token_exchange: TokenExchange<usize>,
    received_by_grantor: Vec<u64>,
    consumed_tokens: u64,
    share: u64,
    poll_count: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Admit {
        replica: usize,
        hits: u64,
    },
    /// A client request that costs `hits` waits because the replica has too few tokens. A `hits` of 0 means that the request
    /// stops waiting.
    WaitForTokens {
        replica: usize,
        hits: u64,
    },
    PollTokenRequests {
        replica: usize,
    },
    Restart,
    AnswerTokenRequest {
        requester: usize,
        grantor: usize,
        request: TokenRequest,
    },
    ReceiveGrant {
        grantor: usize,
        recipient: usize,
        cumulative_tokens: u64,
    },
}

struct RowAccount<'a> {
    allowance: u64,
    consumed_tokens: &'a mut u64,
}

impl TokenAccount for RowAccount<'_> {
    fn left(&self) -> u64 {
        self.allowance.saturating_sub(*self.consumed_tokens)
    }
    fn deduct(&mut self, hits: u64) -> u64 {
        let hits = hits.min(self.left());
        *self.consumed_tokens += hits;
        hits
    }
}

impl Row {
    fn remaining_tokens(&self) -> u64 {
        self.token_exchange
            .allowance(self.share)
            .saturating_sub(self.consumed_tokens)
    }
}

impl TransferModel {
    fn limit(&self) -> u64 {
        self.initial_shares.iter().sum()
    }

    /// Returns the running replica that has the address of `replica`.
    fn process_at(&self, state: &State, replica: usize) -> usize {
        let last = self.initial_shares.len() - 1;
        match self.has_restart && [0, last].contains(&replica) {
            true if state.has_restarted => last,
            true => 0,
            false => replica,
        }
    }

    /// Returns the frame in which a grantor tells `requester` its total.
    fn reply_frame(&self, requester: usize, granted: u64) -> Vec<Transfer> {
        let (rule, window, key) = (RuleId(1), Period::Minute.window_at(UnixMillis(0)), KeyHash(1));
        let reply = Transfer {
            key: RowKey { rule, window, key },
            kind: TransferKind::Answer(TokenReply {
                granted,
                empty: false,
            }),
        };
        let header = recipient_header(&[reply], requester as u64).filter(|_| self.names_recipient);
        header.into_iter().chain([reply]).collect()
    }
}

impl Model for TransferModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let row = |share: &u64| {
            let tokens = TokenExchange::new().with_safety_rules(self.rules);
            let received = vec![0; self.initial_shares.len()];
            HashedCow::new(Row {
                token_exchange: tokens,
                received_by_grantor: received,
                consumed_tokens: 0,
                share: *share,
                poll_count: 0,
            })
        };
        let rows = self.initial_shares.iter().map(row).collect();
        vec![State {
            rows,
            sent_token_requests: BTreeSet::new(),
            published_grants: BTreeSet::new(),
            has_restarted: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend((self.has_restart && !state.has_restarted).then_some(Action::Restart));
        for (at, row) in state
            .rows
            .iter()
            .enumerate()
            .filter(|(at, _)| self.process_at(state, *at) == *at)
        {
            for hits in self.request_costs.iter().copied() {
                let able = row.remaining_tokens() >= hits;
                actions.push(if able {
                    Action::Admit { replica: at, hits }
                } else {
                    Action::WaitForTokens { replica: at, hits }
                });
            }
            actions.push(Action::WaitForTokens { replica: at, hits: 0 });
            if row.poll_count < self.polls_max {
                actions.push(Action::PollTokenRequests { replica: at });
            }
        }
        actions.extend(state.sent_token_requests.iter().map(|(requester, grantor, ask)| {
            Action::AnswerTokenRequest {
                requester: *requester,
                grantor: self.process_at(state, *grantor),
                request: *ask,
            }
        }));
        actions.extend(
            state
                .published_grants
                .iter()
                .map(|(grantor, recipient, cumulative)| Action::ReceiveGrant {
                    grantor: *grantor,
                    recipient: *recipient,
                    cumulative_tokens: *cumulative,
                }),
        );
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Restart => state.has_restarted = true,
            Action::Admit { replica: at, hits } => state.rows[at].modify(|row| row.consumed_tokens += hits),
            Action::WaitForTokens { replica: at, hits } => {
                state.rows[at].modify(|row| row.token_exchange.set_largest_waiter(hits));
            }
            Action::PollTokenRequests { replica: at } => {
                let peers = (0..self.initial_shares.len())
                    .filter(|peer| *peer != at && self.process_at(last, *peer) == *peer)
                    .map(|peer| (peer, 1));
                let requests = state.rows[at].modify(|row| {
                    row.poll_count += 1;
                    // Polls are one second apart, which is long enough for lost token requests to be repeated.
                    let now = Duration::from_secs(row.poll_count as u64);
                    row.token_exchange
                        .poll_asks(now, row.remaining_tokens(), (1, 1), peers)
                });
                state
                    .sent_token_requests
                    .extend(requests.into_iter().map(|(grantor, ask)| (at, grantor, ask)));
            }
            Action::AnswerTokenRequest {
                requester,
                grantor,
                request: ask,
            } => {
                let answer = state.rows[grantor].modify(|row| {
                    let allowance = row.token_exchange.allowance(row.share);
                    let mut purse = RowAccount {
                        allowance,
                        consumed_tokens: &mut row.consumed_tokens,
                    };
                    row.token_exchange
                        .handle_ask(requester, ask, requester > grantor, &mut purse)
                });
                state.published_grants.extend((answer.granted > 0).then_some((
                    grantor,
                    requester,
                    answer.granted,
                )));
            }
            Action::ReceiveGrant {
                grantor,
                recipient,
                cumulative_tokens: cumulative,
            } => {
                let receiver = self.process_at(last, recipient);
                if is_recipient(&self.reply_frame(recipient, cumulative), receiver as u64) == Some(false) {
                    return None;
                }
                state.rows[receiver].modify(|row| {
                    if row.token_exchange.has_asked(grantor) {
                        row.received_by_grantor[grantor] +=
                            row.token_exchange.handle_grant(grantor, cumulative);
                    }
                });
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
                let left: u64 = state.rows.iter().map(|row| row.remaining_tokens()).sum();
                total_admitted(state) + left + tokens_in_flight(state) == model.limit()
            }),
            Property::sometimes(
                "one replica admits the whole limit",
                |model: &Self, state: &State| {
                    let whole = |row: &HashedCow<Row>| {
                        row.token_exchange.admitted(row.consumed_tokens) == model.limit()
                    };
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
        .map(|row| row.token_exchange.admitted(row.consumed_tokens))
        .sum()
}

/// Returns the tokens that were granted, but that their recipients have not received yet.
fn tokens_in_flight(state: &State) -> u64 {
    let per_grantor = |(grantor, row): (usize, &HashedCow<Row>)| -> u64 {
        let undelivered = |(recipient, hits): (usize, u64)| {
            hits.saturating_sub(state.rows[recipient].received_by_grantor[grantor])
        };
        row.token_exchange.granted().map(undelivered).sum()
    };
    state.rows.iter().enumerate().map(per_grantor).sum()
}

fn transfer_model(shares: &[u64], hits: &[u64]) -> TransferModel {
    TransferModel {
        initial_shares: shares.to_vec(),
        request_costs: hits.to_vec(),
        polls_max: 2,
        has_restart: false,
        names_recipient: true,
        rules: SafetyRules::ALL,
    }
}

#[test]
fn transfers_never_make_or_lose_a_right() {
    assert_properties_hold("two replicas", &transfer_model(&[2, 1], &[1]));
    assert_properties_hold("two replicas, two sizes", &transfer_model(&[2, 2], &[1, 3]));
    assert_properties_hold("three replicas", &transfer_model(&[1, 1, 1], &[1]));
    assert_properties_hold("three replicas, need of two", &transfer_model(&[1, 1, 0], &[2]));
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
            ..transfer_model(&[2, 1], &[1])
        },
    );
}

#[test]
fn a_restarted_replica_spends_the_grants_of_its_predecessor_only_if_replies_name_no_recipient() {
    let model = TransferModel {
        has_restart: true,
        ..transfer_model(&[0, 2, 0], &[1])
    };
    assert_properties_hold("restart", &model);
    let names_recipient = false;
    assert_violates(
        "no recipient",
        SAFETY_PROPERTY,
        TransferModel {
            names_recipient,
            ..model
        },
    );
}
