//! The order of precedence between routes, as Gateway API has it for `HTTPRoute`:
//!
//! 1. the host: a name before a wildcard, a longer wildcard before a shorter, `NAME.*` after `*.NAME`, any host last;
//! 2. the path: an exact one, then a regular expression, then the longest prefix. Gateway API leaves the place
//!    of regular expressions open. After prefixes, a route for `/` would leave nothing to them;
//! 3. a match with methods before one without, then the one with more headers, then with more parameters, then one
//!    with a scheme;
//! 4. the order of the configuration.
//!
//! What a host's routes do not take falls through to the next wildcard, and at last to the routes of any host.
//! Matches that have a priority are a ranking of their own, which goes before all that is lower.
//!
//! Each listener has an index of the matches that hold there, so that a request looks at no other. What routes of every
//! listener have in one is shared by all.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use weir_config::{HostMatch, ListenerConfig, PathMatch, RouteConfig, RouteMatch};

use super::candidate::{MatchCandidate, MatchInput};
use super::host::normalize_host;
use super::path_trie::PathTrie;

/// Longest name that a host can have (RFC 1035 §2.3.4), so that nobody has longer ones looked up by each of
/// their labels.
const HOST_BYTES_MAX: usize = 253;

/// All routes, ready to be searched.
pub(crate) struct Router {
    candidates: Vec<MatchCandidate>,
    /// Of each listener, in the order of the configuration. Those with the same routes share one.
    indexes: Vec<Arc<ListenerIndex>>,
}

/// Where to look for the matches of one listener: by priority, the highest first.
#[derive(Clone, Default)]
struct ListenerIndex(Vec<(u16, HostIndex)>);

/// Where to look for the matches of one priority. A copy shares the tables until one of them changes.
#[derive(Clone, Default)]
struct HostIndex {
    exact: HashMap<Arc<str>, Arc<PathTrie>>,
    by_suffix: HashMap<Arc<str>, Arc<PathTrie>>,
    /// By the name exactly one label above.
    by_parent: HashMap<Arc<str>, Arc<PathTrie>>,
    by_prefix: HashMap<Arc<str>, Arc<PathTrie>>,
    any: Arc<PathTrie>,
}

/// The route that takes a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MatchedRoute<'t> {
    /// Its place in the configuration.
    pub(crate) route: usize,
    /// How it matched the path.
    pub(crate) path: &'t PathMatch,
}

impl Router {
    pub(crate) fn by_listener(routes: &[RouteConfig], listeners: &[ListenerConfig]) -> Self {
        let matches = routes.iter().enumerate().flat_map(|(route, config)| {
            let conditions = config.matches.iter().cloned();
            conditions.map(move |conditions| MatchCandidate { route, conditions })
        });
        let candidates: Vec<_> = matches.collect();
        let hosts = |position: usize| &*routes[candidates[position].route].hosts;
        let mut common = ListenerIndex::default();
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
        let mut cache: HashMap<Vec<usize>, Arc<ListenerIndex>> = HashMap::new();
        let index = |listener: &ListenerConfig| {
            let specific = listener.name.as_deref().and_then(|name| named.remove(name));
            let Some(specific) = specific else {
                return Arc::clone(&common);
            };
            let index = cache.entry(specific).or_insert_with_key(|specific| {
                let mut index = ListenerIndex::clone(&common);
                for position in specific {
                    index.insert(hosts(*position), *position, &candidates);
                }
                index.into()
            });
            Arc::clone(index)
        };
        let indexes = listeners.iter().map(index).collect();
        Self { candidates, indexes }
    }

    /// The route of the request that is `wanted`.
    pub(crate) fn find(&self, request: &MatchInput<'_>) -> Option<MatchedRoute<'_>> {
        let find = |table: &PathTrie| table.find(&self.candidates, request);
        let ListenerIndex(ranks) = &**self.indexes.get(request.listener)?;
        let found = ranks
            .iter()
            .find_map(|(_, hosts)| hosts.find_by_host(request.host, find));
        let candidate = self.candidates.get(found?)?;
        Some(MatchedRoute {
            route: candidate.route,
            path: &candidate.conditions.path,
        })
    }

    /// Whether the paths in `directory` may have different routes, for the listener and host of `wanted`.
    pub(crate) fn splits_directory(&self, request: &MatchInput<'_>, directory: &str) -> bool {
        let splits_directory = |table: &PathTrie| table.splits_directory(directory).then_some(0);
        let mut ranks = self
            .indexes
            .get(request.listener)
            .into_iter()
            .flat_map(|index| &index.0);
        ranks.any(|(_, hosts)| hosts.find_by_host(request.host, splits_directory).is_some())
    }
}

impl ListenerIndex {
    /// Adds the one of `candidates` that is at `place`, for these hosts; without any, for all.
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
            Arc::make_mut(&mut tables.any).insert(path, position, candidates);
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
            HostMatch::Child(name) => (&mut self.by_parent, name),
            HostMatch::Above(name) => (&mut self.by_prefix, name),
        };
        Arc::make_mut(tables.entry(name.as_str().into()).or_default())
    }

    /// What `find` finds in the first table of those for `host`, which may have a port and any case.
    fn find_by_host(&self, host: &str, find: impl Fn(&PathTrie) -> Option<usize>) -> Option<usize> {
        let host = &*normalize_host(host);
        let named = !(self.exact.is_empty()
            && self.by_parent.is_empty()
            && self.by_suffix.is_empty()
            && self.by_prefix.is_empty());
        if named && host.len() <= HOST_BYTES_MAX {
            let dots = || host.match_indices('.').map(|(dot, _)| dot);
            let parents = dots().filter_map(|dot| host.get(dot + 1..));
            let below = parents.filter_map(|parent| self.by_suffix.get(parent));
            let prefixes = dots().rev().filter_map(|dot| host.get(..dot));
            let above = prefixes.filter_map(|prefix| self.by_prefix.get(prefix));
            let parent = (!self.by_parent.is_empty())
                .then(|| host.split_once('.'))
                .flatten();
            let child = parent.and_then(|(_, parent)| self.by_parent.get(parent));
            let named = self
                .exact
                .get(host)
                .into_iter()
                .chain(child)
                .chain(below)
                .chain(above);
            let found = named.into_iter().find_map(|table| find(table));
            if found.is_some() {
                return found;
            }
        }
        find(&self.any)
    }
}
