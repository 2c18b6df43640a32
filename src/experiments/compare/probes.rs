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

/// Pairs of requests, with the limit and without, of which the first warm up connections and caches. A slow machine takes
/// longer to do the fewest.
const PAIRS_MAX: usize = 1_500;
const PAIRS_MIN: usize = 150;
const WARM_UP_PAIRS: usize = 30;
const LATENCY_TIME: Duration = Duration::from_millis(1_500);

/// The rule that convergence is measured by: near its limit, where counts are sent at once.
pub(crate) const PROBE_RULE: &str = "near";
pub(crate) const PROBE_LIMIT: u64 = 5;
/// How long that is measured: in gossip mode some hundred times, in bounded mode, where counts are not urgent, some twenty.
const CONVERGENCE_TIME: Duration = Duration::from_secs(2);
/// Between two measurements, and from when on a peer is asked less often.
const PROBE_PAUSE: Duration = Duration::from_millis(10);
const BUSY_POLL_TIME: Duration = Duration::from_millis(5);
/// What takes longer counts as long as this.
const CONVERGENCE_MAX: Duration = Duration::from_secs(2);

/// How long answers took, asked for in pairs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latencies {
    pub(crate) limited: Vec<Duration>,
    pub(crate) unlimited: Vec<Duration>,
    /// How much longer the one with the limit took than the other of its pair; zero where it did not.
    pub(crate) added: Vec<Duration>,
}

impl Latencies {
    fn record(&mut self, limited: Duration, unlimited: Duration) {
        self.limited.push(limited);
        self.unlimited.push(unlimited);
        self.added.push(limited.saturating_sub(unlimited));
    }
}

/// Asks the nodes in turn for a while, one request after the other: each with a limit and without, one right after the
/// other, so that both see the machine in the same state. Clients change when their limit is used up.
pub(crate) async fn latencies(nodes: &[String], limit: u64) -> anyhow::Result<Latencies> {
    let end = Instant::now() + LATENCY_TIME;
    let mut clients = clients_for(nodes)?;
    let mut latencies = Latencies::default();
    for pair in 0..PAIRS_MAX {
        if pair >= PAIRS_MIN && Instant::now() >= end {
            break;
        }
        let client = &mut clients[pair % nodes.len()];
        let name = HeaderValue::try_from(format!("latency-{}", pair as u64 / limit))?;
        // Who comes second finds warmer caches, so they take turns.
        let (limited, unlimited) = if (pair / nodes.len()).is_multiple_of(2) {
            let limited = time_request(client, "/latency", &name).await?;
            (limited, time_request(client, "/free", &name).await?)
        } else {
            let unlimited = time_request(client, "/free", &name).await?;
            (time_request(client, "/latency", &name).await?, unlimited)
        };
        // In bounded mode the last rights may come too late: a pair of which one was denied says nothing.
        if let (Some(limited), Some(unlimited)) = (limited, unlimited)
            && pair >= WARM_UP_PAIRS
        {
            latencies.record(limited, unlimited);
        }
    }
    Ok(latencies)
}

/// How long the answer took, unless the request was denied.
async fn time_request(client: &mut Client, path: &str, name: &HeaderValue) -> anyhow::Result<Option<Duration>> {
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

/// Has one node count a hit and asks the next one until it knows, over and over for [`CONVERGENCE_TIME`].
pub(crate) async fn convergence(nodes: &[Node], period: Period) -> anyhow::Result<Vec<Duration>> {
    let end = Instant::now() + CONVERGENCE_TIME;
    let services = nodes.iter().map(|node| {
        node.ratelimit
            .as_deref()
            .context("the node does not expose the rate limit service")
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
        times.extend(propagation_time(&mut clients, [index, next], &key, window).await);
        sleep(PROBE_PAUSE).await;
    }
    Ok(times)
}

/// How long it took; `None` where `window` ended before.
async fn propagation_time(
    clients: &mut [Client],
    [from, to]: [usize; 2],
    key: &str,
    window: Window,
) -> Option<Duration> {
    let sent = Instant::now();
    remaining(&mut clients[from], key, 1).await?;
    loop {
        let left = remaining(&mut clients[to], key, 0).await?;
        let elapsed = sent.elapsed();
        if !window.contains(wall_clock()) {
            return None;
        }
        if left < PROBE_LIMIT {
            return Some(elapsed);
        }
        if elapsed >= CONVERGENCE_MAX {
            return Some(CONVERGENCE_MAX);
        }
        if elapsed >= BUSY_POLL_TIME {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// What a node says is left for `key` after `hits` more.
async fn remaining(client: &mut Client, key: &str, hits: u64) -> Option<u64> {
    let path = format!("/v1/check?rule={PROBE_RULE}&key={key}&hits={hits}");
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
            // A slow moment is as slow for both, or strikes the one without a limit.
            let (limited, unlimited) = match pair {
                0..10 => (52, 50),
                10..20 => (3, 90),
                _ => (3, 1),
            };
            latencies.record(millis(limited), millis(unlimited));
        }
        let added = Percentiles::from_times(&mut latencies.added);
        assert_eq!(added, Some(Percentiles { p50: 2.0, p99: 2.0 }));
    }
}
