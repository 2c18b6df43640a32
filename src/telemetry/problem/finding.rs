//! The description of a problem for an operator. Does no I/O.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The maximum number of node or rule names in one message.
const LISTED_NAMES_MAX: usize = 5;

/// How soon an operator should act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Urgency {
    /// There is nothing to report.
    None,
    /// For information only.
    Note,
    /// Clients will be affected if the problem persists.
    Soon,
    /// Clients are already affected.
    Now,
}

/// The description of a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// How soon an operator should act.
    pub urgency: Urgency,
    /// The stable name for scripts and metrics, such as `node-silent`.
    pub code: &'static str,
    /// The cause and its effect.
    pub problem: String,
    /// The action to take.
    pub remedy: String,
}

impl Finding {
    /// Creates a finding. Both texts start in lowercase and have no final period.
    pub fn new(urgency: Urgency, code: &'static str, problem: String, remedy: impl Into<String>) -> Self {
        Self {
            urgency,
            code,
            problem,
            remedy: remedy.into(),
        }
    }
}

/// Joins the first few of `names`, and counts the rest.
#[must_use]
pub fn join_names(names: impl ExactSizeIterator<Item = String>) -> String {
    join_first(names, LISTED_NAMES_MAX)
}

/// Joins the first `count` of `names`, and counts the rest.
pub(super) fn join_first(mut names: impl ExactSizeIterator<Item = String>, count: usize) -> String {
    let shown: Vec<_> = names.by_ref().take(count).collect();
    let shown = shown.join(", ");
    match names.len() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Formats `duration` in the largest unit that fits.
#[must_use]
pub fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match seconds {
        0..10 => format!("{:.1} s", duration.as_secs_f64()),
        10..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}
