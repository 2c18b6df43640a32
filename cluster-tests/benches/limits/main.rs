//! Token buckets, queues, concurrency limits and bans on real nodes: `scripts/benches/limits` runs it. Arguments select parts.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures with real clocks")]

mod bans;
mod flood;
mod load;
mod slots;

use std::time::Duration;

use cluster_tests::Cluster;
use cluster_tests::clients::probes;
use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::upstream::RESPONSE_DELAY_HEADER;
use futures_util::future::join_all;
use tokio::time::sleep;

use load::{BUCKET_BURST_SIZE, LIMIT_REQUESTS_PER_SECOND, LoadPattern};
use slots::CONCURRENCY_LIMIT;

const BENCHMARK_NAMES: [&str; 6] = ["bucket", "queue", "concurrency", "ban", "crash", "leak"];
/// The node count and the one-way link latency in milliseconds of each benchmarked cluster.
const CLUSTER_SIZES_AND_LATENCIES: [(usize, u64); 4] = [(3, 0), (3, 20), (10, 0), (10, 20)];
/// The clusters that run the leak test, which takes as long as all other parts.
const LEAK_TEST_CLUSTERS: [(usize, u64); 2] = [(3, 20), (10, 0)];

const QUEUE_BURST: f64 = 10.0;
const QUEUE_WAIT_SECONDS: f64 = 1.0;
const RATE_TEST_SECONDS: f64 = 6.0;
const CONCURRENCY_TEST_SECONDS: f64 = 3.0;

/// The wait after startup, during which the nodes measure their round-trip times.
const STARTUP_WAIT: Duration = Duration::from_millis(1_500);

/// The name of each measurement, and its result.
type ResultColumn = Vec<(String, String)>;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // Ignore the flags that Cargo adds.
    let named: Vec<_> = std::env::args()
        .skip(1)
        .filter(|name| !name.starts_with('-'))
        .collect();
    if named == ["flood"] {
        return flood::print_table().await;
    }
    if let Some(unknown) = named
        .iter()
        .find(|name| !BENCHMARK_NAMES.contains(&name.as_str()))
    {
        eprintln!(
            "unknown part `{unknown}`: expected `flood` alone, or any of {}",
            BENCHMARK_NAMES.join(", ")
        );
        std::process::exit(2);
    }
    let mut rows: Vec<(String, Vec<String>)> = Vec::new();
    for (at, (nodes, latency)) in CLUSTER_SIZES_AND_LATENCIES.into_iter().enumerate() {
        let mut parts = BENCHMARK_NAMES.to_vec();
        parts.retain(|part| named.is_empty() || named.iter().any(|name| name == part));
        parts.retain(|part| *part != "leak" || LEAK_TEST_CLUSTERS.contains(&(nodes, latency)));
        if parts.is_empty() {
            continue;
        }
        let mut cluster = start_cluster(nodes, latency).await;
        for part in parts {
            for (name, result) in benchmark_with_routes(part, &mut cluster).await {
                eprintln!("{nodes} nodes, {latency} ms: {name}: {result}");
                let row = rows
                    .iter()
                    .position(|(known, _)| *known == name)
                    .unwrap_or_else(|| {
                        rows.push((
                            name,
                            vec!["not run".to_owned(); CLUSTER_SIZES_AND_LATENCIES.len()],
                        ));
                        rows.len() - 1
                    });
                rows[row].1[at] = result;
            }
        }
    }
    let titles = CLUSTER_SIZES_AND_LATENCIES.map(|(nodes, latency)| format!("{nodes} nodes, {latency} ms"));
    println!("| One-way latency | {} |", titles.join(" | "));
    println!("|---|{}", "---|".repeat(titles.len()));
    for (name, results) in rows {
        println!("| {name} | {} |", results.join(" | "));
    }
}

async fn start_cluster(nodes: usize, latency: u64) -> Cluster {
    let queue = format!("queue: {{wait: {QUEUE_WAIT_SECONDS}s, requests_max: 200}}");
    let config = probes::config_yaml_with_rules(&[
        (
            "bucket",
            &format!("rate: {LIMIT_REQUESTS_PER_SECOND}/second, burst: {BUCKET_BURST_SIZE}"),
        ),
        (
            "queue",
            &format!("rate: {LIMIT_REQUESTS_PER_SECOND}/second, burst: {QUEUE_BURST}, {queue}"),
        ),
        ("slots", &format!("concurrent: {CONCURRENCY_LIMIT}")),
        (
            "waiting",
            &format!("concurrent: {CONCURRENCY_LIMIT}, queue: {{wait: 100ms}}"),
        ),
        ("ban", probes::BAN_RULE),
    ]);
    let builder = Cluster::with_limit(1)
        .without_rate_limit()
        .config_yaml(&config)
        .node_count(nodes)
        .worker_threads(1);
    let mut cluster = if latency > 0 {
        builder.with_gossip_proxy(1)
    } else {
        builder
    }
    .start_without_waiting()
    .await;
    if latency > 0 {
        cluster.proxy().set_impairment(Impairment {
            latency: Duration::from_millis(latency),
            ..Impairment::default()
        });
    }
    cluster.await_formed().await;
    sleep(STARTUP_WAIT).await;
    cluster
}

async fn benchmark_with_routes(part: &str, cluster: &mut Cluster) -> ResultColumn {
    match part {
        "bucket" => measure_admission_rates(cluster, "bucket", BUCKET_BURST_SIZE, 0.0).await,
        "queue" => measure_admission_rates(cluster, "queue", QUEUE_BURST, QUEUE_WAIT_SECONDS).await,
        "concurrency" => measure_peak_concurrency(cluster).await,
        "ban" => bans::measure_ban_propagation(cluster).await,
        "crash" => slots::measure_crash_recovery(cluster).await,
        _ => slots::measure_slot_leaks(cluster).await,
    }
}

/// Runs all patterns at once, each under its own key, and compares them with an exact limiter.
async fn measure_admission_rates(
    cluster: &Cluster,
    route: &'static str,
    burst: f64,
    wait: f64,
) -> ResultColumn {
    let cells = LoadPattern::ALL.map(async |pattern| {
        let identity = format!("{route}-{pattern:?}");
        let sent = pattern
            .send_requests(cluster, (route, &identity, ""), RATE_TEST_SECONDS)
            .await;
        let (admitted, exact) = (
            cluster.upstream.request_count(&identity),
            load::ideal_bucket_admissions(&sent, burst, wait),
        );
        let row = (
            format!("Admitted / exact: {route}, {}", pattern.name()),
            format!("{:.3} ({admitted}/{exact})", admitted as f64 / f64::from(exact)),
        );
        (row, sent.iter().map(|(_, latency)| *latency).max())
    });
    let (mut column, latencies): (ResultColumn, Vec<_>) = join_all(cells).await.into_iter().unzip();
    // Report the slowest response. Overloaded nodes process the requests over a longer time, which raises the admission
    // ratios.
    let slowest = latencies.into_iter().flatten().max().unwrap_or_default();
    column.push((
        format!("Slowest response: {route}"),
        format!("{} ms", slowest.as_millis()),
    ));
    column
}

async fn measure_peak_concurrency(cluster: &Cluster) -> ResultColumn {
    // With this response time, the slots serve the same rate as the bucket.
    let delay = format!(
        "{RESPONSE_DELAY_HEADER}: {:.0}\r\n",
        1e3 * CONCURRENCY_LIMIT as f64 / LIMIT_REQUESTS_PER_SECOND
    );
    let cells = LoadPattern::ALL.map(async |pattern| {
        let identity = format!("slots-{pattern:?}");
        pattern
            .send_requests(cluster, ("slots", &identity, &delay), CONCURRENCY_TEST_SECONDS)
            .await;
        (
            format!("Peak concurrency, limit {CONCURRENCY_LIMIT}: {}", pattern.name()),
            cluster.upstream.peak_concurrency(&identity).to_string(),
        )
    });
    join_all(cells).await
}
