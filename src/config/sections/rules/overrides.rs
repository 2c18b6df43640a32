//! The key `overrides`: tiers with their own limits.

use std::collections::HashMap;

use weir_rules::{Rule, SyncMode, TokenCost, WindowLimit};

use super::bounded_mode::SHARED_COUNTERS_ERROR;
use super::hits::HitsConfig;
use super::positions::{ParsedRule, RuleLocations};
use super::{limit_kinds, matches, selectors, windows};
use crate::diagnostics::error::ErrorCollector;
use crate::model::replication::BoundedConfig;
use crate::model::routes::route::{RouteMatch, RoutingConfig};
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selector::RuleSelector;
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::names::{NameRegistry, read_unique_name};
use crate::text::scalars::{BadValue, invalid};

/// An entry of `overrides`: a tier that replaces the limits of its rule for some clients.
pub(crate) struct TierConfig {
    name: String,
    selectors: Vec<RuleSelector>,
    matches: Vec<RouteMatch>,
    shares_counters: bool,
    windows: Vec<Spanned<WindowLimit>>,
    locations: RuleLocations,
}

impl TierConfig {
    /// Builds the tier's rule, which is a copy of `rule` with the tier's name, limits and selectors.
    pub(crate) fn into_rule(self, rule: &RuleDefinition, report: &ErrorCollector) -> ParsedRule {
        let is_common = |found: &Spanned<WindowLimit>| {
            found.value.is_window() && rule.counted_windows().any(|it| it.period == found.value.period)
        };
        if self.shares_counters && !self.windows.iter().any(is_common) {
            let problem = "the plan has no window of the same period as its rule";
            let at = self.locations.locate("counters");
            report.error(&at, problem, "use the rule's periods, or remove this key");
        }
        let mut limits = self.windows.into_iter().map(|found| found.value).collect();
        limit_kinds::inherit_queue_and_ban(&mut limits, &rule.windows);
        let released = Rule {
            name: format!("{}/{}", rule.name, self.name),
            only: selectors::basic_selectors(&self.selectors),
            within: selectors::basic_selectors(&rule.only),
            overrides: Some(rule.name.clone()),
            windows: limits.into(),
            ..rule.rule.clone()
        };
        ParsedRule {
            rule: RuleDefinition {
                rule: released,
                only: self.selectors,
                within: rule.only.clone(),
                matches: self.matches,
                parent_matches: rule.matches.clone(),
                uses_parent_counters: self.shares_counters,
                ..rule.clone()
            },
            locations: self.locations,
        }
    }
}

/// Reads the tiers of a rule, and validates them against the rule's sync mode and costs.
pub(crate) fn read(
    section: &mut Section<'_>,
    names: &mut NameRegistry,
    (modes, hits): ((SyncMode, &BoundedConfig), &HitsConfig),
    routing: RoutingConfig,
    report: &ErrorCollector,
) -> Vec<TierConfig> {
    let mut known = HashMap::new();
    let sections = section.sections("overrides").into_iter();
    let one = |mut section: Section<'_>| {
        let name = read_unique_name(&mut section, &mut known, report);
        if !section.has("matches") {
            section.require("for", "list the clients to match, such as `group:paid`");
        }
        let (only, selectors) = selectors::read_list(&mut section, "for", &names.files, report);
        let matches = matches::read(&mut section, names, routing, report);
        let shares_counters = section.value_or("counters", parse_shares_counters, false);
        if shares_counters && modes.0 == SyncMode::Bounded {
            let remedy = "set `mode: gossip` on the rule";
            section.reject("counters", SHARED_COUNTERS_ERROR, remedy);
        }
        names.add_selector_refs(only.iter());
        let counts_money = hits.llm_token_cost.as_deref().is_some_and(TokenCost::is_money);
        let windows = windows::read(&mut section, modes, counts_money, report);
        hits.check_against_limits(windows.as_deref().unwrap_or_default(), report);
        let locations = RuleLocations::new(&section);
        section.finish();
        Some(TierConfig {
            name: name?,
            selectors: selectors::concat(only, selectors),
            matches,
            shares_counters,
            windows: windows?,
            locations,
        })
    };
    sections.filter_map(one).collect()
}

/// Parses `shared` as true and `separate` as false.
fn parse_shares_counters(text: &str) -> Result<bool, BadValue> {
    match text {
        "shared" => Ok(true),
        "separate" => Ok(false),
        _ => invalid("value", text, "use `shared` or `separate`"),
    }
}
