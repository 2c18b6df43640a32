//! The identity of a pool.

use weir_rules::{KeyHash, RuleId};

/// Identifies a pool by its limit and client key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct PoolKey {
    pub(crate) rule: RuleId,
    pub(crate) key: KeyHash,
}
