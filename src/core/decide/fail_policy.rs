//! What happens where a mode cannot decide: no share of a bounded window, or no room to count in.

use weir_rules::{FailPolicy, OverflowPolicy, NoSharePolicy};

/// What holds in the end. The default denies: it is what a limiter does that was told nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FailureModes {
    pub(crate) overflow: OverflowPolicy,
    pub(crate) without_share: NoSharePolicy,
}

impl FailureModes {
    /// Returns these cluster-wide settings with the overrides of one rule.
    pub(crate) fn with_overrides(self, rule: FailPolicy) -> Self {
        Self {
            overflow: rule.overflow.unwrap_or(self.overflow),
            without_share: rule.without_share.unwrap_or(self.without_share),
        }
    }
}
