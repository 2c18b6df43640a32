//! The stable IDs under which the limits of a rule are counted.

use std::hash::Hasher as _;

use siphasher::sip::SipHasher24;

use super::{Rule, parent_rule_name};
use crate::key::{FIXED_HASH_KEY, RuleId};

/// Derives the IDs of the limits that one rule has or could have.
#[derive(Clone, Copy, Debug)]
pub struct RuleIdHasher(SipHasher24);

impl RuleIdHasher {
    /// Returns a hasher that derives the limit IDs of `rule`.
    #[must_use]
    pub fn for_rule(rule: &Rule) -> Self {
        Self::new(&rule.name, &rule.count_by.to_string())
    }

    /// Returns a hasher that derives the limit IDs of `rule`, or those of its parent rule if `rule` is a tier.
    #[must_use]
    pub fn for_parent_rule(rule: &Rule) -> Self {
        Self::new(parent_rule_name(rule), &rule.count_by.to_string())
    }

    pub(crate) fn new(name: &str, count_by: &str) -> Self {
        Self(SipHasher24::new_with_key(FIXED_HASH_KEY))
            .append(name)
            .append(count_by)
    }

    /// Returns the ID of the limit with this label, such as a period.
    #[must_use]
    pub fn id(self, limit: &str) -> RuleId {
        RuleId(self.append(limit).0.finish())
    }

    /// Hashes `text` with a length prefix, so that different sequences of strings have different encodings.
    fn append(mut self, text: &str) -> Self {
        self.0.write(&(text.len() as u64).to_le_bytes());
        self.0.write(text.as_bytes());
        self
    }
}

impl PartialEq for RuleIdHasher {
    fn eq(&self, other: &Self) -> bool {
        self.0.finish() == other.0.finish()
    }
}

impl Eq for RuleIdHasher {}
