//! Loads consumers from a separate file, which can be maintained independently and kept in a Secret.

use std::path::PathBuf;

use super::layer::Layer;
use super::yaml_parser;
use crate::diagnostics::error::{ConfigError, ConfigErrors, Origin};
use crate::tree::{MapEntry, Node, Value};

/// The maximum size of a consumers file. It easily fits 100,000 consumers with one key each.
pub const CONSUMERS_FILE_BYTES_MAX: usize = 32 << 20;

/// The maximum number of YAML values in a consumers file.
const YAML_NODES_MAX: usize = 2_000_000;

impl Layer {
    /// Returns the path in the `consumers_file` setting. The caller reads that file for [`Layer::add_consumers`].
    #[must_use]
    pub fn consumers_file(&self) -> Option<PathBuf> {
        let Value::Map(entries) = &self.root.value else {
            return None;
        };
        let entry = entries.iter().find(|entry| &*entry.key == "consumers_file")?;
        match &entry.node.value {
            Value::Scalar(path) if !path.is_empty() => Some(PathBuf::from(&**path)),
            _ => None,
        }
    }

    /// Adds the consumers from `text`, the content of a consumers file. Errors refer to the file as `name`. The file's only key
    /// is `consumers`, which has the same format as in the main configuration.
    ///
    /// # Errors
    /// The text is empty, too large, not YAML, or has other keys. The consumers are not validated here.
    pub fn add_consumers(&mut self, name: &str, text: &str) -> Result<(), ConfigErrors> {
        let bounds = crate::yaml::Bounds {
            bytes_max: CONSUMERS_FILE_BYTES_MAX,
            nodes_max: YAML_NODES_MAX,
        };
        let root = yaml_parser::parse(name, text, bounds)?;
        let invalid = |origin: &Origin| {
            ConfigError::new(
                origin.clone(),
                "a consumers file must contain only a `consumers` list",
                "start with `consumers:`, followed by one `- name: …` entry per consumer",
            )
        };
        let Value::Map(entries) = root.value else {
            return Err(invalid(&root.origin).into());
        };
        // Reject a file that is empty or has only the line `consumers:`, which is typical of a failed export.
        let is_blank =
            |entry: &MapEntry| &*entry.key == "consumers" && matches!(entry.node.value, Value::Null);
        if entries.iter().all(is_blank) {
            let origin = Origin::File {
                file: name.into(),
                line: 0,
                column: 0,
            };
            let remedy = "write `consumers: []` if there are no consumers";
            return Err(ConfigError::new(origin, "the consumers file is empty", remedy).into());
        }
        for entry in entries {
            match entry.node.value {
                Value::List(nodes) if &*entry.key == "consumers" => {
                    self.append_consumers(entry.key_origin, nodes);
                }
                _ => return Err(invalid(&entry.key_origin).into()),
            }
        }
        Ok(())
    }

    fn append_consumers(&mut self, origin: Origin, mut nodes: Vec<Node>) {
        if !matches!(self.root.value, Value::Map(_)) {
            self.root.value = Value::Map(Vec::new());
        }
        let Value::Map(entries) = &mut self.root.value else {
            return;
        };
        let existing = entries.iter_mut().find(|entry| &*entry.key == "consumers");
        match existing.map(|entry| &mut entry.node.value) {
            Some(Value::List(list)) => list.append(&mut nodes),
            // A null value counts as an empty list. Any other value is left for the section reader to validate.
            Some(value @ Value::Null) => *value = Value::List(nodes),
            Some(_) => {}
            None => entries.push(MapEntry {
                key: "consumers".into(),
                key_origin: origin.clone(),
                node: Node {
                    origin,
                    value: Value::List(nodes),
                },
            }),
        }
    }
}
