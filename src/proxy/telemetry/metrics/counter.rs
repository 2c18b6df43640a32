//! Counters that one worker writes, and the response counters of each route.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use http::StatusCode;

use weir_io::metrics::{LATENCY_BUCKETS, bucket_of, micros};

pub(crate) use weir_node::{Tallies, Tally};

/// A route, and the upstream that it leads to. Both are empty for requests without a route.
pub(crate) type RouteName = (String, String);

/// The responses of a route, as one worker has counted them.
#[derive(Default)]
pub(crate) struct Responses {
    pub(crate) by_class: [Count; 5],
    pub(crate) by_latency: [Count; LATENCY_BUCKETS.len() + 1],
    pub(crate) micros: Count,
    /// Requests denied by a rate limit, whatever status their rule returns.
    pub(crate) rate_limited: Count,
}

impl Responses {
    /// Counts a response whose head was ready `latency` after the request's.
    pub(crate) fn add(&self, status: StatusCode, latency: Duration) {
        let class = usize::from(status.as_u16() / 100).clamp(1, 5) - 1;
        self.by_class[class].add(1);
        self.by_latency[bucket_of(latency)].add(1);
        self.micros.add(micros(latency));
    }
}

/// A number that one thread writes and others read, so it needs no read-modify-write instruction.
#[derive(Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self, more: u64) {
        self.0.store(self.0.load(Relaxed).wrapping_add(more), Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }

    pub(crate) fn sub(&self, less: u64) {
        self.0.store(self.0.load(Relaxed).wrapping_sub(less), Relaxed);
    }
}

/// Adds the counts of one worker to `sums`.
pub(crate) fn add_all<const N: usize>(sums: &mut [u64; N], counts: &[Count; N]) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum += count.0.load(Relaxed);
    }
}
