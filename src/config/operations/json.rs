//! Serializes the active configuration as JSON in the format of the file, with secrets redacted.

use serde_json::Value;

use crate::Config;
use crate::schema::forms::REDACTED;
use crate::schema::setting::{IfAbsent, Key, Settings};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::text::format::without_nulls;

impl Config {
    /// Returns every setting that has a value, including defaults, in the format of the file and with secrets redacted. If
    /// there are no secrets, parsing the result gives the same configuration.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut json = self.to_unredacted_json();
        ROOT.redact(&mut json);
        json
    }

    /// Like [`Self::to_json`], but includes all secrets except credential hashes. The result is for parsing, and must never be
    /// displayed.
    #[doc(hidden)]
    pub fn to_unredacted_json(&self) -> Value {
        self.section_json(&ROOT)
    }

    fn section_json(&self, section: &Settings) -> Value {
        let value = |key: &Key| match (key.to_json, key.value_type) {
            (Some(value), _) => without_nulls(value(self)),
            (None, ValueType::Object(below)) => self.section_json(below),
            (None, _) => Value::Null,
        };
        let entries = section.all_keys().map(|key| (key.name.to_owned(), value(key)));
        let is_set = |value: &Value| !value.is_null() && value.as_object().is_none_or(|map| !map.is_empty());
        entries.filter(|(_, value)| is_set(value)).collect()
    }
}

impl Settings {
    /// Redacts the secrets in `json`, which is an instance of this section.
    pub(crate) fn redact(&self, json: &mut Value) {
        let entries = json.as_object_mut().into_iter().flatten();
        for (name, value) in entries {
            match self.all_keys().find(|key| key.name == name) {
                // A default value is documented, so it is not a secret.
                Some(key) if matches!(key.if_absent, IfAbsent::Default(default) if value == default) => {}
                Some(key) => key.value_type.redact(value),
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
