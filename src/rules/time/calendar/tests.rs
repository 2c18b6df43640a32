use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::{WINDOW_MILLIS_MAX, WindowLimit};

fn parse_timestamp(text: &str) -> UnixMillis {
    let timestamp: Timestamp = text.parse().unwrap();
    UnixMillis(timestamp.as_millisecond().unsigned_abs())
}

fn parse_period(text: &str) -> Period {
    text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[test]
fn windows_start_at_local_midnight() {
    for case in [
        // Daylight saving time makes these days 23 and 25 hours long.
        "day@Europe/Berlin 2025-03-30T00:00+01 2025-03-31T00:00+02",
        "day@Europe/Berlin 2025-10-26T00:00+02 2025-10-27T00:00+01",
        // Midnight is skipped.
        "day@America/Santiago 2024-09-07T00:00-04 2024-09-08T01:00-03",
        "day@America/Santiago 2024-09-08T01:00-03 2024-09-09T00:00-03",
        "month@America/Asuncion 2023-10-01T01:00-03 2023-11-01T00:00-03",
        // Midnight occurs twice.
        "day@America/Havana 2024-11-03T00:00-04 2024-11-04T00:00-05",
        // Clocks went from 00:01 back to 23:01 of the previous day.
        "day@America/St_Johns 2010-11-07T00:00-02:30 2010-11-08T00:00-03:30",
        // December 30 was skipped.
        "day@Pacific/Apia 2011-12-29T00:00-10 2011-12-31T00:00+14",
        "week 2025-12-29T00:00Z 2026-01-05T00:00Z",
        "7d 2026-01-01T00:00Z 2026-01-08T00:00Z",
        "week@America/New_York 2025-03-03T00:00-05 2025-03-10T00:00-04",
        "year@Asia/Kathmandu 2024-01-01T00:00+05:45 2025-01-01T00:00+05:45",
        "month-from-15@Asia/Tokyo 2025-12-15T00:00+09 2026-01-15T00:00+09",
        // If a month lacks the chosen start day, the window starts on that month's last day. The next window starts on the
        // chosen day again.
        "month-from-31 2025-01-31T00:00Z 2025-02-28T00:00Z",
        "month-from-31 2025-02-28T00:00Z 2025-03-31T00:00Z",
        "month-from-31 2025-03-31T00:00Z 2025-04-30T00:00Z",
        "month-from-30 2024-02-29T00:00Z 2024-03-30T00:00Z",
        "month-from-29 2025-02-28T00:00Z 2025-03-29T00:00Z",
    ] {
        let words: Vec<_> = case.split(' ').collect();
        let (start, end) = (parse_timestamp(words[1]), parse_timestamp(words[2]));
        for instant in [start.0, start.0 + 1_800_000, end.0 - 1] {
            let window = parse_period(words[0]).window_at(UnixMillis(instant));
            assert_eq!(window, Window { start, end }, "{case}");
        }
    }
}

#[test]
fn equivalent_spellings_share_counters() {
    for (text, canonical) in [
        ("month-from-1@utc", "month"),
        ("day@Etc/UTC", "day"),
        ("Weeks@UTC", "week"),
        ("1w", "7d"),
        ("mon-from-05@europe/berlin", "month-from-5@Europe/Berlin"),
    ] {
        assert_eq!(parse_period(text), parse_period(canonical));
        assert_eq!(parse_period(text).to_string(), canonical);
    }
    let limit: WindowLimit = "1k per day@America/Argentina/Salta".parse().unwrap();
    assert_eq!(limit.to_string(), "1000/day@America/Argentina/Salta");
}

#[test]
fn invalid_periods_are_explained() {
    for (text, expected) in [
        ("day@Europe/Berln", "did you mean `Europe/Berlin`?"),
        ("day@new york", "did you mean `America/New_York`?"),
        ("day@+02:00", "expected an IANA name"),
        ("day@", "unknown time zone"),
        ("day@UTC@UTC", "unknown time zone"),
        ("hour@Asia/Kolkata", "take a time zone"),
        ("7d@Europe/Berlin", "take a time zone"),
        ("week-from-2", "only `month`"),
        ("10s-from-2", "only `month`"),
        ("month-from-0", "from 1 to 31"),
        ("month-from-32", "from 1 to 31"),
        ("month-from-+3", "from 1 to 31"),
        ("month-from-", "from 1 to 31"),
        ("@UTC", "unknown period"),
    ] {
        let error = text.parse::<Period>().expect_err(text);
        assert!(error.0.contains(expected), "{text}: {error}");
    }
}

#[test]
fn every_zone_tiles_time_around_each_of_its_transitions() {
    let until: Timestamp = "2040-01-01T00:00Z".parse().unwrap();
    for zone in Zone::all() {
        let [day, year] = ["day", "year"].map(|unit| parse_period(&format!("{unit}@{}", zone.name())));
        let transitions = zone.rules().following(Timestamp::UNIX_EPOCH);
        for jump in transitions
            .map(|jump| jump.timestamp())
            .take_while(|jump| *jump < until)
        {
            let jump = jump.as_millisecond().unsigned_abs();
            for (period, instant) in [(day, jump - 1), (day, jump), (year, jump)] {
                assert_windows_contiguous(period, UnixMillis(instant));
            }
        }
    }
}

fn assert_windows_contiguous(period: Period, instant: UnixMillis) {
    let window = period.window_at(instant);
    assert!(window.contains(instant), "{period} {instant:?}");
    assert!(
        window.end.0 - window.start.0 <= WINDOW_MILLIS_MAX,
        "{period} {instant:?}"
    );
    assert_eq!(period.window_at(window.start), window, "{period}");
    let next = period.window_at(window.end);
    assert_eq!(next.start, window.end, "{period}");
    assert_eq!(period.window_before(next), window, "{period}");
}

#[test]
fn the_fingerprint_follows_the_offsets_of_a_zone() {
    let of = |text| parse_period(text).zone_fingerprint();
    assert_eq!(of("day@Europe/Berlin"), of("month@Europe/Paris"));
    assert_ne!(of("day@Europe/Berlin"), of("day@Africa/Lagos"));
    assert_ne!(of("day@Asia/Tokyo"), of("day@Africa/Lagos"));
    assert_eq!([of("week"), of("month")], [None, None]);
}

fn arbitrary_period() -> impl Strategy<Value = Period> {
    let units = prop_oneof![
        proptest::sample::select(vec![(Unit::Day, 1), (Unit::Week, 1), (Unit::Year, 1)]),
        (Just(Unit::Month), 1i8..=31),
    ];
    let zones = proptest::sample::select(Zone::all().collect::<Vec<_>>());
    (units, zones).prop_map(|((unit, first_day), zone)| {
        BillingPeriod {
            unit,
            start_day_of_month: first_day,
            zone,
        }
        .pack()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4096, rng_seed: RngSeed::Fixed(38), ..ProptestConfig::default() })]

    #[test]
    fn windows_tile_time_without_gap_or_overlap(
        period in arbitrary_period(),
        now in prop_oneof![0u64..40_000_000_000, 0u64..4_000_000_000_000, 0u64..253_000_000_000_000],
    ) {
        assert_windows_contiguous(period, UnixMillis(now));
    }

    #[test]
    fn a_period_round_trips_through_its_text(period in arbitrary_period()) {
        prop_assert_eq!(period.to_string().parse(), Ok(period));
    }

    #[test]
    fn every_instant_has_a_window(
        period in arbitrary_period(),
        now in prop_oneof![0..u64::MAX, 253_399_000_000_000u64..253_403_000_000_000],
    ) {
        prop_assert!(period.window_at(UnixMillis(now)).contains(UnixMillis(now)));
    }
}
