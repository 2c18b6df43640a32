//! Collects defined and referenced names, and reports duplicate and unknown ones.

use std::collections::{HashMap, HashSet};

use weir_rules::Selector;

use super::upstreams::timeouts::UpstreamTimeouts;
use crate::diagnostics::error::{ErrorCollector, Location, did_you_mean};
use crate::model::extensions::ExtraRouteAndConsumerSettings;
use crate::model::limits::RuleFiles;
use crate::schema::section_reader::{Section, Spanned};
use crate::text::scalars::parse_name;

/// The maximum number of unknown names that get a spelling suggestion. Each suggestion requires a comparison with all known
/// names, and no more errors than this are shown at once.
const SUGGESTIONS_MAX: usize = 100;

/// The names that a configuration defines, and the references to them.
#[derive(Default)]
pub(crate) struct NameRegistry {
    pub(crate) files: RuleFiles,
    /// The distinct regular expressions in the `matches` of rules.
    pub(super) rule_regexes: HashSet<String>,
    pub(super) large_rule_regexes: usize,
    pub(crate) extensions: ExtraRouteAndConsumerSettings,
    pub(crate) listener_locations: HashMap<String, Location>,
    /// Whether all listeners have `forward_auth`, so that no upstream is needed.
    pub(crate) is_forward_auth_only: bool,
    /// Whether consumers are also defined elsewhere, so that an unknown consumer or group is not an error.
    has_external_consumers: bool,
    pub(crate) rule_locations: HashMap<String, Location>,
    pub(super) upstream_locations: HashMap<String, Location>,
    pub(super) upstream_timeouts: HashMap<String, UpstreamTimeouts>,
    pub(super) route_locations: HashMap<String, Location>,
    pub(crate) consumers: FirstUseLocations<String>,
    pub(crate) groups: FirstUseLocations<String>,
    pub(super) listener_refs: Vec<Spanned<String>>,
    pub(crate) upstream_refs: Vec<Spanned<String>>,
    pub(crate) route_refs: Vec<Spanned<String>>,
    pub(crate) consumer_refs: Vec<Spanned<String>>,
    pub(crate) group_refs: Vec<Spanned<String>>,
}

impl NameRegistry {
    pub(crate) fn new(files: RuleFiles) -> Self {
        Self {
            files,
            ..Self::default()
        }
    }

    /// Returns a registry that accepts references to any consumer and group.
    pub(crate) fn with_external_consumers() -> Self {
        Self {
            has_external_consumers: true,
            ..Self::default()
        }
    }

    /// Records the consumers and groups that `selectors` refer to.
    pub(crate) fn add_selector_refs<'w>(&mut self, selectors: impl Iterator<Item = &'w Spanned<Selector>>) {
        for found in selectors {
            let (refs, name) = match &found.value {
                Selector::Consumer(name) => (&mut self.consumer_refs, name),
                Selector::Group(name) => (&mut self.group_refs, name),
                Selector::Network(_) | Selector::Private | Selector::Header(..) | Selector::Path(_) => {
                    continue;
                }
            };
            refs.push(Spanned {
                value: name.clone(),
                at: found.at.clone(),
            });
        }
    }

    pub(super) fn report_unknown_refs(&self, report: &ErrorCollector) {
        report_unknown_refs("listener", &self.listener_locations, &self.listener_refs, report);
        report_unknown_refs("upstream", &self.upstream_locations, &self.upstream_refs, report);
        report_unknown_refs("route", &self.route_locations, &self.route_refs, report);
        if !self.has_external_consumers {
            report_unknown_refs("consumer", &self.consumers, &self.consumer_refs, report);
            report_unknown_refs("group", &self.groups, &self.group_refs, report);
        }
    }
}

fn report_unknown_refs<V>(
    kind: &str,
    existing: &HashMap<String, V>,
    refs: &[Spanned<String>],
    report: &ErrorCollector,
) {
    let remedy = match kind {
        "group" => "add it under `consumer_groups`".to_owned(),
        "listener" => "set it as the `name` of an entry in `listen`".to_owned(),
        _ => format!("add it under `{kind}s`"),
    };
    let unknown = refs.iter().filter(|found| !existing.contains_key(&found.value));
    for (index, found) in unknown.enumerate() {
        let known = existing.keys().filter(|_| index < SUGGESTIONS_MAX);
        let near = did_you_mean(&found.value, known.map(String::as_str));
        let remedy = if near.is_empty() { &remedy } else { &near };
        let problem = format!("unknown {kind} `{}`", found.value);
        report.error(&found.at, problem, remedy);
    }
}

/// Reads the key `name`, and registers it in `names`.
pub(crate) fn read_unique_name(
    section: &mut Section<'_>,
    names: &mut HashMap<String, Location>,
    report: &ErrorCollector,
) -> Option<String> {
    section.require("name", "set a unique name");
    let found = section.value("name", parse_name)?;
    register_name(found, names, report)
}

/// Adds a name to `names`, or reports it as a duplicate and returns `None`.
pub(crate) fn register_name(
    found: Spanned<String>,
    names: &mut HashMap<String, Location>,
    report: &ErrorCollector,
) -> Option<String> {
    if let Some(first) = names.get(&found.value) {
        let problem = format!(
            "duplicate name `{}`, first used by {} at {}",
            found.value, first.path, first.origin
        );
        report.error(&found.at, problem, "choose a different name");
        return None;
    }
    names.insert(found.value.clone(), found.at);
    Some(found.value)
}

/// The location of the first use of each name or credential, formatted for error messages. The text takes less memory than a
/// [`Location`].
pub(crate) type FirstUseLocations<K> = HashMap<K, Box<str>>;

pub(super) fn describe_location(at: &Location) -> Box<str> {
    format!("{} at {}", at.path, at.origin).as_str().into()
}

pub(crate) fn check_unique(
    known: &mut FirstUseLocations<String>,
    name: &str,
    at: &Location,
    kind: &str,
    report: &ErrorCollector,
) {
    if let Some(first) = known.get(name) {
        let problem = format!("duplicate {kind} `{name}`, first used by {first}");
        report.error(at, problem, "remove one of them");
    } else {
        known.insert(name.to_owned(), describe_location(at));
    }
}
