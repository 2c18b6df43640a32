//! `weir sim`: simulates a cluster and reports its rate limit accuracy.

use std::io::{self, Write as _};
use std::time::Duration;

use comfy_table::{CellAlignment, Table, presets};
use weir_core::{SyncMode, WindowLimit};
use weir_sim::{PlanOutcome, PlanReport, SimulationPlan};

use super::args::SimArgs;

/// The default of `--delay`.
const DEFAULT_NETWORK_DELAY: Duration = Duration::from_millis(1);

/// Runs the simulation and prints the result.
///
/// # Errors
/// The flags describe a simulation that is too large, or standard output is closed.
pub fn run(args: &SimArgs) -> anyhow::Result<()> {
    let outcome = plan_from_args(args).run_with(args.upstream_delay)?;
    let has_network_flags = args.loss > 0.0 || args.delay != DEFAULT_NETWORK_DELAY;
    if has_network_flags && (args.nodes == 1 || args.mode == SyncMode::Local) {
        writeln!(
            io::stderr(),
            "weir: warning: --delay and --loss have no effect on a single node or in local mode"
        )?;
    }
    let text = if args.json {
        serde_json::to_string(&outcome)?
    } else {
        result_table(&outcome, args.limit).to_string()
    };
    writeln!(io::stdout(), "{text}")?;
    Ok(())
}

fn plan_from_args(args: &SimArgs) -> SimulationPlan {
    SimulationPlan {
        nodes: args.nodes,
        limit: args.limit,
        rate: args.rate,
        pattern: args.pattern,
        clients: args.clients,
        delay: args.delay,
        loss: args.loss,
        mode: args.mode,
        duration: args.duration,
        seed: args.seed,
    }
}

fn result_table(outcome: &PlanOutcome, limit: WindowLimit) -> Table {
    let report = &outcome.report;
    let (ratio, worst) = if limit.is_window() {
        ("ratio to one exact counter", "worst client, ratio to the limit")
    } else {
        (
            "ratio to one exact limiter",
            "worst client, ratio to that limiter",
        )
    };
    let peak_label = "worst client, peak at the upstream";
    let peak = outcome.upstream_peak.map(|peak| (peak_label, peak.to_string()));
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED);
    let times = report.convergence_ms;
    let [p50, p99] = [times.map(|it| it.p50), times.map(|it| it.p99)].map(format_millis);
    let pattern = format!("{}, clients: {}", report.pattern, report.clients);
    let rows = [
        ("nodes", report.nodes.to_string()),
        ("mode", report.mode.to_string()),
        ("pattern", pattern),
        ("limit", limit.to_string()),
        ("offered", report.offered.to_string()),
        ("admitted", report.admitted.to_string()),
        (ratio, format!("{:.4}", report.ratio)),
        (worst, format!("{:.4}", report.worst_ratio)),
    ];
    let byte_rate = format!("{:.0}", report.bytes_per_node_per_second);
    let datagram_rate = format!("{:.0}", report.datagrams_per_node_per_second);
    let datagrams_per_request = format!("{:.2}", report.datagrams_per_request);
    let overhead = [
        ("convergence near the limit, p50", p50),
        ("convergence near the limit, p99", p99),
        ("bytes per node per second", byte_rate),
        ("datagrams per node per second", datagram_rate),
        ("datagrams per request", datagrams_per_request),
    ];
    let rows = rows.into_iter().chain(peak).chain(overhead);
    for (label, value) in rows.chain(wait_time_table_rows(report)) {
        table.add_row([label.to_owned(), value]);
    }
    if let Some(column) = table.column_mut(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

fn wait_time_table_rows(report: &PlanReport) -> impl Iterator<Item = (&'static str, String)> {
    let rows = report.waits.map(|waits| {
        let share = waits.admitted_share * 100.0;
        [
            ("admitted after waiting", format!("{share:.2} %")),
            ("wait, p50", format_millis(waits.p50_ms)),
            ("wait, p99", format_millis(waits.p99_ms)),
            ("denied after waiting", waits.denied.to_string()),
        ]
    });
    rows.into_iter().flatten()
}

fn format_millis(time: Option<f64>) -> String {
    time.map_or("-".to_owned(), |time| format!("{time:.1} ms"))
}
