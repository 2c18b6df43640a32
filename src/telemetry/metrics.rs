//! Declares each metric once: its name, kind, labels, description and the source of its samples.
//!
//! Each component of a node has a table of [`Metric`]s, which generates both the scrape and the rows of `docs/metrics.md`.
//! `weir-admin` owns the exposition format.

use std::time::Duration;

/// The upper bounds of the buckets of latency histograms. A final bucket has no bound.
pub const LATENCY_BUCKETS: [Duration; 14] = [
    Duration::from_micros(250),
    Duration::from_micros(500),
    Duration::from_millis(1),
    Duration::from_micros(2500),
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_millis(2500),
    Duration::from_secs(10),
];

/// Returns the index of the histogram bucket for `time`.
pub fn bucket_index(time: Duration) -> usize {
    let bucket = LATENCY_BUCKETS.iter().position(|bound| time <= *bound);
    bucket.unwrap_or(LATENCY_BUCKETS.len())
}

/// Returns `time` in whole microseconds.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// A metric that is read from `S`, a component of a node or a snapshot of one. Created by [`gauge`], [`counter`] and
/// [`histogram`].
pub struct Metric<S> {
    /// The metric's name, without the prefix `weir_` and a counter's suffix `_total`.
    pub name: &'static str,
    /// The metric's type.
    pub kind: MetricKind,
    /// The names of the metric's labels.
    pub labels: LabelNames,
    /// The description for operators.
    pub help: &'static str,
    is_exported: fn(&S) -> bool,
    read: ReadSamples<S>,
}

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// A current value.
    Gauge,
    /// A total since the process started.
    Counter,
    /// A distribution of durations since the process started.
    Histogram,
}

/// Declares a gauge.
pub const fn gauge<S>(
    name: &'static str,
    labels: LabelNames,
    help: &'static str,
    read: ReadSamples<S>,
) -> Metric<S> {
    Metric::new(MetricKind::Gauge, name, labels, help, read)
}

/// Declares a counter.
pub const fn counter<S>(
    name: &'static str,
    labels: LabelNames,
    help: &'static str,
    read: ReadSamples<S>,
) -> Metric<S> {
    Metric::new(MetricKind::Counter, name, labels, help, read)
}

/// Declares a histogram of durations.
pub const fn histogram<S>(
    name: &'static str,
    labels: LabelNames,
    help: &'static str,
    read: ReadSamples<S>,
) -> Metric<S> {
    Metric::new(MetricKind::Histogram, name, labels, help, read)
}

/// The label names of a metric.
pub type LabelNames = &'static [&'static str];

/// A function that emits a metric's samples from an `S`.
pub type ReadSamples<S> = fn(&S, &mut SampleSink<'_>);

impl<S> Metric<S> {
    const fn new(
        kind: MetricKind,
        name: &'static str,
        labels: LabelNames,
        help: &'static str,
        read: ReadSamples<S>,
    ) -> Self {
        Self {
            name,
            kind,
            labels,
            help,
            is_exported: |_| true,
            read,
        }
    }

    /// Omits the metric from a scrape unless `is_there` returns true, as for a feature that can be disabled.
    #[must_use]
    pub const fn only_where(mut self, is_there: fn(&S) -> bool) -> Self {
        self.is_exported = is_there;
        self
    }

    /// Returns whether a scrape of `source` includes this metric.
    pub fn is_there(&self, source: &S) -> bool {
        (self.is_exported)(source)
    }

    /// Calls `write` with the labels and value of each sample of `source`.
    pub fn read(&self, source: &S, mut write: impl FnMut(&[(&str, &str)], SampleValue<'_>)) {
        let mut samples = SampleSink {
            label_names: self.labels,
            write: &mut write,
        };
        (self.read)(source, &mut samples);
    }
}

/// A callback that receives the labels and value of one sample.
type WriteSample<'a> = dyn FnMut(&[(&str, &str)], SampleValue<'_>) + 'a;

/// A sink for the samples of one metric.
pub struct SampleSink<'a> {
    label_names: LabelNames,
    write: &'a mut WriteSample<'a>,
}

impl SampleSink<'_> {
    /// Emits the only sample of a metric without labels.
    pub fn one<'v>(&mut self, value: impl Into<SampleValue<'v>>) {
        (self.write)(&[], value.into());
    }

    /// Emits a sample with the values `labels`, in the order of the metric's label names. Labels that are `None` are omitted.
    pub fn emit_labeled<'l, 'v, const N: usize>(
        &mut self,
        labels: [impl Into<Option<&'l str>>; N],
        value: impl Into<SampleValue<'v>>,
    ) {
        debug_assert_eq!(N, self.label_names.len(), "a value for each label");
        let labels = self.label_names.iter().zip(labels.map(Into::into));
        let labels: Vec<_> = labels.filter_map(|(name, label)| Some((*name, label?))).collect();
        (self.write)(&labels, value.into());
    }

    /// Emits one sample for each of `counts`, for a metric with one label.
    pub fn emit_per_label<L: AsRef<str>>(&mut self, counts: &[(L, u64)]) {
        for (label, count) in counts {
            self.emit_labeled([label.as_ref()], *count);
        }
    }
}

/// The value of a sample.
#[derive(Clone, Copy, Debug)]
pub enum SampleValue<'a> {
    /// A whole number.
    Whole(u64),
    /// A ratio, or seconds.
    Real(f64),
    /// A histogram of durations.
    Durations(&'a HistogramSnapshot),
}

impl From<u64> for SampleValue<'_> {
    fn from(number: u64) -> Self {
        Self::Whole(number)
    }
}

impl From<bool> for SampleValue<'_> {
    fn from(flag: bool) -> Self {
        Self::Whole(flag.into())
    }
}

impl From<f64> for SampleValue<'_> {
    fn from(number: f64) -> Self {
        Self::Real(number)
    }
}

impl<'a> From<&'a HistogramSnapshot> for SampleValue<'a> {
    fn from(durations: &'a HistogramSnapshot) -> Self {
        Self::Durations(durations)
    }
}

/// A snapshot of a histogram of durations.
#[derive(Clone, Debug, Default)]
pub struct HistogramSnapshot {
    /// Upper bound in seconds (inclusive) and count of each bucket, not cumulative; the last is infinite.
    pub buckets: Vec<(f64, u64)>,
    /// Sum of all durations in seconds.
    pub sum_seconds: f64,
}

impl HistogramSnapshot {
    /// Creates a snapshot from one count for each of [`LATENCY_BUCKETS`], followed by the count of longer durations.
    #[must_use]
    pub fn new(counts: [u64; LATENCY_BUCKETS.len() + 1], sum_micros: u64) -> Self {
        let bounds = LATENCY_BUCKETS.iter().map(Duration::as_secs_f64);
        Self {
            buckets: bounds.chain([f64::INFINITY]).zip(counts).collect(),
            sum_seconds: Duration::from_micros(sum_micros).as_secs_f64(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct TestSource {
        total: u64,
        by_user: Vec<(&'static str, u64)>,
        optional_value: Option<u64>,
    }

    const TEST_METRICS: &[Metric<TestSource>] = &[
        counter("opened", &[], "Times that it was opened", |it, to| {
            to.one(it.total);
        }),
        counter("opened_by", &["who"], "By whom", |it, to| {
            to.emit_per_label(&it.by_user);
        }),
        gauge(
            "bell",
            &["side", "button"],
            "How it rings",
            |it: &TestSource, to| {
                to.emit_labeled([Some("front"), None], it.optional_value.unwrap_or_default());
            },
        )
        .only_where(|it| it.optional_value.is_some()),
    ];

    #[test]
    fn a_metric_reads_its_samples_from_its_source() {
        let door = TestSource {
            total: 3,
            by_user: vec![("a", 1), ("b", 2)],
            optional_value: Some(7),
        };
        let mut seen = Vec::new();
        for metric in TEST_METRICS {
            metric.read(&door, |labels, value| {
                seen.push(format!("{} {labels:?} {value:?}", metric.name));
            });
        }
        assert_eq!(
            seen,
            [
                "opened [] Whole(3)",
                "opened_by [(\"who\", \"a\")] Whole(1)",
                "opened_by [(\"who\", \"b\")] Whole(2)",
                "bell [(\"side\", \"front\")] Whole(7)",
            ]
        );
        let silent = TestSource {
            optional_value: None,
            ..door
        };
        assert_eq!(
            TEST_METRICS
                .iter()
                .map(|it| it.is_there(&silent))
                .collect::<Vec<_>>(),
            [true, true, false]
        );
    }
}
