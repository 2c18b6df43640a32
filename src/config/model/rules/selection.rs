//! Selects the rules that count a request. Pure.
//!
//! [`select`] has the precedence of denylists, exemptions, tiers and `one_of`. The proxy calls it with compiled lists and a whole
//! request. [`Config::select`] calls it for those who know only some facts.

use std::collections::HashSet;
use std::net::IpAddr;

use weir_auth::Consumer;
use weir_rules::{CountBy, MissingPolicy, RuleScope, Selector, family_name};

use super::definition::RuleDefinition;
use super::selector::RuleSelector;
use crate::Config;

/// The result of the lists of one rule for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleMatch {
    /// The rule applies.
    Applies,
    /// Its `for` depends on an unknown fact.
    Possible,
    /// Its `for` does not select the request.
    Unselected,
    /// Its `exempt` selects the request.
    Exempt,
    /// Its `deny` selects the request.
    Denied,
}

impl RuleMatch {
    /// Evaluates the lists with `has`, which returns `None` if that depends on an unknown fact. An unknown fact neither denies nor
    /// exempts.
    #[inline]
    pub fn evaluate<L>(only: impl Iterator<Item = L>, exempt: L, deny: L, has: impl Fn(L) -> Option<bool>) -> Self {
        let mut is_certain = true;
        for list in only {
            match has(list) {
                Some(false) => return Self::Unselected,
                found => is_certain &= found.is_some(),
            }
        }
        if is_certain && has(deny) == Some(true) {
            return Self::Denied;
        }
        match (is_certain, has(exempt) == Some(true)) {
            (true, true) => Self::Exempt,
            (true, false) => Self::Applies,
            (false, true) => Self::Unselected,
            (false, false) => Self::Possible,
        }
    }
}

/// A rule in the form that a caller of [`select`] has it in.
pub trait SelectableRule {
    /// Returns whether it rejects no request.
    fn is_shadow(&self) -> bool;
    /// Returns whether at most one of this rule and the `next` one counts a request.
    fn excludes(&self, next: &Self) -> bool;
}

/// The handling of a request that lacks the key of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnMissingKey {
    /// `missing: skip`.
    Skip,
    /// `missing: deny`.
    Deny,
}

/// The reason why a request is rejected regardless of its usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DenyReason {
    /// A denylist selects it.
    Denylist,
    /// It lacks the key of a rule.
    MissingKey,
}

/// Calls `count` for each of `rules` that counts the request, or may, with its `key`. A shadow rule that would reject it gets no key.
/// `everywhere` is the result of the lists in `limits`.
///
/// # Errors
/// The reason for a rejection, with the rule unless it is `limits.deny`.
#[inline]
pub fn select<'r, R: SelectableRule, K>(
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
    for set in rules.chunk_by(R::excludes) {
        for (at, rule) in set.iter().enumerate() {
            let found = matches(rule);
            let counted = match found {
                RuleMatch::Unselected => continue,
                RuleMatch::Exempt => {
                    check_denylists(&set[at + 1..])?;
                    break;
                }
                RuleMatch::Denied => Err(DenyReason::Denylist),
                RuleMatch::Applies | RuleMatch::Possible => match key(rule) {
                    Ok(key) => Ok(key),
                    Err(OnMissingKey::Deny) if found == RuleMatch::Applies => Err(DenyReason::MissingKey),
                    Err(_) => continue,
                },
            };
            match counted {
                Err(reason) if !rule.is_shadow() => return Err((reason, Some(rule))),
                counted => count(rule, counted.ok()),
            }
            if found != RuleMatch::Possible {
                break;
            }
        }
    }
    Ok(())
}

impl SelectableRule for &RuleDefinition {
    fn is_shadow(&self) -> bool {
        self.options.shadow
    }

    fn excludes(&self, next: &Self) -> bool {
        self.set() == next.set()
    }
}

/// The known facts about a client.
#[derive(Clone, Copy, Debug, Default)]
pub struct KnownClient<'f> {
    /// Its address.
    pub address: Option<IpAddr>,
    /// Its consumer.
    pub consumer: Option<&'f Consumer>,
}

impl KnownClient<'_> {
    /// Returns whether `selector` selects the client; `None` if that depends on an unknown fact.
    #[must_use]
    pub fn matches(&self, selector: &RuleSelector) -> Option<bool> {
        match selector.as_basic()? {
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
    /// The tiers, or the rule, that can count the client, by precedence and regardless of denylists. The last one applies if the
    /// unknown facts select no other. Empty if the client is exempt or not selected.
    pub tiers: Vec<&'c RuleDefinition>,
    /// The name of the rule whose denylist rejects the client, or `limits.deny`.
    pub rejected_by: Option<&'c str>,
}

impl Config {
    /// Returns how the rule called `family`, with its tiers, treats a client. `has` evaluates one selector, like [`KnownClient::matches`].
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
        let is_own = |rule: &RuleDefinition| family_name(rule) == family;
        let alternatives = self.limits.rules.iter();
        let alternatives: Vec<_> = alternatives
            .filter(|it| own.is_some_and(|own| own.set() == it.set()))
            .collect();
        let matches = |rule: &RuleDefinition, deny: &[RuleSelector]| {
            let only = [&*rule.only, &*rule.within]
                .into_iter()
                .filter(|list| !list.is_empty());
            match RuleMatch::evaluate(only, &*rule.exempt, deny, any) {
                found if is_own(rule) || own.is_some_and(|own| covers_scope_of(rule, own)) => found,
                _ => RuleMatch::Unselected,
            }
        };
        let is_listed = |named: &[Selector]| {
            named
                .iter()
                .any(|who| has(&RuleSelector::Basic(who.clone())) == Some(true))
        };
        let everywhere = |deny: &[Selector]| {
            RuleMatch::evaluate([].into_iter(), &*self.limits.exempt, deny, |named| {
                Some(is_listed(named))
            })
        };
        let (key, mut tiers) = (|_: &&RuleDefinition| Ok(()), Vec::new());
        let _ = select(
            everywhere(&[]),
            &alternatives,
            |rule| matches(rule, &[]),
            key,
            |rule, _| tiers.push(*rule),
        );
        tiers.retain(|rule| is_own(rule));
        let lists = everywhere(&self.limits.deny);
        let rejection = select(lists, &alternatives, |rule| matches(rule, &rule.deny), key, |_, _| {}).err();
        RuleSelection {
            tiers,
            rejected_by: rejection.map(|(_, rule)| rule.copied().map_or("limits.deny", |it| family_name(it))),
        }
    }
}

/// Returns whether only its selectors can keep `earlier` from a request of `later`.
pub(crate) fn covers_scope_of(earlier: &RuleDefinition, later: &RuleDefinition) -> bool {
    let in_scope = match (&earlier.scope, &later.scope) {
        (RuleScope::Everything, _) => true,
        (RuleScope::Routes(all), RuleScope::Routes(some)) => {
            let all: HashSet<&String> = all.iter().collect();
            some.iter().all(|name| all.contains(name))
        }
        (earlier, later) => earlier == later,
    };
    let may_pass = (earlier.missing == MissingPolicy::Skip && earlier.count_by.may_be_missing())
        || earlier.count_by.parts().contains(&CountBy::Upstream);
    in_scope && !may_pass
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::*;

    const SELECTORS: [&str; 4] = ["10.0.0.1", "10.0.0.2", "header:a=1", "path:/a"];

    /// `for`, `exempt` and `deny` of three rules with the same `one_of`.
    fn lists() -> impl Strategy<Value = Vec<Vec<&'static str>>> {
        prop::collection::vec(subsequence(SELECTORS.to_vec(), 0..=2), 9)
    }

    proptest! {
        /// The model knows whole requests: the first rule whose `for` selects one decides it.
        #[test]
        fn unknown_facts_hide_no_rule_that_a_request_can_count_under(lists in lists(), known in 0..16_usize, facts in 0..16_usize) {
            let file = "node_id: a\nupstreams: [{name: u, targets: 'http://a'}]\nrules: [{name: r, windows: 1/day}]";
            let mut config = Config::from_yaml("test", file).unwrap();
            let blank = config.limits.rules.remove(0);
            for (at, lists) in lists.chunks(3).enumerate() {
                let list = |at: usize| lists[at].iter().map(|it| it.parse().unwrap()).collect();
                let mut rule = RuleDefinition { only: list(0), exempt: list(1), deny: list(2), ..blank.clone() };
                (rule.name, rule.one_of) = (at.to_string(), Some("plan".to_owned()));
                config.limits.rules.push(rule);
            }
            let bit = |text: &str| 1 << SELECTORS.iter().position(|it| *it == text).unwrap();
            for own in 0..3 {
                let counts = |request: usize| {
                    let has = |list: &Vec<&str>| list.iter().any(|it| request & bit(it) != 0);
                    let first = lists.chunks(3).position(|it| it[0].is_empty() || has(&it[0]));
                    first == Some(own) && !has(&lists[3 * own + 1])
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
