//! Reads typed fields from a mapping. A record tracks the fields that were read, so that none is dropped silently.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::str::FromStr;
use std::sync::Arc;

use weir_config::{KeyPath, Location, MapEntry, Node, Value, did_you_mean, sanitize_for_message};

use super::diagnostics::Diagnostics;
use super::placeholders::unresolved_problem_and_remedy;

/// The fields that name, date or tag a record, and do not affect its behavior.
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

/// Returns the entry for `key`. A null value counts as absent.
fn find_entry<'a>(entries: &'a [MapEntry], key: &str) -> Option<&'a MapEntry> {
    let is = |entry: &&MapEntry| *entry.key == *key && entry.node.value != Value::Null;
    entries.iter().find(is)
}

/// Returns the elements of a list. Any other value counts as a list of one.
fn as_list(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(nodes) => nodes,
        _ => std::slice::from_ref(node),
    }
}

/// Returns the non-empty scalars of `node` at any depth, with one spelling for each boolean and whole number.
fn canonical_scalars(node: &Node) -> BTreeSet<&str> {
    match &node.value {
        Value::Null => BTreeSet::new(),
        Value::Scalar(text) if text.is_empty() => BTreeSet::new(),
        Value::Scalar(text) => BTreeSet::from([canonical_scalar(text)]),
        Value::List(nodes) => nodes.iter().flat_map(canonical_scalars).collect(),
        Value::Map(entries) => entries
            .iter()
            .flat_map(|entry| canonical_scalars(&entry.node))
            .collect(),
    }
}

fn canonical_scalar(text: &str) -> &str {
    match parse_flag(text) {
        Some(true) => "true",
        Some(false) => "false",
        None => text.strip_suffix(".0").unwrap_or(text),
    }
}

fn parse_flag(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "y" => Some(true),
        "false" | "no" | "off" | "n" => Some(false),
        _ => None,
    }
}

/// A YAML mapping in a Kong file, which tracks the fields that were read.
pub(crate) struct Record<'a> {
    /// The record's origin and key path.
    pub(crate) location: Location,
    entries: &'a [MapEntry],
    /// The fallback values for absent fields.
    defaults: Option<Defaults<'a>>,
    consumed_keys: RefCell<Vec<&'a str>>,
    pub(crate) diagnostics: &'a Diagnostics,
}

/// The default field values for all records of one kind.
#[derive(Clone)]
pub(crate) struct Defaults<'a> {
    location: Location,
    entries: &'a [MapEntry],
}

impl Defaults<'_> {
    /// Returns the mapping under `key`.
    pub(crate) fn child(&self, key: &str) -> Option<Self> {
        let location = self.location.child(key);
        match &find_entry(self.entries, key)?.node.value {
            Value::Map(entries) => Some(Self { location, entries }),
            _ => None,
        }
    }
}

impl<'a> Record<'a> {
    /// Creates a record from `node`. A scalar or a list is reported as an error, and read as an empty record.
    pub(crate) fn new(node: &'a Node, key: KeyPath, notes: &'a Diagnostics) -> Self {
        let at = node.at(key);
        let entries = match &node.value {
            Value::Map(entries) => entries.as_slice(),
            Value::Null => &[],
            Value::Scalar(_) | Value::List(_) => {
                let problem = format!("expected a mapping, found {}", node.describe_kind());
                notes.error(&at, problem, "use `key: value` lines");
                &[]
            }
        };
        // Kong uses the last duplicate key, and decK rejects duplicates. Equal values are unambiguous, so they are accepted.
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
            consumed_keys: RefCell::new(METADATA_FIELDS.to_vec()),
            diagnostics: notes,
        }
    }

    /// Returns this record with `defaults` for its absent fields.
    pub(crate) fn with_defaults(self, defaults: &Defaults<'a>) -> Self {
        Self {
            defaults: Some(defaults.clone()),
            ..self
        }
    }

    /// Returns this record's fields as defaults for other records.
    pub(crate) fn to_defaults(&self) -> Defaults<'a> {
        Defaults {
            location: self.location.clone(),
            entries: self.entries,
        }
    }

    /// Returns the entry for `key`, or its default. A null value counts as absent.
    fn entry(&self, key: &str) -> Option<&'a MapEntry> {
        let explicit = find_entry(self.entries, key);
        explicit.or_else(|| find_entry(self.defaults.as_ref()?.entries, key))
    }

    /// Returns the location of `key`, with the record's origin if the key is absent.
    pub(crate) fn location_of(&self, key: &str) -> Location {
        let entry = self.entry(key);
        let origin = entry.map_or(&self.location.origin, |entry| &entry.key_origin);
        Location {
            origin: origin.clone(),
            path: self.location.child(key).path,
        }
    }

    /// Reports an error in the field `key`.
    pub(crate) fn report_error(&self, key: &str, problem: impl Into<String>, remedy: impl Into<String>) {
        self.diagnostics.error(&self.location_of(key), problem, remedy);
    }

    /// Reports that the field `key` has no equivalent; `instead` describes Weir's behavior.
    pub(crate) fn warn(&self, key: &str, problem: impl Into<String>, instead: impl Into<String>) {
        self.diagnostics.warn(&self.location_of(key), problem, instead);
    }

    /// Returns the elements of the list under `key`.
    fn read_list(&self, key: &'static str) -> &'a [Node] {
        self.read_node(key).map_or(&[], as_list)
    }

    /// Marks `key` as read, and returns its value unless that is null.
    fn read_node(&self, key: &'static str) -> Option<&'a Node> {
        self.consumed_keys.borrow_mut().push(key);
        self.entry(key).map(|entry| &entry.node)
    }

    /// Returns whether `key` has a non-null value, without marking it as read.
    pub(crate) fn has_field(&self, key: &str) -> bool {
        find_entry(self.entries, key).is_some()
    }

    /// Marks `key` as read, and returns whether it has a value other than null or an empty list.
    pub(crate) fn is_set(&self, key: &'static str) -> bool {
        self.read_node(key).is_some_and(|node| !node.is_empty_list())
    }

    /// Returns the scalar value of `key`.
    pub(crate) fn text(&self, key: &'static str) -> Option<&'a str> {
        let node = self.read_node(key)?;
        self.expect_scalar(node, &self.location_of(key))
    }

    fn expect_scalar(&self, node: &'a Node, at: &Location) -> Option<&'a str> {
        match &node.value {
            Value::Scalar(text) => match unresolved_problem_and_remedy(text) {
                None => {
                    self.diagnostics.substitutions.mark_text_read(text, at);
                    Some(text)
                }
                Some((problem, remedy)) => {
                    self.diagnostics.error(at, problem, remedy);
                    None
                }
            },
            _ => {
                let problem = format!("expected a single value, found {}", node.describe_kind());
                // YAML parses an unquoted header such as `- X-A: b` as a mapping.
                let remedy = match &node.value {
                    Value::Map(entries) if entries.len() == 1 => {
                        "quote the value, because it contains a colon"
                    }
                    _ => "",
                };
                self.diagnostics.error(at, problem, remedy);
                None
            }
        }
    }

    /// Parses the value of `key`, such as a number. `type_name` describes it in errors.
    pub(crate) fn parse<T: FromStr>(&self, key: &'static str, type_name: &str) -> Option<T> {
        let text = self.text(key)?;
        let parsed = text.parse().ok();
        if parsed.is_none() {
            let problem = format!("invalid {type_name} `{}`", sanitize_for_message(text));
            self.report_error(key, problem, "");
        }
        parsed
    }

    /// Returns the boolean value of `key`, or `default`. Accepts the same spellings as Kong's YAML parser.
    pub(crate) fn read_flag(&self, key: &'static str, default: bool) -> bool {
        self.read_optional_flag(key).unwrap_or(default)
    }

    /// Returns the boolean value of `key`, or `None` if it is absent or invalid.
    pub(crate) fn read_optional_flag(&self, key: &'static str) -> Option<bool> {
        let text = self.text(key)?;
        let flag = parse_flag(text);
        if flag.is_none() {
            let shown_text = sanitize_for_message(text);
            let problem = format!("invalid value `{shown_text}`: expected `true` or `false`");
            self.report_error(key, problem, "");
        }
        flag
    }

    /// Returns the scalars in the list under `key`. A single scalar counts as a list of one.
    pub(crate) fn texts(&self, key: &'static str) -> Vec<&'a str> {
        self.expect_scalars(self.read_list(key), &self.location_of(key))
    }

    fn expect_scalars(&self, nodes: &'a [Node], at: &Location) -> Vec<&'a str> {
        let texts = nodes.iter().filter_map(|node| self.expect_scalar(node, at));
        texts.collect()
    }

    /// Like [`Self::texts`], but skips values with unresolved placeholders and reports a finding for each. `instead` describes
    /// the consequence.
    pub(crate) fn read_texts_skipping_unresolved(&self, key: &'static str, instead: &str) -> Vec<&'a str> {
        let nodes = self.read_list(key);
        let known = nodes.iter().filter_map(|node| match &node.value {
            Value::Scalar(text) if unresolved_problem_and_remedy(text).is_some() => {
                let (problem, remedy) = unresolved_problem_and_remedy(text).unwrap_or_default();
                let at = node.at(self.location.child(key).path);
                let instead = format!("{instead}: {remedy}");
                self.diagnostics.warn(&at, problem, instead);
                None
            }
            _ => self.expect_scalar(node, &self.location_of(key)),
        });
        known.collect()
    }

    /// Returns the record under `key`, or an empty one if there is none.
    pub(crate) fn read_record(&self, key: &'static str) -> Record<'a> {
        let path = self.location.child(key).path;
        let Some(node) = self.read_node(key) else {
            return Record {
                location: self.location_of(key),
                entries: &[],
                defaults: None,
                consumed_keys: RefCell::default(),
                diagnostics: self.diagnostics,
            };
        };
        let defaults = self.defaults.as_ref().filter(|_| self.has_field(key));
        Record {
            defaults: defaults.and_then(|defaults| defaults.child(key)),
            ..Record::new(node, path, self.diagnostics)
        }
    }

    /// Returns the records in the list under `key`.
    pub(crate) fn records(&self, key: &'static str) -> Vec<Record<'a>> {
        let path = self.location.child(key).path;
        let Some(node) = self.read_node(key) else {
            return Vec::new();
        };
        let Value::List(nodes) = &node.value else {
            let problem = format!("expected a list, found {}", node.describe_kind());
            self.report_error(key, problem, "start each item with `- `");
            return Vec::new();
        };
        let record = |(index, node)| Record::new(node, path.element(index), self.diagnostics);
        nodes.iter().enumerate().map(record).collect()
    }

    /// Returns each key of the mapping under `key`, with its scalar values.
    pub(crate) fn read_text_map(&self, key: &'static str) -> Vec<(&'a str, Vec<&'a str>)> {
        let record = self.read_record(key);
        let texts = |entry: &'a MapEntry| self.expect_scalars(as_list(&entry.node), &record.location);
        let entries: &'a [MapEntry] = record.entries;
        entries.iter().map(|entry| (&*entry.key, texts(entry))).collect()
    }

    /// Returns the name or ID by which `key` refers to another record, given as a scalar or in a nested record.
    pub(crate) fn read_reference(&self, key: &'static str) -> Option<&'a str> {
        let is_record = |entry: &&MapEntry| *entry.key == *key && matches!(entry.node.value, Value::Map(_));
        if self.entries.iter().any(|entry| is_record(&entry)) {
            return self.read_record(key).name_or_id();
        }
        self.text(key)
    }

    /// Returns the scalars under `key` at any depth, for a field that is compared but not converted. No value is an error.
    pub(crate) fn scalars(&self, key: &'static str) -> BTreeSet<&'a str> {
        self.read_node(key).map(canonical_scalars).unwrap_or_default()
    }

    /// Reports the unconverted field `key`, unless it is empty or has Kong's `default`, whose values are separated by spaces.
    /// `instead` describes Weir's behavior.
    pub(crate) fn warn_unless_default(&self, key: &'static str, default: &str, instead: &str) {
        let values = self.scalars(key);
        if !values.is_empty() && values != default.split_whitespace().map(canonical_scalar).collect() {
            self.warn(key, "not supported", instead);
        }
    }

    /// Marks `keys` as read without a finding. Each must be read elsewhere, or have no value that affects requests, like a Redis
    /// address. Other fields need [`Self::warn_unless_default`].
    pub(crate) fn ignore_fields(&self, keys: &[&'static str]) {
        self.consumed_keys.borrow_mut().extend(keys);
    }

    /// Marks the fields that only hold YAML anchors as read.
    pub(crate) fn ignore_yaml_anchors(&self) {
        let entries: &'a [MapEntry] = self.entries;
        let names = entries.iter().map(|entry| &*entry.key);
        let anchors = names.filter(|name| name.starts_with(['_', '.']) || name.starts_with("x-"));
        self.consumed_keys.borrow_mut().extend(anchors);
    }

    /// Returns the names or IDs in the list under `key`, whose elements are scalars or records.
    pub(crate) fn read_references(&self, key: &'static str) -> Vec<&'a str> {
        let nodes = self.read_list(key);
        let path = self.location.child(key).path;
        let reference = |(index, node): (usize, &'a Node)| match &node.value {
            Value::Map(_) => Record::new(node, path.element(index), self.diagnostics).name_or_id(),
            _ => self.expect_scalar(node, &self.location_of(key)),
        };
        nodes.iter().enumerate().filter_map(reference).collect()
    }

    /// Returns the name or ID by which other records refer to this one.
    fn name_or_id(&self) -> Option<&'a str> {
        let names = ["name", "username", "custom_id", "id"].into_iter();
        names.filter_map(|key| self.text(key)).next()
    }

    /// Reports each of `keys` that is set as an unsupported, ignored field. Use this only for fields that do not restrict
    /// access.
    pub(crate) fn warn_unsupported(&self, keys: &[&'static str]) {
        for key in keys {
            if self.is_set(key) {
                self.warn(key, "not supported", "ignored");
            }
        }
    }

    /// Reports each unread field as an error, as Kong does, because a misspelled field may have been meant to restrict access.
    pub(crate) fn reject_unknown_fields(&self) {
        for (at, name) in self.unread_fields() {
            let known = self.consumed_keys.borrow();
            let mut remedy = did_you_mean(&name, known.iter().copied());
            if remedy.is_empty() {
                remedy = "remove it, it is not a field of Kong 3.15 either".to_owned();
            }
            let problem = format!("unknown field `{}`", sanitize_for_message(&name));
            self.diagnostics.error(&at, problem, remedy);
        }
    }

    /// Returns the location and name of each field that was not read.
    fn unread_fields(&self) -> Vec<(Location, Arc<str>)> {
        let known = self.consumed_keys.borrow();
        let is_unread = |entry: &&MapEntry| {
            let is_known = known.iter().any(|known| **known == *entry.key);
            !is_known && !entry.node.is_empty_list()
        };
        let defaults = self.defaults.iter();
        let defaults = defaults.map(|defaults| (&defaults.location, defaults.entries));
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
