//! The result of a comparison, as a terminal table and as a JSON object.

use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;
use weir_core::WindowLimit;

use super::conclusion::conclusion;
use crate::args::format_duration_argument;
use crate::compare::args::CompareArgs;
use crate::compare::fault::Fault;
use crate::compare::measurement::ModeResult;
use crate::compare::statistics::Percentiles;

/// The results of all modes in one `weir compare` invocation.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Comparison {
    /// The command line that reproduces the comparison.
    pub(crate) command: String,
    /// The version of Weir.
    pub(crate) version: &'static str,
    /// One result per mode, in the order of `--modes`.
    pub(crate) runs: Vec<ModeResult>,
    /// The result in words, and any reason not to rely on it.
    pub(crate) conclusion: Vec<String>,
    /// How long each run lasted, in seconds.
    pub(crate) duration_s: f64,
    /// The injected faults, for the charts. In JSON they appear only in `command`.
    #[serde(skip)]
    pub(crate) faults: Vec<Fault>,
    /// The limit under test. In JSON it appears only in `command`.
    #[serde(skip)]
    pub(crate) limit: WindowLimit,
}

impl Comparison {
    /// Creates the comparison from the flags and the results of their runs. `assumptions` end the conclusion.
    pub(crate) fn new(args: &CompareArgs, runs: Vec<ModeResult>, assumptions: Vec<String>) -> Self {
        let mut conclusion = conclusion(&runs, &args.faults);
        conclusion.extend(assumptions);
        Self {
            command: reproducing_command_line(args),
            version: env!("CARGO_PKG_VERSION"),
            runs,
            conclusion,
            duration_s: args.duration.as_secs_f64(),
            faults: args.faults.clone(),
            limit: args.limit,
        }
    }

    /// Returns the result table, with one column per mode so that it fits a terminal.
    pub(crate) fn result_table(&self) -> Table {
        let mut table = Table::new();
        table.load_style(presets::UTF8_FULL_CONDENSED);
        let runs: Vec<_> = self.runs.iter().map(result_row).collect();
        for (index, name) in self.column_names().into_iter().enumerate() {
            let cells = runs.iter().map(|run| run[index].clone());
            let line = std::iter::once(name.to_owned()).chain(cells);
            if index == 0 {
                table.set_header(line);
            } else {
                table.add_row(line);
            }
        }
        for column in table.column_iter_mut().skip(1) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        table
    }

    /// Returns the names of the cells of a [`result_row`].
    pub(crate) fn column_names(&self) -> Vec<&'static str> {
        let first = self.runs.first().map(named_result_cells).unwrap_or_default();
        first.into_iter().map(|(name, _)| name).collect()
    }
}

/// Returns the table cells of one run, in the order of [`Comparison::column_names`].
pub(crate) fn result_row(run: &ModeResult) -> Vec<String> {
    let cells = named_result_cells(run);
    cells.into_iter().map(|(_, cell)| cell).collect()
}

fn named_result_cells(run: &ModeResult) -> Vec<(&'static str, String)> {
    let tally = &run.tally;
    let both = |times: Option<Percentiles>| {
        let text = times.map(|times| format!("{:.2} / {:.2}", times.p50, times.p99));
        text.unwrap_or_else(|| "–".to_owned())
    };
    let rate = |rate: Option<f64>, divisor: f64| {
        rate.map_or_else(|| "–".to_owned(), |rate| format!("{:.1}", rate / divisor))
    };
    let (limit, worst) = match run.windows {
        0 => ("exact limiter", "worst client"),
        _ => ("limit", "worst window"),
    };
    let mut cells = vec![
        ("mode", run.mode.to_string()),
        ("offered", tally.offered.to_string()),
        (limit, (run.total_limit() * run.windows.max(1) as u64).to_string()),
        ("admitted", tally.admitted.to_string()),
        ("ratio", format!("{:.3}", tally.ratio)),
        (worst, format!("{:.3}", tally.worst_window_ratio)),
        ("over-admitted", tally.over_admission.to_string()),
        ("under-admitted", tally.under_admission.to_string()),
    ];
    let peak_cell = |peak: u64| ("peak at the upstream", peak.to_string());
    cells.extend(run.upstream_peak.map(peak_cell));
    cells.extend([
        ("added latency p50/p99 ms", both(run.latency_ms)),
        ("gossip kB/s", rate(run.gossip_bytes_per_second, 1_000.0)),
        ("datagrams/s", rate(run.gossip_datagrams_per_second, 1.0)),
        ("convergence p50/p99 ms", both(run.convergence_ms)),
    ]);
    cells
}

/// Returns the command line that reproduces the comparison.
fn reproducing_command_line(args: &CompareArgs) -> String {
    let mut words = vec!["weir compare".to_owned()];
    let mut flag = |name: &str, value: String| words.push(format!("--{name} {}", shell_quote(&value)));

    if args.targets.is_empty() {
        flag("nodes", args.nodes.to_string());
    } else {
        flag("target", args.targets.join(","));
    }
    flag("limit", args.limit.to_string());
    if let Some(delay) = args.upstream_response_time() {
        flag("upstream-delay", format_duration_argument(delay));
    }
    flag("limit-by", args.limit_by.to_string());
    flag("rate", args.rate.to_string());
    flag("duration", format_duration_argument(args.duration));
    flag("pattern", args.pattern.to_string());
    flag("clients", args.clients.to_string());
    flag("modes", comma_separated(&args.modes));
    for (name, value) in [("redis", &args.redis), ("admin", &args.admin)] {
        if let Some(value) = value {
            flag(name, value.clone());
        }
    }
    if !args.faults.is_empty() {
        flag("fault", comma_separated(&args.faults));
    }
    flag("seed", args.seed.to_string());
    words.join(" ")
}

/// Quotes `value`, if necessary, so that a shell reads it as one word.
fn shell_quote(value: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.,:/@%+=".contains(&byte);
    if value.bytes().all(is_plain) {
        return value.to_owned();
    }
    format!("'{}'", value.replace('\'', "'\\''"))
}

fn comma_separated(values: &[impl ToString]) -> String {
    Vec::from_iter(values.iter().map(ToString::to_string)).join(",")
}
