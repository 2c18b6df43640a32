//! Builds a configuration in code, as a tree whose values record their source, such as a position in a Kong file. The tree
//! becomes YAML text or a layer.

use std::fmt::Write as _;
use std::ops::Range;

use crate::diagnostics::error::Origin;
use crate::load::layer::Layer;
use crate::tree::{MapEntry, Node, Value};

/// The maximum nesting depth of lists and sections that are written on one line.
const INLINE_DEPTH_MAX: usize = 2;
/// The maximum length of a line with an inline list or section.
const LINE_CHARS_MAX: usize = 100;

/// A configuration value with its origin, and the comments to write above it.
#[derive(Clone, Debug)]
pub struct Item {
    origin: Origin,
    comments: Vec<String>,
    kind: ItemKind,
    /// This scalar with its environment variable references, for writing to a configuration file. `None` if it has no
    /// references.
    interpolated: Option<Box<InterpolatedString>>,
}

/// A string in which some parts are the values of environment variables.
#[derive(Clone, Debug, Default)]
pub struct InterpolatedString {
    /// The text with the values filled in.
    pub text: String,
    /// The byte range and variable name of each part of `text` that came from an environment variable, from left to right.
    pub variable_spans: Vec<(Range<usize>, String)>,
}

/// Compares only the expanded text, which alone determines the behavior.
impl PartialEq for InterpolatedString {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl InterpolatedString {
    /// Returns a text without variables.
    pub fn literal(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            variable_spans: Vec::new(),
        }
    }

    /// Appends the `value` of the variable `name`.
    pub fn push_variable(&mut self, name: &str, value: &str) {
        let start = self.text.len();
        self.text.push_str(value);
        self.variable_spans
            .push((start..self.text.len(), name.to_owned()));
    }

    /// Returns this text followed by `other`.
    pub fn concat(mut self, other: Self) -> Self {
        let offset = self.text.len();
        let moved = other.variable_spans.into_iter();
        self.variable_spans
            .extend(moved.map(|(range, name)| (range.start + offset..range.end + offset, name)));
        self.text.push_str(&other.text);
        self
    }
}

#[derive(Clone, Debug)]
enum ItemKind {
    Text(String),
    List(Vec<Item>),
    Section(Vec<(String, Item)>),
}

impl Item {
    /// Creates a scalar.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "numbers and texts alike, as they come"
    )]
    pub fn text(origin: &Origin, text: impl ToString) -> Self {
        Self::new(origin, ItemKind::Text(text.to_string()))
    }

    /// Creates a list.
    pub fn list(origin: &Origin, items: impl IntoIterator<Item = Self>) -> Self {
        Self::new(origin, ItemKind::List(items.into_iter().collect()))
    }

    /// Creates a list of scalars.
    pub fn texts<T: ToString>(origin: &Origin, texts: impl IntoIterator<Item = T>) -> Self {
        Self::list(origin, texts.into_iter().map(|text| Self::text(origin, text)))
    }

    /// Converts a JSON `value`, omitting the object members that are null.
    pub fn of_json(origin: &Origin, value: &serde_json::Value) -> Self {
        use serde_json::Value as Json;
        match value {
            Json::Null => Self::text(origin, ""),
            Json::String(text) => Self::text(origin, text),
            Json::Bool(_) | Json::Number(_) => Self::text(origin, value),
            Json::Array(values) => {
                Self::list(origin, values.iter().map(|value| Self::of_json(origin, value)))
            }
            Json::Object(entries) => {
                let mut section = Self::section(origin);
                for (key, value) in entries.iter().filter(|(_, value)| !value.is_null()) {
                    section.put(key, Self::of_json(origin, value));
                }
                section
            }
        }
    }

    /// Creates an empty section.
    pub fn section(origin: &Origin) -> Self {
        Self::new(origin, ItemKind::Section(Vec::new()))
    }

    fn new(origin: &Origin, kind: ItemKind) -> Self {
        Self {
            origin: origin.clone(),
            comments: Vec::new(),
            kind,
            interpolated: None,
        }
    }

    /// Creates a scalar that is written to a configuration file with its environment variable references, instead of their
    /// values.
    #[doc(hidden)]
    pub fn interpolated(origin: &Origin, secret: InterpolatedString) -> Self {
        Self::text(origin, &secret.text).with_variable_references(secret)
    }

    /// Attaches `secret`, so that the YAML output has its variable references instead of this scalar's text. Does nothing if
    /// `secret` has no variable.
    #[doc(hidden)]
    pub fn with_variable_references(mut self, secret: InterpolatedString) -> Self {
        self.interpolated = (!secret.variable_spans.is_empty()).then(|| Box::new(secret));
        self
    }

    /// Calls `write` for each scalar in the tree, and replaces the scalar's text if `write` returns a new text. `context` is
    /// passed down the tree: `child` takes a section's context and a key, and returns the context for that key's value.
    pub(crate) fn rewrite_scalars<P: Copy>(
        &mut self,
        context: P,
        child: &impl Fn(P, &str) -> Option<P>,
        write: &impl Fn(P, &InterpolatedString) -> Option<String>,
    ) {
        match &mut self.kind {
            ItemKind::Text(text) => {
                let secret = self.interpolated.take();
                let secret =
                    secret.map_or_else(|| InterpolatedString::literal(text.as_str()), |secret| *secret);
                if let Some(written) = write(context, &secret) {
                    *text = written;
                }
            }
            ItemKind::List(items) => {
                for item in items {
                    item.rewrite_scalars(context, child, write);
                }
            }
            ItemKind::Section(entries) => {
                for (key, item) in entries {
                    if let Some(context) = child(context, key) {
                        item.rewrite_scalars(context, child, write);
                    }
                }
            }
        }
    }

    /// Returns the source of this value.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Adds a comment to write above this value.
    pub fn comment(&mut self, text: impl Into<String>) {
        self.comments.push(text.into());
    }

    /// Inserts `item` under `key` of this section, replacing any existing value.
    pub fn put(&mut self, key: impl Into<String>, item: Self) {
        let key = key.into();
        let ItemKind::Section(entries) = &mut self.kind else {
            return;
        };
        match entries.iter_mut().find(|(known, _)| *known == key) {
            Some((_, known)) => *known = item,
            None => entries.push((key, item)),
        }
    }

    /// Inserts a scalar under `key`, with the origin of this section.
    pub fn set(&mut self, key: impl Into<String>, text: impl ToString) {
        let item = Self::text(&self.origin, text);
        self.put(key, item);
    }

    /// Returns the value under `key` of this section.
    pub fn get(&self, key: &str) -> Option<&Self> {
        let ItemKind::Section(entries) = &self.kind else {
            return None;
        };
        let found = entries.iter().find(|(known, _)| known == key);
        found.map(|(_, item)| item)
    }

    /// Removes and returns the value under `key` of this section.
    pub fn take(&mut self, key: &str) -> Option<Self> {
        let ItemKind::Section(entries) = &mut self.kind else {
            return None;
        };
        let at = entries.iter().position(|(known, _)| known == key)?;
        Some(entries.remove(at).1)
    }

    /// Returns the keys and values of this section.
    pub fn entries(&self) -> impl Iterator<Item = (&str, &Self)> {
        let entries = match &self.kind {
            ItemKind::Section(entries) => entries.as_slice(),
            ItemKind::Text(_) | ItemKind::List(_) => &[],
        };
        entries.iter().map(|(key, item)| (key.as_str(), item))
    }

    /// Returns the elements of this list. A scalar counts as a list of one.
    pub fn elements(&self) -> &[Self] {
        match &self.kind {
            ItemKind::List(items) => items,
            ItemKind::Text(_) => std::slice::from_ref(self),
            ItemKind::Section(_) => &[],
        }
    }

    /// Returns the text of this item, if it is a scalar.
    pub fn as_text(&self) -> Option<&str> {
        match &self.kind {
            ItemKind::Text(text) => Some(text),
            ItemKind::List(_) | ItemKind::Section(_) => None,
        }
    }

    /// Returns the keys of this section.
    #[doc(hidden)]
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.entries().map(|(key, _)| key)
    }

    /// Appends each of `names` to the list under `key`, unless the list already contains it (ignoring case). Creates the list
    /// if needed.
    #[doc(hidden)]
    pub fn append_missing_names(&mut self, key: &str, names: impl IntoIterator<Item = String>) {
        let mut items = match self.get(key).map(|item| &item.kind) {
            Some(ItemKind::List(items)) => items.clone(),
            _ => Vec::new(),
        };
        for name in names {
            let is_same =
                |item: &Self| matches!(&item.kind, ItemKind::Text(text) if text.eq_ignore_ascii_case(&name));
            if !items.iter().any(is_same) {
                items.push(Self::text(&self.origin, name));
            }
        }
        if !items.is_empty() {
            self.put(key, Self::new(&self.origin, ItemKind::List(items)));
        }
    }

    /// Returns whether this scalar, list or section is empty.
    pub fn is_empty(&self) -> bool {
        match &self.kind {
            ItemKind::Text(text) => text.is_empty(),
            ItemKind::List(items) => items.is_empty(),
            ItemKind::Section(entries) => entries.is_empty(),
        }
    }

    /// Converts this item to a configuration layer, freeing each part as it is converted.
    pub fn into_layer(self) -> Layer {
        Layer::from_root(self.into_node())
    }

    /// Converts this item to a syntax tree.
    #[doc(hidden)]
    pub fn into_node(self) -> Node {
        let entry = |(key, item): (String, Self)| MapEntry {
            key: key.into(),
            key_origin: item.origin.clone(),
            node: item.into_node(),
        };
        Node {
            origin: self.origin,
            value: match self.kind {
                ItemKind::Text(text) => Value::Scalar(text.into()),
                ItemKind::List(items) => Value::List(items.into_iter().map(Self::into_node).collect()),
                ItemKind::Section(entries) => Value::Map(entries.into_iter().map(entry).collect()),
            },
        }
    }

    /// Serializes this section as a YAML file, with blank lines between its top-level parts.
    pub fn to_yaml(&self) -> String {
        let mut text = String::new();
        let ItemKind::Section(entries) = &self.kind else {
            return text;
        };
        write_comments(&mut text, &self.comments, 0);
        for (key, item) in entries {
            if !matches!(item.kind, ItemKind::Text(_)) || !item.comments.is_empty() {
                text.push('\n');
            }
            item.write_map_entry(&mut text, key, 0);
        }
        text
    }

    fn write_map_entry(&self, text: &mut String, key: &str, indent: usize) {
        write_comments(text, &self.comments, indent);
        let _ = write!(text, "{:indent$}{}:", "", format_scalar(key));
        let is_text = matches!(self.kind, ItemKind::Text(_));
        let fits = |line: &String| is_text || indent + key.len() + line.len() < LINE_CHARS_MAX;
        if let Some(line) = self.to_inline_yaml().filter(fits) {
            let _ = writeln!(text, " {line}");
            return;
        }
        text.push('\n');
        match &self.kind {
            ItemKind::Text(_) => {}
            ItemKind::Section(entries) => {
                for (key, item) in entries {
                    item.write_map_entry(text, key, indent + 2);
                }
            }
            ItemKind::List(items) => {
                for (at, item) in items.iter().enumerate() {
                    if at > 0 && indent == 0 {
                        text.push('\n');
                    }
                    item.write_list_element(text, indent + 2);
                }
            }
        }
    }

    fn write_list_element(&self, text: &mut String, indent: usize) {
        write_comments(text, &self.comments, indent);
        let mut inner = String::new();
        match &self.kind {
            ItemKind::Section(entries) if self.to_inline_yaml().is_none() || indent == 2 => {
                for (key, item) in entries {
                    item.write_map_entry(&mut inner, key, indent + 2);
                }
            }
            ItemKind::List(items) if self.to_inline_yaml().is_none() => {
                for item in items {
                    item.write_list_element(&mut inner, indent + 2);
                }
            }
            _ => {
                let line = self.to_inline_yaml().unwrap_or_default();
                let _ = writeln!(inner, "{:1$}{line}", "", indent + 2);
            }
        }
        // The dash replaces two spaces of the first line's indentation.
        let first = inner.find(|c: char| c != ' ').unwrap_or_default();
        let _ = write!(text, "{:indent$}- {}", "", &inner[first..]);
    }

    /// Returns the nesting depth of lists and sections.
    fn depth(&self) -> usize {
        let deepest = |depths: &mut dyn Iterator<Item = usize>| 1 + depths.max().unwrap_or(0);
        match &self.kind {
            ItemKind::Text(_) => 0,
            ItemKind::List(items) => deepest(&mut items.iter().map(Self::depth)),
            ItemKind::Section(entries) => deepest(&mut entries.iter().map(|(_, item)| item.depth())),
        }
    }

    /// Returns the value on one line, if that is easy to read and no nested value has a comment.
    fn to_inline_yaml(&self) -> Option<String> {
        if self.depth() > INLINE_DEPTH_MAX {
            return None;
        }
        let line = match &self.kind {
            ItemKind::Text(text) => return Some(format_scalar(text)),
            ItemKind::List(items) => {
                let parts: Option<Vec<_>> = items.iter().map(Self::to_nested_inline).collect();
                format!("[{}]", parts?.join(", "))
            }
            ItemKind::Section(entries) => {
                let part = |(key, item): &(String, Self)| {
                    Some(format!("{}: {}", format_scalar(key), item.to_nested_inline()?))
                };
                let parts: Option<Vec<_>> = entries.iter().map(part).collect();
                format!("{{{}}}", parts?.join(", "))
            }
        };
        Some(line).filter(|line| line.len() < LINE_CHARS_MAX)
    }

    fn to_nested_inline(&self) -> Option<String> {
        self.to_inline_yaml().filter(|_| self.comments.is_empty())
    }
}

fn write_comments(text: &mut String, comments: &[String], indent: usize) {
    for line in comments.iter().flat_map(|comment| comment.lines()) {
        // A comment can quote the source file, which may contain any character.
        let line: String = line.chars().filter(|c| is_printable(*c)).collect();
        let _ = writeln!(text, "{:indent$}# {line}", "");
    }
}

/// Formats `text` as a YAML scalar that is valid in any context: plain if it has only safe characters, otherwise quoted.
fn format_scalar(text: &str) -> String {
    let harmless = |b: u8| b.is_ascii_alphanumeric() || b"_./+%-".contains(&b);
    let begins = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '/' || c == '_');
    // A colon is harmless within a word, as in `http://a:80`.
    let is_plain_part = |part: &str| !part.is_empty() && part.bytes().all(harmless);
    let words = text.split(':').all(is_plain_part);
    let is_word = !matches!(text.to_ascii_lowercase().as_str(), "null" | "" | "~");
    if begins && words && is_word {
        return text.to_owned();
    }
    if text.chars().any(|c| c.is_control() || !c.is_ascii()) {
        return quoted(text);
    }
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns `text` in double quotes, with unprintable characters as numeric escapes (YAML §5.7).
fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted.push_str("\\n"),
            _ if is_printable(c) => quoted.push(c),
            _ => {
                let _ = write!(quoted, "\\U{:08x}", u32::from(c));
            }
        }
    }
    quoted.push('"');
    quoted
}

/// Returns whether `c` is printable, so that it needs no escape in a file.
fn is_printable(c: char) -> bool {
    c == ' ' || c.is_ascii_graphic() || c.is_alphanumeric()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_item() -> impl Strategy<Value = Item> {
        let text = prop_oneof!["[a-z/:*#~'\"\\\\ {}&-]{0,12}", ".{0,8}", "\\PC{90,120}"];
        let leaf = text.prop_map(|text| Item::text(&Origin::Nowhere, text));
        leaf.prop_recursive(4, 40, 5, |inner| {
            let commented = (inner, prop::option::of("\\PC{0,9}")).prop_map(|(mut item, comment)| {
                comment.into_iter().for_each(|comment| item.comment(comment));
                item
            });
            let items = prop::collection::vec(commented.clone(), 1..5);
            let entries = prop::collection::btree_map("[a-z :'#-]{1,8}", commented, 1..5);
            prop_oneof![
                items.prop_map(|items| Item::list(&Origin::Nowhere, items)),
                entries.prop_map(|entries| {
                    let mut section = Item::section(&Origin::Nowhere);
                    entries.into_iter().for_each(|(key, item)| section.put(key, item));
                    section
                }),
            ]
        })
    }

    /// Converts the tree to JSON, without origins.
    fn to_plain_json(node: &Node) -> serde_json::Value {
        match &node.value {
            Value::Null => serde_json::Value::Null,
            Value::Scalar(text) => (**text).into(),
            Value::List(nodes) => nodes.iter().map(to_plain_json).collect(),
            Value::Map(entries) => {
                let pairs = entries
                    .iter()
                    .map(|entry| (entry.key.to_string(), to_plain_json(&entry.node)));
                serde_json::Value::Object(pairs.collect())
            }
        }
    }

    proptest! {
        #[test]
        fn what_is_written_reads_back_as_it_was(items in prop::collection::vec(any_item(), 1..5)) {
            let mut document = Item::section(&Origin::Nowhere);
            for (at, item) in items.into_iter().enumerate() {
                document.put(format!("k{at}"), item);
            }
            let text = document.to_yaml();
            let read = crate::load::yaml_parser::parse("t", &text, crate::load::yaml_parser::FILE_SIZE_LIMITS);
            let read = read.map_err(|error| TestCaseError::fail(format!("{error}\n{text}")))?;
            prop_assert_eq!(to_plain_json(&read), to_plain_json(&document.into_node()), "{}", text);
        }
    }
}
