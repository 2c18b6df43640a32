//! Envoy's units of time (`envoy.type.v3.RateLimitUnit`). Does no I/O.

use std::time::Duration;

use weir_core::Period;

const SECONDS_PER_DAY: u64 = 86_400;

/// Protobuf number, name and seconds of each unit, as in envoyproxy/ratelimit (src/utils/utilities.go).
const UNITS: [Unit; 7] = [
    Unit(1, "SECOND", 1),
    Unit(2, "MINUTE", 60),
    Unit(3, "HOUR", 3_600),
    Unit(4, "DAY", SECONDS_PER_DAY),
    Unit(5, "MONTH", 30 * SECONDS_PER_DAY),
    Unit(6, "YEAR", 365 * SECONDS_PER_DAY),
    Unit(7, "WEEK", 7 * SECONDS_PER_DAY),
];

/// A unit of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unit(i32, &'static str, u64);

/// How the unit `MONTH` is counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum MonthLength {
    #[default]
    ThirtyDays,
    /// By the UTC calendar.
    Calendar,
}

impl Unit {
    pub(crate) fn from_proto_number(number: i32) -> Option<Self> {
        UNITS.into_iter().find(|unit| unit.0 == number)
    }

    /// Returns the unit called `name`, ignoring case.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        UNITS.into_iter().find(|unit| unit.1.eq_ignore_ascii_case(name))
    }

    /// Returns the unit with the length of `period`, if any. A calendar month or year is matched by its nominal length.
    pub(crate) fn from_period(period: Period) -> Option<Self> {
        let mut units = UNITS.into_iter();
        units.find(|unit| Duration::from_secs(unit.2) == period.nominal())
    }

    pub(crate) fn proto_number(self) -> i32 {
        self.0
    }

    pub(crate) fn name(self) -> &'static str {
        self.1
    }

    /// Returns a period of this length, with windows aligned to the Unix epoch, or else the calendar month.
    pub(crate) fn period(self, month: MonthLength) -> Period {
        if month == MonthLength::Calendar && self.name() == "MONTH" {
            return Period::Month;
        }
        Period::try_every(Duration::from_secs(self.2)).expect("units are between a second and a year")
    }
}
