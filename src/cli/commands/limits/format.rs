//! The output, amounts and request paths that the subcommands of `weir limits` share.

use std::fmt::Display;

use comfy_table::Table;
use serde::Serialize;
use weir_admin::views::{LimitView, WithWarnings};
use weir_core::text::sanitize;

use crate::args::LimitsArgs;
use crate::commands::limits::units::RuleUnits;
use crate::output::{print, print_json, print_warnings};
use crate::terminal::table_text;

pub(super) fn print_text_or_json(
    args: &LimitsArgs,
    response: &impl Serialize,
    text: impl FnOnce() -> String,
) -> anyhow::Result<()> {
    if args.json {
        print_json(serde_json::to_string_pretty(response)?)
    } else {
        print(text())
    }
}

/// Prints the result of a change with [`print_text_or_json`]. If the command changed nothing, `outcome` holds the rule and the
/// reason, which are returned as an error.
pub(super) fn print_change_outcome(
    args: &LimitsArgs,
    response: &WithWarnings<impl Serialize>,
    outcome: Result<String, (&str, &str)>,
) -> anyhow::Result<()> {
    print_text_or_json(args, response, || outcome.clone().unwrap_or_default())?;
    print_warnings(&response.warnings);
    outcome.map_err(|(rule, reason)| anyhow::anyhow!("{rule}: {reason}"))?;
    Ok(())
}

/// Returns the admin API path of a rule, with its name percent-encoded.
pub(super) fn rule_path(rule: &str) -> String {
    let encoded: String = form_urlencoded::byte_serialize(rule.as_bytes()).collect();
    // Form encoding writes a space as `+`, which is not decoded in a path.
    format!("/v1/limits/{}", encoded.replace('+', "%20"))
}

/// Formats the usage of a limit, such as `4 of 5/minute`.
pub(super) fn format_usage(limit: &LimitView, units: &RuleUnits) -> String {
    let period = limit.period.as_deref().unwrap_or("?");
    let rule = limit.rule.as_deref().unwrap_or_default();
    match limit.limit {
        Some(max) => format_amount(units, rule, (limit.total, max), period),
        None => format!("{} per {period}", limit.total),
    }
}

/// Formats `count` out of `limit` in the unit of `rule`. `period` is the value of [`LimitView::period`].
pub(super) fn format_amount(
    units: &RuleUnits,
    rule: &str,
    (count, limit): (u64, u64),
    period: &str,
) -> String {
    let [count, limit] = [count, limit].map(|number| units.format_number(rule, period, number));
    match period {
        "rate" if units.counts_money(rule) => format!("{count} of {limit} burst"),
        "rate" => format!("{count} of {limit} tokens"),
        "concurrent" => format!("{count} of {limit} slots"),
        "queue" => format!("{count} of {limit} queued"),
        "ban" => "banned".to_owned(),
        period => format!("{count} of {limit}/{period}"),
    }
}

/// Returns the table cell for the reset time: `reset`, or a dash for concurrency limits and queues, which have no reset time.
pub(super) fn reset_time_cell(limit: &LimitView, reset: String) -> String {
    match limit.period.as_deref() {
        Some("concurrent" | "queue") => "-".to_owned(),
        _ => reset,
    }
}

/// Returns the text of `table`, with a note if it has only `shown` of `total` rows.
pub(super) fn truncated_table(table: &Table, shown: usize, total: u64, noun: &str) -> String {
    let text = table_text(table);
    match (shown as u64) < total {
        true => format!("{text}\nShowing {shown} of {total} {noun}; see --count.\n"),
        false => text,
    }
}

/// Formats a `number` that is either exact or a lower bound.
pub(super) fn lower_bound(number: impl Display, is_exact: bool) -> String {
    format!("{}{number}", if is_exact { "" } else { "at least " })
}

/// Removes the fraction of a second from a UTC time in RFC 3339.
pub(super) fn whole_seconds(time: &str) -> String {
    format!("{}Z", sanitize(time.split(['.', 'Z']).next().unwrap_or(time)))
}

/// Returns one line for each of `notes`.
pub(super) fn format_notes(notes: &[String]) -> String {
    notes
        .iter()
        .map(|note| sanitize(note).into_owned() + "\n")
        .collect()
}
