//! Applies a route's changes to header fields.

use http::{HeaderMap, HeaderName};
use weir_config::HeaderChanges;

/// Applies `changes` to `headers`.
pub(crate) fn apply_header_changes(changes: &HeaderChanges, headers: &mut HeaderMap) {
    for name in &changes.remove {
        headers.remove(name);
    }
    for (name, new) in &changes.rename {
        rename(headers, name, new);
    }
    for (name, value) in &changes.replace {
        if headers.contains_key(name) {
            headers.insert(name.clone(), value.clone());
        }
    }
    for (name, value) in &changes.default {
        headers.entry(name).or_insert_with(|| value.clone());
    }
    for (name, value) in &changes.set {
        headers.insert(name.clone(), value.clone());
    }
    for (name, value) in &changes.add {
        headers.append(name.clone(), value.clone());
    }
}

/// Moves all values of `name` to `new`, replacing any that `new` had.
fn rename(headers: &mut HeaderMap, name: &HeaderName, new: &HeaderName) {
    let lines: Vec<_> = headers.get_all(name).iter().cloned().collect();
    if lines.is_empty() {
        return;
    }
    headers.remove(name);
    headers.remove(new);
    for line in lines {
        headers.append(new.clone(), line);
    }
}
