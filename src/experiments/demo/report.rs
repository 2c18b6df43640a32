//! Prints each response of the demo as it arrives, and the result of every mode.

use std::io::{self, Write};

use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;
use weir_core::SyncMode;

use super::client::NodeResponse;
use super::scenario::{Pattern, Scenario};
use crate::local_cluster::{Cluster, Node, Upstream};

/// The result of one mode.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct ModeResult {
    /// The sync mode.
    pub(super) mode: SyncMode,
    /// The traffic pattern.
    pub(super) pattern: Pattern,
    /// Number of nodes.
    pub(super) nodes: u16,
    /// The limit, in hits per window.
    pub(super) limit: u64,
    /// Length of the window, such as `minute` or `10s`.
    pub(super) window: String,
    /// Requests sent, all within one window.
    pub(super) sent: u64,
    /// Requests that reached the upstream.
    pub(super) admitted: u64,
    /// `admitted / limit`, which is 1 if the cluster enforced the limit exactly.
    pub(super) ratio: f64,
}

impl ModeResult {
    /// Creates the result of running `scenario` on `nodes` nodes.
    #[expect(clippy::cast_precision_loss, reason = "both counts are far below 2^52")]
    pub(super) fn new(scenario: &Scenario, nodes: u16, admitted: u64) -> Self {
        let limit = scenario.limit.limit.hits();
        Self {
            mode: scenario.mode,
            pattern: scenario.pattern,
            nodes,
            limit,
            window: scenario.limit.period.to_string(),
            sent: scenario.request_count,
            admitted,
            ratio: admitted as f64 / limit as f64,
        }
    }
}

/// Prints the demo's output as text, or as one JSON document.
#[derive(Debug)]
pub(super) struct ReportPrinter<W> {
    out: W,
    is_json: bool,
}

impl<W: Write> ReportPrinter<W> {
    pub(super) fn new(out: W, json: bool) -> Self {
        Self { out, is_json: json }
    }

    /// Prints the addresses of the upstream and the nodes.
    pub(super) fn print_cluster(&mut self, upstream: &Upstream, cluster: &Cluster) -> io::Result<()> {
        self.print_line(format_args!("upstream http://{}", upstream.address))?;
        for node in &cluster.nodes {
            let (id, listen, admin) = (&node.id, &node.proxy_address, &node.admin_address);
            self.print_line(format_args!("node {id:<3} http://{listen}, admin http://{admin}"))?;
        }
        self.print_line("\nAll nodes have joined the cluster.")
    }

    /// Announces the cluster that is partitioned next, which takes a few seconds.
    pub(super) fn print_second_cluster(&mut self) -> io::Result<()> {
        self.print_line("\nStarting new nodes, and splitting their network in two...")
    }

    /// Prints the nodes on each side of the partition.
    pub(super) fn print_partition(&mut self, sides: [&[Node]; 2]) -> io::Result<()> {
        let [one, other] = sides.map(|side| Vec::from_iter(side.iter().map(|node| &*node.id)).join(", "));
        self.print_line(format_args!(
            "No gossip passes between [{one}] and [{other}]. The client still reaches every node."
        ))
    }

    /// Prints the description of `scenario` before its requests are sent.
    pub(super) fn print_intro(&mut self, scenario: &Scenario) -> io::Result<()> {
        let behavior = match scenario.mode {
            SyncMode::Local => "each node counts independently",
            SyncMode::Gossip => "the nodes share their counts, and lease parts of the remaining limit",
            SyncMode::Bounded => "the nodes divide the limit in advance, and pass on what they do not use",
        };
        let traffic = match scenario.pattern {
            Pattern::Sequential => "one client sends requests sequentially, round-robin across the nodes",
            Pattern::Burst => "one client sends all requests concurrently, across all nodes",
            Pattern::Partitioned => "one client sends requests sequentially, to both sides of the partition",
        };
        let (mode, limit) = (scenario.mode, scenario.limit);
        self.print_line(format_args!(
            "\n{mode}: {behavior}.\nThe limit is {limit}; {traffic}."
        ))
    }

    /// Prints how many requests of a finished scenario were admitted.
    pub(super) fn print_result(&mut self, run: &ModeResult) -> io::Result<()> {
        let ModeResult { admitted, sent, .. } = run;
        self.print_line(format_args!("{admitted} of {sent} requests were admitted."))
    }

    /// Prints the response to request `number`, counted from 1.
    pub(super) fn print_response(&mut self, number: u64, response: &NodeResponse) -> io::Result<()> {
        if number == 1 {
            let name = &response.window_name;
            self.print_line(format_args!("   #  node  status  X-RateLimit-Remaining-{name}"))?;
        }
        let (node, remaining) = (&response.node_id, &response.remaining_hits);
        let status = response.status.as_u16();
        self.print_line(format_args!("{number:>4}  {node:<4}  {status} {remaining:>5}"))
    }

    /// Prints that the scenario is repeated because its window ended during the run.
    pub(super) fn print_retry(&mut self) -> io::Result<()> {
        self.print_line("The window ended during the run; retrying with a new client.")
    }

    /// Prints the results of all scenarios. In JSON, `runs` holds only those without a fault, as in earlier releases.
    pub(super) fn print_summary(
        &mut self,
        runs: &[ModeResult],
        partition_runs: &[ModeResult],
    ) -> io::Result<()> {
        if self.is_json {
            let document = serde_json::json!({ "runs": runs, "partition_runs": partition_runs });
            return writeln!(self.out, "{document}");
        }
        let table = result_table(runs.iter().chain(partition_runs));
        writeln!(self.out, "\n{table}\n{}", conclusion(runs, partition_runs))
    }

    fn print_line(&mut self, text: impl std::fmt::Display) -> io::Result<()> {
        if self.is_json {
            return Ok(());
        }
        writeln!(self.out, "{text}")
    }
}

/// Returns the concluding sentences: about local counters, about shared counters, and about the partition.
fn conclusion(runs: &[ModeResult], partition_runs: &[ModeResult]) -> String {
    use SyncMode::{Bounded, Gossip, Local};
    let nodes = runs.first().map_or(0, |run| run.nodes);
    let mut lines = Vec::new();
    if let Some(ratio) = highest_ratio(runs, &[Local]) {
        lines.push(format!(
            "With local counters, {nodes} nodes admitted {ratio:.2} times the limit."
        ));
    }
    if let Some(ratio) = highest_ratio(runs, &[Gossip, Bounded]) {
        lines.push(format!(
            "With shared counters and no fault, they admitted at most {ratio:.2} times the limit."
        ));
    }
    if let [Some(gossip), Some(bounded)] =
        [Gossip, Bounded].map(|mode| highest_ratio(partition_runs, &[mode]))
    {
        lines.push(format!(
            "During the partition, gossip mode admitted {gossip:.2} times the limit, and bounded mode {bounded:.2} times."
        ));
    }
    lines.join("\n")
}

fn highest_ratio(runs: &[ModeResult], modes: &[SyncMode]) -> Option<f64> {
    let runs = runs.iter().filter(|run| modes.contains(&run.mode));
    runs.map(|run| run.ratio).reduce(f64::max)
}

fn result_table<'a>(runs: impl Iterator<Item = &'a ModeResult>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED);
    table.set_header(["requests", "mode", "limit", "sent", "admitted", "ratio"]);
    for run in runs {
        let requests = match run.pattern {
            Pattern::Sequential => "one by one",
            Pattern::Burst => "all at once",
            Pattern::Partitioned => "in a partition",
        };
        table.add_row([
            requests.to_owned(),
            run.mode.to_string(),
            format!("{}/{}", run.limit, run.window),
            run.sent.to_string(),
            run.admitted.to_string(),
            format!("{:.2}", run.ratio),
        ]);
    }
    for column in table.column_iter_mut().skip(2) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_mode_result() -> ModeResult {
        ModeResult {
            mode: SyncMode::Local,
            pattern: Pattern::Sequential,
            nodes: 3,
            limit: 5,
            window: "minute".to_owned(),
            sent: 20,
            admitted: 15,
            ratio: 3.0,
        }
    }

    fn render_output(json: bool) -> String {
        let mut out = Vec::new();
        let mut report = ReportPrinter::new(&mut out, json);
        let limit = "5/minute".parse().unwrap();
        let scenario = Scenario::new(SyncMode::Local, Pattern::Sequential, 3, limit);
        report.print_intro(&scenario).unwrap();
        report.print_retry().unwrap();
        report.print_result(&sample_mode_result()).unwrap();
        report.print_summary(&[sample_mode_result()], &[]).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn json_is_one_document_and_nothing_else() {
        let expected = r#"{"runs":[{"mode":"local","pattern":"sequential","nodes":3,"limit":5,"window":"minute","sent":20,"admitted":15,"ratio":3.0}],"partition_runs":[]}"#;
        let document: serde_json::Value = serde_json::from_str(&render_output(true)).unwrap();
        assert_eq!(
            document,
            serde_json::from_str::<serde_json::Value>(expected).unwrap()
        );
    }

    #[test]
    fn at_last_it_says_what_was_seen() {
        let burst = ModeResult {
            mode: SyncMode::Gossip,
            ratio: 1.02,
            ..sample_mode_result()
        };
        let shared = ModeResult {
            ratio: 1.0,
            ..burst.clone()
        };
        let partition_runs =
            [(SyncMode::Gossip, 2.0), (SyncMode::Bounded, 0.8)].map(|(mode, ratio)| ModeResult {
                mode,
                ratio,
                ..sample_mode_result()
            });
        assert_eq!(
            conclusion(&[sample_mode_result(), burst, shared], &partition_runs),
            "With local counters, 3 nodes admitted 3.00 times the limit.\n\
             With shared counters and no fault, they admitted at most 1.02 times the limit.\n\
             During the partition, gossip mode admitted 2.00 times the limit, and bounded mode 0.80 times."
        );
    }

    #[test]
    fn the_table_shows_the_ratio_to_two_digits() {
        let text = render_output(false);
        let row = text.lines().find(|line| line.contains("3.00")).unwrap();
        let cells: Vec<&str> = row
            .split(['│', '┆'])
            .map(str::trim)
            .filter(|cell| !cell.is_empty())
            .collect();
        assert_eq!(cells, ["one by one", "local", "5/minute", "20", "15", "3.00"]);
    }
}
