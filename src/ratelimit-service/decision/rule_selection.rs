//! Applies denylists, exemptions, tiers and `one_of` to a check, as far as it has the facts. Pure.
//!
//! The caller has chosen the rule, so an unknown fact leaves a check within the rule's `for`. It selects nothing else.

use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::ops::Range;

use http::HeaderName;
use weir_config::{Barred, Candidate, Config, Lacking, RuleDefinition, RuleMatch, Selector, select};
use weir_core::decide::{Networks, Rules};
use weir_core::{CountBy, IpPrefixes, Missing, RequestHits, Rule, RuleScope, Who};

/// The facts of a check. `None` is unknown, and an empty value is absent.
#[derive(Default)]
pub(crate) struct Facts<'c> {
    pub(crate) address: Option<IpAddr>,
    pub(crate) consumer: Option<&'c str>,
    pub(crate) header: Option<(&'c HeaderName, &'c [u8])>,
    pub(crate) path: Option<&'c str>,
    /// Receives a list that could not be evaluated, and the fact that it needs.
    pub(crate) unknown: Cell<Option<(&'static str, &'static str)>>,
}

/// The lists of all rules, compiled so that a check takes the same time however long they are.
pub(crate) struct Selection {
    everywhere: Tier,
    unconditional: Tier,
    /// The tiers of each rule precede it, and rules with the same `one_of` are adjacent.
    tiers: Vec<Tier>,
    /// The index of each name in `tiers`, and those of its alternatives.
    by_name: HashMap<String, (usize, Range<usize>)>,
    groups: HashMap<String, Vec<String>>,
}

/// The reason for a rejection, with the tier unless it is `limits.deny`.
type Rejection<'t> = (Barred, Option<&'t Tier>);

/// The rules and tiers of which at most one counts a check.
#[derive(Clone, Copy)]
pub(crate) struct Alternatives<'s> {
    /// The one that the caller names.
    named: &'s Tier,
    /// All of them, by precedence.
    all: &'s [Tier],
}

/// A rule or one of its tiers.
pub(crate) struct Tier {
    pub(crate) place: usize,
    /// Whether its cost depends on the request or the response.
    pub(crate) has_variable_cost: bool,
    is_shadow: bool,
    /// The name of its rule.
    family: String,
    scope: RuleScope,
    /// The settings that turn the key of a check into a counter key.
    counting: (CountBy, Missing, IpPrefixes),
    /// The `for` of the rule, and that of the tier.
    audience: List,
    own: List,
    exempt: List,
    deny: List,
}

struct List {
    key: &'static str,
    networks: Option<Networks>,
    values: Vec<(Fact, HashSet<Vec<u8>>)>,
}

#[derive(PartialEq, Eq, Hash)]
enum Fact {
    Consumer,
    Group,
    Header(HeaderName),
    Path,
    /// No check has it.
    Other(&'static str),
}

impl Selection {
    /// The limiter already has the `rules` of `config`.
    pub(crate) fn new(config: &Config, rules: &Rules) -> Self {
        let places: HashMap<_, _> = rules.iter().map(|(place, rule)| (&rule.name, place)).collect();
        let mut known: Vec<(&RuleDefinition, usize)> = (config.limits.rules.iter())
            .filter(|rule| rule.count_by != CountBy::Descriptor)
            .filter_map(|rule| Some((rule, *places.get(&rule.name)?)))
            .collect();
        known.sort_by_key(|(rule, _)| rule.one_of.clone());
        let prefixes = config.limits.ip_prefixes;
        let (mut tiers, mut by_name) = (Vec::new(), HashMap::new());
        for set in known.chunk_by(|(a, _), (b, _)| a.set() == b.set()) {
            let whole = tiers.len()..tiers.len() + set.len();
            for (rule, place) in set {
                let at = tiers.len();
                tiers.push(Tier::new(rule, *place, prefixes, ["exempt", "deny"]));
                let alternatives = match rule.overrides {
                    Some(_) => at..tiers.len(),
                    None => whole.clone(),
                };
                by_name.insert(rule.name.clone(), (at, alternatives));
            }
        }
        let everywhere = Rule {
            exempt: config.limits.exempt.clone(),
            deny: config.limits.deny.clone(),
            ..Rule::new("", [])
        };
        let members = config.consumers.iter().filter(|it| !it.groups.is_empty());
        Self {
            everywhere: Tier::new(&everywhere.into(), 0, prefixes, ["limits.exempt", "limits.deny"]),
            unconditional: Tier::new(&Rule::new("", []).into(), 0, prefixes, [""; 2]),
            tiers,
            by_name,
            groups: members.map(|it| (it.name.clone(), it.groups.clone())).collect(),
        }
    }

    /// Returns the rule called `name` with its tiers and its `one_of` group, or only the tier of that name.
    pub(crate) fn tiers(&self, name: &str) -> Option<Alternatives<'_>> {
        let (at, all) = self.by_name.get(name)?;
        Some(Alternatives {
            named: self.tiers.get(*at)?,
            all: self.tiers.get(all.clone())?,
        })
    }

    /// Returns one tier without lists of its own, for a limit that comes with a check.
    pub(crate) fn unconditional(&self) -> Alternatives<'_> {
        Alternatives {
            named: &self.unconditional,
            all: std::slice::from_ref(&self.unconditional),
        }
    }

    /// Returns the one of `tiers` that applies, if any, with `key` unless it is a shadow rule that would reject the check.
    ///
    /// # Errors
    /// As [`select`].
    pub(crate) fn select<'t, K: Copy>(
        &self,
        tiers: Alternatives<'t>,
        facts: &Facts<'_>,
        key: Result<K, Lacking>,
    ) -> Result<Option<(&'t Tier, Option<K>)>, Rejection<'t>> {
        let (named, tiers) = (tiers.named, tiers.all);
        let lists = |tier: &Tier| {
            // A tier that the caller names needs no other evidence.
            let own = (tiers.len() > 1).then_some((&tier.own, false));
            let only = [(&tier.audience, tier.family == named.family)]
                .into_iter()
                .chain(own);
            let only = only.filter(|(list, _)| list.networks.is_some() || !list.values.is_empty());
            RuleMatch::of(
                only,
                (&tier.exempt, false),
                (&tier.deny, false),
                |(list, if_unknown)| self.has(list, facts).or(Some(if_unknown)),
            )
        };
        let matches = |tier: &Tier| {
            // The caller's choice of a rule states the route.
            if tier.family != named.family && !covers(&tier.scope, &named.scope) {
                return RuleMatch::Unselected;
            }
            match lists(tier) {
                RuleMatch::Applies if tier.counting != named.counting => {
                    facts.unknown.set(Some(("one_of", "the key of the other rule")));
                    RuleMatch::Unselected
                }
                found => found,
            }
        };
        let mut selected = None;
        select(
            lists(&self.everywhere),
            tiers,
            matches,
            |_| key,
            |tier, key| selected = Some((tier, key)),
        )?;
        Ok(selected)
    }

    /// Returns whether `list` selects the check; `None` if that depends on an unknown fact.
    fn has(&self, list: &List, facts: &Facts<'_>) -> Option<bool> {
        let by_address = |networks: &Networks| {
            facts
                .address
                .map(|it| networks.contains(it.to_canonical()))
                .ok_or("`ip`")
        };
        let by_value = |(fact, values): &(Fact, HashSet<Vec<u8>>)| {
            let has = |text: &str| values.contains(text.as_bytes());
            match fact {
                Fact::Consumer => facts.consumer.map(has).ok_or("`consumer`"),
                Fact::Group => {
                    let groups = self.groups.get(facts.consumer.ok_or("`consumer`")?);
                    Ok(groups.into_iter().flatten().any(|group| has(group)))
                }
                Fact::Header(name) => {
                    let header = facts.header.filter(|(known, _)| *known == name);
                    header
                        .map(|(_, value)| values.contains(value))
                        .ok_or("a request header")
                }
                Fact::Path => facts.path.map(has).ok_or("the path"),
                Fact::Other(name) => Err(*name),
            }
        };
        let mut unknown = None;
        for found in list
            .networks
            .iter()
            .map(by_address)
            .chain(list.values.iter().map(by_value))
        {
            if found == Ok(true) {
                return Some(true);
            }
            unknown = unknown.max(found.err());
        }
        let Some(fact) = unknown else { return Some(false) };
        facts.unknown.set(Some((list.key, fact)));
        None
    }
}

/// Returns whether all routes of `inner` are known to be in `outer`.
fn covers(outer: &RuleScope, inner: &RuleScope) -> bool {
    match (outer, inner) {
        (RuleScope::Everything, _) => true,
        (RuleScope::Routes(all), RuleScope::Routes(some)) => some.iter().all(|name| all.contains(name)),
        _ => outer == inner,
    }
}

impl Tier {
    fn new(
        rule: &RuleDefinition,
        place: usize,
        prefixes: IpPrefixes,
        [exempt, deny]: [&'static str; 2],
    ) -> Self {
        let (audience, own) = match rule.overrides {
            Some(_) => (&*rule.within, &*rule.only),
            None => (&*rule.only, &[][..]),
        };
        Self {
            place,
            has_variable_cost: rule.options.hits != RequestHits::default() || !rule.hits_by_route.is_empty(),
            is_shadow: rule.options.shadow,
            family: rule.overrides.as_ref().unwrap_or(&rule.name).clone(),
            scope: rule.scope.clone(),
            counting: (rule.count_by.clone(), rule.missing, rule.prefixes(prefixes)),
            audience: List::new("for", audience),
            own: List::new("overrides", own),
            exempt: List::new(exempt, &rule.exempt),
            deny: List::new(deny, &rule.deny),
        }
    }
}

impl Candidate for Tier {
    fn is_shadow(&self) -> bool {
        self.is_shadow
    }

    fn excludes(&self, _: &Self) -> bool {
        true
    }
}

impl List {
    fn new(key: &'static str, selectors: &[Selector]) -> Self {
        let (mut networks, mut values) = (Vec::new(), HashMap::<_, HashSet<_>>::new());
        for selector in selectors {
            let (fact, value) = match selector {
                Selector::Who(who @ (Who::Network(_) | Who::Private)) => {
                    networks.extend(who.networks());
                    continue;
                }
                Selector::Who(Who::Consumer(name)) => (Fact::Consumer, name),
                Selector::Who(Who::Group(name)) => (Fact::Group, name),
                Selector::Who(Who::Header(name, value)) => (Fact::Header(name.clone()), value),
                Selector::Who(Who::Path(path)) => (Fact::Path, path),
                Selector::Claim { value, .. } => (Fact::Other("a claim"), value),
                Selector::ClientCert(name) => (Fact::Other("a client certificate"), name),
                Selector::Model(name) => (Fact::Other("the model"), name),
            };
            values.entry(fact).or_default().insert(value.clone().into_bytes());
        }
        Self {
            key,
            networks: (!networks.is_empty()).then(|| networks.into_iter().collect()),
            values: values.into_iter().collect(),
        }
    }
}
