//! The configuration in force as JSON, in the shape of the file, without its secrets.

use serde_json::Value;

use crate::Config;
use crate::schema::forms::REDACTED;
use crate::schema::setting::{Absent, Key, Settings};
use crate::schema::values::Values;
use crate::sections::root::ROOT;
use crate::text::format::without_nulls;

impl Config {
    /// Every setting that has a value, defaults included, as a file would say it; secrets are replaced
    /// by a mark. Without secrets, reading it back gives the same configuration.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut json = self.written();
        ROOT.hide(&mut json);
        json
    }

    /// The same with its secrets, but for the hashes of credentials: for who reads it back, and for nobody's eyes.
    #[doc(hidden)]
    pub fn written(&self) -> Value {
        self.section_json(&ROOT)
    }

    fn section_json(&self, section: &Settings) -> Value {
        let value = |key: &Key| match (key.value, key.values) {
            (Some(value), _) => without_nulls(value(self)),
            (None, Values::Keys(below)) => self.section_json(below),
            (None, _) => Value::Null,
        };
        let entries = section.all_keys().map(|key| (key.name.to_owned(), value(key)));
        let says_something =
            |value: &Value| !value.is_null() && value.as_object().is_none_or(|map| !map.is_empty());
        entries.filter(|(_, value)| says_something(value)).collect()
    }
}

impl Settings {
    /// Takes from `json`, which is such a section, what its settings hide.
    pub(crate) fn hide(&self, json: &mut Value) {
        let entries = json.as_object_mut().into_iter().flatten();
        for (name, value) in entries {
            match self.all_keys().find(|key| key.name == name) {
                // What everybody can read in the manual is no secret.
                Some(key) if matches!(key.absent, Absent::Is(default) if value == default) => {}
                Some(key) => key.values.hide(value),
                None => *value = REDACTED.into(),
            }
        }
    }
}

impl Values {
    fn hide(&self, json: &mut Value) {
        match (self, json) {
            (Self::Text(form), Value::String(text)) => *text = form.shown(text),
            (Self::Either(several), json) => {
                let is_word =
                    |one: &Self| matches!(one, Self::Words(words) if words.iter().any(|word| json == word));
                if !several.iter().any(is_word) {
                    several.iter().for_each(|one| one.hide(json));
                }
            }
            (Self::List(item), Value::Array(items)) => items.iter_mut().for_each(|one| item.hide(one)),
            (Self::List(item), alone) => item.hide(alone),
            (Self::ByName(item), Value::Object(entries)) => {
                entries.values_mut().for_each(|one| item.hide(one));
            }
            (Self::Keys(section), section_json) => section.hide(section_json),
            (Self::ListOfKeys(section), Value::Array(sections)) => {
                sections.iter_mut().for_each(|one| section.hide(one));
            }
            _ => {}
        }
    }
}
