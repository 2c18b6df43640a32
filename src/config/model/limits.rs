//! The rules, and the settings that all of them share.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};
use weir_rules::{HeaderSettings, IpPrefixes, OverflowPolicy, Selector};

use crate::model::rules::definition::RuleDefinition;
use crate::text::format::text;

/// The rate limit rules, and the settings that they share.
#[derive(Clone, Debug, PartialEq)]
pub struct LimitsConfig {
    /// The maximum number of counters.
    pub max_keys: u32,
    /// The rate limit headers that clients receive.
    pub headers: HeaderSettings,
    /// The handling of a request under a bounded rule when the counter table is full.
    pub overflow: OverflowPolicy,
    /// The IP prefix lengths that identify a client.
    pub ip_prefixes: IpPrefixes,
    /// The number of bytes of a client identifier that are shown to operators; 0 hides it.
    pub name_bytes: usize,
    /// The clients that are exempt from all rules.
    pub exempt: Vec<Selector>,
    /// The clients that are rejected on all routes.
    pub deny: Vec<Selector>,
    /// The snapshot that stores the counts of long windows on disk, if enabled.
    pub snapshot: Option<SnapshotConfig>,
    /// The rules, with those of the rate limit service last.
    pub rules: Vec<RuleDefinition>,
}

/// The shortest window that snapshots store. A shorter window would be over, or nearly over, by the time a cluster has
/// restarted.
pub const SNAPSHOT_WINDOW_MIN: Duration = Duration::from_secs(3_600);

/// The path and interval of counter snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotConfig {
    /// The path of the snapshot file. Each node has its own.
    pub path: PathBuf,
    /// The time between snapshots. Hits since the last one are lost if all nodes are killed at once.
    pub interval: Duration,
}

impl SnapshotConfig {
    /// Returns the section in the structure of the configuration file.
    pub(crate) fn to_json(&self) -> Value {
        json!({ "path": self.path, "interval": text(self.interval) })
    }
}

/// Whether `limits.max_keys` was set explicitly, even to its default value.
///
/// All values of this type compare equal. The JSON form of a configuration sets every key explicitly, and a configuration must
/// still equal the result of parsing its JSON form.
#[derive(Clone, Copy, Debug, Default)]
pub struct TableSizeOrigin {
    pub(crate) is_explicit: bool,
}

impl PartialEq for TableSizeOrigin {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
