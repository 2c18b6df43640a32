//! Stores a Kubernetes object as JSON text. A parsed JSON tree would take ten times the memory, because each of its maps
//! allocates room for eleven keys.

use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// A JSON value stored as text with sorted keys, so that equal values have equal text. Clones share the text.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct CanonicalJson(Option<Arc<str>>);

impl CanonicalJson {
    /// The JSON value `null`.
    pub(crate) const NULL: Self = Self(None);

    /// Parses the text into a [`Value`].
    #[must_use]
    pub fn to_value(&self) -> Value {
        self.parse().unwrap_or_default()
    }

    fn parse<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        serde_json::from_str(self.text())
    }

    fn text(&self) -> &str {
        self.0.as_deref().unwrap_or("null")
    }
}

impl From<Value> for CanonicalJson {
    fn from(mut value: Value) -> Self {
        value.sort_all_objects();
        let text = || serde_json::to_string(&value).expect("the keys of a JSON value are texts");
        Self((!value.is_null()).then(|| text().into()))
    }
}

impl fmt::Debug for CanonicalJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// One version of a Kubernetes object. Clones share the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The object without its `resourceVersion` and `status`.
    content: CanonicalJson,
    version: Option<Arc<str>>,
    status: CanonicalJson,
}

impl Manifest {
    /// Returns `metadata.resourceVersion`.
    #[must_use]
    pub fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// Returns the object's `status`.
    #[must_use]
    pub fn status(&self) -> &CanonicalJson {
        &self.status
    }

    /// Whether `other` is equal apart from its `resourceVersion` and `status`.
    #[must_use]
    pub fn has_same_content(&self, other: &Self) -> bool {
        self.content == other.content
    }

    /// Returns the complete object as a [`Value`].
    #[must_use]
    pub fn to_value(&self) -> Value {
        let mut object = self.content.to_value();
        if let Some(version) = self.version() {
            object["metadata"]["resourceVersion"] = version.into();
        }
        if self.status != CanonicalJson::NULL {
            object["status"] = self.status.to_value();
        }
        object
    }

    /// Deserializes the object, without its `resourceVersion` and `status`, as `T`.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, String> {
        self.content.parse().map_err(|error| {
            // The position refers to the stored text, which the user never sees.
            let position = format!(" at line {} column {}", error.line(), error.column());
            error.to_string().trim_end_matches(&position).to_owned()
        })
    }
}

impl From<Value> for Manifest {
    fn from(mut object: Value) -> Self {
        let status = object.as_object_mut().and_then(|parts| parts.remove("status"));
        let metadata = object.get_mut("metadata").and_then(Value::as_object_mut);
        let version = metadata.and_then(|parts| parts.remove("resourceVersion"));
        Self {
            version: version.as_ref().and_then(Value::as_str).map(Arc::from),
            status: status.unwrap_or_default().into(),
            content: object.into(),
        }
    }
}

impl<'de> Deserialize<'de> for Manifest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Value::deserialize(deserializer).map(Self::from)
    }
}

impl Serialize for Manifest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_value().serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;

    fn route_manifest(version: &str, host: &str, status: &str) -> Value {
        json!({"metadata": {"name": "a", "resourceVersion": version}, "spec": {"host": host}, "status": {"is": status}})
    }

    #[test]
    fn nothing_of_an_object_is_lost() {
        for object in [
            route_manifest("7", "ü\"\n", "fine"),
            json!({"spec": [1, -2, 0.5, null]}),
            json!(3),
        ] {
            assert_eq!(Manifest::from(object.clone()).to_value(), object);
        }
    }

    #[test]
    fn only_version_and_status_say_nothing_new() {
        let first = Manifest::from(route_manifest("1", "a", "new"));
        assert!(first.has_same_content(&route_manifest("2", "a", "fine").into()));
        assert!(!first.has_same_content(&route_manifest("2", "b", "new").into()));
    }

    #[test]
    fn an_error_names_no_place_in_the_kept_text() {
        let read = Manifest::from(json!({"port": "x"})).parse::<BTreeMap<String, u16>>();
        assert_eq!(read.unwrap_err(), "invalid type: string \"x\", expected u16");
    }
}
