//! Tests of rule options: sliding windows, costs that are known later, and failure policies.

use std::sync::Barrier;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;

use proptest::prelude::*;
use weir_rules::{
    Algorithm, CountBy, Hits, KeyHash, Limit, NoSharePolicy, OverflowPolicy, Period, RowKey, Rule, SyncMode,
    UnixMillis,
};

use super::tests::{
    ALICE, NOW, build_limiter, charge_for_rule, find_row, is_admitted, parse_rule, remaining_per_window,
};
use crate::decide::*;
use crate::table::CapacityLoss;

const MINUTE_MS: u64 = 60_000;

fn sliding_rule(windows: &[&str]) -> Rule {
    let mut rule = parse_rule("a", windows);
    rule.options.algorithm = Algorithm::Sliding;
    rule
}

fn failure_counting_rule(windows: &[&str]) -> Rule {
    let mut rule = parse_rule("a", windows);
    rule.options.hits.statuses = vec!["4xx".parse().unwrap()];
    rule
}

/// Returns the time `seconds` after the start of the minute of `NOW`.
fn time_after_minute_start(seconds: u64) -> UnixMillis {
    UnixMillis(NOW.0 - NOW.0 % MINUTE_MS + seconds * 1000)
}

#[test]
fn a_full_minute_is_given_back_bit_by_bit_in_the_next() {
    let limiter = build_limiter(vec![sliding_rule(&["60/minute"])], SyncMode::Gossip);
    let admit = |seconds| {
        (0..100)
            .take_while(|_| {
                is_admitted(&limiter.check(&[charge_for_rule(0)], time_after_minute_start(seconds)))
            })
            .count()
    };
    assert_eq!(admit(30), 60);
    let denied = limiter.check(&[charge_for_rule(0)], time_after_minute_start(40));
    // The window ends in 20 s. One second after that, the first hit stops counting.
    assert_eq!(
        (remaining_per_window(&denied), denied.windows[0].reset_seconds),
        (vec![0], 21)
    );
    assert_eq!((admit(60), admit(61), admit(90), admit(90)), (0, 1, 29, 0));
    let denied = limiter.check(&[charge_for_rule(0)], time_after_minute_start(90));
    assert_eq!(
        (denied.reason, denied.windows[0].reset_seconds),
        (DenialReason::Limit, 1)
    );
    // A client that is idle for two windows has its whole limit again.
    assert_eq!(
        limiter
            .peek(&[charge_for_rule(0)], time_after_minute_start(180))
            .windows[0]
            .remaining,
        60
    );
    assert_eq!(admit(180), 60);
}

#[test]
fn what_peers_counted_in_the_window_before_counts_whenever_it_is_heard_of() {
    let rules = vec![sliding_rule(&["10/minute"])];
    let limiter = build_limiter(rules.clone(), SyncMode::Gossip);
    assert!(is_admitted(
        &limiter.check(&[charge_for_rule(0)], time_after_minute_start(60))
    ));
    let before = find_row(&limiter, &rules[0], time_after_minute_start(0));
    limiter.counters().store_peers(before, 10);
    let later = limiter.check(&[charge_for_rule(0)], time_after_minute_start(90));
    assert_eq!(
        remaining_per_window(&later),
        [3],
        "5 of the 10 count, and 2 of this minute"
    );
    // A row of an ended window is kept as long as it counts, and no longer.
    let view = limiter.counters().view(before).unwrap();
    assert_eq!((view.until, view.slides()), (time_after_minute_start(120), true));
    limiter
        .counters()
        .sweep_ended(time_after_minute_start(119), u32::MAX);
    assert!(limiter.counters().view(before).is_some());
    limiter
        .counters()
        .sweep_ended(time_after_minute_start(120), u32::MAX);
    assert!(limiter.counters().view(before).is_none());
}

#[test]
fn a_client_that_was_reset_owes_nothing_to_the_window_before() {
    let limiter = build_limiter(vec![sliding_rule(&["10/minute"])], SyncMode::Gossip);
    let admit = |seconds| {
        (0..20)
            .take_while(|_| {
                is_admitted(&limiter.check(&[charge_for_rule(0)], time_after_minute_start(seconds)))
            })
            .count()
    };
    assert_eq!(admit(30), 10);
    limiter.reset(0, ALICE, time_after_minute_start(30)).unwrap();
    assert_eq!(admit(30), 10);
    // Only the ten hits after the reset carry over from the previous minute.
    assert_eq!(admit(90), 5);
    limiter
        .counters()
        .sweep_ended(time_after_minute_start(110), u32::MAX);
    limiter.reset(0, ALICE, time_after_minute_start(90)).unwrap();
    assert_eq!(admit(90), 10);
}

#[test]
fn bounded_mode_leaves_to_gossip_what_it_cannot_promise() {
    let limiter = build_limiter(
        vec![
            sliding_rule(&["5/minute"]),
            failure_counting_rule(&["5/hour"]),
            parse_rule("b", &["5/day"]),
        ],
        SyncMode::Bounded,
    );
    assert_eq!(limiter.bounded_periods(NOW), [Period::Day]);
    assert!(is_admitted(&limiter.check(&[charge_for_rule(0)], NOW)));
}

#[test]
fn a_request_in_flight_holds_hits_until_its_response() {
    let limiter = build_limiter(vec![failure_counting_rule(&["3/minute"])], SyncMode::Gossip);
    let mut held: Vec<_> = (0..3).map(|_| limiter.hold(&[charge_for_rule(0)], NOW)).collect();
    assert!(held.iter().all(|(decision, _)| is_admitted(decision)));
    let (denied, _) = limiter.hold(&[charge_for_rule(0)], NOW);
    assert_eq!(
        (denied.reason, denied.windows[0].reset_seconds),
        (DenialReason::InFlight, 1)
    );
    assert_eq!(
        limiter.check(&[charge_for_rule(0)], NOW).reason,
        DenialReason::InFlight,
        "nobody waits for a response"
    );
    // One request succeeds, one fails, and one client disconnects. The disconnected request counts against the limit.
    let settle = |(mut decision, reservation): (Decision, Reservation), cost: u64| {
        let _ = limiter.settle(reservation, &mut decision.windows, |_, _| cost);
        decision.windows[0].remaining
    };
    assert_eq!(settle(held.pop().unwrap(), 0), 1);
    assert_eq!(settle(held.pop().unwrap(), 1), 1);
    let (_, mut gone) = held.pop().unwrap();
    gone.let_in();
    drop(gone);
    // A request that is dropped before it is forwarded costs nothing.
    drop(limiter.hold(&[charge_for_rule(0)], NOW));
    let (last, mut reservation) = limiter.hold(&[charge_for_rule(0)], NOW);
    assert!(is_admitted(&last));
    reservation.let_in();
    drop(reservation);
    let (full, _) = limiter.hold(&[charge_for_rule(0)], NOW);
    assert_eq!(
        (full.reason, remaining_per_window(&full)),
        (DenialReason::Limit, vec![0])
    );
}

#[test]
fn refunded_holds_never_add_up_to_a_denial_and_holds_in_flight_always_count() {
    for (limit, mode) in [(Limit::MAX, SyncMode::Gossip), (10_500_000_000, SyncMode::Local)] {
        let limiter = build_limiter(vec![failure_counting_rule(&[&format!("{limit}/month")])], mode);
        let largest = [Charge {
            hits: Hits::try_new(Hits::MAX).unwrap(),
            ..charge_for_rule(0)
        }];
        // Nine requests stay in flight while the total of held hits exceeds the counter's maximum 18 times.
        let mut in_flight = std::collections::VecDeque::new();
        for request in 0..20_000 {
            in_flight.push_back(limiter.hold(&largest, NOW));
            assert!(is_admitted(&in_flight.back().unwrap().0), "request {request}");
            if in_flight.len() < 10 {
                continue;
            }
            if limit < Limit::MAX {
                let denied = limiter.check(&largest, NOW);
                assert_eq!(
                    (is_admitted(&denied), denied.reason),
                    (false, DenialReason::InFlight)
                );
            }
            let (mut decision, reservation) = in_flight.pop_front().unwrap();
            let _ = limiter.settle(reservation, &mut decision.windows, |_, _| 1_000);
            assert_eq!(
                remaining_per_window(&decision),
                [limit - 9_000_000_000 - 1_000 * (request - 8)]
            );
        }
        assert_eq!(limiter.counters().losses().total(CapacityLoss::CountSaturated), 0);
    }
}

#[test]
fn refunds_of_a_descriptor_that_reach_the_largest_count_are_reported() {
    let mut rule = parse_rule("a", &["2000000000/month"]);
    rule.count_by = CountBy::Descriptor;
    let limiter = build_limiter(vec![rule], SyncMode::Gossip);
    let largest = Charge {
        hits: Hits::try_new(Hits::MAX).unwrap(),
        ..charge_for_rule(0)
    };
    let saturated = || limiter.counters().losses().total(CapacityLoss::CountSaturated);
    for _ in 0..1_099 {
        assert!(is_admitted(&limiter.check(&[largest], NOW)));
        let _ = limiter.adjust(0, largest.key, Adjustment::Refund(Hits::MAX.into()), NOW);
    }
    assert_eq!(saturated(), 0);
    assert!(!is_admitted(&limiter.check(&[largest], NOW)) && saturated() > 0);
}

#[test]
fn what_a_response_costs_counts_beyond_the_limit_once_and_not_beyond_a_window() {
    let mut rule = parse_rule("a", &["100/minute", "1000/hour"]);
    rule.options.hits.response_header = Some(http::HeaderName::from_static("x-cost"));
    let limiter = build_limiter(vec![rule], SyncMode::Gossip);
    let (mut decision, reservation) = limiter.hold(&[charge_for_rule(0)], NOW);
    let due = limiter.settle(reservation, &mut decision.windows, |_, _| 250);
    assert_eq!(
        (remaining_per_window(&decision), due),
        (vec![0, 750], SyncAction::Await)
    );
    let (denied, _) = limiter.hold(&[charge_for_rule(0)], NOW);
    assert_eq!(denied.outcome, Outcome::Denied { window: 0 });
    let (mut decision, reservation) = limiter.hold(&[charge_for_rule(0)], time_after_minute_start(60));
    let _ = limiter.settle(reservation, &mut decision.windows, |_, _| u64::MAX);
    assert_eq!(remaining_per_window(&decision), [0, 0]);
}

#[test]
fn a_hold_is_in_flight_however_long_its_request_runs() {
    let limiter = build_limiter(vec![failure_counting_rule(&["1/hour"])], SyncMode::Gossip);
    let (_, running) = limiter.hold(&[charge_for_rule(0)], time_after_minute_start(0));
    let reasons = [1, 600].map(|seconds| {
        limiter
            .check(&[charge_for_rule(0)], time_after_minute_start(seconds))
            .reason
    });
    assert_eq!(reasons, [DenialReason::InFlight; 2]);
    drop(running);
    let mut decision = limiter.check(&[charge_for_rule(0)], time_after_minute_start(600));
    limiter.commit_held_hits(&[charge_for_rule(0)], &mut decision, time_after_minute_start(600));
    assert_eq!(
        limiter
            .check(&[charge_for_rule(0)], time_after_minute_start(600))
            .reason,
        DenialReason::Limit
    );
}

#[test]
fn a_bucket_admits_its_rate_however_slow_and_costly_the_responses_are() {
    for (lasts, cost) in [(0, 1), (5, 1), (5, 2), (1, 45), (30, 45)] {
        let mut rule = parse_rule("a", &["10/second burst 20"]);
        rule.options.hits.response_header = Some(http::HeaderName::from_static("x-cost"));
        let limiter = build_limiter(vec![rule], SyncMode::Gossip);
        let (mut running, mut spent, mut most_running) = (std::collections::VecDeque::new(), 0, 0);
        for now in (0..24_000).map(|step| UnixMillis(NOW.0 + 50 * step)) {
            limiter.counters().note_time(now);
            let (decision, reservation) = limiter.hold(&[charge_for_rule(0)], now);
            if is_admitted(&decision) {
                running.push_back((UnixMillis(now.0 + 1_000 * lasts), reservation));
                (spent, most_running) = (spent + cost, most_running.max(running.len() as u64));
            }
            while let Some((_, reservation)) = running.pop_front_if(|(end, _)| *end <= now) {
                let _ = limiter.settle(reservation, &mut [], |_, _| cost);
            }
        }
        // Concurrent requests can each cost more than they hold.
        let most = 12_020 + most_running * (cost - 1);
        assert!((11_000..=most).contains(&spent), "{lasts} s, {cost}: {spent}");
    }
}

#[test]
fn the_first_request_of_a_key_names_it_whatever_it_costs() {
    let limiter = build_limiter(
        vec![
            parse_rule("a", &["100/day burst 100"]),
            parse_rule("b", &["100/day burst 100"]),
        ],
        SyncMode::Gossip,
    );
    let costly = |rule| Charge {
        hits: Hits::try_new(5).unwrap(),
        ..charge_for_rule(rule)
    };
    for is_first in [true, false] {
        assert_eq!(limiter.check(&[costly(0)], NOW).created, is_first);
        assert_eq!(
            limiter.try_take_bucket_tokens(&costly(1), NOW).unwrap().created,
            is_first
        );
    }
}

#[test]
fn a_declared_cost_is_capped_by_the_limit_of_its_client() {
    for (usual, own) in [
        ("100/year", "1000/year"),
        ("100/day burst 100", "100/day burst 1000"),
    ] {
        let mut rule = parse_rule("a", &[usual]);
        let name = http::HeaderName::from_static("x-cost");
        rule.options.hits.request_header = Some(name.clone());
        let headers = http::HeaderMap::from_iter([(name, http::HeaderValue::from(500))]);
        let limiter = build_limiter(vec![rule.clone()], SyncMode::Gossip);
        let hits = || {
            limiter
                .request_cost(
                    (&rule, &charge_for_rule(0)),
                    None,
                    (&http::Method::GET, &headers),
                    NOW,
                )
                .get()
        };
        assert_eq!(hits(), 100);
        let client = (
            crate::clients::ClientId::new(crate::clients::family_id(&rule), ALICE),
            String::new(),
        );
        let (limits, until) = (vec![own.parse().unwrap()], time_after_minute_start(600));
        limiter
            .clients()
            .set_override(crate::clients::OverrideKind::Limits, client, limits, until, NOW)
            .unwrap();
        assert_eq!(hits(), 500);
    }
}

#[test]
fn the_row_that_older_nodes_read_has_only_settled_costs() {
    let limiter = build_limiter(vec![failure_counting_rule(&["5/minute"])], SyncMode::Gossip);
    let counters = limiter.counters();
    let key = RowKey {
        rule: limiter.rules()[0].id(Period::Minute),
        window: Period::Minute.window_at(NOW),
        key: ALICE,
    };
    let row = counters.find_or_insert(&key, NOW).unwrap();
    counters.store_peers(row, 3);
    for cost in [0, 0, 0, 1, 0, 1] {
        let (decision, reservation) = limiter.hold(&[charge_for_rule(0)], NOW);
        assert!(is_admitted(&decision));
        let _ = limiter.settle(reservation, &mut [], |_, _| cost);
    }
    assert_eq!(counters.view(row).unwrap().own, 2);
    assert_eq!(
        limiter.hold(&[charge_for_rule(0)], NOW).0.reason,
        DenialReason::Limit
    );
}

#[test]
fn a_refund_leaves_no_weight_on_the_next_sliding_window() {
    let mut rule = failure_counting_rule(&["10/minute"]);
    rule.options.algorithm = Algorithm::Sliding;
    let limiter = build_limiter(vec![rule], SyncMode::Gossip);
    for cost in [0, 1, 0, 0, 1].repeat(2) {
        let (mut decision, reservation) = limiter.hold(&[charge_for_rule(0)], time_after_minute_start(59));
        let _ = limiter.settle(reservation, &mut decision.windows, |_, _| cost);
    }
    assert_eq!(
        remaining_per_window(&limiter.peek(&[charge_for_rule(0)], time_after_minute_start(60))),
        [6]
    );
}

#[test]
fn a_response_corrects_the_tokens_that_its_request_took() {
    let mut rule = parse_rule("a", &["1/second burst 1000"]);
    rule.options.hits.response_header = Some(http::HeaderName::from_static("x-cost"));
    let limiter = build_limiter(vec![rule], SyncMode::Gossip);
    for (cost, left) in [(0, 1000), (600, 400), (700, 0)] {
        let (mut decision, reservation) = limiter.hold(&[charge_for_rule(0)], NOW);
        let _ = limiter.settle(reservation, &mut decision.windows, |_, _| cost);
        assert_eq!(remaining_per_window(&decision), [left]);
    }
    // The debt is repaid first.
    assert_eq!(
        limiter.check(&[charge_for_rule(0)], NOW).windows[0].reset_seconds,
        301
    );
}

#[test]
fn concurrent_large_costs_count_in_all_windows_or_none() {
    let limiter = build_limiter(
        vec![parse_rule("a", &["10000000000/minute", "20000000000/hour"])],
        SyncMode::Gossip,
    );
    let admitted = AtomicU64::new(0);
    thread::scope(|scope| {
        for cost in [1, 20_000, Hits::MAX, Hits::MAX] {
            let (limiter, admitted) = (&limiter, &admitted);
            scope.spawn(move || {
                let hits = Hits::try_new(cost).unwrap();
                for _ in 0..200 {
                    if is_admitted(&limiter.check(
                        &[Charge {
                            hits,
                            ..charge_for_rule(0)
                        }],
                        NOW,
                    )) {
                        admitted.fetch_add(cost.into(), SeqCst);
                    }
                }
            });
        }
    });
    let admitted = admitted.into_inner();
    assert!(admitted > 9_000_000_000, "{admitted}");
    let left = remaining_per_window(&limiter.peek(&[charge_for_rule(0)], NOW));
    assert_eq!(left, [10_000_000_000 - admitted, 20_000_000_000 - admitted]);
}

#[test]
fn a_rule_overrides_the_policy_without_a_share() {
    let strict = parse_rule("a", &["5/minute"]);
    let mut lenient = parse_rule("b", &["5/minute"]);
    lenient.options.fails.without_share = Some(NoSharePolicy::Local);
    let limiter = build_limiter(vec![strict, lenient], SyncMode::Bounded);
    let denied = limiter.check(&[charge_for_rule(0)], NOW);
    assert_eq!(
        (denied.reason, is_admitted(&denied)),
        (DenialReason::NoShare, false)
    );
    assert!((0..5).all(|_| is_admitted(&limiter.check(&[charge_for_rule(1)], NOW))));
    assert!(!is_admitted(&limiter.check(&[charge_for_rule(1)], NOW)));
}

#[test]
fn a_rule_overrides_the_overflow_policy() {
    let strict = parse_rule("a", &["5/minute"]);
    let mut lenient = parse_rule("b", &["5/minute"]);
    lenient.options.fails.overflow = Some(OverflowPolicy::Allow);
    let limiter = Limiter::new(vec![strict, lenient], SyncMode::Bounded, Default::default(), 64);
    // The first rule fills the table, and the second its part of the reserve.
    for key in 0..72 {
        let _ = limiter.check(
            &[Charge {
                key: KeyHash(key << 64 | key << 32 | key),
                ..charge_for_rule(usize::from(key >= 64))
            }],
            NOW,
        );
    }
    assert_eq!(
        limiter.check(&[charge_for_rule(0)], NOW).reason,
        DenialReason::Overflow
    );
    assert!((0..9).all(|_| is_admitted(&limiter.check(&[charge_for_rule(1)], NOW))));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Checks that the counted requests in a window never exceed the limit, for any number of concurrent requests and any
    /// outcomes.
    #[test]
    fn concurrent_requests_never_fail_more_often_than_the_limit(limit in 1u64..40, threads in 2usize..6, every in 1u64..4) {
        let limiter = build_limiter(vec![failure_counting_rule(&[&format!("{limit}/minute")])], SyncMode::Gossip);
        let failed = AtomicU64::new(0);
        let barrier = Barrier::new(threads);
        thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    barrier.wait();
                    for n in 0..200_u64 {
                        let (mut decision, reservation) = limiter.hold(&[charge_for_rule(0)], NOW);
                        if !is_admitted(&decision) {
                            continue;
                        }
                        let cost = u64::from(n % every == 0);
                        failed.fetch_add(cost, SeqCst);
                        let _ = limiter.settle(reservation, &mut decision.windows, |_, _| cost);
                    }
                });
            }
        });
        let key = RowKey {
            rule: limiter.rules()[0].id(Period::Minute),
            window: Period::Minute.window_at(NOW),
            key: ALICE,
        };
        let view = limiter.counters().view(limiter.counters().find(&key).unwrap()).unwrap();
        prop_assert_eq!(view.own, failed.load(SeqCst));
        prop_assert_eq!(view.own, limit, "all of it was used");
    }
}
