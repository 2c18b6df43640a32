//! A request whose readings select several plans or keys is billed once, and takes its cost once from each counter.

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::{Cluster, Node};

const ROUTES: &str = "routing: {tolerant_upstreams: true}
routes:
  - {name: items, path_regex: '/v1/(?<id>[^/]+)(/.*)?', respond: {body: ok}}
";
/// Requests of which only some readings meet `SPECIAL`.
const TARGETS: [&str; 4] = [
    "v1/a/import/",
    "v1/a/IMPORT",
    "v1/a/import;x",
    "v1/a?size=s&size=xl",
];
const SPECIAL: &str = "matches: [{path: /v1/a/import}, {query: {size: xl}}]";
const REPORTED: &str = "by: 'header:x-client', report: true";

async fn start(rules: &str) -> Cluster {
    let builder = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .worker_threads(1);
    builder
        .config_yaml(&format!("{ROUTES}rules: [{rules}]"))
        .start()
        .await
}

/// Sends `target` ten times as `client`, and returns how often it is served.
async fn count_served(node: &Node, target: &str, client: &str) -> u64 {
    let mut connection = RawConnection::open(node.proxy_address())
        .await
        .expect("the node listens");
    let mut served = 0;
    for _ in 0..10 {
        served += u64::from(
            connection
                .get(target, client, "")
                .await
                .expect("the node answers")
                == 200,
        );
    }
    served
}

/// Returns the values of `column` and `used` in each row of a report.
async fn bill(node: &Node, query: &str, column: &str) -> Vec<(String, u64)> {
    let page = node
        .fetch_admin_json(&format!("/v1/usage?{query}"))
        .await
        .expect("a report");
    let rows = page["usage"].as_array().into_iter().flatten();
    rows.map(|row| {
        (
            row[column].as_str().unwrap_or_default().to_owned(),
            row["used"].as_u64().unwrap_or(0),
        )
    })
    .collect()
}

#[tokio::test]
async fn the_stricter_plan_limits_a_request_and_the_first_one_bills_it() {
    for (options, served, cost) in [
        ("hits: 1", 6, 1),
        ("hits: {by_method: {GET: 2}}", 3, 2),
        ("hits: {statuses: 2xx}", 6, 1),
        ("hits: {statuses: 2xx, hold: false}", 6, 1),
        ("algorithm: sliding, concurrent: 5, queue: {wait: 1s}", 6, 1),
        ("shadow: true", 10, 1),
    ] {
        for (counters, rule_limit, plan_limit) in [
            ("separate", 8, 6),
            ("shared", 8, 6),
            ("shared", 6, 8),
            ("shared", 6, 6),
        ] {
            let rule = format!(
                "{{name: r, {REPORTED}, windows: {rule_limit}/year, {options}, \
                 overrides: [{{name: special, {SPECIAL}, windows: {plan_limit}/year, counters: {counters}}}]}}"
            );
            let cluster = start(&rule).await;
            let node = &cluster.nodes[0];
            for (client, target) in ["ann", "bob", "cy", "dee"].into_iter().zip(TARGETS) {
                assert_eq!(
                    count_served(node, target, client).await,
                    served,
                    "{target} {rule}"
                );
                let rows = bill(node, &format!("rule=r&client={client}"), "tier").await;
                assert_eq!(rows, [("special".to_owned(), served * cost)], "{target} {rule}");
            }
        }
    }
}

#[tokio::test]
async fn one_rule_of_a_group_and_one_key_of_a_rule_bill_a_request() {
    let cluster = start(&format!(
        "{{name: special, one_of: plans, {REPORTED}, {SPECIAL}, windows: 99/year}}, \
         {{name: usual, one_of: plans, {REPORTED}, windows: 99/year}}, \
         {{name: tenant, by: 'capture:id', report: true, windows: 99/year}}"
    ))
    .await;
    let node = &cluster.nodes[0];
    for target in TARGETS.into_iter().chain(["v1/b%2Fc/x"]) {
        assert_eq!(count_served(node, target, "ann").await, 10);
    }
    for (rule, expected) in [
        ("special", &[("ann", 40)][..]),
        ("usual", &[("ann", 10)]),
        ("tenant", &[("a", 40), ("b/c", 10)]),
    ] {
        let rows = bill(node, &format!("rule={rule}"), "client").await;
        assert_eq!(
            Vec::from_iter(rows.iter().map(|(name, used)| (name.as_str(), *used))),
            expected,
            "{rule}"
        );
    }
}

#[tokio::test]
async fn a_cheaper_or_free_rule_of_a_group_does_not_take_the_bill() {
    for hits in ["1", "{statuses: [201]}"] {
        let cluster = start(&format!(
            "{{name: cheap, one_of: plans, {REPORTED}, {SPECIAL}, windows: 999/year, hits: {hits}}}, \
             {{name: usual, one_of: plans, {REPORTED}, windows: 999/year, hits: 10}}"
        ))
        .await;
        let node = &cluster.nodes[0];
        assert_eq!(count_served(node, "v1/a?size=s&size=xl", "ann").await, 10);
        for (rule, expected) in [("cheap", 0), ("usual", 100)] {
            let rows = bill(node, &format!("rule={rule}"), "client").await;
            assert_eq!(
                rows.iter().map(|(_, used)| used).sum::<u64>(),
                expected,
                "{rule}, {hits}"
            );
        }
    }
}
