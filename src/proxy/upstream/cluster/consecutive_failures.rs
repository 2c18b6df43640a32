//! Reports to operators that the latest requests to an upstream have all failed. Does no I/O: time is an argument.

use std::fmt::Display;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The minimum number of consecutive failures to report; fewer may be a server restart.
const REPORTED_FAILURES_MIN: u64 = 3;
/// The time after the last failure at which the upstream's state becomes unknown.
const FAILURE_REPORT_TTL: Duration = Duration::from_secs(60);
/// The minimum interval between the failure logs of one upstream. The access log has every failure.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The consecutive failures of one upstream, across all workers.
#[derive(Default)]
pub(crate) struct FailureStreak {
    failure_count: AtomicU64,
    /// The time of the latest failure, and the reason to report. The reason is fixed early in the streak, so that the report
    /// stays stable.
    last_failure: Mutex<Option<(Instant, String)>>,
    logged_at: Mutex<Option<Instant>>,
}

impl FailureStreak {
    /// Resets the streak. Writes only if the count is nonzero, so that workers can keep sharing the cache line.
    pub(crate) fn record_success(&self) {
        if self.failure_count.load(Relaxed) > 0 {
            self.failure_count.store(0, Relaxed);
        }
    }

    pub(crate) fn record_failure(&self, reason: &impl Display, now: Instant) {
        let failures = self.failure_count.fetch_add(1, Relaxed) + 1;
        match &mut *self.last_failure.lock().unwrap_or_else(PoisonError::into_inner) {
            Some((last, _)) if failures > REPORTED_FAILURES_MIN => *last = now,
            slot => *slot = Some((now, reason.to_string())),
        }
    }

    /// Returns whether a failure at `now` should be logged, and if so, assumes that it is.
    pub(crate) fn claim_log_line(&self, now: Instant) -> bool {
        let mut logged_at = self.logged_at.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = logged_at.is_none_or(|at| now >= at + FAILURE_LOG_INTERVAL);
        if is_due {
            *logged_at = Some(now);
        }
        is_due
    }

    /// Returns the reason for the failures, if there have been enough recent ones in a row.
    pub(crate) fn reportable_reason(&self, now: Instant) -> Option<String> {
        if self.failure_count.load(Relaxed) < REPORTED_FAILURES_MIN {
            return None;
        }
        let last_failure = self.last_failure.lock();
        let (last, why) = last_failure.unwrap_or_else(PoisonError::into_inner).clone()?;
        (now < last + FAILURE_REPORT_TTL).then_some(why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "any instant serves")]
    fn failures_are_logged_once_a_minute() {
        let (streak, start) = (FailureStreak::default(), Instant::now());
        let logged =
            [0, 59, 60, 61].map(|seconds| streak.claim_log_line(start + Duration::from_secs(seconds)));
        assert_eq!(logged, [true, false, true, false]);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "any instant serves")]
    fn three_failures_in_a_row_are_told_until_an_answer_or_for_a_minute() {
        let (streak, now) = (FailureStreak::default(), Instant::now());
        for (why, told) in [("a", None), ("b", None), ("c", Some("c")), ("d", Some("c"))] {
            streak.record_failure(&why, now);
            assert_eq!(streak.reportable_reason(now).as_deref(), told);
        }
        assert_eq!(streak.reportable_reason(now + FAILURE_REPORT_TTL), None);
        streak.record_success();
        streak.record_failure(&"e", now);
        assert_eq!(streak.reportable_reason(now), None);
    }
}
