//! A YAML tree of unvalidated strings, each with its source position.

use std::fmt;
use std::sync::Arc;

use crate::diagnostics::error::{ConfigError, Location, Origin};
use crate::diagnostics::key_path::KeyPath;

/// A YAML value and its source position.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// The position in the input.
    pub origin: Origin,
    /// The contents.
    pub value: Value,
}

/// A YAML value. Scalars stay strings, so that the parser of each setting decides whether `007` is a number.
#[derive(Clone, PartialEq)]
pub enum Value {
    /// No value.
    Null,
    /// A string, number or boolean.
    Scalar(Arc<str>),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping, in the order of the input.
    Map(Vec<MapEntry>),
}

/// One key of a map and its value.
#[derive(Clone, Debug, PartialEq)]
pub struct MapEntry {
    /// The key.
    pub key: Arc<str>,
    /// The position of the key.
    pub key_origin: Origin,
    /// The value.
    pub node: Node,
}

/// Redacts scalars, because any of them may be a secret.
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("Null"),
            Self::Scalar(_) => f.write_str("Scalar((redacted))"),
            Self::List(nodes) => f.debug_list().entries(nodes).finish(),
            Self::Map(entries) => f.debug_list().entries(entries).finish(),
        }
    }
}

impl Node {
    /// Returns a scalar.
    pub fn scalar(origin: Origin, text: &str) -> Self {
        Self {
            origin,
            value: Value::Scalar(text.into()),
        }
    }

    /// Returns an empty mapping.
    pub fn map(origin: Origin) -> Self {
        Self {
            origin,
            value: Value::Map(Vec::new()),
        }
    }

    pub(crate) fn list(origin: Origin, nodes: Vec<Self>) -> Self {
        Self {
            origin,
            value: Value::List(nodes),
        }
    }

    pub(crate) fn scalar_list(origin: &Origin, texts: &[String]) -> Self {
        let nodes = texts.iter().map(|text| Self::scalar(origin.clone(), text));
        Self::list(origin.clone(), nodes.collect())
    }

    /// Describes the type of the value, for error messages.
    pub fn describe_kind(&self) -> &'static str {
        match self.value {
            Value::Null => "no value",
            Value::Scalar(_) => "a single value",
            Value::List(_) => "a list",
            Value::Map(_) => "a mapping",
        }
    }

    /// The error for a value that should be a mapping.
    pub(crate) fn not_mapping_error(&self) -> ConfigError {
        let problem = format!("expected a mapping, found {}", self.describe_kind());
        let remedy = "add indented `KEY: VALUE` lines below it";
        ConfigError::new(self.origin.clone(), problem, remedy)
    }

    /// Returns the location of this node for error messages, with `path` as its key path.
    pub fn at(&self, path: KeyPath) -> Location {
        let origin = self.origin.clone();
        Location { origin, path }
    }

    /// Returns whether this node is null or an empty list.
    pub fn is_empty_list(&self) -> bool {
        matches!(&self.value, Value::Null) || matches!(&self.value, Value::List(nodes) if nodes.is_empty())
    }

    /// Returns whether this node is null, an empty list or an empty mapping.
    pub(crate) fn is_empty(&self) -> bool {
        self.is_empty_list() || matches!(&self.value, Value::Map(entries) if entries.is_empty())
    }

    /// The items of a list. Any other value counts as a list of one.
    pub(crate) fn elements(&self) -> &[Self] {
        match &self.value {
            Value::List(nodes) => nodes,
            _ => std::slice::from_ref(self),
        }
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        match &self.value {
            Value::Scalar(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&MapEntry> {
        match &self.value {
            Value::Map(entries) => entries.iter().find(|entry| &*entry.key == key),
            _ => None,
        }
    }

    /// Inserts `node` at `path`, creating the intermediate mappings.
    pub(crate) fn insert_at(&mut self, path: &[&str], node: Self) {
        let Some((key, rest)) = path.split_first() else {
            *self = node;
            return;
        };
        if !matches!(self.value, Value::Map(_)) {
            self.value = Value::Map(Vec::new());
        }
        let Value::Map(entries) = &mut self.value else {
            return;
        };
        let index = entries.iter().position(|entry| &*entry.key == *key);
        let index = index.unwrap_or_else(|| {
            entries.push(MapEntry {
                key: (*key).into(),
                key_origin: node.origin.clone(),
                node: Self::map(node.origin.clone()),
            });
            entries.len() - 1
        });
        entries[index].node.insert_at(rest, node);
    }

    pub(crate) fn merge_over(self, lower: Self) -> Self {
        match (self.value, lower.value) {
            (Value::Map(upper), Value::Map(mut under)) => {
                for entry in upper {
                    match under.iter_mut().find(|other| other.key == entry.key) {
                        Some(other) => {
                            let below = std::mem::replace(&mut other.node, Node::map(Origin::Nowhere));
                            other.node = entry.node.merge_over(below);
                        }
                        None => under.push(entry),
                    }
                }
                Self {
                    origin: lower.origin,
                    value: Value::Map(under),
                }
            }
            (value, _) => Self {
                origin: self.origin,
                value,
            },
        }
    }
}
