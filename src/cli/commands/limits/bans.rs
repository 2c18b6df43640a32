//! `weir limits bans` and `weir limits unban`.

use http::Method;
use weir_admin::views::{BansView, ResetRequest, UnbanView, WithWarnings};
use weir_client::admin::{AdminClient, unsupported};
use weir_core::text::sanitize;

use super::format::{print_change_outcome, print_text_or_json, rule_path, truncated_table};
use crate::args::LimitsArgs;
use crate::output::print_warnings;
use crate::terminal::table_with_header;

/// Prints up to `count` active bans.
pub(super) async fn show_all(args: &LimitsArgs, node: &mut AdminClient, count: u16) -> anyhow::Result<()> {
    let view = node.get_if_supported(&format!("/v1/bans?limit={count}")).await?;
    let view: WithWarnings<BansView> = view.ok_or_else(|| unsupported("bans"))?;
    print_warnings(&view.warnings);
    print_text_or_json(args, &view, || format_bans(&view.result))
}

/// Lifts the ban of `client` under `rule`.
pub(super) async fn lift_ban(
    args: &LimitsArgs,
    node: &mut AdminClient,
    rule: &str,
    client: ResetRequest,
) -> anyhow::Result<()> {
    let path = format!("{}/unban", rule_path(rule));
    let view: WithWarnings<UnbanView> = node.call(Method::POST, &path, Some(client)).await?;
    let lifted = format!(
        "{}: ban lifted. The client's usage is unchanged; `weir limits reset` clears it\n",
        sanitize(&view.result.rule)
    );
    let failure =
        "nothing changed, because this client is not banned: check the name with `weir limits bans`";
    let outcome = view.result.was_banned.then_some(lifted).ok_or((rule, failure));
    print_change_outcome(args, &view, outcome)
}

fn format_bans(view: &BansView) -> String {
    if view.bans.is_empty() {
        return "no active bans\n".to_owned();
    }
    let mut table = table_with_header(["CLIENT", "RULE", "UNTIL"]);
    for ban in &view.bans {
        let client = ban.name.clone().unwrap_or_else(|| format!("key:{}", ban.key));
        let rule = format!("{}{}", ban.rule, if ban.shadow { " (shadow)" } else { "" });
        table.add_row([&client, &rule, &ban.until].map(|cell| sanitize(cell)));
    }
    truncated_table(&table, view.bans.len(), view.total, "bans")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn test_bans_view(names: [Option<&str>; 2]) -> BansView {
        let ban = |key: &str, name: Option<&str>| json!({"rule": "r", "key": key, "name": name, "until": "T", "shadow": key == "b"});
        serde_json::from_value(json!({"total": 3, "bans": [ban("a", names[0]), ban("b", names[1])]})).unwrap()
    }

    #[test]
    fn an_unnamed_client_is_shown_by_its_key_and_a_partial_list_says_so() {
        let view = test_bans_view([Some("192.0.2.7"), None]);
        assert_eq!(
            format_bans(&view),
            "CLIENT     RULE        UNTIL\n192.0.2.7  r           T\nkey:b      r (shadow)  T\n\n\
             Showing 2 of 3 bans; see --count.\n"
        );
    }
}
