//! Requests that one rule charges under several keys.

use super::*;
use crate::clients::{ClientId, Override, OverrideKind, family_id};

const BAN: &str = "ban 2h after 1/day";

/// Returns charges of three keys under the first rule, between those of another.
fn three_keys() -> [Charge; 5] {
    [(0, 1), (1, 1), (0, 2), (0, 3), (1, 2)].map(|(rule, key)| Charge::single_hit(rule, KeyHash(key)))
}

#[test]
fn a_denial_and_its_ban_belong_to_the_key_that_is_over_its_limit() {
    for limit in ["1/hour", "1/hour burst 1", "1 concurrent"] {
        for exhausted in [1, 2, 3].map(KeyHash) {
            let rules = vec![
                parse_rule("a", &["9/day", limit, BAN]),
                parse_rule("b", &["9/hour"]),
            ];
            let (limiter, charges) = (build_limiter(rules, SyncMode::Local), three_keys());
            let _slot = limiter.acquire(&[Charge::single_hit(0, exhausted)], NOW);
            // The limit denies the first round, and the ban the second.
            for is_ban in [false, true] {
                for decision in [limiter.peek(&charges, NOW), limiter.check(&charges, NOW)] {
                    let denied = limiter
                        .denied_charge(&decision, &charges)
                        .map(|it| (it.rule, it.key));
                    assert_eq!(
                        (denied, decision.denier().unwrap().is_ban()),
                        (Some((0, exhausted)), is_ban),
                        "{limit}"
                    );
                }
                assert_eq!(
                    Vec::from_iter(limiter.bans(NOW).iter().map(|ban| ban.key)),
                    [exhausted]
                );
            }
        }
    }
}

#[test]
fn an_operator_ban_names_its_key() {
    for banned in [1, 2, 3].map(KeyHash) {
        let (limiter, charges) = (
            build_limiter(vec![parse_rule("a", &["9/day"])], SyncMode::Local),
            three_keys(),
        );
        let client = (
            ClientId::new(family_id(&limiter.rules()[0]), banned),
            String::new(),
        );
        limiter
            .clients()
            .set_override(OverrideKind::Ban, client, Vec::new(), Override::FOREVER, NOW)
            .unwrap();
        for decision in [limiter.peek(&charges, NOW), limiter.check(&charges, NOW)] {
            assert_eq!(
                limiter.denied_charge(&decision, &charges).map(|it| it.key),
                Some(banned)
            );
        }
    }
}

proptest! {
    #[test]
    fn each_state_has_the_remainder_of_its_own_charge(charges in Just(three_keys()).prop_shuffle()) {
        let rules = ["a", "b"].map(|name| parse_rule(name, &["9/day", "9/hour", "9/hour burst 9"]));
        let limiter = build_limiter(rules.into(), SyncMode::Local);
        for charge in charges {
            for _ in 0..charge.key.0 {
                prop_assert!(is_admitted(&limiter.check(&[charge], NOW)));
            }
        }
        let decision = limiter.check(&charges, NOW);
        prop_assert_eq!(decision.windows.len(), 15);
        for (state, charge) in decision.windows.iter().zip(limiter.charges_of_states(&decision, &charges)) {
            prop_assert_eq!(charge.map(|it| (it.rule, 8 - it.key.0)), Some((state.rule, state.remaining.into())));
        }
    }
}
