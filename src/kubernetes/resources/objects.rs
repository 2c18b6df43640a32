//! The set of all known objects, indexed by kind and name.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::DeserializeOwned;
use weir_config::Origin;

use super::kind::Kind;
use super::manifest::Manifest;

/// The namespace and name of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// The namespace; empty for a cluster-scoped object.
    pub namespace: String,
    /// The name within the namespace.
    pub name: String,
}

impl Name {
    /// Creates the name of the object `name` in `namespace`.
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

/// The kind and name that identify an object.
pub(crate) type ObjectKey = (Kind, Name);

/// Returns the origin that identifies an object in configuration errors.
pub(crate) fn origin(kind: Kind, name: &Name) -> Origin {
    Origin::Object(format!("{} {name}", kind.resource().kind).into())
}

/// Returns the key of the object that `origin` identifies, if there is one.
pub(crate) fn origin_key(origin: &Origin) -> Option<ObjectKey> {
    let Origin::Object(text) = origin else { return None };
    let (kind_name, name) = text.split_once(' ')?;
    let mut kinds = Kind::ALL.into_iter();
    let kind = kinds.find(|kind| kind.resource().kind == kind_name)?;
    let (namespace, name) = name.split_once('/').unwrap_or(("", name));
    Some((kind, Name::new(namespace, name)))
}

/// All known Kubernetes objects, by kind and name. Clones share the object data.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Objects {
    by_kind: BTreeMap<Kind, BTreeMap<Name, Manifest>>,
    /// The objects that were deleted or are too open, and keep their requests until earlier changes have applied.
    closed: BTreeSet<ObjectKey>,
    /// Whether the objects are the input of `weir check`, which may lack objects that the cluster has.
    is_partial: bool,
    /// Whether the node could not list the `RoutePolicy` objects, so that some may be missing.
    pub may_lack_route_policies: bool,
    /// The later changes that have applied ahead of those of a stalled namespace, by that namespace.
    pub overtaken: BTreeMap<String, Overtaken>,
}

/// What has changed elsewhere while earlier changes of a namespace wait. Its routes were not written for that state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Overtaken {
    /// The routes that may have lost the protection of a shared object.
    pub routes: BTreeSet<(Kind, Name)>,
    /// The changed Gateways and `ListenerSet`s, each with its previous version.
    pub parents: BTreeMap<(Kind, Name), Option<Manifest>>,
}

impl Overtaken {
    /// Adds what `later` has recorded.
    pub fn extend(&mut self, later: Self) {
        self.routes.extend(later.routes);
        for (key, previous) in later.parents {
            self.parents.entry(key).or_insert(previous);
        }
    }
}

impl Objects {
    /// Inserts an object, replacing any with the same kind and name.
    pub fn insert(&mut self, kind: Kind, name: Name, object: Manifest) {
        let key = (kind, name);
        self.closed.remove(&key);
        self.by_kind.entry(kind).or_default().insert(key.1, object);
    }

    /// Removes an object and returns it.
    pub fn remove(&mut self, kind: Kind, name: &Name) -> Option<Manifest> {
        self.closed.remove(&(kind, name.clone()));
        let of_kind = self.by_kind.get_mut(&kind)?;
        let object = of_kind.remove(name);
        // Equality must not depend on whether a kind has ever had objects.
        if of_kind.is_empty() {
            self.by_kind.remove(&kind);
        }
        object
    }

    /// Ends the access that an outdated object gives, without passing its requests to other routes. Returns whether anything changed.
    pub fn close(&mut self, kind: Kind, name: Name) -> bool {
        match kind {
            Kind::EndpointSlice | Kind::ReferenceGrant => self.remove(kind, &name).is_some(),
            _ => self.get(kind, &name).is_some() && self.closed.insert((kind, name)),
        }
    }

    /// Whether [`Self::close`] was called for the stored version of an object.
    #[must_use]
    pub fn is_closed(&self, kind: Kind, name: &Name) -> bool {
        !self.closed.is_empty() && self.closed.contains(&(kind, name.clone()))
    }

    /// Returns all objects of `kind`, sorted by name.
    pub fn iter(&self, kind: Kind) -> impl Iterator<Item = (&Name, &Manifest)> {
        self.by_kind.get(&kind).into_iter().flatten()
    }

    /// Returns the objects of `kind` in `namespace`, sorted by name.
    pub fn iter_in(&self, kind: Kind, namespace: &str) -> impl Iterator<Item = (&Name, &Manifest)> {
        let later = self
            .by_kind
            .get(&kind)
            .map(|all| all.range(Name::new(namespace, "")..));
        later
            .into_iter()
            .flatten()
            .take_while(move |(name, _)| name.namespace == namespace)
    }

    /// Returns the object with this kind and name.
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

    /// Whether the object is missing from the input of `weir check`, and so is assumed to be valid. Never true in a cluster.
    pub(crate) fn is_assumed_valid(&self, kind: Kind, name: &Name) -> bool {
        self.is_partial && self.get(kind, name).is_none()
    }

    /// Deserializes the object with this kind and name as `T`. Returns `None` if it is missing or invalid.
    pub(crate) fn parse<T: DeserializeOwned>(&self, kind: Kind, name: &Name) -> Option<T> {
        self.get(kind, name)?.parse().ok()
    }
}
