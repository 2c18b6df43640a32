//! Merges the settings that plugins produce into a proxy route.

use weir_config::document::Item;

use crate::document::{put_all, put_unless_empty};

/// The route keys that modify headers or query parameters. Each holds a section per operation, such as `set` or `remove`.
const HEADER_QUERY_MODIFIER_KEYS: [&str; 3] = ["request_headers", "request_query", "response_headers"];

/// The keys that are valid only on a route that forwards requests.
const FORWARDING_SETTING_KEYS: [&str; 5] = [
    "preserve_host",
    "request_headers",
    "request_query",
    "rewrite",
    "strip_prefix",
];

/// Merges the plugin `settings` into `route`. A plugin overrides the route's own settings, because Kong runs it after routing.
pub(crate) fn merge_plugin_settings(route: &mut Item, settings: &Item) {
    let forwards = route.get("upstream").or(route.get("upstreams")).is_some();
    if let Some(rewrite) = settings.get("rewrite") {
        for (part, overridden) in [
            ("path", "strip_prefix"),
            ("regex", "strip_prefix"),
            ("path", "forwarded_prefix"),
            ("regex", "forwarded_prefix"),
            ("host", "preserve_host"),
        ] {
            if rewrite.get(part).is_some() {
                route.take(overridden);
            }
        }
    }
    let entries = settings.entries();
    for (key, added) in entries.filter(|(key, _)| forwards || !FORWARDING_SETTING_KEYS.contains(key)) {
        let existing = route.get(key).filter(|existing| existing.as_text().is_none());
        let merged = match existing.cloned() {
            Some(existing) if added.as_text().is_none() && HEADER_QUERY_MODIFIER_KEYS.contains(&key) => {
                merge_modifiers(existing, added)
            }
            Some(mut existing) if added.as_text().is_none() && key == "rewrite" => {
                // Only one of the two rewrites may change the path.
                let mut parts = added.keys();
                if parts.any(|part| matches!(part, "prefix" | "path" | "regex")) {
                    for part in ["prefix", "path", "regex", "replacement"] {
                        existing.take(part);
                    }
                }
                put_all(&mut existing, added.entries());
                existing
            }
            _ => added.clone(),
        };
        route.put(key, merged);
    }
}

/// Merges two sets of header or query changes. For each name that `added` changes, the change in `existing` is dropped.
fn merge_modifiers(mut existing: Item, added: &Item) -> Item {
    let fields = |item: &Item| -> Vec<String> {
        let listed = item.elements().iter().filter_map(Item::as_text);
        let named = item.entries().map(|(name, _)| name);
        listed.chain(named).map(str::to_ascii_lowercase).collect()
    };
    let changed: Vec<String> = added.entries().flat_map(|(_, item)| fields(item)).collect();
    let is_changed = |name: &str| changed.iter().any(|other| other.eq_ignore_ascii_case(name));
    let kinds: Vec<String> = existing.entries().map(|(kind, _)| kind.to_owned()).collect();
    for kind in kinds {
        let Some(previous) = existing.take(&kind) else {
            continue;
        };
        let origin = previous.origin().clone();
        let mut remaining = if previous.elements().is_empty() {
            let mut remaining = Item::section(&origin);
            let unchanged = previous.entries().filter(|(name, _)| !is_changed(name));
            put_all(&mut remaining, unchanged);
            remaining
        } else {
            let names = previous.elements().iter().filter_map(Item::as_text);
            Item::texts(&origin, names.filter(|name| !is_changed(name)))
        };
        if let Some(new) = added.get(&kind) {
            if new.elements().is_empty() {
                put_all(&mut remaining, new.entries());
            } else {
                let elements = remaining.elements().iter().chain(new.elements());
                remaining = Item::list(&origin, elements.cloned());
            }
        }
        put_unless_empty(&mut existing, &kind, remaining);
    }
    for (kind, new) in added.entries() {
        if existing.get(kind).is_none() {
            existing.put(kind, new.clone());
        }
    }
    existing
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use weir_config::Origin;

    use super::*;

    #[test]
    fn a_plugin_has_the_last_word_on_a_field_and_the_route_on_all_others() {
        let item = |value| Item::of_json(&Origin::Nowhere, &value);
        let mut route = item(json!({
            "request_headers": {"set": {"X-A": "1", "X-B": "1"}, "remove": ["x-c", "x-d"]},
            "rewrite": {"prefix": "/a", "host": "a.test"},
            "cors": {"origins": "*"},
            "upstream": "a",
        }));
        let settings = item(json!({
            "request_headers": {"add": {"x-a": "2"}, "remove": ["X-D", "x-e"]},
            "rewrite": {"path": "/b"},
            "cors": "off",
            "auth": {"from": ["basic"]},
        }));
        merge_plugin_settings(&mut route, &settings);
        let expected = item(json!({
            "request_headers": {"set": {"X-B": "1"}, "remove": ["x-c", "X-D", "x-e"], "add": {"x-a": "2"}},
            "rewrite": {"host": "a.test", "path": "/b"},
            "cors": "off",
            "upstream": "a",
            "auth": {"from": ["basic"]},
        }));
        let read = |item: &Item| serde_saphyr::from_str::<serde_json::Value>(&item.to_yaml()).unwrap();
        assert_eq!(read(&route), read(&expected));
    }
}
