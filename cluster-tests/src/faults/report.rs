//! The results of a run: one table, and the violations.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use super::oracle::{Guarantee, WindowResult, expected_guarantee};
use super::plan::FaultKind;
use super::recovery::RecoveryMillisByRule;
use super::rules::TestRule;

/// The modes, in the order of their columns.
const MODES: [TestRule; 3] = [TestRule::Local, TestRule::Gossip, TestRule::Bounded];

/// The faults that affected a window, as a row of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FaultRow {
    NoFault,
    SingleFault(FaultKind),
    MultipleFaults,
}

/// The results of a run.
#[derive(Debug, Default)]
pub struct Report {
    cells: BTreeMap<(FaultRow, TestRule), ModeStats>,
    /// The violations, each with the faults of its round. Empty if all guarantees held.
    pub violations: Vec<String>,
    /// The number of times that each kind of fault was confirmed to have taken effect.
    pub confirmed_fault_counts: BTreeMap<FaultKind, u64>,
    /// The number of rounds that were run.
    pub round_count: usize,
    /// The memory in kilobytes and the open files of the first node after each round. That node is never restarted.
    pub memory_kb_and_open_files: Vec<[u64; 2]>,
    /// The directory with the nodes' logs, if there were violations.
    pub log_directory: Option<PathBuf>,
}

#[derive(Debug, Default)]
struct ModeStats {
    window_count: u64,
    /// The highest number of hits admitted in a window, as a percentage of the limit.
    peak_limit_usage_percent: u64,
    /// The longest recovery, in milliseconds.
    recovery_ms: u64,
}

impl FaultRow {
    fn from_kinds(mut kinds: impl Iterator<Item = FaultKind>) -> Self {
        match (kinds.next(), kinds.next()) {
            (None, _) => Self::NoFault,
            (Some(kind), None) => Self::SingleFault(kind),
            _ => Self::MultipleFaults,
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::NoFault => "none",
            Self::MultipleFaults => "several at once",
            Self::SingleFault(FaultKind::Partition) => "network partition",
            Self::SingleFault(FaultKind::PacketLoss) => "5–40% packet loss",
            Self::SingleFault(FaultKind::Delay) => "up to 200 ms delay, reordering",
            Self::SingleFault(FaultKind::Duplicate) => "duplicated datagrams",
            Self::SingleFault(FaultKind::Replay) => "replayed datagrams",
            Self::SingleFault(FaultKind::Pause) => "process pause, 2.5–6 s",
            Self::SingleFault(FaultKind::Kill) => "crash and restart",
            Self::SingleFault(FaultKind::Restart) => "graceful restart",
            Self::SingleFault(FaultKind::SmallClockSkew) => "clock step, 0.1–0.2 s",
            Self::SingleFault(FaultKind::LargeClockSkew) => "clock step, 1.5–8 s",
            Self::SingleFault(FaultKind::DiskFull) => "full disk",
            Self::SingleFault(FaultKind::OpenFileLimit) => "file descriptor exhaustion",
        }
    }

    /// Returns the fault kind that selects the guarantee. With several faults, the weakest guarantee applies instead.
    fn kind(self) -> Option<FaultKind> {
        match self {
            Self::SingleFault(kind) => Some(kind),
            Self::NoFault | Self::MultipleFaults => None,
        }
    }
}

impl Report {
    /// Records the result of one window.
    pub fn record_window(&mut self, rule: TestRule, result: &WindowResult) {
        let cell = self.cell(FaultRow::from_kinds(result.fault_kinds.iter().copied()), rule);
        cell.window_count += 1;
        cell.peak_limit_usage_percent = cell
            .peak_limit_usage_percent
            .max(result.admitted_hits * 100 / rule.limit());
    }

    /// Records the recovery times after faults of the given `kinds`.
    pub fn record_recovery(
        &mut self,
        kinds: impl Iterator<Item = FaultKind>,
        recovery: &RecoveryMillisByRule,
    ) {
        let row = FaultRow::from_kinds(kinds);
        for (rule, time) in recovery {
            let cell = self.cell(row, *rule);
            cell.recovery_ms = cell.recovery_ms.max(*time);
        }
    }

    fn cell(&mut self, row: FaultRow, rule: TestRule) -> &mut ModeStats {
        // The hourly quota rule uses gossip mode.
        let mode = if rule == TestRule::HourlyQuota {
            TestRule::Gossip
        } else {
            rule
        };
        self.cells.entry((row, mode)).or_default()
    }
}

fn guarantee_label(row: FaultRow, mode: TestRule) -> &'static str {
    if row == FaultRow::MultipleFaults {
        return "weakest applicable";
    }
    match expected_guarantee(mode, row.kind()) {
        Guarantee::PerNode => "limit per node",
        Guarantee::ClusterWide => "cluster limit",
        Guarantee::PerPartition => "limit per side",
        Guarantee::NeverOverLimit => "strict limit",
        Guarantee::DoubleLimit => "twice the limit",
    }
}

impl fmt::Display for Report {
    /// Formats the report as a Markdown table.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| Fault | Mode | Guarantee | Windows | Worst/limit | Recovery |\n|---|---|---|---|---|---|"
        )?;
        let rows = [FaultRow::NoFault].into_iter();
        let rows = rows
            .chain(FaultKind::ALL.map(FaultRow::SingleFault))
            .chain([FaultRow::MultipleFaults]);
        for row in rows {
            for mode in MODES {
                let Some(cell) = self.cells.get(&(row, mode)) else {
                    continue;
                };
                let label = if mode == MODES[0] { row.label() } else { "" };
                let (name, bound, windows) = (mode.name(), guarantee_label(row, mode), cell.window_count);
                let (whole, part) = (
                    cell.peak_limit_usage_percent / 100,
                    cell.peak_limit_usage_percent % 100,
                );
                let (seconds, tenth) = (cell.recovery_ms / 1_000, cell.recovery_ms % 1_000 / 100);
                writeln!(
                    f,
                    "| {label} | `{name}` | {bound} | {windows} | {whole}.{part:02} | {seconds}.{tenth} s |"
                )?;
            }
        }
        Ok(())
    }
}
