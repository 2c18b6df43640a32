//! Selects a route by the order of precedence that Gateway API defines for `HTTPRoute`:
//!
//! 1. the host: a name before a wildcard, a longer wildcard before a shorter, `NAME.*` after `*.NAME`, any host last;
//! 2. the path: an exact one, then a regular expression, then the longest prefix. Gateway API leaves the rank of regular
//!    expressions open. If they came after prefixes, a route for `/` would shadow them all;
//! 3. a match with methods before one without, then the one with more headers, then with more parameters, then one with a
//!    scheme;
//! 4. the order of the configuration.
//!
//! A request that no route of its host matches falls through to the next wildcard, and finally to the routes for any host. Each
//! priority is ranked separately, before all lower priorities.
//!
//! A confined route ranks like any other, but is skipped unless it shares a group with the route that would match without it.
//!
//! Each listener has an index of only the matches that apply to it. The entries of routes that apply to every listener are
//! shared.

use std::cell::{OnceCell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::{Config, HostMatch, ListenerConfig, PathMatch, RouteConfig, RouteMatch};
use http::HeaderName;
use smallvec::{SmallVec, smallvec};

use super::candidate::{MatchCandidate, MatchInput};
use super::host::normalize_host;
use super::path_trie::PathTrie;

/// The maximum length of a host name (RFC 1035 §2.3.4). Longer names are not looked up label by label.
const HOST_BYTES_MAX: usize = 253;

/// The searchable index of all routes.
pub struct Router {
    candidates: Vec<MatchCandidate>,
    /// Whether any path condition differs from its written form.
    is_folded: bool,
    /// The route index for each listener, in configuration order. Listeners with the same routes share one route index.
    routes_by_listener: Vec<Arc<ListenerRoutes>>,
    /// The groups of the confined routes, by route index.
    confined_routes: BTreeMap<usize, BTreeSet<String>>,
    /// The groups of the other routes, by route index, and of the requests without a route.
    route_groups: BTreeMap<Option<usize>, BTreeSet<String>>,
}

/// The route matches of one listener, grouped by priority, highest first.
#[derive(Clone, Default)]
struct ListenerRoutes(Vec<(u16, HostIndex)>);

/// The route matches of one priority, indexed by host. Clones share each path trie until it changes.
#[derive(Clone, Default)]
struct HostIndex {
    exact: HashMap<Arc<str>, Arc<PathTrie>>,
    by_suffix: HashMap<Arc<str>, Arc<PathTrie>>,
    /// The routes for wildcard hosts that match exactly one DNS label, keyed by the parent domain.
    by_parent_domain: HashMap<Arc<str>, Arc<PathTrie>>,
    by_prefix: HashMap<Arc<str>, Arc<PathTrie>>,
    any_host: Arc<PathTrie>,
}

/// The route that matched a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MatchedRoute<'t> {
    /// The index of the route in the configuration.
    pub route: usize,
    /// The path condition that matched.
    pub path: &'t PathMatch,
}

impl MatchCandidate {
    /// Returns the route, with the path condition as it is written.
    #[inline]
    pub fn matched(&self) -> MatchedRoute<'_> {
        MatchedRoute {
            route: self.route,
            path: self.written_path.as_deref().unwrap_or(&self.conditions.path),
        }
    }
}

impl Router {
    /// Indexes `routes` as they are written.
    pub fn for_listeners(routes: &[RouteConfig], listeners: &[ListenerConfig]) -> Self {
        Self::with_paths(routes, listeners, |_, path| Some(path.clone()))
    }

    /// Indexes each match by the path condition that `fold` returns for it, and omits it for `None`.
    pub fn with_paths(
        routes: &[RouteConfig],
        listeners: &[ListenerConfig],
        fold: impl Fn(&RouteConfig, &PathMatch) -> Option<PathMatch> + Copy,
    ) -> Self {
        let matches = routes.iter().enumerate().flat_map(|(route, config)| {
            config.matches.iter().cloned().filter_map(move |mut conditions| {
                let folded = fold(config, &conditions.path)?;
                let written = std::mem::replace(&mut conditions.path, folded);
                let written_path = (written != conditions.path).then(|| Box::new(written));
                Some(MatchCandidate {
                    route,
                    conditions,
                    written_path,
                })
            })
        });
        let candidates: Vec<_> = matches.collect();
        let hosts = |position: usize| &*routes[candidates[position].route].hosts;
        let mut common = ListenerRoutes::default();
        let mut named: HashMap<&str, Vec<usize>> = HashMap::new();
        for (position, candidate) in candidates.iter().enumerate() {
            let listeners = &routes[candidate.route].listeners;
            if listeners.is_empty() {
                common.insert(hosts(position), position, &candidates);
            }
            for listener in listeners {
                named.entry(listener).or_default().push(position);
            }
        }
        let common = Arc::new(common);
        let mut cache: HashMap<Vec<usize>, Arc<ListenerRoutes>> = HashMap::new();
        let index = |listener: &ListenerConfig| {
            let specific = listener.name.as_deref().and_then(|name| named.remove(name));
            let Some(specific) = specific else {
                return Arc::clone(&common);
            };
            let index = cache.entry(specific).or_insert_with_key(|specific| {
                let mut index = ListenerRoutes::clone(&common);
                for position in specific {
                    index.insert(hosts(*position), *position, &candidates);
                }
                index.into()
            });
            Arc::clone(index)
        };
        Self {
            routes_by_listener: listeners.iter().map(index).collect(),
            is_folded: candidates.iter().any(|it| it.written_path.is_some()),
            candidates,
            confined_routes: BTreeMap::new(),
            route_groups: BTreeMap::new(),
        }
    }

    /// Confines the routes that `config`, the source of this router, marks as confined.
    #[must_use]
    pub fn with_confined_routes(mut self, config: &Config) -> Self {
        let (confined, groups) = (
            &config.extensions.confined_routes,
            &config.extensions.route_groups,
        );
        let names = config.routes.iter().map(|route| &*route.name).enumerate();
        self.confined_routes = (names.clone())
            .filter_map(|(index, name)| Some((index, confined.get(name)?.clone())))
            .collect();
        let names = names.map(|(index, name)| (Some(index), name)).chain([(None, "")]);
        self.route_groups = names
            .filter_map(|(index, name)| Some((index, groups.get(name)?.clone())))
            .collect();
        self
    }

    /// Returns whether `candidate` may take `request`. `rival` caches the best route for it that is not confined.
    #[inline]
    fn may_take(
        &self,
        candidate: &MatchCandidate,
        request: &MatchInput<'_>,
        rival: &OnceCell<Option<usize>>,
    ) -> bool {
        self.confined_routes.is_empty() || self.is_within_groups(candidate.route, request, rival)
    }

    #[cold]
    fn is_within_groups(
        &self,
        route: usize,
        request: &MatchInput<'_>,
        rival: &OnceCell<Option<usize>>,
    ) -> bool {
        let Some(groups) = self.confined_routes.get(&route) else {
            return true;
        };
        let rival = rival.get_or_init(|| {
            let found = self.find_first(request, |index| {
                let other = &self.candidates[index];
                !self.confined_routes.contains_key(&other.route) && other.matches(request)
            });
            found.map(|other| other.route)
        });
        self.route_groups
            .get(rival)
            .is_some_and(|others| !others.is_disjoint(groups))
    }

    /// Returns the route that matches `request`.
    #[inline]
    pub fn find(&self, request: &MatchInput<'_>) -> Option<MatchedRoute<'_>> {
        let candidate = self.find_among(request, |_| true)?;
        Some(MatchedRoute {
            route: candidate.route,
            path: &candidate.conditions.path,
        })
    }

    /// Returns the match that `request` would have if only the eligible ones existed.
    #[inline]
    pub(crate) fn find_among(
        &self,
        request: &MatchInput<'_>,
        is_eligible: impl Fn(&MatchCandidate) -> bool,
    ) -> Option<&MatchCandidate> {
        let rival = OnceCell::new();
        self.find_first(request, |index| {
            let candidate = &self.candidates[index];
            is_eligible(candidate) && candidate.matches(request) && self.may_take(candidate, request, &rival)
        })
    }

    /// Returns the matches that `request` can have only through the headers that it will send with values that are still unknown,
    /// in order of precedence.
    pub fn find_by_unknown_headers(
        &self,
        request: &MatchInput<'_>,
        is_unknown: impl Fn(&HeaderName) -> bool + Copy,
    ) -> Vec<&MatchCandidate> {
        let (found, rival) = (RefCell::new(Vec::new()), OnceCell::new());
        self.find_first(request, |index| {
            let candidate = &self.candidates[index];
            if !(candidate.may_match(request, is_unknown) && self.may_take(candidate, request, &rival)) {
                return false;
            }
            if candidate.conditions.headers.iter().any(|it| is_unknown(&it.name)) {
                found.borrow_mut().push(candidate);
            }
            !candidate.depends_on_value(is_unknown)
        });
        found.into_inner()
    }

    /// Returns whether `is_wanted` accepts the conditions of any match for the listener, host and path of `request`. A regular
    /// expression counts as a match for every path, so that none is run.
    pub fn has_conditions(&self, request: &MatchInput<'_>, is_wanted: impl Fn(&RouteMatch) -> bool) -> bool {
        let accepts = |index: usize| is_wanted(&self.candidates[index].conditions);
        self.find_first(request, accepts).is_some()
    }

    /// Offers `is_match` the index of each match for the listener, host and path of `request`, in order of precedence.
    #[inline]
    fn find_first(
        &self,
        request: &MatchInput<'_>,
        is_match: impl Fn(usize) -> bool,
    ) -> Option<&MatchCandidate> {
        let find = |table: &PathTrie| table.find(request.path, &is_match);
        let ListenerRoutes(ranks) = &**self.routes_by_listener.get(request.listener_index)?;
        let mut ranks = ranks.iter();
        self.candidates
            .get(ranks.find_map(|(_, hosts)| hosts.find_by_host(request.host, find))?)
    }

    /// Returns the match for `request`, and the matches that tie with it because folding has made their paths equal.
    #[inline]
    pub fn find_all(&self, request: &MatchInput<'_>) -> impl Iterator<Item = &MatchCandidate> + use<'_> {
        let ranks = self.routes_by_listener.get(request.listener_index).into_iter();
        let rival = OnceCell::new();
        let takes = |one: &MatchCandidate| one.matches(request) && self.may_take(one, request, &rival);
        let found = ranks.flat_map(|index| &index.0).find_map(|(_, hosts)| {
            hosts.find_by_host(request.host, |table| {
                let best = table.find(request.path, |index| takes(&self.candidates[index]))?;
                let best = &self.candidates[best];
                let mut all: SmallVec<[_; 2]> = smallvec![best];
                let peers = self
                    .is_folded
                    .then(|| table.matches_at(&best.conditions.path))
                    .flatten();
                for other in peers.into_iter().flatten().map(|index| &self.candidates[*index]) {
                    let is_same_path = match (&best.conditions.path, &other.conditions.path) {
                        (PathMatch::Regex(own), PathMatch::Regex(theirs)) => {
                            own.as_str().eq_ignore_ascii_case(theirs.as_str())
                        }
                        _ => true,
                    };
                    if is_same_path
                        && all.iter().all(|it| it.matched().path != other.matched().path)
                        && takes(other)
                    {
                        all.push(other);
                    }
                }
                Some(all)
            })
        });
        found.unwrap_or_default().into_iter()
    }

    /// Returns whether the paths in `directory` may have different routes, for the listener and host of `request`.
    #[inline]
    pub fn routes_may_differ_under(&self, request: &MatchInput<'_>, directory: &str) -> bool {
        let routes_differ_within = |table: &PathTrie| table.matches_may_differ_under(directory).then_some(0);
        let index = self.routes_by_listener.get(request.listener_index);
        let mut ranks = index.into_iter().flat_map(|index| &index.0);
        ranks.any(|(_, hosts)| hosts.find_by_host(request.host, routes_differ_within).is_some())
    }
}

impl ListenerRoutes {
    /// Adds the candidate at `position` for `hosts`, or for any host if that list is empty.
    fn insert(&mut self, hosts: &[HostMatch], position: usize, candidates: &[MatchCandidate]) {
        let RouteMatch { path, priority, .. } = &candidates[position].conditions;
        let Self(ranks) = self;
        let rank = ranks.binary_search_by_key(&Reverse(*priority), |(priority, _)| Reverse(*priority));
        let rank = rank.unwrap_or_else(|rank| {
            ranks.insert(rank, (*priority, HostIndex::default()));
            rank
        });
        let (_, tables) = &mut ranks[rank];
        if hosts.is_empty() {
            Arc::make_mut(&mut tables.any_host).insert(path, position, candidates);
        }
        for host in hosts {
            tables.trie_mut(host).insert(path, position, candidates);
        }
    }
}

impl HostIndex {
    fn trie_mut(&mut self, host: &HostMatch) -> &mut PathTrie {
        let (tables, name) = match host {
            HostMatch::Exact(name) => (&mut self.exact, name),
            HostMatch::Below(name) => (&mut self.by_suffix, name),
            HostMatch::Child(name) => (&mut self.by_parent_domain, name),
            HostMatch::Above(name) => (&mut self.by_prefix, name),
        };
        Arc::make_mut(tables.entry(name.as_str().into()).or_default())
    }

    /// Calls `find` on the path tries for `host` in order of precedence, and returns the first result. `host` may have a port
    /// and any case.
    fn find_by_host<T>(&self, host: &str, find: impl Fn(&PathTrie) -> Option<T>) -> Option<T> {
        let named = !(self.exact.is_empty()
            && self.by_parent_domain.is_empty()
            && self.by_suffix.is_empty()
            && self.by_prefix.is_empty());
        if named
            && let host = &*normalize_host(host)
            && host.len() <= HOST_BYTES_MAX
        {
            let dots = || host.match_indices('.').map(|(dot, _)| dot);
            let parents = dots().filter_map(|dot| host.get(dot + 1..));
            let below = parents.filter_map(|parent| self.by_suffix.get(parent));
            let prefixes = dots().rev().filter_map(|dot| host.get(..dot));
            let above = prefixes.filter_map(|prefix| self.by_prefix.get(prefix));
            let has_child_wildcards = !self.by_parent_domain.is_empty();
            let parent = has_child_wildcards.then(|| host.split_once('.')).flatten();
            let child = parent.and_then(|(_, parent)| self.by_parent_domain.get(parent));
            let exact = self.exact.get(host);
            let mut named = exact.into_iter().chain(child).chain(below).chain(above);
            if let Some(found) = named.find_map(|table| find(table)) {
                return Some(found);
            }
        }
        find(&self.any_host)
    }
}
