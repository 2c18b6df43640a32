//! Formats the output of `weir limits show`: one client's usage, and the outcome of its next request.

use std::time::Duration;

use weir_admin::status::lasting;
use weir_admin::views::{ClientReport, ClientWindowView, LimitView};
use weir_core::text::plain;

use crate::commands::limits::client_overrides;
use crate::commands::limits::format::{reset_of, used};
use crate::commands::limits::units::Units;
use crate::terminal::{table, text};

/// Describes what the next request of a client would meet.
fn verdict(view: &ClientReport) -> String {
    let name = plain(&view.client);
    if let Some(list) = &view.rejected_by {
        return format!(
            "{name} is rejected with 403 by the deny list of \"{}\".",
            plain(list)
        );
    }
    let is = |window: &ClientWindowView, period: &str| window.counted.period.as_deref() == Some(period);
    let stops = view
        .windows
        .iter()
        .filter(|window| !window.admits && !window.shadow);
    let Some(stop) = stops.max_by_key(|window| (is(window, "ban"), window.reset_seconds)) else {
        return format!("The next request from {name} will be admitted.");
    };
    let rule = plain(stop.counted.rule.as_deref().unwrap_or("?"));
    let key = other_key(view, &stop.counted).map_or_else(String::new, |key| format!(" (key: {key})"));
    let time = lasting(Duration::from_secs(stop.reset_seconds));
    if is(stop, "ban") {
        return format!("{name} is banned by rule \"{rule}\"{key} for another {time}.");
    }
    let has_queue = view
        .windows
        .iter()
        .any(|window| is(window, "queue") && window.counted.rule == stop.counted.rule);
    let queue = if has_queue {
        " Its requests may wait in the rule's queue."
    } else {
        ""
    };
    if is(stop, "concurrent") {
        format!("{name} is using all concurrency slots of rule \"{rule}\"{key}.{queue}")
    } else {
        format!("{name} is rate limited by rule \"{rule}\"{key} for another {time}.{queue}")
    }
}

/// Returns the name of the key of `limit`, if it has several parts or is shared with other clients.
fn other_key(view: &ClientReport, limit: &LimitView) -> Option<String> {
    let by = limit.by.as_deref()?;
    let is_other = by.contains('+')
        || [
            "all",
            "route",
            "upstream",
            "path",
            "method",
            "credential",
            "model",
        ]
        .contains(&by);
    let name = limit.name.as_ref().unwrap_or(&limit.key);
    (is_other && *name != view.client).then(|| plain(name).into_owned())
}

pub(super) fn of_client(view: &ClientReport, units: &Units) -> String {
    let name = plain(&view.client);
    if view.windows.is_empty() && view.rejected_by.is_some() {
        return format!("{}\n", verdict(view));
    }
    if view.windows.is_empty() {
        return format!(
            "{name}: no active counters for this client. Run `weir limits top` to see the client names \
             that rules use\n"
        );
    }
    let overrides = view.overrides.iter().map(|it| {
        format!(
            "Rule \"{}\" has a runtime limit for it: {}{}.",
            it.rule,
            units.limits(&it.rule, &it.windows),
            client_overrides::until(it)
        )
    });
    let lines = [verdict(view)].into_iter().chain(overrides);
    let lines = lines.chain(view.notes.iter().cloned());
    let mut out: String = lines.map(|line| plain(&line).into_owned() + "\n").collect();
    out.push('\n');
    let mut table = table(["RULE", "USED", "REMAINING", "RESETS IN", "MODE", "ADMITTED BY"]);
    for window in &view.windows {
        let counted = &window.counted;
        let [rule, period] = [&counted.rule, &counted.period].map(|text| text.as_deref().unwrap_or_default());
        let number = |number| units.number(rule, period, number);
        let nodes = counted.replicas.iter().filter(|(_, said)| said.admitted > 0);
        let nodes: Vec<_> = nodes
            .map(|(replica, said)| {
                let node = replica.split('/').next().unwrap_or(replica);
                format!("{node}: {}", number(said.admitted))
            })
            .collect();
        let mode = match window.shadow {
            true => format!("{}, shadow", window.mode),
            false => window.mode.to_string(),
        };
        table.add_row(
            [
                counted.rule.clone().unwrap_or_default()
                    + &other_key(view, counted).map_or_else(String::new, |key| format!(" ({key})")),
                used(counted, units),
                counted.remaining.map_or(String::new(), number),
                reset_of(counted, lasting(Duration::from_secs(window.reset_seconds))),
                mode,
                nodes.join(", "),
            ]
            .map(|cell| plain(&cell).into_owned()),
        );
    }
    out.push_str(&text(&table));
    out
}
