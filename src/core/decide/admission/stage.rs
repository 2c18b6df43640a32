//! The stages of an admission, with the data and the deadline of each.

use std::time::Duration;

use smallvec::SmallVec;

use super::lease_place::LeaseTicket;
use super::state::AdmissionEnd;
use super::windows::WindowWait;
use crate::decide::decision::{Charge, WindowState};
use crate::decide::rules::non_window::PoolEntry;
use crate::lease::pool::{PoolRequest, Permit, QueueLimit};

/// The stages in their order. Times are monotonic.
#[derive(Debug)]
pub(super) enum AdmissionStage {
    /// Checks the bans, and plans the pools.
    Start,
    /// Waits behind other requests for a window of a rule with a queue.
    Queued(Box<QueueWait>),
    /// Is the first in that queue, and waits for the window to have room.
    Sleep {
        until: Duration,
    },
    /// Asks the pools, and then the windows.
    Attempt,
    /// Waits for the leases of the client's windows, before a pool that needs them.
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
    /// Returns when to poll again if the waker is not woken.
    pub(super) fn deadline(&self) -> Option<Duration> {
        match self {
            Self::Start | Self::Attempt | Self::Done(_) => None,
            Self::Sleep { until } | Self::AwaitLeases { until } => Some(*until),
            Self::Queued(wait) => Some(wait.until),
            Self::AwaitPool(wait) => Some(wait.retry_at),
            Self::AwaitWindows(wait) => wait.deadline(),
        }
    }
}

/// A place in the queue of the rule of `charge`.
#[derive(Debug)]
pub(super) struct QueueWait {
    pub(super) charge: Charge,
    pub(super) claim: PoolRequest,
    pub(super) until: Duration,
}

/// A claim on a pool that is neither granted nor denied.
#[derive(Debug)]
pub(super) struct PoolWait {
    pub(super) claim: PoolRequest,
    /// It waits in the rule's queue, and not for the arbiter.
    pub(super) is_queued: bool,
    pub(super) until: Duration,
    /// At most `until`.
    pub(super) retry_at: Duration,
}

/// The pools that a request needs and the resources that it holds, from one stage to the next. Dropping it returns them.
#[derive(Debug, Default)]
pub(super) struct PoolPlan {
    /// The time of [`AdmissionStage::Start`].
    pub(super) started: Duration,
    /// The pools to ask, in order.
    pub(super) pools: SmallVec<[PlannedPool; 2]>,
    /// The states of the pools that have granted it.
    pub(super) granted: SmallVec<[WindowState; 2]>,
    pub(super) permit: Permit,
    /// Held while it is the first in the queue of the rule at this place.
    pub(super) queue_head: Option<(usize, PoolRequest)>,
    /// Failed attempts as the first in that queue.
    pub(super) attempts: u32,
    /// Held from before the first pool that needs it until the windows are decided.
    pub(super) lease_ticket: Option<LeaseTicket>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedPool {
    pub(super) charge: Charge,
    pub(super) pool: PoolEntry,
    pub(super) queue: Option<QueueLimit>,
}
