//! The section `limits.snapshot`: persists the counters of long windows across a restart of all nodes.

use std::path::PathBuf;
use std::time::Duration;

use weir_rules::SyncMode;

use crate::diagnostics::error::{ErrorCollector, Location};
use crate::model::limits::{LimitsConfig, SNAPSHOT_WINDOW_MIN, SnapshotConfig};
use crate::model::replication::SyncConfig;
use crate::schema::forms::FILE_PATH;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Duration as Between, Text};
use crate::sections::syntax::parse_file_path;

static PATH: Setting<PathBuf> = key("path", Text(&FILE_PATH))
    .doc("Snapshot file; one per node.")
    .required()
    .flag("--snapshot", "FILE")
    .help("Snapshot file that persists long-window counters across a full cluster restart; one per node")
    .parse_with(parse_file_path);

static INTERVAL: Setting<Duration> = key("interval", Between("1s", "1day"))
    .doc("Write interval. Also written at shutdown.")
    // Bounds the counts that a power failure loses. Writing a million counts takes about a second.
    .default("1m")
    .into_typed_setting();

pub(crate) static SNAPSHOT: Settings = section("snapshot", &[PATH.key, INTERVAL.key]);

/// Reads the section `limits.snapshot`, if present.
pub(crate) fn read(limits: &mut Section<'_>) -> Option<SnapshotConfig> {
    let is_given = limits.is_section("snapshot");
    let mut section = limits.section("snapshot");
    if is_given {
        section.require("path", "set it to a file on persistent storage");
    }
    let path = section.read_optional(&PATH);
    let interval = section.read(&INTERVAL);
    section.finish();
    path.map(|path| SnapshotConfig { path, interval })
}

/// Rejects rules in local mode whose counters a snapshot cannot restore.
///
/// This happens with `sync.audit`, which replicates local counts. After a restart, those counts belong to the node's previous
/// run, but local mode enforces only the counts of the current run.
pub(crate) fn check_snapshot_restorable(
    at: &Location,
    limits: &LimitsConfig,
    sync: &SyncConfig,
    report: &ErrorCollector,
) {
    if limits.snapshot.is_none() || !sync.audit {
        return;
    }
    let is_lost = limits.rules.iter().find(|rule| {
        let mut windows = rule.counted_windows();
        rule.mode.unwrap_or(sync.mode) == SyncMode::Local
            && windows.any(|window| window.period.nominal() >= SNAPSHOT_WINDOW_MIN)
    });
    if let Some(rule) = is_lost {
        let problem = format!(
            "snapshots cannot persist the counters of rule `{}`, which is in `local` mode with \
             `sync.audit` enabled",
            rule.name
        );
        let remedy = "disable snapshots or `sync.audit`, or set `mode: gossip` on the rule";
        report.error(at, problem, remedy);
    }
}

#[cfg(test)]
mod tests {
    use crate::Config;

    const BASE_YAML: &str = "node_id: a\nupstreams: [{name: up, targets: [http://h:1]}]\n";

    fn read(section: &str) -> Result<Config, String> {
        Config::from_yaml("test", &format!("{BASE_YAML}{section}")).map_err(|errors| errors.to_string())
    }

    #[test]
    fn a_snapshot_needs_a_file_and_has_an_interval() {
        assert_eq!(read("").unwrap().limits.snapshot, None);
        let config = read("limits: {snapshot: {path: /var/lib/weir/counts}}").unwrap();
        let snapshot = config.limits.snapshot.clone().unwrap();
        assert_eq!(
            (snapshot.path.to_str(), snapshot.interval.as_secs()),
            (Some("/var/lib/weir/counts"), 60)
        );
        assert_eq!(config.to_json()["limits"]["snapshot"]["interval"], "1m");
        for (wrong, expected) in [
            ("{interval: 5s}", "path"),
            ("{path: a, interval: 1ms}", "interval"),
            ("{path: a, every: 1m}", "every"),
        ] {
            let error = read(&format!("limits: {{snapshot: {wrong}}}")).unwrap_err();
            assert!(error.contains(expected), "{wrong}: {error}");
        }
    }

    #[test]
    fn counts_of_local_rules_that_are_audited_cannot_be_kept() {
        let with = |sync: &str, rule: &str| {
            let rules = format!("rules: [{{name: r, {rule}}}]");
            read(&format!(
                "limits: {{snapshot: {{path: a}}}}\nsync: {{{sync}}}\n{rules}"
            ))
        };
        for (sync, rule) in [
            ("mode: local, audit: true", "windows: [5/minute, 9/hour]"),
            ("audit: true", "windows: 9/day, mode: local"),
        ] {
            let error = with(sync, rule).unwrap_err();
            assert!(
                error.contains("limits.snapshot: snapshots cannot persist the counters of rule `r`"),
                "{error}"
            );
        }
        for (sync, rule) in [
            ("mode: local", "windows: 9/day"),
            ("audit: true", "windows: 9/day"),
            ("mode: local, audit: true", "windows: 9/minute"),
            ("mode: local, audit: true", "windows: 9/day, mode: gossip"),
        ] {
            with(sync, rule).unwrap_or_else(|error| panic!("{sync} {rule}: {error}"));
        }
    }
}
