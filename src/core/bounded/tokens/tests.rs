use std::time::Duration;

use super::{EMPTY_PEER_RETRY_DELAY, RETRY_DELAY_MAX, RETRY_DELAY_MIN};
use crate::bounded::*;

/// An account with a fixed allowance.
struct FixedAccount {
    allowance: u64,
    consumed_tokens: u64,
}

impl TokenAccount for FixedAccount {
    fn left(&self) -> u64 {
        self.allowance - self.consumed_tokens
    }
    fn deduct(&mut self, hits: u64) -> u64 {
        let hits = hits.min(self.left());
        self.consumed_tokens += hits;
        hits
    }
}

fn fixed_account(allowance: u64) -> FixedAccount {
    FixedAccount {
        allowance,
        consumed_tokens: 0,
    }
}

fn token_request(held: u64, target: u64, need: u64) -> TokenRequest {
    TokenRequest { held, target, need }
}

const NOW: Duration = Duration::from_millis(1);

#[test]
fn a_giver_grants_half_and_at_least_the_need_if_it_is_there() {
    for (left, need, given) in [
        (9, 0, 4),
        (9, 1, 5),
        (9, 5, 5),
        (9, 7, 7),
        (9, 9, 9),
        (9, 20, 9),
        (1, 0, 0),
        (1, 1, 1),
        (0, 3, 0),
    ] {
        let (mut exchange, mut account) = (TokenExchange::<u8>::new(), fixed_account(left));
        let answer = exchange.handle_ask(1, token_request(0, 100, need), true, &mut account);
        assert_eq!(
            answer,
            TokenReply {
                granted: given,
                empty: given == left
            },
            "left {left}, need {need}"
        );
        assert_eq!(
            (
                account.consumed_tokens,
                exchange.admitted(account.consumed_tokens)
            ),
            (given, 0)
        );
    }
    let mut account = fixed_account(9);
    assert_eq!(
        TokenExchange::<u8>::new()
            .handle_ask(1, token_request(0, 2, 0), true, &mut account)
            .granted,
        2
    );
}

#[test]
fn a_repeated_or_replayed_ask_moves_nothing_twice() {
    let (mut exchange, mut account) = (TokenExchange::<u8>::new(), fixed_account(8));
    assert_eq!(
        exchange
            .handle_ask(1, token_request(0, 8, 0), true, &mut account)
            .granted,
        4
    );
    assert_eq!(
        exchange
            .handle_ask(1, token_request(0, 8, 0), true, &mut account)
            .granted,
        4
    );
    assert_eq!(
        exchange
            .handle_ask(1, token_request(4, 12, 0), true, &mut account)
            .granted,
        6
    );
    assert_eq!(
        exchange
            .handle_ask(1, token_request(0, 8, 8), true, &mut account)
            .granted,
        6
    );
    // A requester that claims to have received more than was granted gets no new tokens.
    assert_eq!(
        exchange
            .handle_ask(1, token_request(7, 100, 9), true, &mut account)
            .granted,
        6
    );
    assert_eq!(account.consumed_tokens, 6);
}

#[test]
fn of_two_that_lack_rights_the_lower_yields_all_and_the_higher_nothing() {
    let mut giver = TokenExchange::<u8>::new();
    giver.set_largest_waiter(5);
    let mut account = fixed_account(3);
    let refused = giver.handle_ask(1, token_request(0, 9, 1), false, &mut account);
    assert_eq!(
        refused,
        TokenReply {
            granted: 0,
            empty: false
        }
    );
    assert_eq!(
        giver
            .handle_ask(1, token_request(0, 9, 0), true, &mut account)
            .granted,
        0
    );
    assert_eq!(
        giver
            .handle_ask(1, token_request(0, 9, 1), true, &mut account)
            .granted,
        3
    );
    // The grantor has enough tokens for its own waiting request, so priority does not matter.
    let mut account = fixed_account(6);
    assert_eq!(
        giver
            .handle_ask(2, token_request(0, 9, 1), false, &mut account)
            .granted,
        3
    );
}

/// Serves a waiting request of `hits` if the account has enough tokens.
fn try_admit_waiter(exchange: &mut TokenExchange<u8>, account: &mut FixedAccount, hits: u64) -> bool {
    let served = account.left() >= hits;
    if served {
        account.deduct(hits);
        exchange.set_largest_waiter(0);
    }
    served
}

#[test]
fn of_two_needs_that_only_one_can_have_one_is_served_and_the_other_denied_for_certain() {
    for (left_a, left_b) in (0..=5).map(|left| (left, 5 - left)) {
        let (mut a, mut b) = (TokenExchange::<u8>::new(), TokenExchange::<u8>::new());
        let (mut pa, mut pb) = (fixed_account(left_a), fixed_account(left_b));
        a.set_largest_waiter(4);
        b.set_largest_waiter(4);
        let mut served = [false; 2];
        for round in 1..=3 {
            // Both replicas send requests before either gets a reply. Granting halves would then move tokens back and forth.
            served[0] |= !served[0] && try_admit_waiter(&mut a, &mut pa, 4);
            served[1] |= !served[1] && try_admit_waiter(&mut b, &mut pb, 4);
            let of_a = a.poll_asks(NOW * (round * 100), pa.left(), (0, 1), [(1, 5)]);
            let of_b = b.poll_asks(NOW * (round * 100), pb.left(), (0, 1), [(0, 5)]);
            let to_a = of_a
                .iter()
                .map(|(_, token_request)| b.handle_ask(0, *token_request, true, &mut pb))
                .collect::<Vec<_>>();
            let to_b = of_b
                .iter()
                .map(|(_, token_request)| a.handle_ask(1, *token_request, false, &mut pa))
                .collect::<Vec<_>>();
            pa.allowance += to_a
                .iter()
                .map(|answer| a.handle_answer(1, *answer, NOW))
                .sum::<u64>();
            pb.allowance += to_b
                .iter()
                .map(|answer| b.handle_answer(0, *answer, NOW))
                .sum::<u64>();
        }
        let denied = [a.is_exhausted([1]), b.is_exhausted([0])];
        assert!(served[0] != served[1], "{left_a} and {left_b}: {served:?}");
        assert_eq!(
            [served[0] || denied[0], served[1] || denied[1]],
            [true; 2],
            "{left_a} and {left_b}"
        );
    }
}

#[test]
fn grants_merge_by_maximum() {
    let mut exchange = TokenExchange::<u8>::new();
    assert_eq!(
        [(1, 5), (1, 3), (1, 5), (2, 4), (1, 6)].map(|(g, sum)| exchange.handle_grant(g, sum)),
        [5, 0, 0, 4, 1]
    );
    assert_eq!(exchange.allowance(10), 20);
}

#[test]
fn the_richest_are_asked_three_at_a_time_and_again_only_after_a_pause() {
    let mut exchange = TokenExchange::<u8>::new();
    let peers = [(1, 5), (2, 9), (3, 0), (4, 7), (5, 6)];
    assert!(exchange.poll_asks(NOW, 1, (1, 4), peers).is_empty());
    let asks = exchange.poll_asks(NOW, 0, (1, 4), peers);
    assert_eq!(
        asks.as_slice(),
        [2, 4, 5].map(|peer| (peer, token_request(0, 4, 0)))
    );
    assert!(exchange.poll_asks(NOW, 0, (1, 4), peers).is_empty());
    // A reply allows a request to the next peer. A peer that has no tokens is not asked again.
    exchange.handle_answer(
        4,
        TokenReply {
            granted: 0,
            empty: true,
        },
        NOW,
    );
    assert_eq!(
        exchange.poll_asks(NOW, 0, (1, 4), peers).as_slice(),
        [(1, token_request(0, 4, 0))]
    );
    let retry = exchange.poll_timeout(NOW).unwrap();
    assert_eq!(retry, NOW + RETRY_DELAY_MIN);
    assert_eq!(
        exchange.poll_asks(retry, 0, (1, 4), peers).as_slice(),
        [2, 5, 1].map(|peer| (peer, token_request(0, 4, 0)))
    );
    assert_eq!(exchange.poll_timeout(retry).unwrap(), retry + RETRY_DELAY_MIN * 2);
}

#[test]
fn a_denial_is_certain_once_all_live_peers_are_empty_and_until_something_is_heard() {
    let mut exchange = TokenExchange::<u8>::new();
    exchange.set_largest_waiter(1);
    assert!(exchange.is_exhausted([]));
    let asks = exchange.poll_asks(NOW, 0, (1, 1), [(1, 0), (2, 0)]);
    assert_eq!(
        asks.len(),
        2,
        "who waits asks even those believed to have nothing"
    );
    exchange.handle_answer(
        1,
        TokenReply {
            granted: 0,
            empty: true,
        },
        NOW,
    );
    assert!(!exchange.is_exhausted([1, 2]));
    assert!(exchange.is_exhausted([1]));
    exchange.handle_answer(
        2,
        TokenReply {
            granted: 0,
            empty: true,
        },
        NOW,
    );
    assert!(exchange.is_exhausted([1, 2]));
    assert!(
        exchange
            .poll_asks(NOW * 500, 0, (1, 1), [(1, 0), (2, 0)])
            .is_empty()
    );
    // The peers may have gained tokens since, and their notifications may have been lost.
    assert_eq!(exchange.poll_timeout(NOW), Some(NOW + EMPTY_PEER_RETRY_DELAY));
    for (at, asked) in [
        (NOW + EMPTY_PEER_RETRY_DELAY, 2),
        (NOW + EMPTY_PEER_RETRY_DELAY + RETRY_DELAY_MAX, 0),
    ] {
        let again = exchange.poll_asks(at, 0, (1, 1), [(1, 0), (2, 0)]);
        assert_eq!((again.len(), exchange.is_exhausted([1, 2])), (asked, true));
    }
    exchange.handle_gain_of(2);
    assert!(!exchange.is_exhausted([1, 2]));
    assert_eq!(exchange.handle_grant(1, 1), 1);
    assert!(!exchange.is_exhausted([1]));
}

#[test]
fn an_empty_reply_that_a_gain_has_overtaken_causes_one_more_request() {
    let mut exchange = TokenExchange::<u8>::new();
    let empty = TokenReply {
        granted: 0,
        empty: true,
    };
    exchange.set_largest_waiter(1);
    for has_gained in [true, false] {
        assert_eq!(exchange.poll_asks(NOW, 0, (1, 1), [(1, 0)]).len(), 1);
        if has_gained {
            exchange.handle_gain_of(1);
        }
        exchange.handle_answer(1, empty, NOW);
        assert_eq!(exchange.is_exhausted([1]), !has_gained);
    }
}

#[test]
fn a_gain_between_two_empty_replies_to_earlier_requests_is_remembered() {
    let mut exchange = TokenExchange::<u8>::new();
    let empty = TokenReply {
        granted: 0,
        empty: true,
    };
    let retry_at = NOW + RETRY_DELAY_MAX;
    exchange.set_largest_waiter(1);
    for at in [NOW, retry_at] {
        assert_eq!(exchange.poll_asks(at, 0, (1, 1), [(1, 0)]).len(), 1);
    }
    exchange.handle_answer(1, empty, retry_at);
    assert!(exchange.is_exhausted([1]));
    exchange.handle_gain_of(1);
    exchange.handle_answer(1, empty, retry_at);
    assert!(!exchange.is_exhausted([1]));
    assert_eq!(exchange.poll_asks(retry_at, 0, (1, 1), [(1, 0)]).len(), 1);
}

#[test]
fn a_peer_that_grants_its_last_tokens_after_a_gain_is_not_asked_again() {
    let mut exchange = TokenExchange::<u8>::new();
    let last_token = TokenReply {
        granted: 1,
        empty: true,
    };
    exchange.set_largest_waiter(2);
    assert_eq!(exchange.poll_asks(NOW, 0, (1, 1), [(1, 0)]).len(), 1);
    exchange.handle_gain_of(1);
    assert_eq!(exchange.handle_answer(1, last_token, NOW), 1);
    assert!(exchange.is_exhausted([1]));
    assert!(exchange.poll_asks(NOW, 1, (1, 1), [(1, 0)]).is_empty());
}

#[test]
fn an_empty_reply_does_not_count_after_a_later_one_with_tokens_left() {
    let mut exchange = TokenExchange::<u8>::new();
    let reply = |empty| TokenReply { granted: 1, empty };
    exchange.set_largest_waiter(2);
    assert_eq!(exchange.poll_asks(NOW, 0, (1, 1), [(1, 0)]).len(), 1);
    exchange.handle_answer(1, reply(false), NOW);
    exchange.handle_answer(1, reply(true), NOW);
    assert!(!exchange.is_exhausted([1]));

    assert_eq!(exchange.poll_asks(NOW, 1, (1, 1), [(1, 0)]).len(), 1);
    exchange.handle_answer(1, reply(true), NOW);
    assert!(exchange.is_exhausted([1]));
}

#[test]
fn the_backoff_of_a_prefetch_delays_no_client_request() {
    let mut exchange = TokenExchange::<u8>::new();
    for (waiting, asks) in [(0, 1), (0, 0), (1, 1), (1, 0)] {
        exchange.set_largest_waiter(waiting);
        assert_eq!(exchange.poll_asks(NOW, 0, (1, 1), [(1, 1)]).len(), asks);
    }
}

#[test]
fn the_low_water_mark_is_an_eighth_of_the_share_and_at_least_one() {
    assert_eq!(
        [0, 1, 15, 16, 800].map(TokenExchange::<u8>::low_water),
        [1, 1, 1, 2, 100]
    );
}
