//! The rules, and the settings that all of them share.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};
use weir_rules::{HeaderSettings, IpPrefixes, OverflowPolicy, Selector};

use crate::model::rules::definition::RuleDefinition;
use crate::text::format::text;

/// The rules and the bounds of counting.
#[derive(Clone, Debug, PartialEq)]
pub struct LimitsConfig {
    /// Most rows held at once.
    pub max_keys: u32,
    /// What clients are told of their limits.
    pub headers: HeaderSettings,
    /// What becomes of a request under a bounded rule that finds no room to count in.
    pub overflow: OverflowPolicy,
    /// How much of an address names a client.
    pub ip_prefixes: IpPrefixes,
    /// How many bytes operators are shown of what a client is counted as; 0: nothing.
    pub name_bytes: usize,
    /// Whom all rules spare.
    pub exempt: Vec<Selector>,
    /// Who is refused, on every route.
    pub deny: Vec<Selector>,
    /// Where counts of long windows are kept on disk, if they are.
    pub snapshot: Option<SnapshotConfig>,
    /// The rules, those of the rate limit service at the end.
    pub rules: Vec<RuleDefinition>,
}

/// Shorter windows are not kept: they are over, or nearly, by the time that a cluster is up again.
pub const SNAPSHOT_WINDOW_MIN: Duration = Duration::from_secs(3_600);

/// Where and how often.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotConfig {
    /// The file; each node has its own.
    pub path: PathBuf,
    /// How often it is written; what was counted since is forgotten if all nodes are killed at once.
    pub interval: Duration,
}

impl SnapshotConfig {
    /// The section, as a file would say it.
    pub(crate) fn to_json(&self) -> Value {
        json!({ "path": self.path, "interval": text(self.interval) })
    }
}

/// Whether `limits.max_keys` was written, even with its default value.
///
/// All values are equal, so that a configuration equals the one that is read back from its JSON form, which has every key.
#[derive(Clone, Copy, Debug, Default)]
pub struct TableSizeOrigin {
    pub(crate) is_explicit: bool,
}

impl PartialEq for TableSizeOrigin {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
