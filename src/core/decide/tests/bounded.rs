//! Tests of decisions in bounded mode.

use std::collections::HashMap;
use std::sync::Arc;

use proptest::prelude::*;
use weir_rules::{
    GossipSendThresholds, Hits, KeyHash, NoSharePolicy, OverflowPolicy, Period, RowKey, Rule, SyncMode,
    UnixMillis, Window,
};

use super::tests::{
    ALICE, NOW, build_limiter, charge_for_rule, find_row, is_admitted, parse_rule, remaining_per_window,
};
use crate::bounded::Shares;
use crate::decide::*;
use crate::table::RowRef;

/// Maps each limit to this replica's share of tokens.
struct SharesByLimit(HashMap<u64, u64>);

impl Shares for SharesByLimit {
    fn share(&self, limit: u64, _key: KeyHash, _window: Window) -> u64 {
        self.0.get(&limit).copied().unwrap_or(0)
    }

    fn is_decided(&self, _start: UnixMillis) -> bool {
        true
    }
}

fn build_bounded_limiter<const N: usize>(rules: Vec<Rule>, shares: [(u64, u64); N]) -> Limiter {
    let limiter = build_limiter(rules, SyncMode::Bounded);
    limiter
        .counters()
        .set_shares(Box::new(SharesByLimit(shares.into())));
    limiter
}

fn shortfall_hits(decision: &Decision) -> Vec<u64> {
    decision.short.iter().map(|short| short.hits).collect()
}

#[test]
fn without_a_share_nothing_is_admitted_and_rights_are_wanted() {
    let limiter = build_limiter(vec![parse_rule("a", &["5/minute"])], SyncMode::Bounded);
    let denied = limiter.check(&[charge_for_rule(0)], NOW);
    assert_eq!(denied.outcome, Outcome::Denied { window: 0 });
    assert_eq!(
        (remaining_per_window(&denied), shortfall_hits(&denied)),
        (vec![0], vec![1])
    );
}

#[test]
fn a_node_asks_for_tokens_beyond_its_allowance_until_the_limit_is_reached() {
    let a = parse_rule("a", &["10/minute"]);
    let limiter = build_bounded_limiter(vec![a.clone()], [(10, 4)]);
    let counters = Arc::clone(limiter.counters());
    let three = Charge {
        hits: Hits::try_new(3).unwrap(),
        ..charge_for_rule(0)
    };
    assert_eq!(remaining_per_window(&limiter.check(&[three], NOW)), [7]);
    let short = limiter.check(&[three], NOW);
    assert_eq!(
        (short.outcome, shortfall_hits(&short)),
        (Outcome::Denied { window: 0 }, vec![3])
    );
    assert_eq!(short.reason, DenialReason::NoRights);
    let row = find_row(&limiter, &a, NOW);
    assert_eq!(short.short[0].row, row);
    // The node asks replication for tokens and is granted two, so the request is admitted.
    assert!(limiter.want(&short.short));
    assert_eq!(counters.take_wanted(), Some(short.short[0]));
    assert_eq!(counters.take_wanted(), None);
    counters.raise_allowance(row, 6);
    assert_eq!(remaining_per_window(&limiter.check(&[three], NOW)), [4]);
    let view = counters.view(row).unwrap();
    assert!(view.bounded && view.replicated);
    assert_eq!((view.own, view.allowance, view.rights()), (6, 6, 0));
    // Peers have spent two hits. A request that costs two may still get tokens from a peer, but one that costs three cannot.
    counters.replace_peers(row, 2);
    let two = Charge {
        hits: Hits::try_new(2).unwrap(),
        ..charge_for_rule(0)
    };
    assert_eq!(shortfall_hits(&limiter.check(&[two], NOW)), [2]);
    let denied = limiter.check(&[three], NOW);
    assert_eq!((is_admitted(&denied), shortfall_hits(&denied)), (false, vec![]));
    assert_eq!(denied.reason, DenialReason::Limit);
}

#[test]
fn remaining_includes_the_hits_that_arrive_before_the_response() {
    let rule = parse_rule("a", &["3/minute"]);
    let limiter = build_bounded_limiter(vec![rule.clone()], [(3, 1)]);
    let charges = [charge_for_rule(0)];
    let mut decision = limiter.check(&charges, NOW);
    let row = find_row(&limiter, &rule, NOW);
    let mut remaining_after = |peer_hits, now| {
        limiter.counters().replace_peers(row, peer_hits);
        limiter.refresh_remaining(&charges, &mut decision, now);
        remaining_per_window(&decision)
    };
    // Having no token left is not the end of the limit.
    assert_eq!(remaining_after(0, NOW), [2]);
    assert_eq!(remaining_after(1, NOW), [1]);
    // The response describes the window that counted the request.
    assert_eq!(remaining_after(2, UnixMillis(NOW.0 + 60_000)), [1]);
}

#[test]
fn rights_that_went_to_and_fro_are_all_spent_though_own_then_passes_the_limit() {
    let a = parse_rule("a", &["5/minute"]);
    let limiter = build_bounded_limiter(vec![a.clone()], [(5, 5)]);
    let row = find_row(&limiter, &a, NOW);
    for turn in 1..=4 {
        assert_eq!(limiter.counters().take_rights(row, 3), Some(3));
        limiter.counters().raise_allowance(row, 5 + 3 * turn);
    }
    let admitted = (0..10).filter(|_| is_admitted(&limiter.check(&[charge_for_rule(0)], NOW)));
    assert_eq!(admitted.count(), 5);
    assert_eq!(limiter.counters().view(row).unwrap().own, 17);
}

#[test]
fn once_the_peers_are_known_to_have_spent_the_rest_a_denial_wants_nothing() {
    let a = parse_rule("a", &["9/minute"]);
    let limiter = build_bounded_limiter(vec![a.clone()], [(9, 3)]);
    (0..3).for_each(|_| assert!(is_admitted(&limiter.check(&[charge_for_rule(0)], NOW))));
    assert_eq!(shortfall_hits(&limiter.check(&[charge_for_rule(0)], NOW)), [1]);
    let row = find_row(&limiter, &a, NOW);
    // No peer has tokens left, so replication marks the window as full.
    limiter.counters().replace_peers(row, 9);
    let denied = limiter.check(&[charge_for_rule(0)], NOW);
    assert_eq!((is_admitted(&denied), shortfall_hits(&denied)), (false, vec![]));
    // A peer turns out to have tokens, so the window is no longer full.
    limiter.counters().replace_peers(row, 4);
    assert_eq!(shortfall_hits(&limiter.check(&[charge_for_rule(0)], NOW)), [1]);
}

#[test]
fn rights_that_were_given_away_and_not_spent_are_known_to_be_somewhere() {
    let a = parse_rule("a", &["5/minute"]);
    let limiter = build_bounded_limiter(vec![a.clone()], [(5, 5)]);
    let row = find_row(&limiter, &a, NOW);
    assert!(is_admitted(&limiter.check(&[charge_for_rule(0)], NOW)));
    assert_eq!(limiter.counters().take_rights(row, 4), Some(4));
    // The peer that received the four tokens has spent one, so three can be requested back.
    limiter.counters().replace_peers_less(row, 1, 4);
    let denied = limiter.check(&[charge_for_rule(0)], NOW);
    assert_eq!((is_admitted(&denied), shortfall_hits(&denied)), (false, vec![1]));
    let view = limiter.counters().view(row).unwrap();
    assert_eq!(
        (view.own, view.peers, view.outstanding, view.total()),
        (5, 0, 3, 2)
    );
    limiter.counters().replace_peers_less(row, 4, 4);
    assert!(shortfall_hits(&limiter.check(&[charge_for_rule(0)], NOW)).is_empty());
    limiter.counters().raise_allowance(row, 6);
    limiter.counters().replace_peers_less(row, 3, 4);
    let last = limiter.check(&[charge_for_rule(0)], NOW);
    assert_eq!((is_admitted(&last), remaining_per_window(&last)), (true, vec![0]));
}

#[test]
fn a_request_counts_in_all_windows_or_spends_rights_in_none() {
    let a = parse_rule("a", &["5/second", "50/minute", "500/hour"]);
    let limiter = build_bounded_limiter(vec![a], [(5, 5), (50, 2), (500, 400)]);
    let rights = || {
        let mut rights = Vec::new();
        limiter
            .counters()
            .for_each_live(|_, view| rights.push(view.rights()));
        rights.sort_unstable();
        rights
    };
    assert_eq!(
        remaining_per_window(&limiter.check(&[charge_for_rule(0)], NOW)),
        [4, 49, 499]
    );
    assert_eq!(
        remaining_per_window(&limiter.check(&[charge_for_rule(0)], NOW)),
        [3, 48, 498]
    );
    for _ in 0..10 {
        let short = limiter.check(&[charge_for_rule(0)], NOW);
        assert_eq!(short.outcome, Outcome::Denied { window: 1 });
        assert_eq!(
            (remaining_per_window(&short), shortfall_hits(&short)),
            (vec![3, 0, 498], vec![1])
        );
        assert_eq!(rights(), [0, 3, 398]);
    }
    // Two windows lack tokens, and the decision lists both.
    let four = Charge {
        hits: Hits::try_new(4).unwrap(),
        ..charge_for_rule(0)
    };
    let second = NOW.plus(std::time::Duration::from_secs(1));
    let of_two = Limiter::check(&limiter, &[four], second);
    assert_eq!((is_admitted(&of_two), shortfall_hits(&of_two)), (false, vec![4]));
    // If one window is full, tokens for the other windows would not help, so none are requested.
    let full = Charge {
        hits: Hits::try_new(4).unwrap(),
        ..charge_for_rule(0)
    };
    let denied = limiter.check(&[full], NOW);
    assert_eq!((is_admitted(&denied), shortfall_hits(&denied)), (false, vec![]));
    assert_eq!(denied.outcome, Outcome::Denied { window: 1 });
}

#[test]
fn windows_that_lack_rights_are_all_named() {
    let a = parse_rule("a", &["5/second", "50/minute"]);
    let limiter = build_bounded_limiter(vec![a], [(5, 1), (50, 1)]);
    assert!(is_admitted(&limiter.check(&[charge_for_rule(0)], NOW)));
    let two = Charge {
        hits: Hits::try_new(2).unwrap(),
        ..charge_for_rule(0)
    };
    let short = limiter.check(&[two], NOW);
    assert_eq!(shortfall_hits(&short), [2, 2]);
    assert_ne!(short.short[0].row, short.short[1].row);
}

#[test]
fn near_the_end_of_its_rights_a_row_is_due_and_far_from_it_it_is_not() {
    let limiter = build_bounded_limiter(vec![parse_rule("a", &["1000/minute"])], [(1000, 100)]);
    let due: Vec<SyncAction> = (0..100)
        .map(|_| limiter.check(&[charge_for_rule(0)], NOW).due)
        .collect();
    assert!(due[..15].iter().all(|due| *due == SyncAction::No), "{due:?}");
    // The response does not wait for replication, because no peer depends on these hits.
    assert!(due[20..].iter().all(|due| *due == SyncAction::Wake), "{due:?}");
}

#[test]
fn a_key_without_room_is_denied_or_passes_uncounted_as_configured() {
    for (overflow, passes) in [(OverflowPolicy::Deny, false), (OverflowPolicy::Allow, true)] {
        let rules = vec![
            parse_rule("a", &["5/minute"]),
            parse_rule("b", &["5/minute", "50/hour"]),
        ];
        let limiter = Limiter::new(rules, SyncMode::Bounded, GossipSendThresholds::default(), 64);
        limiter
            .counters()
            .set_shares(Box::new(SharesByLimit([(5, 5), (50, 50)].into())));
        limiter.set_overflow(overflow);
        // Spread the key bits evenly, as in real key hashes.
        let client = |n: u128| Charge {
            key: KeyHash((n + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)),
            ..charge_for_rule(0)
        };
        for n in 0..64 {
            assert!(is_admitted(&limiter.check(&[client(n)], NOW)));
        }
        // The second rule uses up its part of the reserve.
        for n in 0..8 {
            let _ = limiter.check(&[Charge { rule: 1, ..client(n) }], NOW);
        }
        let late = [
            client(64),
            Charge {
                rule: 1,
                ..client(64)
            },
        ];
        for charges in [&late[..1], &late[..]] {
            let decision = limiter.check(charges, NOW);
            assert_eq!(
                (is_admitted(&decision), shortfall_hits(&decision)),
                (passes, vec![])
            );
            assert!(decision.due == SyncAction::No && !decision.created);
        }
        let stats = limiter.counters().stats();
        assert!(stats.overflowed >= 2 && stats.evicted == 0, "{stats:?}");
        // In one request, a key that has a row is decided normally even if another key does not fit in the table.
        let mixed = limiter.check(&[client(0), client(64)], NOW);
        assert_eq!(
            (is_admitted(&mixed), remaining_per_window(&mixed)[0]),
            (passes, if passes { 3 } else { 4 })
        );
    }
}

#[test]
fn a_switch_to_or_from_bounded_waits_for_the_next_window() {
    let (a, b) = (
        parse_rule("a", &["5/minute", "50/hour"]),
        parse_rule("b", &["5/minute"]),
    );
    let local = Rule {
        mode: Some(SyncMode::Local),
        ..parse_rule("c", &["7/day"])
    };
    let limiter = build_limiter(vec![a.clone(), b.clone(), local], SyncMode::Gossip);
    let shares = SharesByLimit([(5, 2), (50, 0)].into());
    limiter.counters().set_shares(Box::new(shares));
    let minute = std::time::Duration::from_secs(60);
    let [first, second, third] = [0, 1, 2].map(|n| NOW.plus(minute * n));
    let modes = |at| {
        let view = limiter.counters().view(find_row(&limiter, &b, at)).unwrap();
        (view.bounded, view.allowance)
    };
    assert!(limiter.bounded_periods(first).is_empty());
    assert!(is_admitted(&limiter.check(&[charge_for_rule(1)], first)));
    limiter.set_mode(SyncMode::Bounded, first);
    assert_eq!(limiter.bounded_periods(first), [Period::Minute, Period::Hour]);
    // The current hour and minute began in gossip mode, so they need no tokens.
    let admitted = |rule, at| {
        (0..9)
            .filter(|_| is_admitted(&limiter.check(&[charge_for_rule(rule)], at)))
            .count()
    };
    assert_eq!((admitted(1, first), modes(first)), (4, (false, 0)));
    assert_eq!(
        (admitted(0, second), admitted(1, second), modes(second)),
        (2, 2, (true, 2))
    );
    limiter.set_mode(SyncMode::Gossip, second);
    assert_eq!((admitted(1, second), modes(second)), (0, (true, 2)));
    assert_eq!((admitted(1, third), modes(third)), (5, (false, 0)));
    assert_eq!(limiter.bounded_periods(second), [Period::Minute]);
    assert!(limiter.bounded_periods(third).is_empty());
    // A new limit also takes effect only at a window boundary.
    limiter.set_mode(SyncMode::Bounded, third);
    let fourth = third.plus(minute);
    limiter.set_rules(vec![a, parse_rule("b", &["50/minute"])], fourth);
    let limit = |at| limiter.check(&[charge_for_rule(1)], at).windows[0].limit;
    assert_eq!((limit(fourth), limit(fourth.plus(minute))), (5, 50));
}

#[test]
fn a_replica_without_a_share_falls_back_as_configured_until_it_has_one() {
    for (without_share, with_peers, due) in [
        (NoSharePolicy::Deny, 0, SyncAction::No),
        (NoSharePolicy::Gossip, 2, SyncAction::Await),
        (NoSharePolicy::Local, 5, SyncAction::No),
    ] {
        let a = parse_rule("a", &["5/minute"]);
        let wide = parse_rule("b", &["5/minute", "50/hour"]);
        let limiter = build_limiter(vec![a.clone(), wide], SyncMode::Bounded);
        limiter.set_without_share(without_share);
        let row = find_row(&limiter, &a, NOW);
        limiter.counters().replace_peers(row, 3);
        let decisions: Vec<_> = (0..9)
            .map(|_| limiter.check(&[charge_for_rule(0)], NOW))
            .collect();
        let admitted = decisions.iter().filter(|decision| is_admitted(decision));
        assert_eq!(admitted.count(), with_peers, "{without_share:?}");
        let denies = without_share == NoSharePolicy::Deny;
        assert_eq!(
            decisions[8].reason == DenialReason::NoShare,
            denies,
            "{without_share:?}"
        );
        assert_eq!(
            (decisions[0].due, shortfall_hits(&decisions[8]).is_empty()),
            (due, !denies)
        );
        // Any counted hits are marked for replication.
        assert_eq!(limiter.counters().take_changed().is_some(), !denies);
        // With several windows, tokens are spent in the windows that have them, and a denied request counts in none.
        let hour = hour_row(&limiter);
        limiter.counters().raise_allowance(hour, 3);
        let both: Vec<_> = (0..9)
            .map(|_| limiter.check(&[charge_for_rule(1)], NOW))
            .collect();
        let admitted = both.iter().filter(|decision| is_admitted(decision)).count() as u64;
        assert_eq!(admitted, if denies { 0 } else { 5 });
        assert_eq!(limiter.counters().view(hour).unwrap().own, admitted);
        // Once the node has a share, only its tokens decide admission.
        limiter
            .counters()
            .set_shares(Box::new(SharesByLimit([(5, 1)].into())));
        let next = NOW.plus(std::time::Duration::from_secs(60));
        let admitted = (0..9).filter(|_| is_admitted(&limiter.check(&[charge_for_rule(0)], next)));
        assert_eq!(admitted.count(), 1);
        assert!(limiter.check(&[charge_for_rule(0)], next).reason != DenialReason::NoShare);
    }
}

/// Returns Alice's row in the hourly window of rule b.
fn hour_row(limiter: &Limiter) -> RowRef {
    let key = RowKey {
        rule: limiter.rules()[1].id(Period::Hour),
        window: Period::Hour.window_at(NOW),
        key: ALICE,
    };
    limiter.counters().find_or_insert(&key, key.window.start).unwrap()
}

#[test]
fn a_share_that_is_decided_wakes_those_who_wait_for_it() {
    let a = parse_rule("a", &["5/minute"]);
    let limiter = build_limiter(vec![a.clone()], SyncMode::Bounded);
    let denied = limiter.check(&[charge_for_rule(0)], NOW);
    let mut waiting = limiter.waiting().enter(&denied.short).unwrap();
    limiter
        .counters()
        .set_shares(Box::new(SharesByLimit([(5, 2)].into())));
    let start = denied.windows[0].window.start;
    limiter
        .counters()
        .reassess(start, |_, view| view.limit.unwrap() / 2);
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    let woken = std::pin::Pin::new(&mut waiting).poll(&mut context);
    assert_eq!(woken, std::task::Poll::Ready(WakeReason::Retry));
    assert!(is_admitted(&limiter.check(&[charge_for_rule(0)], NOW)));
}

/// An operation on one of three nodes that share a limit.
#[derive(Clone, Debug)]
enum Op {
    Request {
        node: usize,
        hits: u32,
    },
    GrantTokens {
        from: usize,
        to: usize,
        wanted_tokens: u64,
    },
    ReceiveGrants {
        node: usize,
    },
    ReceiveStaleGrants {
        node: usize,
    },
}

fn any_operation() -> impl Strategy<Value = Op> {
    let node = 0usize..3;
    prop_oneof![
        4 => (node.clone(), 1u32..4).prop_map(|(node, hits)| Op::Request { node, hits }),
        2 => (node.clone(), node.clone(), 1u64..9).prop_map(|(from, to, want)| Op::GrantTokens { from, to, wanted_tokens: want }),
        2 => node.clone().prop_map(|node| Op::ReceiveGrants { node }),
        1 => node.prop_map(|node| Op::ReceiveStaleGrants { node }),
    ]
}

proptest! {
    /// Checks that late, lost or repeated grants never let the cluster exceed its limit. Also checks that a node without a
    /// share can spend tokens that peers granted.
    #[test]
    fn three_nodes_never_admit_more_than_the_limit(
        shares in (0u64..8, 0u64..8, 0u64..8),
        ops in proptest::collection::vec(any_operation(), 1..200),
    ) {
        const LIMIT: u64 = 24;
        let shares = [shares.0, shares.1, shares.2];
        let a = parse_rule("a", &["24/minute"]);
        let nodes = shares.map(|share| build_bounded_limiter(vec![a.clone()], [(LIMIT, share)]));
        let rows = nodes.each_ref().map(|node| find_row(node, &a, NOW));
        let (mut granted, mut heard, mut admitted) = ([0; 3], [0; 3], 0);
        for op in ops {
            match op {
                Op::Request { node, hits } => {
                    let ask = Charge { hits: Hits::try_new(hits).unwrap(), key: ALICE, ..charge_for_rule(0) };
                    let decision = nodes[node].check(&[ask], NOW);
                    let left = shares[node] + heard[node];
                    if is_admitted(&decision) {
                        admitted += u64::from(hits);
                    } else {
                        let own = nodes[node].counters().view(rows[node]).unwrap().own;
                        prop_assert!(own + u64::from(hits) > left, "denied with rights left");
                    }
                }
                Op::GrantTokens { from, to, wanted_tokens: want } if from != to => {
                    granted[to] += nodes[from].counters().take_rights(rows[from], want).unwrap();
                }
                Op::GrantTokens { .. } => {}
                Op::ReceiveGrants { node } => {
                    heard[node] = granted[node];
                    nodes[node].counters().raise_allowance(rows[node], shares[node] + heard[node]);
                }
                Op::ReceiveStaleGrants { node } => {
                    nodes[node].counters().raise_allowance(rows[node], shares[node] + heard[node] / 2);
                }
            }
            prop_assert!(admitted <= shares.iter().sum::<u64>(), "{} admitted", admitted);
        }
    }
}
