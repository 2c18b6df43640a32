//! Counts responses by the window that the node reported.
//!
//! One second on the client's clock can overlap two windows of the nodes, so only the window ID in a response tells where the
//! request was counted.

use std::collections::BTreeMap;

use hyper::StatusCode;

use crate::http_client::HttpResponse;

/// The numbers of admitted and denied requests in one window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WindowCount {
    /// The number of requests that were admitted.
    pub admitted: u64,
    /// The number of requests that were denied with 429.
    pub denied: u64,
}

/// The responses that a client received, counted by window.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    counts_by_window_start: BTreeMap<u64, WindowCount>,
    unexpected_statuses: Vec<StatusCode>,
    unanswered_count: u64,
}

impl Tally {
    /// Counts `response` in the window that its headers report.
    ///
    /// # Panics
    /// A 200 or 429 response reports no window, because the node runs without `--debug-headers`.
    pub fn record(&mut self, response: &HttpResponse) {
        if !matches!(response.status, StatusCode::OK | StatusCode::TOO_MANY_REQUESTS) {
            self.unexpected_statuses.push(response.status);
            return;
        }
        let window = response
            .window_start_ms()
            .expect("a limited response names its window");
        let count = self.counts_by_window_start.entry(window).or_default();
        if response.status == StatusCode::OK {
            count.admitted += 1;
        } else {
            count.denied += 1;
        }
    }

    /// Counts a request that got no response. It may have been admitted.
    pub fn record_unanswered(&mut self) {
        self.unanswered_count += 1;
    }

    /// Adds the counts of another client.
    pub fn add(&mut self, other: Self) {
        for (window, count) in other.counts_by_window_start {
            let sum = self.counts_by_window_start.entry(window).or_default();
            *sum = [*sum, count].into_iter().sum();
        }
        self.unexpected_statuses.extend(other.unexpected_statuses);
        self.unanswered_count += other.unanswered_count;
    }

    /// Returns the counts by window start, in Unix milliseconds.
    #[must_use]
    pub fn counts_by_window_start(&self) -> &BTreeMap<u64, WindowCount> {
        &self.counts_by_window_start
    }

    /// Returns the number of requests that got no response.
    #[must_use]
    pub fn unanswered_count(&self) -> u64 {
        self.unanswered_count
    }

    /// Returns the statuses that were neither 200 nor 429.
    #[must_use]
    pub fn unexpected_statuses(&self) -> &[StatusCode] {
        &self.unexpected_statuses
    }

    /// Returns the number of admitted requests in the only window of this tally.
    ///
    /// # Panics
    /// The tally does not have exactly one window, or has statuses other than 200 and 429, so the number would mislead.
    #[must_use]
    pub fn admitted(&self) -> u64 {
        self.only_window_count().admitted
    }

    /// Returns the number of denied requests in the only window of this tally.
    ///
    /// # Panics
    /// Under the same conditions as [`Tally::admitted`].
    #[must_use]
    pub fn denied(&self) -> u64 {
        self.only_window_count().denied
    }

    fn only_window_count(&self) -> WindowCount {
        assert!(
            self.unexpected_statuses.is_empty(),
            "unexpected statuses: {:?}",
            self.unexpected_statuses
        );
        assert_eq!(
            self.counts_by_window_start.len(),
            1,
            "spans other than one window: {:?}",
            self.counts_by_window_start
        );
        self.counts_by_window_start.values().copied().sum()
    }
}

impl std::iter::Sum for WindowCount {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        counts.fold(Self::default(), |sum, count| Self {
            admitted: sum.admitted + count.admitted,
            denied: sum.denied + count.denied,
        })
    }
}
