//! Compares the claims of the `weir limits` commands with generated traffic while a cluster grows and shrinks. The clients have
//! spaces in their names, and one rule is a shadow rule.

#![expect(
    clippy::disallowed_methods,
    reason = "nodes notice a step of their clock after a real delay"
)]

use std::collections::BTreeSet;
use std::time::Instant;

use cluster_tests::host::clock::SettableClock;
use cluster_tests::{Cluster, DEADLINE, Node, binary, wait_until};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::command_claims::{bound_address, exchange, limits_json, rows};

/// Each name is a part of another.
const TENANTS: [&str; 4] = ["Acme", "Acme Inc", "Acme Inc Europe", "Inc"];
const LIMIT: usize = 2;
const CONFIG: &str = "
routes:
- {name: enforced, path: /enforced, respond: {body: ok}}
- {name: trial, path: /trial, respond: {body: ok}}
rules:
- {name: enforced, route: enforced, by: 'header:x-tenant', windows: 2/year}
- {name: trial, route: trial, by: 'header:x-tenant', windows: 2/year, shadow: true}
ratelimit:
  listen: 127.0.0.1:0
  domains: [{domain: edge, descriptors: [{key: tenant, rate_limit: {unit: year, requests_per_unit: 2}}]}]
";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    Enforced,
    Shadow,
    Descriptor,
}

const SOURCES: [Source; 3] = [Source::Enforced, Source::Shadow, Source::Descriptor];

impl Source {
    fn of(row: &Value) -> Self {
        match row["rule"].as_str() {
            Some("enforced") => Self::Enforced,
            Some("trial") => Self::Shadow,
            _ => Self::Descriptor,
        }
    }
}

#[derive(Debug)]
struct Request {
    source: Source,
    tenant: &'static str,
    node: String,
    /// Whether it got 429, or exceeded the shadow limit.
    is_denied: bool,
}

#[derive(Default)]
struct Traffic(Vec<Request>);

impl Traffic {
    fn of(&self, source: Source, tenant: &str) -> impl Iterator<Item = &Request> {
        self.0
            .iter()
            .filter(move |it| it.source == source && it.tenant == tenant)
    }

    async fn send(&mut self, nodes: &[Node], random: &mut StdRng) -> anyhow::Result<()> {
        for _ in 0..40 {
            let at = random.random_range(0..TENANTS.len());
            let (tenant, source) = (TENANTS[at], SOURCES[random.random_range(0..SOURCES.len())]);
            // No response shows a shadow denial. On one node, their number does not depend on replication.
            let node = &nodes[if source == Source::Shadow {
                at % 2
            } else {
                random.random_range(0..nodes.len())
            }];
            let (address, target) = match source {
                Source::Enforced => (node.proxy_address(), "/enforced".to_owned()),
                Source::Shadow => (node.proxy_address(), "/trial".to_owned()),
                Source::Descriptor => (
                    bound_address(node, "/ratelimit/listen").await,
                    format!(
                        "/v1/check?domain=edge&entry=tenant:{}",
                        tenant.replace(' ', "%20")
                    ),
                ),
            };
            let head = format!("GET {target} HTTP/1.1\r\nx-tenant: {tenant}");
            let (status, _) = exchange(TcpStream::connect(address).await?, &head, &json!({})).await?;
            assert!(
                status == 200 || status == 429 && source != Source::Shadow,
                "{source:?}: {status}"
            );
            let is_denied =
                status == 429 || source == Source::Shadow && self.of(source, tenant).count() >= LIMIT;
            self.0.push(Request {
                source,
                tenant,
                node: node.id().to_owned(),
                is_denied,
            });
        }
        Ok(())
    }

    /// Checks the denials that `node` lists for each tenant. Those of the nodes in `removed` are lost.
    async fn verify_denials(&self, node: &Node, removed: &[&str]) -> Vec<Value> {
        let mut all = Vec::new();
        for tenant in TENANTS {
            let view = wait_until("all running nodes answer", DEADLINE, async || {
                let view = limits_json(node, &["denials", tenant]).await;
                if view["missing"] == json!(removed) {
                    Ok(view)
                } else {
                    Err(view.to_string())
                }
            })
            .await;
            for source in SOURCES {
                let listed = rows(&view["denials"], |it| Source::of(it) == source);
                let kept = self
                    .of(source, tenant)
                    .filter(|it| it.is_denied && !removed.contains(&&*it.node));
                let count: u64 = listed.iter().filter_map(|it| it["count"].as_u64()).sum();
                assert_eq!(count, kept.count() as u64, "{source:?} of {tenant}: {view}");
                assert!(
                    listed.iter().all(|it| it["shadow"] == (source == Source::Shadow)),
                    "{view}"
                );
                all.extend(listed.into_iter().cloned());
            }
        }
        all
    }

    /// Checks that `show` lists the counters of each tenant and no others, and that no shadow rule decides its verdict.
    async fn verify_lookups(&self, node: &Node) {
        for tenant in TENANTS {
            wait_until(tenant, DEADLINE, async || {
                let view = limits_json(node, &["show", tenant]).await;
                let has_counters = SOURCES.into_iter().all(|source| {
                    rows(&view["windows"], |it| Source::of(it) == source).len()
                        == self.of(source, tenant).take(1).count()
                });
                let is_limited = [Source::Enforced, Source::Descriptor]
                    .into_iter()
                    .any(|source| self.of(source, tenant).count() >= LIMIT);
                let is_right = has_counters && (view["verdict"]["admits"] == false) == is_limited;
                is_right.then_some(()).ok_or_else(|| view.to_string())
            })
            .await;
        }
    }

    /// Checks that both columns of a dry run are true, and that a higher limit never denies more clients.
    async fn verify_dry_runs(&self, node: &Node) {
        for (rule, source) in [("enforced", Source::Enforced), ("trial", Source::Shadow)] {
            for limit in [1, LIMIT, 4, 7] {
                let view = limits_json(node, &["set", rule, &format!("{limit}/year"), "--dry-run"]).await;
                let after = &view["changed"][0];
                let [before, after] = [(&after["baseline"], LIMIT), (after, limit)].map(|(column, limit)| {
                    let sent = TENANTS.map(|tenant| self.of(source, tenant).count());
                    let count = column["would_be_denied"].as_u64().expect("a number");
                    let [above, reached] =
                        [limit + 1, limit].map(|least| sent.iter().filter(|it| **it >= least).count() as u64);
                    assert!(
                        count <= reached && (count >= above || column["accuracy"] != "exact"),
                        "{sent:?}: {view}"
                    );
                    count
                });
                assert!(
                    (limit > LIMIT || after >= before) && (limit < LIMIT || after <= before),
                    "{view}"
                );
            }
        }
    }
}

async fn start_cluster(clock: &SettableClock) -> Cluster {
    let key = String::from_utf8(binary::run_weir(&["keygen"]).stdout).expect("a key is text");
    let mut variables = clock.faketime_env_vars();
    // Membership forgets a node by the monotonic clock.
    variables.retain(|(name, _)| name != "FAKETIME_DONT_FAKE_MONOTONIC");
    variables.push(("WEIR_GOSSIP_KEY".to_owned(), key.trim().to_owned()));
    let mut builder = Cluster::with_limit(1).without_rate_limit().worker_threads(1);
    for index in 0..4 {
        builder = builder.environment(index, variables.clone());
    }
    // After a step of the clock, chitchat runs all the rounds that it has missed. At the default interval, they occupy the gossip
    // thread of an unoptimized node for seconds, which is longer than a command waits.
    let builder = builder.args(&["--gossip-interval", "1s"]);
    builder.config_yaml(CONFIG).start().await
}

/// Waits until the denials of the last `duration` lack no node.
async fn await_complete_denials(node: &Node, duration: &str) {
    wait_until(
        "an answer about a later time lacks nothing",
        DEADLINE,
        async || {
            let view = limits_json(node, &["denials", "--since", duration]).await;
            (view["missing"] == json!([]))
                .then_some(())
                .ok_or_else(|| view.to_string())
        },
    )
    .await;
}

#[tokio::test]
async fn commands_claim_only_what_they_know_while_a_cluster_is_scaled() {
    cluster_tests::require!(FakeTime);
    let seed = std::env::var("WEIR_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("WEIR_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let folder = tempfile::tempdir().unwrap();
    let clock = SettableClock::new(folder.path().join("clock"));
    let mut cluster = start_cluster(&clock).await;
    let mut traffic = Traffic::default();

    for is_scaled_up in [false, true] {
        if is_scaled_up {
            cluster.add_node();
            cluster.await_formed().await;
        }
        traffic.send(&cluster.nodes, &mut random).await.unwrap();
        let node = cluster.nodes.choose(&mut random).unwrap();
        let listed = traffic.verify_denials(node, &[]).await;
        assert!(
            is_scaled_up || listed.iter().all(|it| it["exact"] == true),
            "{listed:?}"
        );
        traffic.verify_lookups(node).await;
        traffic.verify_dry_runs(node).await;
    }

    let mut removed = cluster.nodes.remove(2);
    assert!(traffic.0.iter().any(|it| it.is_denied && it.node == removed.id()));
    removed.terminate();
    removed.await_exit().await;
    // Membership still lists the node.
    await_complete_denials(&cluster.nodes[0], "1s").await;
    let (mut minutes, mut stepped_at) = (0, Instant::now());
    wait_until("membership has forgotten the node", DEADLINE, async || {
        let mut states = Vec::new();
        for node in &cluster.nodes {
            let view = node.fetch_admin_json("/v1/peers").await?;
            states.extend(
                rows(&view["peers"], |it| it["node_id"] == removed.id())
                    .into_iter()
                    .map(|it| it["state"].clone()),
            );
        }
        let has_seen_step = stepped_at.elapsed() > 2 * SettableClock::UPDATE_DELAY;
        if has_seen_step && !states.is_empty() && states.iter().all(|it| it == "dead") {
            (minutes, stepped_at) = (minutes + 6, Instant::now());
            clock.set_offset_ms(minutes * 60_000);
        }
        // A step that a node notices later would expire the admin request that it is then serving.
        (states.is_empty() && has_seen_step)
            .then_some(())
            .ok_or_else(|| format!("{states:?}"))
    })
    .await;
    cluster.await_formed().await;
    for node in &cluster.nodes {
        let listed = traffic.verify_denials(node, &[removed.id()]).await;
        assert!(listed.iter().all(|it| it["exact"] == false), "{listed:?}");
        let rules: BTreeSet<_> = listed.iter().map(|it| it["rule"].as_str()).collect();
        assert_eq!(rules.len(), SOURCES.len(), "{listed:?}");
    }
    let node = &cluster.nodes[0];
    traffic.verify_dry_runs(node).await;
    assert_eq!(
        limits_json(node, &["peaks", "enforced"]).await["missing"],
        json!([removed.id()])
    );
    await_complete_denials(node, "5m").await;
}
