//! The last step of the translation: validates the assembled configuration and confines each error to the element that has it.
//!
//! Earlier steps validate objects one by one, but valid objects can be invalid in combination, and the proxy accepts a
//! configuration only as a whole. An invalid route is closed, an invalid rule is reduced to its valid parts, and any other invalid
//! element is removed together with the references to it. Every repair shrinks the document, so the process ends.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use weir_config::document::Item;
use weir_config::{Config, ConfigErrors, Layer, Origin, PathStep, maxima};

use super::dry_run::error_message;
use super::salvage::{root_causes, salvage_rule, without_settings_at};
use crate::backend::service_key;
use crate::document::{elements_at, section_of, texts_at};
use crate::options::ReservedConfigNames;

/// The lists of a configuration. An error in one can cause errors in later ones, so they are repaired in this order.
const LIST_REPAIR_ORDER: [&str; 6] = [
    "listen",
    "consumer_groups",
    "consumers",
    "upstreams",
    "routes",
    "rules",
];

/// The route settings that rules can depend on.
const RULE_INPUT_KEYS: [&str; 3] = ["auth", "llm", "read_body"];

/// The response status of a closed route, which rejects all requests.
const FAIL_CLOSED_STATUS: u16 = 503;

/// A configuration element that was removed or changed because it is invalid.
#[derive(Debug)]
pub(crate) struct RejectedConfigEntry {
    pub(crate) list_name: &'static str,
    pub(crate) name: String,
    pub(crate) origin: Origin,
    pub(crate) message: String,
}

/// The outcome of [`validate_and_repair`].
pub(crate) struct ValidationResult {
    /// The validated configuration and its source. It is an error only if no single element is at fault.
    pub(crate) config: Result<(Config, Layer), ConfigErrors>,
    pub(crate) rejections: Vec<RejectedConfigEntry>,
    /// The document that `config` was read from, if it needed repairs.
    pub(crate) repaired_document: Option<Item>,
}

/// Validates and repairs the document that `assemble` returns. If repairs are needed, `assemble` is called a second time, so
/// that a valid document never has to be copied.
pub(crate) fn validate_and_repair(
    assemble: &dyn Fn() -> Item,
    reserved: &ReservedConfigNames,
    has_system_roots: bool,
) -> ValidationResult {
    let mut draft = DraftConfig::new(assemble());
    draft.remove_reserved_names(reserved);
    if !has_system_roots {
        let message = "its certificate cannot be verified, so requests are rejected with 503: the Weir image has no system CA \
            certificates; add them, or specify a CA";
        draft.remove_where("upstreams", needs_system_roots, message);
    }
    if draft.rejections.is_empty() {
        if let Ok(config) = resolve_config(draft.document) {
            return ValidationResult {
                config: Ok(config),
                rejections: Vec::new(),
                repaired_document: None,
            };
        }
        draft = DraftConfig::new(assemble());
    }
    let config = loop {
        draft.remove_dangling_references();
        match resolve_config(draft.document.clone()) {
            Err(errors) if draft.repair(&errors) => {}
            outcome => break outcome,
        }
    };
    ValidationResult {
        config,
        rejections: draft.rejections,
        repaired_document: Some(draft.document),
    }
}

fn resolve_config(document: Item) -> Result<(Config, Layer), ConfigErrors> {
    let layer = document.into_layer();
    Ok((Config::resolve_generated(&layer)?, layer))
}

/// Returns a route that matches the same requests as `route` and rejects them. It keeps the [`RULE_INPUT_KEYS`].
pub(crate) fn closed_route(route: &Item) -> Item {
    let mut closed = Item::section(route.origin());
    for key in ["name", "listeners", "hosts", "matches"]
        .into_iter()
        .chain(RULE_INPUT_KEYS)
    {
        if let Some(value) = route.get(key) {
            let mut value = value.clone();
            // `llm.models` names upstreams, which a closed route does not have.
            value.take("models");
            closed.put(key, value);
        }
    }
    let respond = section_of(route.origin(), &[("status", &FAIL_CLOSED_STATUS)]);
    closed.put("respond", respond);
    closed
}

/// Returns the 404 route for a configuration without routes, because a configuration needs at least one.
pub(crate) fn placeholder_route() -> Item {
    let mut route = section_of(&Origin::Nowhere, &[("name", &"none_")]);
    route.put("respond", section_of(&Origin::Nowhere, &[("status", &404)]));
    route
}

struct DraftConfig {
    document: Item,
    rejections: Vec<RejectedConfigEntry>,
}

impl DraftConfig {
    fn new(document: Item) -> Self {
        Self {
            document,
            rejections: Vec::new(),
        }
    }

    fn list_entries(&self, list: &str) -> &[Item] {
        elements_at(&self.document, list)
    }

    fn entry_names(&self, list: &str) -> BTreeSet<String> {
        let names = self.list_entries(list).iter().map(name);
        names.map(str::to_owned).collect()
    }

    /// Replaces each element of `list` with the result of `edit`, which gets its index.
    fn filter_map_entries(&mut self, list: &str, mut edit: impl FnMut(usize, &Item) -> Option<Item>) {
        if let Some(old) = self.document.take(list) {
            let elements = old.elements().iter().enumerate();
            let retained = elements.filter_map(|(index, element)| edit(index, element));
            self.document.put(list, Item::list(old.origin(), retained));
        }
    }

    fn reject_entry(&mut self, list: &'static str, index: usize, message: String) {
        if let Some(element) = self.list_entries(list).get(index) {
            let (name, origin) = (name(element).to_owned(), element.origin().clone());
            self.rejections.push(RejectedConfigEntry {
                list_name: list,
                name,
                origin,
                message,
            });
        }
    }

    fn remove_reserved_names(&mut self, reserved: &ReservedConfigNames) {
        for (list, names) in reserved {
            let message =
                format!("its generated name is already used under `{list}` in the configuration file");
            self.remove_where(list, |element| names.contains(name(element)), &message);
        }
    }

    fn remove_where(&mut self, list: &'static str, is_rejected: impl Fn(&Item) -> bool, message: &str) {
        let elements = self.list_entries(list).iter().enumerate();
        let rejected = elements.filter(|(_, element)| is_rejected(element));
        let rejected: BTreeSet<usize> = rejected.map(|(index, _)| index).collect();
        for index in &rejected {
            self.reject_entry(list, *index, message.to_owned());
        }
        if !rejected.is_empty() {
            self.filter_map_entries(list, |index, element| {
                (!rejected.contains(&index)).then(|| element.clone())
            });
        }
    }

    /// Repairs the first list that has `errors`. Returns false if nothing can be repaired.
    fn repair(&mut self, errors: &ConfigErrors) -> bool {
        for list in LIST_REPAIR_ORDER {
            let mut paths = BTreeMap::<usize, Vec<&[PathStep]>>::new();
            for (path, error) in root_causes(errors) {
                let length = self.list_entries(list).len();
                let (indexes, path) = match path {
                    [first, PathStep::Index(index), path @ ..] if first.is_key(list) => {
                        (*index..length.min(index + 1), path)
                    }
                    // An error on the whole list means that it exceeds a maximum. Remove the last elements, which are the
                    // newest.
                    [first, path @ ..] if first.is_key(list) => (indexes_over_capacity(list, length), path),
                    _ => continue,
                };
                for index in indexes {
                    paths.entry(index).or_default().push(path);
                    self.reject_entry(list, index, error_message(error));
                }
            }
            if !paths.is_empty() {
                self.repair_list(list, &paths);
                return true;
            }
        }
        false
    }

    fn repair_list(&mut self, list: &str, paths: &BTreeMap<usize, Vec<&[PathStep]>>) {
        let (mut routes, mut services) = (BTreeSet::new(), BTreeSet::new());
        self.filter_map_entries(list, |index, element| {
            let Some(paths) = paths.get(&index) else {
                return Some(element.clone());
            };
            match list {
                "listen" => repaired_listener(element, paths),
                "routes" => repaired_route(element, paths),
                "rules" => {
                    let salvaged = salvage_rule(element, paths);
                    if salvaged.fails_routes_closed {
                        routes.extend(texts_at(element, "route").map(str::to_owned));
                        services.extend(texts_at(element, "upstream").map(|one| service_key(one).to_owned()));
                    }
                    salvaged.rule
                }
                _ => None,
            }
        });
        if !routes.is_empty() || !services.is_empty() {
            self.filter_map_entries("routes", |_, route| {
                let closes = routes.contains(name(route))
                    || upstreams_of(route).any(|one| services.contains(service_key(one)));
                let edit = if closes { closed_route } else { Item::clone };
                Some(edit(route))
            });
        }
    }

    /// Closes routes whose upstream was removed, and removes routes and rules that no longer apply to anything.
    fn remove_dangling_references(&mut self) {
        let (listeners, upstreams) = (self.entry_names("listen"), self.entry_names("upstreams"));
        self.filter_map_entries("routes", |_, route| {
            let route = retain_known_names(route, "listeners", &listeners)?;
            let is_complete = upstreams_of(&route).all(|one| upstreams.contains(one));
            Some(if is_complete { route } else { closed_route(&route) })
        });
        let routes = self.entry_names("routes");
        let by_service: BTreeMap<_, _> = upstreams.iter().map(|one| (service_key(one), one)).collect();
        self.filter_map_entries("rules", |_, rule| {
            let mut rule = retain_known_names(rule, "route", &routes)?;
            // A rule of a Service remains as long as any of its upstreams does.
            let removed = texts_at(&rule, "upstream").find(|one| !upstreams.contains(*one));
            if let Some(other) = removed.map(|one| by_service.get(service_key(one)).copied()) {
                rule.set("upstream", other?);
            }
            Some(rule)
        });
        // If even the placeholder was rejected, the error is not in any route.
        let placeholder = placeholder_route();
        if routes.is_empty() && !self.rejections.iter().any(|one| one.name == name(&placeholder)) {
            self.document
                .put("routes", Item::list(&Origin::Nowhere, [placeholder]));
        }
    }
}

/// Returns the indexes of the elements to remove when `list` exceeds a maximum.
fn indexes_over_capacity(list: &str, length: usize) -> Range<usize> {
    let maximum = match list {
        "consumers" => maxima::CONSUMERS_MAX,
        "rules" => maxima::RULES_MAX,
        _ => length,
    };
    // If the exceeded maximum is not the list's length limit, each pass removes a few more elements.
    if length > maximum {
        return maximum..length;
    }
    length - length.div_ceil(64)..length
}

/// Returns `listener` without its invalid certificates. Returns `None` if no certificate remains, or if the listener has any
/// other error: dropping another TLS setting would make the listener less secure.
fn repaired_listener(listener: &Item, paths: &[&[PathStep]]) -> Option<Item> {
    let certificates = paths.iter().map(|path| match path {
        [tls, list, PathStep::Index(_), ..] if tls.is_key("tls") && list.is_key("certificates") => {
            path.get(..3)
        }
        _ => None,
    });
    let rest = without_settings_at(listener, &certificates.collect::<Option<Vec<_>>>()?)?;
    rest.get("tls")?.get("certificates")?;
    Some(rest)
}

/// Replaces an invalid route with one that rejects all requests. Returns `None` if that replacement would be invalid too.
fn repaired_route(route: &Item, paths: &[&[PathStep]]) -> Option<Item> {
    let mut repaired = closed_route(route);
    for key in RULE_INPUT_KEYS {
        if paths
            .iter()
            .filter_map(|path| path.first())
            .any(|step| step.is_key(key))
        {
            repaired.take(key);
        }
    }
    (repaired.to_yaml() != route.to_yaml()).then_some(repaired)
}

/// Returns `element` with the list under `key` reduced to the names in `known`. Returns `None` if this removes the last name.
fn retain_known_names(element: &Item, key: &str, known: &BTreeSet<String>) -> Option<Item> {
    let mut result = element.clone();
    if texts_at(element, key).any(|one| !known.contains(one)) {
        let texts = texts_at(element, key).filter(|one| known.contains(*one));
        let retained = Item::texts(element.origin(), texts);
        if retained.is_empty() {
            return None;
        }
        result.put(key, retained);
    }
    Some(result)
}

fn needs_system_roots(upstream: &Item) -> bool {
    let trust_keys = ["ca_file", "insecure_accept_any_certificate"];
    match upstream.get("tls") {
        Some(tls) => trust_keys.into_iter().all(|key| tls.get(key).is_none()),
        None => texts_at(upstream, "targets").any(|target| target.starts_with("https:")),
    }
}

fn upstreams_of(route: &Item) -> impl Iterator<Item = &str> {
    let nested = move |list, key| {
        let elements = elements_at(route, list).iter();
        elements.flat_map(move |one| texts_at(one, key))
    };
    let auth = route.get("external_auth").into_iter();
    texts_at(route, "upstream")
        .chain(nested("upstreams", "name"))
        .chain(nested("mirror", "upstream"))
        .chain(auth.flat_map(|auth| texts_at(auth, "upstream")))
}

fn name(element: &Item) -> &str {
    let name = element.get("name").unwrap_or(element);
    name.as_text().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Validates a document with one healthy listener, upstream, route and rule, plus `extra` elements.
    fn validate_with_extra_entries(extra: &Value) -> (Value, Vec<String>) {
        let mut document = json!({
            "listen": [{"name": "web", "address": "0.0.0.0:10000"}],
            "upstreams": [{"name": "good", "targets": ["service:a/good:80"]}],
            "routes": [{"name": "good", "listeners": ["web"], "hosts": ["good.test"], "upstream": "good"}],
            "rules": [{"name": "good", "route": ["good"], "windows": ["5/minute"]}],
        });
        let healthy = document.clone();
        for (list, elements) in extra.as_object().unwrap() {
            document[list]
                .as_array_mut()
                .unwrap()
                .extend(elements.as_array().unwrap().clone());
        }
        let reserved = [("upstreams", ["of-file".to_owned()].into())].into();
        let outcome = validate_and_repair(&|| Item::of_json(&Origin::Nowhere, &document), &reserved, true);
        outcome.config.unwrap();
        let repaired: Value = serde_saphyr::from_str(&outcome.repaired_document.unwrap().to_yaml()).unwrap();
        for list in ["listen", "upstreams", "routes", "rules"] {
            assert_eq!(repaired[list][0], healthy[list][0]);
        }
        let rejected = outcome
            .rejections
            .iter()
            .map(|one| format!("{} {}", one.list_name, one.name));
        (repaired, rejected.collect())
    }

    #[test]
    fn an_invalid_route_is_closed_or_else_removed_with_its_rules() {
        let (document, rejected) = validate_with_extra_entries(&json!({
            "routes": [
                {"name": "action", "hosts": ["a.test"], "upstream": "good", "rewrite": {"path": "no slash"}},
                {"name": "host", "hosts": ["not a host"], "upstream": "good"},
            ],
            "rules": [{"name": "of-host", "route": ["host"], "windows": "1/minute"}],
        }));
        assert_eq!(rejected, ["routes action", "routes host", "routes host"]);
        assert_eq!(document["routes"][1]["respond"]["status"], 503);
        assert_eq!(
            (&document["routes"][2], &document["rules"][1]),
            (&Value::Null, &Value::Null)
        );
    }

    #[test]
    fn an_invalid_or_reserved_upstream_closes_its_routes() {
        for (name, target) in [("bad", "service:a/b:0"), ("of-file", "service:a/b:80")] {
            let (document, _) = validate_with_extra_entries(&json!({
                "upstreams": [{"name": name, "targets": [target]}],
                "routes": [{"name": "a", "hosts": ["a.test"], "upstream": name}],
            }));
            assert_eq!(document["routes"][1]["respond"]["status"], 503);
        }
    }

    #[test]
    fn an_invalid_listener_is_removed_with_its_routes_and_never_loses_tls() {
        let (document, _) = validate_with_extra_entries(&json!({
            "listen": [{"name": "tls", "address": "0.0.0.0:10001", "tls": {"certificates": [{"cert": "a"}]}}],
            "routes": [{"name": "a", "listeners": ["tls"], "upstream": "good"}],
        }));
        assert_eq!(
            (&document["listen"][1], &document["routes"][1]),
            (&Value::Null, &Value::Null)
        );
    }
}
