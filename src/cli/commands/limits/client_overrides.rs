//! The commands that change or list the runtime limits of single clients, and `weir limits ban`.

use http::Method;
use weir_admin::views::{OverrideChange, OverrideRequest, OverrideView, OverridesView, WithWarnings};
use weir_client::admin::{AdminClient, is_unknown_path, unsupported};
use weir_core::text::sanitize;

use super::format::{print_text_or_json, rule_path, truncated_table};
use super::units::RuleUnits;
use crate::args::{ClientArgs, LimitsArgs};
use crate::output::{print_err, print_warnings};
use crate::terminal::table_with_header;

const FEATURE_NAME: &str = "changes for single clients";

/// Sets the limits of a client with `PUT` or `PATCH`, or bans it with `POST`.
pub(super) async fn change(
    args: &LimitsArgs,
    units: &RuleUnits,
    node: &mut AdminClient,
    (method, rule): (Method, &str),
    request: OverrideRequest,
) -> anyhow::Result<()> {
    let endpoint = if method == Method::POST { "ban" } else { "client" };
    let path = format!("{}/{endpoint}", rule_path(rule));
    let response = send_override_request(node, method, &path, Some(request)).await?;
    let change = &response.result;
    let (current, name) = (&change.current, display_name(&change.current));
    print_text_or_json(args, &response, || match current.windows.is_empty() {
        true => format!("{}: {name} is banned{}\n", current.rule, expiry_suffix(current)),
        false => format!(
            "{}: {name} has {}{}\n",
            current.rule,
            units.format_limits(&current.rule, &current.windows),
            expiry_suffix(current)
        ),
    })?;
    if !change.is_counted {
        print_err(
            "note: this node has no counts of this client; `weir limits top` shows the names of active clients",
        );
    }
    let previous = change.previous.as_ref();
    if let Some(previous) = previous.filter(|it| !it.windows.is_empty() && current.until.is_some()) {
        let limits = units.format_limits(&previous.rule, &previous.windows);
        print_err(format_args!(
            "note: the previous client limit ({limits}) will not be restored when this one expires"
        ));
    }
    require_peer_confirmation(&response)
}

/// Removes the limits of a client.
pub(super) async fn unset_client_override(
    args: &LimitsArgs,
    node: &mut AdminClient,
    rule: &str,
    client: ClientArgs,
) -> anyhow::Result<()> {
    let pairs = [("client", client.client), ("key", client.key)].into_iter();
    let pairs = pairs.filter_map(|(name, value)| Some((name, value?)));
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish();
    let path = format!("{}/client?{query}", rule_path(rule));
    let change = send_override_request(node, Method::DELETE, &path, None).await?;
    let (rule, name) = (&change.result.current.rule, display_name(&change.result.current));
    print_text_or_json(args, &change, || {
        format!("{rule}: {name} has the limits of its plan again\n")
    })?;
    require_peer_confirmation(&change)
}

/// Prints up to `count` clients with runtime limits.
pub(super) async fn print_client_overrides(
    args: &LimitsArgs,
    units: &RuleUnits,
    node: &mut AdminClient,
    count: u16,
) -> anyhow::Result<()> {
    let path = format!("/v1/overrides?limit={count}");
    let view: Option<WithWarnings<OverridesView>> = node.get_if_supported(&path).await?;
    let view = view.ok_or_else(|| unsupported(FEATURE_NAME))?;
    print_warnings(&view.warnings);
    print_text_or_json(args, &view, || {
        let view = &view.result;
        if view.overrides.is_empty() {
            return "no client limits are set\n".to_owned();
        }
        let mut table = table_with_header(["CLIENT", "RULE", "LIMITS", "SINCE", "UNTIL"]);
        for it in &view.overrides {
            let cells = [
                &*display_name(it),
                &it.rule,
                &units.format_limits(&it.rule, &it.windows),
                &it.since,
                it.until.as_deref().unwrap_or("-"),
            ];
            table.add_row(cells.map(|cell| sanitize(cell).into_owned()));
        }
        truncated_table(&table, view.overrides.len(), view.total, "clients")
    })
}

async fn send_override_request(
    node: &mut AdminClient,
    method: Method,
    path: &str,
    body: Option<OverrideRequest>,
) -> anyhow::Result<WithWarnings<OverrideChange>> {
    let response = node.send(method, path, body).await?;
    anyhow::ensure!(!is_unknown_path(&response), unsupported(FEATURE_NAME));
    weir_client::http::require_ok(&response)?.json()
}

fn require_peer_confirmation(response: &WithWarnings<OverrideChange>) -> anyhow::Result<()> {
    print_warnings(&response.warnings);
    let change = &response.result;
    anyhow::ensure!(
        change.unaware.is_empty(),
        "the change is stored, but these nodes have not confirmed it: {}. They apply it once they are reachable and upgraded; `weir status` shows if one cannot save it",
        change.unaware.join(", ")
    );
    Ok(())
}

fn display_name(view: &OverrideView) -> String {
    view.name.clone().unwrap_or_else(|| format!("key:{}", view.key))
}

/// Formats the expiry of an override as a phrase to append to a sentence.
pub(super) fn expiry_suffix(view: &OverrideView) -> String {
    let until = view.until.as_ref();
    until.map_or_else(String::new, |until| format!(" until {until}"))
}
