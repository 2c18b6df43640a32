//! The set of all known objects, indexed by kind and name.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::DeserializeOwned;
use weir_config::Origin;

use super::kind::Kind;
use super::manifest::Manifest;

/// The namespace of an object, empty where it is in none, and its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// The namespace.
    pub namespace: String,
    /// The name in it.
    pub name: String,
}

impl Name {
    /// `name` in `namespace`.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.namespace.is_empty() {
            return f.write_str(&self.name);
        }
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// Which object of all.
pub(crate) type ObjectKey = (Kind, Name);

/// What errors in the configuration call an object.
pub(crate) fn origin(kind: Kind, name: &Name) -> Origin {
    Origin::Object(format!("{} {name}", kind.resource().kind).into())
}

/// The object that something came from.
pub(crate) fn origin_key(origin: &Origin) -> Option<ObjectKey> {
    let Origin::Object(text) = origin else { return None };
    let (kind_name, name) = text.split_once(' ')?;
    let kind = Kind::ALL.into_iter().find(|kind| kind.resource().kind == kind_name)?;
    let (namespace, name) = name.split_once('/').unwrap_or(("", name));
    Some((kind, Name::new(namespace, name)))
}

/// All objects that are known. A copy shares them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Objects {
    by_kind: BTreeMap<Kind, BTreeMap<Name, Manifest>>,
    /// They are the input of `weir check`, which may lack objects that the cluster has.
    is_partial: bool,
}

impl Objects {
    /// Puts an object in the place of the one of that name.
    pub fn insert(&mut self, kind: Kind, name: Name, object: Manifest) {
        self.by_kind.entry(kind).or_default().insert(name, object);
    }

    /// Takes an object out.
    pub fn remove(&mut self, kind: Kind, name: &Name) -> Option<Manifest> {
        self.by_kind.get_mut(&kind)?.remove(name)
    }

    /// All of a kind, sorted by name.
    pub fn iter(&self, kind: Kind) -> impl Iterator<Item = (&Name, &Manifest)> {
        self.by_kind.get(&kind).into_iter().flatten()
    }

    /// The one of that kind and name.
    #[must_use]
    pub fn get(&self, kind: Kind, name: &Name) -> Option<&Manifest> {
        self.by_kind.get(&kind)?.get(name)
    }

    pub(crate) fn mark_partial(&mut self) {
        self.is_partial = true;
    }

    pub(crate) fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Whether this object is only missing from the input of `weir check`, and counts as valid. Never true in a cluster.
    pub(crate) fn is_assumed(&self, kind: Kind, name: &Name) -> bool {
        self.is_partial && self.get(kind, name).is_none()
    }

    /// What `T` reads of the one of that kind and name; `None` also where it cannot.
    pub(crate) fn parse<T: DeserializeOwned>(&self, kind: Kind, name: &Name) -> Option<T> {
        self.get(kind, name)?.parse().ok()
    }
}
