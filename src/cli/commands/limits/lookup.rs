//! Formats the output of `weir limits show`: one client's usage, and the outcome of its next request.

use std::time::Duration;

use weir_admin::status::format_duration;
use weir_admin::views::{ClientReport, ClientWindowView, LimitView};
use weir_core::text::sanitize;

use crate::commands::limits::client_overrides;
use crate::commands::limits::format::{format_usage, reset_time_cell};
use crate::commands::limits::units::RuleUnits;
use crate::terminal::{table_text, table_with_header};

/// Describes whether the client's next request would be admitted, and if not, why.
fn describe_next_request_outcome(view: &ClientReport) -> String {
    let name = sanitize(&view.client);
    if let Some(list) = &view.rejected_by {
        let list = sanitize(list);
        return format!("{name} is rejected with 403 by the deny list of \"{list}\".");
    }
    let is = |window: &ClientWindowView, period: &str| window.counted.period.as_deref() == Some(period);
    let is_shared = |window: &ClientWindowView| view.shared_keys.contains(&window.counted.key);
    let blockers = view.windows.iter().filter(|it| !it.admits && !it.shadow);
    let Some(blocker) =
        blockers.max_by_key(|window| (!is_shared(window), is(window, "ban"), window.reset_seconds))
    else {
        return match view.is_partial {
            true => format!("No limit below is known to deny the next request from {name}."),
            false => format!("The next request from {name} will be admitted."),
        };
    };
    let rule = sanitize(blocker.counted.rule.as_deref().unwrap_or("?"));
    let key = key_label(view, &blocker.counted).map_or_else(String::new, |key| format!(" (key: {key})"));
    let time = format_duration(Duration::from_secs(blocker.reset_seconds));
    if is_shared(blocker) {
        return format!("Rule \"{rule}\" denies some requests of all clients{key}.");
    }
    if is(blocker, "ban") {
        return format!("{name} is banned by rule \"{rule}\"{key} for another {time}.");
    }
    let mut windows = view.windows.iter();
    let has_queue = windows.any(|window| is(window, "queue") && window.counted.rule == blocker.counted.rule);
    let queue = if has_queue {
        " Its requests may wait in the rule's queue."
    } else {
        ""
    };
    if is(blocker, "concurrent") {
        format!("{name} is using all concurrency slots of rule \"{rule}\"{key}.{queue}")
    } else {
        format!("{name} is rate limited by rule \"{rule}\"{key} for another {time}.{queue}")
    }
}

/// Returns a label for the counter key of `limit`, if the key has several parts or is shared with other clients.
fn key_label(view: &ClientReport, limit: &LimitView) -> Option<String> {
    let by = limit.by.as_deref()?;
    let is_other = by.contains('+')
        || matches!(
            by,
            "all" | "route" | "upstream" | "path" | "method" | "credential" | "model"
        );
    let name = limit.name.as_ref().unwrap_or(&limit.key);
    (is_other && *name != view.client).then(|| sanitize(name).into_owned())
}

pub(super) fn format_client(view: &ClientReport, units: &RuleUnits) -> String {
    let name = sanitize(&view.client);
    if view.windows.is_empty() && view.rejected_by.is_some() {
        return format!("{}\n", describe_next_request_outcome(view));
    }
    if view.windows.is_empty() {
        let notes: String = view
            .notes
            .iter()
            .map(|it| sanitize(it).into_owned() + "\n")
            .collect();
        return format!(
            "{name}: no active counters for this client. Run `weir limits top` to see the client names \
             that rules use\n{notes}"
        );
    }
    let overrides = view.overrides.iter().map(|it| {
        let limits = units.format_limits(&it.rule, &it.windows);
        let (rule, expiry) = (&it.rule, client_overrides::expiry_suffix(it));
        format!("Rule \"{rule}\" has a client limit for it: {limits}{expiry}.")
    });
    let lines = [describe_next_request_outcome(view)].into_iter().chain(overrides);
    let lines = lines.chain(view.notes.iter().cloned());
    let mut out: String = lines.map(|line| sanitize(&line).into_owned() + "\n").collect();
    out.push('\n');
    let mut table = table_with_header(["RULE", "USED", "REMAINING", "RESETS IN", "MODE", "ADMITTED BY"]);
    for window in &view.windows {
        let counted = &window.counted;
        let [rule, period] = [&counted.rule, &counted.period].map(|text| text.as_deref().unwrap_or_default());
        let number = |number| units.format_number(rule, period, number);
        let nodes = counted.replicas.iter().filter(|(_, counts)| counts.admitted > 0);
        let nodes = nodes.map(|(replica, counts)| {
            let node = replica.split('/').next().unwrap_or(replica);
            format!("{node}: {}", number(counts.admitted))
        });
        let mode = match window.shadow {
            true => format!("{}, shadow", window.mode),
            false => window.mode.to_string(),
        };
        let key = key_label(view, counted).map_or_else(String::new, |key| format!(" ({key})"));
        let reset = format_duration(Duration::from_secs(window.reset_seconds));
        let cells = [
            counted.rule.clone().unwrap_or_default() + &key,
            format_usage(counted, units),
            counted.remaining.map_or(String::new(), number),
            reset_time_cell(counted, reset),
            mode,
            nodes.collect::<Vec<_>>().join(", "),
        ];
        table.add_row(cells.map(|cell| sanitize(&cell).into_owned()));
    }
    out.push_str(&table_text(&table));
    out
}
