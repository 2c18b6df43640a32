//! A node reloads its configuration without a restart.

use std::fs;
use std::os::unix::fs::symlink;

use cluster_tests::clients::load_balancer::LoadBalancer;
use cluster_tests::clients::traffic::{ClientKind, Traffic};
use cluster_tests::{Client, Cluster, DEADLINE, Node, wait_until};

const RELOADS_METRIC: &str = "weir_config_reloads_total";

#[tokio::test]
async fn sighup_puts_a_valid_file_in_force_and_any_other_changes_nothing() {
    let headers = |hidden: bool| format!("limits:\n  hide_headers: {hidden}\n");
    let cluster = Cluster::with_limit(10)
        .node_count(1)
        .config_yaml(&headers(false))
        .start()
        .await;
    let node = &cluster.nodes[0];
    let mut client = Client::new("client");
    assert_eq!(client.get(node).await.remaining_hits(), Some(9));

    cluster.write_config("limits:\n  hide_haeders: true\n  overflow: maybe\n");
    reload_and_await_outcome(node, "refused", 1).await;
    for error in [
        "weir.yaml:2:3: limits.hide_haeders: ",
        "weir.yaml:3:13: limits.overflow: ",
    ] {
        node.await_log(error).await;
    }
    assert_eq!(client.get(node).await.remaining_hits(), Some(8));

    cluster.write_config(&format!("{}sync:\n  tick: 77ms\n", headers(true)));
    reload_and_await_outcome(node, "refused", 2).await;
    let refusal = "changing `sync.tick` requires a restart";
    node.await_log(refusal).await;
    assert_eq!(client.get(node).await.remaining_hits(), Some(7));

    cluster.write_config(&headers(true));
    reload_and_await_outcome(node, "applied", 1).await;
    assert_eq!(client.get(node).await.remaining_hits(), None);

    cluster.write_config(&headers(false));
    reload_and_await_outcome(node, "applied", 2).await;
    assert_eq!(
        client.get(node).await.remaining_hits(),
        Some(5),
        "counts are kept"
    );
}

#[tokio::test]
async fn peers_hear_that_a_node_has_another_configuration_now() {
    let cluster = Cluster::with_limit(10)
        .node_count(2)
        .config_yaml("limits:\n  ipv4_prefix: 32\n")
        .start()
        .await;
    let [a, b] = &cluster.nodes[..] else {
        panic!("a cluster of two")
    };
    await_config_agreement(a, b, true).await;
    cluster.write_config("limits:\n  ipv4_prefix: 24\n");
    reload_and_await_outcome(a, "applied", 1).await;
    await_config_agreement(a, b, false).await;
    reload_and_await_outcome(b, "applied", 1).await;
    await_config_agreement(a, b, true).await;
}

#[tokio::test]
async fn no_request_fails_over_a_hundred_reloads_under_load_and_invalid_files_change_nothing() {
    const RELOADS: u32 = 100;
    const IDENTITY: &str = Traffic::CLIENT_IDENTITY;
    let edition = |number: u32| {
        let hidden = number % 2 == 1;
        // All versions of the configuration use the same rule name, client header and period.
        let rule = format!(
            "rules: [{{name: r, by: 'header:x-client', windows: [{}/year]}}]\n",
            50_000_000 + number
        );
        format!("limits: {{hide_headers: {hidden}}}\n{rule}")
    };
    let builder = Cluster::with_limit(1).without_rate_limit().node_count(1);
    let mut cluster = builder
        .config_yaml(&edition(0))
        .args(&["--epsilon", "0"])
        .start()
        .await;
    let service = LoadBalancer::new(&cluster.nodes);
    let mut traffic = Traffic::start(3, service.endpoints());
    let (mut applied, mut refused) = (0, 0);
    while applied < RELOADS {
        // Every tenth configuration file is invalid.
        let (outcome, count) = if (applied + refused) % 10 == 9 {
            cluster.write_config(&format!("{}routes: nowhere\n", edition(applied + 1)));
            refused += 1;
            ("refused", refused)
        } else {
            applied += 1;
            cluster.write_config(&edition(applied));
            ("applied", applied)
        };
        reload_and_await_outcome(&cluster.nodes[0], outcome, count).await;
        traffic.await_more_responses(20).await;
    }
    let answered = traffic.answered_count();
    let seen = traffic.stop().await;
    println!(
        "{applied} reloads and {refused} refused ones under load: {answered} requests answered, 0 failed"
    );
    for (kind, seen) in &seen {
        println!(
            "  {kind:?}: {} requests, {} connections",
            seen.answered_count(),
            seen.opened_connection_count()
        );
        // The reloads closed no connection.
        assert!(
            *kind == ClientKind::NewConnection || seen.opened_connection_count() == 3,
            "{kind:?}"
        );
    }
    let all = seen.iter().map(|(_, seen)| seen.answered_count()).sum::<u64>();
    assert_eq!(cluster.upstream.request_count(IDENTITY), all);
    let node = &mut cluster.nodes[0];
    let limits = node
        .fetch_admin_json("/v1/limits")
        .await
        .expect("the admin API answers");
    assert_eq!(limits["limits"][0]["total"], all, "no count is lost: {limits}");
    assert!(node.is_running());
}

#[tokio::test]
async fn a_file_that_changes_is_taken_up_where_that_was_asked_for() {
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let at = |name: &str| folder.path().join(name);
    // Update the file as the kubelet updates a mounted ConfigMap, by changing the target of one symlink.
    let publish = |version: u32, yaml: &str| {
        let name = format!("..v{version}");
        fs::create_dir(at(&name)).expect("it is writable");
        fs::write(at(&name).join("weir.yaml"), yaml).expect("it is writable");
        symlink(name, at("..next")).expect("it is writable");
        fs::rename(at("..next"), at("..data")).expect("it is writable");
    };
    publish(1, "limits: {hide_headers: false}\n");
    symlink("..data/weir.yaml", at("weir.yaml")).expect("it is writable");
    let file = at("weir.yaml").display().to_string();
    let builder = Cluster::with_limit(1_000).node_count(1);
    let cluster = builder
        .args(&["--config", &file, "--reload-interval", "1s"])
        .start()
        .await;
    let node = &cluster.nodes[0];
    let mut client = Client::new("client");
    assert_eq!(client.get(node).await.remaining_hits(), Some(999));

    publish(2, "limits: {hide_headers: true}\n");
    await_reload_count(node, "applied", 1).await;
    assert_eq!(client.get(node).await.remaining_hits(), None);
    publish(3, "limits: {hide_headers: perhaps}\n");
    await_reload_count(node, "refused", 1).await;
    assert_eq!(client.get(node).await.remaining_hits(), None);
    publish(4, "limits: {hide_headers: false}\n");
    await_reload_count(node, "applied", 2).await;
    assert_eq!(client.get(node).await.remaining_hits(), Some(996));
    // The invalid file was rejected only once.
    assert_eq!(
        node.fetch_metric(RELOADS_METRIC, "outcome=\"refused\"").await,
        Ok(1.0)
    );
}

/// Sends SIGHUP, and waits until `count` reloads have ended in `outcome`.
pub(super) async fn reload_and_await_outcome(node: &Node, outcome: &str, count: u32) {
    node.reload();
    await_reload_count(node, outcome, count).await;
}

/// Waits until `count` reloads have ended in `outcome`.
async fn await_reload_count(node: &Node, outcome: &str, count: u32) {
    let label = format!("outcome=\"{outcome}\"");
    let what = format!("node {}: reload {count} is {outcome}", node.id());
    wait_until(&what, DEADLINE, async || {
        match node.fetch_metric(RELOADS_METRIC, &label).await? {
            counted if counted >= f64::from(count) => Ok(()),
            counted => Err(format!("{counted} are\n{}", node.read_log())),
        }
    })
    .await;
}

/// Waits until `a` and `b` both report that their configurations match, or that they differ if `expected` is false.
async fn await_config_agreement(a: &Node, b: &Node, expected: bool) {
    for node in [a, b] {
        let what = format!("node {} sees the configuration of the other", node.id());
        wait_until(&what, DEADLINE, async || {
            let peers = node.fetch_admin_json("/v1/peers").await?;
            match peers["peers"][0]["config_matches"].as_bool() {
                Some(matches) if matches == expected => Ok(()),
                _ => Err(peers.to_string()),
            }
        })
        .await;
    }
}
