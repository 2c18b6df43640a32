//! Whether leases apply to a decision, and the number of nodes that share them.

/// The nodes that share a limit through leases.
///
/// `rank:16 | of:16`, since every decision carries it along.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lead(u64);

const RANK_SHIFT: u32 = 16;
const SMALL: u64 = 0xffff;

impl Lead {
    /// Not bound by leases: the replicated counts alone decide.
    pub const FREE: Self = Self(0);

    /// That of the node at `rank`, from 0, `of` so many.
    #[must_use]
    pub fn new(rank: u16, of: u16) -> Self {
        if of < 2 {
            return Self::FREE;
        }
        Self(u64::from(rank) << RANK_SHIFT | u64::from(of))
    }

    /// Returns `self`.
    #[deprecated(note = "a lease does not depend on how long a request has waited")]
    #[must_use]
    pub fn after(self, _confirmations: u32) -> Self {
        self
    }

    /// Whether it is not bound by leases.
    #[must_use]
    pub fn is_free(self) -> bool {
        self.of() == 0
    }

    /// How many nodes there are; zero where it is free.
    #[inline]
    pub(crate) fn of(self) -> u64 {
        self.0 & SMALL
    }

    /// Its place among the nodes.
    #[inline]
    fn rank(self) -> u64 {
        self.0 >> RANK_SHIFT & SMALL
    }

    /// This node's part of `remaining` hits, if they are divided equally and by rank.
    #[must_use]
    pub fn part(self, remaining: u64) -> u64 {
        match self.of() {
            0 => remaining,
            of => remaining.saturating_sub(self.rank()).div_ceil(of),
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
            let part = |rank| Lead::new(rank, of).part(remaining);
            prop_assert_eq!((0..of).map(part).sum::<u64>(), remaining);
        }
    }

    #[test]
    fn a_single_node_needs_no_lease() {
        assert_eq!(Lead::new(0, 1), Lead::FREE);
    }
}
