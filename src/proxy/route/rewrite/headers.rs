//! Applies a route's changes to header fields.

use http::{HeaderMap, HeaderName};
use weir_config::HeaderChanges;

/// Makes `changes`.
pub(crate) fn apply(changes: &HeaderChanges, headers: &mut HeaderMap) {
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

/// All lines of `name` become lines of `new`, and the only ones.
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
