//! Tests the cluster status that an operator can query from any node.

use std::process::Output;

use cluster_tests::{Client, Cluster, DEADLINE, Node, binary, wait_until};
use serde_json::{Value, json};

/// Runs `weir` with `args` against the admin API of `node`.
async fn run_weir(node: &Node, args: &'static str) -> Output {
    let admin = node.admin_address().to_string();
    let command = tokio::task::spawn_blocking(move || {
        let args: Vec<&str> = args.split(' ').chain(["--admin", &admin]).collect();
        binary::run_weir(&args)
    });
    command.await.expect("the command runs")
}

/// Runs `weir` with `args` against `node`, and returns its standard output. The command must succeed.
async fn weir_stdout(node: &Node, args: &'static str) -> String {
    let output = run_weir(node, args).await;
    assert!(output.status.success(), "weir {args}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

async fn status_exit_code_and_json(node: &Node) -> (Option<i32>, Value) {
    let output = run_weir(node, "status --json").await;
    (
        output.status.code(),
        serde_json::from_slice(&output.stdout).unwrap_or_default(),
    )
}

#[tokio::test]
async fn a_cluster_is_seen_from_any_node_with_what_needs_attention() {
    let mut cluster = Cluster::with_limit(3).start().await;
    for node in &cluster.nodes {
        wait_until("every node says that it is ready", DEADLINE, async || {
            let (code, status) = status_exit_code_and_json(node).await;
            let ready = status["nodes"].as_array().map_or(0, |nodes| {
                nodes.iter().filter(|node| node["ready"] == true).count()
            });
            match (code, ready, &status["findings"]) {
                (Some(0), 3, findings) if *findings == json!([]) => Ok(()),
                _ => Err(format!("{code:?}: {status}")),
            }
        })
        .await;
    }
    assert_eq!(weir_stdout(&cluster.nodes[0], "mode").await, "mode gossip\n");
    weir_stdout(&cluster.nodes[0], "mode local").await;
    let told = weir_stdout(&cluster.nodes[1], "mode").await;
    assert!(told.contains("mode local, set by `weir mode`"), "{told}");
    weir_stdout(&cluster.nodes[0], "mode gossip").await;

    cluster.nodes[2].kill();
    wait_until("the node that is gone is told of", DEADLINE, async || {
        let (code, status) = status_exit_code_and_json(&cluster.nodes[0]).await;
        match (code, status["findings"][0]["code"].as_str()) {
            (Some(3), Some("node-silent")) => Ok(()),
            _ => Err(format!("{code:?}: {status}")),
        }
    })
    .await;
}

#[tokio::test]
async fn what_goes_wrong_on_one_node_is_told_by_another_until_it_is_mended() {
    let cluster = Cluster::with_limit(3)
        .node_count(2)
        .config_yaml("sync: {tick: 100ms}\n")
        .start()
        .await;
    let refusal = "configuration reload failed on b; the previous configuration is still active: \
                   changing `sync.tick` requires a restart";
    for (tick, expected) in [("77ms", (Some(3), Some(refusal))), ("100ms", (Some(0), None))] {
        cluster.write_config(&format!("sync: {{tick: {tick}}}\n"));
        cluster.nodes[1].reload();
        wait_until("the other node knows", DEADLINE, async || {
            let (code, status) = status_exit_code_and_json(&cluster.nodes[0]).await;
            let is_told = (code, status["findings"][0]["problem"].as_str()) == expected;
            is_told.then_some(()).ok_or(format!("{code:?}: {status}"))
        })
        .await;
    }
}

#[tokio::test]
async fn one_client_is_looked_up_and_a_limit_changes_for_a_time() {
    let cluster = Cluster::with_limit(3).start().await;
    let mut client = Client::new("client");
    let tally = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 6)
        .await;
    assert_eq!(tally.admitted(), 3);

    let shown = weir_stdout(&cluster.nodes[1], "limits show client").await;
    assert!(
        shown.starts_with(r#"client is rate limited by rule "default" for another"#),
        "{shown}"
    );
    assert!(shown.contains("a: 1, b: 1, c: 1"), "{shown}");
    let top = weir_stdout(&cluster.nodes[1], "limits top").await;
    assert!(top.contains("3 of 3/year") && top.contains("DENIED"), "{top}");

    let tried = weir_stdout(&cluster.nodes[0], "limits set default 4/year --dry-run").await;
    let row = tried.lines().last().expect("a row").split_whitespace();
    assert_eq!(
        row.take(4).collect::<Vec<_>>(),
        ["4/year", "1", "1", "1"],
        "the client sent six requests: {tried}"
    );
    let tried = weir_stdout(&cluster.nodes[0], "limits set default 4/hour --dry-run").await;
    assert!(
        tried.contains("not counted yet") && tried.contains("3/year would be removed"),
        "{tried}"
    );
    let rules = weir_stdout(&cluster.nodes[0], "limits").await;
    assert!(rules.contains("3/year"), "{rules}");

    let said = weir_stdout(&cluster.nodes[0], "limits set default 4/year --for 1s").await;
    assert!(said.starts_with("default: 4/year until "), "{said}");
    for node in &cluster.nodes {
        wait_until("the change has ended", DEADLINE, async || {
            let rule = &node.fetch_admin_json("/v1/limits").await?["rules"][0];
            match rule["source"] == "configuration" && rule["windows"] == json!(["3/year"]) {
                true => Ok(()),
                false => Err(rule.to_string()),
            }
        })
        .await;
    }
}

#[tokio::test]
async fn of_clients_at_their_limit_the_one_that_goes_on_asking_comes_first() {
    let cluster = Cluster::with_limit(3).node_count(2).start().await;
    for (name, denials) in [("polite", 1), ("pushy", 7), ("eager", 2)] {
        let mut client = Client::new(name);
        client
            .send_round_robin_awaiting_replication(&cluster, &cluster.nodes[..1], 3)
            .await;
        let tally = client
            .send_round_robin_awaiting_replication(&cluster, &cluster.nodes[1..], denials)
            .await;
        assert_eq!(tally.admitted(), 0);
    }
    // This node knows the clients' names although it has admitted none of their requests.
    let ranking = cluster.nodes[1]
        .fetch_admin_json("/v1/limits?sort=share")
        .await
        .unwrap();
    let rows = ranking["limits"].as_array().unwrap().iter();
    let rows: Value = rows.map(|row| json!([row["name"], row["denied_here"]])).collect();
    assert_eq!(rows, json!([["pushy", 7], ["eager", 2], ["polite", 1]]));
    let top = weir_stdout(&cluster.nodes[0], "limits top").await;
    assert!(top.contains("pushy   default  3 of 3/year  DENIED  7 "), "{top}");
}

#[tokio::test]
async fn a_wrong_address_is_answered_with_the_right_one() {
    let cluster = Cluster::with_limit(3).node_count(1).start().await;
    let clients = cluster.nodes[0].proxy_address().to_string();
    for command in ["mode", "status", "limits", "roster"] {
        let address = clients.clone();
        let run = move || binary::run_weir(&[command, "--admin", &address]);
        let output = tokio::task::spawn_blocking(run).await.expect("the command runs");
        let told = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            !output.status.success() && told.contains("is not a Weir admin API"),
            "{command}: {told}"
        );
    }
}
