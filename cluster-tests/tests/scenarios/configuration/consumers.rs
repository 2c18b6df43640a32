//! All nodes have the same consumers, and API keys can change without a restart.

use std::fs;

use cluster_tests::{Client, Cluster, DEADLINE, Node, binary, wait_until};
use hyper::StatusCode;

const HIT_LIMIT: u64 = 9;

/// Generates an API key as an operator would. Returns the key for the client and its hash for the configuration.
fn generate_api_key_and_hash() -> (String, String) {
    let output = binary::run_weir(&["keygen", "api-key"]);
    let text = String::from_utf8(output.stdout).expect("a key is text");
    let (key, hash) = text.trim_end().split_once('\n').expect("a key and its hash");
    (key.to_owned(), hash.to_owned())
}

#[tokio::test]
async fn a_consumer_has_one_limit_over_all_nodes_and_keys_and_new_ones_come_by_a_reload() {
    let consumers = tempfile::NamedTempFile::new().expect("the temporary directory is writable");
    let write = |text: &str| fs::write(consumers.path(), text).expect("the file is writable");
    let [(first, first_hash), (second, second_hash), (other, other_hash)] = [
        generate_api_key_and_hash(),
        generate_api_key_and_hash(),
        generate_api_key_and_hash(),
    ];
    let acme = format!("consumers:\n- name: acme\n  keys: ['{first_hash}', '{second_hash}']\n");
    write(&acme);
    let config = format!(
        "consumers_file: {}\nall_routes: {{auth: {{from: header:x-client}}}}\n\
         rules: [{{name: plan, by: consumer, windows: {HIT_LIMIT}/year}}]\n",
        consumers.path().display()
    );
    let cluster = Cluster::with_limit(HIT_LIMIT)
        .without_rate_limit()
        .node_count(2)
        .config_yaml(&config)
        .start()
        .await;
    let [a, b] = &cluster.nodes[..] else {
        panic!("a cluster of two")
    };
    let (mut first, mut second) = (Client::new(first), Client::new(second));
    first.get(a).await;
    assert_eq!(first.get(a).await.remaining_hits(), Some(HIT_LIMIT - 2));
    wait_until("the other node knows of both", DEADLINE, async || {
        let limits = b.fetch_admin_json("/v1/limits").await?;
        match limits["limits"][0]["total"].as_u64() {
            Some(2) => Ok(()),
            _ => Err(limits.to_string()),
        }
    })
    .await;
    assert_eq!(second.get(b).await.remaining_hits(), Some(HIT_LIMIT - 3));

    let mut other = Client::new(other);
    assert_eq!(other.get(a).await.status, StatusCode::UNAUTHORIZED);
    write(&format!("{acme}- name: other\n  keys: '{other_hash}'\n"));
    reload_and_await_outcome(a, "applied").await;
    assert_eq!(other.get(a).await.remaining_hits(), Some(HIT_LIMIT - 1));
    write("consumers: [{name: acme, keys: plain}]\n");
    reload_and_await_outcome(a, "refused").await;
    assert_eq!(other.get(a).await.remaining_hits(), Some(HIT_LIMIT - 2));
    assert!(!a.read_log().contains("plain"), "{}", a.read_log());
}

/// Starts `nodes` gateways without rules, which authenticate the consumers in the returned file.
async fn start_cluster_with_consumers(nodes: usize, consumers: &str) -> (Cluster, tempfile::NamedTempFile) {
    let file = tempfile::NamedTempFile::new().expect("the temporary directory is writable");
    fs::write(file.path(), consumers).expect("the file is writable");
    let config = format!(
        "consumers_file: {}\nall_routes: {{auth: {{from: header:x-client}}}}\n",
        file.path().display()
    );
    let builder = Cluster::with_limit(HIT_LIMIT)
        .without_rate_limit()
        .node_count(nodes);
    (builder.config_yaml(&config).start().await, file)
}

#[tokio::test]
async fn a_key_that_one_node_has_not_revoked_is_reported_until_that_node_reloads() {
    let (leaked, hash) = generate_api_key_and_hash();
    let (mut cluster, file) =
        start_cluster_with_consumers(3, &format!("consumers: [{{name: acme, keys: '{hash}'}}]")).await;
    let [a, b, c] = &cluster.nodes[..] else {
        panic!("a cluster of three")
    };
    fs::write(file.path(), "consumers: []").expect("the file is writable");
    reload_and_await_outcome(a, "applied").await;
    reload_and_await_outcome(b, "applied").await;
    let mut client = Client::new(leaked);
    assert_eq!(client.get(a).await.status, StatusCode::UNAUTHORIZED);
    assert_eq!(client.get(c).await.status, StatusCode::OK);
    for (node, peers) in [(a, "c"), (b, "c"), (c, "a, b")] {
        await_credential_mismatch_report(node, Some(peers)).await;
    }

    reload_and_await_outcome(c, "applied").await;
    assert_eq!(client.get(c).await.status, StatusCode::UNAUTHORIZED);
    for node in [a, b, c] {
        await_credential_mismatch_report(node, None).await;
    }

    // A node that starts with other credentials is reported too.
    fs::write(file.path(), "consumers: [{name: new}]").expect("the file is writable");
    cluster.add_node().await_ready().await;
    await_credential_mismatch_report(&cluster.nodes[0], Some("d")).await;
}

/// Waits until the status, the metrics and the log of `node` agree that exactly `peers` have other credentials.
async fn await_credential_mismatch_report(node: &Node, peers: Option<&str>) {
    let expected = peers.map(|peers| {
        format!(
            "consumers or credentials differ between {} and {peers}",
            node.id()
        )
    });
    wait_until("the differing credentials are reported", DEADLINE, async || {
        let status = node.fetch_admin_json("/v1/status").await?;
        let mut findings = status["findings"].as_array().into_iter().flatten();
        let finding = findings.find(|finding| finding["code"] == "credentials-differ");
        let found = finding.and_then(|finding| finding["problem"].as_str()?.split(':').next());
        let gauge = node.fetch_metric("weir_problems", "credentials-differ").await?;
        let is_logged = node.read_log().contains("credentials-differ");
        match found == expected.as_deref() && (gauge > 0.0) == peers.is_some() && is_logged {
            true => Ok(()),
            false => Err(format!("{status}, gauge {gauge}\n{}", node.read_log())),
        }
    })
    .await;
}

#[tokio::test]
async fn an_expired_key_gets_401_and_a_warning_from_the_check() {
    let [(expired, expired_hash), (valid, valid_hash)] =
        [generate_api_key_and_hash(), generate_api_key_and_hash()];
    let consumers = format!(
        "consumers:\n- name: acme\n  keys:\n  - {{hash: '{expired_hash}', expires: 2001-01-01T00:00:00Z}}\n  \
         - {{hash: '{valid_hash}', expires: 2999-01-01T00:00:00Z}}\n"
    );
    let (cluster, file) = start_cluster_with_consumers(1, &consumers).await;
    for (key, status) in [(expired, StatusCode::UNAUTHORIZED), (valid, StatusCode::OK)] {
        assert_eq!(Client::new(key).get(&cluster.nodes[0]).await.status, status);
    }
    let path = file.path().to_str().expect("a name in UTF-8");
    let checked = binary::run_weir(&[
        "check",
        "--skip-files",
        "--config",
        path,
        "--upstream",
        "http://127.0.0.1:9",
    ]);
    let warnings = String::from_utf8_lossy(&checked.stderr);
    assert!(checked.status.success(), "{warnings}");
    assert_eq!(warnings.matches("expired at").count(), 1, "{warnings}");
    assert!(warnings.contains("consumers[0].keys[0].expires"), "{warnings}");
}

/// Sends SIGHUP, and waits until a reload has ended in `outcome`.
async fn reload_and_await_outcome(node: &Node, outcome: &str) {
    node.reload();
    wait_until("the node has read its files anew", DEADLINE, async || {
        let label = format!("outcome=\"{outcome}\"");
        match node.fetch_metric("weir_config_reloads_total", &label).await? {
            counted if counted >= 1.0 => Ok(()),
            _ => Err(node.read_log()),
        }
    })
    .await;
}
