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

use super::candidate::{Candidate, Wanted};
use super::host::host_name;
use super::path_trie::Table;

/// Longest name that a host can have (RFC 1035 §2.3.4), so that nobody has longer ones looked up by each of
/// their labels.
const HOST_BYTES_MAX: usize = 253;

/// All routes, ready to be searched.
pub(crate) struct Router {
    candidates: Vec<Candidate>,
    /// Of each listener, in the order of the configuration. Those with the same routes share one.
    indexes: Vec<Arc<Index>>,
}

/// Where to look for the matches of one listener: by priority, the highest first.
#[derive(Clone, Default)]
struct Index(Vec<(u16, Hosts)>);

/// Where to look for the matches of one priority. A copy shares the tables until one of them changes.
#[derive(Clone, Default)]
struct Hosts {
    exact: HashMap<Arc<str>, Arc<Table>>,
    below: HashMap<Arc<str>, Arc<Table>>,
    /// By the name exactly one label above.
    children: HashMap<Arc<str>, Arc<Table>>,
    above: HashMap<Arc<str>, Arc<Table>>,
    any: Arc<Table>,
}

/// The route that takes a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hit<'t> {
    /// Its place in the configuration.
    pub(crate) route: usize,
    /// How it matched the path.
    pub(crate) path: &'t PathMatch,
}

impl Router {
    pub(crate) fn by_listener(routes: &[RouteConfig], listeners: &[ListenerConfig]) -> Self {
        let matches = routes.iter().enumerate().flat_map(|(route, config)| {
            let conditions = config.matches.iter().cloned();
            conditions.map(move |conditions| Candidate { route, conditions })
        });
        let candidates: Vec<_> = matches.collect();
        let hosts = |place: usize| &*routes[candidates[place].route].hosts;
        let mut everywhere = Index::default();
        let mut named: HashMap<&str, Vec<usize>> = HashMap::new();
        for (place, candidate) in candidates.iter().enumerate() {
            let listeners = &routes[candidate.route].listeners;
            if listeners.is_empty() {
                everywhere.insert(hosts(place), place, &candidates);
            }
            for listener in listeners {
                named.entry(listener).or_default().push(place);
            }
        }
        let everywhere = Arc::new(everywhere);
        let mut known: HashMap<Vec<usize>, Arc<Index>> = HashMap::new();
        let index = |listener: &ListenerConfig| {
            let own = listener.name.as_deref().and_then(|name| named.remove(name));
            let Some(own) = own else {
                return Arc::clone(&everywhere);
            };
            let index = known.entry(own).or_insert_with_key(|own| {
                let mut index = Index::clone(&everywhere);
                for place in own {
                    index.insert(hosts(*place), *place, &candidates);
                }
                index.into()
            });
            Arc::clone(index)
        };
        let indexes = listeners.iter().map(index).collect();
        Self { candidates, indexes }
    }

    /// The route of the request that is `wanted`.
    pub(crate) fn find(&self, wanted: &Wanted<'_>) -> Option<Hit<'_>> {
        let find = |table: &Table| table.find(&self.candidates, wanted);
        let Index(ranks) = &**self.indexes.get(wanted.listener)?;
        let found = ranks
            .iter()
            .find_map(|(_, hosts)| hosts.in_tables_of(wanted.host, find));
        let candidate = self.candidates.get(found?)?;
        Some(Hit {
            route: candidate.route,
            path: &candidate.conditions.path,
        })
    }

    /// Whether the paths in `directory` may have different routes, for the listener and host of `wanted`.
    pub(crate) fn divides(&self, wanted: &Wanted<'_>, directory: &str) -> bool {
        let divides = |table: &Table| table.divides(directory).then_some(0);
        let mut ranks = self
            .indexes
            .get(wanted.listener)
            .into_iter()
            .flat_map(|index| &index.0);
        ranks.any(|(_, hosts)| hosts.in_tables_of(wanted.host, divides).is_some())
    }
}

impl Index {
    /// Adds the one of `candidates` that is at `place`, for these hosts; without any, for all.
    fn insert(&mut self, hosts: &[HostMatch], place: usize, candidates: &[Candidate]) {
        let RouteMatch { path, priority, .. } = &candidates[place].conditions;
        let Self(ranks) = self;
        let rank = ranks.binary_search_by_key(&Reverse(*priority), |(priority, _)| Reverse(*priority));
        let rank = rank.unwrap_or_else(|rank| {
            ranks.insert(rank, (*priority, Hosts::default()));
            rank
        });
        let (_, tables) = &mut ranks[rank];
        if hosts.is_empty() {
            Arc::make_mut(&mut tables.any).insert(path, place, candidates);
        }
        for host in hosts {
            tables.table_of(host).insert(path, place, candidates);
        }
    }
}

impl Hosts {
    fn table_of(&mut self, host: &HostMatch) -> &mut Table {
        let (tables, name) = match host {
            HostMatch::Exact(name) => (&mut self.exact, name),
            HostMatch::Below(name) => (&mut self.below, name),
            HostMatch::Child(name) => (&mut self.children, name),
            HostMatch::Above(name) => (&mut self.above, name),
        };
        Arc::make_mut(tables.entry(name.as_str().into()).or_default())
    }

    /// What `find` finds in the first table of those for `host`, which may have a port and any case.
    fn in_tables_of(&self, host: &str, find: impl Fn(&Table) -> Option<usize>) -> Option<usize> {
        let host = &*host_name(host);
        let named = !(self.exact.is_empty()
            && self.children.is_empty()
            && self.below.is_empty()
            && self.above.is_empty());
        if named && host.len() <= HOST_BYTES_MAX {
            let dots = || host.match_indices('.').map(|(dot, _)| dot);
            let parents = dots().filter_map(|dot| host.get(dot + 1..));
            let below = parents.filter_map(|parent| self.below.get(parent));
            let beginnings = dots().rev().filter_map(|dot| host.get(..dot));
            let above = beginnings.filter_map(|beginning| self.above.get(beginning));
            let parent = (!self.children.is_empty())
                .then(|| host.split_once('.'))
                .flatten();
            let child = parent.and_then(|(_, parent)| self.children.get(parent));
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
