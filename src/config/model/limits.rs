//! The rules, and the settings that all of them share.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use weir_rules::{HeaderSettings, IpPrefixes, OverflowPolicy, Rule, Selector};

use crate::model::rules::address_file::AddressFile;
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selector::RuleSelector;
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
    /// The `addresses:` selectors of `limits.exempt`.
    pub exempt_files: Vec<RuleSelector>,
    /// The `addresses:` selectors of `limits.deny`.
    pub deny_files: Vec<RuleSelector>,
    /// The contents of all files that these lists and the rules name.
    pub files: RuleFiles,
    /// The snapshot that stores the counts of long windows on disk, if enabled.
    pub snapshot: Option<SnapshotConfig>,
    /// The rules, with those of the rate limit service last.
    pub rules: Vec<RuleDefinition>,
}

/// The contents of the files that rules name, by path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleFiles {
    /// The files of `addresses:` selectors.
    pub addresses: BTreeMap<String, Arc<AddressFile>>,
    pub(crate) templates: BTreeMap<String, Arc<str>>,
}

impl LimitsConfig {
    /// Returns the complete lists `limits.exempt` and `limits.deny`, as a rule without limits.
    #[must_use]
    pub fn global_lists(&self) -> RuleDefinition {
        let mut lists = RuleDefinition::from(Rule {
            exempt: self.exempt.clone(),
            deny: self.deny.clone(),
            ..Rule::new("", [])
        });
        lists.exempt_selectors.extend_from_slice(&self.exempt_files);
        lists.deny_selectors.extend_from_slice(&self.deny_files);
        lists
    }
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
