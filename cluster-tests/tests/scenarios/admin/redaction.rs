//! The output of a running node contains no configured secrets and no non-text client data.

use cluster_tests::http_client::fetch;
use cluster_tests::{Client, Cluster, DEADLINE, wait_until};

/// The prefix of every secret in these tests.
const SECRET_PREFIX: &str = "hush";

const CONFIG: &str = "
cluster: {identity_secret: hush-identity}
limits: {exempt: ['header:x-internal=hush-exempt']}
access_log: {format: json}
rules:
  - {name: all, by: all, windows: 1000/year, denied: {headers: {x-note: hush-denied}}, deny: ['header:x-bad=hush-deny']}
routes:
  - name: changed
    upstream: default
    request_headers: {set: {authorization: Bearer hush-header}}
    request_query: {set: {api_key: hush-parameter}}
    response_headers: {default: {x-frame: hush-response}}
  - {name: matched, path_prefix: /matched, upstream: default, headers: {x-key: hush-match}}
  - {name: answered, path_prefix: /answered, respond: {body: hush-body}}
";

#[tokio::test]
async fn no_route_of_the_admin_api_and_no_line_of_a_log_has_a_secret() {
    let cluster = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .args(&["--log", "debug"])
        .config_yaml(CONFIG)
        .start()
        .await;
    let [node] = &cluster.nodes[..] else {
        panic!("a cluster of one")
    };
    assert_eq!(Client::new("anybody").get(node).await.status, 200);
    // The errors for a rejected configuration refer to individual lines, and must not reveal secrets.
    cluster.write_config(
        &CONFIG
            .replace("hush-header", "hush-héader")
            .replace("1000/year", "x"),
    );
    node.reload();
    wait_until("the node has refused it", DEADLINE, async || {
        match node
            .fetch_metric("weir_config_reloads_total", "outcome=\"refused\"")
            .await?
        {
            counted if counted >= 1.0 => Ok(()),
            _ => Err(node.read_log()),
        }
    })
    .await;

    let unknown = fetch(node.admin_address(), "/nowhere").await.expect("it answers");
    let known: serde_json::Value = serde_json::from_slice(&unknown.body).expect("it lists its paths");
    let paths = known["paths"].as_array().expect("it lists its paths");
    assert!(paths.len() > 10, "{known}");
    for path in paths.iter().filter_map(|path| path.as_str()) {
        let answer = fetch(node.admin_address(), path).await.expect("it answers");
        let body = String::from_utf8_lossy(&answer.body);
        assert!(!body.contains(SECRET_PREFIX), "{path}: {body}");
        assert!(path != "/v1/config" || body.contains("(redacted)"), "{body}");
    }
    node.await_log("configuration reload failed").await;
    node.await_log("\"route\":\"changed\"").await;
    let log = node.read_log();
    assert!(!log.contains(SECRET_PREFIX), "{log}");
}
