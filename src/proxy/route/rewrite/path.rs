//! Rewrites the path of a request.

use weir_config::request::path::{EscapedSlashes, PathError, Written, normalize};
use weir_config::{PathChange, PathMatch};

/// `path`, which is `written` so, after `change`; empty where nothing is left of it. `matched` is how its route took it. What is
/// left of the client's path stays as it was written.
///
/// # Errors
/// When a replacement puts together what is no path.
pub(crate) fn changed_path(
    change: &PathChange,
    matched: &PathMatch,
    (path, written): (&str, &Written<'_>),
    slashes: EscapedSlashes,
) -> Result<String, PathError> {
    // The rest of a segment may be dots, which meant nothing behind its beginning, and groups of one path can make dot
    // segments of another.
    let checked = |joined: &str| {
        normalize(joined, slashes)?;
        Ok(Written::new(joined).into_text().into_owned())
    };
    match change {
        PathChange::Prefix(new) => {
            let taken = taken(path, matched);
            let rest = written.behind(taken);
            match path.get(taken..).unwrap_or_default() {
                "/" if new.is_empty() && path == "/" => Ok(String::new()),
                "" => Ok(new.clone()),
                normal if normal.starts_with('/') => Ok(format!("{new}{rest}")),
                _ => checked(&format!("{new}/{rest}")),
            }
        }
        PathChange::Full(new) => Ok(new.clone()),
        PathChange::Regex(pattern, replacement) => {
            match replacement.expand_with(pattern, path, |group| written.part(group)) {
                Some(changed) if changed.is_empty() => Ok(changed),
                Some(changed) if changed.starts_with('/') => checked(&changed),
                // It begins with a group that begins within a path.
                Some(changed) => checked(&format!("/{changed}")),
                None => Ok(written.as_str().to_owned()),
            }
        }
    }
}

/// The prefix that `change` removes from `path`, unless that is only the root.
pub(crate) fn removed_prefix<'p>(change: &PathChange, matched: &PathMatch, path: &'p str) -> Option<&'p str> {
    let prefix = match change {
        PathChange::Prefix(_) => path.get(..taken(path, matched)),
        PathChange::Regex(pattern, _) => path.strip_suffix(pattern.capture(path, PathChange::REST)?),
        PathChange::Full(_) => None,
    };
    prefix.filter(|prefix| prefix.len() > 1)
}

/// How much of `path` the prefix took that matched it.
fn taken(path: &str, matched: &PathMatch) -> usize {
    let prefix = match matched {
        PathMatch::Prefix(prefix) => prefix.trim_end_matches('/'),
        PathMatch::Start(start) => start,
        PathMatch::Exact(_) | PathMatch::Regex(_) => "",
    };
    if path.starts_with(prefix) { prefix.len() } else { 0 }
}
