//! Measures the latency that a limit adds and the convergence time of counts, before the main traffic starts.

#![expect(clippy::disallowed_methods, reason = "answers are timed by a real clock")]

use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use tokio::time::{Instant, sleep};
use weir_client::http::{Client, clients_for};
use weir_core::{Period, Window};
use weir_telemetry::clock::wall_clock;

use crate::echo::CLIENT_HEADER;
use crate::local_cluster::Node;

/// The maximum number of request pairs in the latency probe. Each pair has one request with the limit and one without. The
/// first pairs only warm up connections and caches.
///
/// On a slow machine, the probe runs longer than [`LATENCY_PROBE_TIME`] to collect at least [`LATENCY_SAMPLE_PAIRS_MIN`] pairs.
const LATENCY_SAMPLE_PAIRS_MAX: usize = 1_500;
const LATENCY_SAMPLE_PAIRS_MIN: usize = 150;
const WARM_UP_REQUEST_PAIRS: usize = 30;
const LATENCY_PROBE_TIME: Duration = Duration::from_millis(1_500);

/// The rule for measuring convergence. It is always near its limit, so its counts are sent immediately.
pub(crate) const CONVERGENCE_PROBE_RULE: &str = "near";
pub(crate) const CONVERGENCE_PROBE_LIMIT: u64 = 5;
/// The duration of the convergence measurement: some hundred samples in gossip mode, and about twenty in bounded mode, where
/// counts are not urgent.
const CONVERGENCE_PROBE_TIME: Duration = Duration::from_secs(2);
/// The pause between two convergence samples.
const CONVERGENCE_SAMPLE_PAUSE: Duration = Duration::from_millis(10);
const BUSY_POLL_TIME: Duration = Duration::from_millis(5);
/// The cap on one convergence sample.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The latencies of pairs of requests with and without the limit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latencies {
    pub(crate) with_limit: Vec<Duration>,
    pub(crate) without_limit: Vec<Duration>,
    /// For each pair, the latency that the limit added; zero if the limited request was faster.
    pub(crate) added_by_limit: Vec<Duration>,
}

impl Latencies {
    fn record(&mut self, limited: Duration, unlimited: Duration) {
        self.with_limit.push(limited);
        self.without_limit.push(unlimited);
        self.added_by_limit.push(limited.saturating_sub(unlimited));
    }
}

/// Sends pairs of requests with and without a limit to the nodes in round robin. The two of a pair are sent back to back, so
/// that both see the same machine state. The client changes whenever its limit is used up.
pub(crate) async fn measure_latencies(nodes: &[String], limit: u64) -> anyhow::Result<Latencies> {
    let end = Instant::now() + LATENCY_PROBE_TIME;
    let mut clients = clients_for(nodes)?;
    let mut latencies = Latencies::default();
    for pair in 0..LATENCY_SAMPLE_PAIRS_MAX {
        if pair >= LATENCY_SAMPLE_PAIRS_MIN && Instant::now() >= end {
            break;
        }
        let client = &mut clients[pair % nodes.len()];
        let name = HeaderValue::try_from(format!("latency-{}", pair as u64 / limit))?;
        // The second request finds warmer caches, so the order alternates.
        let (limited, unlimited) = if (pair / nodes.len()).is_multiple_of(2) {
            let limited = time_request(client, "/latency", &name).await?;
            (limited, time_request(client, "/free", &name).await?)
        } else {
            let unlimited = time_request(client, "/free", &name).await?;
            (time_request(client, "/latency", &name).await?, unlimited)
        };
        // In bounded mode the last tokens may arrive too late. A pair with a denied request is discarded.
        if let (Some(limited), Some(unlimited)) = (limited, unlimited)
            && pair >= WARM_UP_REQUEST_PAIRS
        {
            latencies.record(limited, unlimited);
        }
    }
    Ok(latencies)
}

/// Returns the latency of one request, or `None` if it was denied.
async fn time_request(
    client: &mut Client,
    path: &str,
    name: &HeaderValue,
) -> anyhow::Result<Option<Duration>> {
    let headers = HeaderMap::from_iter([(CLIENT_HEADER, name.clone())]);
    let sent = Instant::now();
    let response = client.request(Method::GET, path, headers, Bytes::new()).await?;
    let took = sent.elapsed();
    match response.status {
        StatusCode::OK => Ok(Some(took)),
        StatusCode::TOO_MANY_REQUESTS => Ok(None),
        other => bail!("unexpected response from {}: {other}", client.authority()),
    }
}

/// Repeatedly counts a hit on one node and polls the next node until it sees the hit, for [`CONVERGENCE_PROBE_TIME`].
pub(crate) async fn convergence(nodes: &[Node], period: Period) -> anyhow::Result<Vec<Duration>> {
    let end = Instant::now() + CONVERGENCE_PROBE_TIME;
    let services = nodes.iter().map(|node| {
        let address = node.ratelimit_address.as_deref();
        address.context("the node does not expose the rate limit service")
    });
    let services: Vec<_> = services.collect::<Result<_, _>>()?;
    let mut clients = clients_for(services)?;
    let mut times = Vec::new();
    for number in 0u64.. {
        if Instant::now() >= end {
            break;
        }
        let index = usize::try_from(number)? % clients.len();
        let next = (index + 1) % clients.len();
        let key = format!("near-{}-{number}", wall_clock().0);
        let window = period.window_at(wall_clock());
        times.extend(measure_propagation_time(&mut clients, [index, next], &key, window).await);
        sleep(CONVERGENCE_SAMPLE_PAUSE).await;
    }
    Ok(times)
}

/// Returns the time until a hit on node `from` is visible on node `to`; `None` if `window` ends first.
async fn measure_propagation_time(
    clients: &mut [Client],
    [from, to]: [usize; 2],
    key: &str,
    window: Window,
) -> Option<Duration> {
    let sent = Instant::now();
    consume_and_get_remaining(&mut clients[from], key, 1).await?;
    loop {
        let left = consume_and_get_remaining(&mut clients[to], key, 0).await?;
        let elapsed = sent.elapsed();
        if !window.contains(wall_clock()) {
            return None;
        }
        if left < CONVERGENCE_PROBE_LIMIT {
            return Some(elapsed);
        }
        if elapsed >= CONVERGENCE_TIMEOUT {
            return Some(CONVERGENCE_TIMEOUT);
        }
        if elapsed >= BUSY_POLL_TIME {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Counts `hits` for `key` on a node, and returns the remaining hits that the node reports.
async fn consume_and_get_remaining(client: &mut Client, key: &str, hits: u64) -> Option<u64> {
    let path = format!("/v1/check?rule={CONVERGENCE_PROBE_RULE}&key={key}&hits={hits}");
    let response = client.get(&path).await.ok()?;
    response.json::<serde_json::Value>().ok()?["remaining"].as_u64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::statistics::Percentiles;

    #[test]
    fn added_latency_is_computed_per_pair() {
        let millis = Duration::from_millis;
        let mut latencies = Latencies::default();
        for pair in 0..100 {
            // Simulate stalls that delay either both requests of a pair or only the request without a limit.
            let (limited, unlimited) = match pair {
                0..10 => (52, 50),
                10..20 => (3, 90),
                _ => (3, 1),
            };
            latencies.record(millis(limited), millis(unlimited));
        }
        let added = Percentiles::from_times(&mut latencies.added_by_limit);
        assert_eq!(added, Some(Percentiles { p50: 2.0, p99: 2.0 }));
    }
}
