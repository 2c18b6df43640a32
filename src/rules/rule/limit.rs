//! Limits per period, and the hits that a request costs.

use std::str::FromStr;

use super::error::RuleError;
use super::limit_kind::LimitKind;
use crate::time::Period;

/// The maximum number of hits that a window admits: 1 to [`Limit::MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Limit {
    hits: u64,
    pub(super) kind: LimitKind,
}

impl Limit {
    /// The largest limit: one trillion, which fits well within the packed counter of a row.
    pub const MAX: u64 = 1_000_000_000_000;

    /// Returns a limit of `hits`, or `None` if it is zero or above [`Limit::MAX`].
    #[must_use]
    pub fn try_new(hits: u64) -> Option<Self> {
        let kind = LimitKind::Window;
        (1..=Self::MAX).contains(&hits).then_some(Self { hits, kind })
    }

    /// The number of hits.
    #[must_use]
    pub fn hits(self) -> u64 {
        self.hits
    }
}

/// The cost of one request in hits: 1 to [`Hits::MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hits(u32);

impl Hits {
    /// One hit, the default cost of a request.
    pub const ONE: Self = Self(1);
    /// The most hits one request may cost.
    pub const MAX: u32 = 1_000_000_000;

    /// Returns a cost of `hits`, or `None` if it is zero or above [`Hits::MAX`].
    #[must_use]
    pub fn try_new(hits: u32) -> Option<Self> {
        (1..=Self::MAX).contains(&hits).then_some(Self(hits))
    }

    /// The number of hits.
    #[must_use]
    pub fn get(self) -> u32 {
        self.0
    }
}

/// One limit of a rule: hits per period, such as `5/minute`, or another [`LimitKind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WindowLimit {
    /// The maximum number of hits in a window.
    pub limit: Limit,
    /// The period that divides time into windows.
    pub period: Period,
}

impl FromStr for WindowLimit {
    type Err = RuleError;
    /// Parses `5/minute`, `100/10s`, `1_000_000/hour`, `20/1m30s`, and common variants such as `5 per minute`, `5r/s`, `1k/h`
    /// and `1,000/day`. Also parses the forms in [`LimitKind`].
    fn from_str(text: &str) -> Result<Self, RuleError> {
        Self::parse_any_kind(text)
    }
}

impl WindowLimit {
    pub(super) fn parse_window(text: &str) -> Result<Self, RuleError> {
        let is_per = |word: &str| word.eq_ignore_ascii_case("per");
        let per = || {
            let word = text.split_whitespace().find(|word| is_per(word))?;
            text.split_once(word)
        };
        // In `5 per day@Asia/Tokyo`, the slash belongs to the time zone.
        let slash = text.split_once('/').filter(|(hits, _)| !hits.contains('@'));
        let (hits, period) = slash.or_else(per).ok_or_else(|| {
            RuleError(format!(
                "invalid limit `{text}`: expected HITS/PERIOD, such as `5/minute` or `100/10s`"
            ))
        })?;
        let (number, unit) = split_number_and_unit(hits.trim());
        let limit = parse_number(number).and_then(Limit::try_new).ok_or_else(|| {
            let max = Limit::MAX;
            RuleError(format!(
                "invalid hit count `{hits}` in `{text}`: expected an integer from 1 to {max}"
            ))
        })?;
        let period = match (unit, period.trim()) {
            // In nginx's syntax, `r/m` always means per minute.
            ("r", "m") => Period::Minute,
            (_, "m" | "M") => {
                return Err(RuleError(format!(
                    "ambiguous period in `{text}`: use `{number}/minute` or `{number}/month`"
                )));
            }
            (_, period) => period.parse()?,
        };
        Ok(Self { limit, period })
    }
}

/// Splits `hits` into the number and its unit, such as `req`. The unit may be empty.
fn split_number_and_unit(hits: &str) -> (&str, &str) {
    const HIT_UNIT_NAMES: [&str; 7] = ["r", "req", "reqs", "request", "requests", "hit", "hits"];
    let unit = HIT_UNIT_NAMES.into_iter().rev().find(|unit| {
        let number = hits.strip_suffix(unit);
        number.is_some_and(|number| number.ends_with(|c: char| c.is_ascii_digit() || c == ' ' || c == 'k'))
    });
    let unit = unit.unwrap_or_default();
    (hits.strip_suffix(unit).unwrap_or(hits).trim_end(), unit)
}

/// Parses an integer. `_` may separate any digits and `,` thousands; the suffixes `k` and `M` mean thousands and millions.
pub(super) fn parse_number(text: &str) -> Option<u64> {
    let (digits, factor) = match text.strip_suffix(['k', 'K']) {
        Some(digits) => (digits, 1000),
        None => text.strip_suffix('M').map_or((text, 1), |it| (it, 1_000_000)),
    };
    let is_group = |group: &str| !group.is_empty() && group.bytes().all(|b| b.is_ascii_digit());
    let is_thousands = |(at, group): (usize, &str)| is_group(group) && (at == 0 || group.len() == 3);
    let is_number = digits.split('_').all(is_group) || digits.split(',').enumerate().all(is_thousands);
    let number = is_number.then(|| digits.replace(['_', ','], "").parse::<u64>().ok());
    number.flatten()?.checked_mul(factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_read_back_from_their_text_and_nonsense_is_refused() {
        for text in [
            "5/minute",
            "1/second",
            "100/10s",
            "20/1m30s",
            "1000000000000/year",
            "7/100ms",
        ] {
            assert_eq!(text.parse::<WindowLimit>().unwrap().to_string(), text);
        }
        assert_eq!("5/60s".parse::<WindowLimit>(), "5/minute".parse());
        assert_eq!("1_000_000/hour".parse::<WindowLimit>(), "1000000/hour".parse());
        for text in [
            "",
            "5",
            "/minute",
            "5/",
            "0/minute",
            "-1/minute",
            "+5/minute",
            "_/minute",
            "_5/minute",
            "5_/minute",
            "1__000/minute",
            "1000000000001/day",
            "1_000_000_000_001/day",
            "5/minute/2",
            "1,00/day",
            "1.000/day",
            "5kk/day",
            "5 minute",
            "per minute",
        ] {
            text.parse::<WindowLimit>().expect_err(text);
        }
    }

    #[test]
    fn a_limit_is_read_as_people_write_it() {
        for (text, expected) in [
            ("5/min", "5/minute"),
            ("5 / minute", "5/minute"),
            (" 5/Minutes ", "5/minute"),
            ("5 per minute", "5/minute"),
            ("5 requests per hour", "5/hour"),
            ("5/s", "5/second"),
            ("5r/s", "5/second"),
            ("5r/m", "5/minute"),
            ("100/h", "100/hour"),
            ("1k/minute", "1000/minute"),
            ("2M/mon", "2000000/month"),
            ("1,000/hour", "1000/hour"),
            ("1,000,000/d", "1000000/day"),
            ("5 per 10s", "5/10s"),
        ] {
            let limit = text
                .parse::<WindowLimit>()
                .unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(limit.to_string(), expected, "{text}");
        }
        let error = "5/m".parse::<WindowLimit>().unwrap_err().0;
        assert_eq!(error, "ambiguous period in `5/m`: use `5/minute` or `5/month`");
    }
}
