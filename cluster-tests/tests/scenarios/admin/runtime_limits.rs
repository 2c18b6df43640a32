//! Limits change, and a client's counts are reset, through any node of a running cluster.

use std::time::Duration;

use cluster_tests::cluster::bounded::{self, RECOVERY_WINDOWS_MAX, assert_limit_used};
use cluster_tests::{Client, Cluster, DEADLINE, Flood, Node, binary, wait_until};
use serde_json::Value;

/// Runs `weir limits` against `node`, and returns its output.
async fn run_weir_limits(node: &Node, args: &[&str]) -> Result<String, String> {
    let admin = node.admin_address().to_string();
    let args: Vec<String> = ["limits", "--admin", &admin]
        .iter()
        .chain(args)
        .map(ToString::to_string)
        .collect();
    let command = tokio::task::spawn_blocking(move || {
        binary::run_weir(&args.iter().map(String::as_str).collect::<Vec<_>>())
    });
    let output = command.await.expect("the command runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}

#[tokio::test]
async fn a_limit_set_on_one_node_holds_on_all_through_restarts_joins_and_reloads_until_it_is_taken_back() {
    let mut cluster = Cluster::with_limit(3)
        .config_yaml("limits: {hide_headers: false}\n")
        .start()
        .await;
    let mut client = Client::new("client");
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 6)
        .await;
    assert_eq!(tally.admitted(), 3);

    let said = run_weir_limits(&cluster.nodes[1], &["set", "default", "5/year"])
        .await
        .unwrap();
    assert_eq!(said, "default: 5/year, active\n");
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 6)
        .await;
    assert_eq!(tally.admitted(), 2, "the hits before count");

    // Replace the node on which the limit was set, and add another node.
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    cluster.add_node();
    cluster.await_formed().await;
    cluster.nodes[0].reload();
    wait_until("the reload is counted", DEADLINE, async || {
        let applied = cluster.nodes[0]
            .fetch_metric("weir_config_reloads_total", "outcome=\"applied\"")
            .await?;
        (applied >= 1.0).then_some(()).ok_or_else(|| format!("{applied}"))
    })
    .await;
    for node in &cluster.nodes {
        let rule = &node.fetch_admin_json("/v1/limits").await.unwrap()["rules"][0];
        assert_eq!(
            rule["windows"],
            serde_json::json!(["5/year"]),
            "node {}: {rule}",
            node.id()
        );
        assert_eq!(
            (&rule["source"], &rule["change"]["by_node"]),
            (&"live".into(), &"b".into())
        );
        let config = node.fetch_admin_json("/v1/config").await.unwrap();
        assert_eq!(
            config["live_limits"][0]["change"]["configured"],
            serde_json::json!(["3/year"])
        );
    }
    let mut other = Client::new("other");
    let tally = other
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 8)
        .await;
    assert_eq!(tally.admitted(), 5);

    // Extend the runtime change, list it, and then remove it.
    let said = run_weir_limits(&cluster.nodes[3], &["set", "default", "2/day", "--keep"]).await;
    assert!(
        said.as_ref()
            .is_ok_and(|said| said.starts_with("default: 5/year, 2/day")),
        "{said:?}"
    );
    let listed = run_weir_limits(&cluster.nodes[0], &["list"]).await.unwrap();
    assert!(
        listed.contains("changed on d at ") && listed.contains("configured: 3/year"),
        "{listed}"
    );
    let said = run_weir_limits(&cluster.nodes[2], &["unset", "default"])
        .await
        .unwrap();
    assert_eq!(said, "default: 3/year as configured, active\n");
    let mut third = Client::new("third");
    let tally = third
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 8)
        .await;
    assert_eq!(tally.admitted(), 3);
}

#[tokio::test]
async fn what_cannot_be_set_is_refused_with_the_reason() {
    let cluster = Cluster::with_limit(3)
        .node_count(1)
        .sync_mode("bounded")
        .rate_limit(3, "minute")
        .start()
        .await;
    let node = &cluster.nodes[0];
    for (args, expected) in [
        (&["set", "defualt", "5/minute"][..], "did you mean `default`?"),
        (&["set", "default", "5/fortnight"], "fortnight"),
        (&["set", "default", "5/day"], "bounded mode"),
        (&["reset", "default", "client"], "bounded mode"),
        (
            &["reset", "default"],
            "counts by `header:x-client`: use the client name",
        ),
        (&["reset", "default", "--key", "xyz"], "32 hexadecimal digits"),
        (&["reset", "none", "client"], "rule `none` not found"),
    ] {
        let error = run_weir_limits(node, args).await.expect_err("it is refused");
        assert!(error.contains(expected), "{args:?}: {error}");
    }
    let said = run_weir_limits(node, &["set", "default", "5/minute"])
        .await
        .unwrap();
    assert!(said.contains("active for windows that start after 2"), "{said}");
}

#[tokio::test]
async fn in_bounded_mode_a_changed_limit_holds_for_the_next_window_that_starts_and_is_never_exceeded() {
    const WINDOW: Duration = Duration::from_secs(5);
    let cluster = bounded::bounded_cluster_builder(40, WINDOW).start().await;
    cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    for (node, limit) in [(1, 60), (2, 20)] {
        let windows = format!("{limit}/5s");
        let said = run_weir_limits(&cluster.nodes[node], &["set", "default", &windows])
            .await
            .unwrap();
        assert!(said.contains(", active"), "{said}");
        let window = cluster
            .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
            .await
            .next();
        let client = format!("client of {limit}");
        let tally = Flood::new(&client, cluster.proxy_addresses(), window);
        let tally = tally.request_pause(Duration::from_millis(10)).run().await;
        assert_limit_used(&cluster, &client, &tally, limit, window);
    }
}

#[tokio::test]
async fn a_client_that_is_reset_through_one_node_starts_anew_on_all_and_nobody_else_does() {
    let mut cluster = Cluster::with_limit(4).start().await;
    let mut client = Client::new("called support");
    let mut other = Client::new("did not");
    for client in [&mut client, &mut other] {
        assert_eq!(
            client
                .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 6)
                .await
                .admitted(),
            4
        );
    }
    let reset = run_weir_limits(
        &cluster.nodes[2],
        &["reset", "default", "called support", "--json"],
    )
    .await
    .unwrap();
    let reset: Value = serde_json::from_str(&reset).unwrap();
    assert_eq!(reset["windows"][0]["remaining"], 4);
    wait_until("every node has heard of the reset", DEADLINE, async || {
        for node in &cluster.nodes {
            let limits = node.fetch_admin_json("/v1/limits").await?;
            let rows = limits["limits"].as_array().ok_or("no limits")?;
            if let Some(row) = rows.iter().find(|row| row["key"] == reset["key"]) {
                return Err(format!("{} still counts {row}", node.id()));
            }
        }
        Ok(())
    })
    .await;
    let key = reset["key"].clone();
    for admitted in 1..=4 {
        let answer = client.get(&cluster.nodes[admitted % 3]).await;
        assert_eq!(answer.remaining_hits(), Some(4 - admitted as u64));
        await_hits_on_all_nodes(&cluster, &key, admitted as u64).await;
    }
    assert_eq!(client.send_round_robin(&cluster.nodes, 3).await.admitted(), 0);
    assert_eq!(other.send_round_robin(&cluster.nodes, 3).await.admitted(), 0);

    // A restarted node gets all its state from its peers. This must not restore the counts from before the reset.
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.await_formed().await;
    let said = run_weir_limits(&cluster.nodes[0], &["reset", "default", "called support"])
        .await
        .unwrap();
    assert_eq!(said, "default: reset; 4 of 4/year remaining\n");
    let top = run_weir_limits(&cluster.nodes[0], &["top", "--json"])
        .await
        .unwrap();
    let top: Value = serde_json::from_str(&top).unwrap();
    // Only the client that was not reset is listed.
    assert_eq!(top.as_array().map(Vec::len), Some(1), "{top}");
}

/// Waits until every node reports `total` hits for the client with `key`.
async fn await_hits_on_all_nodes(cluster: &Cluster, key: &Value, total: u64) {
    wait_until("every node has heard of the hit", DEADLINE, async || {
        for node in &cluster.nodes {
            let limits = node.fetch_admin_json("/v1/limits").await?;
            let rows = limits["limits"].as_array().ok_or("no limits")?;
            let row = rows.iter().find(|row| row["key"] == *key);
            if row.is_none_or(|row| row["total"] != total) {
                return Err(format!("{} counts {row:?}", node.id()));
            }
        }
        Ok(())
    })
    .await;
}
