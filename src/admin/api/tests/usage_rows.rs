//! Compares usage reports with a count of the served requests.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use weir_core::clients::{ClientId, OverrideKind, RuleProperties, family_id};
use weir_core::decide::{Amendment, Outcome};
use weir_core::{Period, WindowLimits};

use super::*;
use crate::limits::counter_rows::CounterTableScanner;
use crate::limits::usage_rows as metered;

const PLAN_LIMITS: [&str; 5] = [
    "4/minute",
    "30/minute",
    "9/hour",
    "2/second burst 9",
    "3/second, 20/minute",
];

fn parse_limits(text: &str) -> WindowLimits {
    text.split(", ").map(|it| it.parse().unwrap()).collect()
}

/// Replaces all plans. Only some of them have a window of the reported minute.
fn replace_plans_randomly(limiter: &Limiter, rng: &mut StdRng, is_settled: bool, now: UnixMillis) {
    let report_period = rng.random_bool(0.5).then_some(Period::Minute);
    let own = PLAN_LIMITS[rng.random_range(0..if report_period.is_some() { 5 } else { 2 })];
    let (mut rules, mut traits) = (Vec::new(), Vec::new());
    for name in ["plan/a", "plan/b", "plan/c", "plan"] {
        let is_tier = name != "plan";
        let mut rule = Rule::new(
            name,
            parse_limits(if is_tier {
                PLAN_LIMITS.choose(rng).unwrap()
            } else {
                own
            }),
        );
        rule.overrides = is_tier.then(|| "plan".to_owned());
        rule.options.hits.response_header = is_settled.then_some(HOST);
        let of_rule = RuleProperties {
            reports_usage: true,
            report_period,
            uses_parent_counters: is_tier && rng.random_bool(0.4),
            ..RuleProperties::default()
        };
        if !is_tier || rng.random_bool(0.7) {
            traits.push((rule.name.clone(), of_rule));
            rules.push(rule);
        }
    }
    limiter
        .clients()
        .set_rules(rules, traits.into_iter().collect(), now);
}

/// Returns the client, tier, usage and limit of each row of the minute that contains `time`.
async fn usage_rows(
    node: &Arc<dyn Node>,
    time: UnixMillis,
    now: UnixMillis,
    late_periods: &[Period],
) -> Vec<(u128, Arc<str>, u64, u64)> {
    let window = move |period: Period| (period == Period::Minute).then(|| period.window_at(time));
    let rule = (node.limiter().rules(), "plan".to_owned());
    let entries = metered::read_usage(
        node,
        &CounterTableScanner::new(),
        rule,
        now,
        late_periods,
        window,
        |_, _| true,
    )
    .await;
    entries
        .into_iter()
        .map(|it| (it.key.0, it.tier, it.used, it.limit))
        .collect()
}

#[tokio::test]
async fn a_report_has_every_served_hit_and_a_finished_window_never_changes() {
    let (mut overage, mut finished) = (0, 0);
    for seed in 0..24 {
        let node: Arc<dyn Node> = Arc::new(FakeNode::new());
        let (limiter, rng) = (node.limiter(), &mut StdRng::seed_from_u64(seed));
        let (is_settled, is_shadow) = (seed & 1 != 0, seed & 2 != 0);
        let (mut now, mut served, mut frozen) = (FAKE_NOW, BTreeMap::new(), BTreeMap::new());
        replace_plans_randomly(limiter, rng, is_settled, now);
        for _ in 0..300 {
            now = now.plus(Duration::from_millis(rng.random_range(0..1_500)));
            limiter.counters().note_time(now);
            let rules = limiter.rules();
            let (place, rule) = *rules.iter().collect::<Vec<_>>().choose(rng).unwrap();
            let (key, minute) = (KeyHash(rng.random_range(1..4)), Period::Minute.window_at(now));
            let plan = parse_limits(PLAN_LIMITS.choose(rng).unwrap());
            match rng.random_range(0..24) {
                0 => replace_plans_randomly(limiter, rng, is_settled, now),
                1 => {
                    let (windows, from) = (rng.random_bool(0.7).then_some(plan), now);
                    let change = Amendment {
                        windows,
                        from,
                        is_agreed: true,
                    };
                    limiter.amend([(rule.name.clone(), change)].into());
                }
                2 => {
                    let client = (ClientId::new(family_id(rule), key), String::new());
                    let until = now.plus(Duration::from_secs(rng.random_range(0..90)));
                    let written = limiter.clients().set_override(
                        OverrideKind::Limits,
                        client,
                        plan.to_vec(),
                        until,
                        now,
                    );
                    written.unwrap();
                }
                3 => drop(limiter.reset(place, key, now)),
                step => {
                    let hits = Hits::try_new(rng.random_range(1..3)).unwrap();
                    let charge = Charge {
                        rule: place,
                        key,
                        hits,
                    };
                    let decision = limiter.check(&[charge], now);
                    let is_admitted = decision.outcome == Outcome::Admitted;
                    let mut reservation =
                        is_settled.then(|| limiter.reserve_counted(&[charge], &decision, now));
                    if step == 4 {
                        // Replace the plans while the request is in flight.
                        replace_plans_randomly(limiter, rng, is_settled, now);
                    }
                    if is_admitted || is_shadow {
                        limiter
                            .clients()
                            .record_usage(&charge, &decision, reservation.as_mut(), now);
                        let cost = if is_settled {
                            rng.random_range(0..12)
                        } else {
                            hits.get().into()
                        };
                        let _ = reservation.map(|it| limiter.settle(it, &mut [], |_, _| cost));
                        *served.entry((minute.start, key.0)).or_insert(0) += cost;
                        overage += u32::from(!is_admitted);
                    }
                }
            }
            for time in [now, minute.start.minus(Duration::from_millis(1))] {
                let (rows, start) = (
                    usage_rows(&node, time, now, &[]).await,
                    Period::Minute.window_at(time).start,
                );
                for client in 1..4 {
                    let used: u64 = rows.iter().filter(|row| row.0 == client).map(|row| row.2).sum();
                    let expected = served.get(&(start, client)).copied().unwrap_or(0);
                    assert_eq!(used, expected, "seed {seed}: {rows:?}");
                }
                if time < minute.start {
                    finished += rows.len();
                    assert_eq!(
                        *frozen.entry(start).or_insert_with(|| rows.clone()),
                        rows,
                        "seed {seed}"
                    );
                }
            }
        }
    }
    assert!(overage > 100 && finished > 100, "{overage} {finished}");
}

#[tokio::test]
async fn limit_rows_are_billed_only_for_a_replica_that_may_lack_the_report() {
    let admin = Some("127.0.0.1:9001");
    for (case, admin, generation, late_periods, billed) in [
        (
            "a gateway whose first meter row is in transit",
            admin,
            1,
            &[][..],
            0,
        ),
        ("a gateway without the report", admin, 1, &[Period::Minute], 1),
        ("an earlier process", admin, 0, &[], 1),
        ("an embedded node", None, 1, &[], 1),
    ] {
        let node = FakeNode {
            admin_address: admin.map(str::to_owned),
            counting_generation: Generation(generation),
            ..FakeNode::new()
        };
        let properties = RuleProperties {
            reports_usage: true,
            ..RuleProperties::default()
        };
        let mut rule = Rule::new("plan", parse_limits("4/minute"));
        // The limit rows of other rules also stand in whenever the period is late.
        rule.options.shadow = true;
        let properties = [(rule.name.clone(), properties)].into_iter().collect();
        node.limiter.clients().set_rules(vec![rule], properties, FAKE_NOW);
        let charge = Charge {
            rule: node.limiter.rules().iter().next().unwrap().0,
            key: KeyHash(1),
            hits: Hits::ONE,
        };
        assert_eq!(node.limiter.check(&[charge], FAKE_NOW).outcome, Outcome::Admitted);
        let node: Arc<dyn Node> = Arc::new(node);
        let rows = usage_rows(&node, FAKE_NOW, FAKE_NOW, late_periods).await;
        assert_eq!(rows.iter().map(|row| row.2).sum::<u64>(), billed, "{case}");
    }
}
