//! With `min_roster: all`, a group without an active member waits for every listed node.

use std::net::UdpSocket;
use std::time::Duration;

use cluster_tests::cluster::bounded::{
    RECOVERY_WINDOWS_MAX, assert_limit_used, bounded_cluster_builder, verified_admitted_count,
};
use cluster_tests::{Client, Cluster, DEADLINE, Flood, Node, Tally, Window, binary, wait_until};

const WINDOW: Duration = Duration::from_secs(4);
const HIT_LIMIT: u64 = 30;
const CONFIG: &str = "bounded: {min_roster: all, skew: 500ms, wait: 2s}\n";

#[tokio::test]
async fn two_nodes_that_restart_while_the_third_is_cut_off_wait_for_it() {
    let builder = bounded_cluster_builder(HIT_LIMIT, WINDOW).config_yaml(CONFIG);
    let mut cluster = builder.with_gossip_proxy(1).start().await;
    cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    cluster.proxy().partition(&[cluster.nodes[0].gossip_address()]);
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    for node in &mut cluster.nodes[1..] {
        node.await_ready().await;
    }
    // With a majority, the restarted nodes would divide this window.
    let window = Window::current(WINDOW).next().next();
    let tally = flood(&cluster, "cut", window).await;
    assert_eq!(
        verified_admitted_count(&cluster, "cut", &tally, HIT_LIMIT, window),
        HIT_LIMIT / 3
    );

    cluster.proxy().partition(&[]);
    cluster.await_formed().await;
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let tally = flood(&cluster, "healed", window).await;
    assert_limit_used(&cluster, "healed", &tally, HIT_LIMIT, window);
}

#[tokio::test]
async fn a_silent_seed_is_named_until_it_is_forgotten_and_delays_no_rolling_restart() {
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
    let address = silent.local_addr().expect("it is bound").to_string();
    let builder = bounded_cluster_builder(HIT_LIMIT, WINDOW).config_yaml(CONFIG);
    let mut cluster = builder.args(&["--seed", &address]).start().await;
    let mut client = Client::new("early");
    wait_until("`no-allowance` names the seed", DEADLINE, async || {
        client.get(&cluster.nodes[0]).await;
        let status = cluster.nodes[0].fetch_admin_json("/v1/status").await?;
        let mut findings = status["findings"].as_array().into_iter().flatten();
        let is_named = findings.any(|it| it["code"] == "no-allowance" && it.to_string().contains(&address));
        is_named.then_some(()).ok_or(status.to_string())
    })
    .await;
    assert_eq!(cluster.upstream.request_count("early"), 0);
    let (listing, warnings) = run_weir_roster(&cluster, &[]).await;
    assert!(
        listing.contains(&format!("`weir roster forget {address}`")),
        "{listing}"
    );
    assert_eq!(warnings, "");

    run_weir_roster(&cluster, &["forget", &address]).await;
    cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    for index in 0..cluster.nodes.len() {
        cluster.nodes[index].restart_gracefully().await;
        cluster.await_formed().await;
    }
    let window = cluster
        .await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX)
        .await
        .next();
    let tally = flood(&cluster, "later", window).await;
    assert_limit_used(&cluster, "later", &tally, HIT_LIMIT, window);
}

#[tokio::test]
async fn a_switch_to_bounded_mode_warns_only_while_it_waits_for_a_seed() {
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
    let address = silent.local_addr().expect("it is bound").to_string();
    let builder = bounded_cluster_builder(HIT_LIMIT, WINDOW).sync_mode("gossip");
    let cluster = builder
        .config_yaml(CONFIG)
        .args(&["--seed", &address])
        .start()
        .await;
    let switch = async || {
        let output =
            binary::run_weir_with_admin(cluster.nodes[0].admin_address(), &["mode", "bounded"]).await;
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let warnings = switch().await;
    assert!(
        warnings.contains("will deny") && warnings.contains(&address),
        "{warnings}"
    );
    run_weir_roster(&cluster, &["forget", &address]).await;
    cluster.await_window_shares(WINDOW, RECOVERY_WINDOWS_MAX).await;
    assert!(!switch().await.contains("will deny"));
}

#[tokio::test]
async fn weir_roster_warns_if_a_majority_can_start_the_cluster() {
    let cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW).start().await;
    let (_, warnings) = run_weir_roster(&cluster, &[]).await;
    assert!(warnings.contains("`min_roster: all`"), "{warnings}");
}

#[tokio::test]
async fn weir_roster_warns_if_a_running_member_is_not_listed() {
    let mut cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW)
        .config_yaml(CONFIG)
        .start()
        .await;
    assert_eq!(run_weir_roster(&cluster, &[]).await.1, "");
    cluster.add_node();
    wait_until("the first node reports the unlisted one", DEADLINE, async || {
        let (_, warnings) = run_weir_roster(&cluster, &[]).await;
        warnings
            .contains("fewer than the 4 running members")
            .then_some(())
            .ok_or(warnings)
    })
    .await;
}

#[tokio::test]
async fn a_lone_node_does_not_forget_the_name_of_the_whole_cluster() {
    let name_server = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
    let address = name_server.local_addr().expect("it is bound");
    let config = format!("{CONFIG}cluster: {{dns: 'peers.test:7946'}}\ndns: {{servers: ['{address}']}}\n");
    let cluster = bounded_cluster_builder(HIT_LIMIT, WINDOW)
        .config_yaml(&config)
        .node_count(1)
        .start()
        .await;
    let args = ["roster", "forget", "peers.test:7946"];
    let output = binary::run_weir_with_admin(cluster.nodes[0].admin_address(), &args).await;
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("fix DNS"),
        "{output:?}"
    );
    assert!(
        run_weir_roster(&cluster, &[])
            .await
            .0
            .contains("the listed name peers.test:7946")
    );
}

/// Runs `weir roster` with `args` against the first node, and returns its standard output and error.
async fn run_weir_roster(cluster: &Cluster, args: &[&str]) -> (String, String) {
    let args = [&["roster"], args].concat();
    let output = binary::run_weir_with_admin(cluster.nodes[0].admin_address(), &args).await;
    assert!(output.status.success(), "weir {args:?}: {output:?}");
    [output.stdout, output.stderr]
        .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        .into()
}

async fn flood(cluster: &Cluster, identity: &str, window: Window) -> Tally {
    let flood = Flood::new(identity, cluster.proxy_addresses(), window);
    flood.request_pause(Duration::from_millis(10)).run().await
}
