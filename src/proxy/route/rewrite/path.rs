//! Rewrites the path of a request.

use weir_config::request::path::{EscapedSlashes, PathError, RawPath, normalize};
use weir_config::{PathChange, PathMatch};

/// Rewrites the normalized `path` according to `change`. `matched` is the path condition that selected the route. Unchanged
/// parts of the path keep the client's spelling from `raw`. The result may be empty.
///
/// # Errors
/// The replacement produces an invalid path.
pub(crate) fn rewrite_path(
    change: &PathChange,
    matched: &PathMatch,
    (path, raw): (&str, &RawPath<'_>),
    slashes: EscapedSlashes,
) -> Result<String, PathError> {
    // Rewriting can create dot segments, from the rest of a partly matched segment or from capture groups.
    let checked = |joined: &str| {
        normalize(joined, slashes)?;
        Ok(RawPath::new(joined).into_text().into_owned())
    };
    match change {
        PathChange::Prefix(new) => {
            let length = prefix_len(path, matched);
            let rest = raw.behind(length);
            match path.get(length..).unwrap_or_default() {
                "/" if new.is_empty() && path == "/" => Ok(String::new()),
                "" => Ok(new.clone()),
                normal if normal.starts_with('/') => Ok(format!("{new}{rest}")),
                _ => checked(&format!("{new}/{rest}")),
            }
        }
        PathChange::Full(new) => Ok(new.clone()),
        PathChange::Regex(pattern, replacement) => {
            match replacement.expand_with(pattern, path, |group| raw.part(group)) {
                Some(changed) if changed.is_empty() => Ok(changed),
                Some(changed) if changed.starts_with('/') => checked(&changed),
                // The replacement starts with a group that was captured from the middle of the path.
                Some(changed) => checked(&format!("/{changed}")),
                None => Ok(raw.as_str().to_owned()),
            }
        }
    }
}

/// Returns the prefix that `change` removes from `path`, or `None` if it removes no prefix or only `/`.
pub(crate) fn removed_prefix<'p>(change: &PathChange, matched: &PathMatch, path: &'p str) -> Option<&'p str> {
    let prefix = match change {
        PathChange::Prefix(_) => path.get(..prefix_len(path, matched)),
        PathChange::Regex(pattern, _) => path.strip_suffix(pattern.capture(path, PathChange::REST)?),
        PathChange::Full(_) => None,
    };
    prefix.filter(|prefix| prefix.len() > 1)
}

/// Returns the length of the prefix of `path` that `matched` covers.
fn prefix_len(path: &str, matched: &PathMatch) -> usize {
    let prefix = match matched {
        PathMatch::Prefix(prefix) => prefix.trim_end_matches('/'),
        PathMatch::Start(start) => start,
        PathMatch::Exact(_) | PathMatch::Regex(_) => "",
    };
    if path.starts_with(prefix) { prefix.len() } else { 0 }
}
