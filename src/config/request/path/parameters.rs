//! Path parameters, as in `/cart;jsessionid=1`. Servlet containers remove them from each segment (Jakarta Servlet 6.0 §3.5.2),
//! and other servers treat them as part of its name.

use std::collections::BTreeSet;

use super::request_path::ENCODED_SLASHES;
use super::{EscapedSlashes, normalize_segments};

/// The delimiters that start a parameter in a normalized path. A proxy in front of a servlet container may decode `%3B`.
const DELIMITERS: [&str; 2] = [";", "%3B"];

/// Returns the normalized `path` without its parameters.
#[must_use]
pub fn without_parameters(path: &str) -> String {
    normalize_segments(&strip_parameters(path, &DELIMITERS))
}

/// Returns the alternative paths, at most 14, that servers can derive from the normalized `path` by removing its parameters.
///
/// Servers differ in three ways: whether `%3B` starts a parameter, which encoded slashes separate segments, and whether an
/// encoded slash ends a parameter.
#[must_use]
pub fn parameter_variants(path: &str, slashes: EscapedSlashes) -> BTreeSet<String> {
    let occur = |texts: &&&[&str]| texts.iter().all(|text| path.contains(text));
    let separators: [&[&str]; 4] = [
        &[],
        &ENCODED_SLASHES[..1],
        &ENCODED_SLASHES[1..],
        &ENCODED_SLASHES,
    ];
    let delimiters: [&[&str]; 2] = [&DELIMITERS[..1], &DELIMITERS];
    let mut variants = BTreeSet::new();
    for escaped in separators.iter().filter(occur) {
        let separate = |path: &str| {
            let path = path.to_owned();
            escaped.iter().fold(path, |path, slash| path.replace(slash, "/"))
        };
        for delimiters in delimiters {
            variants.insert(normalize_segments(&separate(&strip_parameters(path, delimiters))));
            if !escaped.is_empty() {
                variants.insert(normalize_segments(&strip_parameters(&separate(path), delimiters)));
            }
        }
        if slashes != EscapedSlashes::Check {
            break;
        }
    }
    variants.remove(path);
    variants
}

/// Returns the offset of the last parameter in the normalized `path`.
#[must_use]
pub fn last_parameter(path: &str) -> Option<usize> {
    let positions = DELIMITERS.iter().filter_map(|delimiter| path.rfind(delimiter));
    positions.max()
}

/// Returns whether the normalized `path` has a segment such as `..;x`. Servlet containers remove parameters before they resolve
/// dots.
#[cold]
pub(super) fn has_dot_parameter(path: &str) -> bool {
    let segments = path.split('/');
    let mut names = segments.filter_map(|segment| segment_name(segment, &DELIMITERS));
    names.any(|name| matches!(name, "." | ".."))
}

fn strip_parameters(path: &str, delimiters: &[&str]) -> String {
    let segments = path.split('/');
    let names = segments.map(|segment| segment_name(segment, delimiters).unwrap_or(segment));
    names.collect::<Vec<_>>().join("/")
}

/// Returns the part of `segment` before its first parameter, if it has one.
fn segment_name<'s>(segment: &'s str, delimiters: &[&str]) -> Option<&'s str> {
    let starts = delimiters.iter().filter_map(|delimiter| segment.find(delimiter));
    segment.get(..starts.min()?)
}
