//! The internal form of a rule, with all its settings.
//!
//! To add a setting, add a field to [`RuleDefinition`], read it in `sections::rules::rule`, and write it in `sections::rules::json`. Tiers
//! inherit it, and the digest, `/v1/config` and the validation of runtime changes follow.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use weir_rules::{Hits, KeyPart, Period, Rule, TokenCost, Selector};

use super::selector::RuleSelector;

/// A rule or a tier. It dereferences to the released [`Rule`], which cannot gain fields, and which the limiter enforces.
///
/// The four lists hide the fields of [`Rule`] with the same names, which have only the entries that [`Selector`] can express.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleDefinition {
    /// The settings that the released type has.
    pub rule: Rule,
    /// `for`. An empty list selects all requests.
    pub only: Vec<RuleSelector>,
    /// The `for` of a tier's rule.
    pub within: Vec<RuleSelector>,
    /// `exempt`.
    pub exempt: Vec<RuleSelector>,
    /// `deny`.
    pub deny: Vec<RuleSelector>,
    /// `hits.by_route`.
    pub hits_by_route: BTreeMap<String, Hits>,
    /// `hits.usage` and `hits.prices`.
    pub usage: Option<Arc<TokenCost>>,
    /// `hits.hold`.
    pub holds_hits: bool,
    /// `report`.
    pub reports_usage: bool,
    /// `report: PERIOD`.
    pub report_period: Option<Period>,
    /// `counters: shared`.
    pub shares_counters: bool,
}

/// Newer settings get their defaults.
impl From<Rule> for RuleDefinition {
    fn from(rule: Rule) -> Self {
        let list = |selectors: &[Selector]| selectors.iter().cloned().map(RuleSelector::Basic).collect();
        Self {
            only: list(&rule.only),
            within: list(&rule.within),
            exempt: list(&rule.exempt),
            deny: list(&rule.deny),
            hits_by_route: BTreeMap::new(),
            usage: None,
            holds_hits: true,
            reports_usage: false,
            report_period: None,
            shares_counters: false,
            rule,
        }
    }
}

impl Deref for RuleDefinition {
    type Target = Rule;

    fn deref(&self) -> &Rule {
        &self.rule
    }
}

impl DerefMut for RuleDefinition {
    fn deref_mut(&mut self) -> &mut Rule {
        &mut self.rule
    }
}

impl RuleDefinition {
    /// Returns the entries of all its lists.
    pub fn selectors(&self) -> impl Iterator<Item = &RuleSelector> {
        [&self.only, &self.within, &self.exempt, &self.deny]
            .into_iter()
            .flatten()
    }

    /// Returns whether its key or a selector is the model of an LLM request.
    #[must_use]
    pub fn reads_model(&self) -> bool {
        self.count_by.key_parts().contains(&KeyPart::Model)
            || self.selectors().any(|it| matches!(it, RuleSelector::Model(_)))
    }

    /// Returns whether its hits are millionths of a dollar.
    #[must_use]
    pub fn counts_money(&self) -> bool {
        self.usage.as_deref().is_some_and(TokenCost::is_money)
    }

    /// Returns the lists that it has in a file, with their keys. A tier inherits all but `for`.
    pub(crate) fn declared_lists(&self) -> impl Iterator<Item = (&'static str, &Vec<RuleSelector>)> {
        let lists = [
            ("for", &self.only),
            ("exempt", &self.exempt),
            ("deny", &self.deny),
        ];
        lists
            .into_iter()
            .take(if self.overrides.is_some() { 1 } else { 3 })
    }
}
