//! The stages of an admission, with the data and the deadline of each.

use std::time::Duration;

use smallvec::SmallVec;

use super::lease_place::LeaseQueueTicket;
use super::state::AdmissionEnd;
use super::windows::WindowWait;
use crate::decide::decision::{Charge, WindowState};
use crate::decide::rules::non_window::PoolEntry;
use crate::lease::pool::{Permit, PoolRequest, QueueLimit};

/// The stages of an admission, in order. Times are monotonic.
#[derive(Debug)]
pub(super) enum AdmissionStage {
    /// Checks the bans, and determines which pools (buckets and concurrency limits) the request needs.
    Start,
    /// Waits behind other requests for a window of a rule with a queue.
    Queued(Box<QueueWait>),
    /// Waits at the head of the rule's queue for the window to have room.
    AwaitWindowCapacity {
        until: Duration,
    },
    /// Tries the pools, and then the windows.
    TryLimits,
    /// Waits for the leases of the client's windows, before using a pool that requires them.
    AwaitLeases {
        until: Duration,
    },
    /// Waits for the next pool.
    AwaitPool(Box<PoolWait>),
    /// Waits for a lease or tokens of its windows.
    AwaitWindows(WindowWait),
    Done(AdmissionEnd),
}

impl AdmissionStage {
    /// Returns whether the request waits for an arbiter, rather than in a rule's queue or for the tokens of bounded mode.
    pub(super) fn awaits_arbiter(&self) -> bool {
        match self {
            Self::AwaitLeases { .. } => true,
            Self::AwaitPool(wait) => !wait.is_in_rule_queue,
            Self::AwaitWindows(wait) => wait.awaits_lease(),
            _ => false,
        }
    }

    /// Returns when to poll again if the waker is not woken.
    pub(super) fn deadline(&self) -> Option<Duration> {
        match self {
            Self::Start | Self::TryLimits | Self::Done(_) => None,
            Self::AwaitWindowCapacity { until } | Self::AwaitLeases { until } => Some(*until),
            Self::Queued(wait) => Some(wait.deadline),
            Self::AwaitPool(wait) => Some(wait.retry_at),
            Self::AwaitWindows(wait) => wait.deadline(),
        }
    }
}

/// A request's wait in the queue of the rule of `charge`.
#[derive(Debug)]
pub(super) struct QueueWait {
    pub(super) charge: Charge,
    pub(super) queue_head_claim: PoolRequest,
    pub(super) deadline: Duration,
}

/// A pending claim on a pool.
#[derive(Debug)]
pub(super) struct PoolWait {
    pub(super) claim: PoolRequest,
    /// Whether the request waits in the rule's queue, rather than for the arbiter.
    pub(super) is_in_rule_queue: bool,
    pub(super) deadline: Duration,
    /// The time of the next poll; at most `until`.
    pub(super) retry_at: Duration,
}

/// The pools that a request needs, and the slots and tokens that it holds across stages. Dropping the plan releases the held
/// resources.
#[derive(Debug, Default)]
pub(super) struct PoolPlan {
    /// Whether a pool denied the request because a node did not answer. Such a denial does not count toward a ban.
    pub(super) may_be_denied_early: bool,
    /// The time of [`AdmissionStage::Start`].
    pub(super) started_at: Duration,
    /// The pools to claim from, in order.
    pub(super) pools: SmallVec<[PlannedPool; 2]>,
    /// The states of the pools that have granted the request.
    pub(super) granted_pool_states: SmallVec<[WindowState; 2]>,
    pub(super) permit: Permit,
    /// The claim that the request holds while it is at the head of the queue of this charge.
    pub(super) queue_head_claim: Option<(Charge, PoolRequest)>,
    /// The failed attempts at the head of the queue.
    pub(super) failed_attempt_count: u32,
    /// The request's position in the lease queues. It is taken before the first pool that requires leases, and held until the
    /// windows are decided.
    pub(super) lease_ticket: Option<LeaseQueueTicket>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedPool {
    pub(super) charge: Charge,
    pub(super) pool: PoolEntry,
    pub(super) queue: Option<QueueLimit>,
}
