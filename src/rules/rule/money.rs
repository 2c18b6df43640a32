//! Amounts in dollars, for rules with `hits.usage: cost`. One hit of such a rule is a millionth of a dollar.

use std::fmt;

use super::limit::parse_number;
use super::{LimitKind, Price, RuleError, WindowLimit};

/// An amount in millionths of a dollar. It is displayed without rounding: `$200`, `$0.05`, `$0.0021`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MicroDollars(pub u64);

impl MicroDollars {
    /// Converts each dollar amount in `text`, a limit or a cost, into hits. For example, `$200/month` becomes
    /// `200000000/month`.
    ///
    /// # Errors
    /// An amount is invalid, or `text` contains an amount although `counts_money` is false.
    pub fn to_hits(text: &str, counts_money: bool) -> Result<String, RuleError> {
        let mut parts = text.split('$');
        let mut converted = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let kinds_without_cost = ["concurrent", "queue", "ban "];
            if !counts_money || kinds_without_cost.iter().any(|kind| text.contains(kind)) {
                let problem = "`$` is valid only in the `windows`, `rate`, `burst` and `hits` of a rule with `hits.usage: cost`";
                return Err(RuleError(problem.to_owned()));
            }
            let (amount, rest) = part.split_at(part.find(['/', ' ']).unwrap_or(part.len()));
            let Self(hits) = Self::parse(amount).ok_or_else(|| {
                let problem =
                    "invalid amount: expected dollars with up to 6 decimal places, such as `$200` or `$0.05`";
                RuleError(problem.to_owned())
            })?;
            converted += &format!("{hits}{rest}");
        }
        Ok(converted)
    }

    /// Returns the text of `limit` with its hits in dollars.
    #[must_use]
    pub fn format_limit_in_dollars(limit: WindowLimit) -> String {
        let (amount, period) = (Self(limit.limit.hits()), limit.period);
        match limit.kind() {
            LimitKind::Window => format!("{amount}/{period}"),
            LimitKind::Bucket { burst } => format!("{amount}/{period} burst {}", Self(burst)),
            _ => limit.to_string(),
        }
    }

    fn parse(amount: &str) -> Option<Self> {
        let (whole, fraction) = match amount.split_once('.') {
            None => (amount, 0),
            Some((whole, fraction)) => {
                let is_decimal = (1..=6).contains(&fraction.len())
                    && fraction.bytes().all(|byte| byte.is_ascii_digit())
                    && whole.ends_with(|last: char| last.is_ascii_digit());
                let micros = format!("{fraction:0<6}").parse().ok();
                (whole, micros.filter(|_| is_decimal)?)
            }
        };
        let whole_micros = parse_number(whole)?.checked_mul(Price::UNIT)?;
        whole_micros.checked_add(fraction).map(Self)
    }
}

impl fmt::Display for MicroDollars {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (whole, fraction) = (self.0 / Price::UNIT, format!("{:06}", self.0 % Price::UNIT));
        match fraction.trim_end_matches('0') {
            "" => write!(f, "${whole}"),
            digits => write!(f, "${whole}.{digits:0<2}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_exact_in_both_directions() {
        for (money, hits) in [
            ("$200/month", "200000000/month"),
            ("$0.05/day", "50000/day"),
            ("$12.50/day", "12500000/day"),
            ("$0.000001/second", "1/second"),
            ("$1/minute burst $2.0021", "1000000/minute burst 2002100"),
            ("20 concurrent", "20 concurrent"),
        ] {
            assert_eq!(MicroDollars::to_hits(money, true).unwrap(), hits);
            assert_eq!(
                MicroDollars::format_limit_in_dollars(hits.parse().unwrap()),
                money
            );
        }
        assert_eq!(
            MicroDollars::to_hits("$1,000.5 per day", true).unwrap(),
            "1000500000 per day"
        );
        assert_eq!(MicroDollars::to_hits("$2k", true).unwrap(), "2000000000");
        for hits in (0..40).map(|power| 3_u64.pow(power)) {
            assert_eq!(
                MicroDollars::parse(&MicroDollars(hits).to_string()[1..]),
                Some(MicroDollars(hits))
            );
        }
    }

    #[test]
    fn dollars_are_rejected_where_hits_are_not_money() {
        assert_eq!(MicroDollars::to_hits("5/day", false).unwrap(), "5/day");
        MicroDollars::to_hits("$5/day", false).unwrap_err();
        for text in [
            "$5 concurrent",
            "ban 1m after $5/day",
            "$",
            "$-1",
            "$1.",
            "$.5",
            "$1k.5",
            "$1.+5",
            "$0.0000001",
            "$1e3",
            "$99999999999999",
        ] {
            MicroDollars::to_hits(text, true).expect_err(text);
        }
    }
}
