//! The kinds of limits besides windows, and their text forms.

use std::fmt;
use std::time::Duration;

use super::error::RuleError;
use super::limit::{Limit, WindowLimit, parse_number};
use crate::cluster::SyncMode;
use crate::time::{DurationText, Period};

/// The meaning of the number and the period of a [`WindowLimit`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum LimitKind {
    /// `5/minute`: hits per window.
    #[default]
    Window,
    /// `10/second burst 50`: the refill rate of a token bucket.
    Bucket {
        /// The size of the bucket.
        burst: u64,
    },
    /// `20 concurrent`: requests in flight. The period has no meaning.
    Concurrency,
    /// `queue 200 for 1s`: a queue for requests that exceed the rule's other limits. The number is the queue length per key and
    /// node, and the period is the maximum wait.
    Queue,
    /// `ban 10m after 20/minute`: bans a key once it reaches this number of denials in a window.
    Ban {
        /// The length of a ban.
        duration: Duration,
    },
}

/// The maximum duration of a ban, and the maximum time for a bucket to refill. The cap is needed because bans and bucket levels
/// are replicated in counter windows, whose length is limited.
const BAN_OR_REFILL_MAX: Duration = Duration::from_secs(31 * 24 * 60 * 60);
/// The maximum wait in a queue. Clients and load balancers give up well before this.
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(300);
/// The maximum length of a queue, which exceeds the number of connections that a node has.
const QUEUE_LENGTH_MAX: u64 = 65_536;

impl WindowLimit {
    /// Returns the kind of this limit.
    #[must_use]
    pub fn kind(self) -> LimitKind {
        self.limit.kind
    }

    /// Returns whether this limit counts hits in fixed or sliding windows.
    #[must_use]
    pub fn is_window(self) -> bool {
        self.kind() == LimitKind::Window
    }

    /// Returns the largest cost that this limit can admit; `None` if costs do not apply to it.
    #[must_use]
    pub fn cost_max(self) -> Option<u64> {
        match self.kind() {
            LimitKind::Window => Some(self.limit.hits()),
            LimitKind::Bucket { burst } => Some(burst),
            LimitKind::Concurrency | LimitKind::Queue | LimitKind::Ban { .. } => None,
        }
    }

    /// Returns whether this limit replaces `other` in a rule: both have the same kind and, for windows, the same period.
    #[must_use]
    pub fn replaces(self, other: Self) -> bool {
        let is_same_kind = std::mem::discriminant(&self.kind()) == std::mem::discriminant(&other.kind());
        is_same_kind && (!self.is_window() || self.period == other.period)
    }

    /// Returns this limit's configuration key and an explanation, if `mode` cannot enforce it.
    #[must_use]
    pub fn objection_to(self, mode: SyncMode) -> Option<(&'static str, &'static str)> {
        match self.kind() {
            _ if mode != SyncMode::Bounded => None,
            LimitKind::Bucket { .. } => Some((
                "rate",
                "bounded mode divides an allowance per fixed window and cannot refill a bucket in a partition",
            )),
            LimitKind::Concurrency => Some((
                "concurrent",
                "bounded mode cannot tell a crash from a partition, so it could never release a silent node's slots",
            )),
            LimitKind::Window | LimitKind::Queue | LimitKind::Ban { .. } => None,
        }
    }

    /// Returns a token bucket that refills at this rate and holds `burst` tokens.
    ///
    /// # Errors
    /// `burst` is out of range for this rate.
    pub fn with_burst(self, burst: u64) -> Result<Self, RuleError> {
        let (rate, period) = (u128::from(self.limit.hits()), self.period.nominal().as_millis());
        // Buckets refill once per millisecond.
        let min = rate.div_ceil(period);
        let max = (rate * BAN_OR_REFILL_MAX.as_millis() / period).min(Limit::MAX.into());
        if max == 0 {
            return Err(RuleError(format!(
                "rate `{self}` is too low for a token bucket: expected at least one token in 31 days"
            )));
        }
        if !(min..=max).contains(&burst.into()) {
            return Err(RuleError(format!(
                "burst {burst} is out of range for rate `{self}`: expected {min} to {max}, the tokens \
                 of 1 ms to 31 days"
            )));
        }
        Ok(self.with_kind(LimitKind::Bucket { burst }))
    }

    /// Returns a limit of `requests` in flight.
    #[must_use]
    pub fn concurrent(requests: Limit) -> Self {
        let (limit, period) = (requests, Period::Second);
        Self { limit, period }.with_kind(LimitKind::Concurrency)
    }

    /// Returns a queue that holds up to `requests_max` requests, each for at most `wait`.
    ///
    /// # Errors
    /// `requests_max` or `wait` is out of range.
    pub fn queue(requests_max: u64, wait: Duration) -> Result<Self, RuleError> {
        let limit = Limit::try_new(requests_max).filter(|_| requests_max <= QUEUE_LENGTH_MAX);
        let limit = limit.ok_or_else(|| {
            RuleError(format!(
                "queue length {requests_max} is out of range: expected 1 to {QUEUE_LENGTH_MAX}"
            ))
        })?;
        let period = Period::try_every(wait).filter(|_| wait <= QUEUE_WAIT_MAX);
        let period = period.ok_or_else(|| {
            RuleError(format!(
                "queue wait `{}` is out of range: expected whole milliseconds from 100ms to 5m",
                DurationText(wait)
            ))
        })?;
        Ok(Self { limit, period }.with_kind(LimitKind::Queue))
    }

    /// Returns a ban of `duration` that starts when a key's denials reach this limit.
    ///
    /// # Errors
    /// `duration` is out of range.
    pub fn with_ban(self, duration: Duration) -> Result<Self, RuleError> {
        if !(Duration::from_secs(1)..=BAN_OR_REFILL_MAX).contains(&duration) || duration.subsec_nanos() > 0 {
            return Err(RuleError(format!(
                "ban duration `{}` is out of range: expected whole seconds from 1s to 31d",
                DurationText(duration)
            )));
        }
        Ok(self.with_kind(LimitKind::Ban { duration }))
    }

    /// Returns the number and the period as a plain window, such as the rate of a bucket.
    #[must_use]
    pub fn as_window(self) -> Self {
        self.with_kind(LimitKind::Window)
    }

    fn with_kind(mut self, kind: LimitKind) -> Self {
        self.limit.kind = kind;
        self
    }

    /// Parses the text forms in [`LimitKind`].
    pub(super) fn parse_any_kind(text: &str) -> Result<Self, RuleError> {
        let text = text.trim();
        let number = |word: &str| {
            parse_number(word.trim()).ok_or_else(|| {
                RuleError(format!(
                    "invalid number `{word}` in `{text}`: expected an integer"
                ))
            })
        };
        let duration = |word: &str| {
            humantime::parse_duration(word.trim()).map_err(|_| {
                RuleError(format!(
                    "invalid duration `{word}` in `{text}`: expected a value such as `1s` or `10m`"
                ))
            })
        };
        let form = |example: &str| {
            RuleError(format!(
                "invalid limit `{text}`: expected a value such as `{example}`"
            ))
        };
        if let Some(rest) = text.strip_prefix("ban ") {
            let (length, after) = rest
                .split_once(" after ")
                .ok_or_else(|| form("ban 10m after 20/minute"))?;
            Self::parse_window(after)?.with_ban(duration(length)?)
        } else if let Some(rest) = text.strip_prefix("queue ") {
            let (length, wait) = rest.split_once(" for ").ok_or_else(|| form("queue 200 for 1s"))?;
            Self::queue(number(length)?, duration(wait)?)
        } else if let Some(requests) = text.strip_suffix(" concurrent") {
            let requests = Limit::try_new(number(requests)?).ok_or_else(|| form("20 concurrent"))?;
            Ok(Self::concurrent(requests))
        } else if let Some((rate, burst)) = text.split_once(" burst") {
            let rate = Self::parse_window(rate.trim_end_matches(','))?;
            rate.with_burst(number(burst.trim_start_matches(['=', ':']))?)
        } else {
            Self::parse_window(text)
        }
    }
}

/// Formats the limit in the syntax that [`str::parse`] accepts.
impl fmt::Display for WindowLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (hits, period) = (self.limit.hits(), self.period);
        match self.kind() {
            LimitKind::Window => write!(f, "{hits}/{period}"),
            LimitKind::Bucket { burst } => write!(f, "{hits}/{period} burst {burst}"),
            LimitKind::Concurrency => write!(f, "{hits} concurrent"),
            LimitKind::Queue => write!(f, "queue {hits} for {}", DurationText(period.nominal())),
            LimitKind::Ban { duration } => write!(f, "ban {} after {hits}/{period}", DurationText(duration)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_reads_back_from_its_text() {
        for text in [
            "10/second burst 50",
            "1/day burst 31",
            "20 concurrent",
            "queue 200 for 1s",
            "queue 1 for 1m30s",
            "ban 10m after 20/minute",
            "ban 31d after 1/10s",
        ] {
            assert_eq!(text.parse::<WindowLimit>().unwrap().to_string(), text);
        }
        assert_eq!(
            "10r/s burst=50".parse::<WindowLimit>(),
            "10/second, burst 50".parse()
        );
    }

    #[test]
    fn values_out_of_range_are_rejected_with_the_range() {
        for (text, part) in [
            ("10/second burst 0", "expected 1 to"),
            ("1/day burst 32", "expected 1 to 31"),
            ("1M/second burst 5", "expected 1000 to"),
            ("1/year burst 1", "too low"),
            ("10/second burst", "invalid number"),
            ("0 concurrent", "20 concurrent"),
            ("queue 0 for 1s", "1 to 65536"),
            ("queue 5 for 6m", "100ms to 5m"),
            ("queue 5", "queue 200 for 1s"),
            ("ban 32d after 5/minute", "1s to 31d"),
            ("ban 1m after 5 concurrent", "HITS/PERIOD"),
        ] {
            let error = text.parse::<WindowLimit>().unwrap_err().0;
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
