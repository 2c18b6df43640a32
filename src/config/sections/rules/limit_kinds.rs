//! The limits of a rule besides windows: `rate` and `burst`, `concurrent`, `queue` and `ban`.

use std::time::Duration;

use serde_json::{Value, json};
use weir_rules::{Limit, LimitKind, RuleError, WindowLimit};

use super::settings as keys;
use super::token_costs::allow_dollar_amounts;
use crate::diagnostics::error::{ErrorCollector, Location};
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::syntax::parse_window_limit;
use crate::text::format::{format_period, text};
use crate::text::scalars::{duration, integer_parser};

/// The keys that this module reads and writes.
pub(crate) const SETTING_KEYS: [&str; 5] = ["rate", "burst", "concurrent", "queue", "ban"];

const BAN_DURATION_RANGE: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(31 * 86_400);

/// Reads the token bucket, concurrency limit, queue and ban in `section`.
pub(crate) fn read(
    section: &mut Section<'_>,
    counts_money: bool,
    report: &ErrorCollector,
) -> Vec<Spanned<WindowLimit>> {
    let limits = [
        read_token_bucket(section, counts_money, report),
        read_concurrency_limit(section),
        read_queue(section, report),
        read_ban(section, report),
    ];
    limits.into_iter().flatten().collect()
}

fn read_token_bucket(
    section: &mut Section<'_>,
    counts_money: bool,
    report: &ErrorCollector,
) -> Option<Spanned<WindowLimit>> {
    let rate = section.value("rate", allow_dollar_amounts(counts_money, parse_window_limit));
    let parse_burst = integer_parser(1..=keys::BURST_MAX);
    let burst = section.value("burst", allow_dollar_amounts(counts_money, &parse_burst));
    if section.has("burst") && !section.has("rate") {
        // A window beside the rate would still cap the burst.
        let remedy = match section.has("windows") {
            true => {
                "replace `windows` with `rate` (or `--limit` with `--rate`) but keep any longer quota, or remove this key"
            }
            false => "set `rate`, such as `10/second`, or remove this key",
        };
        section.reject("burst", "requires `rate`", remedy);
    }
    let rate = rate.filter(|_| burst.is_some() || !section.has("burst"))?;
    let (size, at) = burst.map_or((rate.value.limit.hits(), rate.at.clone()), |burst| {
        (burst.value, burst.at)
    });
    let value = ok_or_report(rate.value.with_burst(size), &at, report)?;
    Some(Spanned { value, at: rate.at })
}

fn read_concurrency_limit(section: &mut Section<'_>) -> Option<Spanned<WindowLimit>> {
    let Spanned { value, at } =
        section.value("concurrent", integer_parser(1..=keys::CONCURRENCY_LIMIT_MAX))?;
    let value = WindowLimit::concurrent(Limit::try_new(value)?);
    Some(Spanned { value, at })
}

fn read_queue(parent: &mut Section<'_>, report: &ErrorCollector) -> Option<Spanned<WindowLimit>> {
    let (is_set, mut section) = (parent.has("queue"), parent.section("queue"));
    if is_set {
        section.require("wait", "set the longest wait, such as `1s`");
    }
    let wait = section.read_optional_spanned(&keys::QUEUE_WAIT_MAX);
    let requests_max = section.read(&keys::QUEUE_REQUESTS_MAX);
    section.finish();
    let wait = wait?;
    let value = ok_or_report(WindowLimit::queue(requests_max, wait.value), &wait.at, report)?;
    let at = parent.locate("queue");
    Some(Spanned { value, at })
}

fn read_ban(parent: &mut Section<'_>, report: &ErrorCollector) -> Option<Spanned<WindowLimit>> {
    let (is_set, mut section) = (parent.has("ban"), parent.section("ban"));
    if is_set {
        section.require("after", "set the number of denials, such as `20/minute`");
        section.require("for", "set the length of a ban, such as `10m`");
    }
    let after = section.value("after", parse_window_limit);
    let length = section.value("for", duration(BAN_DURATION_RANGE));
    section.finish();
    let (after, length) = after.zip(length)?;
    let value = ok_or_report(after.value.with_ban(length.value), &length.at, report)?;
    let at = parent.locate("ban");
    Some(Spanned { value, at })
}

fn ok_or_report(
    limit: Result<WindowLimit, RuleError>,
    at: &Location,
    report: &ErrorCollector,
) -> Option<WindowLimit> {
    limit
        .map_err(|RuleError(problem)| report.error(at, problem, ""))
        .ok()
}

/// Returns whether `limit` decides admission. Queues and bans do not: they only handle denied requests.
pub(crate) fn is_quota(limit: WindowLimit) -> bool {
    !matches!(limit.kind(), LimitKind::Queue | LimitKind::Ban { .. })
}

/// Adds the queue and the ban in `inherited` to `limits`, unless `limits` already has one of that kind.
pub(crate) fn inherit_queue_and_ban(limits: &mut Vec<WindowLimit>, inherited: &[WindowLimit]) {
    for other in inherited.iter().filter(|other| !is_quota(**other)) {
        if !limits.iter().any(|limit| limit.replaces(*other)) {
            limits.push(*other);
        }
    }
}

/// Adds `limits` to the rule or tier in `json`, in the format of the file.
pub(crate) fn add_limits_json(limits: &[WindowLimit], json: &mut Value) {
    let mut windows = Vec::new();
    for limit in limits {
        let hits = limit.limit.hits();
        let per_period = format!("{hits}/{}", format_period(limit.period));
        match limit.kind() {
            LimitKind::Bucket { burst } => (json["rate"], json["burst"]) = (per_period.into(), burst.into()),
            LimitKind::Concurrency => json["concurrent"] = hits.into(),
            LimitKind::Queue => {
                json["queue"] = json!({ "wait": text(limit.period.nominal()), "requests_max": hits });
            }
            LimitKind::Ban { duration } => {
                json["ban"] = json!({ "after": per_period, "for": format!("{}s", duration.as_secs()) });
            }
            _ => windows.push(per_period),
        }
    }
    if !windows.is_empty() {
        json["windows"] = windows.into();
    }
}
