//! Selects the rules that count a request. Does no I/O.
//!
//! [`for_each_applicable_rule`] implements the precedence of denylists, exemptions, tiers and `one_of`. The proxy calls it with compiled lists
//! and a complete request. [`Config::select`] calls it when only some attributes of the client are known.

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;

use weir_auth::Consumer;
use weir_rules::{CountBy, MissingKeyPolicy, RuleScope, Selector, parent_rule_name};

use super::definition::RuleDefinition;
use super::selector::RuleSelector;
use crate::Config;

/// The result of matching a request against the `for`, `exempt` and `deny` lists of one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleMatch {
    /// The rule applies.
    Applies,
    /// The rule may apply: its `for` list depends on an unknown attribute.
    MayApply,
    /// The rule's `for` list does not match the request.
    NotSelected,
    /// The rule's `exempt` list matches the request.
    Exempt,
    /// The rule's `deny` list matches the request.
    Denied,
}

impl RuleMatch {
    /// Matches a request against the `for` (`only`), `exempt` and `deny` lists of a rule. `has` returns whether one list
    /// matches, or `None` if that depends on an unknown attribute. An `exempt` or `deny` list with the result `None` counts as
    /// not matching.
    #[inline]
    pub fn evaluate<L>(
        only: impl Iterator<Item = L>,
        exempt: L,
        deny: L,
        has: impl Fn(L) -> Option<bool>,
    ) -> Self {
        let mut is_certain = true;
        for list in only {
            match has(list) {
                Some(false) => return Self::NotSelected,
                found => is_certain &= found.is_some(),
            }
        }
        if is_certain && has(deny) == Some(true) {
            return Self::Denied;
        }
        match (is_certain, has(exempt) == Some(true)) {
            (true, true) => Self::Exempt,
            (true, false) => Self::Applies,
            (false, true) => Self::NotSelected,
            (false, false) => Self::MayApply,
        }
    }
}

/// The properties of a rule that [`for_each_applicable_rule`] needs, independent of how the caller represents rules.
pub trait SelectableRule {
    /// Returns whether the rule is in shadow mode, in which it rejects no request.
    fn is_shadow(&self) -> bool;
    /// Returns whether this rule and `next` are mutually exclusive: at most one of them is enforced for a request.
    fn is_exclusive_with(&self, next: &Self) -> bool;
}

/// The action for a request that lacks the rate limit key of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnMissingKey {
    /// Skips the rule (`missing: skip`).
    Skip,
    /// Rejects the request (`missing: deny`).
    Deny,
}

/// The reason why a request is rejected regardless of its usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DenyReason {
    /// A denylist matches the request.
    Denylist,
    /// The request lacks the rate limit key of a rule.
    MissingKey,
}

/// Calls `count` for each rule that applies or may apply to the request, and passes the rate limit key that `key` returns. If a
/// shadow rule would reject the request, `count` receives `None` as the key. `everywhere` is the result of matching the global
/// lists `limits.exempt` and `limits.deny`.
///
/// # Errors
/// Fails if the request is rejected. The error holds the reason and the rejecting rule, which is `None` for `limits.deny`.
#[inline]
pub fn for_each_applicable_rule<'r, R: SelectableRule, K>(
    everywhere: RuleMatch,
    rules: &'r [R],
    matches: impl Fn(&R) -> RuleMatch,
    key: impl Fn(&R) -> Result<K, OnMissingKey>,
    mut count: impl FnMut(&'r R, Option<K>),
) -> Result<(), (DenyReason, Option<&'r R>)> {
    // A denylist takes precedence over an exemption.
    let check_denylists = |rules: &'r [R]| {
        let denies = |rule: &&R| !rule.is_shadow() && matches(rule) == RuleMatch::Denied;
        let denying = rules.iter().find(denies);
        denying.map_or(Ok(()), |rule| Err((DenyReason::Denylist, Some(rule))))
    };
    match everywhere {
        RuleMatch::Exempt => return check_denylists(rules),
        RuleMatch::Denied => return Err((DenyReason::Denylist, None)),
        _ => {}
    }
    for set in rules.chunk_by(R::is_exclusive_with) {
        // A shadow rule excludes only later shadow rules, so the enforced rules are selected as if it did not exist.
        let mut has_shadow_match = false;
        for (at, rule) in set.iter().enumerate() {
            if has_shadow_match && rule.is_shadow() {
                continue;
            }
            let found = matches(rule);
            let counted = match found {
                RuleMatch::NotSelected => continue,
                RuleMatch::Exempt if rule.is_shadow() => {
                    has_shadow_match = true;
                    continue;
                }
                RuleMatch::Exempt => {
                    check_denylists(&set[at + 1..])?;
                    break;
                }
                RuleMatch::Denied => Err(DenyReason::Denylist),
                RuleMatch::Applies | RuleMatch::MayApply => match key(rule) {
                    Ok(key) => Ok(key),
                    Err(OnMissingKey::Deny) => Err(DenyReason::MissingKey),
                    Err(OnMissingKey::Skip) => continue,
                },
            };
            match counted {
                Err(reason) if !rule.is_shadow() => return Err((reason, Some(rule))),
                counted => count(rule, counted.ok()),
            }
            if found != RuleMatch::MayApply {
                if !rule.is_shadow() {
                    break;
                }
                has_shadow_match = true;
            }
        }
    }
    Ok(())
}

impl SelectableRule for &RuleDefinition {
    fn is_shadow(&self) -> bool {
        self.options.shadow
    }

    fn is_exclusive_with(&self, next: &Self) -> bool {
        self.set() == next.set()
    }
}

/// The known attributes of a client.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientAttributes<'f> {
    /// The client's IP address, if known.
    pub address: Option<IpAddr>,
    /// The client's consumer, if known.
    pub consumer: Option<&'f Consumer>,
}

impl ClientAttributes<'_> {
    /// Returns whether `selector` matches the client, or `None` if that depends on an unknown attribute.
    #[must_use]
    pub fn matches(&self, selector: &RuleSelector) -> Option<bool> {
        if let RuleSelector::Addresses(file) = selector {
            return Some(file.contains(self.address?));
        }
        match selector.as_request_attribute()? {
            who @ (Selector::Network(_) | Selector::Private) => {
                let address = self.address?.to_canonical();
                Some(who.networks().any(|network| network.contains(&address)))
            }
            Selector::Consumer(name) => Some(self.consumer?.name == *name),
            Selector::Group(name) => Some(self.consumer?.groups.contains(name)),
            Selector::Header(..) | Selector::Path(_) => None,
        }
    }
}

/// The result of [`Config::select`].
#[derive(Debug, Default)]
pub struct RuleSelection<'c> {
    /// The tiers that may count the client's requests, in order of precedence. The list can include the rule itself, and
    /// ignores denylists. The last entry applies by default; an earlier one applies if an attribute that is unknown here
    /// selects it. Empty if the client is exempt or not selected.
    pub tiers: Vec<&'c RuleDefinition>,
    /// The name of the rule whose denylist rejects the client, or `limits.deny`.
    pub rejected_by: Option<&'c str>,
}

impl Config {
    /// Returns the paths of all `path:` selectors.
    #[must_use]
    pub fn selector_paths(&self) -> BTreeSet<&str> {
        let of_rules = self.limits.rules.iter().flat_map(RuleDefinition::selectors);
        let all = of_rules
            .filter_map(RuleSelector::as_request_attribute)
            .chain(&self.limits.exempt)
            .chain(&self.limits.deny);
        all.filter_map(|selector| match selector {
            Selector::Path(path) => Some(path.as_str()),
            _ => None,
        })
        .collect()
    }

    /// Returns the tiers of the rule named `family` that may count a client's requests, and whether a denylist rejects the
    /// client. `has` evaluates one selector, like [`ClientAttributes::matches`].
    #[must_use]
    pub fn select(&self, family: &str, has: impl Fn(&RuleSelector) -> Option<bool>) -> RuleSelection<'_> {
        let any = |list: &[RuleSelector]| {
            let mut results = list.iter().map(&has);
            let is_known = results.try_fold(true, |is_known, found| match found {
                Some(true) => None,
                found => Some(is_known && found.is_some()),
            });
            is_known.map_or(Some(true), |is_known| is_known.then_some(false))
        };
        let own = self.rule(family);
        let is_own = |rule: &RuleDefinition| parent_rule_name(rule) == family;
        let alternatives = self.limits.rules.iter();
        let alternatives: Vec<_> = alternatives
            .filter(|it| own.is_some_and(|own| own.set() == it.set()))
            .collect();
        let matches = |rule: &RuleDefinition, deny: &[RuleSelector]| {
            let lists = [&*rule.only, &*rule.within];
            let only = lists.into_iter().filter(|list| !list.is_empty());
            // The question is about the requests that `family` matches. Whether they meet other `matches` is unknown.
            let unknown = rule
                .match_lists()
                .filter(|(owner, _)| *owner != family)
                .map(|_| None);
            match RuleMatch::evaluate(
                only.map(any).chain(unknown),
                any(&rule.exempt_selectors),
                any(deny),
                |found| found,
            ) {
                found if is_own(rule) || own.is_some_and(|own| covers_scope_of(rule, own)) => found,
                _ => RuleMatch::NotSelected,
            }
        };
        let global = self.limits.global_lists();
        let everywhere =
            |deny: &[RuleSelector]| RuleMatch::evaluate([].into_iter(), &*global.exempt_selectors, deny, any);
        let (key, mut tiers) = (|_: &&RuleDefinition| Ok(()), Vec::new());
        let _ = for_each_applicable_rule(
            everywhere(&[]),
            &alternatives,
            |rule| matches(rule, &[]),
            key,
            |rule, _| tiers.push(*rule),
        );
        tiers.retain(|rule| is_own(rule));
        let selector_lists = everywhere(&global.deny_selectors);
        let rejection = for_each_applicable_rule(
            selector_lists,
            &alternatives,
            |rule| matches(rule, &rule.deny_selectors),
            key,
            |_, _| {},
        )
        .err();
        RuleSelection {
            tiers,
            rejected_by: rejection
                .map(|(_, rule)| rule.copied().map_or("limits.deny", |it| parent_rule_name(it))),
        }
    }
}

/// Returns whether `earlier` applies to every request in the scope of `later`, ignoring selectors.
pub(crate) fn covers_scope_of(earlier: &RuleDefinition, later: &RuleDefinition) -> bool {
    let in_scope = match (&earlier.scope, &later.scope) {
        (RuleScope::Everything, _) => true,
        (RuleScope::Routes(all), RuleScope::Routes(some)) => {
            let all: HashSet<&String> = all.iter().collect();
            some.iter().all(|name| all.contains(name))
        }
        (earlier, later) => earlier == later,
    };
    let may_pass = (earlier.missing == MissingKeyPolicy::Skip && earlier.count_by.may_be_missing())
        || earlier.count_by.has_part(&CountBy::Upstream);
    in_scope && !may_pass
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::*;

    const SELECTORS: [&str; 4] = ["10.0.0.1", "10.0.0.2", "header:a=1", "path:/a"];

    /// Generates the `for`, `exempt` and `deny` lists of three rules with the same `one_of`.
    fn selector_lists() -> impl Strategy<Value = Vec<Vec<&'static str>>> {
        prop::collection::vec(subsequence(SELECTORS.to_vec(), 0..=2), 9)
    }

    /// A rule with its results for one request.
    #[derive(Clone, Copy, Debug, PartialEq)]
    struct Evaluated {
        id: usize,
        is_shadow: bool,
        found: RuleMatch,
        key: Result<(), OnMissingKey>,
    }

    impl SelectableRule for Evaluated {
        fn is_shadow(&self) -> bool {
            self.is_shadow
        }

        fn is_exclusive_with(&self, next: &Self) -> bool {
            self.id / 4 == next.id / 4
        }
    }

    fn counting_rules(rules: &[Evaluated]) -> Result<Vec<Evaluated>, (DenyReason, Option<Evaluated>)> {
        let mut counted = Vec::new();
        for_each_applicable_rule(
            RuleMatch::Applies,
            rules,
            |it| it.found,
            |it| it.key,
            |it, _| counted.push(*it),
        )
        .map_err(|(reason, rule)| (reason, rule.copied()))?;
        Ok(counted)
    }

    proptest! {
        #[test]
        fn shadow_rules_change_no_enforced_rule_and_count_as_if_they_were_enforced(
            choices in prop::collection::vec((any::<bool>(), 0..6_usize, 0..4_usize), 1..8),
        ) {
            use RuleMatch::{Applies, Denied, Exempt, MayApply, NotSelected};
            let rules: Vec<_> = choices.into_iter().enumerate().map(|(id, (is_shadow, found, key))| Evaluated {
                id,
                is_shadow,
                found: [Applies, Applies, MayApply, NotSelected, Exempt, Denied][found],
                key: [Ok(()), Ok(()), Err(OnMissingKey::Skip), Err(OnMissingKey::Deny)][key],
            }).collect();
            let enforced = |rules: Vec<Evaluated>| Vec::from_iter(rules.into_iter().filter(|it| !it.is_shadow));
            prop_assert_eq!(counting_rules(&rules).map(enforced), counting_rules(&enforced(rules.clone())));
            let promoted: Vec<_> = rules.iter().map(|it| Evaluated { is_shadow: false, ..*it }).collect();
            if let (Ok(trial), Ok(promoted)) = (counting_rules(&rules), counting_rules(&promoted)) {
                let shadows = |all: Vec<Evaluated>| Vec::from_iter(all.iter().map(|it| it.id).filter(|id| rules[*id].is_shadow));
                prop_assert_eq!(shadows(trial), shadows(promoted));
            }
        }

        /// Compares `select` with a reference model that knows all attributes of a request. In the model, the first rule whose
        /// `for` list matches handles the request.
        #[test]
        fn unknown_facts_hide_no_rule_that_a_request_can_count_under(selector_lists in selector_lists(), known in 0..16_usize, facts in 0..16_usize) {
            let file = "node_id: a\nupstreams: [{name: u, targets: 'http://a'}]\nrules: [{name: r, windows: 1/day}]";
            let mut config = Config::from_yaml("test", file).unwrap();
            let blank = config.limits.rules.remove(0);
            for (at, selector_lists) in selector_lists.chunks(3).enumerate() {
                let list = |at: usize| selector_lists[at].iter().map(|it| it.parse().unwrap()).collect();
                let mut rule = RuleDefinition { only: list(0), exempt_selectors: list(1), deny_selectors: list(2), ..blank.clone() };
                (rule.name, rule.one_of) = (at.to_string(), Some("plan".to_owned()));
                config.limits.rules.push(rule);
            }
            let bit = |text: &str| 1 << SELECTORS.iter().position(|it| *it == text).unwrap();
            for own in 0..3 {
                let counts = |request: usize| {
                    let has = |list: &Vec<&str>| list.iter().any(|it| request & bit(it) != 0);
                    let first = selector_lists.chunks(3).position(|it| it[0].is_empty() || has(&it[0]));
                    first == Some(own) && !has(&selector_lists[3 * own + 1])
                };
                let is_possible = (0..16).any(|request| (request ^ facts) & known == 0 && counts(request));
                let has = |it: &RuleSelector| (known & bit(&it.to_string()) != 0).then(|| facts & bit(&it.to_string()) != 0);
                let is_selected = !config.select(&own.to_string(), has).tiers.is_empty();
                prop_assert!(is_selected || !is_possible);
                let whole = config.select(&own.to_string(), |it| Some(facts & bit(&it.to_string()) != 0));
                prop_assert_eq!(!whole.tiers.is_empty(), counts(facts));
            }
        }
    }
}
