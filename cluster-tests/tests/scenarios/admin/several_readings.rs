//! A request whose readings select several plans or keys is billed once, and takes its cost once from each counter.

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::{Cluster, DEADLINE, Node, wait_until};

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

/// Returns the total usage of each of `rules`, once no cost is pending.
async fn settled_totals<const N: usize>(node: &Node, rules: [&str; N]) -> [u64; N] {
    let mut totals = [0; N];
    for (total, rule) in totals.iter_mut().zip(rules) {
        wait_until("all costs are settled", DEADLINE, async || {
            let page = node.fetch_admin_json(&format!("/v1/usage?rule={rule}")).await?;
            let mut gaps = page["gaps"].as_array().into_iter().flatten();
            gaps.all(|gap| gap["cause"] != "pending")
                .then_some(())
                .ok_or(page.to_string())
        })
        .await;
        *total = bill(node, &format!("rule={rule}"), "client")
            .await
            .iter()
            .map(|(_, used)| used)
            .sum();
    }
    totals
}

/// The upstream answers 200 with the header `Content-Length: 6`, and reports no token usage.
#[tokio::test]
async fn a_group_bills_the_highest_final_cost_once_and_no_status_without_a_response() {
    const LENGTH: &str = "{response_header: content-length}";
    // The bills of the two rules for an answered request, and for an abandoned one.
    for (special, usual, answered, abandoned) in [
        ("{statuses: 2xx}", "1", [1, 0], [0, 1]),
        (
            "{statuses: 2xx}",
            "{statuses: [200, 201], all: 2}",
            [0, 2],
            [0, 0],
        ),
        ("{statuses: 4xx, all: 9}", "{by_method: {GET: 3}}", [0, 3], [0, 3]),
        ("{by_method: {GET: 4}}", "3", [4, 0], [4, 0]),
        ("5", LENGTH, [0, 6], [5, 0]),
        ("{statuses: 2xx, all: 2, hold: false}", "1", [2, 0], [0, 1]),
        ("{usage: tokens, all: 50}", LENGTH, [50, 0], [50, 0]),
        ("{usage: tokens, all: 5}", LENGTH, [0, 6], [5, 0]),
    ] {
        let config = format!(
            "rules: [{{name: special, one_of: plans, {REPORTED}, {SPECIAL}, windows: 999/year, hits: {special}}}, \
             {{name: usual, one_of: plans, {REPORTED}, windows: 999/year, hits: {usual}}}]"
        );
        let cluster = start_with_upstream(&config).await;
        let node = &cluster.nodes[0];
        assert_eq!(count_served(node, TARGETS[3], "ann").await, 10);
        let served = answered.map(|cost| 10 * cost);
        assert_eq!(
            settled_totals(node, ["special", "usual"]).await,
            served,
            "{config}"
        );
        abandon_request(&cluster, TARGETS[3]).await;
        let all = [0, 1].map(|at| served[at] + abandoned[at]);
        assert_eq!(settled_totals(node, ["special", "usual"]).await, all, "{config}");
    }
}

#[tokio::test]
async fn an_abandoned_request_keeps_its_hold_but_is_billed_only_without_a_status_filter() {
    let cluster = start_with_upstream(&format!(
        "rules: [{{name: successes, {REPORTED}, windows: 3/year, hits: {{statuses: 2xx}}}}, \
         {{name: header, {REPORTED}, windows: 99/year, hits: {{response_header: x-cost}}}}]"
    ))
    .await;
    let node = &cluster.nodes[0];
    abandon_request(&cluster, "").await;
    assert_eq!(settled_totals(node, ["successes", "header"]).await, [0, 1]);
    assert_eq!(count_served(node, "", "ann").await, 2);
    assert_eq!(settled_totals(node, ["successes", "header"]).await, [2, 3]);
}

async fn start_with_upstream(config: &str) -> Cluster {
    let builder = Cluster::with_limit(1).without_rate_limit().node_count(1);
    builder.worker_threads(1).config_yaml(config).start().await
}

/// Sends a request of `ann`, and disconnects while the upstream holds its response back.
async fn abandon_request(cluster: &Cluster, target: &str) {
    let (node, upstream) = (&cluster.nodes[0], &cluster.upstream);
    upstream.hold_responses();
    let mut connection = RawConnection::open(node.proxy_address())
        .await
        .expect("the node listens");
    connection.send(target, "ann", "").await.expect("the node reads");
    wait_until("the upstream has the request", DEADLINE, async || {
        (upstream.held_response_count() > 0)
            .then_some(())
            .ok_or_else(String::new)
    })
    .await;
    drop(connection);
    wait_until("the node has seen the client go", DEADLINE, async || {
        let count = node.fetch_metric("weir_requests_in_flight", "").await?;
        (count < 1.0).then_some(()).ok_or_else(String::new)
    })
    .await;
    upstream.release_responses();
}
