//! Indexes the route matches of one host by path: a trie of segments, and a list of regular expressions.

use std::collections::BTreeMap;
use std::str::Split;
use std::sync::Arc;

use crate::PathMatch;

use super::candidate::MatchCandidate;

/// A path index. It stores indexes into a candidate list that the router owns. Clones share unchanged nodes.
#[derive(Clone, Default)]
pub(super) struct PathTrie {
    root: TrieNode,
    regex_matches: Vec<usize>,
}

/// A trie node with the route matches for one path. Each list of matches is sorted by precedence. Child nodes are in a B-tree
/// rather than a hash map, so that clients cannot cause hash collisions.
#[derive(Clone, Default)]
struct TrieNode {
    children: BTreeMap<Arc<str>, Arc<TrieNode>>,
    /// The length of this node's path in bytes.
    path_len: usize,
    exact_matches: Vec<usize>,
    prefix_matches: Vec<usize>,
    /// The prefix matches that end in the middle of the next path segment. Each entry is keyed by the start of the segment that
    /// it matches. The longest key comes first.
    partial_segments: Vec<(Arc<str>, Vec<usize>)>,
}

/// One lookup: the path of a request, and the test of its other conditions.
struct Search<'s, F> {
    regex_matches: &'s [usize],
    path: &'s str,
    is_match: F,
}

impl PathTrie {
    /// Adds the candidate at `index`, whose path condition is `path`.
    pub(super) fn insert(&mut self, path: &PathMatch, index: usize, candidates: &[MatchCandidate]) {
        let indexes = match path {
            PathMatch::Regex(_) => &mut self.regex_matches,
            PathMatch::Exact(path) => &mut self.node_mut(Some(path)).exact_matches,
            PathMatch::Prefix(path) => {
                let path = Some(path.trim_end_matches('/')).filter(|path| !path.is_empty());
                &mut self.node_mut(path).prefix_matches
            }
            PathMatch::Start(path) => {
                let (whole, part) = path.rsplit_once('/').unwrap_or(("", path));
                let node = self.node_mut(Some(whole).filter(|whole| !whole.is_empty()));
                node.partial_segment_matches_mut(part)
            }
        };
        // Candidates of equal rank stay in configuration order.
        let rank = |index: usize| (candidates.get(index).map(MatchCandidate::rank), index);
        let at = indexes.partition_point(|known| rank(*known) < rank(index));
        indexes.insert(at, index);
    }

    /// Returns the index of the candidate for `path` with the highest precedence, among those that `is_match` accepts.
    #[inline]
    pub(super) fn find(&self, path: &str, is_match: impl Fn(usize) -> bool) -> Option<usize> {
        let search = Search {
            regex_matches: &self.regex_matches,
            path,
            is_match,
        };
        search.descend(&self.root, segments(path))
    }

    /// Returns whether paths under `directory` could match different routes. `directory` has no trailing slash.
    #[inline]
    pub(super) fn matches_may_differ_under(&self, directory: &str) -> bool {
        let node = self.node(directory);
        let is_divided = |node: &TrieNode| {
            !(node.children.is_empty()
                && node.exact_matches.is_empty()
                && node.partial_segments.iter().all(|(part, _)| part.is_empty()))
        };
        !self.regex_matches.is_empty() || node.is_some_and(is_divided)
    }

    /// Returns the candidates with the condition `path`. All regular expressions share one list.
    #[inline]
    pub(super) fn matches_at(&self, path: &PathMatch) -> Option<&[usize]> {
        Some(match path {
            PathMatch::Regex(_) => &self.regex_matches,
            PathMatch::Exact(path) => &self.node(path)?.exact_matches,
            PathMatch::Prefix(path) => &self.node(path.trim_end_matches('/'))?.prefix_matches,
            PathMatch::Start(path) => {
                let (whole, part) = path.rsplit_once('/')?;
                let mut partials = self.node(whole)?.partial_segments.iter();
                &partials.find(|(other, _)| **other == *part)?.1
            }
        })
    }

    /// Returns the node for `path`. An empty path selects the root.
    #[inline]
    fn node(&self, path: &str) -> Option<&TrieNode> {
        let mut names = path.split('/').skip(1);
        names.try_fold(&self.root, |node, name| {
            node.children.get(name).map(|child| &**child)
        })
    }

    /// Returns the node for `path`, creating it if needed. `None` selects the root.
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

impl<F: Fn(usize) -> bool> Search<'_, F> {
    /// Returns the best match at or below `node` along the request's path: an exact path, then a regular expression, then the
    /// longest prefix.
    #[inline]
    fn descend(&self, node: &TrieNode, mut rest: Split<'_, char>) -> Option<usize> {
        let deeper = match rest.next() {
            None => self
                .first_match(&node.exact_matches)
                .or_else(|| self.first_match(self.regex_matches)),
            Some(segment) => match node.children.get(segment) {
                Some(child) => self.descend(child, rest),
                None => self.first_match(self.regex_matches),
            },
        };
        let partial = || {
            node.partial_matches(self.path)
                .find_map(|indexes| self.first_match(indexes))
        };
        deeper
            .or_else(partial)
            .or_else(|| self.first_match(&node.prefix_matches))
    }

    #[inline]
    fn first_match(&self, indexes: &[usize]) -> Option<usize> {
        indexes.iter().copied().find(|index| (self.is_match)(*index))
    }
}

impl TrieNode {
    /// Returns the list of prefix matches whose last segment is the partial segment `part`. Creates the list if needed.
    fn partial_segment_matches_mut(&mut self, part: &str) -> &mut Vec<usize> {
        let mut partials = self.partial_segments.iter();
        let known = partials.position(|(other, _)| **other == *part);
        let at = known.unwrap_or_else(|| {
            let segments = &mut self.partial_segments;
            let at = segments.partition_point(|(it, _)| it.len() > part.len());
            segments.insert(at, (part.into(), Vec::new()));
            at
        });
        &mut self.partial_segments[at].1
    }

    /// Returns the partial-segment matches that are prefixes of `path`, which must pass through this node.
    #[inline]
    fn partial_matches<'n>(&'n self, path: &'n str) -> impl Iterator<Item = &'n [usize]> {
        let below = path.get(self.path_len..).and_then(|rest| rest.strip_prefix('/'));
        let is_prefix = move |part: &str| below.is_some_and(|rest| rest.starts_with(part));
        let partial = self.partial_segments.iter();
        let partial = partial.filter(move |(part, _)| is_prefix(part));
        partial.map(|(_, indexes)| indexes.as_slice())
    }
}

/// Splits an absolute path into its segments. A trailing slash produces an empty last segment.
#[inline]
fn segments(path: &str) -> Split<'_, char> {
    path.strip_prefix('/').unwrap_or(path).split('/')
}
