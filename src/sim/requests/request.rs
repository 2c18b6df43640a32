//! A simulated request, its exchange with the upstream, and the report of waits.

use std::time::Duration;

use smallvec::SmallVec;
use weir_core::decide::Charge;

/// A simulated client request.
#[derive(Clone, Debug)]
pub struct Request {
    /// The request's charges, each under a different rule.
    pub charges: SmallVec<[Charge; 2]>,
    /// The longest wait for tokens. [`World::set_confirmation_patience`](crate::World::set_confirmation_patience) bounds the wait for a lease.
    pub wait: Duration,
    /// The time after which the client disconnects if it has no response.
    pub stays: Duration,
}

/// The number of requests by outcome, and their wait times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitReport {
    /// Requests admitted immediately.
    pub at_once: u64,
    /// Requests admitted after waiting.
    pub served: u64,
    /// Requests denied immediately.
    pub denied: u64,
    /// Requests denied after waiting, because no node had tokens left.
    pub exhausted: u64,
    /// Requests that reached their wait deadline, and were then denied or decided without a lease.
    pub timed_out: u64,
    /// Requests denied because the queue was full.
    pub turned_away: u64,
    /// Requests abandoned while they waited.
    pub gone: u64,
    /// The wait times of the requests that were admitted after waiting.
    pub waits: Vec<Duration>,
    /// The wait times of the requests that were denied after waiting.
    pub in_vain: Vec<Duration>,
}

impl std::ops::AddAssign for WaitReport {
    fn add_assign(&mut self, other: Self) {
        self.at_once += other.at_once;
        self.served += other.served;
        self.denied += other.denied;
        self.exhausted += other.exhausted;
        self.timed_out += other.timed_out;
        self.turned_away += other.turned_away;
        self.gone += other.gone;
        self.waits.extend(other.waits);
        self.in_vain.extend(other.in_vain);
    }
}

impl Request {
    /// Creates a request with one charge, whose client never disconnects.
    pub(crate) fn with_one_charge(charge: Charge, wait: Duration) -> Self {
        Self {
            charges: [charge].as_slice().into(),
            wait,
            stays: Duration::MAX,
        }
    }
}

impl WaitReport {
    /// Returns a percentile of the wait times of admitted requests.
    #[must_use]
    pub fn percentile(&self, percent: usize) -> Option<Duration> {
        let mut waits = self.waits.clone();
        waits.sort_unstable();
        let rank = (waits.len() * percent).div_ceil(100).max(1);
        waits.get(rank - 1).copied()
    }
}

/// The upstream exchange of a request, if it is admitted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct UpstreamExchange {
    /// Identifies the request in [`Waits::decisions`].
    pub(crate) request_id: Option<usize>,
    /// The time for which the request keeps its concurrency slots and holds.
    pub(crate) duration: Duration,
    /// The cost that its response implies, for the rules that count responses.
    pub(crate) response_cost: u64,
}
