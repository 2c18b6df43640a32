//! Reads one mapping of the input, and reports unknown keys.
//!
//! A section records each error in the [`ErrorCollector`] and continues, so that one pass finds all errors.

use super::setting::Setting;
use crate::diagnostics::error::{ErrorCollector, Location, Origin};
use crate::diagnostics::key_path::KeyPath;
use crate::diagnostics::suggestions::{misplaced_value_remedy, unknown_key_remedy};
use crate::text::scalars::{BadValue, sanitize_for_message};
use crate::tree::{MapEntry, Node, Value};

/// The default maximum length of a list. It exceeds what operators maintain by hand, and bounds the cost of validation.
pub(crate) const LIST_ITEMS_MAX: usize = 1000;

/// The prefixes of values such as `header:NAME`.
const TYPED_VALUE_PREFIXES: [&str; 11] = [
    "addresses",
    "claim",
    "consumer",
    "cookie",
    "group",
    "hash",
    "header",
    "model",
    "path",
    "query",
    "sha256",
];

/// A parsed value with its location in the input.
#[derive(Clone, Debug)]
pub(crate) struct Spanned<T> {
    pub(crate) value: T,
    pub(crate) at: Location,
}

impl<T> Spanned<Vec<Spanned<T>>> {
    /// Returns the items without their locations.
    pub(crate) fn into_values(self) -> Vec<T> {
        self.value.into_iter().map(|found| found.value).collect()
    }
}

/// A list item that is either a single value or a section.
pub(crate) enum ListItem<'a, T> {
    Value(Spanned<T>),
    Section(Section<'a>),
}

/// A reader for one mapping. It records the keys that are read, and [`Section::finish`] reports the others as unknown.
pub(crate) struct Section<'a> {
    errors: &'a ErrorCollector,
    /// The location and key path of the section.
    pub(crate) at: Location,
    entries: &'a [MapEntry],
    known_keys: Vec<&'a str>,
}

impl<'a> Section<'a> {
    /// Opens `node` as a section. A node that is not a mapping is reported and treated as empty.
    pub(crate) fn open(node: &'a Node, key: KeyPath, report: &'a ErrorCollector) -> Self {
        let at = node.at(key);
        let entries = match &node.value {
            Value::Map(entries) => entries.as_slice(),
            Value::Null => &[],
            Value::Scalar(_) | Value::List(_) => {
                let error = node.not_mapping_error();
                let remedy = misplaced_value_remedy(&at.path).map_or(error.remedy, str::to_owned);
                report.error(&at, error.problem, remedy);
                &[]
            }
        };
        let section = Self::new(report, at, entries);
        section.report_duplicate_keys();
        section
    }

    /// Creates a section of which no key has been read yet.
    fn new(errors: &'a ErrorCollector, at: Location, entries: &'a [MapEntry]) -> Self {
        Self {
            errors,
            at,
            entries,
            known_keys: Vec::new(),
        }
    }

    /// Returns an empty section at the location of `key`.
    pub(crate) fn empty_section(&self, key: &str) -> Section<'a> {
        Self::new(self.errors, self.locate(key), &[])
    }

    /// Returns the section under `key`, or an empty one if the key is absent.
    pub(crate) fn section(&mut self, key: &'a str) -> Section<'a> {
        let path = self.key_path(key);
        match self.read_node(key) {
            Some(node) => Section::open(node, path, self.errors),
            None => {
                let origin = Origin::Nowhere;
                Self::new(self.errors, Location { origin, path }, &[])
            }
        }
    }

    /// Returns the value of `setting`, or its default if it is absent or invalid. An invalid value is reported.
    pub(crate) fn read<T>(&mut self, setting: &Setting<T>) -> T {
        let found = self.read_optional_spanned(setting);
        found.map_or_else(|| setting.default(), |found| found.value)
    }

    /// Returns the value of `setting` with its location, or `None` if it is absent or invalid. An invalid value is reported.
    pub(crate) fn read_optional_spanned<T>(&mut self, setting: &Setting<T>) -> Option<Spanned<T>> {
        self.value(setting.key.name, |text| setting.parse(text))
    }

    /// Like [`Self::read_optional_spanned`], but without the location.
    pub(crate) fn read_optional<T>(&mut self, setting: &Setting<T>) -> Option<T> {
        self.read_optional_spanned(setting).map(|found| found.value)
    }

    /// Like [`Self::value`], but without the location.
    pub(crate) fn optional_value<T>(
        &mut self,
        key: &'a str,
        read: impl Fn(&str) -> Result<T, BadValue>,
    ) -> Option<T> {
        self.value(key, read).map(|found| found.value)
    }

    /// Returns the items of the list `key`, or an empty list if it is absent.
    pub(crate) fn read_spanned_list<T>(
        &mut self,
        key: &'a str,
        read: impl Fn(&str) -> Result<T, BadValue>,
    ) -> Vec<Spanned<T>> {
        self.values(key, read).map_or(Vec::new(), |list| list.value)
    }

    /// Returns the values of the list `setting`, or an empty list if it is absent.
    pub(crate) fn read_list<T>(&mut self, setting: &Setting<T>) -> Vec<T> {
        self.list_of(setting.key.name, |text| setting.parse(text))
    }

    /// Returns the values of the list at `key` without their locations, or none if the key is absent.
    pub(crate) fn list_of<T>(&mut self, key: &'a str, read: impl Fn(&str) -> Result<T, BadValue>) -> Vec<T> {
        self.values(key, read).map_or_else(Vec::new, Spanned::into_values)
    }

    /// Parses the value of `key` with `read`. Returns `None` if it is absent or invalid. An invalid value is reported.
    pub(crate) fn value<T>(
        &mut self,
        key: &'a str,
        read: impl Fn(&str) -> Result<T, BadValue>,
    ) -> Option<Spanned<T>> {
        let node = self.read_node(key)?;
        let path = self.key_path(key);
        read_scalar(node, path, self.errors, &read)
    }

    /// Returns the value of `key`, or `default` if it is absent or invalid.
    pub(crate) fn value_or<T>(
        &mut self,
        key: &'a str,
        read: impl Fn(&str) -> Result<T, BadValue>,
        default: T,
    ) -> T {
        self.value(key, read).map_or(default, |found| found.value)
    }

    /// Returns the values of the list `key`, or `None` if it is absent. A single value counts as a list of one.
    pub(crate) fn values<T>(
        &mut self,
        key: &'a str,
        read: impl Fn(&str) -> Result<T, BadValue>,
    ) -> Option<Spanned<Vec<Spanned<T>>>> {
        self.read_spanned_values_up_to(key, LIST_ITEMS_MAX, read)
    }

    /// Like [`Self::values`], but allows `max` items, for generated lists that can be longer.
    pub(crate) fn read_spanned_values_up_to<T>(
        &mut self,
        key: &'a str,
        max: usize,
        read: impl Fn(&str) -> Result<T, BadValue>,
    ) -> Option<Spanned<Vec<Spanned<T>>>> {
        let node = self.read_node(key)?;
        let path = self.key_path(key);
        if let Value::Scalar(_) = node.value {
            let found = read_scalar(node, path.clone(), self.errors, &read);
            let (value, at) = (found.into_iter().collect(), node.at(path));
            return Some(Spanned { value, at });
        }
        let values = self.elements_up_to(node, &path, max);
        let values = values.filter_map(|(path, element)| read_scalar(element, path, self.errors, &read));
        let (value, at) = (values.collect(), node.at(path));
        Some(Spanned { value, at })
    }

    /// Returns the sections in the list `key`, or an empty list if it is absent.
    pub(crate) fn sections(&mut self, key: &'a str) -> Vec<Section<'a>> {
        self.sections_up_to(key, LIST_ITEMS_MAX).collect()
    }

    /// Like [`Self::sections`], but allows `max` items, for generated lists that can be longer. Opens the sections lazily.
    pub(crate) fn sections_up_to(
        &mut self,
        key: &'a str,
        max: usize,
    ) -> impl ExactSizeIterator<Item = Section<'a>> + use<'a> {
        static ABSENT_NODE: Node = Node {
            origin: Origin::Nowhere,
            value: Value::Null,
        };
        let (node, report) = (self.read_node(key).unwrap_or(&ABSENT_NODE), self.errors);
        let sections = self.elements_up_to(node, &self.key_path(key), max);
        sections.map(move |(path, element)| Section::open(element, path, report))
    }

    /// Returns the items of the list `key`, each a value or a section, or `None` if it is absent. A single item counts as a
    /// list of one.
    pub(crate) fn values_or_sections<T>(
        &mut self,
        key: &'static str,
        read: impl Fn(&str) -> Result<T, BadValue>,
    ) -> Option<Vec<ListItem<'a, T>>> {
        let node = self.read_node(key)?;
        let path = self.key_path(key);
        let report = self.errors;
        let element = |(path, node): (KeyPath, &'a Node)| match node.value {
            Value::Map(_) => Some(ListItem::Section(Section::open(node, path, report))),
            _ => read_scalar(node, path, report, &read).map(ListItem::Value),
        };
        Some(match node.value {
            Value::Scalar(_) | Value::Map(_) => element((path, node)).into_iter().collect(),
            _ => {
                let elements = self.elements_up_to(node, &path, LIST_ITEMS_MAX);
                elements.filter_map(element).collect()
            }
        })
    }

    /// Marks `key` as known without reading it.
    pub(crate) fn allow_key(&mut self, key: &'a str) {
        self.known_keys.push(key);
    }

    /// Returns the keys that are present, without duplicates.
    pub(crate) fn keys(&self) -> Vec<&'a str> {
        let entries: &'a [MapEntry] = self.entries;
        let mut seen = std::collections::HashSet::new();
        let keys = entries.iter().map(|entry| &*entry.key);
        keys.filter(|key| seen.insert(*key)).collect()
    }

    /// Returns whether the value of `key` is a mapping.
    pub(crate) fn is_section(&self, key: &str) -> bool {
        self.peek(key)
            .is_some_and(|node| matches!(node.value, Value::Map(_)))
    }

    /// Returns the location of `key`, or that of the section if the key is absent.
    pub(crate) fn locate(&self, key: &str) -> Location {
        let entry = self.entries.iter().find(|entry| &*entry.key == key);
        Location {
            origin: entry.map_or(&self.at.origin, |entry| &entry.key_origin).clone(),
            path: self.key_path(key),
        }
    }

    /// Returns whether `key` is present.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.entries.iter().any(|entry| &*entry.key == key)
    }

    /// Reports an error if `key` is absent. Does not validate its value.
    pub(crate) fn require(&self, key: &'a str, remedy: &str) {
        if !self.has(key) {
            self.errors.error(&self.at.child(key), "missing", remedy);
        }
    }

    /// Reports an error at `key`.
    pub(crate) fn reject(&self, key: &str, problem: impl Into<String>, remedy: impl Into<String>) {
        self.errors.error(&self.locate(key), problem, remedy);
    }

    /// Reports the keys that were never read, and suggests a correction for each.
    pub(crate) fn finish(self) {
        for entry in self.entries {
            if self.known_keys.contains(&&*entry.key) {
                continue;
            }
            let at = Location {
                origin: entry.key_origin.clone(),
                path: self.key_path(&entry.key),
            };
            let remedy = unknown_key_remedy(&self.at.path, &entry.key, &self.known_keys);
            let problem = format!("unknown key `{}`", sanitize_for_message(&entry.key));
            self.errors.error(&at, problem, remedy);
        }
    }

    /// Reports an error if the list `key` is absent or empty.
    pub(crate) fn require_elements(&self, key: &'a str, remedy: &str) {
        self.require(key, remedy);
        self.reject_empty_list(key, remedy);
    }

    /// Reports the list `key` if it is present but has no items.
    pub(crate) fn reject_empty_list(&self, key: &str, remedy: &str) {
        if self.peek(key).is_some_and(Node::is_empty_list) {
            self.reject_empty(key, remedy);
        }
    }

    /// Reports an error if `key` is present but null or empty. Used for keys whose empty value would silently remove a
    /// restriction.
    pub(crate) fn reject_empty(&self, key: &str, remedy: &str) {
        if let Some(node) = self.peek(key).filter(|node| node.is_empty()) {
            self.errors
                .error(&node.at(self.key_path(key)), "must not be empty", remedy);
        }
    }

    /// Reports each of `keys` that is null, as when its last entry is commented out. An explicit `[]` or `{}` is valid.
    pub(crate) fn reject_null(&self, keys: &[&str]) {
        for key in keys {
            if let Some(node) = self.peek(key).filter(|node| node.value == Value::Null) {
                let remedy = "add an entry, or remove the key to lift the restriction";
                self.errors
                    .error(&node.at(self.key_path(key)), "has no value", remedy);
            }
        }
    }

    /// Returns the value of `key` without marking the key as known.
    pub(crate) fn peek(&self, key: &str) -> Option<&'a Node> {
        let entries: &'a [MapEntry] = self.entries;
        let entry = entries.iter().find(|entry| &*entry.key == key);
        entry.map(|entry| &entry.node)
    }

    fn read_node(&mut self, key: &'a str) -> Option<&'a Node> {
        self.known_keys.push(key);
        self.peek(key)
    }

    fn key_path(&self, key: &str) -> KeyPath {
        self.at.path.child(&sanitize_for_message(key))
    }

    fn elements_up_to(
        &self,
        node: &'a Node,
        path: &KeyPath,
        max: usize,
    ) -> impl ExactSizeIterator<Item = (KeyPath, &'a Node)> + use<'a> {
        let nodes: &'a [Node] = match &node.value {
            Value::List(nodes) => nodes,
            Value::Null => &[],
            Value::Scalar(_) | Value::Map(_) => {
                let at = node.at(path.clone());
                let problem = format!("expected a list, found {}", node.describe_kind());
                self.errors.error(&at, problem, "start each item with `- `");
                &[]
            }
        };
        if nodes.len() > max {
            let at = node.at(path.clone());
            let problem = format!("too many items ({})", nodes.len());
            self.errors.error(&at, problem, format!("the maximum is {max}"));
        }
        let path = path.clone();
        let numbered = nodes.iter().take(max).enumerate();
        numbered.map(move |(index, node)| (path.element(index), node))
    }

    fn report_duplicate_keys(&self) {
        let mut seen = std::collections::HashMap::new();
        for entry in self.entries {
            if let Some(first) = seen.insert(&*entry.key, &entry.key_origin) {
                let at = Location {
                    origin: entry.key_origin.clone(),
                    path: self.key_path(&entry.key),
                };
                let problem = format!("duplicate key, first set at {first}");
                self.errors.error(&at, problem, "remove one of them");
            }
        }
    }
}

fn read_scalar<T>(
    node: &Node,
    path: KeyPath,
    report: &ErrorCollector,
    read: &impl Fn(&str) -> Result<T, BadValue>,
) -> Option<Spanned<T>> {
    let at = node.at(path);
    match &node.value {
        Value::Scalar(text) => match read(text) {
            Ok(value) => return Some(Spanned { value, at }),
            Err(BadValue { problem, remedy }) => report.error(&at, problem, remedy),
        },
        Value::Null => report.error(&at, "has no value", "set a value or remove the key"),
        // YAML reads `group: paid` in a list as a mapping.
        Value::Map(entries) if matches!(&entries[..], [entry] if TYPED_VALUE_PREFIXES.contains(&&*entry.key)) =>
        {
            let prefix = &entries[0].key;
            let remedy = format!("write `{prefix}:VALUE`, without a space after the colon");
            report.error(&at, "expected a single value, found a mapping", remedy);
        }
        Value::List(_) | Value::Map(_) => {
            let problem = format!("expected a single value, found {}", node.describe_kind());
            report.error(&at, problem, "put the value directly after the colon");
        }
    }
    None
}
