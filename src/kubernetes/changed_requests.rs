//! Describes the requests that waiting changes of routes affect, to tell whether another namespace may overtake them (ADR 95).
//!
//! Every description errs on the side of more requests: it ignores methods, headers, letter case and the end of an expression.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};

use serde_json::Value;
use weir_config::literal_prefix;

use crate::dependencies::{referenced_name, route_annotations};
use crate::resources::{Hostname, Kind, Manifest, ObjectKey, array_items};

/// The number of matches above which those that were added and removed again are forgotten, so that a stall needs bounded memory.
const TRANSIENT_MATCHES_MAX: usize = 4096;

/// How long a change must wait for an earlier one of another namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    /// Their order does not matter.
    #[default]
    Never,
    /// Requests would fail in the other order, so the change waits unless the other namespace has stalled.
    UntilStall,
    /// Requests could bypass a policy in the other order.
    Always,
}

/// Tells which changes of other namespaces are earlier than a batch.
#[derive(Clone, Copy, Debug)]
pub struct Cutoff {
    /// The number of the batch's last change.
    pub ticket: u64,
    /// The number of the last change that had arrived when the batch first had its lists. Up to it, the changes of objects other
    /// than routes count as earlier too, because their watches can lag.
    pub listed_at: u64,
}

/// The requests of one match of a route, for one host and parent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Requests {
    host: Hostname,
    /// The start of all their paths, in lower case.
    path: String,
    /// Whether the match precedes those with a shorter `path`, and follows those with a longer one.
    is_ranked_by_length: bool,
    /// The Gateway or `ListenerSet`; `None` for an Ingress.
    parent: Option<ObjectKey>,
    listener: Option<String>,
    /// Whether a change of another object attaches or detaches the route.
    is_reattached: bool,
    /// The hash of the whole match and of the reference to the parent.
    digest: u64,
}

impl Requests {
    /// Returns all requests for the same host.
    fn whole_host(&self) -> Self {
        Self {
            path: String::new(),
            is_ranked_by_length: false,
            digest: 0,
            ..self.clone()
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let both = [self, other];
        let may_share_listener = || match self.parent == other.parent {
            true => self.listener == other.listener || both.iter().any(|one| one.listener.is_none()),
            // A `ListenerSet` can take over a host from its Gateway, or from another one.
            false => both.iter().any(|one| {
                let has_hosts = both.iter().all(|one| one.host != Hostname::Any);
                matches!(one.parent, Some((Kind::ListenerSet, _))) && (has_hosts || one.is_reattached)
            }),
        };
        self.host.intersection(&other.host).is_some()
            && (self.path.starts_with(&other.path) || other.path.starts_with(&self.path))
            && may_share_listener()
    }

    /// Whether this match is known to win all requests that both have.
    fn precedes(&self, other: &Self) -> bool {
        let has_longer_path =
            self.is_ranked_by_length && other.is_ranked_by_length && self.path.len() > other.path.len();
        other.host.covers(&self.host)
            && (has_longer_path || self.host != other.host && self.parent == other.parent)
    }
}

/// The matches of one version of a route.
#[derive(Debug)]
pub struct RouteMatches(BTreeMap<Requests, u64>);

impl RouteMatches {
    /// Reads the `version` of `route`.
    #[must_use]
    pub fn read(route: &ObjectKey, version: &Manifest) -> Self {
        Self(matches_of(route, version))
    }
}

/// What has happened to a match.
#[derive(Clone, Copy, Debug)]
struct Change {
    /// The number of the earliest change.
    ticket: u64,
    /// Whether an object other than the route has caused it.
    is_indirect: bool,
    /// Whether the match did not exist before that change.
    is_new: bool,
    is_added: bool,
    is_removed: bool,
}

/// The matches that some changes of one namespace add or remove, or for which they change the backends or the access control.
#[derive(Clone, Debug, Default)]
pub struct ChangedRequests(BTreeMap<(ObjectKey, Requests), Change>);

impl ChangedRequests {
    /// Records the change number `ticket` of `route` from `old` to `new`. A version of `None` does not exist.
    pub fn record(&mut self, route: &ObjectKey, [old, new]: [Option<&Manifest>; 2], ticket: u64) {
        let [old, new] =
            [old, new].map(|version| version.map(|one| matches_of(route, one)).unwrap_or_default());
        for requests in old
            .keys()
            .chain(new.keys())
            .filter(|one| old.get(one) != new.get(one))
        {
            let (is_added, is_removed) = (!old.contains_key(requests), !new.contains_key(requests));
            let change = Change {
                ticket,
                is_indirect: false,
                is_new: is_added,
                is_added,
                is_removed,
            };
            self.merge((route.clone(), requests.clone()), change);
        }
    }

    /// Records that the change number `ticket`, of a policy, plugin or Service, alters the access control of a `version` of `route`.
    pub fn record_policy(&mut self, route: &ObjectKey, version: &RouteMatches, ticket: u64) {
        let change = Change {
            ticket,
            is_indirect: true,
            is_new: false,
            is_added: false,
            is_removed: false,
        };
        for requests in version.0.keys().cloned() {
            self.merge((route.clone(), requests), change);
        }
    }

    /// Records that the change number `ticket`, of its namespace or `ListenerSet`, may attach or detach a `version` of `route`.
    pub fn record_attachment(&mut self, route: &ObjectKey, version: &RouteMatches, ticket: u64) {
        let change = Change {
            ticket,
            is_indirect: true,
            is_new: false,
            is_added: true,
            is_removed: true,
        };
        for requests in version.0.keys().cloned() {
            self.merge(
                (
                    route.clone(),
                    Requests {
                        is_reattached: true,
                        ..requests
                    },
                ),
                change,
            );
        }
    }

    /// Records that the hosts which none of the `remaining` routes has are free for other namespaces, with all their paths.
    pub fn record_released_hosts<'m>(&mut self, remaining: impl Iterator<Item = (ObjectKey, &'m Manifest)>) {
        let removed = self.0.iter().filter(|(_, change)| change.is_removed);
        let mut released: Vec<_> = removed
            .map(|((route, one), change)| (route.clone(), one.whole_host(), *change))
            .collect();
        if released.is_empty() {
            return;
        }
        let kept = remaining.flat_map(|(route, version)| matches_of(&route, version).into_keys());
        let kept: BTreeSet<_> = kept.map(|one| (one.parent, one.host)).collect();
        released.retain(|(_, one, _)| !kept.contains(&(one.parent.clone(), one.host.clone())));
        for (route, requests, change) in released {
            self.merge(
                (route, requests),
                Change {
                    is_new: false,
                    is_added: false,
                    ..change
                },
            );
        }
    }

    /// Adds the changes of `later`.
    pub fn extend(&mut self, later: Self) {
        for (key, change) in later.0 {
            self.merge(key, change);
        }
    }

    fn merge(&mut self, key: (ObjectKey, Requests), later: Change) {
        let Some(change) = self.0.get_mut(&key) else {
            self.0.insert(key, later);
            return;
        };
        change.ticket = change.ticket.min(later.ticket);
        change.is_indirect |= later.is_indirect;
        change.is_added |= later.is_added;
        change.is_removed |= later.is_removed;
        if change.is_new && later.is_removed && !later.is_added && self.0.len() > TRANSIENT_MATCHES_MAX {
            self.0.remove(&key);
        }
    }

    /// Whether no match has changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn before(&self, cutoff: Cutoff) -> impl Iterator<Item = (&ObjectKey, &Requests, Change)> {
        let earlier = self.0.iter().filter(move |(_, change)| {
            change.ticket < cutoff.ticket || change.is_indirect && change.ticket <= cutoff.listed_at
        });
        earlier.map(|((route, requests), change)| (route, requests, *change))
    }

    /// Returns how long these changes must wait for those in `other` that precede their `cutoff`.
    pub fn wait_for(
        &self,
        cutoff: Cutoff,
        other: &Self,
        mut is_protected: impl FnMut(&ObjectKey) -> bool,
    ) -> Wait {
        let mut wait = Wait::Never;
        for (earlier_route, earlier, earlier_change) in other.before(cutoff) {
            for ((route, requests), change) in &self.0 {
                if !((earlier_change.is_added || change.is_removed) && requests.overlaps(earlier)) {
                    continue;
                }
                let is_handed_over = earlier_change.is_added && change.is_removed;
                let is_taken_first = earlier_change.is_added && !requests.precedes(earlier);
                let falls_through = change.is_removed && !earlier.precedes(requests);
                if (is_taken_first || falls_through) && (is_protected(earlier_route) || is_protected(route)) {
                    return Wait::Always;
                }
                if is_handed_over {
                    wait = Wait::UntilStall;
                }
            }
        }
        wait
    }

    /// Whether the changes before `cutoff` add a match to a protected route.
    pub fn adds_protected_match(
        &self,
        cutoff: Cutoff,
        mut is_protected: impl FnMut(&ObjectKey) -> bool,
    ) -> bool {
        (self.before(cutoff)).any(|(route, _, change)| change.is_added && is_protected(route))
    }

    /// Whether the changes before `cutoff` may attach or detach `route`.
    #[must_use]
    pub fn reattaches(&self, cutoff: Cutoff, route: &ObjectKey) -> bool {
        (self.before(cutoff))
            .any(|(changed_route, changed, _)| changed.is_reattached && changed_route == route)
    }

    /// Whether the changes before `cutoff` withdraw or alter a match of one version of `route`, or give some of its requests to
    /// a protected route.
    pub fn outdates(
        &self,
        cutoff: Cutoff,
        (route, RouteMatches(own)): (&ObjectKey, &RouteMatches),
        mut is_protected: impl FnMut(&ObjectKey) -> bool,
    ) -> bool {
        self.before(cutoff).any(|(changed_route, changed, change)| {
            let takes = |one: &Requests| one.overlaps(changed) && !one.precedes(changed);
            match changed_route == route && own.contains_key(changed) {
                true => change.is_removed || !change.is_new,
                false => change.is_added && own.keys().any(takes) && is_protected(changed_route),
            }
        })
    }
}

/// Returns the matches of a route, each with a hash of its backends and of all that can control access to them.
fn matches_of((kind, name): &ObjectKey, route: &Manifest) -> BTreeMap<Requests, u64> {
    let route = route.to_value();
    if *kind == Kind::Ingress {
        return matches_of_ingress(&route);
    }
    let (spec, annotations) = (&route["spec"], Vec::from_iter(route_annotations(&route)));
    let mut hosts: BTreeSet<_> = array_items(&spec["hostnames"]).map(hostname).collect();
    if hosts.is_empty() {
        hosts.insert(Hostname::Any);
    }
    let mut all = BTreeMap::new();
    for rule in array_items(&spec["rules"]) {
        let backends = array_items(&rule["backendRefs"]);
        let backends = backends.map(|one| ["namespace", "name", "port", "filters"].map(|field| &one[field]));
        let handling = digest(&(
            &annotations,
            &rule["name"],
            &rule["filters"],
            Vec::from_iter(backends),
        ));
        let matches_all = array_items(&rule["matches"]).next().is_none();
        for one in array_items(&rule["matches"]).chain(matches_all.then_some(&Value::Null)) {
            let text = one["path"]["value"].as_str().unwrap_or("/");
            let is_expression = one["path"]["type"] == "RegularExpression";
            let path = match is_expression {
                true => start_of_paths(&literal_prefix(text).0),
                false => start_of_paths(&format!("{}/", text.trim_end_matches('/'))),
            };
            for (parent, host) in
                array_items(&spec["parentRefs"]).flat_map(|one| hosts.iter().map(move |host| (one, host)))
            {
                let parent_kind = if parent["kind"] == "ListenerSet" {
                    Kind::ListenerSet
                } else {
                    Kind::Gateway
                };
                let requests = Requests {
                    host: host.clone(),
                    path: path.clone(),
                    is_ranked_by_length: *kind == Kind::HttpRoute && !is_expression && !text.contains('%'),
                    parent: Some((parent_kind, referenced_name(parent, &name.namespace))),
                    listener: parent["sectionName"].as_str().map(str::to_owned),
                    is_reattached: false,
                    digest: digest(&(one, parent)),
                };
                all.entry(requests).or_insert(handling);
            }
        }
    }
    all
}

/// An annotation of another Ingress can make every path of a host an expression, so all paths are read as such.
fn matches_of_ingress(ingress: &Value) -> BTreeMap<Requests, u64> {
    let (spec, annotations) = (&ingress["spec"], Vec::from_iter(route_annotations(ingress)));
    let has = |word: &str| annotations.iter().any(|(key, _)| key.contains(word));
    let aliases = annotations.iter().filter(|(key, _)| key.contains("alias"));
    let aliases = aliases.flat_map(|(_, list)| list.as_str().unwrap_or_default().split([',', ' ']));
    let aliases: Vec<_> = aliases
        .filter(|one| !one.is_empty())
        .map(|one| Hostname::parse(one).unwrap_or_default())
        .collect();
    // The Ingresses of other namespaces inherit these settings.
    let protects_hosts = has("auth-tls") || has("server-snippet");
    let paths = array_items(&spec["rules"]).flat_map(|rule| {
        let paths = array_items(&rule["http"]["paths"]);
        paths.map(|one| (&rule["host"], &one["path"], &one["pathType"], &one["backend"]))
    });
    let default = spec
        .get("defaultBackend")
        .map(|backend| (&Value::Null, &Value::Null, &Value::Null, backend));
    let mut all = BTreeMap::new();
    for (host, path, path_type, backend) in paths.chain(default) {
        let text = path.as_str().unwrap_or("/");
        // Kong marks an expression with `/~`.
        let start = literal_prefix(text.strip_prefix("/~").unwrap_or(text)).0;
        for host in aliases.iter().cloned().chain([hostname(host)]) {
            let requests = Requests {
                host,
                path: start_of_paths(start.trim_end_matches('/')),
                is_ranked_by_length: start == text && !has("priority"),
                parent: None,
                listener: None,
                is_reattached: false,
                digest: digest(&(path, path_type, &spec["ingressClassName"])),
            };
            all.extend(protects_hosts.then(|| (requests.whole_host(), digest(&annotations))));
            all.entry(requests).or_insert(digest(&(&annotations, backend)));
        }
    }
    all
}

/// Returns the part of `path` that has only one spelling, apart from letter case.
fn start_of_paths(path: &str) -> String {
    path.split('%').next().unwrap_or_default().to_lowercase()
}

fn hostname(value: &Value) -> Hostname {
    value.as_str().and_then(Hostname::parse).unwrap_or_default()
}

fn digest(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
