//! `weir limits top`: lists the clients that are closest to their limits.
//!
//! The queried node collects denial counts and client names from its peers by gossip.

use std::collections::BTreeSet;

use http::{Method, StatusCode};
use weir_admin::views::{ClusterRanking, ClusterRow as Row, LimitView, NodeState, PeersView};
use weir_client::admin::AdminClient;
use weir_client::http::require_ok;
use weir_core::SyncMode;
use weir_core::text::sanitize;

use super::format::{format_usage, reset_time_cell};
use super::units::RuleUnits;
use crate::commands::status::split_warning;
use crate::terminal::{RenderedOutput, table_text, table_with_header};

/// The ranking from one node.
struct Ranking {
    rows: Vec<Row>,
    /// The nodes whose denials are included.
    reporting_nodes: BTreeSet<String>,
    /// Whether a row belongs to a rule in local mode.
    has_local_rows: bool,
    units: RuleUnits,
}

/// Fetches and formats the `count` most used limits that `node` knows.
pub(super) async fn fetch(node: &mut AdminClient, count: u16) -> anyhow::Result<RenderedOutput> {
    let ranking = Ranking::new(fetch_ranking(node, count).await?);
    let peers: PeersView = node.call(Method::GET, "/v1/peers", None::<()>).await?;
    let live = peers.peers.iter().filter(|peer| peer.state == NodeState::Live);
    let mut text = ranking.render(1 + live.count());
    text.extend(split_warning(node).await.map(|warning| format!("\n{warning}\n")));
    Ok(RenderedOutput {
        text,
        json: serde_json::to_string_pretty(&ranking.rows)?,
    })
}

/// Fetches the `count` counters that are closest to their limits. A node of the first release ranks them by hits alone.
async fn fetch_ranking(node: &mut AdminClient, count: u16) -> anyhow::Result<ClusterRanking> {
    let path = format!("/v1/limits?limit={count}");
    let sorted_path = format!("{path}&sort=share");
    let response = node.send(Method::GET, &sorted_path, None::<()>).await?;
    if response.status == StatusCode::BAD_REQUEST {
        return node.call(Method::GET, &path, None::<()>).await;
    }
    require_ok(&response)?.json()
}

/// Raises the row's cluster-wide denial count to at least its local denial count. Older versions report only the local count.
fn raise_denials_to_local(row: Row) -> Row {
    let denied = row.denied.max(row.ranked.denied_here);
    Row { denied, ..row }
}

impl Ranking {
    fn new(view: ClusterRanking) -> Self {
        let mut local_rules = view.rules.iter().filter(|rule| rule.mode == SyncMode::Local);
        let has_rows = |rule: &String| {
            view.limits
                .iter()
                .any(|row| row.ranked.counted.rule.as_ref() == Some(rule))
        };
        Self {
            has_local_rows: local_rules.any(|rule| has_rows(&rule.name)),
            rows: view.limits.into_iter().map(raise_denials_to_local).collect(),
            reporting_nodes: view.node_id.into_iter().chain(view.answered).collect(),
            units: RuleUnits(view.money_rules),
        }
    }

    /// Renders the ranking as a table. `nodes` is the size of the cluster.
    fn render(&self, nodes: usize) -> String {
        if self.rows.is_empty() {
            return "no active counters\n".to_owned();
        }
        let mut table = table_with_header(["CLIENT", "RULE", "USED", "", "DENIALS", "RESETS AT"]);
        for row in &self.rows {
            let limit = &row.ranked.counted;
            let rule = limit.rule.clone().unwrap_or_else(|| "?".to_owned());
            let cells = [
                client_label(limit),
                rule,
                format_usage(limit, &self.units),
                usage_cell(row),
                row.denied.to_string() + if row.ranked.shadow { " (shadow)" } else { "" },
                reset_time_cell(limit, limit.window_end.clone()),
            ];
            table.add_row(cells.map(|cell| sanitize(&cell).into_owned()));
        }
        let mut out = table_text(&table);
        if self.has_local_rows && nodes > 1 {
            out.push_str(
                "\nIn local mode, USED is the count of this node, and DENIALS is the sum of all nodes.\n",
            );
        }
        if self.reporting_nodes.len() < nodes {
            let covered = self.reporting_nodes.len();
            out += &format!(
                "\nDenial counts cover {covered} of {nodes} nodes. Use --admin to query another node.\n"
            );
        }
        if self.rows.iter().any(|row| row.ranked.counted.name.is_none()) {
            out.push_str("\nClients are shown by key if they are counted by a credential, or their name is unknown here. Nodes share names only with a gossip key.\n");
        }
        out
    }
}

/// Formats the used percentage of the limit, or a marker if the client is denied.
fn usage_cell(row: &Row) -> String {
    let limit = &row.ranked.counted;
    match row.admits.unwrap_or(limit.remaining != Some(0)) {
        false if row.ranked.shadow => "would be denied".to_owned(),
        false => "DENIED".to_owned(),
        true => used_percent(limit).map_or(String::new(), |percent| format!("{percent} %")),
    }
}

fn used_percent(limit: &LimitView) -> Option<u128> {
    (u128::from(limit.total) * 100).checked_div(limit.limit?.into())
}

/// Returns the client's name, or its key if the node has not seen the client recently.
fn client_label(limit: &LimitView) -> String {
    limit.name.clone().unwrap_or_else(|| format!("key:{}", limit.key))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns a ranking from `node` in which `clients` are at their limit, each with its number of denials.
    fn peer_ranking(node: &str, clients: [(&str, u64); 2]) -> ClusterRanking {
        let limits = clients.map(|(name, denied)| {
            json!({
                "key": name, "name": name, "rule": "r", "period": "day", "window_start": "S", "window_end": "E",
                "limit": 5, "own": 5, "peers": 0, "total": 5, "remaining": 0, "replicas": {}, "denied_here": denied,
            })
        });
        serde_json::from_value(json!({ "node_id": node, "live_keys": 2, "limits": limits })).unwrap()
    }

    #[test]
    fn a_ranking_says_how_many_nodes_its_denials_cover() {
        let mut view = peer_ranking("a", [("y", 10), ("x", 3)]);
        view.answered = vec!["b".to_owned()];
        let ranking = Ranking::new(view);
        let rows = "CLIENT  RULE  USED                DENIALS  RESETS AT\n\
                    y       r     5 of 5/day  DENIED  10       E\n\
                    x       r     5 of 5/day  DENIED  3        E\n";
        assert_eq!(ranking.render(2), rows);
        assert!(ranking.render(3).contains("cover 2 of 3 nodes"));
    }

    #[test]
    fn a_client_without_a_name_is_shown_as_the_commands_accept_it() {
        let mut row = peer_ranking("a", [("0a1b", 0), ("y", 0)]).limits.remove(0);
        row.ranked.counted.name = None;
        assert_eq!(client_label(&row.ranked.counted), "key:0a1b");
    }

    #[test]
    fn a_rule_that_only_observes_is_not_said_to_deny() {
        let mut row = peer_ranking("a", [("x", 0), ("y", 0)]).limits.remove(0);
        row.ranked.shadow = true;
        assert_eq!(usage_cell(&row), "would be denied");
    }
}
