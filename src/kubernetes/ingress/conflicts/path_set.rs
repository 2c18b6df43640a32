//! Compares the sets of request paths that two matches accept. In uncertain cases, they count as overlapping.

use weir_config::{Pattern, literal_prefix};

use crate::route_model::Path;

/// The common regex endings that, after a literal prefix, match all paths with that prefix.
const PREFIX_REGEX_ENDINGS: [&str; 7] = ["", ".*", "(.*)", "(.*)?", "/?", "/?.*", "/?(.*)"];

/// The common regex endings that match a literal prefix only at a segment boundary.
const SEGMENT_REGEX_ENDINGS: [&str; 5] = ["(/|$)", "(/|$).*", "(/|$)(.*)", "($|/)(.*)", "(?:/|$)(.*)"];

/// The set of request paths that one match accepts.
pub(crate) struct PathSet<'p> {
    /// The common prefix of all paths in the set, in lowercase.
    pub(crate) prefix: String,
    coverage: PrefixCoverage,
    path: &'p Path,
}

/// The extent to which a path set covers the paths that start with its prefix.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PrefixCoverage {
    Exact,
    WholeSegments,
    AnySuffix,
    Unknown,
}

impl<'p> PathSet<'p> {
    pub(crate) fn new(path: &'p Path) -> Self {
        let (prefix, coverage) = match path {
            Path::Exact(text) => (text.clone(), PrefixCoverage::Exact),
            Path::Prefix(text) if text != "/" => (text.clone(), PrefixCoverage::WholeSegments),
            Path::Prefix(text) | Path::StartsWith(text) => (text.clone(), PrefixCoverage::AnySuffix),
            Path::Regex(pattern) => regex_prefix_and_coverage(pattern),
        };
        let prefix = if prefix.is_empty() {
            "/".to_owned()
        } else {
            prefix.to_ascii_lowercase()
        };
        Self {
            prefix,
            coverage,
            path,
        }
    }

    pub(crate) fn is_exact(&self) -> bool {
        self.coverage == PrefixCoverage::Exact
    }

    pub(crate) fn matches_all(&self) -> bool {
        self.coverage == PrefixCoverage::AnySuffix && self.prefix == "/"
    }

    pub(crate) fn is_regex(&self) -> bool {
        matches!(self.path, Path::Regex(_))
    }

    /// Whether the path explicitly names ACME challenges, instead of merely including their paths.
    pub(crate) fn is_acme_challenge(&self) -> bool {
        let (Path::Exact(text) | Path::Prefix(text) | Path::StartsWith(text) | Path::Regex(text)) = self.path;
        text.replace('\\', "").contains("/acme-challenge")
    }

    /// Whether the set may contain `path`, which must be lowercase.
    pub(crate) fn may_contain(&self, path: &str) -> bool {
        path.strip_prefix(&self.prefix)
            .is_some_and(|rest| match self.coverage {
                PrefixCoverage::Exact => rest.is_empty(),
                PrefixCoverage::WholeSegments => rest.is_empty() || rest.starts_with('/'),
                PrefixCoverage::AnySuffix | PrefixCoverage::Unknown => true,
            })
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let exact_and_regex = match (self.path, other.path) {
            (Path::Exact(path), Path::Regex(pattern)) | (Path::Regex(pattern), Path::Exact(path)) => {
                Some((path, pattern))
            }
            _ => None,
        };
        let is_disjoint = |(path, pattern): (&String, &String)| {
            Pattern::try_new(pattern).is_ok_and(|pattern| !pattern.matches(path.as_bytes()))
        };
        (self.may_contain(&other.prefix) || other.may_contain(&self.prefix))
            && !exact_and_regex.is_some_and(is_disjoint)
    }

    /// Whether the set contains all paths of `other`, ignoring case and segment boundaries.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        match self.coverage {
            PrefixCoverage::Exact => other.is_exact() && self.prefix == other.prefix,
            PrefixCoverage::WholeSegments | PrefixCoverage::AnySuffix => self.may_contain(&other.prefix),
            PrefixCoverage::Unknown => self.path == other.path,
        }
    }

    /// Whether both denote the same path, ignoring the path type and a trailing slash.
    pub(crate) fn is_same_path(&self, other: &Self) -> bool {
        match self.coverage == PrefixCoverage::Unknown || other.coverage == PrefixCoverage::Unknown {
            true => self.path == other.path,
            false => self.prefix.trim_end_matches('/') == other.prefix.trim_end_matches('/'),
        }
    }
}

fn regex_prefix_and_coverage(pattern: &str) -> (String, PrefixCoverage) {
    let (prefix, _, inner) = literal_prefix(pattern);
    let is_open_ended = pattern.ends_with(".*");
    // In the pattern of a protected path, `$` was rewritten to `(?:%0A)?$`. Undo that before comparing.
    let plain = inner.replace("(?:%0A)?$", "$").replace(r"\.", ".");
    let plain = plain.replace(r"\-", "-").replace(r"\/", "/");
    let ending = plain.trim_start_matches('^').strip_prefix(&prefix);
    let ending = ending.filter(|_| is_open_ended);
    let is_in = |endings: &[&str]| {
        let is_known = |ending: &str| endings.contains(&ending);
        ending.is_some_and(|ending| is_known(ending) || ending.strip_suffix(".*").is_some_and(is_known))
    };
    let coverage = if is_in(&PREFIX_REGEX_ENDINGS) {
        PrefixCoverage::AnySuffix
    } else if is_in(&SEGMENT_REGEX_ENDINGS) && !prefix.is_empty() {
        PrefixCoverage::WholeSegments
    } else {
        PrefixCoverage::Unknown
    };
    (prefix, coverage)
}
