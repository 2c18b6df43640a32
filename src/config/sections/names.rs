//! Collects defined and referenced names, and reports duplicate and unknown ones.

use std::collections::HashMap;

use weir_rules::Who;

use super::upstreams::timeouts::UpstreamTimeouts;
use crate::diagnostics::error::{At, Report, did_you_mean};
use crate::model::extensions::Extensions;
use crate::schema::section_reader::{Found, Section};
use crate::text::scalars::plain_name;

/// Most unknown names for which the nearest known one is looked for, as it is held against all: more is not shown at once.
const NEAREST_MAX: usize = 100;

/// The names that exist, and those that are referred to.
#[derive(Default)]
pub(crate) struct Names {
    pub(crate) extensions: Extensions,
    pub(crate) listeners: HashMap<String, At>,
    /// All listeners have `forward_auth`, so no upstream is needed.
    pub(crate) is_forward_auth_only: bool,
    pub(crate) rules: HashMap<String, At>,
    pub(super) upstreams: HashMap<String, At>,
    pub(super) upstream_timeouts: HashMap<String, UpstreamTimeouts>,
    pub(super) routes: HashMap<String, At>,
    pub(crate) consumers: Uses<String>,
    pub(crate) groups: Uses<String>,
    pub(super) listeners_wanted: Vec<Found<String>>,
    pub(crate) upstreams_wanted: Vec<Found<String>>,
    pub(crate) routes_wanted: Vec<Found<String>>,
    pub(crate) consumers_wanted: Vec<Found<String>>,
    pub(crate) groups_wanted: Vec<Found<String>>,
}

impl Names {
    /// Notes the consumers and groups among those who are `named`.
    pub(crate) fn want_all<'w>(&mut self, named: impl Iterator<Item = &'w Found<Who>>) {
        for found in named {
            let (wanted, name) = match &found.value {
                Who::Consumer(name) => (&mut self.consumers_wanted, name),
                Who::Group(name) => (&mut self.groups_wanted, name),
                Who::Network(_) | Who::Private | Who::Header(..) | Who::Path(_) => continue,
            };
            wanted.push(Found {
                value: name.clone(),
                at: found.at.clone(),
            });
        }
    }

    pub(super) fn report_unknown(&self, report: &Report) {
        report_unknown("listener", &self.listeners, &self.listeners_wanted, report);
        report_unknown("upstream", &self.upstreams, &self.upstreams_wanted, report);
        report_unknown("route", &self.routes, &self.routes_wanted, report);
        report_unknown("consumer", &self.consumers, &self.consumers_wanted, report);
        report_unknown("group", &self.groups, &self.groups_wanted, report);
    }
}

fn report_unknown<V>(kind: &str, existing: &HashMap<String, V>, wanted: &[Found<String>], report: &Report) {
    let remedy = match kind {
        "group" => "add it under `consumer_groups`".to_owned(),
        "listener" => "set it as the `name` of an entry in `listen`".to_owned(),
        _ => format!("add it under `{kind}s`"),
    };
    let unknown = wanted.iter().filter(|found| !existing.contains_key(&found.value));
    for (index, found) in unknown.enumerate() {
        let known = existing.keys().filter(|_| index < NEAREST_MAX);
        let near = did_you_mean(&found.value, known.map(String::as_str));
        let remedy = if near.is_empty() { &remedy } else { &near };
        let problem = format!("unknown {kind} `{}`", found.value);
        report.wrong(&found.at, problem, remedy);
    }
}

/// Reads `name` and notes it among `names`.
pub(crate) fn unique_name(
    section: &mut Section<'_>,
    names: &mut HashMap<String, At>,
    report: &Report,
) -> Option<String> {
    section.require("name", "set a unique name");
    let found = section.value("name", plain_name)?;
    note_name(found, names, report)
}

/// Notes a name among `names`, unless somebody has it.
pub(crate) fn note_name(
    found: Found<String>,
    names: &mut HashMap<String, At>,
    report: &Report,
) -> Option<String> {
    if let Some(first) = names.get(&found.value) {
        let problem = format!(
            "duplicate name `{}`, first used by {} at {}",
            found.value, first.key, first.origin
        );
        report.wrong(&found.at, problem, "choose a different name");
        return None;
    }
    names.insert(found.value.clone(), found.at);
    Some(found.value)
}

/// The place at which each name or credential is used, as messages cite it. This text takes less memory than an [`At`].
pub(crate) type Uses<K> = HashMap<K, Box<str>>;

pub(super) fn cited(at: &At) -> Box<str> {
    format!("{} at {}", at.key, at.origin).as_str().into()
}

pub(crate) fn unique(known: &mut Uses<String>, name: &str, at: &At, kind: &str, report: &Report) {
    if let Some(first) = known.get(name) {
        let problem = format!("duplicate {kind} `{name}`, first used by {first}");
        report.wrong(at, problem, "remove one of them");
    } else {
        known.insert(name.to_owned(), cited(at));
    }
}
