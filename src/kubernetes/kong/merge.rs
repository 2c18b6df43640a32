//! Merges the settings that plugins produce into a proxy route.

use weir_config::document::Item;

use crate::document::{put_all, put_unless_empty};

/// Keys that hold changes of fields, by what is done to them.
const CHANGES: [&str; 3] = ["request_headers", "request_query", "response_headers"];

/// Keys that are valid only on a route that forwards requests.
const FORWARDING: [&str; 5] = [
    "preserve_host",
    "request_headers",
    "request_query",
    "rewrite",
    "strip_prefix",
];

/// Adds `terms` to `route`. A plugin overrides the route's own settings, because Kong runs it after routing.
pub(crate) fn add_terms(route: &mut Item, terms: &Item) {
    let forwards = route.get("upstream").or(route.get("upstreams")).is_some();
    if let Some(rewrite) = terms.get("rewrite") {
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
    for (key, said) in terms
        .entries()
        .filter(|(key, _)| forwards || !FORWARDING.contains(key))
    {
        let known = route.get(key).filter(|known| known.as_text().is_none());
        let merged = match known.cloned() {
            Some(known) if said.as_text().is_none() && CHANGES.contains(&key) => changes(known, said),
            Some(mut known) if said.as_text().is_none() && key == "rewrite" => {
                // Only one of them may change the path.
                if said
                    .keys()
                    .any(|part| matches!(part, "prefix" | "path" | "regex"))
                {
                    for part in ["prefix", "path", "regex", "replacement"] {
                        known.take(part);
                    }
                }
                put_all(&mut known, said.entries());
                known
            }
            _ => said.clone(),
        };
        route.put(key, merged);
    }
}

/// `known` without what it does to the fields of `said`, and that.
fn changes(mut known: Item, said: &Item) -> Item {
    let fields = |item: &Item| -> Vec<String> {
        let listed = item.elements().iter().filter_map(Item::as_text);
        let named = item.entries().map(|(name, _)| name);
        listed.chain(named).map(str::to_ascii_lowercase).collect()
    };
    let changed: Vec<String> = said.entries().flat_map(|(_, item)| fields(item)).collect();
    let is_changed = |name: &str| changed.iter().any(|other| other.eq_ignore_ascii_case(name));
    let kinds: Vec<String> = known.entries().map(|(kind, _)| kind.to_owned()).collect();
    for kind in kinds {
        let Some(former) = known.take(&kind) else { continue };
        let origin = former.origin().clone();
        let mut left = if former.elements().is_empty() {
            let mut left = Item::section(&origin);
            put_all(&mut left, former.entries().filter(|(name, _)| !is_changed(name)));
            left
        } else {
            let names = former.elements().iter().filter_map(Item::as_text);
            Item::texts(&origin, names.filter(|name| !is_changed(name)))
        };
        if let Some(new) = said.get(&kind) {
            if new.elements().is_empty() {
                put_all(&mut left, new.entries());
            } else {
                left = Item::list(&origin, left.elements().iter().chain(new.elements()).cloned());
            }
        }
        put_unless_empty(&mut known, &kind, left);
    }
    for (kind, new) in said.entries() {
        if known.get(kind).is_none() {
            known.put(kind, new.clone());
        }
    }
    known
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
        let terms = item(json!({
            "request_headers": {"add": {"x-a": "2"}, "remove": ["X-D", "x-e"]},
            "rewrite": {"path": "/b"},
            "cors": "off",
            "auth": {"from": ["basic"]},
        }));
        add_terms(&mut route, &terms);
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
