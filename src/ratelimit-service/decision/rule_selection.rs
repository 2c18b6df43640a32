//! Applies denylists, exemptions, tiers and `one_of` to a check, as far as the client's attributes are known. Does no I/O.
//!
//! A selector may test an attribute that the check does not supply. In the rule's `for` list, such a selector counts as a
//! match, because the caller chose the rule explicitly. In every other list, it counts as a mismatch.

use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

use http::HeaderName;
use http::header::HOST;
use weir_config::request::routing::{RequestHost, normalize_selector_value, values_of_line};
use weir_config::{
    AddressFile, Config, DenyReason, OnMissingKey, RuleDefinition, RuleMatch, RuleSelector, SelectableRule,
    for_each_applicable_rule,
};
use weir_core::decide::{Networks, Rules};
use weir_core::{CountBy, IpPrefixes, MissingKeyPolicy, RequestCostSources, Rule, RuleScope, Selector};

/// The attributes of a check that selectors match. `None` means unknown, and an empty value means absent.
#[derive(Default)]
pub(crate) struct CheckAttributes<'c> {
    pub(crate) client_ip: Option<IpAddr>,
    pub(crate) consumer: Option<&'c str>,
    pub(crate) header: Option<(&'c HeaderName, &'c [u8])>,
    pub(crate) path: Option<&'c str>,
    /// The name of a selector list that could not be evaluated, and the attribute that was missing. Set during rule selection.
    pub(crate) unevaluated_list: Cell<Option<(&'static str, &'static str)>>,
}

/// The selector lists of all rules, compiled so that the time of a check does not depend on their length.
pub(crate) struct RuleMatcher {
    global_exempt_and_deny: Tier,
    catch_all_tier: Tier,
    /// All rules and tiers. The tiers of each rule precede it, and rules with the same `one_of` are adjacent.
    tiers: Vec<Tier>,
    /// Maps each rule or tier name to its index in `tiers`, and to the index range of its set of mutually exclusive rules and
    /// tiers.
    tier_indices_by_name: HashMap<String, (usize, Range<usize>)>,
    groups_by_consumer: HashMap<String, Vec<String>>,
}

/// The reason for a rejection, and the rejecting tier (`None` for `limits.deny`).
type Rejection<'t> = (DenyReason, Option<&'t Tier>);

/// The enforced tier and the shadow tier of a check, each with its key.
pub(crate) type SelectedTiers<'t, K> = [Option<(&'t Tier, K)>; 2];

/// A set of mutually exclusive rules and tiers: at most one of them is enforced for a check.
#[derive(Clone, Copy)]
pub(crate) struct ExclusiveTiers<'s> {
    /// The rule or tier that the caller named.
    requested_tier: &'s Tier,
    /// All members of the set, in order of precedence.
    candidate_tiers: &'s [Tier],
}

/// A rule or one of its tiers.
pub(crate) struct Tier {
    pub(crate) rule_index: usize,
    /// Whether the cost under this tier depends on the request or the response.
    pub(crate) has_variable_cost: bool,
    is_shadow: bool,
    /// The name of the rule that the tier belongs to.
    parent_rule: String,
    scope: RuleScope,
    /// The settings that turn the key of a check into a counter key.
    key_settings: (CountBy, MissingKeyPolicy, IpPrefixes),
    /// The `for` selectors of the rule; `tier_selectors` has those of the tier.
    rule_selectors: SelectorList,
    tier_selectors: SelectorList,
    exempt_selectors: SelectorList,
    deny_selectors: SelectorList,
    /// Whether the rule has `matches`, which a check cannot evaluate.
    has_rule_matches: bool,
    has_tier_matches: bool,
}

struct SelectorList {
    setting_name: &'static str,
    networks: Option<Networks>,
    /// Empty if `networks` is `None`.
    address_files: Vec<Arc<AddressFile>>,
    values_by_attribute: Vec<(SelectorAttribute, HashSet<Vec<u8>>)>,
}

#[derive(PartialEq, Eq, Hash)]
enum SelectorAttribute {
    Consumer,
    ConsumerGroup,
    Header(HeaderName),
    Path,
    /// An attribute that checks never have, such as a claim.
    Unavailable(&'static str),
}

impl RuleMatcher {
    /// Compiles the selectors of `config`. `rules` must be the limiter's rules for that configuration.
    pub(crate) fn new(config: &Config, rules: &Rules) -> Self {
        let indices: HashMap<_, _> = rules.iter().map(|(index, rule)| (&rule.name, index)).collect();
        let mut known: Vec<(&RuleDefinition, usize)> = (config.limits.rules.iter())
            .filter(|rule| rule.count_by != CountBy::Descriptor)
            .filter_map(|rule| Some((rule, *indices.get(&rule.name)?)))
            .collect();
        known.sort_by_key(|(rule, _)| rule.one_of.clone());
        let prefixes = config.limits.ip_prefixes;
        let (mut tiers, mut by_name) = (Vec::new(), HashMap::new());
        for set in known.chunk_by(|(a, _), (b, _)| a.set() == b.set()) {
            let range = tiers.len()..tiers.len() + set.len();
            for (rule, rule_index) in set {
                let at = tiers.len();
                tiers.push(Tier::new(rule, *rule_index, prefixes, ["exempt", "deny"]));
                let alternatives = match rule.overrides {
                    Some(_) => at..tiers.len(),
                    None => range.clone(),
                };
                by_name.insert(rule.name.clone(), (at, alternatives));
            }
        }
        let members = config.consumers.iter().filter(|it| !it.groups.is_empty());
        Self {
            global_exempt_and_deny: Tier::new(
                &config.limits.global_lists(),
                0,
                prefixes,
                ["limits.exempt", "limits.deny"],
            ),
            catch_all_tier: Tier::new(&Rule::new("", []).into(), 0, prefixes, [""; 2]),
            tiers,
            tier_indices_by_name: by_name,
            groups_by_consumer: members.map(|it| (it.name.clone(), it.groups.clone())).collect(),
        }
    }

    /// Looks up `name`. For a rule, returns the rule with its tiers and its `one_of` group. For a tier, returns only that tier.
    pub(crate) fn tiers(&self, name: &str) -> Option<ExclusiveTiers<'_>> {
        let (at, all) = self.tier_indices_by_name.get(name)?;
        Some(ExclusiveTiers {
            requested_tier: self.tiers.get(*at)?,
            candidate_tiers: self.tiers.get(all.clone())?,
        })
    }

    /// Returns a single tier without selectors, for a limit that the request supplies.
    pub(crate) fn catch_all_tier(&self) -> ExclusiveTiers<'_> {
        ExclusiveTiers {
            requested_tier: &self.catch_all_tier,
            candidate_tiers: std::slice::from_ref(&self.catch_all_tier),
        }
    }

    /// Returns the enforced member and the shadow member of `tiers` that apply to the check, each with the key. The returned
    /// key is `None` if the member is a shadow rule that would reject the check.
    ///
    /// # Errors
    /// The check is rejected, as described for [`for_each_applicable_rule`].
    pub(crate) fn select_tier<'t, K: Copy>(
        &self,
        tiers: ExclusiveTiers<'t>,
        attrs: &CheckAttributes<'_>,
        key: Result<K, OnMissingKey>,
    ) -> Result<SelectedTiers<'t, Option<K>>, Rejection<'t>> {
        let (named, tiers) = (tiers.requested_tier, tiers.candidate_tiers);
        let lists = |tier: &Tier| {
            // A tier that the caller names applies regardless of its own selectors.
            let tier_for = (tiers.len() > 1).then_some((&tier.tier_selectors, false));
            let only = [(&tier.rule_selectors, tier.parent_rule == named.parent_rule)];
            let only = only.into_iter().chain(tier_for);
            let only =
                only.filter(|(list, _)| list.networks.is_some() || !list.values_by_attribute.is_empty());
            let (exempt, deny) = ((&tier.exempt_selectors, false), (&tier.deny_selectors, false));
            RuleMatch::evaluate(only, exempt, deny, |(list, if_unknown)| {
                self.is_match(list, attrs).or(Some(if_unknown))
            })
        };
        let matches = |tier: &Tier| {
            // A check has no route, so assume that its route is in the scope of the rule that the caller named.
            if tier.parent_rule != named.parent_rule && !covers_scope(&tier.scope, &named.scope) {
                return RuleMatch::NotSelected;
            }
            let found = lists(tier);
            let has_tier_matches = tier.has_tier_matches && tiers.len() > 1;
            if (tier.has_rule_matches || has_tier_matches) && found != RuleMatch::NotSelected {
                attrs.unevaluated_list.set(Some(("matches", "the request")));
                if has_tier_matches || tier.parent_rule != named.parent_rule {
                    return RuleMatch::NotSelected;
                }
            }
            match found {
                RuleMatch::Applies if tier.key_settings != named.key_settings => {
                    let unevaluated = ("one_of", "the key of the other rule");
                    attrs.unevaluated_list.set(Some(unevaluated));
                    RuleMatch::NotSelected
                }
                found => found,
            }
        };
        let mut selected = [None; 2];
        let global = lists(&self.global_exempt_and_deny);
        let select =
            |tier: &'t Tier, key: Option<K>| selected[usize::from(tier.is_shadow)] = Some((tier, key));
        for_each_applicable_rule(global, tiers, matches, |_| key, select)?;
        Ok(selected)
    }

    /// Returns whether `list` matches the check; `None` if that depends on an unknown attribute.
    fn is_match(&self, list: &SelectorList, attrs: &CheckAttributes<'_>) -> Option<bool> {
        let by_address = |networks: &Networks| {
            let address = attrs.client_ip.ok_or("`ip`");
            address.map(|it| {
                networks.contains(it.to_canonical())
                    || list.address_files.iter().any(|file| file.contains(it))
            })
        };
        let by_value = |(attribute, values): &(SelectorAttribute, HashSet<Vec<u8>>)| {
            let has = |text: &str| values.contains(text.as_bytes());
            match attribute {
                SelectorAttribute::Consumer => attrs.consumer.map(has).ok_or("`consumer`"),
                SelectorAttribute::ConsumerGroup => {
                    let groups = self.groups_by_consumer.get(attrs.consumer.ok_or("`consumer`")?);
                    Ok(groups.into_iter().flatten().any(|group| has(group)))
                }
                SelectorAttribute::Header(name) => {
                    let header = attrs.header.filter(|(known, _)| *known == name);
                    let is_listed = header.map(|(_, line)| match str::from_utf8(line) {
                        Ok(host) if name == HOST => RequestHost::new(host)
                            .selector_values(None)
                            .iter()
                            .any(|it| has(it)),
                        _ => values_of_line(name, line).any(|value| values.contains(value)),
                    });
                    is_listed.ok_or("a request header")
                }
                SelectorAttribute::Path => attrs.path.map(has).ok_or("the path"),
                SelectorAttribute::Unavailable(name) => Err(*name),
            }
        };
        let mut unknown = None;
        let by_network = list.networks.iter().map(by_address);
        for found in by_network.chain(list.values_by_attribute.iter().map(by_value)) {
            if found == Ok(true) {
                return Some(true);
            }
            unknown = unknown.max(found.err());
        }
        let Some(attribute) = unknown else {
            return Some(false);
        };
        attrs.unevaluated_list.set(Some((list.setting_name, attribute)));
        None
    }
}

/// Returns whether all routes of `inner` are known to be in `outer`.
fn covers_scope(outer: &RuleScope, inner: &RuleScope) -> bool {
    match (outer, inner) {
        (RuleScope::Everything, _) => true,
        (RuleScope::Routes(all), RuleScope::Routes(some)) => some.iter().all(|name| all.contains(name)),
        _ => outer == inner,
    }
}

impl Tier {
    fn new(
        rule: &RuleDefinition,
        rule_index: usize,
        prefixes: IpPrefixes,
        [exempt, deny]: [&'static str; 2],
    ) -> Self {
        let (rule_for, tier_for) = match rule.overrides {
            Some(_) => (&*rule.within, &*rule.only),
            None => (&*rule.only, &[][..]),
        };
        Self {
            rule_index,
            has_variable_cost: rule.options.hits != RequestCostSources::default()
                || !rule.cost_by_route.is_empty(),
            is_shadow: rule.options.shadow,
            parent_rule: rule.overrides.as_ref().unwrap_or(&rule.name).clone(),
            scope: rule.scope.clone(),
            key_settings: (rule.count_by.clone(), rule.missing, rule.prefixes(prefixes)),
            rule_selectors: SelectorList::new("for", rule_for),
            tier_selectors: SelectorList::new("overrides", tier_for),
            exempt_selectors: SelectorList::new(exempt, &rule.exempt_selectors),
            deny_selectors: SelectorList::new(deny, &rule.deny_selectors),
            has_rule_matches: !rule.parent_matches.is_empty()
                || (rule.overrides.is_none() && !rule.matches.is_empty()),
            has_tier_matches: rule.overrides.is_some() && !rule.matches.is_empty(),
        }
    }
}

impl SelectableRule for Tier {
    fn is_shadow(&self) -> bool {
        self.is_shadow
    }

    fn is_exclusive_with(&self, _: &Self) -> bool {
        true
    }
}

impl SelectorList {
    fn new(key: &'static str, selectors: &[RuleSelector]) -> Self {
        use RuleSelector::RequestAttribute;
        let (mut networks, mut values) = (Vec::new(), HashMap::<_, HashSet<_>>::new());
        let mut address_files = Vec::new();
        for selector in selectors {
            let (attribute, value) = match selector {
                RequestAttribute(basic @ (Selector::Network(_) | Selector::Private)) => {
                    networks.extend(basic.networks());
                    continue;
                }
                RuleSelector::Addresses(file) => {
                    address_files.push(Arc::clone(file));
                    continue;
                }
                RequestAttribute(Selector::Consumer(name)) => (SelectorAttribute::Consumer, name),
                RequestAttribute(Selector::Group(name)) => (SelectorAttribute::ConsumerGroup, name),
                RequestAttribute(Selector::Header(name, value)) => {
                    (SelectorAttribute::Header(name.clone()), value)
                }
                RequestAttribute(Selector::Path(path)) => (SelectorAttribute::Path, path),
                RuleSelector::Claim { value, .. } => (SelectorAttribute::Unavailable("a claim"), value),
                RuleSelector::ClientCert(name) => {
                    (SelectorAttribute::Unavailable("a client certificate"), name)
                }
                RuleSelector::Body { value, .. } => (SelectorAttribute::Unavailable("a body field"), value),
                RuleSelector::LlmModel(name) => (SelectorAttribute::Unavailable("the model"), name),
            };
            let value = match &attribute {
                SelectorAttribute::Header(name) => normalize_selector_value(name, value),
                _ => value.clone(),
            };
            values.entry(attribute).or_default().insert(value.into_bytes());
        }
        Self {
            setting_name: key,
            networks: (!networks.is_empty() || !address_files.is_empty())
                .then(|| networks.into_iter().collect()),
            address_files,
            values_by_attribute: values.into_iter().collect(),
        }
    }
}
