//! An exact central limiter: the reference for token buckets and concurrency limits. Does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{bail, ensure};
use weir_core::{LimitKind, SyncMode, WindowLimit};

/// The default of `--upstream-delay`.
pub const UPSTREAM_DELAY: Duration = Duration::from_millis(500);

/// An exact limiter for one client.
#[derive(Clone, Debug)]
pub enum ExactLimiter {
    /// A token bucket. Times are in nanoseconds multiplied by `rate`, so that the cost of a token is an integer.
    Bucket {
        /// Tokens per period.
        tokens_per_period: u128,
        /// The time to refill one token.
        refill_time_per_token: u128,
        /// The size of the bucket, in tokens.
        burst: u128,
        /// When the bucket will be full.
        full_at: u128,
    },
    /// A limit on requests in flight.
    Concurrency {
        /// The maximum number of requests in flight.
        limit: u64,
        /// The duration of each request.
        upstream_delay: Duration,
        /// The end times of the requests in flight, in order.
        in_flight_end_times: VecDeque<Duration>,
    },
}

impl ExactLimiter {
    /// Returns a full bucket or an idle concurrency limit; `None` for other kinds of limits.
    pub fn new(limit: WindowLimit, upstream_delay: Duration) -> Option<Self> {
        match limit.kind() {
            LimitKind::Bucket { burst } => Some(Self::Bucket {
                tokens_per_period: limit.limit.hits().into(),
                refill_time_per_token: limit.period.nominal().as_nanos(),
                burst: burst.into(),
                full_at: 0,
            }),
            LimitKind::Concurrency => Some(Self::Concurrency {
                limit: limit.limit.hits(),
                upstream_delay,
                in_flight_end_times: VecDeque::new(),
            }),
            _ => None,
        }
    }

    /// Returns whether a request that arrives at `at` is admitted. Times must not decrease.
    pub fn try_admit(&mut self, at: Duration) -> bool {
        match self {
            Self::Bucket {
                tokens_per_period: rate,
                refill_time_per_token: token_time,
                burst,
                full_at,
            } => {
                let now = at.as_nanos() * *rate;
                let next = now.max(*full_at) + *token_time;
                let fits = next - now <= *burst * *token_time;
                if fits {
                    *full_at = next;
                }
                fits
            }
            Self::Concurrency {
                limit,
                upstream_delay,
                in_flight_end_times: ends,
            } => {
                ends.drain(..ends.partition_point(|end| *end <= at));
                let fits = (ends.len() as u64) < *limit;
                if fits {
                    ends.push_back(at + *upstream_delay);
                }
                fits
            }
        }
    }
}

/// Checks that an exact reference limiter exists for `limit`. If `upstream_delay` is set, also checks that it applies to this
/// kind of limit.
pub fn check_limit_supported(limit: WindowLimit, upstream_delay: Option<Duration>) -> anyhow::Result<()> {
    ensure!(
        limit.is_window() || ExactLimiter::new(limit, Duration::ZERO).is_some(),
        "--limit `{limit}` is not a limit by itself and cannot be measured: use a value such as `100/10s`, \
         `10/second burst 50` or `20 concurrent`"
    );
    ensure!(
        upstream_delay.is_none() || limit.kind() == LimitKind::Concurrency,
        "--upstream-delay has no effect on `{limit}`: remove it, or use a --limit such as `20 concurrent`"
    );
    Ok(())
}

/// Checks that `mode` can enforce `limit`.
pub fn check_mode_supports_limit(limit: WindowLimit, mode: SyncMode) -> anyhow::Result<()> {
    if let Some((_, reason)) = limit.objection_to(mode) {
        bail!("cannot enforce `{limit}`: {reason}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the arrival times, in milliseconds, of the requests that are admitted.
    fn admitted_arrival_times(limit: &str, arrivals: &[u64]) -> Vec<u64> {
        let mut limiter = ExactLimiter::new(limit.parse().unwrap(), Duration::from_millis(100)).unwrap();
        let arrivals = arrivals.iter().copied();
        arrivals
            .filter(|at| limiter.try_admit(Duration::from_millis(*at)))
            .collect()
    }

    #[test]
    fn a_bucket_starts_full_keeps_fractions_and_holds_only_its_burst() {
        let arrivals = [0, 0, 0, 333, 334, 666, 667, 1_000, 9_000, 9_000, 9_000];
        assert_eq!(
            admitted_arrival_times("3/second burst 2", &arrivals),
            [0, 0, 334, 667, 1_000, 9_000, 9_000]
        );
    }

    #[test]
    fn a_slot_is_free_when_its_response_ends() {
        let arrivals = [0, 10, 20, 99, 100, 105, 110];
        assert_eq!(
            admitted_arrival_times("2 concurrent", &arrivals),
            [0, 10, 100, 110]
        );
    }
}
