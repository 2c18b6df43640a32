//! The stages of an admission, with the data and the deadline of each.

use std::time::Duration;

use smallvec::SmallVec;

use super::lease_place::LeasePlace;
use super::state::AdmissionEnd;
use super::windows::WindowWait;
use crate::decide::decision::{Charge, WindowState};
use crate::decide::rules::non_window::PoolEntry;
use crate::lease::pool::{Claim, Permit, Queue};

/// The stages in their order. Times are monotonic.
#[derive(Debug)]
pub(super) enum Stage {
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
    Reserve {
        until: Duration,
    },
    /// Waits for the next pool.
    Pool(Box<PoolWait>),
    /// Waits for a lease or tokens of its windows.
    Windows(WindowWait),
    Done(AdmissionEnd),
}

impl Stage {
    /// Returns when to poll again if the waker is not woken.
    pub(super) fn deadline(&self) -> Option<Duration> {
        match self {
            Self::Start | Self::Attempt | Self::Done(_) => None,
            Self::Sleep { until } | Self::Reserve { until } => Some(*until),
            Self::Queued(wait) => Some(wait.until),
            Self::Pool(wait) => Some(wait.retry_at),
            Self::Windows(wait) => wait.deadline(),
        }
    }
}

/// A place in the queue of the rule of `charge`.
#[derive(Debug)]
pub(super) struct QueueWait {
    pub(super) charge: Charge,
    pub(super) claim: Claim,
    pub(super) until: Duration,
}

/// A claim on a pool that is neither granted nor denied.
#[derive(Debug)]
pub(super) struct PoolWait {
    pub(super) claim: Claim,
    /// It waits in the rule's queue, and not for the arbiter.
    pub(super) is_queued: bool,
    pub(super) until: Duration,
    /// At most `until`.
    pub(super) retry_at: Duration,
}

/// The pools that a request needs and the resources that it holds, from one stage to the next. Dropping it returns them.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The time of [`Stage::Start`].
    pub(super) started: Duration,
    /// The pools to ask, in order.
    pub(super) pools: SmallVec<[Planned; 2]>,
    /// The states of the pools that have granted it.
    pub(super) granted: SmallVec<[WindowState; 2]>,
    pub(super) permit: Permit,
    /// Held while it is the first in the queue of the rule at this place.
    pub(super) turn: Option<(usize, Claim)>,
    /// Failed attempts as the first in that queue.
    pub(super) attempts: u32,
    /// Held from before the first pool that needs it until the windows are decided.
    pub(super) lease_place: Option<LeasePlace>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Planned {
    pub(super) charge: Charge,
    pub(super) pool: PoolEntry,
    pub(super) queue: Option<Queue>,
}
