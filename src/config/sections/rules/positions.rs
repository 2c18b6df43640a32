//! A rule with the source positions of its keys, for checks that run after all rules are read.

use crate::diagnostics::error::Location;
use crate::model::rules::definition::RuleDefinition;
use crate::schema::section_reader::Section;

/// A rule with its locations in the input.
pub(crate) struct ParsedRule {
    pub(crate) rule: RuleDefinition,
    pub(super) locations: RuleLocations,
}

/// The locations of a rule and of the keys that later checks report errors at.
pub(super) struct RuleLocations {
    pub(super) rule: Location,
    key_locations: [Location; 7],
}

impl RuleLocations {
    pub(super) fn new(section: &Section<'_>) -> Self {
        Self {
            rule: section.at.clone(),
            key_locations: ["by", "for", "exempt", "deny", "one_of", "report", "counters"]
                .map(|key| section.locate(key)),
        }
    }

    /// Returns the location of `key`, or that of the rule if it is absent.
    pub(super) fn locate(&self, key: &str) -> Location {
        let wanted = self.rule.child(key);
        let found = self.key_locations.iter().find(|at| at.path == wanted.path);
        found.cloned().unwrap_or(wanted)
    }
}
