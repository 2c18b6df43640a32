//! Counts waits for tokens, for leases and in queues.
//!
//! Waits are rare, so all threads of an entry point share these counters.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use weir_telemetry::metrics::{HistogramSnapshot, LATENCY_BUCKETS, bucket_index, micros};

/// The outcome of a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitOutcome {
    /// The request was admitted.
    Served,
    /// The request was denied early, because no node has tokens left.
    Exhausted,
    /// The request was denied at its deadline.
    TimedOut,
    /// The client disconnected.
    ClientGone,
}

impl WaitOutcome {
    /// All outcomes, in the order of their counts.
    pub const ALL: [Self; 4] = [Self::Served, Self::Exhausted, Self::TimedOut, Self::ClientGone];

    /// Returns the label in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Served => "served",
            Self::Exhausted => "exhausted",
            Self::TimedOut => "timed_out",
            Self::ClientGone => "client_gone",
        }
    }
}

/// Records metrics about requests that wait for tokens, for leases or in queues.
pub trait WaitMetricsRecorder {
    /// Records that a request began to wait for tokens.
    fn began(&self);
    /// Records that a request was denied because too many were waiting.
    fn turned_away(&self);
    /// Records that a wait for tokens ended after `time`.
    fn ended(&self, end: WaitOutcome, time: Duration);
    /// Records that a request left the queue of a rule after `time`.
    fn left_queue(&self, _end: WaitOutcome, _time: Duration) {}
    /// Returns the counters of waits for leases.
    fn confirmations(&self) -> &LeaseWaits;
}

/// The counters of requests that wait for tokens, for leases or in queues.
#[derive(Debug, Default)]
pub struct WaitCounts {
    started_token_waits: AtomicU64,
    rejected_waiter_count: AtomicU64,
    token_waits: CompletedWaits,
    queue_waits: CompletedWaits,
    lease_waits: LeaseWaits,
}

/// Counts of completed waits, by outcome and by duration.
#[derive(Debug, Default)]
pub struct CompletedWaits {
    counts_by_outcome: [AtomicU64; WaitOutcome::ALL.len()],
    durations: DurationHistogram,
}

/// The durations and timeouts of waits for a lease in gossip mode.
#[derive(Debug, Default)]
pub struct LeaseWaits {
    durations: DurationHistogram,
    timeout_count: AtomicU64,
}

#[derive(Debug, Default)]
struct DurationHistogram {
    buckets: [AtomicU64; LATENCY_BUCKETS.len() + 1],
    sum_micros: AtomicU64,
}

impl WaitCounts {
    /// Returns the number of requests that began to wait for tokens.
    pub fn started(&self) -> u64 {
        self.started_token_waits.load(Relaxed)
    }

    /// Returns the number of requests that were denied because too many were waiting.
    pub fn rejected(&self) -> u64 {
        self.rejected_waiter_count.load(Relaxed)
    }

    /// Returns the waits for tokens.
    pub fn tokens(&self) -> &CompletedWaits {
        &self.token_waits
    }

    /// Returns the waits in the queues of rules.
    pub fn queues(&self) -> &CompletedWaits {
        &self.queue_waits
    }

    /// Returns the waits for leases.
    pub fn leases(&self) -> &LeaseWaits {
        &self.lease_waits
    }
}

impl WaitMetricsRecorder for WaitCounts {
    fn began(&self) {
        self.started_token_waits.fetch_add(1, Relaxed);
    }

    fn turned_away(&self) {
        self.rejected_waiter_count.fetch_add(1, Relaxed);
    }

    fn ended(&self, end: WaitOutcome, time: Duration) {
        self.token_waits.add(end, time);
    }

    fn left_queue(&self, end: WaitOutcome, time: Duration) {
        self.queue_waits.add(end, time);
    }

    fn confirmations(&self) -> &LeaseWaits {
        &self.lease_waits
    }
}

impl CompletedWaits {
    /// Returns the counts in the order of [`WaitOutcome::ALL`].
    pub fn outcomes(&self) -> [u64; WaitOutcome::ALL.len()] {
        self.counts_by_outcome.each_ref().map(|count| count.load(Relaxed))
    }

    /// Returns the count of each histogram bucket, and the sum in microseconds.
    pub fn times(&self) -> ([u64; LATENCY_BUCKETS.len() + 1], u64) {
        self.durations.bucket_counts_and_sum()
    }

    /// Returns the histogram of wait durations, for metrics.
    pub fn histogram(&self) -> HistogramSnapshot {
        self.durations.histogram()
    }

    fn add(&self, end: WaitOutcome, time: Duration) {
        self.counts_by_outcome[end as usize].fetch_add(1, Relaxed);
        self.durations.add(time);
    }
}

impl LeaseWaits {
    /// Returns the count of each bucket of [`LATENCY_BUCKETS`] and of longer waits, and the sum in microseconds.
    pub fn times(&self) -> ([u64; LATENCY_BUCKETS.len() + 1], u64) {
        self.durations.bucket_counts_and_sum()
    }

    /// Returns the number of requests that were decided without a lease because their wait timed out.
    pub fn overdue(&self) -> u64 {
        self.timeout_count.load(Relaxed)
    }

    /// Returns the histogram of wait durations, for metrics.
    #[doc(hidden)]
    pub fn histogram(&self) -> HistogramSnapshot {
        self.durations.histogram()
    }

    pub(crate) fn record(&self, time: Duration) {
        self.durations.add(time);
    }

    pub(crate) fn record_timeout(&self) {
        self.timeout_count.fetch_add(1, Relaxed);
    }
}

impl DurationHistogram {
    fn add(&self, time: Duration) {
        self.buckets[bucket_index(time)].fetch_add(1, Relaxed);
        self.sum_micros.fetch_add(micros(time), Relaxed);
    }

    fn bucket_counts_and_sum(&self) -> ([u64; LATENCY_BUCKETS.len() + 1], u64) {
        let counts = self.buckets.each_ref().map(|count| count.load(Relaxed));
        (counts, self.sum_micros.load(Relaxed))
    }

    fn histogram(&self) -> HistogramSnapshot {
        let (counts, sum_micros) = self.bucket_counts_and_sum();
        HistogramSnapshot::new(counts, sum_micros)
    }
}
