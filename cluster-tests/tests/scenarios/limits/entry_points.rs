//! One table of rules and faults gives the same decisions on the gateway, forward auth and `/v1/check`.

use std::net::SocketAddr;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::host::clock;
use cluster_tests::{Cluster, DEADLINE, Node, binary, wait_until};
use futures_util::future::join_all;
use serde_json::{Value, json};

/// The configuration under test. Each rule applies to a route with the same name. The API key of `ann` is `secret`.
const CONFIG: &str = "
listen: [127.0.0.1:0, {address: 127.0.0.1:0, forward_auth: true}]
ratelimit: {listen: 127.0.0.1:0, token: a-token-for-this-test}
proxy: {trusted_proxies: [127.0.0.1]}
limits: {exempt: [10.4.0.0/16], deny: [10.5.0.0/16]}
consumers:
  - {name: ann, groups: [paid], keys: ['sha256:2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b']}
rules:
  - name: lists
    route: lists
    windows: 2/year
    for: [10.0.0.0/8]
    exempt: [10.1.0.0/16]
    deny: [10.2.0.0/16]
    overrides: [{name: office, for: [10.3.0.0/16], windows: 3/year}]
  - name: plan
    route: plan
    by: header:x-client
    windows: 1/year
    overrides: [{name: paid, for: 'group:paid', windows: 3/year}]
  - {name: cost, route: cost, windows: 3/year, hits: 2}
  - {name: bucket, route: bucket, rate: 1/hour, burst: 2}
  - {name: queue, route: queue, rate: 10/second, burst: 1, queue: {wait: 20s}}
  - {name: ban, route: ban, windows: 1/year, ban: {after: 1/hour, for: 1h}}
  - {name: shadow, route: shadow, windows: 1/year, shadow: true, deny: [10.2.0.0/16]}
  - {name: skip, route: skip, by: 'cookie:id', windows: 1/year, missing: skip}
  - {name: deny, route: deny, by: 'cookie:id', windows: 1/year, missing: deny}
  - {name: fallback, route: fallback, by: 'cookie:id', windows: 1/year}
  - {name: burst, route: burst, windows: 10/year}
";

/// The test cases: a rule, the client's network, and the expected statuses of four consecutive requests.
const EXPECTED_STATUS_CASES: [(&str, &str, [u16; 4]); 19] = [
    ("lists", "10.0", [200, 200, 429, 429]),
    ("lists", "10.1", [200; 4]),
    ("lists", "10.2", [403; 4]),
    ("lists", "10.3", [200, 200, 200, 429]),
    ("lists", "10.4", [200; 4]),
    ("lists", "10.5", [403; 4]),
    ("lists", "11.0", [200; 4]),
    ("plan", "10.0", [200, 200, 200, 429]),
    ("plan", "10.5", [403; 4]),
    ("cost", "10.0", [200, 429, 429, 429]),
    ("bucket", "10.0", [200, 200, 429, 429]),
    ("queue", "10.0", [200; 4]),
    ("ban", "10.0", [200, 429, 429, 429]),
    ("shadow", "10.0", [200; 4]),
    ("shadow", "10.2", [200; 4]),
    ("skip", "10.0", [200; 4]),
    ("deny", "10.0", [403; 4]),
    ("deny", "10.4", [200; 4]),
    ("fallback", "10.0", [200, 429, 429, 429]),
];

#[derive(Clone, Copy, Debug)]
enum EntryPoint {
    Gateway,
    ForwardAuth,
    HttpCheckApi,
    /// A call of `/v1/check` that passes the limit of the rule `burst` inline.
    HttpCheckWithInlineLimit,
}

/// The addresses of the gateway, forward auth and the rate limit service of a node.
type EntryPointAddresses = [SocketAddr; 3];

pub(super) async fn fetch_entry_point_addresses(node: &Node) -> EntryPointAddresses {
    let config = node
        .fetch_admin_json("/v1/config")
        .await
        .expect("the admin API answers");
    let addresses = [
        &config["listen"][0],
        &config["listen"][1]["address"],
        &config["ratelimit"]["listen"],
    ];
    addresses.map(|address| {
        address
            .as_str()
            .and_then(|it| it.parse().ok())
            .expect("an address")
    })
}

async fn start_cluster(rules: &str) -> (Cluster, Vec<EntryPointAddresses>) {
    let names = EXPECTED_STATUS_CASES.iter().map(|row| row.0).chain(["burst"]);
    let route = |name| {
        format!(
            "{{name: {name}, path: /{name}, upstream: default, auth: {}}}",
            if name == "plan" { "on" } else { "off" }
        )
    };
    let routes = names.map(route).collect::<std::collections::BTreeSet<_>>();
    let config = format!("{CONFIG}{rules}routes: [{}]", Vec::from_iter(routes).join(", "));
    let mut builder = Cluster::with_limit(1)
        .without_rate_limit()
        .listen_from_config()
        .worker_threads(1);
    // Nodes exchange the names of clients only in encrypted gossip.
    let key = String::from_utf8(binary::run_weir(&["keygen"]).stdout).expect("a key is text");
    for index in 0..3 {
        builder = builder.environment(index, vec![("WEIR_GOSSIP_KEY".to_owned(), key.trim().to_owned())]);
    }
    let cluster = builder.with_gossip_proxy(1).config_yaml(&config).start().await;
    let nodes = join_all(cluster.nodes.iter().map(fetch_entry_point_addresses)).await;
    (cluster, nodes)
}

fn next_client_ip(network: &str) -> String {
    static NEXT_CLIENT_NUMBER: AtomicU16 = AtomicU16::new(1);
    let [high, low] = NEXT_CLIENT_NUMBER.fetch_add(1, Relaxed).to_be_bytes();
    format!("{network}.{high}.{low}")
}

async fn send_via_entry_point(
    entry: EntryPoint,
    node: &EntryPointAddresses,
    rule: &str,
    client: &str,
) -> u16 {
    let request = format!("x-forwarded-for: {client}\r\nx-api-key: secret\r\n");
    let original = format!("x-forwarded-method: GET\r\nx-forwarded-host: a\r\nx-forwarded-uri: /{rule}\r\n");
    let token = "authorization: Bearer a-token-for-this-test\r\n".to_owned();
    let key = match rule {
        "skip" | "deny" | "fallback" => String::new(),
        _ => format!("&key={client}"),
    };
    let facts = format!("ip={client}&consumer=ann{key}");
    let (address, target, headers) = match entry {
        EntryPoint::Gateway => (node[0], rule.to_owned(), request),
        EntryPoint::ForwardAuth => (node[1], String::new(), request + &original),
        EntryPoint::HttpCheckApi => (node[2], format!("v1/check?rule={rule}&queue=true&{facts}"), token),
        EntryPoint::HttpCheckWithInlineLimit => {
            (node[2], format!("v1/check?name=n&limit=10/year&{facts}"), token)
        }
    };
    let headers = format!("{headers}x-request-id: id-{client}\r\n");
    let mut connection = RawConnection::open(address).await.expect("the node listens");
    connection
        .get(&target, client, &headers)
        .await
        .expect("a response")
}

/// Sends each row of the table, and a burst, through each entry point of `nodes`.
async fn assert_entry_points_agree(cluster: &Cluster, nodes: &[EntryPointAddresses], fault: &str) {
    for entry in [
        EntryPoint::Gateway,
        EntryPoint::ForwardAuth,
        EntryPoint::HttpCheckApi,
    ] {
        let row = async |&(rule, network, expected): &(&str, &str, [u16; 4])| {
            let (client, mut statuses) = (next_client_ip(network), Vec::new());
            for node in nodes.iter().cycle().take(expected.len()) {
                statuses.push(send_via_entry_point(entry, node, rule, &client).await);
            }
            let is_right = statuses == expected;
            is_right
                .then_some(())
                .ok_or(format!("{entry:?}, {rule}, {network}: {statuses:?}"))
        };
        let table = async |_: &str| {
            join_all(EXPECTED_STATUS_CASES.iter().map(&row))
                .await
                .into_iter()
                .collect()
        };
        cluster.run_trials(fault, 1, table).await;
    }
    for entry in [
        EntryPoint::Gateway,
        EntryPoint::ForwardAuth,
        EntryPoint::HttpCheckApi,
        EntryPoint::HttpCheckWithInlineLimit,
    ] {
        let burst = async |_: &str| {
            let (client, nodes) = (next_client_ip("10.0"), nodes.iter().cycle().take(45));
            let statuses =
                join_all(nodes.map(|node| send_via_entry_point(entry, node, "burst", &client))).await;
            let count = |status| statuses.iter().filter(|it| **it == status).count();
            let is_right = (count(200), count(429)) == (10, 35);
            is_right.then_some(()).ok_or(format!("{entry:?}: {statuses:?}"))
        };
        cluster.run_trials(fault, 1, burst).await;
    }
}

async fn fetch_finding_codes(node: &Node) -> Result<Vec<Value>, String> {
    let status = node.fetch_admin_json("/v1/status").await?;
    let findings = status["findings"].as_array().into_iter().flatten();
    Ok(findings.map(|finding| finding["code"].clone()).collect())
}

async fn await_status_finding(node: &Node, code: &str) {
    wait_until(code, DEADLINE, async || {
        let codes = fetch_finding_codes(node).await?;
        codes
            .contains(&code.into())
            .then_some(())
            .ok_or(format!("{codes:?}"))
    })
    .await;
}

#[tokio::test]
async fn all_entry_points_decide_alike_nearby_between_regions_after_a_crash_and_in_a_partition() {
    let (mut cluster, nodes) = start_cluster("").await;
    assert_entry_points_agree(&cluster, &nodes, "no fault").await;
    cluster.proxy().set_impairment(Impairment {
        latency: Duration::from_millis(20),
        ..Impairment::default()
    });
    assert_entry_points_agree(&cluster, &nodes, "40 ms apart").await;
    let codes = fetch_finding_codes(&cluster.nodes[0]).await.unwrap();
    let is_unfounded = |code: &Value| {
        code.as_str()
            .is_some_and(|it| it.contains("check") || it.contains("service"))
    };
    assert!(!codes.iter().any(is_unfounded), "{codes:?}");
    cluster.nodes[2].kill();
    await_status_finding(&cluster.nodes[0], "node-silent").await;
    assert_entry_points_agree(&cluster, &nodes[..2], "a crashed node").await;
    cluster.proxy().partition(&[cluster.nodes[0].gossip_address()]);
    await_status_finding(&cluster.nodes[0], "alone").await;
    assert_entry_points_agree(&cluster, &nodes[..1], "a partition").await;
}

#[tokio::test]
async fn a_limit_that_an_entry_point_cannot_enforce_is_a_finding() {
    let (cluster, nodes) = start_cluster("  - {name: slots, route: cost, concurrent: 1}\n").await;
    let node = &cluster.nodes[0];
    await_status_finding(node, "forward-auth-incomplete").await;
    assert_eq!(
        send_via_entry_point(EntryPoint::ForwardAuth, &nodes[0], "cost", "10.0.0.1").await,
        200
    );
    await_status_finding(node, "concurrency-not-enforced").await;
    let mut connection = RawConnection::open(nodes[0][2]).await.unwrap();
    let token = "authorization: Bearer a-token-for-this-test\r\n";
    assert_eq!(
        connection.get("v1/check?rule=fallback", "", token).await.unwrap(),
        200
    );
    await_status_finding(node, "check-without-key").await;
    await_status_finding(node, "check-incomplete").await;
    assert_eq!(
        node.fetch_metric("weir_ratelimit_checks_without_key_total", "")
            .await,
        Ok(1.0)
    );
}

#[tokio::test]
async fn a_limit_in_the_call_holds_for_checks_that_wait_into_the_next_window() {
    let (cluster, nodes) = start_cluster("").await;
    cluster.proxy().set_impairment(Impairment {
        latency: Duration::from_millis(60),
        ..Impairment::default()
    });
    let burst = async |_: &str| {
        let target = format!("v1/check?name=n&limit=2/second&key={}", next_client_ip("10.0"));
        let check = async |node: &EntryPointAddresses| {
            let mut connection = RawConnection::open(node[2]).await.unwrap();
            connection
                .get(&target, "", "authorization: Bearer a-token-for-this-test\r\n")
                .await
                .unwrap()
        };
        // The burst starts less than a round trip before the window ends.
        tokio::time::sleep(Duration::from_millis((1940 - clock::now_unix_ms() % 1000) % 1000)).await;
        let first = clock::now_unix_ms() / 1000;
        let statuses = join_all(nodes.iter().cycle().take(30).map(check)).await;
        let admitted = statuses.iter().filter(|it| **it == 200).count() as u64;
        let is_right = (1..=2 * (clock::now_unix_ms() / 1000 - first + 1)).contains(&admitted);
        is_right.then_some(()).ok_or(format!("{statuses:?}"))
    };
    cluster.run_trials("rollover", 3, burst).await;
}

#[tokio::test]
async fn usage_is_reported_without_a_hold_and_from_each_entry_point() {
    let rule = "  - {name: billed, route: shadow, windows: 9/year, report: true, hits: {statuses: [2xx], hold: false}}\n";
    let (cluster, nodes) = start_cluster(rule).await;
    for (entry, node, rule) in [
        (EntryPoint::Gateway, 0, "shadow"),
        (EntryPoint::ForwardAuth, 1, "shadow"),
        (EntryPoint::HttpCheckApi, 2, "billed"),
    ] {
        assert_eq!(
            send_via_entry_point(entry, &nodes[node], rule, "10.0.0.1").await,
            200
        );
    }
    wait_until("the report has all three", DEADLINE, async || {
        let output = binary::run_weir_with_admin(
            cluster.nodes[0].admin_address(),
            &["usage", "--rule", "billed", "--format", "csv"],
        )
        .await;
        let text = String::from_utf8_lossy(&output.stdout);
        let mut rows = text.lines().map(|line| line.split(',').collect::<Vec<_>>());
        let is_found = rows.any(|row| row.contains(&"3") && row.contains(&"9"));
        is_found.then_some(()).ok_or(format!("{output:?}"))
    })
    .await;
}

#[tokio::test]
async fn denials_and_peaks_of_all_entry_points_are_found_from_another_node() {
    let (cluster, nodes) = start_cluster("").await;
    let get = async |path: String| cluster.nodes[1].fetch_admin_json(&path).await.expect("an answer");
    // Each case has a rule, a network, the denials of four requests, and their demand.
    let cases = [
        (
            "lists",
            "10.2",
            json!([["lists", null, "deny-list", false, 4]]),
            None,
        ),
        (
            "lists",
            "10.3",
            json!([["lists/office", "3/year", "limit", false, 1]]),
            Some(4),
        ),
        ("lists", "10.4", json!([]), None),
        ("lists", "10.5", json!([["*", null, "deny-list", false, 4]]), None),
        (
            "cost",
            "10.0",
            json!([["cost", "3/year", "limit", false, 3]]),
            Some(8),
        ),
        (
            "bucket",
            "10.0",
            json!([["bucket", "1/hour burst 2", "limit", false, 2]]),
            None,
        ),
        (
            "shadow",
            "10.0",
            json!([["shadow", "1/year", "limit", true, 3]]),
            Some(4),
        ),
        (
            "shadow",
            "10.2",
            json!([["shadow", null, "rejected", true, 4]]),
            None,
        ),
        (
            "deny",
            "10.0",
            json!([["deny", null, "unidentified", false, 4]]),
            None,
        ),
    ];
    for entry in [
        EntryPoint::Gateway,
        EntryPoint::ForwardAuth,
        EntryPoint::HttpCheckApi,
    ] {
        for (rule, network, expected, demand) in &cases {
            let client = next_client_ip(network);
            for _ in 0..4 {
                send_via_entry_point(entry, &nodes[0], rule, &client).await;
            }
            for filter in ["client=", "request=id-"] {
                let view = get(format!("/v1/denials?{filter}{client}")).await;
                let rows = view["denials"].as_array().expect("a list").iter();
                let rows = rows
                    .map(|it| json!(["rule", "limit", "reason", "shadow", "count"].map(|name| &it[name])));
                assert_eq!(
                    Value::from_iter(rows),
                    *expected,
                    "{entry:?}, {filter}{client}: {view}"
                );
            }
            if let Some(demand) = demand {
                let view = get(format!(
                    "/v1/peaks?rule={}",
                    expected[0][0].as_str().expect("a rule")
                ))
                .await;
                let mut peaks = view["limits"][0]["clients"].as_array().expect("a list").iter();
                let peak = peaks
                    .find(|it| it["name"] == client)
                    .map(|it| json!([it["demand"], it["exact"]]));
                assert_eq!(peak, Some(json!([demand, true])), "{entry:?}, {client}: {view}");
            }
        }
    }
}
