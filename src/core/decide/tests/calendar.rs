//! Limits over billing periods.

use jiff::Timestamp;
use weir_rules::{Algorithm, HeaderSettings, SyncMode, UnixMillis};

use super::tests::{build_limiter, charge_for_rule, is_admitted, parse_rule};
use super::{HeaderNames, Limiter, headers};

fn parse_time(text: &str) -> UnixMillis {
    let timestamp: Timestamp = text.parse().unwrap();
    UnixMillis(timestamp.as_millisecond().unsigned_abs())
}

fn count_admitted(limiter: &Limiter, instant: &str) -> usize {
    let admits = |_: &_| is_admitted(&limiter.check(&[charge_for_rule(0)], parse_time(instant)));
    (0..100).take_while(admits).count()
}

#[test]
fn a_quota_resets_at_local_midnight_and_headers_name_its_unit() {
    let windows = ["3/day@Europe/Berlin", "8/week", "9/month-from-15@Europe/Berlin"];
    let limiter = build_limiter(vec![parse_rule("a", &windows)], SyncMode::Gossip);
    assert_eq!(count_admitted(&limiter, "2027-03-28T00:00+01"), 3);
    let denied = limiter.check(&[charge_for_rule(0)], parse_time("2027-03-28T00:00+01"));
    let mut fields = http::HeaderMap::new();
    let names = HeaderNames::new(&limiter.rules());
    headers::apply(&denied, &names, HeaderSettings::default(), &mut fields);
    for (name, value) in [
        ("x-ratelimit-remaining-day", 0),
        ("x-ratelimit-remaining-week", 5),
        ("x-ratelimit-remaining-month", 6),
        ("retry-after", 23 * 3600),
    ] {
        assert_eq!(fields[name], value.to_string(), "{name}");
    }
    assert_eq!(count_admitted(&limiter, "2027-03-28T23:59:59+02"), 0);
    assert_eq!(count_admitted(&limiter, "2027-03-29T00:00+02"), 3);
}

#[test]
fn a_sliding_day_is_weighted_by_its_actual_length() {
    let mut rule = parse_rule("a", &["46/day@Europe/Berlin"]);
    rule.options.algorithm = Algorithm::Sliding;
    let limiter = build_limiter(vec![rule], SyncMode::Gossip);
    assert_eq!(count_admitted(&limiter, "2027-03-27T12:00+01"), 46);
    assert_eq!(count_admitted(&limiter, "2027-03-28T00:00+01"), 0);
    // 12 of this day's 23 hours have passed.
    assert_eq!(count_admitted(&limiter, "2027-03-28T13:00+02"), 24);
}
