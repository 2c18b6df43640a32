//! The handling of requests that bounded mode cannot decide, because the node has no share or the counter table is full.

use weir_rules::{NoSharePolicy, OverflowPolicy, SyncFailurePolicy};

/// The resolved failure policy. The default denies requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FailureModes {
    pub(crate) overflow: OverflowPolicy,
    pub(crate) no_share_policy: NoSharePolicy,
}

impl FailureModes {
    /// Returns these cluster-wide settings with the overrides of one rule.
    pub(crate) fn with_overrides(self, rule: SyncFailurePolicy) -> Self {
        Self {
            overflow: rule.overflow.unwrap_or(self.overflow),
            no_share_policy: rule.without_share.unwrap_or(self.no_share_policy),
        }
    }
}
