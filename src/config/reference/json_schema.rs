//! The reference as JSON Schema (draft 2020-12).
//!
//! It accepts what the readers do, in the form that the documentation gives it, and leaves to them what concerns several
//! keys at once, and whether a duration is in its range.

use serde_json::{Map, Value, json};

use crate::schema::forms::{Form, Hides};
use crate::schema::setting::{Absent, Key, Settings};
use crate::schema::values::{Values, share};
use crate::sections::root::ROOT;

/// Numbers with units, as `humantime` reads them.
const DURATION: &str = "^([0-9]+ *(nsec|ns|usec|us|µs|msec|ms|seconds?|secs?|s|minutes?|mins?|m|hours?|hrs?|hr|h|days?|d|\
                        weeks?|wks?|wk|w|months?|M|years?|yrs?|yr|y) *)+$";

/// A number of bytes with an optional unit.
const SIZE: &str = r"^[0-9][0-9_]*(\.[0-9]+)? *([Bb]|[KkMmGgTt]([Bb]|[Ii][Bb]?))?$";

/// A value with a reference to a variable or a file.
const SECRET_REFERENCE: &str = r"\$\{[^}]+\}";

/// The JSON Schema of a configuration file, for editors and for checks before `weir check`.
#[must_use]
pub fn json_schema() -> Value {
    let mut definitions = Map::new();
    define(&ROOT, &mut definitions);
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Weir configuration",
        "$ref": reference(&ROOT),
        "$defs": definitions,
    })
}

fn reference(section: &Settings) -> String {
    format!("#/$defs/{}", section.name)
}

/// Adds `section` and all below it, each once: descriptors contain descriptors.
fn define(section: &'static Settings, definitions: &mut Map<String, Value>) {
    if definitions.contains_key(section.name) {
        return;
    }
    definitions.insert(section.name.to_owned(), Value::Null);
    let keys = || section.all_keys().filter(|key| key.in_file);
    let properties: Map<_, _> = keys().map(|key| (key.name.to_owned(), property(key))).collect();
    let required = keys().filter(|key| matches!(key.absent, Absent::Wrong));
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
    for (_, below) in keys().flat_map(|key| key.values.sections()) {
        define(below, definitions);
    }
}

fn property(key: &Key) -> Value {
    let mut schema = key.values.schema();
    let mut description = without_links(key.meaning);
    if let Values::Duration(..) | Values::Either(_) = key.values {
        description = format!("{description} Values: {}.", without_links(&key.values.in_words()));
    }
    match key.absent {
        Absent::Wrong | Absent::Means("none") => {}
        Absent::Is(value) => schema["default"] = json_of(value),
        Absent::Means(words) => description = format!("{description} Default: {}.", without_links(words)),
    }
    schema["description"] = description.into();
    schema
}

impl Values {
    fn schema(&self) -> Value {
        match self {
            Self::Text(form) => form.schema(),
            Self::Words(words) => {
                // YAML takes 1.2 for a number, unless it stands in quotes.
                let unquoted = words
                    .iter()
                    .map(|word| json_of(word))
                    .filter(|word| !word.is_string());
                // And YAML 1.1 takes on and off for booleans.
                let switches = [("on", true), ("off", false)].into_iter();
                let switches = switches.filter(|(word, _)| words.contains(word));
                let switches = switches.map(|(_, value)| Value::from(value));
                let words = words.iter().map(|word| Value::from(*word));
                json!({ "enum": words.chain(unquoted).chain(switches).collect::<Vec<_>>() })
            }
            Self::Boolean => json!({ "type": "boolean" }),
            // Of grouped digits, as in 1_000_000, YAML 1.2 makes a text.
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
                "pattern": SIZE,
            }),
            Self::Share(low, high) => {
                json!({ "type": "number", "minimum": share(*low), "maximum": share(*high) })
            }
            Self::Duration(..) => json!({ "type": "string", "pattern": DURATION }),
            Self::Either(_) => json!({ "anyOf": self.alternatives() }),
            Self::List(item) => {
                let mut alternatives = item.alternatives();
                alternatives.push(json!({ "type": ["array", "null"], "items": item.schema() }));
                json!({ "anyOf": alternatives })
            }
            Self::Keys(section) => json!({ "$ref": reference(section) }),
            Self::ListOfKeys(section) => {
                json!({ "type": ["array", "null"], "items": { "$ref": reference(section) } })
            }
            Self::ByName(item) => {
                json!({ "type": ["object", "null"], "additionalProperties": item.schema() })
            }
            Self::Anything => json!({}),
        }
    }

    fn alternatives(&self) -> Vec<Value> {
        match self {
            Self::Either(several) => several.iter().map(Self::schema).collect(),
            one => vec![one.schema()],
        }
    }
}

impl Form {
    fn schema(&self) -> Value {
        let is_number = |text: &&str| json_of(text).is_number();
        let mut schema = if self.fits.iter().any(is_number) {
            json!({ "type": ["string", "number", "boolean"] })
        } else {
            json!({ "type": "string" })
        };
        if !self.pattern.is_empty() {
            schema["pattern"] = match self.hides {
                Hides::Nothing => self.pattern.into(),
                Hides::All | Hides::Behind(_) => format!("{}|{SECRET_REFERENCE}", self.pattern).into(),
            };
        }
        schema
    }
}

/// A value as YAML reads it: a number, a boolean, a list of such, or a text.
pub(super) fn json_of(text: &str) -> Value {
    if let Some(items) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return items.split(", ").map(json_of).collect();
    }
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

/// Markdown without the targets of its links, which lead nowhere from an editor.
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
