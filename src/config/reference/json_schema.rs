//! Generates the JSON Schema (draft 2020-12) of the configuration.
//!
//! The schema accepts the documented form of every value that the readers accept. Constraints between keys and the ranges of
//! durations are checked only by the readers.

use serde_json::{Map, Value, json};

use crate::schema::forms::{Redaction, TextFormat};
use crate::schema::setting::{IfAbsent, Key, Settings};
use crate::schema::values::{ValueType, fraction};
use crate::sections::root::ROOT;

/// The pattern of a duration in `humantime` syntax.
const DURATION_PATTERN: &str = "^([0-9]+ *(nsec|ns|usec|us|µs|msec|ms|seconds?|secs?|s|minutes?|mins?|m|hours?|hrs?|hr|h|days?|d|\
                        weeks?|wks?|wk|w|months?|M|years?|yrs?|yr|y) *)+$";

/// The pattern of a number of bytes with an optional unit.
const SIZE_PATTERN: &str = r"^[0-9][0-9_]*(\.[0-9]+)? *([Bb]|[KkMmGgTt]([Bb]|[Ii][Bb]?))?$";

/// The pattern of a reference to an environment variable or a file.
const SECRET_REFERENCE_PATTERN: &str = r"\$\{[^}]+\}";

/// Returns the JSON Schema of a configuration file, for editors and for validation before `weir check`.
#[must_use]
pub fn json_schema() -> Value {
    let mut definitions = Map::new();
    add_definition(&ROOT, &mut definitions);
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Weir configuration",
        "$ref": ref_path(&ROOT),
        "$defs": definitions,
    })
}

fn ref_path(section: &Settings) -> String {
    format!("#/$defs/{}", section.name)
}

/// Adds `section` and its subsections to `definitions`. Each is added once, because descriptors are recursive.
fn add_definition(section: &'static Settings, definitions: &mut Map<String, Value>) {
    if definitions.contains_key(section.name) {
        return;
    }
    definitions.insert(section.name.to_owned(), Value::Null);
    let keys = || section.all_keys().filter(|key| key.is_allowed_in_file);
    let properties: Map<_, _> = keys()
        .map(|key| (key.name.to_owned(), property_schema(key)))
        .collect();
    let required = keys().filter(|key| matches!(key.if_absent, IfAbsent::Required));
    let required: Vec<_> = required.map(|key| key.name).collect();
    let mut schema = json!({
        // A section whose keys are all commented out is empty.
        "type": ["object", "null"],
        "properties": properties,
        "additionalProperties": false,
    });
    if !required.is_empty() {
        schema["required"] = required.into();
    }
    definitions.insert(section.name.to_owned(), schema);
    for (_, below) in keys().flat_map(|key| key.value_type.sections()) {
        add_definition(below, definitions);
    }
}

fn property_schema(key: &Key) -> Value {
    let mut schema = key.value_type.schema();
    let mut description = without_links(key.doc);
    if let ValueType::Duration(..) | ValueType::AnyOf(_) = key.value_type {
        let accepted = key.value_type.describe();
        description = format!("{description} Values: {}.", without_links(&accepted));
    }
    match key.if_absent {
        IfAbsent::Required | IfAbsent::DocumentedDefault("none") => {}
        IfAbsent::Default(value) => schema["default"] = yaml_value(value),
        IfAbsent::DocumentedDefault(words) => {
            description = format!("{description} Default: {}.", without_links(words));
        }
    }
    schema["description"] = description.into();
    schema
}

impl ValueType {
    fn schema(&self) -> Value {
        match self {
            Self::Text(form) => form.schema(),
            Self::Enum(words) => {
                // YAML parses an unquoted 1.2 as a number.
                let parsed_words = words.iter().map(|word| yaml_value(word));
                let unquoted = parsed_words.filter(|word| !word.is_string());
                // YAML 1.1 parses on and off as booleans.
                let switches = [("on", true), ("off", false)].into_iter();
                let switches = switches.filter(|(word, _)| words.contains(word));
                let switches = switches.map(|(_, value)| Value::from(value));
                let words = words.iter().map(|word| Value::from(*word));
                json!({ "enum": words.chain(unquoted).chain(switches).collect::<Vec<_>>() })
            }
            Self::Boolean => json!({ "type": "boolean" }),
            // YAML 1.2 parses grouped digits, as in 1_000_000, as a string.
            Self::Integer(low, high) => json!({
                "type": ["integer", "string"],
                "minimum": low,
                "maximum": high,
                "pattern": "^[0-9][0-9_]*$",
            }),
            Self::Bytes(low, high) => json!({
                "type": ["integer", "string"],
                "minimum": low,
                "maximum": high,
                "pattern": SIZE_PATTERN,
            }),
            Self::Fraction(low, high) => {
                json!({ "type": "number", "minimum": fraction(*low), "maximum": fraction(*high) })
            }
            Self::Duration(..) => json!({ "type": "string", "pattern": DURATION_PATTERN }),
            Self::AnyOf(_) => json!({ "anyOf": self.alternative_schemas() }),
            Self::List(item) => {
                let mut alternatives = item.alternative_schemas();
                alternatives.push(json!({ "type": ["array", "null"], "items": item.schema() }));
                json!({ "anyOf": alternatives })
            }
            Self::Object(section) => json!({ "$ref": ref_path(section) }),
            Self::ObjectList(section) => {
                json!({ "type": ["array", "null"], "items": { "$ref": ref_path(section) } })
            }
            Self::MapOf(item) => {
                json!({ "type": ["object", "null"], "additionalProperties": item.schema() })
            }
            Self::Ignored => json!({}),
        }
    }

    fn alternative_schemas(&self) -> Vec<Value> {
        match self {
            Self::AnyOf(several) => several.iter().map(Self::schema).collect(),
            one => vec![one.schema()],
        }
    }
}

impl TextFormat {
    fn schema(&self) -> Value {
        let is_number = |text: &&str| yaml_value(text).is_number();
        let mut schema = if self.examples.iter().any(is_number) {
            json!({ "type": ["string", "number", "boolean"] })
        } else {
            json!({ "type": "string" })
        };
        if !self.pattern.is_empty() {
            schema["pattern"] = match self.redaction {
                Redaction::Never => self.pattern.into(),
                Redaction::All | Redaction::AfterPrefix(_) => {
                    format!("{}|{SECRET_REFERENCE_PATTERN}", self.pattern).into()
                }
            };
        }
        schema
    }
}

/// Converts `text` to JSON as YAML would parse it: a number, a boolean, a list or a string.
pub(super) fn yaml_value(text: &str) -> Value {
    if let Some(items) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return items.split(", ").map(yaml_value).collect();
    }
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

/// Replaces each Markdown link with its label, because the targets do not work in an editor.
pub(super) fn without_links(markdown: &str) -> String {
    let mut text = String::new();
    let mut rest = markdown;
    while let Some((before, after)) = rest.split_once("](") {
        let (label_before, label) = before.rsplit_once('[').unwrap_or((before, ""));
        text.push_str(label_before);
        text.push_str(label);
        rest = after.split_once(')').map_or("", |(_, rest)| rest);
    }
    text + rest
}
