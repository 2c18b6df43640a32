//! A simulated request, its exchange with the upstream, and the report of waits.

use std::time::Duration;

use smallvec::SmallVec;
use weir_core::decide::Charge;

/// One request.
#[derive(Clone, Debug)]
pub struct Request {
    /// What it is charged, each to another rule.
    pub charges: SmallVec<[Charge; 2]>,
    /// How long it waits for tokens at most. [`World::set_confirmation_patience`] bounds its wait for a lease.
    pub wait: Duration,
    /// Its client goes away after so long, unless it was answered.
    pub stays: Duration,
}

/// What became of requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitReport {
    /// Admitted at once.
    pub at_once: u64,
    /// Admitted after waiting.
    pub served: u64,
    /// Denied at once.
    pub denied: u64,
    /// Denied after waiting until nobody had any rights.
    pub exhausted: u64,
    /// Denied at their deadline, or decided then without a lease.
    pub timed_out: u64,
    /// Denied because too many waited.
    pub turned_away: u64,
    /// Gone while they waited.
    pub gone: u64,
    /// How long those that were served waited.
    pub waits: Vec<Duration>,
    /// How long those that were denied after all waited.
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
    /// A request with one charge, whose client waits for the answer.
    pub(crate) fn single(charge: Charge, wait: Duration) -> Self {
        Self {
            charges: [charge].as_slice().into(),
            wait,
            stays: Duration::MAX,
        }
    }
}

impl WaitReport {
    /// Of the waits of those that were served, the one that so many of a hundred do not exceed.
    #[must_use]
    pub fn percentile(&self, percent: usize) -> Option<Duration> {
        let mut waits = self.waits.clone();
        waits.sort_unstable();
        let rank = (waits.len() * percent).div_ceil(100).max(1);
        waits.get(rank - 1).copied()
    }
}

/// What happens to a request once it is admitted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Exchange {
    /// Identifies it in [`Waits::decisions`].
    pub(crate) id: Option<usize>,
    /// How long it keeps its concurrency slots and its holds.
    pub(crate) duration: Duration,
    /// The cost that its response implies, for the rules that count responses.
    pub(crate) cost: u64,
}
