//! Periods, and the windows of wall-clock time in which a limit counts.
//!
//! Calendar units are aligned to UTC, as in Kong, unless they name a time zone (see `calendar`). Other lengths are aligned to
//! the Unix epoch.

use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;
use std::time::Duration;

use super::calendar::BillingPeriod;
use super::instant::UnixMillis;
use crate::rule::RuleError;

/// The length and alignment of a limit's windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Period {
    /// A second, aligned to UTC.
    Second,
    /// A minute, aligned to UTC.
    Minute,
    /// An hour, aligned to UTC.
    Hour,
    /// A day, aligned to UTC.
    Day,
    /// A calendar month, UTC.
    Month,
    /// A calendar year, UTC.
    Year,
    /// A length in milliseconds, with windows aligned to the Unix epoch. [`Period::try_every`] creates this variant only for
    /// lengths other than a second, minute, hour or day.
    ///
    /// A value above [`Period::MAX`] is not a length. It is an opaque code for a [billing period](Period::is_billing), valid
    /// only in this process. Use [`Period::nominal`] to get the length of any period. To store a period, use its text form.
    Every(NonZeroU64),
}

/// A half-open interval `[start, end)` of wall-clock time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Window {
    /// First millisecond of the window.
    pub start: UnixMillis,
    /// First millisecond after the window.
    pub end: UnixMillis,
}

const MILLIS_PER_SECOND: u64 = 1000;
const MILLIS_PER_MINUTE: u64 = 60 * MILLIS_PER_SECOND;
const MILLIS_PER_HOUR: u64 = 60 * MILLIS_PER_MINUTE;
const MILLIS_PER_DAY: u64 = 24 * MILLIS_PER_HOUR;

/// The calendar units and their names, shortest first.
const PERIODS_BY_UNIT_NAME: [(&str, Period); 6] = [
    ("second", Period::Second),
    ("minute", Period::Minute),
    ("hour", Period::Hour),
    ("day", Period::Day),
    ("month", Period::Month),
    ("year", Period::Year),
];

impl Period {
    /// The shortest allowed window. In a shorter window, gossip latency would be a significant part of the window.
    pub const MIN: Duration = Duration::from_millis(100);
    /// Longest window: a leap year.
    pub const MAX: Duration = Duration::from_secs(366 * 24 * 60 * 60);

    /// Returns the period with the given `length`, or `None` if `length` is not a whole number of milliseconds from
    /// [`Period::MIN`] to [`Period::MAX`]. A length of exactly one second, minute, hour or day returns that calendar unit, so
    /// that `60s` and `minute` share counters.
    #[must_use]
    pub fn try_every(length: Duration) -> Option<Self> {
        if !(Self::MIN..=Self::MAX).contains(&length) || !length.subsec_nanos().is_multiple_of(1_000_000) {
            return None;
        }
        match u64::try_from(length.as_millis()).ok()? {
            MILLIS_PER_SECOND => Some(Self::Second),
            MILLIS_PER_MINUTE => Some(Self::Minute),
            MILLIS_PER_HOUR => Some(Self::Hour),
            MILLIS_PER_DAY => Some(Self::Day),
            other => NonZeroU64::new(other).map(Self::Every),
        }
    }

    /// The window that contains `at`.
    #[must_use]
    pub fn window_at(self, at: UnixMillis) -> Window {
        match self {
            Self::Second => aligned_window(at, MILLIS_PER_SECOND),
            Self::Minute => aligned_window(at, MILLIS_PER_MINUTE),
            Self::Hour => aligned_window(at, MILLIS_PER_HOUR),
            Self::Day => aligned_window(at, MILLIS_PER_DAY),
            Self::Month => BillingPeriod::MONTH.window_at(at),
            Self::Year => BillingPeriod::YEAR.window_at(at),
            Self::Every(length) => match BillingPeriod::unpack(self) {
                Some(calendar) => calendar.window_at(at),
                None => aligned_window(at, length.get()),
            },
        }
    }

    /// Returns whether this is a billing period: a week that starts on Monday, or a period with a time zone or a start day.
    /// Billing periods are parsed from text such as `week`, `day@Asia/Tokyo` or `month-from-15@Europe/Berlin`.
    #[must_use]
    pub fn is_billing(self) -> bool {
        BillingPeriod::unpack(self).is_some()
    }

    /// This period without its time zone and start day: `month` for `month-from-15@Europe/Berlin`.
    #[inline]
    #[must_use]
    pub fn unqualified(self) -> Self {
        BillingPeriod::unpack(self).map_or(self, BillingPeriod::plain_utc_period)
    }

    /// A hash of the time zone's rules, or `None` in UTC. Nodes with different hashes may disagree on window boundaries.
    #[must_use]
    pub fn zone_fingerprint(self) -> Option<u64> {
        BillingPeriod::unpack(self)?.zone_fingerprint()
    }

    /// Returns the window of this period that precedes `window`. If `window` is the first one after the epoch, returns `window`
    /// itself.
    #[must_use]
    pub fn window_before(self, window: Window) -> Window {
        self.window_at(UnixMillis(window.start.0.saturating_sub(1)))
    }

    /// Returns the nominal length: a month counts as 30 days and a year as 365, as in Kong.
    #[must_use]
    pub fn nominal(self) -> Duration {
        Duration::from_millis(match self {
            Self::Second => MILLIS_PER_SECOND,
            Self::Minute => MILLIS_PER_MINUTE,
            Self::Hour => MILLIS_PER_HOUR,
            Self::Day => MILLIS_PER_DAY,
            Self::Month => 30 * MILLIS_PER_DAY,
            Self::Year => 365 * MILLIS_PER_DAY,
            Self::Every(length) => match BillingPeriod::unpack(self) {
                Some(calendar) => return calendar.nominal_length(),
                None => length.get(),
            },
        })
    }
}

impl Window {
    /// Whether `at` lies in the window.
    #[must_use]
    pub fn contains(self, at: UnixMillis) -> bool {
        self.start <= at && at < self.end
    }
}

/// The name of the unit (`minute`), or the length as a duration without spaces (`1m30s`).
impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((name, _)) = PERIODS_BY_UNIT_NAME.iter().find(|(_, unit)| unit == self) {
            return f.write_str(name);
        }
        if let Some(calendar) = BillingPeriod::unpack(*self) {
            return calendar.fmt(f);
        }
        DurationText(self.nominal()).fmt(f)
    }
}

/// Formats a duration without spaces. Days are the largest unit: humantime would write 31 days as a month of 30.44 days and a
/// remainder.
pub(crate) struct DurationText(pub(crate) Duration);

impl fmt::Display for DurationText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_zero() {
            return f.write_str("0s");
        }
        let mut rest = self.0.as_nanos();
        let units = [
            (MILLIS_PER_DAY, "d"),
            (MILLIS_PER_HOUR, "h"),
            (MILLIS_PER_MINUTE, "m"),
            (MILLIS_PER_SECOND, "s"),
            (1, "ms"),
        ];
        let units = units.map(|(millis, name)| (u128::from(millis) * 1_000_000, name));
        for (length, name) in units.into_iter().chain([(1_000, "us"), (1, "ns")]) {
            if rest >= length {
                write!(f, "{}{name}", rest / length)?;
                rest %= length;
            }
        }
        Ok(())
    }
}

impl FromStr for Period {
    type Err = RuleError;

    /// Parses a calendar unit (`second` to `year`, or an abbreviation such as `s`, `min` or `h`) or a duration (`10s`, `1m30s`,
    /// `100ms`). The units `day`, `week`, `month` and `year` accept a time zone. `month` also accepts a start day, as in
    /// `month-from-15@Europe/Berlin`.
    fn from_str(text: &str) -> Result<Self, RuleError> {
        if BillingPeriod::has_zone_or_start_day(text) {
            return BillingPeriod::parse(text).map(BillingPeriod::pack);
        }
        if text.starts_with(|c: char| c.is_ascii_digit()) {
            return parse_period_length(text);
        }
        let lower = text.to_ascii_lowercase();
        let stem = lower.strip_suffix('s').filter(|unit| !unit.is_empty());
        let singular = stem.unwrap_or(&lower);
        match singular {
            "s" | "sec" => return Ok(Self::Second),
            "min" => return Ok(Self::Minute),
            "h" | "hr" => return Ok(Self::Hour),
            "d" => return Ok(Self::Day),
            "mon" => return Ok(Self::Month),
            "y" | "yr" => return Ok(Self::Year),
            "m" => {
                let problem = format!("ambiguous period `{text}`: use `minute` or `month`");
                return Err(RuleError(problem));
            }
            "w" | "wk" | "week" => return Ok(BillingPeriod::WEEK.pack()),
            _ => {}
        }
        if let Some((_, unit)) = PERIODS_BY_UNIT_NAME.iter().find(|(name, _)| *name == singular) {
            return Ok(*unit);
        }
        let similarity = |name: &str| strsim::jaro_winkler(&lower, name);
        let names = || PERIODS_BY_UNIT_NAME.iter().map(|(name, _)| *name).chain(["week"]);
        let nearest = names()
            .find(|name| !lower.is_empty() && name.starts_with(&lower))
            .or_else(|| names().max_by(|a, b| similarity(a).total_cmp(&similarity(b))))
            .filter(|name| similarity(name) > 0.7);
        let hint = nearest.map_or(String::new(), |name| format!("; did you mean `{name}`?"));
        Err(RuleError(format!(
            "unknown period `{text}`: expected `second`, `minute`, `hour`, `day`, `week`, `month`, `year` \
             or a duration such as `10s`{hint}"
        )))
    }
}

fn parse_period_length(text: &str) -> Result<Period, RuleError> {
    // humantime would parse a month as 30.44 days, which users do not expect.
    let calendar = text.split(|c: char| !c.is_ascii_alphabetic()).find(|unit| {
        *unit == "M" || *unit == "y" || *unit == "yr" || unit.starts_with("mon") || unit.starts_with("year")
    });
    if let Some(unit) = calendar {
        return Err(RuleError(format!(
            "`{unit}` in `{text}` has no fixed length: use `month` or `year` for calendar windows"
        )));
    }
    let length = humantime::parse_duration(text).map_err(|source| {
        RuleError(format!(
            "invalid duration `{text}` ({source}): expected a value such as `10s`, `1m30s` or `100ms`"
        ))
    })?;
    Period::try_every(length).ok_or_else(|| {
        RuleError(format!(
            "window length `{text}` is out of range: expected whole milliseconds from 100ms to 366days"
        ))
    })
}

fn aligned_window(at: UnixMillis, length: u64) -> Window {
    let start = at.0 - at.0 % length;
    Window {
        start: UnixMillis(start),
        end: UnixMillis(start.saturating_add(length)),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use proptest::prelude::*;

    use super::*;

    fn parse_timestamp(text: &str) -> UnixMillis {
        let timestamp: Timestamp = text.parse().unwrap();
        UnixMillis(timestamp.as_millisecond().unsigned_abs())
    }

    fn parse_window(start: &str, end: &str) -> Window {
        Window {
            start: parse_timestamp(start),
            end: parse_timestamp(end),
        }
    }

    #[test]
    fn calendar_windows_follow_the_calendar_through_leap_years_and_year_ends() {
        let leap = parse_window("2024-02-01T00:00:00Z", "2024-03-01T00:00:00Z");
        assert_eq!(
            Period::Month.window_at(parse_timestamp("2024-02-29T23:59:59.999Z")),
            leap
        );
        assert_eq!(Period::Month.window_at(leap.start), leap);
        assert_ne!(Period::Month.window_at(leap.end), leap);
        let common = parse_window("2100-02-01T00:00:00Z", "2100-03-01T00:00:00Z");
        assert_eq!(common.end.since(common.start), Duration::from_secs(28 * 86_400));
        assert_eq!(
            Period::Month.window_at(parse_timestamp("2100-02-28T12:00:00Z")),
            common
        );
        let december = parse_window("2025-12-01T00:00:00Z", "2026-01-01T00:00:00Z");
        assert_eq!(
            Period::Month.window_at(parse_timestamp("2025-12-31T23:59:59.999Z")),
            december
        );
        let year = parse_window("2024-01-01T00:00:00Z", "2025-01-01T00:00:00Z");
        assert_eq!(
            Period::Year.window_at(parse_timestamp("2024-12-31T23:59:59.999Z")),
            year
        );
        assert_eq!(year.end.since(year.start), Period::MAX);
        assert_eq!(
            Period::Day
                .window_at(parse_timestamp("2024-02-29T23:59:59.999Z"))
                .end,
            parse_timestamp("2024-03-01T00:00:00Z")
        );
    }

    #[test]
    fn a_duration_of_a_calendar_unit_is_that_unit() {
        for (text, period) in [
            ("1s", Period::Second),
            ("60s", Period::Minute),
            ("3600s", Period::Hour),
        ] {
            assert_eq!(text.parse(), Ok(period));
        }
        assert_eq!("1d".parse(), Ok(Period::Day));
        assert_eq!("1m30s".parse::<Period>().unwrap().to_string(), "1m30s");
        assert_eq!(
            "1m30s".parse::<Period>().unwrap().nominal(),
            Duration::from_secs(90)
        );
    }

    #[test]
    fn lengths_out_of_bounds_are_refused_and_the_bounds_are_not() {
        for text in [
            "99ms",
            "367days",
            "100us",
            "0s",
            "1s1us",
            "1month",
            "2y",
            "5",
            "10 parsecs",
        ] {
            text.parse::<Period>().unwrap_err();
        }
        "100ms".parse::<Period>().unwrap();
        "366days".parse::<Period>().unwrap();
    }

    #[test]
    fn a_misspelt_unit_is_answered_with_the_nearest() {
        let error = "minuet".parse::<Period>().unwrap_err();
        assert!(error.0.ends_with("did you mean `minute`?"), "{error}");
        for text in ["m", "M"] {
            let error = text.parse::<Period>().unwrap_err();
            assert!(error.0.contains("use `minute` or `month`"), "{error}");
        }
        let error = "fortnight".parse::<Period>().unwrap_err();
        assert!(error.0.contains("expected `second`"), "{error}");
    }

    fn arbitrary_period() -> impl Strategy<Value = Period> {
        let units = proptest::sample::select(PERIODS_BY_UNIT_NAME.map(|(_, unit)| unit).to_vec());
        let every = prop_oneof![100u64..40_000_000, 100u64..31_622_400_000]
            .prop_filter_map("a unit", |millis| {
                Period::try_every(Duration::from_millis(millis))
            });
        prop_oneof![units, every]
    }

    proptest! {
        #[test]
        fn windows_tile_time_without_gap_or_overlap(period in arbitrary_period(), now in 0u64..253_000_000_000_000) {
            let window = period.window_at(UnixMillis(now));
            prop_assert!(window.contains(UnixMillis(now)));
            prop_assert_eq!(period.window_at(window.start), window);
            let next = period.window_at(window.end);
            prop_assert_eq!(next.start, window.end);
            prop_assert_eq!(period.window_before(next), window);
            prop_assert!(!window.contains(window.end));
        }

        #[test]
        fn a_period_reads_back_from_its_text(period in arbitrary_period()) {
            prop_assert_eq!(period.to_string().parse(), Ok(period));
        }

        #[test]
        fn no_instant_panics(period in arbitrary_period(), now in any::<u64>()) {
            let window = period.window_at(UnixMillis(now));
            prop_assert!(window.start < window.end || now == u64::MAX);
        }
    }
}
