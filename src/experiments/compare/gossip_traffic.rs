//! Samples the gossip bytes and datagrams that the nodes send, from their metrics.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use weir_client::http::clients_for;

use crate::local_cluster::Node;

/// The sampling interval.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// The cumulative gossip traffic of all nodes at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct GossipSample {
    /// The time since the start of the run.
    pub(crate) elapsed: Duration,
    pub(crate) sent_bytes_total: f64,
    pub(crate) sent_datagrams_total: f64,
}

/// Samples the nodes' metrics from `begin` to `end`. An unreachable node counts with its last values.
pub(crate) async fn collect_samples(
    nodes: &[Node],
    begin: Instant,
    end: Instant,
) -> anyhow::Result<Vec<GossipSample>> {
    let mut clients = clients_for(nodes.iter().map(|node| &node.admin_address))?;
    let mut last = vec![(0.0, 0.0); nodes.len()];
    let mut samples = Vec::new();
    let mut next_at = begin;
    while !nodes.is_empty() && next_at <= end {
        sleep_until(next_at).await;
        for (client, sent) in clients.iter_mut().zip(&mut last) {
            if let Ok(response) = client.get("/metrics").await {
                *sent = parse_sent_traffic(&String::from_utf8_lossy(&response.body)).unwrap_or(*sent);
            }
        }
        samples.push(GossipSample {
            elapsed: begin.elapsed(),
            sent_bytes_total: last.iter().map(|(bytes, _)| bytes).sum(),
            sent_datagrams_total: last.iter().map(|(_, datagrams)| datagrams).sum(),
        });
        next_at += SAMPLE_INTERVAL;
    }
    Ok(samples)
}

/// Parses the bytes and datagrams sent from a node's metrics.
fn parse_sent_traffic(metrics: &str) -> Option<(f64, f64)> {
    let value = |name: &str| {
        let line = metrics.lines().find_map(|line| line.strip_prefix(name))?;
        line.trim().parse().ok()
    };
    Some((
        value("weir_gossip_bytes_total{direction=\"sent\"}")?,
        value("weir_gossip_datagrams_total{direction=\"sent\"}")?,
    ))
}

/// Returns the increase of `value` per second between the first and the last of `samples`.
pub(crate) fn rate_per_second(samples: &[GossipSample], value: impl Fn(&GossipSample) -> f64) -> Option<f64> {
    let (first, last) = (samples.first()?, samples.last()?);
    let time = last.elapsed.saturating_sub(first.elapsed);
    (!time.is_zero()).then(|| (value(last) - value(first)) / time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sent_totals_are_parsed_from_metrics_and_converted_to_rates() {
        let text = "weir_gossip_bytes_total{direction=\"received\"} 7\nweir_gossip_bytes_total{direction=\"sent\"} 120\n\
                    weir_gossip_datagrams_total{direction=\"sent\"} 3\n";
        assert_eq!(parse_sent_traffic(text), Some((120.0, 3.0)));
        assert_eq!(parse_sent_traffic(""), None);
        let sample = |seconds, bytes| GossipSample {
            elapsed: Duration::from_secs(seconds),
            sent_bytes_total: bytes,
            sent_datagrams_total: 0.0,
        };
        assert_eq!(
            rate_per_second(&[sample(1, 100.0), sample(2, 150.0), sample(3, 300.0)], |one| one
                .sent_bytes_total),
            Some(100.0)
        );
        assert_eq!(
            rate_per_second(&[sample(1, 100.0)], |one| one.sent_bytes_total),
            None
        );
    }
}
