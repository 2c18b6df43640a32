//! The matches of one host, by path: a trie of segments, and the regular expressions beside it.

use std::collections::BTreeMap;
use std::str::Split;
use std::sync::Arc;

use weir_config::PathMatch;

use super::candidate::{MatchCandidate, MatchInput};

/// Where to look for a path. Holds places in a list of candidates, which it is given with every call. A copy shares what is
/// not changed of either.
#[derive(Clone, Default)]
pub(crate) struct PathTrie {
    root: TrieNode,
    patterns: Vec<usize>,
}

/// The matches of one path, each list in the order of precedence. A search tree by name needs no hash, which strangers could
/// make collide.
#[derive(Clone, Default)]
struct TrieNode {
    children: BTreeMap<Arc<str>, Arc<TrieNode>>,
    /// Of its path.
    path_len: usize,
    exact: Vec<usize>,
    prefix: Vec<usize>,
    /// Those that end within the next segment, by what they have of it, the longest first.
    partial: Vec<(Arc<str>, Vec<usize>)>,
}

/// A request, and what it is held against.
struct Search<'s> {
    candidates: &'s [MatchCandidate],
    patterns: &'s [usize],
    request: &'s MatchInput<'s>,
}

impl PathTrie {
    /// Adds the one of `candidates` that is at `place`, which matches by `path`.
    pub(crate) fn insert(&mut self, path: &PathMatch, index: usize, candidates: &[MatchCandidate]) {
        let indexes = match path {
            PathMatch::Regex(_) => &mut self.patterns,
            PathMatch::Exact(path) => &mut self.node_mut(Some(path)).exact,
            PathMatch::Prefix(path) => {
                let path = path.trim_end_matches('/');
                &mut self.node_mut(Some(path).filter(|path| !path.is_empty())).prefix
            }
            PathMatch::Start(path) => {
                let (whole, part) = path.rsplit_once('/').unwrap_or(("", path));
                let node = self.node_mut(Some(whole).filter(|whole| !whole.is_empty()));
                node.partial_mut(part)
            }
        };
        // What ranks the same is in the order of the configuration.
        let rank = |index: usize| (candidates.get(index).map(MatchCandidate::rank), index);
        let at = indexes.partition_point(|known| rank(*known) < rank(index));
        indexes.insert(at, index);
    }

    /// The place of the first candidate, by precedence, that takes the request.
    pub(crate) fn find(&self, candidates: &[MatchCandidate], request: &MatchInput<'_>) -> Option<usize> {
        let search = Search {
            candidates,
            patterns: &self.patterns,
            request,
        };
        search.descend(&self.root, segments(request.path))
    }

    /// Whether some match may accept only a part of the paths in `directory`, which has no trailing slash.
    pub(crate) fn splits_directory(&self, directory: &str) -> bool {
        let mut names = directory.split('/').skip(1);
        let node = names.try_fold(&self.root, |node, name| {
            node.children.get(name).map(|child| &**child)
        });
        let is_divided = |node: &TrieNode| {
            !(node.children.is_empty()
                && node.exact.is_empty()
                && node.partial.iter().all(|(part, _)| part.is_empty()))
        };
        !self.patterns.is_empty() || node.is_some_and(is_divided)
    }

    /// The node of a path; without one, the root.
    fn node_mut(&mut self, path: Option<&str>) -> &mut TrieNode {
        let mut node = &mut self.root;
        for segment in path.into_iter().flat_map(segments) {
            let length = node.path_len + 1 + segment.len();
            let child = node.children.entry(segment.into()).or_default();
            node = Arc::make_mut(child);
            node.path_len = length;
        }
        node
    }
}

impl Search<'_> {
    /// What takes the request of the matches on the way of its path from `node` on: where the way ends, by the exact path or
    /// a pattern; else the longest beginning.
    fn descend(&self, node: &TrieNode, mut rest: Split<'_, char>) -> Option<usize> {
        let deeper = match rest.next() {
            None => self.first_match(&node.exact).or_else(|| self.first_match(self.patterns)),
            Some(segment) => match node.children.get(segment) {
                Some(child) => self.descend(child, rest),
                None => self.first_match(self.patterns),
            },
        };
        let partial = || {
            node.partial_matches(self.request.path)
                .find_map(|indexes| self.first_match(indexes))
        };
        deeper.or_else(partial).or_else(|| self.first_match(&node.prefix))
    }

    fn first_match(&self, indexes: &[usize]) -> Option<usize> {
        let is_match = |index: &usize| {
            self.candidates
                .get(*index)
                .is_some_and(|one| one.matches(self.request))
        };
        indexes.iter().copied().find(is_match)
    }
}

impl TrieNode {
    /// The matches that end with `part` of a segment below this node.
    fn partial_mut(&mut self, part: &str) -> &mut Vec<usize> {
        let known = self.partial.iter().position(|(other, _)| **other == *part);
        let at = known.unwrap_or_else(|| {
            let at = self.partial.partition_point(|(other, _)| other.len() > part.len());
            self.partial.insert(at, (part.into(), Vec::new()));
            at
        });
        &mut self.partial[at].1
    }

    /// Those of them that `path` begins with, which leads through this node.
    fn partial_matches<'n>(&'n self, path: &'n str) -> impl Iterator<Item = &'n [usize]> {
        let below = path.get(self.path_len..).and_then(|rest| rest.strip_prefix('/'));
        let partial = self.partial.iter().filter(move |(part, _)| {
            let begins = |rest: &str| rest.starts_with(&**part);
            below.is_some_and(begins)
        });
        partial.map(|(_, indexes)| indexes.as_slice())
    }
}

/// The segments of a rooted path; a trailing slash is an empty one.
fn segments(path: &str) -> Split<'_, char> {
    path.strip_prefix('/').unwrap_or(path).split('/')
}
