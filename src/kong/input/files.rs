//! Merges several files into one tree, and extracts a configuration that is embedded in a manifest or a dump.

use weir_config::{Bounds, ConfigError, ConfigErrors, MapEntry, Node, Value, parse, parse_documents};

/// The maximum size of a Kong file. An export has every field of every record, so 500 routes take more than a megabyte.
pub const KONG_FILE_BYTES_MAX: usize = 32 << 20;

pub(crate) const PARSE_LIMITS: Bounds = Bounds {
    bytes_max: KONG_FILE_BYTES_MAX,
    nodes_max: 2_000_000,
};

/// The key that identifies a Kong configuration.
const VERSION_KEY: &str = "_format_version";

/// Parses `sources` and merges them into one tree, concatenating their lists.
///
/// # Errors
/// A file is not YAML, or two files have conflicting top-level values.
pub(crate) fn merge_files(sources: &[KongFile]) -> Result<Node, ConfigErrors> {
    let mut root: Option<Node> = None;
    for source in sources {
        let parsed = parse_documents(&source.name, &source.text, PARSE_LIMITS).map_err(|mut error| {
            if source.text.contains("{{") {
                "the file looks like a template: render it first, for example with `helm template`"
                    .clone_into(&mut error.remedy);
            }
            error
        });
        let mut nodes = Vec::new();
        for document in parsed? {
            nodes.push(extract_embedded_config(document.root, &source.name)?);
        }
        // Manifests contain other objects besides the one with the Kong configuration.
        let is_kong_config = |node: &Node| get_field(node, VERSION_KEY).is_some();
        if nodes.iter().any(is_kong_config) {
            nodes.retain(is_kong_config);
        } else {
            nodes.truncate(1);
        }
        for node in nodes {
            root = Some(match root {
                None => node,
                Some(base) => merge_nodes(base, node)?,
            });
        }
    }
    match root {
        Some(root) => Ok(root),
        None => Ok(parse("kong.yml", "", PARSE_LIMITS)?),
    }
}

/// Extracts a Kong configuration that is embedded in another document. A dump from Kong's Ingress Controller has it under
/// `config`, an admin API response has it as a string under `config`, and a `ConfigMap` has it under `data`.
fn extract_embedded_config(node: Node, name: &str) -> Result<Node, ConfigErrors> {
    if get_field(&node, VERSION_KEY).is_some() {
        return Ok(node);
    }
    if let Some(config) = get_field(&node, "config").filter(|config| get_field(config, VERSION_KEY).is_some())
    {
        return Ok(config.clone());
    }
    if let Some(Value::Scalar(text)) = get_field(&node, "config").map(|config| &config.value) {
        return Ok(parse(&format!("{name}: config"), text, PARSE_LIMITS)?);
    }
    let Some(Value::Map(files)) = get_field(&node, "data").map(|data| &data.value) else {
        return Ok(node);
    };
    for MapEntry { key, node, .. } in files {
        if let Value::Scalar(text) = &node.value
            && text.contains(VERSION_KEY)
        {
            return Ok(parse(&format!("{name}: {key}"), text, PARSE_LIMITS)?);
        }
    }
    Ok(node)
}

fn get_field<'n>(node: &'n Node, key: &str) -> Option<&'n Node> {
    let Value::Map(entries) = &node.value else {
        return None;
    };
    let entry = entries.iter().find(|entry| &*entry.key == key)?;
    Some(&entry.node)
}

fn merge_nodes(mut base: Node, next: Node) -> Result<Node, ConfigErrors> {
    let (Value::Map(known), Value::Map(entries)) = (&mut base.value, next.value) else {
        return Ok(base);
    };
    for entry in entries {
        let Some(same) = known.iter_mut().find(|known| known.key == entry.key) else {
            known.push(entry);
            continue;
        };
        match (&mut same.node.value, entry.node.value) {
            (Value::List(nodes), Value::List(more)) => nodes.extend(more),
            (Value::Map(existing), Value::Map(more)) => existing.extend(more),
            (value @ Value::Null, more) => *value = more,
            (_, Value::Null) => {}
            (value, more) if *value == more => {}
            _ => {
                return Err(ConfigError {
                    problem: format!("conflicts with the value at {}", same.key_origin),
                    origin: entry.key_origin,
                    key: entry.key.to_string(),
                    remedy: "use the same value in all files".to_owned(),
                }
                .into());
            }
        }
    }
    Ok(base)
}

/// The name and content of a Kong configuration file.
#[derive(Clone, Debug)]
pub struct KongFile {
    /// The file name, for errors and findings.
    pub name: String,
    /// The content of the file.
    pub text: String,
}
