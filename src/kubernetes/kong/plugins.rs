//! Reads `KongPlugin`s and `KongClusterPlugin`s, and resolves the references to them.

use std::collections::BTreeMap;

use serde_json::Value;
use weir_config::document::Item;
use weir_config::{ConfigError, yaml};
use weir_kong::{LIMITING, WATCHING};

use crate::options::Options;
use crate::resources::spec::core::Texts;
use crate::resources::spec::kong::{ConfigSource, Plugin};
use crate::resources::{Grants, Kind, Name, ObjectKey, Objects, Problem, array_items, listed, origin};
use crate::validation::{has_all_addresses, told};

/// By it an object names plugins.
const NAMED: &str = "konghq.com/plugins";

/// Access control plugins that Kong refuses to scope to a consumer, because they identify or select the consumer.
const AUTHENTICATING: [&str; 13] = [
    "acl",
    "basic-auth",
    "bot-detection",
    "hmac-auth",
    "jwt",
    "key-auth",
    "key-auth-enc",
    "ldap-auth",
    "ldap-auth-advanced",
    "mtls-auth",
    "oauth2",
    "oauth2-introspection",
    "openid-connect",
];

/// Other plugins that restrict requests.
const RESTRICTING: [&str; 4] = [
    "ip-restriction",
    "request-size-limiting",
    "request-termination",
    "response-ratelimiting",
];

/// Plugins that only modify requests or responses.
const TRANSFORMING: [&str; 4] = [
    "request-transformer",
    "request-transformer-advanced",
    "response-transformer",
    "response-transformer-advanced",
];

/// Plugins that neither reject a request nor remove a part of it, in addition to [`WATCHING`].
const PASSIVE: [&str; 3] = ["correlation-id", "cors", "file-log"];

/// The settings of the rate limiting plugins that define the limits themselves.
const WINDOWS: [&str; 8] = [
    "second",
    "minute",
    "hour",
    "day",
    "month",
    "year",
    "limit",
    "window_size",
];

/// A plugin that an object names, if it is there and the object may.
pub(crate) type Reference = Result<ObjectKey, Missing>;

/// There is none that the object may name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Missing;

/// All plugins.
#[derive(Default)]
pub(crate) struct Plugins {
    known: BTreeMap<ObjectKey, Known>,
    broken: BTreeMap<ObjectKey, Problem>,
    /// The settings that were removed from rate limiting plugins, as messages.
    pub(crate) reduced: Vec<(ObjectKey, String)>,
    everywhere: Vec<ObjectKey>,
}

struct Known {
    kind: String,
    config: Value,
    is_disabled: bool,
}

impl Plugins {
    pub(crate) fn read(objects: &Objects, options: &Options, notes: &mut Vec<String>) -> Self {
        let mut plugins = Self::default();
        for kind in [Kind::KongPlugin, Kind::KongClusterPlugin] {
            for object in objects.all_flat::<Plugin>(kind, notes) {
                let key = (kind, object.name.clone());
                let config = config(&object.spec, &object.name.namespace, objects);
                let global = object.metadata.labels.get("global");
                let is_global = global.is_some_and(|value| value == "true");
                if kind == Kind::KongClusterPlugin
                    && is_global
                    && options.is_own(&object.metadata.annotations)
                {
                    plugins.everywhere.push(key.clone());
                }
                let config = config.unwrap_or_else(|message| {
                    // A Secret usually holds only Redis credentials, which Weir does not need.
                    if LIMITING.contains(&&*object.spec.plugin) && object.spec.config.is_object() {
                        plugins.reduced.push((
                            key.clone(),
                            format!("{message} (`config` is enforced without it)"),
                        ));
                        return object.spec.config.clone();
                    }
                    plugins
                        .broken
                        .insert(key.clone(), Problem::new("Invalid", message));
                    Value::Null
                });
                let known = Known {
                    kind: object.spec.plugin,
                    config,
                    is_disabled: object.spec.disabled,
                };
                plugins.known.insert(key, known);
            }
        }
        plugins
    }

    /// Those for all requests.
    pub(crate) fn everywhere(&self) -> impl Iterator<Item = &ObjectKey> {
        self.everywhere.iter()
    }

    /// Those whose configuration is not there.
    pub(crate) fn broken(&self) -> &BTreeMap<ObjectKey, Problem> {
        &self.broken
    }

    /// What Kong calls the one at `key`.
    pub(crate) fn kind(&self, key: &ObjectKey) -> &str {
        self.known.get(key).map_or(UNREADABLE, |plugin| &plugin.kind)
    }

    /// Whether it is a rate limiting plugin.
    pub(crate) fn is_limit(&self, key: &ObjectKey) -> bool {
        LIMITING.contains(&self.kind(key))
    }

    /// Whether it is known to limit or restrict requests.
    pub(crate) fn protects(&self, key: &ObjectKey) -> bool {
        self.is_limit(key) || self.authenticates(key) || RESTRICTING.contains(&self.kind(key))
    }

    /// Whether a route may rely on it for protection. That includes transformers, which can remove a trusted header.
    fn may_restrict(&self, key: &ObjectKey) -> bool {
        let Some(plugin) = self.known.get(key) else {
            return true;
        };
        let config = &plugin.config;
        let is_empty =
            |key: &&str| config[*key].is_null() || config[*key].as_array().is_some_and(Vec::is_empty);
        let allowed = array_items(&config["allow"]).filter_map(Value::as_str);
        let is_harmless = match &*plugin.kind {
            "ip-restriction" => ["deny", "blacklist"].iter().all(is_empty) && has_all_addresses(allowed),
            kind => WATCHING.contains(&kind) || PASSIVE.contains(&kind),
        };
        !(plugin.is_disabled || is_harmless)
    }

    /// Whether it cannot be scoped to a consumer.
    pub(crate) fn authenticates(&self, key: &ObjectKey) -> bool {
        AUTHENTICATING.contains(&self.kind(key))
    }

    /// Whether a consumer's reference may remove it for the other clients of a route. Any other type may restrict access.
    pub(crate) fn is_scopable(&self, key: &ObjectKey) -> bool {
        self.is_limit(key) || TRANSFORMING.contains(&self.kind(key))
    }

    /// Whether a plugin treats unauthenticated clients as the consumer with this name or ID.
    pub(crate) fn is_anonymous(&self, consumer: &str) -> bool {
        let mut configs = self.known.values().map(|plugin| &plugin.config);
        !consumer.is_empty() && configs.any(|config| config["anonymous"] == consumer)
    }

    /// Whether it takes effect. One that does not must not override a plugin of the same type at a wider scope.
    pub(crate) fn is_active(&self, key: &ObjectKey, broken: &BTreeMap<ObjectKey, Problem>) -> bool {
        let is_disabled = self.known.get(key).is_some_and(|plugin| plugin.is_disabled);
        !(is_disabled || broken.contains_key(key) && self.is_limit(key))
    }

    /// Removes the settings that `errors` name from a rate limiting plugin, or else all but its windows. Returns false if it is
    /// another type of plugin, or if nothing could be removed.
    pub(crate) fn reduce(&mut self, key: &ObjectKey, errors: &[&ConfigError]) -> bool {
        let is_limit = self.is_limit(key);
        let plugin = self.known.get_mut(key).filter(|_| is_limit);
        let Some(config) = plugin.and_then(|plugin| plugin.config.as_object_mut()) else {
            return false;
        };
        let before = config.len();
        for error in errors {
            let setting = error.key.split_once(".config.");
            if let Some(setting) = setting.and_then(|(_, path)| path.split(['.', '[']).next()) {
                config.remove(setting);
            }
        }
        let mut effect = "the plugin is enforced without this setting";
        if config.len() == before {
            config.retain(|setting, _| WINDOWS.contains(&&**setting));
            effect = "the plugin's windows are enforced with default settings";
        }
        let is_reduced = config.len() < before && config.keys().any(|setting| WINDOWS.contains(&&**setting));
        if is_reduced {
            let messages = errors.iter().map(|error| format!("{} ({effect})", told(error)));
            self.reduced
                .extend(messages.map(|message| (key.clone(), message)));
        }
        is_reduced
    }

    /// As an element of `plugins`. One that is broken limits nobody, or lets nobody in.
    pub(crate) fn to_item(&self, key: &ObjectKey, broken: &BTreeMap<ObjectKey, Problem>) -> Item {
        let mut item = Item::section(&origin(key.0, &key.1));
        let Some(plugin) = self.known.get(key) else {
            return item;
        };
        let is_broken = broken.contains_key(key);
        let closes_routes = is_broken && !self.is_limit(key);
        item.set("name", if closes_routes { UNREADABLE } else { &plugin.kind });
        item.set("enabled", self.is_active(key, broken));
        if !is_broken && plugin.config.is_object() {
            item.put("config", Item::of_json(&origin(key.0, &key.1), &plugin.config));
        }
        item
    }

    /// Those that `referrer` names in its `annotations`.
    pub(crate) fn named_by(
        &self,
        referrer: &ObjectKey,
        annotations: &BTreeMap<String, String>,
        grants: &Grants,
        differences: &mut Vec<(ObjectKey, String)>,
    ) -> Vec<Reference> {
        let named = annotations.get(NAMED).map(String::as_str);
        self.named(referrer, named.unwrap_or_default(), grants, differences)
    }

    /// Those that the Service called `name` names.
    pub(crate) fn of_service(
        &self,
        name: &Name,
        objects: &Objects,
        grants: &Grants,
        differences: &mut Vec<(ObjectKey, String)>,
    ) -> Vec<Reference> {
        let metadata = objects.metadata(Kind::Service, name).unwrap_or_default();
        let referrer = (Kind::Service, name.clone());
        self.named_by(&referrer, &metadata.annotations, grants, differences)
    }

    /// Reads `NAME, NAMESPACE:NAME`. What has no namespace is beside the object, or in none.
    pub(crate) fn named(
        &self,
        referrer: &ObjectKey,
        text: &str,
        grants: &Grants,
        differences: &mut Vec<(ObjectKey, String)>,
    ) -> Vec<Reference> {
        let (kind, Name { namespace, .. }) = referrer;
        let reference = |name: &str| {
            let (of, plugin) = name.split_once(':').unwrap_or((namespace, name));
            let own = (Kind::KongPlugin, Name::new(of, plugin));
            let shared = (Kind::KongClusterPlugin, Name::new("", plugin));
            let message = if !self.known.contains_key(&own) {
                if !name.contains(':') && self.known.contains_key(&shared) {
                    return Ok(shared);
                }
                format!(
                    "KongPlugin `{name}` not found; it may restrict access, so requests are rejected with 503"
                )
            } else if grants.permit((*kind, namespace), Kind::KongPlugin, &own.1) {
                return Ok(own);
            } else {
                let kind = kind.resource().kind;
                format!(
                    "no ReferenceGrant allows {kind} resources in namespace `{namespace}` to reference KongPlugin `{name}`; requests are rejected with 503"
                )
            };
            differences.push((referrer.clone(), message));
            Err(Missing)
        };
        listed(text).map(reference).collect()
    }
}

/// Finds the objects whose plugins may limit or restrict requests.
pub(crate) struct Restrictions {
    plugins: Plugins,
    grants: Grants,
}

impl Restrictions {
    pub(crate) fn read(objects: &Objects, options: &Options) -> Self {
        // Invalid objects are reported by the translation of the plugins.
        let notes = &mut Vec::new();
        Self {
            plugins: Plugins::read(objects, options, notes),
            grants: Grants::read(objects, notes),
        }
    }

    /// Whether the `annotations` of `referrer` name such a plugin, or a missing one.
    pub(crate) fn apply_to(&self, referrer: &ObjectKey, annotations: &BTreeMap<String, String>) -> bool {
        let Self { plugins, grants } = self;
        self.has_any(&plugins.named_by(referrer, annotations, grants, &mut Vec::new()))
    }

    /// The same for the Service `name`.
    pub(crate) fn apply_to_service(&self, name: &Name, objects: &Objects) -> bool {
        let Self { plugins, grants } = self;
        self.has_any(&plugins.of_service(name, objects, grants, &mut Vec::new()))
    }

    fn has_any(&self, references: &[Reference]) -> bool {
        references.iter().any(|reference| match reference {
            Ok(key) => self.plugins.may_restrict(key),
            Err(Missing) => true,
        })
    }
}

/// A Secret holds at most 1 MiB.
const SECRET_BOUNDS: yaml::Bounds = yaml::Bounds {
    bytes: 1 << 20,
    nodes: 250_000,
};

/// What a plugin is to do, of which parts may stand in Secrets.
fn config(plugin: &Plugin, namespace: &str, objects: &Objects) -> Result<Value, String> {
    let secret = |source: &ConfigSource| {
        let reference = &source.secret_key_ref;
        let name = source.secret(namespace);
        let texts = objects.read::<Texts>(Kind::Secret, &name);
        let texts = texts.ok_or_else(|| format!("Secret `{name}` not found"))?;
        let key = &reference.key;
        if !texts.data.contains_key(key) {
            return Err(format!("Secret `{name}` has no key `{key}`"));
        }
        // Without the text: it is a secret.
        let invalid = || format!("key `{key}` of Secret `{name}` is not valid JSON or YAML");
        let text = texts.decoded(key).ok_or_else(invalid)?;
        let checked = yaml::Budget::new(SECRET_BOUNDS).check(&text);
        checked.map_err(|(exceeded, _)| format!("key `{key}` of Secret `{name}`: {exceeded}"))?;
        serde_saphyr::from_str_with_options::<Value>(&text, yaml::serde_options()).map_err(|_| invalid())
    };
    let mut config = match &plugin.config_from {
        Some(_) if plugin.config.as_object().is_some_and(|config| !config.is_empty()) => {
            return Err("`config` and `configFrom` are mutually exclusive".to_owned());
        }
        Some(source) => secret(source)?,
        None => plugin.config.clone(),
    };
    for patch in &plugin.config_patches {
        let value = secret(&patch.value_from)?;
        if !put(&mut config, &patch.path, value) {
            return Err(format!("invalid path `{}` in `configPatches`", patch.path));
        }
    }
    Ok(config)
}

/// Puts `value` where the JSON pointer `path` leads (RFC 6901), and makes what is missing on the way.
fn put(root: &mut Value, path: &str, value: Value) -> bool {
    let mut place = root;
    if !path.is_empty() && !path.starts_with('/') {
        return false;
    }
    for step in path.split('/').skip(1) {
        let step = step.replace("~1", "/").replace("~0", "~");
        if place.is_null() {
            *place = Value::Object(serde_json::Map::new());
        }
        place = match place {
            Value::Object(entries) => entries.entry(step).or_insert(Value::Null),
            Value::Array(elements) => {
                let at = if step == "-" {
                    Some(elements.len())
                } else {
                    step.parse().ok()
                };
                if at == Some(elements.len()) {
                    elements.push(Value::Null);
                }
                match at.and_then(|at| elements.get_mut(at)) {
                    Some(element) => element,
                    None => return false,
                }
            }
            _ => return false,
        };
    }
    *place = value;
    true
}

/// The plugin name that replaces an invalid plugin. Like any unknown plugin, it closes its routes.
pub(super) const UNREADABLE: &str = "unreadable";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_patch_makes_what_is_missing_and_leaves_the_rest() {
        for (path, expected) in [
            (
                "/redis/password",
                Some(json!({"redis": {"host": "a", "password": 7}, "list": [1]})),
            ),
            (
                "/a~1b/c",
                Some(json!({"redis": {"host": "a"}, "list": [1], "a/b": {"c": 7}})),
            ),
            ("/list/-", Some(json!({"redis": {"host": "a"}, "list": [1, 7]}))),
            ("", Some(json!(7))),
            ("/list/3", None),
            ("/redis/host/a", None),
            ("redis", None),
        ] {
            let mut config = json!({"redis": {"host": "a"}, "list": [1]});
            let is_put = put(&mut config, path, json!(7));
            assert_eq!(is_put.then_some(config), expected, "{path}");
        }
    }
}
