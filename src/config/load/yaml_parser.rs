//! Parses YAML into a tree of strings with their lines and columns.
//!
//! Uses the parser's events instead of serde, which stops at the first error and does not record the positions of keys. Bounds
//! the size, nesting and alias expansion, so that no file can exhaust memory.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use granit_parser::{Event, Marker, Parser, ScalarStyle, ScanError};

use crate::diagnostics::error::{ConfigError, Origin};
use crate::tree::{MapEntry, Node, Value};
use crate::yaml::{Bounds, Budget};

/// The maximum size of a configuration file. 10,000 routes and 10,000 upstreams with long names take half of it.
pub const FILE_BYTES_MAX: usize = 8 << 20;

/// The maximum number of values after alias expansion, which prevents a "billion laughs" attack. 10,000 routes with their
/// upstreams, at about 20 values each, take less than half of it.
const YAML_NODES_MAX: usize = 500_000;

/// The YAML merge key, which imports the keys of other mappings (<https://yaml.org/type/merge.html>).
const MERGE_KEY: &str = "<<";

/// The maximum number of interned strings per file. Keys and common values appear early, so a larger set would only add unique
/// ones.
const INTERNED_STRINGS_MAX: usize = 1024;

/// The size bounds of a configuration file.
pub(crate) const FILE_SIZE_LIMITS: Bounds = Bounds {
    bytes_max: FILE_BYTES_MAX,
    nodes_max: YAML_NODES_MAX,
};

/// Parses one YAML document. An empty document yields an empty map.
pub fn parse(name: &str, text: &str, bounds: Bounds) -> Result<Node, ConfigError> {
    let documents = parse_documents(name, text, bounds)?;
    if let Some(second) = documents.get(1) {
        let problem = "multiple YAML documents are not supported";
        let remedy = "use one document per file";
        return Err(ConfigError::new(second.start_origin.clone(), problem, remedy));
    }
    let first = documents.into_iter().next();
    Ok(first.map_or_else(|| Node::map(Origin::Nowhere), |document| document.root))
}

/// One YAML document of a file.
pub struct Document {
    /// The start of the document: its `---` marker, if it has one.
    pub start_origin: Origin,
    /// The content of the document; an empty map if it has none.
    pub root: Node,
}

/// Reads all YAML documents of a text.
pub fn parse_documents(name: &str, text: &str, bounds: Bounds) -> Result<Vec<Document>, ConfigError> {
    let mut builder = TreeBuilder::new(name);
    let mut budget = Budget::new(bounds);
    if let Err(exceeded) = budget.count_text_bytes(text) {
        return Err(ConfigError::new(builder.origin(1, 1), exceeded.to_string(), ""));
    }
    for next in Parser::new_from_str(text) {
        let (event, span) = next.map_err(|error| builder.syntax_error(&error, text))?;
        let origin = builder.origin_of(span.start);
        if let Err(exceeded) = budget.count_event(&event) {
            return Err(ConfigError::new(origin, exceeded.to_string(), ""));
        }
        builder.handle_event(event, origin)?;
    }
    Ok(builder.documents)
}

/// A list or map that is still being parsed.
struct OpenCollection {
    node: Node,
    /// The key whose value has not been parsed yet.
    pending_key: Option<(Arc<str>, Origin)>,
    /// The maps that `<<` merges into this map. The map's own keys take precedence. Among the merged maps, the earliest takes
    /// precedence.
    merged_maps: Vec<Node>,
    anchor_id: usize,
}

impl OpenCollection {
    /// Returns the finished node, including its merged keys.
    fn close(self) -> Node {
        let (mut node, merged) = (self.node, self.merged_maps);
        if let Value::Map(entries) = &mut node.value
            && !merged.is_empty()
        {
            let mut known: HashSet<_> = entries.iter().map(|entry| Arc::clone(&entry.key)).collect();
            let others = merged.into_iter().flat_map(|map| match map.value {
                Value::Map(entries) => entries,
                Value::Null | Value::Scalar(_) | Value::List(_) => Vec::new(),
            });
            entries.extend(others.filter(|entry| known.insert(Arc::clone(&entry.key))));
        }
        match &mut node.value {
            Value::List(nodes) => shrink(nodes),
            Value::Map(entries) => shrink(entries),
            Value::Null | Value::Scalar(_) => {}
        }
        node
    }
}

/// Frees the spare capacity of `items` by moving them to a new allocation. `shrink_to_fit` is not enough, because mimalloc does
/// not shrink a block that is at least half used.
fn shrink<T>(items: &mut Vec<T>) {
    let mut exact = Vec::with_capacity(items.len());
    exact.append(items);
    *items = exact;
}

/// Returns the maps in the value of a merge key, which must be a map or a list of maps.
fn maps_to_merge(node: Node) -> Result<Vec<Node>, ConfigError> {
    let is_map = |node: &Node| matches!(node.value, Value::Map(_));
    match node.value {
        Value::Map(_) => Ok(vec![node]),
        Value::List(nodes) if nodes.iter().all(is_map) => Ok(nodes),
        _ => Err(ConfigError {
            problem: format!("`{MERGE_KEY}` expects a mapping, found {}", node.describe_kind()),
            origin: node.origin,
            key: String::new(),
            remedy: format!("use an alias of a mapping (`{MERGE_KEY}: *name`), or a list of such aliases"),
        }),
    }
}

/// Builds the tree from events without recursion.
struct TreeBuilder {
    file_name: Arc<str>,
    stack: Vec<OpenCollection>,
    documents: Vec<Document>,
    /// The start of the current document.
    document_start: Origin,
    anchors: HashMap<usize, Node>,
    interned: HashSet<Arc<str>>,
}

impl TreeBuilder {
    fn new(name: &str) -> Self {
        Self {
            file_name: name.into(),
            stack: Vec::new(),
            documents: Vec::new(),
            document_start: Origin::Nowhere,
            anchors: HashMap::new(),
            interned: HashSet::new(),
        }
    }

    fn handle_event(&mut self, event: Event<'_>, origin: Origin) -> Result<(), ConfigError> {
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                self.reject_tag(tag.is_some(), &origin)?;
                let value = self.parse_scalar(&text, style);
                self.finish_node(Node { origin, value }, anchor)
            }
            Event::SequenceStart(_, anchor, tag) => {
                self.reject_tag(tag.is_some(), &origin)?;
                self.open_collection(origin, Value::List(Vec::new()), anchor);
                Ok(())
            }
            Event::MappingStart(_, anchor, tag) => {
                self.reject_tag(tag.is_some(), &origin)?;
                self.open_collection(origin, Value::Map(Vec::new()), anchor);
                Ok(())
            }
            Event::SequenceEnd | Event::MappingEnd => match self.stack.pop() {
                Some(open) => {
                    let anchor = open.anchor_id;
                    self.finish_node(open.close(), anchor)
                }
                None => Ok(()),
            },
            Event::Alias(anchor) => self.expand_alias(anchor, origin),
            Event::DocumentStart(..) => {
                self.document_start = origin;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Converts a scalar. A plain `~`, `null` or empty scalar is null (YAML 1.2 core schema, 10.3.2).
    fn parse_scalar(&mut self, text: &str, style: ScalarStyle) -> Value {
        if style == ScalarStyle::Plain && matches!(text, "" | "~" | "null" | "Null" | "NULL") {
            return Value::Null;
        }
        let text = self.interned.get(text).map_or_else(|| text.into(), Arc::clone);
        if self.interned.len() < INTERNED_STRINGS_MAX {
            self.interned.insert(Arc::clone(&text));
        }
        Value::Scalar(text)
    }

    fn open_collection(&mut self, origin: Origin, value: Value, anchor: usize) {
        let node = Node { origin, value };
        self.stack.push(OpenCollection {
            node,
            pending_key: None,
            merged_maps: Vec::new(),
            anchor_id: anchor,
        });
    }

    /// Registers the anchor of a complete node, and adds the node to the innermost open list or map.
    fn finish_node(&mut self, node: Node, anchor: usize) -> Result<(), ConfigError> {
        if anchor > 0 {
            self.anchors.insert(anchor, node.clone());
        }
        self.attach_to_parent(node)
    }

    fn attach_to_parent(&mut self, node: Node) -> Result<(), ConfigError> {
        let Some(open) = self.stack.last_mut() else {
            self.documents.push(Document {
                start_origin: self.document_start.clone(),
                root: match node.value {
                    Value::Null => Node::map(node.origin),
                    _ => node,
                },
            });
            return Ok(());
        };
        match (&mut open.node.value, open.pending_key.take()) {
            (Value::List(nodes), _) => nodes.push(node),
            (Value::Map(_), Some((key, _))) if *key == *MERGE_KEY => {
                open.merged_maps.append(&mut maps_to_merge(node)?);
            }
            (Value::Map(entries), Some((key, key_origin))) => entries.push(MapEntry {
                key,
                key_origin,
                node,
            }),
            (Value::Map(_), None) => match node.value {
                Value::Scalar(key) => open.pending_key = Some((key, node.origin)),
                _ => {
                    let problem = format!("expected a string as key, found {}", node.describe_kind());
                    return Err(ConfigError::new(node.origin, problem, "use `name: value`"));
                }
            },
            (Value::Null | Value::Scalar(_), _) => {}
        }
        Ok(())
    }

    fn expand_alias(&mut self, anchor: usize, origin: Origin) -> Result<(), ConfigError> {
        let Some(node) = self.anchors.get(&anchor) else {
            let remedy = "replace the alias with a value";
            return Err(ConfigError::new(origin, "recursive YAML alias", remedy));
        };
        self.attach_to_parent(node.clone())
    }

    fn reject_tag(&self, tagged: bool, origin: &Origin) -> Result<(), ConfigError> {
        if tagged {
            let problem = "YAML tags are not supported";
            return Err(ConfigError::new(origin.clone(), problem, "remove the tag"));
        }
        Ok(())
    }

    fn syntax_error(&self, error: &ScanError, text: &str) -> ConfigError {
        let (problem, remedy) = super::yaml_errors::problem_and_remedy(error, text);
        ConfigError::new(self.origin_of(*error.marker()), problem, remedy)
    }

    fn origin_of(&self, marker: Marker) -> Origin {
        self.origin(marker.line(), marker.col() + 1)
    }

    fn origin(&self, line: usize, column: usize) -> Origin {
        let file = self.file_name.clone();
        Origin::File { file, line, column }
    }
}
