//! Reads typed fields from a mapping. A record tracks the fields that were read, so that none is dropped silently.

use std::cell::RefCell;
use std::collections::HashMap;
use std::str::FromStr;
use std::sync::Arc;

use weir_config::{Location, MapEntry, KeyPath, Node, Value, did_you_mean, shown};

use super::diagnostics::Diagnostics;
use super::placeholders::unresolved_error;

/// Fields that name, date or group a record, and change nothing about what it does.
const METADATA_FIELDS: [&str; 8] = [
    "id",
    "ws_id",
    "tags",
    "created_at",
    "updated_at",
    "_comment",
    "_ignore",
    "instance_name",
];

/// What is under `key`; null is nothing.
fn find<'a>(entries: &'a [MapEntry], key: &str) -> Option<&'a MapEntry> {
    let is = |entry: &&MapEntry| *entry.key == *key && entry.node.value != Value::Null;
    entries.iter().find(is)
}

/// Returns the elements of a list. Any other value counts as a list of one.
fn elements(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(nodes) => nodes,
        _ => std::slice::from_ref(node),
    }
}

/// One record of the file.
pub(crate) struct Record<'a> {
    /// Where it is.
    pub(crate) location: Location,
    entries: &'a [MapEntry],
    /// What holds where it says nothing.
    defaults: Option<Defaults<'a>>,
    read_keys: RefCell<Vec<&'a str>>,
    pub(crate) notes: &'a Diagnostics,
}

/// What the file says once for all records of a kind.
#[derive(Clone)]
pub(crate) struct Defaults<'a> {
    location: Location,
    entries: &'a [MapEntry],
}

impl Defaults<'_> {
    /// Returns the mapping under `key`.
    pub(crate) fn child(&self, key: &str) -> Option<Self> {
        let at = self.location.child(key);
        match &find(self.entries, key)?.node.value {
            Value::Map(entries) => Some(Self { location: at, entries }),
            _ => None,
        }
    }
}

impl<'a> Record<'a> {
    /// Opens `node`; what is no record is reported, and read as an empty one.
    pub(crate) fn new(node: &'a Node, key: KeyPath, notes: &'a Diagnostics) -> Self {
        let at = node.at(key);
        let entries = match &node.value {
            Value::Map(entries) => entries.as_slice(),
            Value::Null => &[],
            Value::Scalar(_) | Value::List(_) => {
                let problem = format!("expected a mapping, found {}", node.kind());
                notes.error(&at, problem, "use `key: value` lines");
                &[]
            }
        };
        // Kong's reader goes by the last, decK refuses it. Nobody has to choose where both say the same.
        let mut seen = HashMap::new();
        let conflicts = |entry: &&'a MapEntry| match seen.insert(&*entry.key, &entry.node.value) {
            Some(previous) => *previous != entry.node.value,
            None => false,
        };
        for twice in entries.iter().filter(conflicts) {
            let mut at = at.child(&twice.key);
            at.origin = twice.key_origin.clone();
            notes.error(&at, "duplicate key", "remove one of them");
        }
        Self {
            location: at,
            entries,
            defaults: None,
            read_keys: RefCell::new(METADATA_FIELDS.to_vec()),
            notes,
        }
    }

    /// The same, for which `defaults` hold where it says nothing.
    pub(crate) fn with_defaults(self, defaults: &Defaults<'a>) -> Self {
        Self {
            defaults: Some(defaults.clone()),
            ..self
        }
    }

    /// What it says, as defaults for other records.
    pub(crate) fn to_defaults(&self) -> Defaults<'a> {
        Defaults {
            location: self.location.clone(),
            entries: self.entries,
        }
    }

    /// What is under `key`, or holds there by default; null is nothing.
    fn entry(&self, key: &str) -> Option<&'a MapEntry> {
        let explicit = find(self.entries, key);
        explicit.or_else(|| find(self.defaults.as_ref()?.entries, key))
    }

    /// Where `key` is, or would be.
    pub(crate) fn location_of(&self, key: &str) -> Location {
        let origin = self.entry(key).map_or(&self.location.origin, |entry| &entry.key_origin);
        Location {
            origin: origin.clone(),
            key: self.location.child(key).key,
        }
    }

    /// Reports an error in the field `key`.
    pub(crate) fn error(&self, key: &str, problem: impl Into<String>, remedy: impl Into<String>) {
        self.notes.error(&self.location_of(key), problem, remedy);
    }

    /// Reports that the field `key` has no equivalent; `instead` describes Weir's behavior.
    pub(crate) fn warn(&self, key: &str, problem: impl Into<String>, instead: impl Into<String>) {
        self.notes.warn(&self.location_of(key), problem, instead);
    }

    /// Returns the elements of the list under `key`.
    fn nodes(&self, key: &'static str) -> &'a [Node] {
        self.node(key).map_or(&[], elements)
    }

    /// What is under `key`; nothing where it is null.
    fn node(&self, key: &'static str) -> Option<&'a Node> {
        self.read_keys.borrow_mut().push(key);
        self.entry(key).map(|entry| &entry.node)
    }

    /// Whether something other than null is under `key`, which stays unread.
    pub(crate) fn has(&self, key: &str) -> bool {
        find(self.entries, key).is_some()
    }

    /// Whether anything is said under `key`.
    pub(crate) fn is_set(&self, key: &'static str) -> bool {
        self.node(key).is_some_and(|node| !node.is_empty_list())
    }

    /// A single value.
    pub(crate) fn text(&self, key: &'static str) -> Option<&'a str> {
        let node = self.node(key)?;
        self.scalar(node, &self.location_of(key))
    }

    fn scalar(&self, node: &'a Node, at: &Location) -> Option<&'a str> {
        match &node.value {
            Value::Scalar(text) => match unresolved_error(text) {
                None => {
                    self.notes.substitutions.record_read(text, at);
                    Some(text)
                }
                Some((problem, remedy)) => {
                    self.notes.error(at, problem, remedy);
                    None
                }
            },
            _ => {
                let problem = format!("expected a single value, found {}", node.kind());
                // `- X-A: b` is one where a header field was meant.
                let remedy = match &node.value {
                    Value::Map(entries) if entries.len() == 1 => {
                        "quote the value, because it contains a colon"
                    }
                    _ => "",
                };
                self.notes.error(at, problem, remedy);
                None
            }
        }
    }

    /// A value of some type, such as a number; `what` names it in errors.
    pub(crate) fn parse<T: FromStr>(&self, key: &'static str, type_name: &str) -> Option<T> {
        let text = self.text(key)?;
        let parsed = text.parse().ok();
        if parsed.is_none() {
            let problem = format!("invalid {type_name} `{}`", shown(text));
            self.error(key, problem, "");
        }
        parsed
    }

    /// `true` or `false`, in any of the words that Kong's reader of YAML takes.
    pub(crate) fn flag(&self, key: &'static str, default: bool) -> bool {
        self.optional_flag(key).unwrap_or(default)
    }

    /// The same, without a default.
    pub(crate) fn optional_flag(&self, key: &'static str) -> Option<bool> {
        let text = self.text(key)?;
        match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "y" => Some(true),
            "false" | "no" | "off" | "n" => Some(false),
            _ => {
                let problem = format!("invalid value `{}`: expected `true` or `false`", shown(text));
                self.error(key, problem, "");
                None
            }
        }
    }

    /// A list of single values, or one alone.
    pub(crate) fn texts(&self, key: &'static str) -> Vec<&'a str> {
        self.scalars(self.nodes(key), &self.location_of(key))
    }

    fn scalars(&self, nodes: &'a [Node], at: &Location) -> Vec<&'a str> {
        nodes.iter().filter_map(|node| self.scalar(node, at)).collect()
    }

    /// The same, without those in which something is not filled in; `instead` says what happens then.
    pub(crate) fn resolved_texts(&self, key: &'static str, instead: &str) -> Vec<&'a str> {
        let nodes = self.nodes(key);
        let known = nodes.iter().filter_map(|node| match &node.value {
            Value::Scalar(text) if unresolved_error(text).is_some() => {
                let (problem, remedy) = unresolved_error(text).unwrap_or_default();
                let at = node.at(self.location.child(key).key);
                self.notes.warn(&at, problem, format!("{instead}: {remedy}"));
                None
            }
            _ => self.scalar(node, &self.location_of(key)),
        });
        known.collect()
    }

    /// The record under `key`; an empty one if there is none.
    pub(crate) fn record(&self, key: &'static str) -> Record<'a> {
        let path = self.location.child(key).key;
        let Some(node) = self.node(key) else {
            return Record {
                location: self.location_of(key),
                entries: &[],
                defaults: None,
                read_keys: RefCell::default(),
                notes: self.notes,
            };
        };
        let defaults = self.defaults.as_ref().filter(|_| self.has(key));
        Record {
            defaults: defaults.and_then(|defaults| defaults.child(key)),
            ..Record::new(node, path, self.notes)
        }
    }

    /// The records of the list `key`.
    pub(crate) fn records(&self, key: &'static str) -> Vec<Record<'a>> {
        let path = self.location.child(key).key;
        let Some(node) = self.node(key) else {
            return Vec::new();
        };
        let Value::List(nodes) = &node.value else {
            let problem = format!("expected a list, found {}", node.kind());
            let remedy = "start each item with `- `";
            self.error(key, problem, remedy);
            return Vec::new();
        };
        let numbered = nodes.iter().enumerate();
        numbered
            .map(|(index, node)| Record::new(node, path.element(index), self.notes))
            .collect()
    }

    /// The names of a record whose keys are data, each with the texts under it.
    pub(crate) fn text_map(&self, key: &'static str) -> Vec<(&'a str, Vec<&'a str>)> {
        let record = self.record(key);
        let texts = |entry: &'a MapEntry| self.scalars(elements(&entry.node), &record.location);
        let entries: &'a [MapEntry] = record.entries;
        entries.iter().map(|entry| (&*entry.key, texts(entry))).collect()
    }

    /// What another record is named by: its name or id, alone or in a record of its own.
    pub(crate) fn reference(&self, key: &'static str) -> Option<&'a str> {
        let is_record = |entry: &&MapEntry| *entry.key == *key && matches!(entry.node.value, Value::Map(_));
        if self.entries.iter().any(|entry| is_record(&entry)) {
            return self.record(key).name();
        }
        self.text(key)
    }

    /// Reads fields that say how Kong does what Weir does anyway, and need no word.
    pub(crate) fn ignore(&self, keys: &[&'static str]) {
        self.read_keys.borrow_mut().extend(keys);
    }

    /// Reads the fields under which a file keeps what others refer to by YAML's aliases.
    pub(crate) fn ignore_anchors(&self) {
        let entries: &'a [MapEntry] = self.entries;
        let names = entries.iter().map(|entry| &*entry.key);
        let anchors = names.filter(|name| name.starts_with(['_', '.']) || name.starts_with("x-"));
        self.read_keys.borrow_mut().extend(anchors);
    }

    /// The names or ids of a list whose elements are texts, or records that have them.
    pub(crate) fn references(&self, key: &'static str) -> Vec<&'a str> {
        let nodes = self.nodes(key);
        let path = self.location.child(key).key;
        let reference = |(index, node): (usize, &'a Node)| match &node.value {
            Value::Map(_) => Record::new(node, path.element(index), self.notes).name(),
            _ => self.scalar(node, &self.location_of(key)),
        };
        nodes.iter().enumerate().filter_map(reference).collect()
    }

    /// What others know it by.
    fn name(&self) -> Option<&'a str> {
        let names = ["name", "username", "custom_id", "id"].into_iter();
        names.filter_map(|key| self.text(key)).next()
    }

    /// Fields of Kong's that Weir has nothing for, and that keep nobody out.
    pub(crate) fn warn_unsupported(&self, keys: &[&'static str]) {
        for key in keys {
            if self.is_set(key) {
                self.warn(key, "not supported", "ignored");
            }
        }
    }

    /// Refuses what nobody asked for, as Kong does: what was meant by it may keep callers out.
    pub(crate) fn reject_unknown(&self) {
        for (at, name) in self.unread_fields() {
            let known = self.read_keys.borrow();
            let mut remedy = did_you_mean(&name, known.iter().copied());
            if remedy.is_empty() {
                remedy = "remove it, it is not a Kong 3.9 field either".to_owned();
            }
            let problem = format!("unknown field `{}`", shown(&name));
            self.notes.error(&at, problem, remedy);
        }
    }

    /// What nobody asked for, and where.
    fn unread_fields(&self) -> Vec<(Location, Arc<str>)> {
        let known = self.read_keys.borrow();
        let is_unread = |entry: &&MapEntry| {
            let is_known = known.iter().any(|known| **known == *entry.key);
            !is_known && !entry.node.is_empty_list()
        };
        let defaults = self
            .defaults
            .iter()
            .map(|defaults| (&defaults.location, defaults.entries));
        let sources = [(&self.location, self.entries)].into_iter().chain(defaults);
        let unread = sources.flat_map(|(at, entries)| {
            entries.iter().filter(is_unread).map(move |entry| {
                let at = Location {
                    origin: entry.key_origin.clone(),
                    ..at.child(&entry.key)
                };
                (at, Arc::clone(&entry.key))
            })
        });
        unread.collect()
    }
}
