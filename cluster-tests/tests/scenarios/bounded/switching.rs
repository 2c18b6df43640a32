//! A switch to or from bounded mode during a long window leaves every client its limit.

use cluster_tests::admin::fetch_finding_codes;
use cluster_tests::{Client, Cluster, DEADLINE, binary, wait_until};

const LIMIT: u64 = 12;

async fn start(mode: &'static str, nodes: usize) -> Cluster {
    let builder = Cluster::with_limit(LIMIT).rate_limit(LIMIT, "year");
    let builder = builder.config_yaml("bounded: {allow_long_windows: true, wait: 1s}");
    builder.sync_mode(mode).node_count(nodes).start().await
}

async fn weir(cluster: &Cluster, args: &[&str]) -> String {
    let output = binary::run_weir_with_admin(cluster.nodes[0].admin_address(), args).await;
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Sends `count` requests to the nodes in turn, and returns how many of the client's requests have reached the upstream.
async fn send(cluster: &Cluster, client: &str, count: usize) -> u64 {
    Client::new(client).send_round_robin(&cluster.nodes, count).await;
    cluster.upstream.request_count(client)
}

async fn await_finding(cluster: &Cluster, code: &str, is_expected: bool) {
    for node in &cluster.nodes {
        wait_until(code, DEADLINE, async || {
            let count = node.fetch_metric("weir_problems", code).await.unwrap_or(0.0);
            let codes = fetch_finding_codes(node.admin_address()).await?;
            let seen = [count > 0.0, codes.iter().any(|it| it == code)];
            (seen == [is_expected; 2])
                .then_some(())
                .ok_or(format!("{codes:?}"))
        })
        .await;
    }
}

/// Checks that `client` gets exactly the rest of its limit. Without leases, that needs the counts to have arrived.
async fn assert_gets_rest_of_limit(cluster: &Cluster, client: &str) {
    let rest = LIMIT - cluster.upstream.request_count(client);
    assert_eq!(send(cluster, client, rest as usize).await, LIMIT);
    cluster.await_hits_replicated(client).await;
    assert_eq!(send(cluster, client, 6).await, LIMIT);
}

async fn restart_in_bounded_mode(cluster: &mut Cluster) {
    for index in 0..cluster.nodes.len() {
        cluster.nodes[index].set_sync_mode("bounded");
        cluster.nodes[index].restart_gracefully().await;
        cluster.await_formed().await;
        assert_gets_rest_of_limit(cluster, &format!("after-{index}")).await;
    }
}

#[tokio::test]
async fn a_window_keeps_gossip_mode_through_the_restarts_after_a_switch() {
    let mut cluster = start("gossip", 3).await;
    weir(&cluster, &["mode", "bounded"]).await;
    let status = cluster.nodes[1]
        .fetch_admin_json("/v1/status")
        .await
        .expect("the node responds");
    let findings = status["findings"].to_string();
    assert!(
        findings.contains("bounded mode is not fully active until"),
        "{findings}"
    );
    restart_in_bounded_mode(&mut cluster).await;
}

#[tokio::test]
async fn a_window_keeps_gossip_mode_if_only_the_configuration_changes() {
    restart_in_bounded_mode(&mut start("gossip", 3).await).await;
}

#[tokio::test]
async fn an_outage_is_reported_and_an_immediate_switch_ends_it_for_the_whole_window() {
    let mut cluster = start("bounded", 3).await;
    assert_eq!(send(&cluster, "denied", 6).await, 0);
    await_finding(&cluster, "no-allowance", true).await;
    weir(&cluster, &["mode", "gossip"]).await;
    assert_eq!(send(&cluster, "denied", 6).await, 0, "the guarantee still holds");

    let notice = weir(&cluster, &["mode", "gossip", "--now"]).await;
    assert!(notice.contains("given up their guarantee"), "{notice}");
    await_finding(&cluster, "guarantee-suspended", true).await;
    await_finding(&cluster, "no-allowance", false).await;
    assert_gets_rest_of_limit(&cluster, "denied").await;

    weir(&cluster, &["mode", "bounded"]).await;
    restart_in_bounded_mode(&mut cluster).await;
}

#[tokio::test]
async fn transferred_allowance_is_neither_an_outage_nor_usage() {
    // The first node takes the whole limit, so the others depend on its grants.
    let mut cluster = start("bounded", 1).await;
    for _ in 0..2 {
        cluster.add_node().await_ready().await;
    }
    cluster.await_formed().await;
    assert_eq!(send(&cluster, "light", 3).await, 3);
    assert_eq!(send(&cluster, "heavy", 30).await, LIMIT);
    await_finding(&cluster, "no-allowance", false).await;

    weir(&cluster, &["mode", "gossip", "--now"]).await;
    await_finding(&cluster, "guarantee-suspended", true).await;
    assert_gets_rest_of_limit(&cluster, "light").await;
    assert_gets_rest_of_limit(&cluster, "heavy").await;
}

#[tokio::test]
async fn allowance_that_a_crash_has_lost_is_reported_after_the_node_is_back() {
    let mut cluster = start("bounded", 1).await;
    cluster.add_node().await_ready().await;
    cluster.await_formed().await;
    // The second node's request moves half of the allowance there.
    assert_eq!(send(&cluster, "honest", 2).await, 2);
    cluster.await_hits_replicated("honest").await;
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    cluster.nodes[1].await_ready().await;
    cluster.await_formed().await;

    assert!(send(&cluster, "honest", 10).await < LIMIT);
    await_finding(&cluster, "allowance-lost", true).await;
    weir(&cluster, &["mode", "gossip", "--now"]).await;
    await_finding(&cluster, "allowance-lost", false).await;
    assert_gets_rest_of_limit(&cluster, "honest").await;
}

#[tokio::test]
async fn commands_say_that_a_bounded_window_delays_them_and_apply_after_an_immediate_switch() {
    let mut cluster = start("bounded", 1).await;
    cluster.add_node().await_ready().await;
    cluster.await_formed().await;
    assert_eq!(send(&cluster, "acme", 3).await, 3);
    let set_client_limit = ["limits", "set", "default", "30/year", "--client", "acme"];

    weir(&cluster, &["mode", "gossip"]).await;
    let delayed = weir(&cluster, &["limits", "set", "default", "20/year"]).await;
    assert!(
        delayed.contains("active for windows that start after"),
        "{delayed}"
    );
    let stored = binary::run_weir_with_admin(cluster.nodes[0].admin_address(), &set_client_limit).await;
    let warning = String::from_utf8_lossy(&stored.stderr);
    assert!(
        stored.status.success() && warning.contains("applies to windows that start after"),
        "{stored:?}"
    );

    weir(&cluster, &["mode", "gossip", "--now"]).await;
    await_finding(&cluster, "guarantee-suspended", true).await;
    assert_eq!(send(&cluster, "other", 40).await, 20);
    assert_eq!(send(&cluster, "acme", 40).await, 30);
    weir(&cluster, &["limits", "reset", "default", "acme"]).await;
    assert_eq!(send(&cluster, "acme", 40).await, 60);
}
