//! Encodes the metric tables as the text of a scrape.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use weir_telemetry::metrics::{Metric, MetricKind, SampleValue};

use crate::metrics::readings::Metrics;
use crate::metrics::{cluster, node, requests};

/// The encoder for the response to one Prometheus scrape.
#[derive(Debug)]
pub struct ScrapeEncoder<'a>(pub(crate) DescriptorEncoder<'a>);

impl ScrapeEncoder<'_> {
    /// Encodes `metrics` with the values from `source`, a component of the node or a snapshot.
    ///
    /// # Errors
    /// A formatter failed, which cannot happen when writing to memory.
    pub fn add<S>(&mut self, metrics: &[Metric<S>], source: &S) -> fmt::Result {
        let mut present = metrics.iter().filter(|metric| metric.is_there(source));
        present.try_for_each(|metric| self.add_metric(metric, source))
    }

    fn add_metric<S>(&mut self, metric: &Metric<S>, source: &S) -> fmt::Result {
        let kind = match metric.kind {
            MetricKind::Gauge => MetricType::Gauge,
            MetricKind::Counter => MetricType::Counter,
            MetricKind::Histogram => MetricType::Histogram,
        };
        let mut encoder = self.0.encode_descriptor(metric.name, metric.help, None, kind)?;
        let mut outcome = Ok(());
        metric.read(source, |labels, value| {
            outcome = outcome.and_then(|()| match labels {
                [] => add_sample(&mut encoder, metric.kind, value),
                _ => add_sample(&mut encoder.encode_family(&labels)?, metric.kind, value),
            });
        });
        outcome
    }
}

fn add_sample(to: &mut MetricEncoder<'_>, kind: MetricKind, value: SampleValue<'_>) -> fmt::Result {
    match (value, kind) {
        (SampleValue::Durations(histogram), _) => {
            let count = histogram.buckets.iter().map(|(_, count)| count).sum();
            to.encode_histogram::<NoLabelSet>(histogram.sum_seconds, count, &histogram.buckets, None)
        }
        (SampleValue::Whole(number), MetricKind::Gauge) => to.encode_gauge(&number),
        (SampleValue::Real(number), MetricKind::Gauge) => to.encode_gauge(&number),
        (SampleValue::Whole(number), _) => to.encode_counter::<NoLabelSet, _, u64>(&number, None),
        (SampleValue::Real(number), _) => to.encode_counter::<NoLabelSet, _, u64>(&number, None),
    }
}

/// Media type of the text (OpenMetrics 1.0, which every Prometheus since 2.5 reads).
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

impl Metrics {
    /// The tables of all metrics in a snapshot, in scrape order.
    pub const TABLES: [&'static [Metric<Self>]; 11] = [
        node::NODE_METRICS,
        requests::REQUEST_METRICS,
        requests::RATELIMIT_METRICS,
        node::TRANSPORT_METRICS,
        node::KEY_METRICS,
        cluster::GOSSIP_METRICS,
        cluster::DISCOVERY_METRICS,
        cluster::REPLICATION_METRICS,
        cluster::ROSTER_METRICS,
        cluster::TOKEN_METRICS,
        cluster::AUDIT_METRICS,
    ];

    /// Encodes the snapshot as OpenMetrics text.
    ///
    /// # Errors
    /// A formatter failed, which cannot happen when writing to memory.
    pub fn encode(self) -> Result<String, fmt::Error> {
        encode_text(self)
    }

    pub(crate) fn add_to(&self, scrape: &mut ScrapeEncoder<'_>) -> fmt::Result {
        Self::TABLES.iter().try_for_each(|table| scrape.add(table, self))
    }
}

pub(crate) fn encode_text(collector: impl Collector) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("weir");
    registry.register_collector(Box::new(collector));
    let mut text = String::with_capacity(8 << 10);
    encode(&mut text, &registry)?;
    Ok(text)
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.add_to(&mut ScrapeEncoder(encoder))
    }
}
