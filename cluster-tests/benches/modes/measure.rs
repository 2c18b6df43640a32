//! What is measured of a contestant in each round.

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::ensure;
use cluster_tests::{Burst, Client, Flood, Tally, Window};
use hyper::StatusCode;

use crate::contestant::BenchmarkedLimiter;

/// How many times the limit is offered in a window.
const OFFERED_LIMIT_MULTIPLE: u64 = 10;

/// The steady load ends so long before its window does.
const WINDOW_END_MARGIN: Duration = Duration::from_millis(1_000);

/// Connections of the steady load, each of which is idle nearly always.
const STEADY_LOAD_CLIENT_COUNT: usize = 60;

/// Connections of the burst: as many requests as arrive at the same instant.
const BURST_CLIENTS: usize = 240;

/// How long nobody asks anything, to see what is sent all the same.
const IDLE_MEASUREMENT_DURATION: Duration = Duration::from_secs(5);

/// Requests before those that are measured: at least two over each new connection.
const WARM_UP_REQUESTS: usize = 40;

/// The CPU time is measured over this many requests of clients that each use this percentage of their limit.
const CPU_TEST_REQUEST_COUNT: u64 = 30_000;
const CPU_TEST_LIMIT_USAGE_PERCENT: u64 = 3;

/// One contestant in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoundMeasurements {
    /// Admitted by the limit, offered steadily.
    pub(crate) steady_admitted_to_limit_ratio: f64,
    /// Admitted by the limit, offered all at once.
    pub(crate) burst_admitted_to_limit_ratio: f64,
    /// Milliseconds that the limit adds to the median answer; below zero where noise is more.
    pub(crate) added_latency_p50_ms: f64,
    /// Milliseconds that the limit adds to the 99th percentile.
    pub(crate) added_latency_p99_ms: f64,
    /// Messages for each request, in the window of the steady load.
    pub(crate) messages_per_request: f64,
    /// Microseconds of CPU time that the limit adds to a request, over all processes.
    pub(crate) added_cpu_micros_per_request: f64,
}

/// Measures `contestant` in the windows that come.
pub(crate) async fn measure_round(
    contestant: &BenchmarkedLimiter,
    number: usize,
    limit: u64,
    window: Duration,
) -> anyhow::Result<RoundMeasurements> {
    let (added_p50, added_p99) = measure_added_latency(contestant, number, limit).await?;
    let added_cpu = measure_added_cpu_micros(contestant, number, limit).await;
    let (steady, messages) = measure_steady_load(contestant, number, limit, window).await?;
    let burst = measure_burst_admissions(contestant, number, limit, window).await?;
    Ok(RoundMeasurements {
        steady_admitted_to_limit_ratio: steady,
        burst_admitted_to_limit_ratio: burst,
        added_cpu_micros_per_request: added_cpu,
        added_latency_p50_ms: added_p50,
        added_latency_p99_ms: added_p99,
        messages_per_request: messages,
    })
}

impl fmt::Display for RoundMeasurements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "admitted/L steady {:.4}, burst {:.4}; added latency p50 {:.3} ms, p99 {:.3} ms; {:.3} messages/request; \
             added CPU {:.1} µs",
            self.steady_admitted_to_limit_ratio,
            self.burst_admitted_to_limit_ratio,
            self.added_latency_p50_ms,
            self.added_latency_p99_ms,
            self.messages_per_request,
            self.added_cpu_micros_per_request
        )
    }
}

/// One client that asks the nodes in turn, as often as it may: each node with a limit and without, one right after the
/// other, so that both see the machine in the same state.
async fn measure_added_latency(
    contestant: &BenchmarkedLimiter,
    number: usize,
    limit: u64,
) -> anyhow::Result<(f64, f64)> {
    let mut client = Client::new(format!("sequential-{number}"));
    let nodes: Vec<_> = contestant
        .unlimited_addresses()
        .into_iter()
        .zip(contestant.rate_limited_addresses())
        .collect();
    let (mut without, mut with) = (Vec::new(), Vec::new());
    let mut denied = 0;
    for turn in 0..usize::try_from(limit)? {
        let (free, limited) = nodes[turn % nodes.len()];
        // Who comes second finds warmer caches, so they take turns.
        let (mut first, mut second) = ((free, &mut without), (limited, &mut with));
        if turn / nodes.len() % 2 == 1 {
            std::mem::swap(&mut first, &mut second);
        }
        for (node, latencies) in [first, second] {
            let (status, took) = time_one_request(&mut client, node).await?;
            denied += usize::from(status == StatusCode::TOO_MANY_REQUESTS);
            if turn >= WARM_UP_REQUESTS {
                latencies.push(took);
            }
        }
    }
    // In bounded mode the last rights may come too late; such an answer counts with the time that it waited.
    ensure!(
        denied * 20 <= with.len(),
        "{denied} of the client's requests were denied"
    );
    without.sort_unstable();
    with.sort_unstable();
    let millis = |sorted: &[Duration], share| percentile(sorted, share).as_secs_f64() * 1_000.0;
    let added = |share| millis(&with, share) - millis(&without, share);
    Ok((added(0.5), added(0.99)))
}

async fn measure_added_cpu_micros(contestant: &BenchmarkedLimiter, number: usize, limit: u64) -> f64 {
    // A prime number of clients spreads the requests of each over the connections.
    let is_prime = |clients: &u64| (2..=clients.isqrt()).all(|divisor| !clients.is_multiple_of(divisor));
    let most = CPU_TEST_REQUEST_COUNT * 100 / CPU_TEST_LIMIT_USAGE_PERCENT / limit;
    let clients = (2..=most).rev().find(is_prime).unwrap_or(1);
    let flood = async |nodes: Vec<SocketAddr>, cpu_time: &dyn Fn() -> Duration| {
        let mut burst = Burst::connect(&nodes, STEADY_LOAD_CLIENT_COUNT).await;
        let before = cpu_time();
        burst
            .flood(
                usize::try_from(CPU_TEST_REQUEST_COUNT).unwrap_or(usize::MAX),
                |request| format!("cpu-{number}-{}", request as u64 % clients),
            )
            .await;
        // Replication finishes.
        tokio::time::sleep(Duration::from_millis(300)).await;
        (cpu_time() - before).as_secs_f64() * 1e6 / count_to_f64(CPU_TEST_REQUEST_COUNT)
    };
    let without = flood(contestant.unlimited_addresses(), &|| {
        contestant.unlimited_and_limited_cpu_time().0
    })
    .await;
    flood(contestant.rate_limited_addresses(), &|| {
        contestant.unlimited_and_limited_cpu_time().1
    })
    .await
        - without
}

async fn time_one_request(client: &mut Client, node: SocketAddr) -> anyhow::Result<(StatusCode, Duration)> {
    let sent = Instant::now();
    let answer = client.try_get(node).await?;
    let took = sent.elapsed();
    let known = [StatusCode::OK, StatusCode::TOO_MANY_REQUESTS];
    ensure!(
        known.contains(&answer.status),
        "{node} answered {}",
        answer.status
    );
    Ok((answer.status, took))
}

/// Messages a second that `contestant` sends while nobody asks it anything.
pub(crate) async fn idle_messages_per_second(contestant: &BenchmarkedLimiter) -> anyhow::Result<f64> {
    let (before, started) = (contestant.coordination_message_count().await?, Instant::now());
    tokio::time::sleep(IDLE_MEASUREMENT_DURATION).await;
    Ok((contestant.coordination_message_count().await? - before) / started.elapsed().as_secs_f64())
}

/// The value below which `share` of `sorted` lie.
fn percentile(sorted: &[Duration], share: f64) -> Duration {
    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a small index"
    )]
    let index = ((sorted.len() as f64 * share) as usize).min(sorted.len().saturating_sub(1));
    sorted.get(index).copied().unwrap_or_default()
}

/// Even over time and nodes.
async fn measure_steady_load(
    contestant: &BenchmarkedLimiter,
    number: usize,
    limit: u64,
    window: Duration,
) -> anyhow::Result<(f64, f64)> {
    let identity = format!("steady-{number}");
    let clients = u32::try_from(STEADY_LOAD_CLIENT_COUNT)?;
    let requests = usize::try_from(OFFERED_LIMIT_MULTIPLE * limit)?;
    let pause = (window - WINDOW_END_MARGIN) * clients / u32::try_from(requests)?;
    let next = Window::current(window).next();
    let flood = Flood::new(&identity, contestant.rate_limited_addresses(), next)
        .client_count(STEADY_LOAD_CLIENT_COUNT)
        .requests_max(requests)
        .request_pause(pause);
    next.await_start().await;
    let before = contestant.coordination_message_count().await?;
    let tally = flood.run().await;
    let messages = contestant.coordination_message_count().await? - before;
    let admitted = verified_admitted_count(contestant, &identity, &tally, next)?;
    Ok((
        admitted_to_limit_ratio(admitted, limit),
        messages / count_to_f64(offered_request_count(&tally)),
    ))
}

/// Everything at the instant in which a window starts.
async fn measure_burst_admissions(
    contestant: &BenchmarkedLimiter,
    number: usize,
    limit: u64,
    window: Duration,
) -> anyhow::Result<f64> {
    let identity = format!("burst-{number}");
    let next = Window::current(window).next();
    let tally = Flood::new(&identity, contestant.rate_limited_addresses(), next)
        .client_count(BURST_CLIENTS)
        .requests_max(usize::try_from(OFFERED_LIMIT_MULTIPLE * limit)?)
        .run()
        .await;
    Ok(admitted_to_limit_ratio(
        verified_admitted_count(contestant, &identity, &tally, next)?,
        limit,
    ))
}

/// How many were admitted, where client and upstream agree, all counted in one window.
fn verified_admitted_count(
    contestant: &BenchmarkedLimiter,
    identity: &str,
    tally: &Tally,
    window: Window,
) -> anyhow::Result<u64> {
    let admitted = contestant.admitted_count(identity);
    ensure!(
        tally.counts_by_window_start().keys().eq([&window.start_ms]),
        "counted in other windows than {window:?}: {tally:?}"
    );
    ensure!(
        tally.admitted() == admitted && tally.unanswered_count() == 0,
        "the upstream received {admitted}, the client saw {tally:?}"
    );
    Ok(admitted)
}

fn offered_request_count(tally: &Tally) -> u64 {
    tally.admitted() + tally.denied()
}

fn admitted_to_limit_ratio(admitted: u64, limit: u64) -> f64 {
    count_to_f64(admitted) / count_to_f64(limit)
}

#[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
fn count_to_f64(number: u64) -> f64 {
    number as f64
}
