//! `weir limits`: what is limited, by how much, who has used it up, and how to change that while the cluster runs.

mod bans;
mod client_overrides;
mod peers;
mod top;
mod units;

use std::fmt::Write as _;
use std::time::Duration;

use http::Method;
use serde::Serialize;

use crate::args::{ClientArgs, LimitsArgs, LimitsCommand};
use crate::output::{complain, print, print_json};
use crate::terminal;
use crate::terminal::{table, text};
use weir_admin::status::lasting;
use weir_admin::views::{
    ClientReport, ClientWindowView, LimitView, LimitsView, OverrideRequest, PreviewView, ResetRequest,
    ResetView, RuleSource, RuleView, WindowsRequest,
};
use weir_client::admin::AdminClient;
use weir_core::limit::{LimitKind, SyncMode, WindowLimit};
use weir_core::text::plain;

pub(crate) use units::Units;

/// How long a change may take to reach every live node: fifty rounds of gossip at its default pace.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between two looks at who knows.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Shows or changes limits through the node at `--admin`.
///
/// # Errors
/// The node refuses or does not answer, or some live node has not heard of a change after 5 seconds; the change
/// itself stands, and goes on spreading.
pub async fn run(args: &LimitsArgs) -> anyhow::Result<()> {
    let mut node = args.node.client()?;
    let units = &Units::of(&mut node).await?;
    match args.command.clone().unwrap_or(LimitsCommand::List) {
        LimitsCommand::List => {
            let limits: LimitsView = node.ask(Method::GET, "/v1/limits?limit=1", None::<()>).await?;
            show(args, &limits.rules, || listing(&limits.rules, units))
        }
        LimitsCommand::Top { count, watch } => {
            let look = async || Ok((top::look(&args.node, &mut node, count).await?, ()));
            terminal::show(watch, args.json, look).await
        }
        LimitsCommand::Bans { count } => bans::show_all(args, &mut node, count).await,
        LimitsCommand::Unban { rule, client, key } => {
            bans::lift(args, &mut node, &rule, ResetRequest { client, key }).await
        }
        LimitsCommand::Show { client } => {
            let name: String = form_urlencoded::byte_serialize(client.as_bytes()).collect();
            let found: Option<ClientReport> = node.ask_if_known(&format!("/v1/clients?name={name}")).await?;
            let found = found.ok_or_else(|| {
                anyhow::anyhow!(
                    "this node's version does not support client lookup: upgrade it, or select a newer \
                     node with --admin"
                )
            })?;
            show(args, &found, || of_client(&found, units))
        }
        LimitsCommand::Set {
            rule,
            windows,
            only,
            keep,
            lasting,
            dry_run,
        } => {
            let method = if keep { Method::PATCH } else { Method::PUT };
            let request = WindowsRequest {
                windows,
                seconds: lasting.map(|lasting| lasting.as_secs()),
            };
            if only != ClientArgs::default() {
                let (WindowsRequest { windows, seconds }, ClientArgs { client, key }) = (request, only);
                let request = OverrideRequest {
                    client,
                    key,
                    windows,
                    seconds,
                };
                return client_overrides::change(args, units, &mut node, (method, &rule), request).await;
            }
            if dry_run {
                let path = format!("{}/preview", path_of(&rule));
                let preview: PreviewView = node.ask(method, &path, Some(request)).await?;
                return show(args, &preview, || forecast(&preview, units));
            }
            // A rule that is not there is refused by the change, which knows more to say.
            let former: Option<RuleView> = match lasting {
                Some(_) => node.ask(Method::GET, &path_of(&rule), None::<()>).await.ok(),
                None => None,
            };
            change(&mut node, args, units, method, &rule, Some(request)).await?;
            if let Some(former) = former.filter(|former| former.change.is_some()) {
                complain(format_args!(
                    "the previous override ({}) will not be restored when this one expires",
                    units.limits(&rule, &former.windows)
                ));
            }
            Ok(())
        }
        LimitsCommand::Unset { rule, only } if only != ClientArgs::default() => {
            client_overrides::unset(args, &mut node, &rule, only).await
        }
        LimitsCommand::Unset { rule, .. } => {
            // The change explains an unknown rule better.
            let current: Option<RuleView> = node.ask(Method::GET, &path_of(&rule), None::<()>).await.ok();
            if let Some(current) = current.filter(|it| it.change.is_none() && it.unaware.is_empty()) {
                let windows = units.limits(&rule, &current.windows);
                anyhow::bail!(
                    "{rule}: nothing changed, because the rule has no override: {windows} as configured"
                );
            }
            change(&mut node, args, units, Method::DELETE, &rule, None).await
        }
        LimitsCommand::Clients { count } => client_overrides::list(args, units, &mut node, count).await,
        LimitsCommand::Ban {
            rule,
            client,
            key,
            lasting,
        } => {
            let (windows, seconds) = (Vec::new(), Some(lasting.as_secs()));
            let request = OverrideRequest {
                client,
                key,
                windows,
                seconds,
            };
            client_overrides::change(args, units, &mut node, (Method::POST, &rule), request).await
        }
        LimitsCommand::Reset { rule, client, key } => {
            let path = format!("{}/reset", path_of(&rule));
            let who = ResetRequest { client, key };
            let reset: ResetView = node.ask(Method::POST, &path, Some(who)).await?;
            let failure = "nothing changed, because no usage is recorded under this name: check it with `weir limits top`";
            show_change(
                args,
                &reset,
                reset
                    .is_counted
                    .then(|| after_reset(&reset, units))
                    .ok_or((&*rule, failure)),
            )
        }
    }
}

/// Changes a rule, and waits until all live nodes know.
async fn change(
    node: &mut AdminClient,
    args: &LimitsArgs,
    units: &Units,
    method: Method,
    rule: &str,
    body: Option<WindowsRequest>,
) -> anyhow::Result<()> {
    let path = path_of(rule);
    let mut view: RuleView = node.ask(method, &path, body).await?;
    let polling = async {
        while !view.unaware.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
            view = node.ask(Method::GET, &path, None::<()>).await?;
        }
        anyhow::Ok(())
    };
    if let Ok(outcome) = tokio::time::timeout(SPREAD_TIMEOUT, polling).await {
        outcome?;
        return show(args, &view, || after_change(&view, units));
    }
    anyhow::bail!(
        "{}: the change is stored and still propagating, but these nodes did not acknowledge it within \
         {SPREAD_TIMEOUT:?}: {}",
        after_change(&view, units).trim_end(),
        view.unaware.join(", ")
    )
}

fn show(args: &LimitsArgs, answer: &impl Serialize, text: impl FnOnce() -> String) -> anyhow::Result<()> {
    if args.json {
        print_json(serde_json::to_string_pretty(answer)?)
    } else {
        print(text())
    }
}

/// Like [`show`], and fails with the rule and the reason in `outcome` if the command changed nothing.
fn show_change(
    args: &LimitsArgs,
    answer: &impl Serialize,
    outcome: Result<String, (&str, &str)>,
) -> anyhow::Result<()> {
    show(args, answer, || outcome.clone().unwrap_or_default())?;
    outcome
        .map(drop)
        .map_err(|(rule, reason)| anyhow::anyhow!("{rule}: {reason}"))
}

/// The path of a rule, whose name may hold anything.
fn path_of(rule: &str) -> String {
    let encoded: String = form_urlencoded::byte_serialize(rule.as_bytes()).collect();
    // Forms write a space as `+`, which a path does not know.
    format!("/v1/limits/{}", encoded.replace('+', "%20"))
}

fn after_change(view: &RuleView, units: &Units) -> String {
    if view.windows.is_empty() {
        return format!(
            "{}: override removed; this node's configuration has no such rule\n",
            view.name
        );
    }
    let windows = units.limits(&view.name, &view.windows);
    let origin = match (view.source, &view.until) {
        (RuleSource::Configuration, _) => " as configured".to_owned(),
        (RuleSource::Live, Some(until)) => match &view.change {
            Some(change) => format!(
                " until {until} (then {} as configured)",
                units.limits(&view.name, &change.configured)
            ),
            None => format!(" until {until}"),
        },
        (RuleSource::Live, None) => String::new(),
    };
    match &view.from {
        None if view.mode == SyncMode::Bounded && !view.unaware.is_empty() => format!(
            "{}: {windows}{origin}, active once all live nodes acknowledge it; until then, new windows \
             use the lower limit\n",
            view.name
        ),
        None => format!("{}: {windows}{origin}, active\n", view.name),
        Some(from) => format!(
            "{}: {windows}{origin}, active for windows that start after {from}\n",
            view.name
        ),
    }
}

fn after_reset(view: &ResetView, units: &Units) -> String {
    let left = view.windows.iter().map(|window| {
        amount(
            units,
            &view.rule,
            (window.remaining, window.limit),
            &window.period,
        )
    });
    let left: Vec<_> = left.collect();
    format!("{}: reset; {} remaining\n", view.rule, left.join(", "))
}

fn listing(rules: &[RuleView], units: &Units) -> String {
    if rules.is_empty() {
        return "no rate limit rules are configured\n".to_owned();
    }
    let mut table = table(["RULE", "BY", "LIMITS", "MODE", "SOURCE"]);
    for rule in rules {
        let by = match &rule.scope {
            Some(scope) => format!("{}, {scope}", rule.by),
            None => rule.by.clone(),
        };
        let windows = units.limits(&rule.name, &rule.windows);
        let cells = [
            &rule.name,
            &by,
            &windows,
            &rule.mode.to_string(),
            &origin(rule, units),
        ];
        table.add_row(cells.map(|cell| plain(cell)));
    }
    text(&table)
}

fn origin(rule: &RuleView, units: &Units) -> String {
    let mut origin = if rule.shadow {
        "shadow; ".to_owned()
    } else {
        String::new()
    };
    origin.push_str(&match &rule.change {
        None => "configuration".to_owned(),
        Some(change) => format!(
            "override set on {} at {}; configured: {}",
            change.by_node,
            rule.since.as_deref().unwrap_or("?"),
            units.limits(&rule.name, &change.configured)
        ),
    });
    if let Some(until) = &rule.until {
        origin.push_str(&format!("; until {until}"));
    }
    if let Some(from) = &rule.from {
        origin.push_str(&format!("; for windows that start after {from}"));
    }
    if !rule.unaware.is_empty() {
        origin.push_str(&format!("; not yet acknowledged by {}", rule.unaware.join(", ")));
    }
    origin
}

/// Such as `4 of 5/minute`.
fn used(limit: &LimitView, units: &Units) -> String {
    let period = limit.period.as_deref().unwrap_or("?");
    match limit.limit {
        Some(most) => amount(
            units,
            limit.rule.as_deref().unwrap_or_default(),
            (limit.total, most),
            period,
        ),
        None => format!("{} per {period}", limit.total),
    }
}

/// Formats `count` of a `limit` in its unit. `period` is that of [`LimitView`].
fn amount(units: &Units, rule: &str, (count, limit): (u64, u64), period: &str) -> String {
    let [count, limit] = [count, limit].map(|number| units.number(rule, period, number));
    match period {
        "rate" if units.counts_money(rule) => format!("{count} of {limit} burst"),
        "rate" => format!("{count} of {limit} tokens"),
        "concurrent" => format!("{count} of {limit} slots"),
        "queue" => format!("{count} of {limit} queued"),
        "ban" => "banned".to_owned(),
        period => format!("{count} of {limit}/{period}"),
    }
}

fn is_window(limit: &LimitView) -> bool {
    !matches!(
        limit.period.as_deref(),
        Some("rate" | "concurrent" | "queue" | "ban")
    )
}

/// Returns `reset`, or a dash for limits that free up when requests end.
fn reset_of(limit: &LimitView, reset: String) -> String {
    match limit.period.as_deref() {
        Some("concurrent" | "queue") => "-".to_owned(),
        _ => reset,
    }
}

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

fn of_client(view: &ClientReport, units: &Units) -> String {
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
    let lines = [verdict(view)]
        .into_iter()
        .chain(overrides)
        .chain(view.notes.iter().cloned());
    let mut out = lines
        .map(|line| plain(&line).into_owned())
        .collect::<Vec<_>>()
        .join("\n")
        + "\n\n";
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

fn forecast(preview: &PreviewView, units: &Units) -> String {
    let in_unit = |limit: String| units.limits(&preview.rule, &[limit]);
    let mut out = format!(
        "{}: dry run, the limit is still {}. Effect of the change:\n",
        plain(&preview.rule),
        units.limits(&preview.rule, &preview.windows)
    );
    let mut table = table(["LIMIT", "CLIENTS", "DENIED NOW", "DENIED AFTER"]);
    let known: Vec<WindowLimit> = preview
        .windows
        .iter()
        .filter_map(|text| text.parse().ok())
        .collect();
    let mut dropped = known.clone();
    for window in &preview.changed {
        let counts = [window.clients, window.denied, window.would_be_denied].map(|count| count.to_string());
        let limit = window.window.parse::<WindowLimit>().ok();
        dropped.retain(|known| limit.is_none_or(|limit| !known.replaces(limit)));
        let cells = match limit {
            Some(limit) if matches!(limit.kind(), LimitKind::Ban { .. }) => ["-"; 3],
            Some(limit) if known.iter().any(|known| keeps_usage(*known, limit)) => {
                counts.each_ref().map(String::as_str)
            }
            _ => ["not counted yet", "-", "unknown"],
        };
        table.add_row([&*in_unit(window.window.clone()), cells[0], cells[1], cells[2]]);
    }
    out.push_str(&text(&table));
    for dropped in dropped {
        // Writing to memory does not fail.
        let _ = writeln!(
            out,
            "{} would be removed; use --keep to retain it.",
            in_unit(dropped.to_string())
        );
    }
    out
}

/// Returns whether `changed` takes over the usage of `known`. A bucket with another period starts full.
fn keeps_usage(known: WindowLimit, changed: WindowLimit) -> bool {
    known.replaces(changed) && (known.period == changed.period || changed.kind() == LimitKind::Queue)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weir_admin::views::{ChangeView, ResetWindowView};

    fn rule() -> RuleView {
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

    fn words(text: &str) -> Vec<String> {
        let lines = text
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.collect()
    }

    #[test]
    fn a_listing_says_where_limits_come_from_and_who_does_not_know_them() {
        let mut changed = rule();
        changed.source = RuleSource::Live;
        changed.change = Some(ChangeView {
            version: 3,
            by_node: "a".to_owned(),
            configured: vec!["5/minute".to_owned()],
        });
        changed.from = Some("T".to_owned());
        changed.unaware = vec!["b".to_owned()];
        assert_eq!(
            words(&listing(&[rule(), changed], &Units::default())),
            [
                "RULE BY LIMITS MODE SOURCE",
                "per-client ip, route api 10/minute, 50/hour gossip configuration",
                "per-client ip, route api 10/minute, 50/hour gossip override set on a at 2026-01-05T12:00:00Z; \
                 configured: 5/minute; for windows that start after T; not yet acknowledged by b",
            ]
        );
    }

    #[test]
    fn a_change_says_when_it_holds_and_a_reset_what_is_left() {
        let mut view = rule();
        assert_eq!(
            after_change(&view, &Units::default()),
            "per-client: 10/minute, 50/hour as configured, active\n"
        );
        view.source = RuleSource::Live;
        view.from = Some("2026-01-05T12:00:05Z".to_owned());
        assert_eq!(
            after_change(&view, &Units::default()),
            "per-client: 10/minute, 50/hour, active for windows that start after 2026-01-05T12:00:05Z\n"
        );
        (view.from, view.mode, view.unaware) = (None, SyncMode::Bounded, vec!["b".to_owned()]);
        assert_eq!(
            after_change(&view, &Units::default()),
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
            after_reset(&reset, &Units::default()),
            "r: reset; 10 of 10/minute remaining\n"
        );
    }

    #[test]
    fn the_name_of_a_rule_is_encoded_in_its_path() {
        assert_eq!(path_of("a b/c%+"), "/v1/limits/a%20b%2Fc%25%2B");
    }
}
