//! Which charges of one request usage reports count, compared with a model (docs/internals/adr/0089).

use std::cmp::Reverse;

use proptest::collection::vec;

use super::*;

/// A rule with two tiers.
#[derive(Clone, Copy, Debug)]
struct Family {
    one_of: Option<&'static str>,
    is_shadow: bool,
    is_reported: bool,
}

const FAMILIES: usize = 4;
const RULE_SUFFIXES: [&str; 3] = ["", "/free", "/pro"];

fn family() -> impl Strategy<Value = Family> {
    let group = prop::option::of(prop::sample::select(&["plans", "regions"][..]));
    (group, any::<bool>(), prop::bool::weighted(0.8)).prop_map(|(one_of, is_shadow, is_reported)| Family {
        one_of,
        is_shadow,
        is_reported,
    })
}

fn build_limiter_of(families: &[Family]) -> Arc<Limiter> {
    let mut rules = Vec::new();
    for (index, family) in families.iter().enumerate() {
        for suffix in RULE_SUFFIXES {
            let mut rule = parse_rule(&format!("rule-{index}{suffix}"), "100/hour");
            rule.one_of = family.one_of.map(str::to_owned);
            rule.options.shadow = family.is_shadow;
            let properties = RuleProperties {
                reports_usage: family.is_reported,
                ..WITH_USAGE_REPORTS
            };
            rules.push((rule, properties));
        }
    }
    build_limiter(&rules)
}

proptest! {
    #[test]
    fn a_request_is_billed_once_per_rule_or_group_at_its_highest_cost(
        families in vec(family(), FAMILIES),
        rules_and_costs in vec((0..FAMILIES * RULE_SUFFIXES.len(), 1..4_u32), 0..8),
    ) {
        let limiter = build_limiter_of(&families);
        // The key of a charge is its position.
        let charges = Vec::from_iter(rules_and_costs.iter().zip(0..).map(|(&(rule, cost), position)| Charge {
            rule,
            key: KeyHash(position),
            hits: Hits::try_new(cost).unwrap(),
        }));
        let competes = |one: &Charge, other: &Charge| {
            let indices = [one, other].map(|charge| charge.rule / RULE_SUFFIXES.len());
            let [one, other] = indices.map(|index| families[index]);
            let is_same_group = one.one_of.is_some() && one.one_of == other.one_of;
            one.is_reported
                && other.is_reported
                && (indices[0] == indices[1] || is_same_group && one.is_shadow == other.is_shadow)
        };
        let expected = charges.iter().filter(|charge| {
            let rivals = charges.iter().filter(|other| competes(charge, other));
            let winner = rivals.min_by_key(|rival| (Reverse(rival.hits), rival.key.0));
            winner.is_some_and(|winner| winner.key == charge.key)
        });

        let fields = |charge: &Charge| (charge.key.0, charge.rule, charge.hits);
        let mut billed = Vec::from_iter(limiter.billed_charges(&charges).iter().map(fields));
        billed.sort_unstable();
        prop_assert_eq!(billed, Vec::from_iter(expected.map(fields)));
        for one in &charges {
            for other in &charges {
                prop_assert_eq!(limiter.is_same_bill(one, other), competes(one, other));
            }
        }
    }
}
