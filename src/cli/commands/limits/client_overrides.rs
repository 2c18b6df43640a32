//! The commands that change or list the runtime limits of single clients, and `weir limits ban`.

use http::Method;
use weir_admin::views::{OverrideChange, OverrideRequest, OverrideView, OverridesView};
use weir_client::admin::{AdminClient, is_unknown_path, unsupported};
use weir_core::text::plain;

use super::format::{path_of, show, truncated_table};
use super::units::Units;
use crate::args::{ClientArgs, LimitsArgs};
use crate::output::complain;
use crate::terminal::table;

const FEATURE: &str = "changes for single clients";

/// Sets the limits of a client with `PUT` or `PATCH`, or bans it with `POST`.
pub(super) async fn change(
    args: &LimitsArgs,
    units: &Units,
    node: &mut AdminClient,
    (method, rule): (Method, &str),
    request: OverrideRequest,
) -> anyhow::Result<()> {
    let endpoint = if method == Method::POST { "ban" } else { "client" };
    let path = format!("{}/{endpoint}", path_of(rule));
    let change = send(node, method, &path, Some(request)).await?;
    let (current, name) = (&change.current, name_of(&change.current));
    show(args, &change, || match current.windows.is_empty() {
        true => format!("{}: {name} is banned{}\n", current.rule, until(current)),
        false => format!(
            "{}: {name} has {}{}\n",
            current.rule,
            units.limits(&current.rule, &current.windows),
            until(current)
        ),
    })?;
    if !change.is_counted {
        complain("note: this client has no usage yet; `weir limits top` shows the names of active clients");
    }
    if let Some(previous) = change
        .previous
        .as_ref()
        .filter(|it| !it.windows.is_empty() && current.until.is_some())
    {
        let limits = units.limits(&previous.rule, &previous.windows);
        complain(format_args!(
            "note: the previous override ({limits}) will not be restored when this one expires"
        ));
    }
    require_confirmation(&change)
}

/// Removes the limits of a client.
pub(super) async fn unset(
    args: &LimitsArgs,
    node: &mut AdminClient,
    rule: &str,
    only: ClientArgs,
) -> anyhow::Result<()> {
    let pairs = [("client", only.client), ("key", only.key)].into_iter();
    let pairs = pairs.filter_map(|(name, value)| Some((name, value?)));
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish();
    let path = format!("{}/client?{query}", path_of(rule));
    let change = send(node, Method::DELETE, &path, None).await?;
    let (rule, name) = (&change.current.rule, name_of(&change.current));
    show(args, &change, || {
        format!("{rule}: {name} has the limits of its tier again\n")
    })?;
    require_confirmation(&change)
}

/// Prints up to `count` clients with runtime limits.
pub(super) async fn list(
    args: &LimitsArgs,
    units: &Units,
    node: &mut AdminClient,
    count: u16,
) -> anyhow::Result<()> {
    let view: Option<OverridesView> = node.ask_if_known(&format!("/v1/overrides?limit={count}")).await?;
    let view = view.ok_or_else(|| unsupported(FEATURE))?;
    show(args, &view, || {
        if view.overrides.is_empty() {
            return "no client has runtime limits\n".to_owned();
        }
        let mut table = table(["CLIENT", "RULE", "LIMITS", "SINCE", "UNTIL"]);
        for it in &view.overrides {
            let cells = [
                &*name_of(it),
                &it.rule,
                &units.limits(&it.rule, &it.windows),
                &it.since,
                it.until.as_deref().unwrap_or("-"),
            ];
            table.add_row(cells.map(|cell| plain(cell).into_owned()));
        }
        truncated_table(&table, view.overrides.len(), view.total, "clients")
    })
}

async fn send(
    node: &mut AdminClient,
    method: Method,
    path: &str,
    body: Option<OverrideRequest>,
) -> anyhow::Result<OverrideChange> {
    let response = node.send(method, path, body).await?;
    anyhow::ensure!(!is_unknown_path(&response), unsupported(FEATURE));
    weir_client::http::success(&response)?.json()
}

fn require_confirmation(change: &OverrideChange) -> anyhow::Result<()> {
    anyhow::ensure!(
        change.unaware.is_empty(),
        "the change is stored, but these nodes have not confirmed it: {}. They apply it once they are reachable and upgraded; `weir status` shows if one cannot save it",
        change.unaware.join(", ")
    );
    Ok(())
}

fn name_of(view: &OverrideView) -> String {
    view.name.clone().unwrap_or_else(|| format!("key {}", view.key))
}

/// Returns the end of an override as part of a sentence.
pub(super) fn until(view: &OverrideView) -> String {
    view.until
        .as_ref()
        .map_or_else(String::new, |until| format!(" until {until}"))
}
