//! Measures how accurately real nodes enforce a limit. `scripts/bench-sync` runs this benchmark and records its output.
//! Arguments select the parts to run.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures with real clocks")]

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster_tests::cluster::builder::ClusterBuilder;
use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::{Burst, Client, Cluster, HttpResponse, Node};
use hyper::StatusCode;
use tokio::time::{Instant, sleep, sleep_until};

/// The number of runs of the sequential client for each limit.
const SEQUENTIAL_RUNS_PER_LIMIT: usize = 20;

/// The rate of the steady load. The load runs for 8.8 seconds against a limit of 5,000 requests per ten seconds.
const STEADY_REQUESTS_PER_SECOND: u32 = 2_500;
const REQUEST_COUNT: u32 = 22_000;
const STEADY_HIT_LIMIT: u64 = 5_000;
const CONNECTION_COUNT: u32 = 48;

/// The number of bursts for each limit. Each burst sends `OFFERED_LIMIT_MULTIPLE` times the limit.
const BURSTS_PER_LIMIT: usize = 15;
const OFFERED_LIMIT_MULTIPLE: u64 = 4;

/// The number of requests to each node, each from a new client. A node sends this many counts immediately before it starts to
/// batch them.
const FIRST_REQUESTS_PER_NODE: usize = 12;

const FLOOD_REQUESTS: usize = 30_000;
const FLOOD_ROUNDS: usize = 3;

/// The wait after startup, during which the nodes measure their round-trip times.
const STARTUP_WAIT: Duration = Duration::from_secs(1);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // Ignore the flags that Cargo adds.
    let named: Vec<String> = std::env::args()
        .skip(1)
        .filter(|name| !name.starts_with('-'))
        .collect();
    let is_wanted = |part: &str| named.is_empty() || named.iter().any(|name| name == part);
    if is_wanted("sequential") {
        println!(
            "one client, one request after the other, round robin over 3 nodes: admitted / L, {SEQUENTIAL_RUNS_PER_LIMIT} runs each"
        );
        for limit in [1_u64, 2, 3, 5, 10, 30, 100, 300, 1_000] {
            measure_sequential_admissions(limit).await;
        }
    }
    if is_wanted("steady") {
        println!(
            "{STEADY_REQUESTS_PER_SECOND} requests/s for 8.8 s, round robin over 3 nodes, limit {STEADY_HIT_LIMIT} per 10 s"
        );
        for mode in ["local", "gossip"] {
            measure_steady_load(mode).await;
        }
    }
    if is_wanted("bursts") {
        println!(
            "{OFFERED_LIMIT_MULTIPLE} times the limit at once (at least one request per node), {BURSTS_PER_LIMIT} bursts each"
        );
        for (nodes, round_trip) in [
            (3, 0),
            (10, 0),
            (20, 0),
            (40, 0),
            (3, 80),
            (3, 160),
            (10, 20),
            (10, 80),
        ] {
            for limit in [5, 100] {
                measure_burst_admissions(nodes, (limit, 1), round_trip).await;
            }
        }
        measure_burst_admissions(5, (100, 50), 10).await;
    }
    if is_wanted("lone") {
        println!("the first request of a client, limit 5");
        for (nodes, round_trip) in [(10, 2), (10, 20), (20, 2)] {
            measure_first_request_latency(nodes, round_trip).await;
        }
    }
    if is_wanted("outage") {
        measure_bursts_after_outage().await;
    }
    if is_wanted("flood") {
        println!("{FLOOD_REQUESTS} new clients, limit 5, 10 nodes, {FLOOD_ROUNDS} alternating rounds");
        for connections in [60, 250] {
            measure_flood_cpu_time(connections).await;
        }
    }
}

/// Starts a cluster whose links have a round-trip time of `millis` milliseconds. With 0, the nodes use plain loopback.
async fn start_cluster(builder: ClusterBuilder, nodes: usize, millis: u64) -> Cluster {
    let builder = builder.node_count(nodes).worker_threads(1);
    let mut cluster = if millis > 0 {
        builder.with_gossip_proxy(1)
    } else {
        builder
    }
    .start_without_waiting()
    .await;
    if millis > 0 {
        let distance = Duration::from_micros(500 * millis);
        cluster.proxy().set_impairment(Impairment {
            latency: distance,
            ..Impairment::default()
        });
    }
    cluster.await_formed().await;
    sleep(STARTUP_WAIT).await;
    cluster
}

/// Returns the latency that `percent` of the responses do not exceed, in milliseconds.
fn latency_percentile_ms(answers: &[(HttpResponse, Duration)], percent: usize) -> f64 {
    let mut times: Vec<_> = answers.iter().map(|(_, time)| *time).collect();
    times.sort_unstable();
    times[(times.len() * percent).div_ceil(100) - 1].as_secs_f64() * 1e3
}

async fn measure_burst_admissions(nodes: usize, (limit, cost): (u64, u64), round_trip: u64) {
    let rules = format!("rules: [{{name: r, by: 'header:x-client', windows: [{limit}/year], hits: {cost}}}]");
    let cluster = start_cluster(
        Cluster::with_limit(1).without_rate_limit().config_yaml(&rules),
        nodes,
        round_trip,
    )
    .await;
    let requests = usize::try_from(OFFERED_LIMIT_MULTIPLE * limit / cost)
        .expect("a small limit")
        .max(nodes);
    let mut burst = Burst::connect(&cluster.proxy_addresses(), requests).await;
    let (mut admitted, mut answers) = (BTreeMap::<u64, usize>::new(), Vec::new());
    for run in 0..BURSTS_PER_LIMIT {
        let identity = format!("burst-{run}");
        answers.extend(burst.send_on_all_connections(&identity).await);
        *admitted
            .entry(cluster.upstream.request_count(&identity))
            .or_default() += 1;
        sleep(Duration::from_millis(100)).await;
    }
    println!(
        "  {nodes:>2} nodes, round trip {round_trip:>3} ms, limit {limit:>3}, cost {cost:>2}: admitted: bursts {admitted:?}; response p99 {:.1} ms",
        latency_percentile_ms(&answers, 99)
    );
}

/// Measures the latency and the datagram count of a new client's first request. Requests are sent one at a time.
async fn measure_first_request_latency(nodes: usize, round_trip: u64) {
    let cluster = start_cluster(Cluster::with_limit(5), nodes, round_trip).await;
    let (mut answers, mut frames) = (Vec::new(), 0.0);
    let requests = cluster.metric_sum("weir_lease_requests_total", "").await;
    for (at, node) in cluster.proxy_addresses().into_iter().enumerate() {
        let mut burst = Burst::connect(&[node], 1).await;
        let before = cluster.proxy().stats().datagrams_by_channel[0];
        answers.extend(
            burst
                .flood(FIRST_REQUESTS_PER_NODE, |number| format!("lone-{at}-{number}"))
                .await,
        );
        frames += (cluster.proxy().stats().datagrams_by_channel[0] - before) as f64;
        sleep(Duration::from_millis(300)).await;
    }
    let count = answers.len() as f64;
    let measured =
        cluster.metric_sum("weir_peer_round_trip_seconds", "").await / (nodes * (nodes - 1)) as f64;
    println!(
        "  {nodes} nodes, round trip {:.1} ms: response p50 {:.1} ms, p99 {:.1} ms; per request {:.2} lease requests, {:.1} frames with digests",
        measured * 1e3,
        latency_percentile_ms(&answers, 50),
        latency_percentile_ms(&answers, 99),
        (cluster.metric_sum("weir_lease_requests_total", "").await - requests) / count,
        frames / count,
    );
}

/// Sends bursts to two sites after a short outage between them.
async fn measure_bursts_after_outage() {
    let cluster = start_cluster(Cluster::with_limit(100), 6, 20).await;
    let mut burst = Burst::connect(&cluster.proxy_addresses(), 400).await;
    let site: Vec<_> = cluster.nodes[..3].iter().map(Node::gossip_address).collect();
    cluster.proxy().partition(&site);
    let healed = Instant::now() + Duration::from_millis(1_500);
    burst.send_on_all_connections("during").await;
    sleep_until(healed).await;
    cluster.proxy().partition(&[]);
    print!(
        "6 nodes, 20 ms, limit 100, outage of 1.5 s: admitted {} during it",
        cluster.upstream.request_count("during")
    );
    for after in [250, 500, 1_000, 2_000, 4_000].map(Duration::from_millis) {
        sleep_until(healed + after).await;
        let identity = format!("after {after:?}");
        burst.send_on_all_connections(&identity).await;
        print!(", {} {identity}", cluster.upstream.request_count(&identity));
    }
    println!();
}

/// Compares the CPU time of all nodes per request with that in local mode.
async fn measure_flood_cpu_time(connections: usize) {
    const SENT_DATAGRAMS_METRIC: (&str, &str) = ("weir_gossip_datagrams_total", "direction=\"sent\"");
    let local = start_cluster(Cluster::with_limit(5).sync_mode("local"), 10, 0).await;
    let gossip = start_cluster(Cluster::with_limit(5), 10, 0).await;
    for round in 0..FLOOD_ROUNDS {
        let mut costs = Vec::new();
        for cluster in [&local, &gossip] {
            let mut burst = Burst::connect(&cluster.proxy_addresses(), connections).await;
            let (sent, cpu, started) = (
                cluster
                    .metric_sum(SENT_DATAGRAMS_METRIC.0, SENT_DATAGRAMS_METRIC.1)
                    .await,
                cluster.cpu_time(),
                Instant::now(),
            );
            burst
                .flood(FLOOD_REQUESTS, |number| format!("{round}-{number}"))
                .await;
            let rate = FLOOD_REQUESTS as f64 / started.elapsed().as_secs_f64();
            // Wait for replication to finish.
            sleep(Duration::from_millis(300)).await;
            let cpu = (cluster.cpu_time() - cpu).as_secs_f64() * 1e6 / FLOOD_REQUESTS as f64;
            let sent = (cluster
                .metric_sum(SENT_DATAGRAMS_METRIC.0, SENT_DATAGRAMS_METRIC.1)
                .await
                - sent)
                / FLOOD_REQUESTS as f64;
            costs.push((cpu, sent, rate));
        }
        let [(local, ..), (gossip, sent, rate)] = costs[..] else {
            unreachable!("two modes")
        };
        println!(
            "  {connections} connections: {gossip:.0} µs against {local:.0} µs in local mode ({:.2} times), {sent:.2} datagrams per request, {rate:.0} requests/s",
            gossip / local
        );
    }
}

async fn measure_sequential_admissions(limit: u64) {
    let cluster = Cluster::with_limit(limit).start().await;
    let mut admitted: BTreeMap<u64, usize> = BTreeMap::new();
    for run in 0..SEQUENTIAL_RUNS_PER_LIMIT {
        let mut client = Client::new(format!("sequential-{limit}-{run}"));
        let count = usize::try_from(limit).expect("a small limit") + 6;
        let tally = client.send_round_robin(&cluster.nodes, count).await;
        *admitted.entry(tally.admitted()).or_default() += 1;
    }
    let exact = admitted.get(&limit).copied().unwrap_or(0);
    println!("  L = {limit:<5} exact {exact}/{SEQUENTIAL_RUNS_PER_LIMIT}  admitted: runs {admitted:?}");
}

async fn measure_steady_load(mode: &'static str) {
    let limit = format!("{STEADY_HIT_LIMIT}/10s");
    let cluster = Cluster::with_limit(1_000_000_000)
        .sync_mode(mode)
        .args(&["--limit", &limit])
        .start()
        .await;
    let start = next_window_start().await;
    let addresses: Vec<_> = cluster.nodes.iter().map(|node| node.proxy_address()).collect();
    let mut workers = Vec::new();
    for worker in 0..CONNECTION_COUNT {
        let addresses = addresses.clone();
        workers.push(tokio::spawn(async move {
            let mut client = Client::new("steady");
            let (mut admitted, mut denied, mut latest) = (0_u64, 0_u64, Duration::ZERO);
            for request in (worker..REQUEST_COUNT).step_by(CONNECTION_COUNT as usize) {
                let due = start + Duration::from_secs(1) * request / STEADY_REQUESTS_PER_SECOND;
                sleep_until(due).await;
                latest = latest.max(due.elapsed());
                let to = addresses[request as usize % addresses.len()];
                match client
                    .try_get(to)
                    .await
                    .expect("every request is answered")
                    .status
                {
                    StatusCode::OK => admitted += 1,
                    StatusCode::TOO_MANY_REQUESTS => denied += 1,
                    other => panic!("unexpected status {other}"),
                }
            }
            (admitted, denied, latest)
        }));
    }
    let (mut admitted, mut denied, mut latest) = (0, 0, Duration::ZERO);
    for worker in workers {
        let (a, d, late) = worker.await.expect("no worker panics");
        (admitted, denied, latest) = (admitted + a, denied + d, latest.max(late));
    }
    let took = start.elapsed();
    assert_eq!(
        admitted,
        cluster.upstream.request_count("steady"),
        "the upstream counted otherwise"
    );
    assert!(
        took < Duration::from_millis(9_950),
        "the load ran into the next window: {took:?}"
    );
    println!(
        "  {mode:<6} sent {REQUEST_COUNT} admitted {admitted} denied {denied} ratio {:.4} (took {took:?}, latest send {latest:?})",
        admitted as f64 / STEADY_HIT_LIMIT as f64
    );
}

/// Waits until 20 ms after the start of the next ten-second window, and returns that instant.
async fn next_window_start() -> Instant {
    let since_epoch = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a clock after 1970");
    let into = Duration::from_nanos((since_epoch.as_nanos() % 10_000_000_000) as u64);
    let start = Instant::now() + Duration::from_secs(10) - into + Duration::from_millis(20);
    sleep_until(start).await;
    start
}
