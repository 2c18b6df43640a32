//! Bounds the size of a history. No gap disappears, and the events of one window do not change the report of an earlier one.

use std::cmp::Reverse;
use std::time::Duration;

use weir_core::{Period, UnixMillis, Window};

use super::{
    CoverageHistory, FOREVER, LOST_METER_PREFIX, ProcessRun, SEVERAL_NODES, SNAPSHOT_AGE_MAX,
    UNSENT_HITS_MARGIN, node_of,
};

/// The maximum numbers of covered intervals and of process runs that a history retains.
const COVERED_INTERVALS_MAX: usize = 32;
const RUNS_WITH_GAPS_MAX: usize = 64;
const COMPLETE_RUNS_MAX: usize = 128;
/// The gap of an unreachable process that discovery does not list grows while membership lists it, which is less than this.
const UNLISTED_GAP_GROWTH_MAX: Duration = Duration::from_secs(15 * 60);

/// The current and the previous window of each reported period, which are the only ones that can be exported.
struct ExportableWindows {
    previous: Vec<Window>,
    /// The starts of all those windows, sorted.
    boundaries: Vec<UnixMillis>,
}

/// A run with a gap, and the properties that decide which runs are combined first.
struct Gap {
    key: String,
    run: ProcessRun,
    interval: Window,
    /// The numbers of window boundaries before the start and the end. Gaps with equal numbers touch the same windows.
    position: (usize, usize),
    /// Whether a combined run would say something else: this gap can still grow, or concerns only one meter.
    is_distinct: bool,
    is_in_previous_window: bool,
    /// Whether an old snapshot can list the process as live in an earlier window. Only this run would correct that.
    is_long_lived: bool,
}

impl CoverageHistory {
    /// Joins overlapping intervals, and brings the history within its size limits.
    pub(crate) fn compact(&mut self, now: UnixMillis) {
        self.compact_coverage(now);
        let mut runs = Vec::from_iter(std::mem::take(&mut self.runs));
        // A window cannot be exported after the next one has ended.
        runs.retain(|(key, run)| {
            !key.starts_with(LOST_METER_PREFIX) || now.since(run.end) / 2 < run.end.since(run.held)
        });
        let (lost, settled) = runs.into_iter().partition(|(_, run)| run.has_gap());
        self.keep_gaps(lost, now);
        self.keep_complete_runs(settled, now);
    }

    /// Dropping an interval is safe, because it can only cause more reports to be marked incomplete.
    fn compact_coverage(&mut self, now: UnixMillis) {
        self.covered.retain(|(start, end)| start < end);
        self.covered.sort_unstable();
        self.covered.dedup_by(|next, kept| {
            let overlaps = next.0 <= kept.1;
            if overlaps {
                kept.1 = kept.1.max(next.1);
            }
            overlaps
        });
        if self.covered.len() > COVERED_INTERVALS_MAX {
            let windows = self.exportable_windows(now);
            self.covered.sort_by_cached_key(|&(start, end)| {
                let contains_window = windows
                    .previous
                    .iter()
                    .any(|it| start <= it.start && it.end <= end);
                let is_in_previous_window = windows.overlaps_previous(Window { start, end });
                let is_exportable = windows.position_of(end) > 0;
                Reverse((
                    end > now,
                    contains_window,
                    is_in_previous_window,
                    is_exportable,
                    end.since(start),
                ))
            });
            self.covered.truncate(COVERED_INTERVALS_MAX);
            self.covered.sort_unstable();
        }
    }

    /// A run without a gap is needed only by a node that restores a snapshot in which that process is still live, or that has
    /// never heard from it.
    fn keep_complete_runs(&mut self, mut runs: Vec<(String, ProcessRun)>, now: UnixMillis) {
        runs.retain(|(_, run)| now.since(run.end) < 2 * SNAPSHOT_AGE_MAX);
        if runs.len() > COMPLETE_RUNS_MAX {
            let windows = self.exportable_windows(now);
            runs.sort_by_cached_key(|(key, run)| {
                let crossed = windows
                    .position_of(run.end)
                    .saturating_sub(windows.position_of(start_of(key)));
                Reverse((run.held == FOREVER, crossed, run.end))
            });
            runs.truncate(COMPLETE_RUNS_MAX);
        }
        let runs = runs
            .into_iter()
            .map(|(key, run)| (key, ProcessRun::new(run.held, run.end)));
        self.runs.extend(runs);
    }

    fn keep_gaps(&mut self, mut runs: Vec<(String, ProcessRun)>, now: UnixMillis) {
        self.remove_contained_gaps(&mut runs, now);
        if runs.len() > RUNS_WITH_GAPS_MAX {
            let windows = self.exportable_windows(now);
            let mut gaps = Vec::from_iter(runs.drain(..).map(|(key, run)| Gap::new(key, run, &windows, now)));
            while gaps.len() > RUNS_WITH_GAPS_MAX {
                self.combine_cheapest_gaps(&mut gaps, &windows, now);
            }
            runs.extend(gaps.into_iter().map(|gap| (gap.key, gap.run)));
            self.remove_contained_gaps(&mut runs, now);
        }
        for (key, run) in runs {
            self.merge_process_run(key, run);
        }
    }

    /// Removes the gaps that a combined run contains. Peers that have not combined them yet still publish them.
    fn remove_contained_gaps(&mut self, runs: &mut Vec<(String, ProcessRun)>, now: UnixMillis) {
        let combined = runs.iter().filter(|(key, _)| node_of(key) == SEVERAL_NODES);
        let combined = Vec::from_iter(combined.cloned());
        let contained = runs.extract_if(.., |(key, run)| {
            let end = run.counted_until(false, now);
            let contains =
                |(other, it): &(String, ProcessRun)| other != key && it.held <= run.held && end <= it.end;
            !is_distinct(key, *run, now) && combined.iter().any(contains)
        });
        self.combined_members.extend(contained.map(|(key, _)| key));
    }

    /// Replaces the two neighboring gaps whose combination changes the reports least.
    fn combine_cheapest_gaps(&mut self, gaps: &mut Vec<Gap>, windows: &ExportableWindows, now: UnixMillis) {
        gaps.sort_by_key(|gap| {
            (
                gap.position,
                gap.is_distinct,
                gap.is_long_lived,
                gap.interval.start,
            )
        });
        let cost = |index: &usize| {
            let (first, second) = (&gaps[*index], &gaps[index + 1]);
            (
                first.position != second.position,
                first.is_distinct || second.is_distinct,
                first.is_in_previous_window,
                first.position.1 > 0,
                first.is_long_lived || second.is_long_lived,
                second.interval.start.since(first.interval.end),
            )
        };
        let index = (0..gaps.len() - 1)
            .min_by_key(cost)
            .expect("there are several gaps");
        let (mut start, mut end) = (FOREVER, UnixMillis(0));
        for gap in gaps.drain(index..index + 2) {
            (start, end) = (start.min(gap.interval.start), end.max(gap.interval.end));
            self.combined_members
                .extend((!gap.is_distinct).then_some(gap.key));
        }
        let held = start
            .plus(UNSENT_HITS_MARGIN)
            .min(end.minus(Duration::from_millis(1)));
        // The key has the form of a replica ID, whose generation is in microseconds.
        let key = format!("{SEVERAL_NODES}/{}", held.0.saturating_mul(1_000));
        gaps.push(Gap::new(key, ProcessRun::new(held, end), windows, now));
    }

    fn exportable_windows(&self, now: UnixMillis) -> ExportableWindows {
        let periods = self
            .meters
            .keys()
            .filter_map(|id| id.split_once('/')?.1.parse::<Period>().ok());
        let previous = periods
            .map(|period| period.window_at(period.window_at(now).start.minus(Duration::from_millis(1))));
        let mut previous = Vec::from_iter(previous);
        previous.sort_unstable_by_key(|window| (window.start, window.end));
        previous.dedup();
        let mut boundaries = Vec::from_iter(previous.iter().flat_map(|window| [window.start, window.end]));
        boundaries.sort_unstable();
        ExportableWindows { previous, boundaries }
    }
}

impl ExportableWindows {
    fn position_of(&self, time: UnixMillis) -> usize {
        self.boundaries.partition_point(|boundary| *boundary <= time)
    }

    fn overlaps_previous(&self, interval: Window) -> bool {
        self.previous
            .iter()
            .any(|window| window.start < interval.end && interval.start < window.end)
    }
}

impl Gap {
    fn new(key: String, run: ProcessRun, windows: &ExportableWindows, now: UnixMillis) -> Self {
        let is_distinct = is_distinct(&key, run, now);
        let (start, end) = match key.starts_with(LOST_METER_PREFIX) {
            true => (run.held, run.end.min(now)),
            false => (
                run.held.minus(UNSENT_HITS_MARGIN),
                run.counted_until(is_distinct, now),
            ),
        };
        let (interval, last) = (Window { start, end }, end.minus(Duration::from_millis(1)));
        Self {
            position: (windows.position_of(start), windows.position_of(last)),
            is_in_previous_window: windows.overlaps_previous(interval),
            is_long_lived: windows.position_of(start_of(&key)) < windows.position_of(start),
            key,
            run,
            interval,
            is_distinct,
        }
    }
}

/// Returns [`Gap::is_distinct`].
fn is_distinct(key: &str, run: ProcessRun, now: UnixMillis) -> bool {
    let may_be_listed = run.address.is_some() || now.since(run.end) < UNLISTED_GAP_GROWTH_MAX;
    key.starts_with(LOST_METER_PREFIX) || run.gone == Some(FOREVER) && may_be_listed
}

/// Returns the start of the process in the key of a run, or zero if the key has none.
fn start_of(key: &str) -> UnixMillis {
    let generation = key
        .rsplit_once('/')
        .and_then(|(_, generation)| generation.parse::<u64>().ok());
    UnixMillis(generation.unwrap_or(0) / 1_000)
}
