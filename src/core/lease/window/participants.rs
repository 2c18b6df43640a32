//! Whether leases apply to a decision, and the number of nodes that share them.

/// The number of nodes that share a limit through leases, and this node's rank among them.
///
/// Packed as `rank:16 | nodes:16`, because every decision carries it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseScope(u64);

const RANK_SHIFT: u32 = 16;
const SCOPE_FIELD_MASK: u64 = 0xffff;

impl LeaseScope {
    /// The scope in which leases do not apply: decisions use only the replicated counts.
    pub const FREE: Self = Self(0);

    /// Returns the scope of the node with the zero-based `rank` among `nodes`. A single node needs no leases.
    #[must_use]
    pub fn new(rank: u16, nodes: u16) -> Self {
        if nodes < 2 {
            return Self::FREE;
        }
        Self(u64::from(rank) << RANK_SHIFT | u64::from(nodes))
    }

    /// Returns `self` unchanged. Deprecated, because a lease does not depend on how long a request has waited.
    #[deprecated(note = "a lease does not depend on how long a request has waited")]
    #[must_use]
    pub fn after(self, _confirmations: u32) -> Self {
        self
    }

    /// Returns whether leases do not apply.
    #[must_use]
    pub fn is_free(self) -> bool {
        self.node_count() == 0
    }

    /// Returns the number of nodes, or zero if leases do not apply.
    #[inline]
    pub(crate) fn node_count(self) -> u64 {
        self.0 & SCOPE_FIELD_MASK
    }

    /// Returns this node's zero-based position among the nodes.
    #[inline]
    fn rank(self) -> u64 {
        self.0 >> RANK_SHIFT & SCOPE_FIELD_MASK
    }

    /// Returns this node's part of `remaining` hits, if they are divided equally and the remainder goes to the lowest ranks.
    #[must_use]
    pub fn part(self, remaining: u64) -> u64 {
        match self.node_count() {
            0 => remaining,
            nodes => remaining.saturating_sub(self.rank()).div_ceil(nodes),
        }
    }

    pub(crate) fn to_bits(self) -> u64 {
        self.0
    }

    #[inline]
    pub(crate) fn from_bits(bits: u64) -> Self {
        Self(bits)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_parts_of_all_nodes_come_to_what_remains(remaining in 0..5_000_u64, of in 2..40_u16) {
            let part = |rank| LeaseScope::new(rank, of).part(remaining);
            prop_assert_eq!((0..of).map(part).sum::<u64>(), remaining);
        }
    }

    #[test]
    fn a_single_node_needs_no_lease() {
        assert_eq!(LeaseScope::new(0, 1), LeaseScope::FREE);
    }
}
