//! The current problems of one part of a node. Logs them when they appear, change and end.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use weir_rules::UnixMillis;

use super::finding::Urgency;
use super::table::Problem;
use crate::clock::wall_clock;
use crate::log::{info, warn};

/// An event, such as a dropped ban, remains a problem for this long.
pub const EVENT_TTL: Duration = Duration::from_secs(300);
/// The minimum time between two log messages about changed details of the same problem code. Some details change every second.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A set of problems. Every method takes a lock, so the request path uses counters and [`Problems::raise_if_increased`] instead.
#[derive(Debug, Default)]
pub struct Problems(Mutex<Registry>);

#[derive(Debug, Default)]
struct Registry {
    by_code: BTreeMap<&'static str, CodeEntry>,
    /// The last value of each tracked total.
    last_counter_by_code: BTreeMap<&'static str, u64>,
}

#[derive(Debug, Default)]
struct CodeEntry {
    problems: Vec<Problem>,
    expires_at: Option<UnixMillis>,
    logged_problems: Vec<Problem>,
    logged_at: UnixMillis,
}

impl Problems {
    /// Raises or clears a persistent problem. It replaces any problem with the same code.
    pub fn set_active(&self, problem: Problem, is_active: bool) {
        let code = problem.code();
        let problems = is_active.then_some(problem).into_iter().collect();
        self.lock()
            .set_problems_for_code(code, problems, None, wall_clock());
    }

    /// Raises a problem that expires after [`EVENT_TTL`]. It replaces any problem with the same code.
    pub fn raise_event(&self, problem: Problem) {
        self.lock().raise_event(problem, wall_clock());
    }

    /// Raises `problem` for [`EVENT_TTL`] if the counter `total` has increased since the last call.
    pub fn raise_if_increased(&self, problem: Problem, total: u64) {
        self.lock().raise_if_increased(problem, total, wall_clock());
    }

    /// Replaces all problems.
    pub fn replace_all(&self, problems: Vec<Problem>) {
        let (mut state, now) = (self.lock(), wall_clock());
        let mut by_code: BTreeMap<_, Vec<_>> = state.by_code.keys().map(|code| (*code, Vec::new())).collect();
        for problem in problems {
            by_code.entry(problem.code()).or_default().push(problem);
        }
        for (code, problems) in by_code {
            state.set_problems_for_code(code, problems, None, now);
        }
    }

    /// Returns the current problems, in the order of their codes.
    #[must_use]
    pub fn current(&self) -> Vec<Problem> {
        self.lock().current(wall_clock())
    }

    fn lock(&self) -> MutexGuard<'_, Registry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Registry {
    fn raise_event(&mut self, problem: Problem, now: UnixMillis) {
        self.set_problems_for_code(problem.code(), vec![problem], Some(now.plus(EVENT_TTL)), now);
    }

    fn raise_if_increased(&mut self, problem: Problem, total: u64, now: UnixMillis) {
        let previous = self.last_counter_by_code.entry(problem.code()).or_default();
        if total > *previous {
            *previous = total;
            self.raise_event(problem, now);
        }
    }

    fn current(&mut self, now: UnixMillis) -> Vec<Problem> {
        let has_expired = |_: &_, entry: &mut CodeEntry| entry.expires_at.is_some_and(|at| at <= now);
        for (code, _) in self.by_code.extract_if(.., has_expired) {
            log_resolved(code);
        }
        let entries = self.by_code.values();
        entries.flat_map(|entry| entry.problems.clone()).collect()
    }

    fn set_problems_for_code(
        &mut self,
        code: &'static str,
        problems: Vec<Problem>,
        expires_at: Option<UnixMillis>,
        now: UnixMillis,
    ) {
        if problems.is_empty() {
            if self.by_code.remove(code).is_some() {
                log_resolved(code);
            }
            return;
        }
        let entry = self.by_code.entry(code).or_default();
        if entry.logged_problems != problems
            && (entry.logged_problems.is_empty() || now.since(entry.logged_at) >= LOG_INTERVAL)
        {
            let is_new = |problem: &&Problem| !entry.logged_problems.contains(problem);
            problems.iter().filter(is_new).for_each(log_problem);
            (entry.logged_problems, entry.logged_at) = (problems.clone(), now);
        }
        (entry.problems, entry.expires_at) = (problems, expires_at);
    }
}

fn log_problem(problem: &Problem) {
    let finding = problem.finding("this node");
    // Details can come from files and peers, so they are a field, which the subscriber escapes.
    let (code, detail, remedy) = (finding.code, finding.problem, finding.remedy);
    if finding.urgency > Urgency::Note {
        warn!(target: "weir::problem", code, detail, remedy, "problem detected");
    } else {
        info!(target: "weir::problem", code, detail, remedy, "problem detected");
    }
}

fn log_resolved(code: &str) {
    info!(target: "weir::problem", code, "problem resolved");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upstream_problem(name: &str) -> Problem {
        Problem::UpstreamFails {
            name: name.to_owned(),
            why: String::new(),
        }
    }

    #[test]
    fn a_rising_total_is_reported_until_five_minutes_after_its_last_increase() {
        let mut state = Registry::default();
        let timeline = [
            (1, 0, false),
            (2, 1, true),
            (301, 1, true),
            (302, 1, false),
            (303, 2, true),
            (500, 3, true),
            (799, 3, true),
            (800, 3, false),
        ];
        for (second, total, is_reported) in timeline {
            let now = UnixMillis(second * 1000);
            state.raise_if_increased(Problem::BansDropped, total, now);
            assert_eq!(
                state.current(now) == [Problem::BansDropped],
                is_reported,
                "at {second} s"
            );
        }
    }

    #[test]
    fn a_condition_lasts_until_it_is_cleared_or_replaced() {
        let problems = Problems::default();
        problems.set_active(upstream_problem("a"), true);
        problems.set_active(upstream_problem("b"), true);
        problems.set_active(Problem::AuthStale, true);
        assert_eq!(problems.current(), [Problem::AuthStale, upstream_problem("b")]);
        problems.set_active(upstream_problem(""), false);
        assert_eq!(problems.current(), [Problem::AuthStale]);
        problems.replace_all(vec![upstream_problem("c"), upstream_problem("d")]);
        assert_eq!(problems.current(), [upstream_problem("c"), upstream_problem("d")]);
    }

    #[test]
    fn changed_details_are_logged_once_a_minute() {
        let mut state = Registry::default();
        for (second, name, logged) in [(0, "a", "a"), (59, "b", "a"), (60, "b", "b"), (61, "c", "b")] {
            state.set_problems_for_code(
                "code",
                vec![upstream_problem(name)],
                None,
                UnixMillis(second * 1000),
            );
            assert_eq!(
                state.by_code["code"].logged_problems,
                [upstream_problem(logged)],
                "at {second} s"
            );
        }
    }
}
