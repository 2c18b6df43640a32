//! The in-memory store of all objects, which applies the events of each source. It does no I/O.
//!
//! A lost watch never removes anything. An object is removed only if the API server says that it is gone: by an event, by a
//! complete list without it, or because the resource type no longer exists.

use std::collections::{BTreeMap, BTreeSet};

use weir_kubernetes::{Kind, Manifest, Name, Objects};

use super::reference_tracker::{Key, Referenced};
use super::source::{Change, Fetch, Source};

/// Returns the Secrets and `ConfigMap`s that the objects refer to.
pub(crate) type References<'r> = &'r dyn Fn(&Objects) -> BTreeSet<Key>;

/// How well a source is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Grasp {
    /// It has told nothing.
    Unheard,
    /// It has told nothing, since this node has no right to it.
    Forbidden,
    /// It is known as it was some time ago.
    Lost,
    /// It is known as it is.
    Followed,
}

impl Grasp {
    /// Whether the source has been listed at least once.
    fn is_listed(self) -> bool {
        matches!(self, Self::Lost | Self::Followed)
    }
}

/// What the objects that are in use rest on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    /// None are in use: the API server has not told of all of them.
    #[default]
    Waiting,
    /// The copy on disk, in whole or in part.
    Copy,
    /// What the API server told.
    Synced,
}

/// All objects at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Known {
    pub(crate) objects: Objects,
    pub(crate) footing: Footing,
}

/// Which objects these are, and how well they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Footing {
    /// Another one for other objects.
    pub(crate) edition: u64,
    pub(crate) standing: Standing,
    /// Whether what Gateways and Ingresses there are, and what Services, is known as it is: then what is missing is gone.
    pub(crate) is_current: bool,
}

/// Puts the objects together.
#[derive(Debug, Default)]
pub(crate) struct Mirror {
    objects: Objects,
    edition: u64,
    /// Another one where more than a status has changed.
    said: u64,
    sources: BTreeMap<Source, Grasp>,
    /// A first list was waited for long enough.
    is_settled: bool,
    has_copy: bool,
    /// Required sources whose last request was denied.
    forbidden: BTreeSet<Source>,
    referenced: Referenced,
    references_are_stale: bool,
    /// Once true, a new reference no longer affects the standing.
    was_synced: bool,
}

impl Mirror {
    pub(crate) fn new(sources: BTreeSet<Source>) -> Self {
        Self {
            sources: sources.into_iter().map(|one| (one, Grasp::Unheard)).collect(),
            references_are_stale: true,
            ..Self::default()
        }
    }

    /// Takes in what `source` tells.
    pub(crate) fn take(&mut self, source: &Source, change: Change) {
        let Some(&grasp) = self.sources.get(source) else {
            return;
        };

        match change {
            Change::Forbidden if source.is_required() => drop(self.forbidden.insert(source.clone())),
            Change::Listed(_) | Change::Unknown | Change::Followed => drop(self.forbidden.remove(source)),
            _ => {}
        }
        let grasp = match change {
            Change::Listed(_) if source.kind.is_loaded_by_reference() => {
                self.referenced
                    .invalidate_all(|(kind, name)| *kind == source.kind && source.tells_of(name));
                Grasp::Followed
            }
            Change::Modified(name) => {
                self.referenced.invalidate(&(source.kind, name));
                grasp
            }
            Change::Fetched(name, object) => {
                let is_referenced = self.referenced.fetched(&(source.kind, name.clone()));
                match object.filter(|_| is_referenced) {
                    Some(object) => self.put(source.kind, name, object),
                    None => self.drop(source.kind, &name),
                }
                grasp
            }
            Change::FetchFailed(name) => {
                self.referenced.failed(&(source.kind, name));
                grasp
            }
            Change::Listed(objects) => {
                self.replace(source, objects);
                Grasp::Followed
            }
            Change::Unknown => {
                self.replace(source, Vec::new());
                Grasp::Followed
            }
            Change::Applied(name, object) => {
                self.put(source.kind, name, object);
                grasp
            }
            Change::Deleted(name) => {
                self.drop(source.kind, &name);
                // A fetch in flight may still return it.
                self.referenced.invalidate(&(source.kind, name));
                grasp
            }
            Change::Followed => Grasp::Followed,
            Change::Lost(_) | Change::Forbidden if grasp.is_listed() => Grasp::Lost,
            Change::Lost(_) => Grasp::Unheard,

            Change::Forbidden => Grasp::Forbidden,
        };
        self.sources.insert(source.clone(), grasp);
    }

    /// A first list was waited for long enough: `copy` stands in for what was not heard, and forbidden kinds
    /// that are not required are done without.
    pub(crate) fn settle(&mut self, copy: Option<&Objects>, references: References<'_>) {
        self.is_settled = true;
        let Some(copy) = copy else { return };
        self.has_copy = true;
        for source in self.missing().cloned().collect::<Vec<_>>() {
            if !source.kind.is_loaded_by_reference() {
                for (name, object) in copy.of(source.kind).filter(|(name, _)| source.tells_of(name)) {
                    self.put(source.kind, name.clone(), object.clone());
                }
            }
        }
        // A cache that an earlier version wrote has unreferenced objects too.
        self.update_references(references);
        for (kind, name) in self.referenced.unknown().cloned().collect::<Vec<_>>() {
            if let Some(object) = copy.get(kind, &name) {
                self.put(kind, name, object.clone());
            }
        }
    }

    /// Returns the referenced objects that must be fetched now. Call it after each batch of changes, before [`Self::footing`].
    pub(crate) fn start_fetches(&mut self, references: References<'_>) -> Vec<Fetch> {
        self.update_references(references);
        self.was_synced |= self.standing() == Standing::Synced;
        let sources = &self.sources;
        let due = self
            .referenced
            .start_fetches(|key| matches!(source_of(sources, key), Some((_, Grasp::Followed))));
        let fetch = |(key, failures): (Key, u32)| {
            let source = source_of(sources, &key)?.0.clone();
            Some(Fetch {
                source,
                name: key.1,
                failures,
            })
        };
        due.into_iter().filter_map(fetch).collect()
    }

    fn update_references(&mut self, references: References<'_>) {
        if std::mem::take(&mut self.references_are_stale) {
            let mut keys = references(&self.objects);
            keys.retain(|key| source_of(&self.sources, key).is_some());
            for (kind, name) in self.referenced.replace(keys) {
                self.drop(kind, &name);
            }
        }
    }

    /// Whether the objects refer to one that is about to be loaded.
    pub(crate) fn is_loading(&self) -> bool {
        self.referenced.is_loading()
    }

    /// Whether nothing is waited for any more.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled || self.standing() == Standing::Synced
    }

    /// Another number for objects that ask for something else than before.
    pub(crate) fn said(&self) -> u64 {
        self.said
    }

    /// What was not heard yet.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &Source> {
        let missing = self.sources.iter().filter(|(_, grasp)| !grasp.is_listed());
        missing.map(|(source, _)| source)
    }

    /// The required kinds that this node may not list or watch.
    pub(crate) fn forbidden(&self) -> BTreeSet<Kind> {
        self.forbidden.iter().map(|source| source.kind).collect()
    }

    /// Whether changes of all that was heard are heard.
    pub(crate) fn is_followed(&self) -> bool {
        !self.sources.values().any(|grasp| *grasp == Grasp::Lost)
    }

    fn standing(&self) -> Standing {
        let heard = |grasp: &Grasp| grasp.is_listed();
        let passes = |grasp: &Grasp| heard(grasp) || (self.is_settled && *grasp == Grasp::Forbidden);
        let has_references = || {
            let is_unavailable = |key| matches!(source_of(&self.sources, key), Some((_, Grasp::Forbidden)));
            self.was_synced || self.referenced.awaited().all(is_unavailable)
        };
        if self.missing().any(|source| self.forbidden.contains(source)) {
            Standing::Waiting
        } else if self.sources.values().all(passes) && self.sources.values().any(heard) && has_references() {
            Standing::Synced
        } else if self.has_copy {
            Standing::Copy
        } else {
            Standing::Waiting
        }
    }

    /// All objects as they are known now.
    pub(crate) fn known(&self) -> Known {
        Known {
            objects: self.objects.clone(),
            footing: self.footing(),
        }
    }

    pub(crate) fn footing(&self) -> Footing {
        let is_known = |(source, grasp): (&Source, &Grasp)| match source.kind {
            Kind::GatewayClass | Kind::Gateway | Kind::Service => *grasp == Grasp::Followed,
            // A node without a right to them serves Gateways alone.
            Kind::IngressClass | Kind::Ingress => matches!(grasp, Grasp::Followed | Grasp::Forbidden),
            _ => true,
        };
        let standing = self.standing();
        Footing {
            edition: self.edition,
            standing,
            is_current: standing == Standing::Synced && self.sources.iter().all(is_known),
        }
    }

    fn replace(&mut self, source: &Source, objects: Vec<(Name, Manifest)>) {
        let listed: BTreeSet<&Name> = objects.iter().map(|(name, _)| name).collect();
        let known = self.objects.of(source.kind).map(|(name, _)| name);
        let gone = known.filter(|name| source.tells_of(name) && !listed.contains(name));
        for name in gone.cloned().collect::<Vec<_>>() {
            self.drop(source.kind, &name);
        }
        for (name, object) in objects {
            self.put(source.kind, name, object);
        }
    }

    /// What is told again changes nothing.
    fn put(&mut self, kind: Kind, name: Name, object: Manifest) {
        let known = self.objects.get(kind, &name);
        let known_version = known.and_then(Manifest::version);
        if known_version.is_none() || known_version != object.version() {
            // Addresses of Services are news, too.
            let is_news = kind == Kind::Service || known.is_none_or(|known| !known.says_the_same(&object));
            self.said += u64::from(is_news);
            self.references_are_stale |= is_news && kind.affects_references();
            self.objects.insert(kind, name, object);
            self.edition += 1;
        }
    }

    fn drop(&mut self, kind: Kind, name: &Name) {
        if self.objects.remove(kind, name).is_some() {
            self.references_are_stale |= kind.affects_references();
            self.said += 1;
            self.edition += 1;
        }
    }
}

/// The source that watches the object at `key`, if any does.
fn source_of<'s>(
    sources: &'s BTreeMap<Source, Grasp>,
    (kind, name): &Key,
) -> Option<(&'s Source, &'s Grasp)> {
    let kind = *kind;
    let get = |namespace| sources.get_key_value(&Source { kind, namespace });
    get(None).or_else(|| get(Some(name.namespace.clone())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::reflector::source::kept;

    fn object(name: &str, version: u32) -> (Name, Manifest) {
        let object =
            json!({"metadata": {"namespace": "shop", "name": name, "resourceVersion": version.to_string()}});
        kept(Kind::HttpRoute, object).unwrap()
    }

    fn source(kind: Kind) -> Source {
        Source {
            kind,
            namespace: None,
        }
    }

    fn mirror(kinds: &[Kind]) -> Mirror {
        Mirror::new(kinds.iter().map(|kind| source(*kind)).collect())
    }

    fn names(mirror: &Mirror) -> Vec<String> {
        let known = mirror.known();
        known
            .objects
            .of(Kind::HttpRoute)
            .map(|(name, _)| name.name.clone())
            .collect()
    }

    #[test]
    fn what_is_kept_of_an_object_says_its_kind_and_not_who_wrote_it() {
        let (name, object) = kept(
            Kind::HttpRoute,
            json!({"metadata": {"name": "a", "managedFields": [{}], "annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": "{}", "b": "c"}}}),
        )
        .unwrap();
        assert_eq!(name, Name::new("", "a"));
        let expected = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": {"name": "a", "annotations": {"b": "c"}}});
        assert_eq!(object.to_value(), expected);
        assert_eq!(kept(Kind::Secret, json!({"metadata": {}})), None);
    }

    #[test]
    fn a_list_takes_the_place_of_all_that_its_source_told_and_of_nothing_else() {
        let within = |namespace: &str| Source {
            kind: Kind::HttpRoute,
            namespace: Some(namespace.to_owned()),
        };
        let (shop, other) = (within("shop"), within("other"));
        let mut mirror = Mirror::new([shop.clone(), other.clone()].into());
        mirror.take(&shop, Change::Listed(vec![object("a", 1), object("b", 1)]));
        let (_, c) = object("c", 1);
        mirror.take(&other, Change::Listed(vec![(Name::new("other", "c"), c)]));
        assert_eq!(names(&mirror), ["c", "a", "b"]);
        let edition = mirror.footing().edition;
        mirror.take(&shop, Change::Listed(vec![object("a", 1), object("b", 1)]));
        assert_eq!(mirror.footing().edition, edition, "nothing new was told");
        mirror.take(&shop, Change::Listed(vec![object("b", 2)]));
        assert_eq!(names(&mirror), ["c", "b"]);
        assert!(mirror.footing().edition > edition);
    }

    #[test]
    fn objects_are_used_once_all_were_heard_of() {
        let mut mirror = mirror(&[Kind::HttpRoute, Kind::Ingress]);
        mirror.take(&source(Kind::HttpRoute), Change::Listed(vec![object("a", 1)]));
        assert_eq!(mirror.footing().standing, Standing::Waiting);
        // Right after its start, an API server has no rights to grant to anybody.
        mirror.take(&source(Kind::Ingress), Change::Forbidden);
        assert_eq!(mirror.footing().standing, Standing::Waiting);
        mirror.settle(None, &|_| BTreeSet::new());
        assert_eq!(mirror.footing().standing, Standing::Synced);
    }

    #[test]
    fn a_forbidden_security_kind_keeps_a_node_waiting_even_with_a_cache() {
        for kind in [
            Kind::LimitPolicy,
            Kind::KongPlugin,
            Kind::KongClusterPlugin,
            Kind::BackendTlsPolicy,
            Kind::ConfigMap,
            Kind::Secret,
        ] {
            let mut mirror = mirror(&[Kind::HttpRoute, kind]);
            mirror.take(&source(Kind::HttpRoute), Change::Listed(vec![object("a", 1)]));
            mirror.take(&source(kind), Change::Forbidden);
            mirror.settle(Some(&Objects::default()), &|_| BTreeSet::new());
            assert_eq!(
                (mirror.footing().standing, mirror.forbidden()),
                (Standing::Waiting, [kind].into())
            );
            mirror.take(&source(kind), Change::Listed(Vec::new()));
            assert_eq!(
                (mirror.footing().standing, mirror.forbidden()),
                (Standing::Synced, [].into())
            );
        }
    }

    #[test]
    fn who_may_hear_of_nothing_waits() {
        let mut mirror = mirror(&[Kind::HttpRoute, Kind::Secret]);
        for kind in [Kind::HttpRoute, Kind::Secret] {
            mirror.take(&source(kind), Change::Forbidden);
        }
        mirror.settle(None, &|_| BTreeSet::new());
        assert_eq!(mirror.footing().standing, Standing::Waiting);
    }

    #[test]
    fn a_copy_stands_in_for_what_was_not_heard_until_it_is() {
        let mut copy = Objects::default();
        let (name, old) = object("old", 1);
        copy.insert(Kind::HttpRoute, name, old);
        let mut mirror = mirror(&[Kind::HttpRoute, Kind::Gateway]);
        mirror.take(&source(Kind::Gateway), Change::Listed(Vec::new()));
        mirror.settle(Some(&copy), &|_| BTreeSet::new());
        assert_eq!(
            (names(&mirror), mirror.footing().standing),
            (vec!["old".to_owned()], Standing::Copy)
        );
        assert!(!mirror.footing().is_current);
        mirror.take(&source(Kind::HttpRoute), Change::Listed(vec![object("new", 2)]));
        assert_eq!(
            (names(&mirror), mirror.footing().standing),
            (vec!["new".to_owned()], Standing::Synced)
        );
        assert!(mirror.footing().is_current);
    }

    #[test]
    fn only_referenced_secrets_are_taken_from_a_cache() {
        let (used, secret) = object("used", 1);
        let mut copy = Objects::default();
        copy.insert(Kind::Secret, used.clone(), secret.clone());
        copy.insert(Kind::Secret, Name::new("shop", "unused"), secret);
        let mut mirror = mirror(&[Kind::Secret]);
        mirror.settle(Some(&copy), &|_| [(Kind::Secret, used.clone())].into());
        let known = mirror.known();
        assert_eq!(
            known
                .objects
                .of(Kind::Secret)
                .map(|(name, _)| name)
                .collect::<Vec<_>>(),
            [&used]
        );
    }

    #[test]
    fn nothing_goes_by_silence_or_a_lost_right() {
        let mut mirror = mirror(&[Kind::HttpRoute, Kind::Gateway]);
        mirror.take(&source(Kind::Gateway), Change::Listed(Vec::new()));
        mirror.take(&source(Kind::HttpRoute), Change::Listed(vec![object("a", 1)]));
        for kind in [Kind::HttpRoute, Kind::Gateway] {
            for change in [Change::Lost(String::new()), Change::Forbidden] {
                mirror.take(&source(kind), change);
                assert_eq!(
                    (names(&mirror), mirror.footing().standing),
                    (vec!["a".to_owned()], Standing::Synced)
                );
            }
        }
        assert!(!mirror.footing().is_current);
        mirror.take(&source(Kind::Gateway), Change::Followed);
        assert!(mirror.footing().is_current);
        mirror.take(&source(Kind::HttpRoute), Change::Unknown);
        assert!(names(&mirror).is_empty());
    }

    #[test]
    fn with_namespaces_the_services_of_weir_are_heard_of_too() {
        let heard = |namespaces: &[&str], kind| {
            let namespaces: Vec<_> = namespaces.iter().map(|name| (*name).to_owned()).collect();
            let sources = Source::all(&namespaces, "weir").into_iter();
            let sources = sources.filter(|source| source.kind == kind);
            let namespaces = sources.map(|source| source.namespace.unwrap_or("all".to_owned()));
            namespaces.collect::<Vec<_>>()
        };
        for namespaces in [&["shop"][..], &["shop", "weir", "shop"]] {
            assert_eq!(heard(namespaces, Kind::Service), ["shop", "weir"]);
            assert_eq!(heard(namespaces, Kind::Namespace), ["all"]);
        }
        assert_eq!(heard(&["shop"], Kind::Secret), ["shop"]);
        assert_eq!(heard(&[], Kind::Service), ["all"]);
    }
}
