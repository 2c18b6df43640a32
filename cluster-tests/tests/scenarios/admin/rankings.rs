//! The most used limits and the list of denials are the same on every node, also after restarts and without a gossip key.

use cluster_tests::{Cluster, DEADLINE, Node, wait_until};
use serde_json::{Value, json};

use super::client_commands::{CONSUMERS_YAML, restart_all, run_weir, send_request};

const BUCKETS_YAML: &str = "
rules:
- name: api
  by: 'header:x-client'
  rate: 5/day
  hits: {request_header: x-cost}
  overrides: [{name: paid, for: 'header:x-plan=paid', rate: 1000/day}]
";

/// Starts three nodes, and sends requests to the second. Ten clients empty their buckets without being denied, and 500 others
/// take more tokens from larger ones.
async fn cluster_with_empty_buckets(mode: &'static str) -> Cluster {
    let builder = Cluster::with_limit(1).without_rate_limit().sync_mode(mode);
    let cluster = builder.config_yaml(BUCKETS_YAML).start().await;
    for (plan, clients, cost) in [("free", 10, 5), ("paid", 500, 200)] {
        let headers = format!("x-plan: {plan}\r\nx-cost: {cost}\r\n");
        for client in 0..clients {
            let status = send_request(&cluster.nodes[1], "", &format!("{plan}-{client}"), &headers).await;
            assert_eq!(status, 200);
        }
    }
    cluster
}

async fn await_empty_buckets_first(node: &Node) {
    wait_until("the empty buckets lead the ranking", DEADLINE, async || {
        let shown = run_weir(node, &["limits", "top", "--json"]).await?;
        let rows: Vec<Value> = serde_json::from_str(&shown).expect("a list of rows");
        let empty = rows
            .iter()
            .take_while(|row| row["limit"] == 5 && row["admits"] == false);
        (empty.count() == 10 && rows.len() > 10)
            .then_some(())
            .ok_or(shown)
    })
    .await;
}

#[tokio::test]
async fn empty_buckets_lead_the_ranking_after_a_rolling_restart() {
    let mut cluster = cluster_with_empty_buckets("gossip").await;
    restart_all(&mut cluster).await;
    for node in &cluster.nodes {
        await_empty_buckets_first(node).await;
    }
    let arguments = ["limits", "set", "api", "2/day burst 2", "--dry-run", "--json"];
    let shown = run_weir(&cluster.nodes[0], &arguments).await.unwrap();
    let dry_run: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(dry_run["changed"][0]["would_be_denied"], 10, "{shown}");
}

#[tokio::test]
async fn a_peer_reports_its_empty_buckets_among_larger_ones_in_local_mode() {
    let cluster = cluster_with_empty_buckets("local").await;
    await_empty_buckets_first(&cluster.nodes[0]).await;
    let by_hits = cluster.nodes[0]
        .fetch_admin_json("/v1/limits?limit=5")
        .await
        .unwrap();
    assert_eq!(by_hits["limits"][0]["limit"], 1_000, "{by_hits}");
}

#[tokio::test]
async fn without_a_gossip_key_a_client_has_one_row_of_denials_that_blames_no_other_consumer() {
    let config = format!(
        "{CONSUMERS_YAML}routes: [{{name: a, path: /consumer, respond: {{}}}}, {{name: b, path: /ip, respond: {{}}}}]
rules: [{{name: a, route: a, by: consumer, windows: 1/year}}, {{name: b, route: b, by: ip, windows: 1/year}}]"
    );
    let builder = Cluster::with_limit(1).without_rate_limit().sync_mode("local");
    let cluster = builder.config_yaml(&config).start().await;
    for (node, at_address) in cluster.nodes.iter().zip(["acme", "globex", "globex"]) {
        for expected in [200, 429, 429, 429] {
            assert_eq!(send_request(node, "consumer", "acme", "").await, expected);
            assert_eq!(send_request(node, "ip", at_address, "").await, expected);
        }
    }
    for node in &cluster.nodes {
        for (rule, consumer) in [("a", json!("acme")), ("b", Value::Null)] {
            wait_until("all nodes report their denials", DEADLINE, async || {
                let view = node.fetch_admin_json(&format!("/v1/denials?rule={rule}")).await?;
                let rows = view["denials"].as_array().expect("a list");
                let is_right = matches!(&rows[..], [row] if row["count"] == 9 && row["consumer"] == consumer);
                is_right.then_some(()).ok_or(view.to_string())
            })
            .await;
        }
    }
}
