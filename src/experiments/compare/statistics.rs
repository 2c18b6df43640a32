//! Computes the admission ratios and percentiles of a run. Does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use weir_core::{UnixMillis, Window};
use weir_sim::exact::ExactLimiter;

use super::load_generator::{RequestOutcome, RequestRecord};

/// The numbers of requests offered and admitted in the measured windows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(crate) struct AdmissionStats {
    /// Requests sent.
    pub(crate) offered: u64,
    /// Requests admitted.
    pub(crate) admitted: u64,
    /// The admitted requests, divided by the number that one exact counter would have admitted.
    pub(crate) ratio: f64,
    /// The highest admission ratio of any client in any window.
    pub(crate) worst_window_ratio: f64,
    /// Requests admitted above the limit, summed over clients and windows.
    pub(crate) over_admission: u64,
    /// Requests denied although the limit was not reached.
    pub(crate) under_admission: u64,
}

/// The request counts of one client in one window, or in the whole run if the limit has no windows.
#[derive(Clone, Copy, Default)]
struct ClientCounts {
    offered: u64,
    admitted: u64,
    /// Requests that an exact limiter would have admitted.
    exact_limiter_admitted: u64,
}

impl AdmissionStats {
    /// Counts the `exchanges` that fall into `windows`. `limit` applies to each client separately.
    pub(crate) fn new(exchanges: &[RequestRecord], windows: &[Window], limit: u64) -> Self {
        let mut counts: BTreeMap<(UnixMillis, u32), ClientCounts> = BTreeMap::new();
        let counted = |one: &&RequestRecord| windows.iter().any(|window| window.start == one.window_start);
        for request_record in exchanges.iter().filter(counted) {
            let window_and_client = (request_record.window_start, request_record.client_index);
            let count = counts.entry(window_and_client).or_default();
            count.offered += 1;
            count.admitted += u64::from(request_record.outcome == RequestOutcome::Admitted);
            count.exact_limiter_admitted = count.offered.min(limit);
        }
        Self::sum(counts.into_values())
    }

    /// Counts all `exchanges`, and replays each client's in the order of sending against a copy of `limiter`.
    pub(crate) fn from_replay(exchanges: &[RequestRecord], limiter: &ExactLimiter) -> Self {
        let mut exchanges: Vec<_> = exchanges.iter().collect();
        exchanges.sort_by_key(|one| (one.client_index, one.sent_at));
        let clients = exchanges.chunk_by(|one, next| one.client_index == next.client_index);
        Self::sum(clients.map(|exchanges| {
            let (mut limiter, mut count) = (limiter.clone(), ClientCounts::default());
            for request_record in exchanges {
                count.offered += 1;
                count.admitted += u64::from(request_record.outcome == RequestOutcome::Admitted);
                count.exact_limiter_admitted += u64::from(limiter.try_admit(request_record.sent_at));
            }
            count
        }))
    }

    /// Returns the requests that an exact limiter admits.
    pub(crate) fn exact_limiter_admitted(&self) -> u64 {
        self.admitted + self.under_admission - self.over_admission
    }

    fn sum(counts: impl Iterator<Item = ClientCounts>) -> Self {
        let mut tally = Self::default();
        for count in counts {
            let exact = count.exact_limiter_admitted;
            tally.offered += count.offered;
            tally.admitted += count.admitted;
            tally.over_admission += count.admitted.saturating_sub(exact);
            tally.under_admission += exact.saturating_sub(count.admitted);
            tally.worst_window_ratio = tally.worst_window_ratio.max(ratio(count.admitted, exact));
        }
        tally.ratio = ratio(tally.admitted, tally.exact_limiter_admitted());
        tally
    }
}

#[expect(clippy::cast_precision_loss, reason = "both counts are far below 2^52")]
fn ratio(count: u64, total: u64) -> f64 {
    count as f64 / total.max(1) as f64
}

/// Two percentiles in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Percentiles {
    /// The median.
    pub(crate) p50: f64,
    /// The 99th percentile.
    pub(crate) p99: f64,
}

impl Percentiles {
    /// Sorts `times` and returns their percentiles, or `None` if there are no times.
    pub(crate) fn from_times(times: &mut [Duration]) -> Option<Self> {
        times.sort_unstable();
        Some(Self {
            p50: millis(percentile(times, 50)?),
            p99: millis(percentile(times, 99)?),
        })
    }
}

/// Returns the nearest-rank percentile: the smallest value in `sorted` that `percent` percent of the values do not exceed.
fn percentile(sorted: &[Duration], percent: usize) -> Option<Duration> {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied()
}

pub(crate) fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_record(window: u64, client: u32, outcome: RequestOutcome) -> RequestRecord {
        RequestRecord {
            sent_at: Duration::ZERO,
            ended_at: Duration::ZERO,
            node_index: 0,
            client_index: client,
            window_start: UnixMillis(window),
            outcome,
        }
    }

    #[test]
    fn over_and_under_admission_are_told_apart_by_client_and_window() {
        use crate::compare::load_generator::RequestOutcome::{Admitted, Denied};
        let window = |start| Window {
            start: UnixMillis(start),
            end: UnixMillis(start + 10),
        };
        let exchanges = [
            // Three requests are admitted under a limit of two.
            request_record(10, 0, Admitted),
            request_record(10, 0, Admitted),
            request_record(10, 0, Admitted),
            // Only one request is admitted, although both fit the limit.
            request_record(10, 1, Admitted),
            request_record(10, 1, Denied),
            // The only request is admitted.
            request_record(20, 0, Admitted),
            // This request is outside the measured windows.
            request_record(30, 0, Admitted),
        ];
        let tally = AdmissionStats::new(&exchanges, &[window(10), window(20)], 2);
        let expected = AdmissionStats {
            offered: 6,
            admitted: 5,
            ratio: 1.0,
            worst_window_ratio: 1.5,
            over_admission: 1,
            under_admission: 1,
        };
        assert_eq!(tally, expected);
        assert_eq!(AdmissionStats::new(&[], &[], 2), AdmissionStats::default());
    }

    #[test]
    fn each_client_is_replayed_in_order_against_its_own_bucket() {
        use crate::compare::load_generator::RequestOutcome::{Admitted, Denied};
        let exchanges = [
            (1_000, 0, Admitted),
            (0, 0, Admitted),
            (500, 0, Admitted),
            (0, 1, Admitted),
            (2_000, 1, Denied),
        ];
        let exchanges = exchanges.map(|(sent, client, outcome)| RequestRecord {
            sent_at: Duration::from_millis(sent),
            ..request_record(0, client, outcome)
        });
        let bucket = ExactLimiter::new("1/second burst 1".parse().unwrap(), Duration::ZERO).unwrap();
        let expected = AdmissionStats {
            offered: 5,
            admitted: 4,
            ratio: 1.0,
            worst_window_ratio: 1.5,
            over_admission: 1,
            under_admission: 1,
        };
        assert_eq!(AdmissionStats::from_replay(&exchanges, &bucket), expected);
    }

    #[test]
    fn percentiles_are_of_the_nearest_rank() {
        let mut times: Vec<_> = (1..=200).rev().map(Duration::from_millis).collect();
        let all = Percentiles::from_times(&mut times).unwrap();
        assert_eq!((all.p50, all.p99), (100.0, 198.0));
        let one = Percentiles::from_times(&mut [Duration::from_millis(7)]).unwrap();
        assert_eq!((one.p50, one.p99), (7.0, 7.0));
        assert_eq!(Percentiles::from_times(&mut []), None);
    }
}
