//! The messages between the holders of a pool and its arbiter (docs/internals/protocol.md, §16).
//!
//! A report is a complete snapshot, and grants are cumulative, so loss, duplication and reordering are harmless.

use std::time::Duration;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use crate::lease::bucket::balance::PoolShape;
use crate::table::bucket_level::CLOCK_JITTER;

/// The largest [`PoolReport::idle_millis`].
pub(crate) const REPORTED_IDLE_MILLIS_MAX: u64 = 1_000;

/// The state of a pool on one node. The newest report replaces all earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct PoolReport {
    pub(crate) shape: PoolShape,
    /// A serial number that increases with every report and every request of the node.
    pub(crate) serial: u64,
    /// The ID of the sender's held lease. Zero if the recipient is not the sender's arbiter. Such a report either answers the
    /// recipient's recall or, if `recall_round` is also zero, copies slots to a standby.
    pub(crate) term: u64,
    /// The ID of the last recall round that the node received.
    pub(crate) recall_round: u64,
    /// Slots in use, or tokens that have been spent or are held.
    pub(crate) used_capacity: i64,
    /// The last [`PoolGrant::charged_tokens`] that the node has received.
    pub(crate) charged_tokens: i64,
    /// Slots or tokens that the node may use without asking.
    pub(crate) unused_lease: u64,
    /// The highest [`PoolGrant::granted_total`] that the node has received in this term.
    pub(crate) granted_total: u64,
    /// The total cost of the waiting requests. `next_waiter_cost` is the cost of the first request in the rule's queue, or of
    /// the cheapest request if none is queued.
    pub(crate) demand: u64,
    pub(crate) next_waiter_cost: u64,
    /// The nanoseconds until the bucket is full by the node's estimate, including its own final costs.
    pub(crate) nanos_to_full: u64,
    /// The milliseconds since the node last spent a token.
    pub(crate) idle_millis: u64,
    pub(crate) has_mixed_costs: bool,
    /// Whether any waiting request is in the rule's queue.
    pub(crate) has_queued_requests: bool,
    /// Whether any waiting request is outside the rule's queue, and needs a decision now.
    pub(crate) needs_decision: bool,
    /// Whether the node wants to return to its implicit lease.
    pub(crate) is_closing_lease: bool,
    pub(crate) token_holds: TokenHolds,
}

impl PoolReport {
    pub(crate) fn is_for_standby(&self) -> bool {
        (self.term, self.recall_round) == (0, 0) && !self.shape.is_bucket()
    }

    /// Corrects the level of a sender whose clock is behind by `lag`, and who therefore reads the register as too empty.
    pub(crate) fn discount_clock_lag(&mut self, lag: Duration) {
        if lag > CLOCK_JITTER {
            self.nanos_to_full = self
                .nanos_to_full
                .saturating_sub(u64::try_from(lag.as_nanos()).unwrap_or(u64::MAX));
        }
    }

    /// Returns the tokens that the node has spent, excluding tokens that are only held provisionally.
    pub(crate) fn spent(&self) -> i64 {
        self.used_capacity
            .wrapping_sub(self.token_holds.pending.cast_signed())
    }
}

/// The provisionally held tokens of a bucket. Tokens are held while another limit can still deny the request, or while the
/// request's cost is unknown.
///
/// These fields add no bytes to a report. A frame carries them in its padding, which version 0.3.0 ignores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct TokenHolds {
    /// The part of [`PoolReport::used_capacity`] that is held.
    pub(crate) pending: u64,
    /// The total tokens that were refunded from holds.
    pub(crate) refunded: u64,
}

impl Encode for TokenHolds {
    fn encode<E: Encoder>(&self, _: &mut E) -> Result<(), EncodeError> {
        Ok(())
    }
}

impl<Context> Decode<Context> for TokenHolds {
    fn decode<D: Decoder<Context = Context>>(_: &mut D) -> Result<Self, DecodeError> {
        Ok(Self::default())
    }
}

bincode::impl_borrow_decode!(TokenHolds);

/// An arbiter's reply to a [`PoolReport`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct PoolGrant {
    /// The serial number of the newest report that the arbiter has received.
    pub(crate) acknowledged_serial: u64,
    pub(crate) term: u64,
    /// All slots or tokens granted in this term.
    pub(crate) granted_total: u64,
    /// The tokens spent by the recipient that the bucket level in this grant already includes.
    pub(crate) charged_tokens: i64,
    /// The bucket level, expressed as the nanoseconds until the bucket is full. Held tokens are not included.
    /// For a concurrency limit, the slots that still count for silent nodes; 0.6.0 adds those of slow nodes, and 0.5.0 sends zero.
    pub(crate) nanos_to_full: u64,
    /// For a concurrency limit, the slots in use on other nodes. For a bucket, the nanoseconds of refill needed for held tokens
    /// and for the other nodes' queued requests that are served before the recipient's queue is empty.
    pub(crate) used_by_others: u64,
    /// Requests older than this serial number are denied if they cost more than `available_capacity`.
    pub(crate) deny_before_serial: u64,
    /// The unleased slots or tokens, plus the held tokens that other nodes may soon return.
    pub(crate) available_capacity: u64,
    /// Whether the node may keep unused slots and tokens. Otherwise it returns them at once.
    pub(crate) may_keep_unused: bool,
    /// Whether the node has returned to exactly an implicit lease.
    pub(crate) is_lease_closed: bool,
}

/// An arbiter's request to return all unused slots or tokens, and to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct PoolRecall {
    pub(crate) shape: PoolShape,
    pub(crate) round: u64,
}
