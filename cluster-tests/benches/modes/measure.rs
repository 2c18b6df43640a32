//! The measurements that are taken of each rate limiter in each round.

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::ensure;
use cluster_tests::{Burst, Client, Flood, Tally, Window};
use hyper::StatusCode;

use crate::contestant::BenchmarkedLimiter;

/// The number of requests sent in one window, as a multiple of the limit.
const OFFERED_LIMIT_MULTIPLE: u64 = 10;

/// The time between the end of the steady load and the end of its window.
const WINDOW_END_MARGIN: Duration = Duration::from_millis(1_000);

/// The number of connections for the steady load. Each is idle most of the time.
const STEADY_LOAD_CLIENT_COUNT: usize = 60;

/// The number of connections for the burst, which is also the number of simultaneous requests.
const BURST_CLIENTS: usize = 240;

/// The length of the period without requests in which background messages are counted.
const IDLE_MEASUREMENT_DURATION: Duration = Duration::from_secs(5);

/// The number of unmeasured requests at the start, enough for at least two on each new connection.
const WARM_UP_REQUESTS: usize = 40;

/// The number of requests over which CPU time is measured. Each client uses `CPU_TEST_LIMIT_USAGE_PERCENT` percent of its
/// limit.
const CPU_TEST_REQUEST_COUNT: u64 = 30_000;
const CPU_TEST_LIMIT_USAGE_PERCENT: u64 = 3;

/// The results of one rate limiter in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoundMeasurements {
    /// The number of requests admitted under steady load, divided by the limit.
    pub(crate) steady_admitted_to_limit_ratio: f64,
    /// The number of requests admitted in a burst, divided by the limit.
    pub(crate) burst_admitted_to_limit_ratio: f64,
    /// The median latency that rate limiting adds, in milliseconds. Measurement noise can make it negative.
    pub(crate) added_latency_p50_ms: f64,
    /// Milliseconds that the limit adds to the 99th percentile.
    pub(crate) added_latency_p99_ms: f64,
    /// The number of coordination messages per request under steady load.
    pub(crate) messages_per_request: f64,
    /// Microseconds of CPU time that the limit adds to a request, over all processes.
    pub(crate) added_cpu_micros_per_request: f64,
}

/// Runs one round of all measurements on `contestant`.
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

/// Returns the latency that rate limiting adds at the median and the 99th percentile, in milliseconds.
///
/// One client sends requests round robin. Each request to a rate-limited node is paired with one to an unlimited node, so that
/// both run under the same machine conditions.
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
        // The second request of a pair benefits from warmer caches, so alternate the order.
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
    // In bounded mode, the last tokens may arrive too late, so allow a few denials. Their latency includes the wait for
    // tokens.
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
    // A prime number of clients spreads each client's requests over all connections.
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
        // Wait for replication to finish.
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

/// Returns the number of messages per second that `contestant` sends while it receives no requests.
pub(crate) async fn idle_messages_per_second(contestant: &BenchmarkedLimiter) -> anyhow::Result<f64> {
    let (before, started) = (contestant.coordination_message_count().await?, Instant::now());
    tokio::time::sleep(IDLE_MEASUREMENT_DURATION).await;
    Ok((contestant.coordination_message_count().await? - before) / started.elapsed().as_secs_f64())
}

/// Returns the percentile of `sorted` that is given by the fraction `share`, such as 0.99.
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

/// Sends requests evenly over one window and over all nodes. Returns the ratio of admitted requests to the limit, and the
/// messages per request.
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

/// Sends a burst at the start of a window, and returns the ratio of admitted requests to the limit.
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

/// Returns the number of admitted requests. Fails unless the client's count equals the upstream's and all requests were counted
/// in `window`.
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
