//! Nodes report how far the cluster exceeded its limits.

use std::time::Duration;

use cluster_tests::{Client, Cluster, DEADLINE, Window, wait_until};
use serde_json::Value;

const WINDOW_LENGTH: Duration = Duration::from_secs(4);

#[tokio::test]
async fn audited_local_nodes_all_know_how_far_over_the_limit_they_went_together() {
    let cluster = Cluster::with_limit(4)
        .rate_limit(4, "4s")
        .sync_mode("local")
        .config_yaml("sync: {audit: true, max_clock_skew: 500ms}\n")
        .start()
        .await;
    let window = Window::current(WINDOW_LENGTH).next();
    window.await_start().await;
    let mut client = Client::new("client");
    let tally = client.send_round_robin(&cluster.nodes, 15).await;
    assert_eq!(
        tally.admitted(),
        12,
        "each node by itself, none by what it hears of the others"
    );
    assert_eq!(cluster.upstream.request_count("client"), 12);

    for node in &cluster.nodes {
        let audited = wait_until("the window is audited", DEADLINE, async || {
            let audit = node.fetch_admin_json("/v1/audit").await?;
            let windows = audit["windows"].as_array().cloned().unwrap_or_default();
            let found = windows.into_iter().find(|one| one["admitted"] != 0);
            found.ok_or_else(|| format!("{audit}"))
        })
        .await;
        let seen = [
            "mode",
            "limit",
            "keys",
            "keys_over",
            "admitted",
            "excess",
            "excess_ratio",
        ]
        .map(|key| &audited[key]);
        assert_eq!(
            Value::from_iter(seen.map(Clone::clone)),
            serde_json::json!(["local", 4, 1, 1, 12, 8, 2.0])
        );
        let worst = &node
            .fetch_admin_json("/v1/audit")
            .await
            .expect("the node answers")["worst"][0];
        assert_eq!(
            (&worst["name"], &worst["admitted"]),
            (&Value::from("client"), &Value::from(12))
        );
        assert_eq!(
            node.fetch_metric("weir_excess_hits_total", "mode=\"local\"")
                .await,
            Ok(8.0)
        );
        assert_eq!(
            node.fetch_metric("weir_window_excess_ratio", "mode=\"local\"")
                .await,
            Ok(2.0)
        );
    }
}
