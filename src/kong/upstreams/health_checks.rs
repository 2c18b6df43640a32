//! Translates active health checks into `health`, and passive ones into `ejection`.

use std::collections::BTreeSet;
use std::time::Duration;

use weir_config::document::{Item, Secret};
use weir_config::shown;

use super::options::format_millis;
use crate::input::{Encoding, Diagnostics, Record};

/// Statuses that make a server unhealthy unless the file has others: those of checks, and those of requests.
const ACTIVE_FAILURES: [u16; 8] = [404, 429, 500, 501, 502, 503, 504, 505];
const PASSIVE_FAILURES: [u16; 3] = [429, 500, 503];
/// Statuses that a response may have.
const STATUSES: std::ops::RangeInclusive<u16> = 200..=599;

/// What counts against a server, any of which can be turned off by a 0.
const THRESHOLD_KEYS: [&str; 3] = ["http_failures", "tcp_failures", "timeouts"];

/// Puts what the upstream `record` says of health into `item`.
pub(crate) fn put_health(record: &Record<'_>, item: &mut Item, notes: &Diagnostics) {
    let checks = record.record("healthchecks");
    checks.ignore(&["threshold"]);
    put_ejection(&checks.record("passive"), item);
    let active = checks.record("active");
    let (healthy, unhealthy) = (active.record("healthy"), active.record("unhealthy"));
    healthy.ignore(&["http_statuses"]);
    active.ignore(&["concurrency", "https_verify_certificate", "https_sni", "headers"]);
    let interval = |section: &Record<'_>| {
        section.parse::<f64>("interval", "number of seconds")
            .filter(|interval| *interval > 0.0)
    };
    let intervals = [interval(&healthy), interval(&unhealthy)];
    let shortest = intervals.into_iter().flatten().min_by(f64::total_cmp);
    let target = active.text("http_path").unwrap_or("/");
    let (path, query) = target.split_at(target.find('?').map_or(target.len(), |mark| mark + 1));
    notes.substitutions.conceal(query);
    let timeout = active.parse::<f64>("timeout", "number of seconds");
    let kind = active.text("type").unwrap_or("http");
    let successes = threshold(&healthy, &["successes"]).unwrap_or(2);
    let failures = threshold(&unhealthy, &THRESHOLD_KEYS);
    let checks_statuses = threshold(&unhealthy, &["http_failures"]).is_some() && kind != "tcp";
    let failed = statuses(&unhealthy, &ACTIVE_FAILURES);
    [&healthy, &unhealthy, &active, &checks]
        .iter()
        .for_each(|record| record.reject_unknown());
    // Without failures that count, a check takes no server out.
    let Some((interval, failures)) = shortest.zip(failures) else {
        return;
    };
    if kind == "tcp" {
        let instead = format!(
            "Weir requests `{}` from each server and accepts any response",
            shown(path)
        );
        active.warn("type", "TCP health checks are not supported", instead);
    }
    let mut health = Item::section(&active.location.origin);
    let target = Secret::literal(path).concat(notes.substitutions.secret(query, Encoding::Plain));
    health.put("path", Item::secret(&active.location.origin, target));
    health.set("interval", format_seconds(interval));
    health.set(
        "timeout",
        format_seconds(timeout.filter(|timeout| !timeout.is_nan()).unwrap_or(1.0)),
    );
    health.set("healthy_after", successes.clamp(1, 100));
    health.set("unhealthy_after", failures.clamp(1, 100));
    let failed = if checks_statuses {
        failed
    } else {
        BTreeSet::new()
    };
    health.put("statuses", Item::texts(&active.location.origin, healthy_ranges(&failed)));
    item.put("health", health);
}

/// Kong takes a server out only if its passive checks are set; then until an active one passes.
fn put_ejection(passive: &Record<'_>, item: &mut Item) {
    let (healthy, unhealthy) = (passive.record("healthy"), passive.record("unhealthy"));
    healthy.ignore(&["http_statuses", "successes"]);
    let failures = threshold(&unhealthy, &THRESHOLD_KEYS).unwrap_or(0);
    let statuses = statuses(&unhealthy, &PASSIVE_FAILURES);
    passive.ignore(&["type"]);
    [&healthy, &unhealthy, passive]
        .iter()
        .for_each(|record| record.reject_unknown());
    let mut ejection = Item::section(&passive.location.origin);
    ejection.set("failures", failures);
    // Other statuses are the client's fault, and no reason for Weir to leave a server out.
    let statuses: Vec<_> = statuses
        .into_iter()
        .filter(|status| *status == 429 || *status >= 500)
        .collect();
    if failures > 0 && !statuses.is_empty() {
        ejection.put("statuses", Item::texts(&passive.location.origin, statuses));
    }
    item.put("ejection", ejection);
}

/// The statuses that `unhealthy` counts, or `otherwise`.
fn statuses(unhealthy: &Record<'_>, default: &[u16]) -> BTreeSet<u16> {
    if !unhealthy.has("http_statuses") {
        unhealthy.ignore(&["http_statuses"]);
        return default.iter().copied().collect();
    }
    let texts = unhealthy.texts("http_statuses").into_iter();
    texts.filter_map(|text| text.parse().ok()).collect()
}

/// All statuses but `failed`, as ranges: what Kong does not count against a server says nothing against it.
fn healthy_ranges(failed: &BTreeSet<u16>) -> Vec<String> {
    let mut ranges = Vec::new();
    let mut first = *STATUSES.start();
    let ends = failed.iter().copied().filter(|status| STATUSES.contains(status));
    for end in ends.chain([STATUSES.end() + 1]) {
        match end - first {
            0 => {}
            1 => ranges.push(first.to_string()),
            _ => ranges.push(format!("{first}-{}", end - 1)),
        }
        first = end + 1;
    }
    ranges
}

/// The smallest of the numbers under `keys` that is not 0, which turns one off.
fn threshold(record: &Record<'_>, keys: &[&'static str]) -> Option<u64> {
    let numbers = keys.iter().filter_map(|key| record.parse::<u64>(key, "integer"));
    numbers.filter(|number| *number > 0).min()
}

fn format_seconds(seconds: f64) -> String {
    let millis = Duration::from_secs_f64(seconds.clamp(0.01, 300.0)).as_millis();
    format_millis(u64::try_from(millis).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_passes_unless_its_status_counts_against_the_server() {
        let of = |failed: &[u16]| healthy_ranges(&failed.iter().copied().collect());
        assert_eq!(of(&ACTIVE_FAILURES), ["200-403", "405-428", "430-499", "506-599"]);
        assert_eq!(of(&[200, 202, 599, 999]), ["201", "203-598"]);
        assert_eq!(of(&[]), ["200-599"]);
    }
}
