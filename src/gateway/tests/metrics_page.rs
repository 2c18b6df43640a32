//! Generates and checks the table of `docs/metrics.md` from the declarations of the metrics.

use std::path::{Path, PathBuf};

use weir_admin::metrics::Metrics;
use weir_controller::ApiserverMetrics;
use weir_node::{CapacityStats, LeaseStats, Monitor};
use weir_proxy::ProxyMetrics;
use weir_ratelimit_service::RatelimitMetrics;
use weir_telemetry::metrics::{Metric, MetricKind};

use crate::admin::limit_metrics::LimitStats;
use crate::admin::occupancy_metrics::OccupancyGauges;

const PAGE_PATH: &str = "docs/metrics.md";
const BEGIN_MARKER: &str = "<!-- metrics -->\n";
const END_MARKER: &str = "<!-- end -->";

/// The environment variable that makes the test rewrite the page. `scripts/reference` sets it.
const REWRITE_PAGE_ENV_VAR: &str = "WEIR_WRITE_REFERENCE";

#[test]
fn the_page_lists_every_metric_as_it_is_exposed() {
    let page = read_page();
    let (before, rest) = page.split_once(BEGIN_MARKER).expect("a mark before the table");
    let (_, after) = rest.split_once(END_MARKER).expect("a mark behind the table");
    let renewed = format!(
        "{before}{BEGIN_MARKER}{}{END_MARKER}{after}",
        render_metrics_table()
    );
    if std::env::var_os(REWRITE_PAGE_ENV_VAR).is_some() {
        std::fs::write(page_path(), renewed).unwrap();
    } else {
        assert!(
            page == renewed,
            "{PAGE_PATH} is out of date: run `./scripts/reference`"
        );
    }
}

/// Returns the metrics in `scrape` that the page does not list.
pub(super) fn undocumented_metrics(scrape: &str) -> Vec<&str> {
    let page = read_page();
    let types = scrape.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let names = types.filter_map(|line| line.split(' ').next());
    let has_row = |name: &str| ["", "_total"].map(|suffix| format!("\n| `{name}{suffix}` |"));
    names
        .filter(|name| !has_row(name).iter().any(|row| page.contains(row)))
        .collect()
}

fn render_metrics_table() -> String {
    let mut rows = vec!["| Metric | Type | Labels | Description |\n|---|---|---|---|\n".to_owned()];
    rows.extend(Metrics::TABLES.into_iter().flatten().map(render_metric_row));
    rows.extend(Monitor::METRICS.iter().map(render_metric_row));
    rows.extend(LimitStats::METRICS.iter().map(render_metric_row));
    rows.extend(LeaseStats::METRICS.iter().map(render_metric_row));
    rows.extend(OccupancyGauges::METRICS.iter().map(render_metric_row));
    rows.extend(CapacityStats::METRICS.iter().map(render_metric_row));
    rows.extend(ProxyMetrics::METRICS.iter().map(render_metric_row));
    rows.extend(RatelimitMetrics::METRICS.iter().map(render_metric_row));
    rows.extend(ApiserverMetrics::METRICS.iter().map(render_metric_row));
    rows.concat()
}

fn render_metric_row<S>(metric: &Metric<S>) -> String {
    let Metric { name, help, .. } = metric;
    let (kind, suffix) = match metric.kind {
        MetricKind::Gauge => ("gauge", ""),
        MetricKind::Counter => ("counter", "_total"),
        MetricKind::Histogram => ("histogram", ""),
    };
    let labels = metric.labels.iter().map(|label| format!("`{label}`"));
    let labels = labels.collect::<Vec<_>>().join(", ");
    format!("| `weir_{name}{suffix}` | {kind} | {labels} | {help} |\n")
}

fn page_path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(PAGE_PATH)
}

fn read_page() -> String {
    std::fs::read_to_string(page_path()).expect("the manual is in the repository")
}
