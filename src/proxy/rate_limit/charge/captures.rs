//! Finds the values of `capture:NAME`, in the form that all spellings of a path share.

use weir_config::request::path::{PathComparison, decode_text, toggle_trailing_slash};
use weir_config::{Config, PathMatch, Pattern, RouteConfig, RuleDefinition};
use weir_core::KeyPart;

/// The names and normalized values of the groups that one reading of a path matches.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct CapturedValues(Vec<(String, String)>);

/// The source of a request's captures.
#[derive(Clone, Copy)]
pub(crate) enum Captures<'r> {
    /// The condition that matched a path which is already in its shared form.
    Matched(&'r PathMatch),
    Read(&'r CapturedValues),
}

impl<'r> Captures<'r> {
    /// Returns the value of the group `name`, unless it is empty.
    #[inline(never)]
    pub(super) fn get(self, name: &str, path: &'r str) -> Option<&'r str> {
        let value = match self {
            Self::Matched(PathMatch::Regex(pattern)) => pattern.capture(path, name)?.trim_matches('/'),
            Self::Matched(_) => return None,
            Self::Read(values) => &values.0.iter().find(|(known, _)| known == name)?.1,
        };
        Some(value).filter(|value| !value.is_empty())
    }
}

/// The groups that the rules of a route count by, and its expressions under each comparison.
pub(crate) struct RouteCaptures {
    names: Vec<String>,
    /// Each condition as it is written, with a comparison and its form under that.
    patterns: Vec<(PathMatch, PathComparison, Pattern)>,
}

impl RouteCaptures {
    /// Returns `None` if none of `rules` can count by a capture of `route`.
    pub(crate) fn new<'r>(
        config: &Config,
        route: &RouteConfig,
        rules: impl Iterator<Item = &'r RuleDefinition>,
    ) -> Option<Self> {
        route
            .matches
            .iter()
            .find(|one| matches!(one.path, PathMatch::Regex(_)))?;
        let mut names: Vec<_> = rules.flat_map(RuleDefinition::capture_names).collect();
        if names.is_empty() {
            return None;
        }
        names.sort_unstable();
        names.dedup();
        let mut patterns = Vec::new();
        for one in &route.matches {
            for comparison in PathComparison::all(config.extensions.has_tolerant_upstreams) {
                if let PathMatch::Regex(pattern) = one.path.folded(comparison) {
                    patterns.push((one.path.clone(), comparison, pattern));
                }
            }
        }
        Some(Self { names, patterns })
    }

    /// Returns the values that `matched` finds in `path` under each comparison that it matches.
    pub(crate) fn read(&self, config: &Config, matched: &PathMatch, path: &str) -> Vec<CapturedValues> {
        let toggled = toggle_trailing_slash(path).filter(|_| config.extensions.has_tolerant_upstreams);
        let mut paths = [Some(path), toggled.as_deref()];
        // The form without a trailing slash comes first, whichever the client sent.
        paths.sort_unstable();
        let patterns = self.patterns.iter().filter(|(written, ..)| written == matched);
        patterns
            .filter_map(|(_, comparison, pattern)| {
                let spellings = paths.iter().flatten().map(|path| comparison.fold(path));
                let spellings = spellings.flat_map(|path| [Some(path.to_string()), decode_text(&path)]);
                let path = spellings
                    .flatten()
                    .find(|path| pattern.matches(path.as_bytes()))?;
                let values = self.names.iter().filter_map(|name| {
                    let text = pattern.capture(&path, name)?;
                    // A group can end within a percent-encoding.
                    let value = config
                        .normalize_key_value(&KeyPart::Capture(name.clone()), text)
                        .unwrap_or(text.into());
                    Some((name.clone(), value.into_owned()))
                });
                Some(CapturedValues(values.collect()))
            })
            .collect()
    }
}
