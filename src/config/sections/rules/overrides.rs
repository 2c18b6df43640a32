//! The key `overrides`: tiers with their own limits.

use std::collections::HashMap;

use weir_rules::{Rule, SyncMode, TokenCost, WindowLimit};

use super::bounded_mode::SHARED_IN_BOUNDED;
use super::hits::WrittenHits;
use super::positions::{Places, Written};
use super::{limit_kinds, selectors, windows};
use crate::diagnostics::error::Report;
use crate::model::replication::BoundedConfig;
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selector::Selector;
use crate::schema::section_reader::{Found, Section};
use crate::sections::names::{Names, unique_name};
use crate::text::scalars::{Wrong, invalid};

/// What takes the place of a rule for some.
pub(crate) struct Override {
    name: String,
    only: Vec<Selector>,
    shares_counters: bool,
    windows: Vec<Found<WindowLimit>>,
    places: Places,
}

impl Override {
    /// The rule that takes the place of `rule`. It says the same but for its name, its windows and whom it applies to.
    pub(crate) fn of(self, rule: &RuleDefinition, report: &Report) -> Written {
        let is_common = |found: &Found<WindowLimit>| {
            found.value.is_window() && rule.counted_windows().any(|it| it.period == found.value.period)
        };
        if self.shares_counters && !self.windows.iter().any(is_common) {
            let problem = "the tier has no window of the same period as its rule";
            report.wrong(
                &self.places.at_of("counters"),
                problem,
                "use the rule's periods, or remove this key",
            );
        }
        let mut limits = self.windows.into_iter().map(|found| found.value).collect();
        limit_kinds::inherit(&mut limits, &rule.windows);
        let released = Rule {
            name: format!("{}/{}", rule.name, self.name),
            only: selectors::released(&self.only),
            within: selectors::released(&rule.only),
            overrides: Some(rule.name.clone()),
            windows: limits.into(),
            ..rule.rule.clone()
        };
        Written {
            rule: RuleDefinition {
                rule: released,
                only: self.only,
                within: rule.only.clone(),
                shares_counters: self.shares_counters,
                ..rule.clone()
            },
            places: self.places,
        }
    }
}

/// Reads the overrides of a rule with these modes and hits.
pub(crate) fn read(
    section: &mut Section<'_>,
    names: &mut Names,
    (modes, hits): ((SyncMode, &BoundedConfig), &WrittenHits),
    report: &Report,
) -> Vec<Override> {
    let mut known = HashMap::new();
    let sections = section.sections("overrides").into_iter();
    let one = |mut section: Section<'_>| {
        let name = unique_name(&mut section, &mut known, report);
        section.require("for", "list the clients to match, such as `group:paid`");
        let (only, selectors) = selectors::list(&mut section, "for", report);
        let shares_counters = section.value_or("counters", counters, false);
        if shares_counters && modes.0 == SyncMode::Bounded {
            section.reject("counters", SHARED_IN_BOUNDED, "set `mode: gossip` on the rule");
        }
        names.want_all(only.iter());
        let windows = windows::read(
            &mut section,
            modes,
            hits.usage.as_deref().is_some_and(TokenCost::is_money),
            report,
        );
        hits.check(windows.as_deref().unwrap_or_default(), report);
        let places = Places::of(&section);
        section.finish();
        Some(Override {
            name: name?,
            only: selectors::joined(only, selectors),
            shares_counters,
            windows: windows?,
            places,
        })
    };
    sections.filter_map(one).collect()
}

/// Returns whether the counters are shared.
fn counters(text: &str) -> Result<bool, Wrong> {
    match text {
        "shared" => Ok(true),
        "separate" => Ok(false),
        _ => invalid("value", text, "use `shared` or `separate`"),
    }
}
