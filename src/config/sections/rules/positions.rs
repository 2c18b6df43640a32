//! A rule with the source positions of its keys, for checks that run after all rules are read.

use crate::diagnostics::error::At;
use crate::model::rules::definition::RuleDefinition;
use crate::schema::section_reader::Section;

/// A rule, and where it was written.
pub(crate) struct Written {
    pub(crate) rule: RuleDefinition,
    pub(super) places: Places,
}

/// Where a rule is, and the keys that say whom it concerns.
pub(super) struct Places {
    pub(super) whole: At,
    keys: [At; 7],
}

impl Places {
    pub(super) fn of(section: &Section<'_>) -> Self {
        Self {
            whole: section.at.clone(),
            keys: ["by", "for", "exempt", "deny", "one_of", "report", "counters"]
                .map(|key| section.at_of(key)),
        }
    }

    /// Where `key` is, or would be.
    pub(super) fn at_of(&self, key: &str) -> At {
        let wanted = self.whole.child(key);
        let found = self.keys.iter().find(|at| at.key == wanted.key);
        found.cloned().unwrap_or(wanted)
    }
}
