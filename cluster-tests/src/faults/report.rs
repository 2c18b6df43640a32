//! The results of a run: one table, and the violations.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use super::oracle::{Promise, Verdict, promise};
use super::plan::Kind;
use super::recovery::Recovery;
use super::rules::Subject;

/// The modes, in the order of their columns.
const MODES: [Subject; 3] = [Subject::Local, Subject::Gossip, Subject::Bounded];

/// What was wrong in a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Row {
    Nothing,
    One(Kind),
    Several,
}

/// What came out of a run.
#[derive(Debug, Default)]
pub struct Report {
    cells: BTreeMap<(Row, Subject), Cell>,
    /// What was found, with the moves around it. Empty if every promise was kept.
    pub found: Vec<String>,
    /// How often each kind of fault was seen to have happened.
    pub happened: BTreeMap<Kind, u64>,
    /// Rounds that were carried out.
    pub rounds: usize,
    /// Kilobytes of memory and open files of the first node, which is never restarted, after each round.
    pub usage: Vec<[u64; 2]>,
    /// Where the nodes' logs are, if something was found.
    pub logs: Option<PathBuf>,
}

#[derive(Debug, Default)]
struct Cell {
    windows: u64,
    /// The most that was admitted, in hundredths of the limit.
    worst: u64,
    /// The longest recovery, in milliseconds.
    recovery: u64,
}

impl Row {
    fn of(mut kinds: impl Iterator<Item = Kind>) -> Self {
        match (kinds.next(), kinds.next()) {
            (None, _) => Self::Nothing,
            (Some(kind), None) => Self::One(kind),
            _ => Self::Several,
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::Nothing => "none",
            Self::Several => "several at once",
            Self::One(Kind::Cut) => "network partition",
            Self::One(Kind::Lose) => "5–40% packet loss",
            Self::One(Kind::Delay) => "up to 200 ms delay, reordering",
            Self::One(Kind::Duplicate) => "duplicated datagrams",
            Self::One(Kind::Replay) => "replayed datagrams",
            Self::One(Kind::Pause) => "process pause, 2.5–6 s",
            Self::One(Kind::Kill) => "crash and restart",
            Self::One(Kind::Restart) => "graceful restart",
            Self::One(Kind::Drift) => "clock step, 0.1–0.2 s",
            Self::One(Kind::Step) => "clock step, 1.5–8 s",
            Self::One(Kind::Disk) => "full disk",
            Self::One(Kind::Files) => "file descriptor exhaustion",
        }
    }

    /// The kind by which a promise is looked up. Of several faults the weakest promise holds.
    fn kind(self) -> Option<Kind> {
        match self {
            Self::One(kind) => Some(kind),
            Self::Nothing | Self::Several => None,
        }
    }
}

impl Report {
    /// Adds what became of a window.
    pub fn judged(&mut self, subject: Subject, verdict: &Verdict) {
        let cell = self.cell(Row::of(verdict.kinds.iter().copied()), subject);
        cell.windows += 1;
        cell.worst = cell.worst.max(verdict.admitted * 100 / subject.limit());
    }

    /// Adds how soon all was well after faults of these kinds.
    pub fn recovered(&mut self, kinds: impl Iterator<Item = Kind>, recovery: &Recovery) {
        let row = Row::of(kinds);
        for (subject, time) in recovery {
            let cell = self.cell(row, *subject);
            cell.recovery = cell.recovery.max(*time);
        }
    }

    fn cell(&mut self, row: Row, subject: Subject) -> &mut Cell {
        // The quota of an hour is kept in gossip mode.
        let mode = if subject == Subject::Quota {
            Subject::Gossip
        } else {
            subject
        };
        self.cells.entry((row, mode)).or_default()
    }
}

fn promised(row: Row, mode: Subject) -> &'static str {
    if row == Row::Several {
        return "weakest applicable";
    }
    match promise(mode, row.kind()) {
        Promise::EachNode => "limit per node",
        Promise::Once => "cluster limit",
        Promise::EachSide => "limit per side",
        Promise::Never => "strict limit",
        Promise::OneMore => "twice the limit",
    }
}

impl fmt::Display for Report {
    /// In Markdown.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| Fault | Mode | Guarantee | Windows | Worst/limit | Recovery |\n|---|---|---|---|---|---|"
        )?;
        let rows = [Row::Nothing].into_iter();
        let rows = rows.chain(Kind::ALL.map(Row::One)).chain([Row::Several]);
        for row in rows {
            for mode in MODES {
                let Some(cell) = self.cells.get(&(row, mode)) else {
                    continue;
                };
                let what = if mode == MODES[0] { row.text() } else { "" };
                let (name, promised, windows) = (mode.name(), promised(row, mode), cell.windows);
                let (whole, part) = (cell.worst / 100, cell.worst % 100);
                let (seconds, tenth) = (cell.recovery / 1_000, cell.recovery % 1_000 / 100);
                writeln!(
                    f,
                    "| {what} | `{name}` | {promised} | {windows} | {whole}.{part:02} | {seconds}.{tenth} s |"
                )?;
            }
        }
        Ok(())
    }
}
