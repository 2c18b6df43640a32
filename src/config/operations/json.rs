//! The configuration in force as JSON, in the shape of the file, without its secrets.

use serde_json::Value;

use crate::Config;
use crate::schema::forms::REDACTED;
use crate::schema::setting::{IfAbsent, Key, Settings};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::text::format::without_nulls;

impl Config {
    /// Every setting that has a value, defaults included, as a file would say it; secrets are replaced
    /// by a mark. Without secrets, reading it back gives the same configuration.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut json = self.to_unredacted_json();
        ROOT.redact(&mut json);
        json
    }

    /// The same with its secrets, but for the hashes of credentials: for who reads it back, and for nobody's eyes.
    #[doc(hidden)]
    pub fn to_unredacted_json(&self) -> Value {
        self.section_json(&ROOT)
    }

    fn section_json(&self, section: &Settings) -> Value {
        let value = |key: &Key| match (key.value, key.values) {
            (Some(value), _) => without_nulls(value(self)),
            (None, ValueType::Object(below)) => self.section_json(below),
            (None, _) => Value::Null,
        };
        let entries = section.all_keys().map(|key| (key.name.to_owned(), value(key)));
        let is_set =
            |value: &Value| !value.is_null() && value.as_object().is_none_or(|map| !map.is_empty());
        entries.filter(|(_, value)| is_set(value)).collect()
    }
}

impl Settings {
    /// Takes from `json`, which is such a section, what its settings hide.
    pub(crate) fn redact(&self, json: &mut Value) {
        let entries = json.as_object_mut().into_iter().flatten();
        for (name, value) in entries {
            match self.all_keys().find(|key| key.name == name) {
                // What everybody can read in the manual is no secret.
                Some(key) if matches!(key.absent, IfAbsent::Default(default) if value == default) => {}
                Some(key) => key.values.redact(value),
                None => *value = REDACTED.into(),
            }
        }
    }
}

impl ValueType {
    fn redact(&self, json: &mut Value) {
        match (self, json) {
            (Self::Text(form), Value::String(text)) => *text = form.redact(text),
            (Self::AnyOf(several), json) => {
                let is_word =
                    |one: &Self| matches!(one, Self::Enum(words) if words.iter().any(|word| json == word));
                if !several.iter().any(is_word) {
                    several.iter().for_each(|one| one.redact(json));
                }
            }
            (Self::List(item), Value::Array(items)) => items.iter_mut().for_each(|one| item.redact(one)),
            (Self::List(item), alone) => item.redact(alone),
            (Self::MapOf(item), Value::Object(entries)) => {
                entries.values_mut().for_each(|one| item.redact(one));
            }
            (Self::Object(section), section_json) => section.redact(section_json),
            (Self::ObjectList(section), Value::Array(sections)) => {
                sections.iter_mut().for_each(|one| section.redact(one));
            }
            _ => {}
        }
    }
}
