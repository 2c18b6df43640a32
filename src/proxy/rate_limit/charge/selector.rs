//! Matches a request against the clients that a rule includes, exempts or denies.

use std::sync::Arc;

use http::HeaderName;
use http::header::HOST;
use subtle::ConstantTimeEq as _;
use weir_auth::{ConsumerIndex, ConsumerSet};
use weir_config::request::path::PathComparison;
use weir_config::request::routing::{header_values, normalize_selector_value};
use weir_config::{RuleDefinition, RuleMatch, RuleSelector};
use weir_core::decide::Networks;
use weir_core::{Selector, is_model_match};

use super::RequestAttrs;
use super::conditions::{MatchEntry, MatchList};
use crate::rate_limit::body::{self, FieldUse, Folding};

/// The selectors that determine which requests a rule includes, exempts or denies.
pub(super) struct RuleSelectors {
    /// The `for` lists, all of which a request must match. If there are none, all requests are included.
    include: Box<[SelectorSet]>,
    /// The `matches` lists, all of which a request must meet.
    conditions: Box<[MatchList]>,
    /// For a tier or a member of `one_of` with body selectors, its `for` list without the values that an upstream may ignore.
    certain: Option<Box<SelectorSet>>,
    exempt: SelectorSet,
    deny: SelectorSet,
}

impl RuleSelectors {
    /// Compiles the selectors of `rule`. Returns `None` if the rule has none, so that requests skip selector matching.
    pub(super) fn new(
        rule: &RuleDefinition,
        field_use: FieldUse,
        directory: &ConsumerIndex,
        is_tolerant: bool,
    ) -> Option<Arc<Self>> {
        // A tier must not read the body of a request that its rule does not select.
        let lists = [&rule.within, &rule.only];
        let only = lists.into_iter().filter(|list| !list.is_empty());
        let conditions: Box<[_]> = rule
            .match_lists()
            .map(|(owner, list)| MatchList::new(rule, owner, list, is_tolerant))
            .collect();
        let replaces_by_body = (rule.overrides.is_some() || rule.one_of.is_some())
            && rule.only.iter().any(|it| matches!(it, RuleSelector::Body { .. }));
        (rule.selectors().next().is_some() || !conditions.is_empty()).then(|| {
            Arc::new(Self {
                conditions,
                certain: replaces_by_body
                    .then(|| Box::new(SelectorSet::new(&rule.only, directory, FieldUse::Exempt))),
                include: only
                    .map(|list| SelectorSet::new(list, directory, field_use))
                    .collect(),
                exempt: SelectorSet::new(&rule.exempt_selectors, directory, FieldUse::Exempt),
                deny: SelectorSet::new(&rule.deny_selectors, directory, field_use),
            })
        })
    }

    /// Evaluates the selectors of a rule for a request. A rule without selectors always applies.
    #[inline]
    pub(super) fn matches(selectors: Option<&Self>, subject: &RequestAttrs<'_>) -> RuleMatch {
        selectors.map_or(RuleMatch::Applies, |selectors| selectors.evaluate(subject))
    }

    /// Returns whether any list contains `directory`, which `comparison` has folded, or a path in it.
    pub(super) fn has_path_selector_under(&self, directory: &str, comparison: PathComparison) -> bool {
        let sets = self.include.iter().chain([&self.exempt, &self.deny]);
        let mut paths = sets.flat_map(|set| &set.paths).map(|path| comparison.fold(path));
        self.target_conditions()
            .any(|entry| entry.may_differ_under(directory, comparison))
            || paths.any(|path| {
                path.strip_prefix(directory)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            })
    }

    /// Returns the entries of `matches` that depend on the path or the method.
    pub(super) fn target_conditions(&self) -> impl Iterator<Item = &MatchEntry> {
        self.conditions
            .iter()
            .flat_map(|list| &list.entries)
            .filter(|entry| entry.restricts_target)
    }

    fn evaluate(&self, subject: &RequestAttrs<'_>) -> RuleMatch {
        if !self.conditions.iter().all(|list| list.matches(subject)) {
            return RuleMatch::NotSelected;
        }
        let found = RuleMatch::evaluate(self.include.iter(), &self.exempt, &self.deny, |list| {
            Some(list.matches(subject))
        });
        // An uncertain match also counts under the rule that it would replace.
        match (
            found,
            self.certain.as_ref().is_none_or(|list| list.matches(subject))
                && !self.conditions.iter().any(|list| list.is_uncertain(subject)),
        ) {
            (RuleMatch::Applies, false) => RuleMatch::MayApply,
            (RuleMatch::Exempt, false) => RuleMatch::NotSelected,
            _ => found,
        }
    }
}

/// A list of selectors, grouped by kind so that even long lists can be searched quickly.
struct SelectorSet {
    networks: Networks,
    consumers: ConsumerSet,
    headers: Box<[(HeaderName, String)]>,
    /// The paths, sorted for binary search.
    paths: Box<[String]>,
    other_selectors: Box<[RuleSelector]>,
    field_use: FieldUse,
}

impl SelectorSet {
    fn new(list: &[RuleSelector], directory: &ConsumerIndex, field_use: FieldUse) -> Self {
        let attributes = list.iter().filter_map(RuleSelector::as_request_attribute);
        let basic: &Vec<Selector> = &attributes.cloned().collect();
        let header = |selector: &Selector| match selector {
            Selector::Header(name, value) => Some((name.clone(), normalize_selector_value(name, value))),
            _ => None,
        };
        let path = |selector: &Selector| match selector {
            Selector::Path(path) => Some(path.clone()),
            _ => None,
        };
        let mut paths: Vec<String> = basic.iter().filter_map(path).collect();
        paths.sort_unstable();
        Self {
            networks: basic.iter().flat_map(Selector::networks).collect(),
            consumers: ConsumerSet::new(basic, directory),
            headers: basic.iter().filter_map(header).collect(),
            paths: paths.into_boxed_slice(),
            field_use,
            other_selectors: list
                .iter()
                .filter(|it| it.is_extended())
                .map(|selector| match selector {
                    RuleSelector::Body { field, value } => RuleSelector::Body {
                        field: field.clone(),
                        value: body::normalize(value),
                    },
                    other => other.clone(),
                })
                .collect(),
        }
    }

    fn matches(&self, subject: &RequestAttrs<'_>) -> bool {
        let (caller, model) = (subject.caller.as_ref(), subject.llm_model);
        self.networks.contains(subject.client_ip)
            || caller.is_some_and(|caller| self.consumers.has(caller))
            || self.matches_header(subject)
            || self.matches_path(subject.path)
            || self.other_selectors.iter().any(|selector| match selector {
                RuleSelector::RequestAttribute(_) => false,
                RuleSelector::Addresses(file) => file.contains(subject.client_ip),
                RuleSelector::Claim { name, value } => caller.is_some_and(|it| it.has_claim(name, value)),
                RuleSelector::Body { field, value } => {
                    let found = subject
                        .body_fields
                        .and_then(|body| body.get(field, Folding::Text, self.field_use));
                    found.is_some_and(|found| found.as_bytes().ct_eq(value.as_bytes()).into())
                }
                RuleSelector::ClientCert(name) => subject.certificate.name.as_deref() == Some(name),
                RuleSelector::LlmModel(pattern) => model.is_some_and(|model| is_model_match(pattern, model)),
            })
    }

    fn matches_path(&self, path: &str) -> bool {
        self.paths.binary_search_by(|set| set.as_str().cmp(path)).is_ok()
    }

    /// Returns whether a header selector matches. The value may be a secret, so it is compared in constant time.
    fn matches_header(&self, subject: &RequestAttrs<'_>) -> bool {
        self.headers.iter().any(|(name, wanted)| {
            let is_wanted = |value: &[u8]| bool::from(value.ct_eq(wanted.as_bytes()));
            match name == HOST {
                true => subject
                    .host
                    .selector_values(Some(subject.scheme))
                    .iter()
                    .map(String::as_bytes)
                    .any(is_wanted),
                false => header_values(subject.headers, name).any(is_wanted),
            }
        })
    }
}
