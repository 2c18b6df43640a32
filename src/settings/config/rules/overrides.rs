//! Other windows for some: `overrides`.

use std::collections::HashMap;

use super::hits::WrittenHits;
use super::{Places, Written, kinds, whom, windows};
use crate::config::BoundedConfig;
use crate::config::error::Report;
use crate::config::read::{Found, Section};
use crate::config::traffic::{Names, unique_name};
use weir_core::limit::{Rule, SyncMode, Who, WindowLimit};

/// What takes the place of a rule for some.
pub(super) struct Override {
    name: String,
    only: Vec<Who>,
    windows: Vec<Found<WindowLimit>>,
    places: Places,
}

impl Override {
    /// The rule that takes the place of `rule`. It says the same but for its name, its windows and whom it applies to.
    pub(super) fn of(self, rule: &Rule) -> Written {
        let mut limits = self.windows.into_iter().map(|found| found.value).collect();
        kinds::inherit(&mut limits, &rule.windows);
        let rule = Rule {
            name: format!("{}/{}", rule.name, self.name),
            only: self.only,
            within: rule.only.clone(),
            overrides: Some(rule.name.clone()),
            windows: limits.into(),
            ..rule.clone()
        };
        Written {
            rule,
            places: self.places,
        }
    }
}

/// Reads the overrides of a rule with these modes and hits.
pub(super) fn read(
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
        let only = whom::list(&mut section, "for", report);
        names.want_all(only.iter());
        let windows = windows::read(&mut section, modes, report);
        hits.check(windows.as_deref().unwrap_or_default(), report);
        let places = Places::of(&section);
        section.finish();
        Some(Override {
            name: name?,
            only: only.into_iter().map(|found| found.value).collect(),
            windows: windows?,
            places,
        })
    };
    sections.filter_map(one).collect()
}
