//! The matches of one host, by path: a trie of segments, and the regular expressions beside it.

use std::collections::BTreeMap;
use std::str::Split;
use std::sync::Arc;

use weir_config::PathMatch;

use super::candidate::{Candidate, Wanted};

/// Where to look for a path. Holds places in a list of candidates, which it is given with every call. A copy shares what is
/// not changed of either.
#[derive(Clone, Default)]
pub(crate) struct Table {
    root: Node,
    patterns: Vec<usize>,
}

/// The matches of one path, each list in the order of precedence. A search tree by name needs no hash, which strangers could
/// make collide.
#[derive(Clone, Default)]
struct Node {
    children: BTreeMap<Arc<str>, Arc<Node>>,
    /// Of its path.
    length: usize,
    exact: Vec<usize>,
    prefix: Vec<usize>,
    /// Those that end within the next segment, by what they have of it, the longest first.
    starts: Vec<(Arc<str>, Vec<usize>)>,
}

/// A request, and what it is held against.
struct Search<'s> {
    candidates: &'s [Candidate],
    patterns: &'s [usize],
    wanted: &'s Wanted<'s>,
}

impl Table {
    /// Adds the one of `candidates` that is at `place`, which matches by `path`.
    pub(crate) fn insert(&mut self, path: &PathMatch, place: usize, candidates: &[Candidate]) {
        let places = match path {
            PathMatch::Regex(_) => &mut self.patterns,
            PathMatch::Exact(path) => &mut self.node_of(Some(path)).exact,
            PathMatch::Prefix(path) => {
                let path = path.trim_end_matches('/');
                &mut self.node_of(Some(path).filter(|path| !path.is_empty())).prefix
            }
            PathMatch::Start(path) => {
                let (whole, part) = path.rsplit_once('/').unwrap_or(("", path));
                let node = self.node_of(Some(whole).filter(|whole| !whole.is_empty()));
                node.start_of(part)
            }
        };
        // What ranks the same is in the order of the configuration.
        let rank = |place: usize| (candidates.get(place).map(Candidate::rank), place);
        let at = places.partition_point(|known| rank(*known) < rank(place));
        places.insert(at, place);
    }

    /// The place of the first candidate, by precedence, that takes the request.
    pub(crate) fn find(&self, candidates: &[Candidate], wanted: &Wanted<'_>) -> Option<usize> {
        let search = Search {
            candidates,
            patterns: &self.patterns,
            wanted,
        };
        search.at(&self.root, segments(wanted.path))
    }

    /// Whether some match may accept only a part of the paths in `directory`, which has no trailing slash.
    pub(crate) fn divides(&self, directory: &str) -> bool {
        let mut names = directory.split('/').skip(1);
        let node = names.try_fold(&self.root, |node, name| {
            node.children.get(name).map(|child| &**child)
        });
        let is_divided = |node: &Node| {
            !(node.children.is_empty()
                && node.exact.is_empty()
                && node.starts.iter().all(|(part, _)| part.is_empty()))
        };
        !self.patterns.is_empty() || node.is_some_and(is_divided)
    }

    /// The node of a path; without one, the root.
    fn node_of(&mut self, path: Option<&str>) -> &mut Node {
        let mut node = &mut self.root;
        for segment in path.into_iter().flat_map(segments) {
            let length = node.length + 1 + segment.len();
            let child = node.children.entry(segment.into()).or_default();
            node = Arc::make_mut(child);
            node.length = length;
        }
        node
    }
}

impl Search<'_> {
    /// What takes the request of the matches on the way of its path from `node` on: where the way ends, by the exact path or
    /// a pattern; else the longest beginning.
    fn at(&self, node: &Node, mut rest: Split<'_, char>) -> Option<usize> {
        let further = match rest.next() {
            None => self.first(&node.exact).or_else(|| self.first(self.patterns)),
            Some(segment) => match node.children.get(segment) {
                Some(child) => self.at(child, rest),
                None => self.first(self.patterns),
            },
        };
        let starts = || {
            node.starts_of(self.wanted.path)
                .find_map(|places| self.first(places))
        };
        further.or_else(starts).or_else(|| self.first(&node.prefix))
    }

    fn first(&self, places: &[usize]) -> Option<usize> {
        let takes = |place: &usize| {
            self.candidates
                .get(*place)
                .is_some_and(|one| one.takes(self.wanted))
        };
        places.iter().copied().find(takes)
    }
}

impl Node {
    /// The matches that end with `part` of a segment below this node.
    fn start_of(&mut self, part: &str) -> &mut Vec<usize> {
        let known = self.starts.iter().position(|(other, _)| **other == *part);
        let at = known.unwrap_or_else(|| {
            let at = self.starts.partition_point(|(other, _)| other.len() > part.len());
            self.starts.insert(at, (part.into(), Vec::new()));
            at
        });
        &mut self.starts[at].1
    }

    /// Those of them that `path` begins with, which leads through this node.
    fn starts_of<'n>(&'n self, path: &'n str) -> impl Iterator<Item = &'n [usize]> {
        let below = path.get(self.length..).and_then(|rest| rest.strip_prefix('/'));
        let starts = self.starts.iter().filter(move |(part, _)| {
            let begins = |rest: &str| rest.starts_with(&**part);
            below.is_some_and(begins)
        });
        starts.map(|(_, places)| places.as_slice())
    }
}

/// The segments of a rooted path; a trailing slash is an empty one.
fn segments(path: &str) -> Split<'_, char> {
    path.strip_prefix('/').unwrap_or(path).split('/')
}
