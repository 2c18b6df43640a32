//! Lists and changes the limits of whole rules, and formats the results of changes, dry runs and resets.

use std::time::Duration;

use http::Method;
use weir_admin::views::{
    Accuracy, DryRunView, ResetView, ResetWindowView, RuleSource, RuleView, WindowsRequest,
};
use weir_client::admin::AdminClient;
use weir_core::text::sanitize;
use weir_core::{LimitKind, MicroDollars, SyncMode, WindowLimit};

use crate::args::LimitsArgs;
use crate::commands::limits::format::{
    format_amount, format_notes, lower_bound, print_text_or_json, rule_path, whole_seconds,
};
use crate::commands::limits::units::RuleUnits;
use crate::commands::status::split_warning;
use crate::output::print_err;
use crate::terminal::{table_text, table_with_header};

/// The time that a change may take to reach every live node: fifty gossip rounds at the default interval.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval for polling which nodes have acknowledged a change.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Changes a rule, and waits until all live nodes have acknowledged the change.
pub(super) async fn change(
    node: &mut AdminClient,
    args: &LimitsArgs,
    units: &RuleUnits,
    method: Method,
    rule: &str,
    body: Option<WindowsRequest>,
) -> anyhow::Result<()> {
    let path = rule_path(rule);
    let mut view: RuleView = node.call(method, &path, body).await?;
    let polling = async {
        while !view.unaware.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
            view = node.call(Method::GET, &path, None::<()>).await?;
        }
        anyhow::Ok(())
    };
    if let Ok(outcome) = tokio::time::timeout(PROPAGATION_TIMEOUT, polling).await {
        outcome?;
        if let Some(warning) = split_warning(node).await {
            print_err(warning);
        }
        return print_text_or_json(args, &view, || format_change(&view, units));
    }
    anyhow::bail!(
        "{}: the change is stored and still propagating, but these nodes did not acknowledge it within \
         {PROPAGATION_TIMEOUT:?}: {}",
        format_change(&view, units).trim_end(),
        view.unaware.join(", ")
    )
}

pub(super) fn format_change(view: &RuleView, units: &RuleUnits) -> String {
    let name = &view.name;
    if view.windows.is_empty() {
        return format!("{name}: runtime change removed; this node's configuration has no such rule\n");
    }
    let windows = units.format_limits(&view.name, &view.windows);
    let origin = match (view.source, &view.until) {
        (RuleSource::Configuration, _) => " as configured".to_owned(),
        (RuleSource::Live, Some(until)) => match &view.change {
            Some(change) => format!(
                " until {until} (then {} as configured)",
                units.format_limits(&view.name, &change.configured)
            ),
            None => format!(" until {until}"),
        },
        (RuleSource::Live, None) => String::new(),
    };
    match &view.from {
        None if view.mode == SyncMode::Bounded && !view.unaware.is_empty() => format!(
            "{name}: {windows}{origin}, active once all live nodes acknowledge it; until then, new windows \
             use the lower limit\n"
        ),
        None => format!("{}: {windows}{origin}, active\n", view.name),
        Some(from) => format!("{name}: {windows}{origin}, active for windows that start after {from}\n"),
    }
}

/// Returns a note if `--keep` adds a window that was probably meant as the new rate of the rule's bucket.
pub(super) fn format_kept_bucket(rule: &RuleView, requested: &[String], units: &RuleUnits) -> Option<String> {
    let name = &rule.name;
    let parse = |text: &String| {
        MicroDollars::to_hits(text, units.counts_money(name))
            .ok()?
            .parse()
            .ok()
    };
    let requested: Vec<WindowLimit> = requested.iter().filter_map(parse).collect();
    let current: Vec<WindowLimit> = rule.windows.iter().filter_map(|it| it.parse().ok()).collect();
    let bucket = current
        .iter()
        .find(|it| matches!(it.kind(), LimitKind::Bucket { .. }))?;
    let window = requested
        .iter()
        .find(|it| it.is_window() && it.period == bucket.period)?;
    if requested.iter().any(|it| it.replaces(*bucket)) || current.iter().any(|it| it.replaces(*window)) {
        return None;
    }
    let [window, bucket] = [window, bucket].map(|it| units.format_limits(name, &[it.to_string()]));
    Some(format!(
        "note: {window} is an additional window, and {bucket} still applies; to change the rate instead, \
         run `weir limits unset {name}` and set '{window} burst N'"
    ))
}

pub(super) fn format_reset(view: &ResetView, units: &RuleUnits) -> String {
    let left = |it: &ResetWindowView| format_amount(units, &view.rule, (it.remaining, it.limit), &it.period);
    let left: Vec<_> = view.windows.iter().map(left).collect();
    if left.is_empty() {
        return format!("{}: reset\n", view.rule);
    }
    format!("{}: reset; {} remaining\n", view.rule, left.join(", "))
}

pub(super) fn format_rules(rules: &[RuleView], units: &RuleUnits) -> String {
    if rules.is_empty() {
        return "no rate limit rules are configured\n".to_owned();
    }
    let mut table = table_with_header(["RULE", "BY", "LIMITS", "MODE", "SOURCE"]);
    for rule in rules {
        let by = match &rule.scope {
            Some(scope) => format!("{}, {scope}", rule.by),
            None => rule.by.clone(),
        };
        let windows = units.format_limits(&rule.name, &rule.windows);
        let source = format_source(rule, units);
        let cells = [&rule.name, &by, &windows, &rule.mode.to_string(), &source];
        table.add_row(cells.map(|cell| sanitize(cell)));
    }
    table_text(&table)
}

fn format_source(rule: &RuleView, units: &RuleUnits) -> String {
    let mut parts = Vec::from_iter(rule.shadow.then(|| "shadow".to_owned()));
    parts.push(match &rule.change {
        None => "configuration".to_owned(),
        Some(change) => format!(
            "changed on {} at {}; configured: {}",
            change.by_node,
            rule.since.as_deref().unwrap_or("?"),
            units.format_limits(&rule.name, &change.configured)
        ),
    });
    parts.extend(rule.until.iter().map(|until| format!("until {until}")));
    if let Some(from) = &rule.from {
        parts.push(format!("for windows that start after {from}"));
    }
    if !rule.unaware.is_empty() {
        parts.push(format!("not yet acknowledged by {}", rule.unaware.join(", ")));
    }
    parts.join("; ")
}

pub(super) fn format_preview(preview: &DryRunView, units: &RuleUnits) -> String {
    let in_unit = |limit: String| units.format_limits(&preview.rule, &[limit]);
    let mut out = format!(
        "{}: dry run, the limit is still {}. Effect of the change:\n",
        sanitize(&preview.rule),
        units.format_limits(&preview.rule, &preview.windows)
    );
    let mut table = table_with_header(["LIMIT", "CLIENTS", "DENIED BEFORE", "DENIED AFTER", "BASED ON"]);
    let current = preview.windows.iter().filter_map(|text| text.parse().ok());
    let current: Vec<WindowLimit> = current.collect();
    let mut dropped = current.clone();
    for changed in &preview.changed {
        let window = &changed.counts;
        let counts = [
            lower_bound(window.clients, changed.has_all_clients || changed.since.is_none()),
            changed.baseline.as_ref().map_or_else(
                || "unknown".to_owned(),
                |it| format_denied(it.would_be_denied, it.accuracy),
            ),
            format_denied(window.would_be_denied, changed.accuracy),
            match &changed.since {
                Some(since) => format!("peaks since {}", whole_seconds(since)),
                None => "current usage".to_owned(),
            },
        ];
        let limit = window.window.parse::<WindowLimit>().ok();
        dropped.retain(|current| limit.is_none_or(|limit| !current.replaces(limit)));
        let cells = match limit {
            Some(limit) if matches!(limit.kind(), LimitKind::Ban { .. }) => ["-"; 4],
            Some(limit) if current.iter().any(|current| keeps_usage(*current, limit)) => {
                counts.each_ref().map(String::as_str)
            }
            _ => ["not counted yet", "-", "unknown", "-"],
        };
        table.add_row([&*in_unit(window.window.clone())].into_iter().chain(cells));
    }
    out.push_str(&table_text(&table));
    for dropped in dropped {
        let dropped = in_unit(dropped.to_string());
        out += &format!("{dropped} would be removed; use --keep to retain it.\n");
    }
    out + &format_notes(&preview.notes)
}

fn format_denied(clients: u64, accuracy: Accuracy) -> String {
    match (clients, accuracy == Accuracy::Exact) {
        (0, false) => "unknown".to_owned(),
        (_, is_exact) => lower_bound(clients, is_exact),
    }
}

/// Returns whether the changed limit keeps the usage counted under the current one. A bucket with another period starts full.
fn keeps_usage(current: WindowLimit, changed: WindowLimit) -> bool {
    current.replaces(changed) && (current.period == changed.period || changed.kind() == LimitKind::Queue)
}

#[cfg(test)]
mod tests {
    use weir_admin::views::ChangeView;

    use super::*;

    fn sample_rule_view() -> RuleView {
        RuleView {
            name: "per-client".to_owned(),
            by: "ip".to_owned(),
            scope: Some("route api".to_owned()),
            mode: SyncMode::Gossip,
            windows: vec!["10/minute".to_owned(), "50/hour".to_owned()],
            source: RuleSource::Configuration,
            since: Some("2026-01-05T12:00:00Z".to_owned()),
            from: None,
            change: None,
            unaware: Vec::new(),
            shadow: false,
            until: None,
        }
    }

    fn lines_with_single_spaces(text: &str) -> Vec<String> {
        let lines = text
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.collect()
    }

    #[test]
    fn a_window_that_is_added_beside_a_bucket_gets_a_note() {
        let mut rule = sample_rule_view();
        rule.windows[0] = "1/second burst 5".to_owned();
        let note = |requested: &[&str]| {
            let requested: Vec<_> = requested.iter().map(ToString::to_string).collect();
            format_kept_bucket(&rule, &requested, &RuleUnits::default())
        };
        assert!(
            note(&["9/second"])
                .unwrap()
                .contains("1/second burst 5 still applies")
        );
        assert_eq!(note(&["900/day"]), None);
        assert_eq!(note(&["9/second burst 9", "12/second"]), None);
    }

    #[test]
    fn a_listing_says_where_limits_come_from_and_who_does_not_know_them() {
        let mut changed = sample_rule_view();
        changed.source = RuleSource::Live;
        changed.change = Some(ChangeView {
            version: 3,
            by_node: "a".to_owned(),
            configured: vec!["5/minute".to_owned()],
        });
        changed.from = Some("T".to_owned());
        changed.unaware = vec!["b".to_owned()];
        assert_eq!(
            lines_with_single_spaces(&format_rules(
                &[sample_rule_view(), changed],
                &RuleUnits::default()
            )),
            [
                "RULE BY LIMITS MODE SOURCE",
                "per-client ip, route api 10/minute, 50/hour gossip configuration",
                "per-client ip, route api 10/minute, 50/hour gossip changed on a at 2026-01-05T12:00:00Z; \
                 configured: 5/minute; for windows that start after T; not yet acknowledged by b",
            ]
        );
    }

    #[test]
    fn a_change_says_when_it_holds_and_a_reset_what_is_left() {
        let mut view = sample_rule_view();
        assert_eq!(
            format_change(&view, &RuleUnits::default()),
            "per-client: 10/minute, 50/hour as configured, active\n"
        );
        view.source = RuleSource::Live;
        view.from = Some("2026-01-05T12:00:05Z".to_owned());
        assert_eq!(
            format_change(&view, &RuleUnits::default()),
            "per-client: 10/minute, 50/hour, active for windows that start after 2026-01-05T12:00:05Z\n"
        );
        (view.from, view.mode, view.unaware) = (None, SyncMode::Bounded, vec!["b".to_owned()]);
        assert_eq!(
            format_change(&view, &RuleUnits::default()),
            "per-client: 10/minute, 50/hour, active once all live nodes acknowledge it; until then, new windows \
             use the lower limit\n"
        );
        let window = ResetWindowView {
            period: "minute".to_owned(),
            window_end: String::new(),
            limit: 10,
            remaining: 10,
        };
        let reset = ResetView {
            rule: "r".to_owned(),
            key: String::new(),
            is_counted: true,
            windows: vec![window],
        };
        assert_eq!(
            format_reset(&reset, &RuleUnits::default()),
            "r: reset; 10 of 10/minute remaining\n"
        );
    }

    #[test]
    fn the_name_of_a_rule_is_encoded_in_its_path() {
        assert_eq!(rule_path("a b/c%+"), "/v1/limits/a%20b%2Fc%25%2B");
    }
}
