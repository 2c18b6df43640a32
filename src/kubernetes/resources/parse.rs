//! Parses stored objects into typed specs. Unknown fields are ignored, and an invalid listener or rule affects only itself.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::kind::Kind;
use super::manifest::{CanonicalJson, Manifest};
use super::objects::{Name, Objects};

/// A parsed Kubernetes object with a spec of type `S`.
#[derive(Clone, Debug)]
pub(crate) struct ParsedObject<'o, S> {
    pub(crate) name: &'o Name,
    pub(crate) metadata: Metadata,
    pub(crate) spec: S,
    /// The current `status`.
    pub(crate) status: &'o CanonicalJson,
}

impl<'o, S> ParsedObject<'o, S> {
    /// Creates a synthetic object, which does not exist in the API server.
    pub(crate) fn new(name: &'o Name, spec: S) -> Self {
        Self {
            name,
            metadata: Metadata::default(),
            spec,
            status: &NO_STATUS,
        }
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Metadata {
    pub(crate) generation: i64,
    pub(crate) resource_version: String,
    /// The creation time in RFC 3339, in whole seconds of UTC, so that it sorts as text.
    pub(crate) creation_timestamp: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
    pub(crate) uid: String,
}

static NO_STATUS: CanonicalJson = CanonicalJson::NULL;

/// The `metadata` and `spec` of an object.
#[derive(Deserialize)]
struct MetadataAndSpec<S> {
    metadata: Metadata,
    spec: S,
}

impl Manifest {
    /// Returns the object's metadata, if it can be parsed.
    pub(crate) fn metadata(&self) -> Option<Metadata> {
        Some(parse_metadata_and_spec::<Option<IgnoredAny>>(self).ok()?.metadata)
    }
}

impl Objects {
    /// Returns the metadata of one object, if it exists and can be parsed.
    pub(crate) fn metadata(&self, kind: Kind, name: &Name) -> Option<Metadata> {
        self.get(kind, name)?.metadata()
    }

    /// Parses the objects of `kind` one by one. Invalid ones are skipped, and reported in `notes`.
    pub(crate) fn parse_each<S: DeserializeOwned>(
        &self,
        kind: Kind,
        notes: &mut Vec<String>,
    ) -> impl Iterator<Item = ParsedObject<'_, S>> {
        parse_objects(self, kind, notes, parse_metadata_and_spec)
    }

    /// Parses all objects of `kind`. Invalid ones are skipped, and reported in `notes`.
    pub(crate) fn parse_all<S: DeserializeOwned>(
        &self,
        kind: Kind,
        notes: &mut Vec<String>,
    ) -> Vec<ParsedObject<'_, S>> {
        self.parse_each(kind, notes).collect()
    }

    /// Like [`Self::parse_all`], for a kind whose fields are at the top level instead of in `spec`.
    pub(crate) fn parse_all_top_level<S: DeserializeOwned>(
        &self,
        kind: Kind,
        notes: &mut Vec<String>,
    ) -> Vec<ParsedObject<'_, S>> {
        let flat = |object: &Manifest| {
            Ok(MetadataAndSpec {
                metadata: parse_metadata_and_spec::<Option<IgnoredAny>>(object)?.metadata,
                spec: object.parse()?,
            })
        };
        parse_objects(self, kind, notes, flat).collect()
    }
}

/// Returns the elements of a JSON array, or nothing for any other value.
pub(crate) fn array_items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn parse_metadata_and_spec<S: DeserializeOwned>(object: &Manifest) -> Result<MetadataAndSpec<S>, String> {
    let mut parts: MetadataAndSpec<S> = object.parse()?;
    parts.metadata.resource_version = object.version().unwrap_or_default().to_owned();
    Ok(parts)
}

/// Returns the non-empty `annotations` whose keys start with `prefix`, with the prefix removed and the values trimmed.
pub(crate) fn prefixed_annotations<'a>(
    annotations: &'a BTreeMap<String, String>,
    prefix: &str,
) -> BTreeMap<&'a str, &'a str> {
    let entry = |(key, value): (&'a String, &'a String)| Some((key.strip_prefix(prefix)?, value.trim()));
    let entries = annotations.iter().filter_map(entry);
    entries.filter(|(_, value)| !value.is_empty()).collect()
}

/// Splits a comma-separated annotation value into its trimmed, non-empty items.
pub(crate) fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}

fn parse_objects<'o, S>(
    objects: &'o Objects,
    kind: Kind,
    notes: &mut Vec<String>,
    parts: impl Fn(&Manifest) -> Result<MetadataAndSpec<S>, String>,
) -> impl Iterator<Item = ParsedObject<'o, S>> {
    objects.iter(kind).filter_map(move |(name, object)| {
        let note = |error| notes.push(format!("{}{error}", parse_error_prefix(kind, name)));
        let MetadataAndSpec { metadata, spec } = parts(object).map_err(note).ok()?;
        Some(ParsedObject {
            name,
            metadata,
            spec,
            status: object.status(),
        })
    })
}

/// Returns the prefix of the message about an object that cannot be parsed.
pub(crate) fn parse_error_prefix(kind: Kind, name: &Name) -> String {
    format!("ignoring invalid {} {name}: ", kind.resource().kind)
}

/// A part of an object, such as a listener or rule, that may fail to parse without invalidating the whole object.
#[derive(Clone, Debug)]
pub(crate) enum Lenient<T> {
    Valid(T),
    /// The part could not be parsed; holds the error message.
    Invalid(String),
}

impl<T> Lenient<T> {
    pub(crate) fn valid(&self) -> Option<&T> {
        match self {
            Self::Valid(part) => Some(part),
            Self::Invalid(_) => None,
        }
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        Ok(T::deserialize(value).map_or_else(|error| Self::Invalid(error.to_string()), Self::Valid))
    }
}

/// A reference to another object, such as a certificate Secret, a CA `ConfigMap` or a backend Service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ObjectReference {
    #[serde(default)]
    pub(crate) group: String,
    pub(crate) kind: Option<String>,
    pub(crate) namespace: Option<String>,
    pub(crate) name: String,
}

impl ObjectReference {
    /// Refers to the object `name` of the default kind, in the referrer's namespace.
    pub(crate) fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the name of the referenced object, for a referrer in `namespace`.
    pub(crate) fn target_name(&self, namespace: &str) -> Name {
        Name::new(self.namespace.as_deref().unwrap_or(namespace), &*self.name)
    }
}
