//! Translates active health checks into `health`, and passive ones into `ejection`.

use std::collections::BTreeSet;
use std::time::Duration;

use weir_config::document::{InterpolatedString, Item};
use weir_config::sanitize_for_message;

use super::options::format_millis;
use crate::input::{Diagnostics, LiteralEncoding, Record};

/// Kong's default unhealthy statuses for active checks and, below, for passive checks.
const ACTIVE_FAILURE_STATUSES: [u16; 8] = [404, 429, 500, 501, 502, 503, 504, 505];
const PASSIVE_FAILURE_STATUSES: [u16; 3] = [429, 500, 503];
const PASSIVE_SUCCESS_STATUSES: &str =
    "200 201 202 203 204 205 206 207 208 226 300 301 302 303 304 305 306 307 308";
/// The range of final HTTP response statuses.
const NON_INFORMATIONAL_STATUSES: std::ops::RangeInclusive<u16> = 200..=599;

/// The keys of Kong's failure thresholds. A value of 0 disables a threshold.
const FAILURE_THRESHOLD_KEYS: [&str; 3] = ["http_failures", "tcp_failures", "timeouts"];

/// Converts the health checks of the Kong upstream `record`, and adds them to `item`. `scheme` is that of the service.
pub(crate) fn put_health_checks(record: &Record<'_>, scheme: &str, item: &mut Item, notes: &Diagnostics) {
    let checks = record.read_record("healthchecks");
    checks.warn_unless_default(
        "threshold",
        "0",
        "requests are forwarded however few servers are healthy",
    );
    put_ejection(&checks.read_record("passive"), item);
    let active = checks.read_record("active");
    let (healthy, unhealthy) = (active.read_record("healthy"), active.read_record("unhealthy"));
    // `concurrency` affects no request. The others are read below, if the checks are enabled.
    healthy.ignore_fields(&["http_statuses"]);
    active.ignore_fields(&["concurrency", "https_verify_certificate", "https_sni", "headers"]);
    let interval = |section: &Record<'_>| {
        let seconds = section.parse::<f64>("interval", "number of seconds");
        seconds.filter(|interval| *interval > 0.0)
    };
    let intervals = [interval(&healthy), interval(&unhealthy)];
    let shortest = intervals.into_iter().flatten().min_by(f64::total_cmp);
    let target = active.text("http_path").unwrap_or("/");
    let (path, query) = target.split_at(target.find('?').map_or(target.len(), |mark| mark + 1));
    notes.substitutions.mark_secret(query);
    let timeout = active.parse::<f64>("timeout", "number of seconds");
    let kind = active.text("type").unwrap_or("http");
    let successes = lowest_nonzero_threshold(&healthy, &["successes"]).unwrap_or(2);
    let failures = lowest_nonzero_threshold(&unhealthy, &FAILURE_THRESHOLD_KEYS);
    let checks_statuses = lowest_nonzero_threshold(&unhealthy, &["http_failures"]).is_some() && kind != "tcp";
    let failed = failure_statuses(&unhealthy, &ACTIVE_FAILURE_STATUSES);
    let records = [&healthy, &unhealthy, &active, &checks];
    records.into_iter().for_each(Record::reject_unknown_fields);
    // Without a failure threshold, a check never marks a server unhealthy.
    let Some((interval, failures)) = shortest.zip(failures) else {
        return;
    };
    report_unequal_thresholds(&unhealthy, kind, failures);
    if intervals[0] != intervals[1] {
        let instead = format!(
            "healthy and unhealthy servers are checked every {}",
            format_seconds(interval)
        );
        unhealthy.warn("interval", "a separate interval is not supported", instead);
    }
    if kind == "tcp" {
        let shown_path = sanitize_for_message(path);
        let instead = format!("Weir requests `{shown_path}` from each server and accepts any response");
        active.warn("type", "TCP health checks are not supported", instead);
    } else if kind != scheme {
        active.warn(
            "type",
            "a separate protocol for health checks is not supported",
            format!("checks use {scheme}, like requests"),
        );
    }
    healthy.warn_unless_default(
        "http_statuses",
        "200 302",
        "every status that is not a failure is healthy",
    );
    active.warn_unless_default(
        "headers",
        "",
        "they are not sent; for `Host`, set `upstreams[].health.host`",
    );
    if scheme == "https" {
        let instead = "checks use the TLS settings of requests";
        active.warn_unless_default("https_sni", "", instead);
        active.warn_unless_default("https_verify_certificate", "true", instead);
    }
    let mut health = Item::section(&active.location.origin);
    let target =
        InterpolatedString::literal(path).concat(notes.substitutions.secret(query, LiteralEncoding::Plain));
    health.put("path", Item::interpolated(&active.location.origin, target));
    health.set("interval", format_seconds(interval));
    let timeout = timeout.filter(|timeout| !timeout.is_nan()).unwrap_or(1.0);
    health.set("timeout", format_seconds(timeout));
    health.set("healthy_after", successes.clamp(1, 100));
    health.set("unhealthy_after", failures.clamp(1, 100));
    let failed = if checks_statuses { failed } else { BTreeSet::new() };
    let healthy_statuses = Item::texts(&active.location.origin, healthy_status_ranges(&failed));
    health.put("statuses", healthy_statuses);
    item.put("health", health);
}

/// Converts Kong's passive health checks to `ejection`. Kong ejects a server only if passive checks are configured. The server
/// then stays ejected until an active check passes.
fn put_ejection(passive: &Record<'_>, item: &mut Item) {
    let (healthy, unhealthy) = (passive.read_record("healthy"), passive.read_record("unhealthy"));
    healthy.ignore_fields(&["http_statuses", "successes"]);
    let failures = lowest_nonzero_threshold(&unhealthy, &FAILURE_THRESHOLD_KEYS).unwrap_or(0);
    let mut statuses = failure_statuses(&unhealthy, &PASSIVE_FAILURE_STATUSES);
    if lowest_nonzero_threshold(&unhealthy, &["http_failures"]).is_none() {
        statuses.clear();
    }
    let kind = passive.text("type").unwrap_or("http");
    if failures > 0 && kind == "tcp" {
        passive.warn(
            "type",
            "not supported",
            "the check is converted like one of type `http`",
        );
    }
    if failures > 0 {
        report_unequal_thresholds(&unhealthy, kind, failures);
    }
    if failures > 0 && healthy.scalars("successes").iter().any(|count| *count != "0") {
        healthy.warn(
            "successes",
            "not supported",
            "an ejected server returns after a delay",
        );
        healthy.warn_unless_default(
            "http_statuses",
            PASSIVE_SUCCESS_STATUSES,
            "every status that is not a failure is healthy",
        );
    }
    let records = [&healthy, &unhealthy, passive];
    records.into_iter().for_each(Record::reject_unknown_fields);
    let mut ejection = Item::section(&passive.location.origin);
    ejection.set("failures", failures);
    let (statuses, others): (Vec<_>, Vec<_>) = statuses
        .into_iter()
        .partition(|status| *status == 429 || *status >= 500);
    if !others.is_empty() {
        let instead = "only 429 and 5xx eject a server, because any client can cause the others";
        unhealthy.warn("http_statuses", "statuses below 500 are not supported", instead);
    }
    if failures > 0 {
        ejection.put("statuses", Item::texts(&passive.location.origin, statuses));
    }
    item.put("ejection", ejection);
}

/// Reports the kinds of failure that Kong counts to another threshold than `failures`, or not at all. Weir has one threshold.
fn report_unequal_thresholds(unhealthy: &Record<'_>, kind: &str, failures: u64) {
    let differs = |key: &&'static str| match (*key, lowest_nonzero_threshold(unhealthy, &[key])) {
        // Statuses can be left out of the count.
        ("http_failures", threshold) if threshold.is_none() || kind == "tcp" => false,
        (_, threshold) => threshold != Some(failures),
    };
    if let Some(key) = FAILURE_THRESHOLD_KEYS.into_iter().find(differs) {
        let instead =
            format!("connection errors, timeouts and statuses count together, up to {failures} in a row");
        unhealthy.warn(key, "separate thresholds are not supported", instead);
    }
}

/// Returns the `http_statuses` of `unhealthy`, or `default` if the key is absent.
fn failure_statuses(unhealthy: &Record<'_>, default: &[u16]) -> BTreeSet<u16> {
    if !unhealthy.has_field("http_statuses") {
        unhealthy.ignore_fields(&["http_statuses"]);
        return default.iter().copied().collect();
    }
    let texts = unhealthy.texts("http_statuses").into_iter();
    texts.filter_map(|text| text.parse().ok()).collect()
}

/// Returns all statuses except `failed`, as ranges. A status that Kong does not count as a failure is healthy.
fn healthy_status_ranges(failed: &BTreeSet<u16>) -> Vec<String> {
    let mut ranges = Vec::new();
    let mut first = *NON_INFORMATIONAL_STATUSES.start();
    let ends = failed.range(NON_INFORMATIONAL_STATUSES).copied();
    for end in ends.chain([NON_INFORMATIONAL_STATUSES.end() + 1]) {
        match end - first {
            0 => {}
            1 => ranges.push(first.to_string()),
            _ => ranges.push(format!("{first}-{}", end - 1)),
        }
        first = end + 1;
    }
    ranges
}

/// Returns the smallest threshold under `keys`, ignoring 0, which disables a threshold.
fn lowest_nonzero_threshold(record: &Record<'_>, keys: &[&'static str]) -> Option<u64> {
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
        let of = |failed: &[u16]| healthy_status_ranges(&failed.iter().copied().collect());
        assert_eq!(
            of(&ACTIVE_FAILURE_STATUSES),
            ["200-403", "405-428", "430-499", "506-599"]
        );
        assert_eq!(of(&[200, 202, 599, 999]), ["201", "203-598"]);
        assert_eq!(of(&[]), ["200-599"]);
    }
}
