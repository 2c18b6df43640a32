//! Billing periods: days, weeks, months and years in a time zone, and months that start on a chosen day.
//!
//! The text form is `UNIT[-from-DAY][@ZONE]`. [`Period`] cannot gain a variant, so a billing period is packed into
//! [`Period::Every`], far above any valid length (ADR 38).

#[cfg(test)]
mod tests;

use std::fmt;
use std::num::NonZeroU64;
use std::time::Duration;

use jiff::civil::Date;
use jiff::{Timestamp, ToSpan as _};

use super::instant::UnixMillis;
use super::window::{Period, Window};
use super::zone::Zone;
use crate::rule::RuleError;

/// The first byte of a packed billing period.
const PACKED_PERIOD_TAG: u8 = 0xca;
const START_DAY_MARKER: &str = "-from-";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unit {
    Day,
    Week,
    Month,
    Year,
}

/// A period whose windows start at local midnight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BillingPeriod {
    unit: Unit,
    /// The day on which a month starts, from 1 to 31; 1 for other units.
    start_day_of_month: i8,
    zone: Zone,
}

impl BillingPeriod {
    pub(super) const WEEK: Self = Self::utc(Unit::Week);
    pub(super) const MONTH: Self = Self::utc(Unit::Month);
    pub(super) const YEAR: Self = Self::utc(Unit::Year);

    const fn utc(unit: Unit) -> Self {
        Self {
            unit,
            start_day_of_month: 1,
            zone: Zone::UTC,
        }
    }

    /// Returns the billing period that is packed into `period`, if any.
    #[inline]
    pub(super) fn unpack(period: Period) -> Option<Self> {
        let Period::Every(packed) = period else {
            return None;
        };
        let [PACKED_PERIOD_TAG, 0, 0, 0, unit, first_day @ 1..=31, high, low] = packed.get().to_be_bytes()
        else {
            return None;
        };
        Some(Self {
            unit: *[Unit::Day, Unit::Week, Unit::Month, Unit::Year].get(usize::from(unit))?,
            start_day_of_month: i8::try_from(first_day).ok()?,
            zone: Zone::from_index(u16::from_be_bytes([high, low]))?,
        })
    }

    /// Packs this billing period into a [`Period`]. Days, months and years in UTC map to the plain `Period` variants, so that a
    /// period shares its counters with the same period written without a zone.
    pub(super) fn pack(self) -> Period {
        match (self.unit, self.start_day_of_month, self.zone) {
            (Unit::Day, _, Zone::UTC) => Period::Day,
            (Unit::Month, 1, Zone::UTC) => Period::Month,
            (Unit::Year, _, Zone::UTC) => Period::Year,
            (unit, first_day, zone) => {
                let [high, low] = zone.index().to_be_bytes();
                let day = first_day.unsigned_abs();
                let bytes = [PACKED_PERIOD_TAG, 0, 0, 0, unit as u8, day, high, low];
                Period::Every(NonZeroU64::new(u64::from_be_bytes(bytes)).expect("the tag is not zero"))
            }
        }
    }

    /// Whether `text` has a time zone or a start day.
    pub(super) fn has_zone_or_start_day(text: &str) -> bool {
        text.contains('@') || text.contains(START_DAY_MARKER)
    }

    /// Parses `UNIT[-from-DAY][@ZONE]`.
    pub(super) fn parse(text: &str) -> Result<Self, RuleError> {
        let invalid = |problem: &str| RuleError(format!("invalid period `{text}`: {problem}"));
        let (rest, zone) = text.split_once('@').unwrap_or((text, "UTC"));
        let (unit, day) = match rest.split_once(START_DAY_MARKER) {
            Some((unit, day)) => (unit, Some(day)),
            None => (rest, None),
        };
        let unit = match unit.parse()? {
            Period::Day => Unit::Day,
            Period::Month => Unit::Month,
            Period::Year => Unit::Year,
            period if period == Self::WEEK.pack() => Unit::Week,
            _ if day.is_none() => {
                return Err(invalid("only `day`, `week`, `month` and `year` take a time zone"));
            }
            _ => Unit::Day,
        };
        let first_day = match day {
            None => 1,
            Some(_) if unit != Unit::Month => return Err(invalid("only `month` takes a start day")),
            Some(day) => Some(day)
                .filter(|day| day.bytes().all(|byte| byte.is_ascii_digit()))
                .and_then(|day| day.parse().ok())
                .filter(|day| (1..=31).contains(day))
                .ok_or_else(|| invalid("expected a start day from 1 to 31, as in `month-from-15`"))?,
        };
        Ok(Self {
            unit,
            start_day_of_month: first_day,
            zone: Zone::from_name(zone)?,
        })
    }

    /// Returns the same unit in UTC, without a start day.
    pub(super) fn plain_utc_period(self) -> Period {
        Self::utc(self.unit).pack()
    }

    pub(super) fn zone_fingerprint(self) -> Option<u64> {
        (self.zone != Zone::UTC).then(|| self.zone.fingerprint())
    }

    pub(super) fn nominal_length(self) -> Duration {
        let days = match self.unit {
            Unit::Day => 1,
            Unit::Week => 7,
            Unit::Month => 30,
            Unit::Year => 365,
        };
        Duration::from_secs(days * 86_400)
    }

    /// Returns the window that contains `at`. The calendar ends in the year 9999, and its last window is unbounded.
    pub(super) fn window_at(self, at: UnixMillis) -> Window {
        // Clamp to three days before the end of the calendar, so that the window's first midnight is representable in every
        // time zone.
        let latest = Timestamp::MAX.as_millisecond() - 3 * 86_400_000;
        let millis = i64::try_from(at.0).unwrap_or(latest).min(latest);
        let instant = Timestamp::from_millisecond(millis).expect("clamped to the calendar's range");
        let mut first = self.window_start_date(self.zone.rules().to_datetime(instant).date());
        let mut start = self.start_of_day(first).unwrap_or(UnixMillis(0));
        // This loop usually runs once. It repeats if local time was set back across midnight, because the window of the local
        // date has then already ended.
        while let Some((next, end)) = self
            .next_window_start_date(first)
            .and_then(|next| Some((next, self.start_of_day(next)?)))
        {
            if at < end {
                return Window { start, end };
            }
            (first, start) = (next, end);
        }
        Window {
            start,
            end: UnixMillis(u64::MAX),
        }
    }

    /// The first date of the window that contains `date`.
    fn window_start_date(self, date: Date) -> Date {
        match self.unit {
            Unit::Day => date,
            Unit::Week => date.saturating_sub(i64::from(date.weekday().to_monday_zero_offset()).days()),
            Unit::Month if self.start_date_in_month(date) <= date => self.start_date_in_month(date),
            Unit::Month => self.start_date_in_month(date.first_of_month().saturating_sub(1.days())),
            Unit::Year => date.first_of_year(),
        }
    }

    /// The first date of the window after the one that starts on `first`.
    fn next_window_start_date(self, first: Date) -> Option<Date> {
        match self.unit {
            Unit::Day => first.tomorrow().ok(),
            Unit::Week => first.checked_add(7.days()).ok(),
            Unit::Month => Some(self.start_date_in_month(first.last_of_month().tomorrow().ok()?)),
            Unit::Year => first.last_of_year().tomorrow().ok(),
        }
    }

    /// Returns the date on which a billing month starts within the month of `date`. If that month is too short for the start
    /// day, returns its last day.
    fn start_date_in_month(self, date: Date) -> Date {
        Date::new(date.year(), date.month(), self.start_day_of_month).unwrap_or_else(|_| date.last_of_month())
    }

    /// The start of `date`, but not before the Unix epoch.
    fn start_of_day(self, date: Date) -> Option<UnixMillis> {
        let millis = self.zone.start_of_day(date)?.as_millisecond();
        Some(UnixMillis(u64::try_from(millis).unwrap_or(0)))
    }
}

/// The canonical text. It is part of a rule's ID, so it must never change.
impl fmt::Display for BillingPeriod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.unit {
            Unit::Day => "day",
            Unit::Week => "week",
            Unit::Month => "month",
            Unit::Year => "year",
        })?;
        if self.start_day_of_month != 1 {
            write!(f, "{START_DAY_MARKER}{}", self.start_day_of_month)?;
        }
        if self.zone != Zone::UTC {
            write!(f, "@{}", self.zone.name())?;
        }
        Ok(())
    }
}
