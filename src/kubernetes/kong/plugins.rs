//! Reads `KongPlugin`s and `KongClusterPlugin`s, and resolves the references to them.

use std::collections::BTreeMap;

use serde_json::Value;
use weir_config::document::Item;
use weir_config::{ConfigError, yaml};
use weir_kong::{LIMIT_PLUGINS, OBSERVABILITY_PLUGINS};

use crate::options::Options;
use crate::resources::spec::core::SecretOrConfigMap;
use crate::resources::spec::kong::{ConfigSource, Plugin};
use crate::resources::{
    Kind, Name, ObjectKey, Objects, Problem, ReferenceGrants, array_items, origin, split_list,
};
use crate::validation::{covers_all_ip_addresses, error_message};

/// The annotation that lists the plugins of an object.
pub(crate) const PLUGINS_ANNOTATION: &str = "konghq.com/plugins";

/// Access control plugins that Kong refuses to scope to a consumer, because they identify or select the consumer.
const AUTH_PLUGINS: [&str; 13] = [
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
const ACCESS_RESTRICTING_PLUGINS: [&str; 4] = [
    "ip-restriction",
    "request-size-limiting",
    "request-termination",
    "response-ratelimiting",
];

/// Plugins that only modify requests or responses.
const TRANSFORMER_PLUGINS: [&str; 4] = [
    "request-transformer",
    "request-transformer-advanced",
    "response-transformer",
    "response-transformer-advanced",
];

/// Plugins that neither reject a request nor remove a part of it, in addition to [`OBSERVABILITY_PLUGINS`].
const PASSIVE_PLUGINS: [&str; 3] = ["correlation-id", "cors", "file-log"];

/// The settings of the rate limiting plugins that define the limits themselves.
const WINDOW_SETTINGS: [&str; 8] = [
    "second",
    "minute",
    "hour",
    "day",
    "month",
    "year",
    "limit",
    "window_size",
];

/// A resolved plugin reference: the key of the plugin, if it exists and the reference is permitted.
pub(crate) type PluginRef = Result<ObjectKey, MissingPlugin>;

/// The referenced plugin does not exist, or the reference is not permitted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MissingPlugin;

/// The strongest effect that a route may rely on its plugins for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Restriction {
    #[default]
    None,
    /// A rate limit or an added response header. Another namespace must not bypass it, but it protects no backend.
    Traffic,
    /// An access control, or a missing or unknown plugin.
    Access,
}

impl Restriction {
    /// Returns the strongest effect that a plugin of the type `kind` can have.
    pub(crate) fn of_plugin_type(kind: &str) -> Self {
        if OBSERVABILITY_PLUGINS.contains(&kind) || PASSIVE_PLUGINS.contains(&kind) {
            Self::None
        } else if LIMIT_PLUGINS.contains(&kind) || kind == "response-ratelimiting" {
            Self::Traffic
        } else {
            Self::Access
        }
    }
}

/// All `KongPlugin`s and `KongClusterPlugin`s.
#[derive(Default)]
pub(crate) struct Plugins {
    by_key: BTreeMap<ObjectKey, ParsedPlugin>,
    invalid_plugins: BTreeMap<ObjectKey, Problem>,
    /// Messages about the settings that were removed from rate limiting plugins.
    pub(crate) dropped_setting_messages: Vec<(ObjectKey, String)>,
    global_plugins: Vec<ObjectKey>,
}

struct ParsedPlugin {
    kind: String,
    config: Value,
    is_disabled: bool,
    /// The fields beside `config` that the conversion reports.
    execution_fields: [(&'static str, Value); 2],
}

impl Plugins {
    pub(crate) fn read(objects: &Objects, options: &Options, notes: &mut Vec<String>) -> Self {
        let mut plugins = Self::default();
        for kind in [Kind::KongPlugin, Kind::KongClusterPlugin] {
            for object in objects.parse_all_top_level::<Plugin>(kind, notes) {
                let key = (kind, object.name.clone());
                let config = load_config(&object.spec, &object.name.namespace, objects);
                let label = object.metadata.labels.get("global");
                let is_global = kind == Kind::KongClusterPlugin && label.is_some_and(|value| value == "true");
                if is_global && options.manages_ingress_class(&object.metadata.annotations) {
                    plugins.global_plugins.push(key.clone());
                }
                let config = config.unwrap_or_else(|message| {
                    // A Secret usually holds only Redis credentials, which Weir does not need.
                    if LIMIT_PLUGINS.contains(&&*object.spec.plugin) && object.spec.config.is_object() {
                        let message = format!("{message} (`config` is enforced without it)");
                        plugins.dropped_setting_messages.push((key.clone(), message));
                        return object.spec.config.clone();
                    }
                    let problem = Problem::new("Invalid", message);
                    plugins.invalid_plugins.insert(key.clone(), problem);
                    Value::Null
                });
                let parsed = ParsedPlugin {
                    kind: object.spec.plugin,
                    config,
                    is_disabled: object.spec.disabled,
                    execution_fields: [
                        ("ordering", object.spec.ordering),
                        ("protocols", object.spec.protocols),
                    ],
                };
                plugins.by_key.insert(key, parsed);
            }
        }
        plugins
    }

    /// Returns the global plugins, which apply to all requests.
    pub(crate) fn global_plugins(&self) -> impl Iterator<Item = &ObjectKey> {
        self.global_plugins.iter()
    }

    /// Returns the plugins whose configuration could not be loaded.
    pub(crate) fn invalid_plugins(&self) -> &BTreeMap<ObjectKey, Problem> {
        &self.invalid_plugins
    }

    /// Returns the type of the plugin `key`, such as `rate-limiting`.
    pub(crate) fn kind(&self, key: &ObjectKey) -> &str {
        self.by_key.get(key).map_or(INVALID_PLUGIN, |plugin| &plugin.kind)
    }

    /// Whether `key` is a rate limiting plugin.
    pub(crate) fn is_rate_limit(&self, key: &ObjectKey) -> bool {
        LIMIT_PLUGINS.contains(&self.kind(key))
    }

    /// Whether the plugin is known to limit or restrict requests.
    pub(crate) fn restricts_requests(&self, key: &ObjectKey) -> bool {
        self.is_rate_limit(key)
            || self.is_auth_plugin(key)
            || ACCESS_RESTRICTING_PLUGINS.contains(&self.kind(key))
    }

    /// Returns what a route may rely on the plugin for. Transformers protect, because they can remove a trusted header.
    fn restriction(&self, key: &ObjectKey) -> Restriction {
        let Some(plugin) = self.by_key.get(key) else {
            return Restriction::Access;
        };
        let config = &plugin.config;
        let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
        let changes_nothing = |section: &&str| {
            let mut lists = config[*section].as_object().into_iter().flatten();
            lists.all(|(_, list)| is_empty(list))
        };
        let allows_all = || {
            let allowed = array_items(&config["allow"]).filter_map(Value::as_str);
            is_empty(&config["deny"]) && is_empty(&config["blacklist"]) && covers_all_ip_addresses(allowed)
        };
        match &*plugin.kind {
            _ if plugin.is_disabled => Restriction::None,
            "ip-restriction" if allows_all() => Restriction::None,
            "response-transformer"
                if config.is_object() && ["remove", "rename", "replace"].iter().all(changes_nothing) =>
            {
                Restriction::Traffic
            }
            kind => Restriction::of_plugin_type(kind),
        }
    }

    /// Whether `key` is an authentication or access control plugin that cannot be scoped to a consumer.
    pub(crate) fn is_auth_plugin(&self, key: &ObjectKey) -> bool {
        AUTH_PLUGINS.contains(&self.kind(key))
    }

    /// Whether the plugin can be scoped to a consumer, so that it skips the other clients of a route. Only rate limiting and
    /// transformer plugins can, because any other type may restrict access.
    pub(crate) fn is_consumer_scopable(&self, key: &ObjectKey) -> bool {
        self.is_rate_limit(key) || TRANSFORMER_PLUGINS.contains(&self.kind(key))
    }

    /// Whether a plugin treats unauthenticated clients as the consumer with this name or ID.
    pub(crate) fn is_anonymous_consumer(&self, consumer: &str) -> bool {
        let mut configs = self.by_key.values().map(|plugin| &plugin.config);
        !consumer.is_empty() && configs.any(|config| config["anonymous"] == consumer)
    }

    /// Whether the plugin takes effect. An inactive plugin must not override one of the same type at a wider scope.
    pub(crate) fn is_active(&self, key: &ObjectKey, invalid: &BTreeMap<ObjectKey, Problem>) -> bool {
        let is_disabled = self.by_key.get(key).is_some_and(|plugin| plugin.is_disabled);
        !(is_disabled || invalid.contains_key(key) && self.is_rate_limit(key))
    }

    /// Removes the settings that `errors` name from the rate limiting plugin `key`. If that removes nothing, removes all
    /// settings except the limits themselves. Returns false if the plugin has another type, or if nothing could be removed.
    pub(crate) fn drop_invalid_settings(&mut self, key: &ObjectKey, errors: &[&ConfigError]) -> bool {
        let is_limit = self.is_rate_limit(key);
        let plugin = self.by_key.get_mut(key).filter(|_| is_limit);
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
            config.retain(|setting, _| WINDOW_SETTINGS.contains(&&**setting));
            effect = "the plugin's windows are enforced with default settings";
        }
        let is_reduced =
            config.len() < before && config.keys().any(|setting| WINDOW_SETTINGS.contains(&&**setting));
        if is_reduced {
            for error in errors {
                let message = format!("{} ({effect})", error_message(error));
                self.dropped_setting_messages.push((key.clone(), message));
            }
        }
        is_reduced
    }

    /// Converts a plugin to an element of `plugins` in Kong's declarative configuration. An invalid rate limiting plugin is
    /// disabled. Any other invalid plugin makes its routes reject all requests.
    pub(crate) fn to_item(&self, key: &ObjectKey, invalid: &BTreeMap<ObjectKey, Problem>) -> Item {
        let mut item = Item::section(&origin(key.0, &key.1));
        let Some(plugin) = self.by_key.get(key) else {
            return item;
        };
        let is_broken = invalid.contains_key(key);
        let closes = is_broken && !self.is_rate_limit(key);
        item.set("name", if closes { INVALID_PLUGIN } else { &plugin.kind });
        item.set("enabled", self.is_active(key, invalid));
        if !is_broken && plugin.config.is_object() {
            item.put("config", Item::of_json(&origin(key.0, &key.1), &plugin.config));
        }
        for (field, value) in plugin
            .execution_fields
            .iter()
            .filter(|(_, value)| !value.is_null())
        {
            item.put(*field, Item::of_json(&origin(key.0, &key.1), value));
        }
        item
    }

    /// Resolves the plugin references in the `annotations` of `referrer`.
    pub(crate) fn resolve_annotation(
        &self,
        referrer: &ObjectKey,
        annotations: &BTreeMap<String, String>,
        grants: &ReferenceGrants,
        warnings: &mut Vec<(ObjectKey, String)>,
    ) -> Vec<PluginRef> {
        let named = annotations.get(PLUGINS_ANNOTATION).map(String::as_str);
        self.resolve_plugin_names(referrer, named.unwrap_or_default(), grants, warnings)
    }

    /// Resolves the plugin references in the annotations of the Service `name`.
    pub(crate) fn resolve_service_plugins(
        &self,
        name: &Name,
        objects: &Objects,
        grants: &ReferenceGrants,
        warnings: &mut Vec<(ObjectKey, String)>,
    ) -> Vec<PluginRef> {
        let metadata = objects.metadata(Kind::Service, name).unwrap_or_default();
        let referrer = (Kind::Service, name.clone());
        self.resolve_annotation(&referrer, &metadata.annotations, grants, warnings)
    }

    /// Resolves a list such as `NAME, NAMESPACE:NAME`. A bare name refers to a plugin in the referrer's namespace, or else to a
    /// cluster plugin.
    pub(crate) fn resolve_plugin_names(
        &self,
        referrer: &ObjectKey,
        text: &str,
        grants: &ReferenceGrants,
        warnings: &mut Vec<(ObjectKey, String)>,
    ) -> Vec<PluginRef> {
        let (kind, Name { namespace, .. }) = referrer;
        let reference = |name: &str| {
            let (plugin_namespace, plugin) = name.split_once(':').unwrap_or((namespace, name));
            let own = (Kind::KongPlugin, Name::new(plugin_namespace, plugin));
            let shared = (Kind::KongClusterPlugin, Name::new("", plugin));
            let message = if !self.by_key.contains_key(&own) {
                if !name.contains(':') && self.by_key.contains_key(&shared) {
                    return Ok(shared);
                }
                format!(
                    "KongPlugin `{name}` not found; it may restrict access, so requests are rejected with 503"
                )
            } else if grants.permits((*kind, namespace), Kind::KongPlugin, &own.1) {
                return Ok(own);
            } else {
                let kind = kind.resource().kind;
                format!(
                    "no ReferenceGrant allows {kind} resources in namespace `{namespace}` to reference KongPlugin `{name}`; requests are rejected with 503"
                )
            };
            warnings.push((referrer.clone(), message));
            Err(MissingPlugin)
        };
        split_list(text).map(reference).collect()
    }
}

/// Finds the objects whose plugins may limit or restrict requests.
pub(crate) struct RestrictingPluginLookup {
    plugins: Plugins,
    grants: ReferenceGrants,
}

impl RestrictingPluginLookup {
    pub(crate) fn read(objects: &Objects, options: &Options) -> Self {
        // Invalid objects are reported by the translation of the plugins.
        let notes = &mut Vec::new();
        Self {
            plugins: Plugins::read(objects, options, notes),
            grants: ReferenceGrants::read(objects, notes),
        }
    }

    /// Returns the restriction by the plugins in the `annotations` of `referrer`.
    pub(crate) fn of_annotations(
        &self,
        referrer: &ObjectKey,
        annotations: &BTreeMap<String, String>,
    ) -> Restriction {
        let Self { plugins, grants } = self;
        self.strongest(&plugins.resolve_annotation(referrer, annotations, grants, &mut Vec::new()))
    }

    /// Returns the restriction by the plugins of the Service `name`.
    pub(crate) fn of_service(&self, name: &Name, objects: &Objects) -> Restriction {
        let Self { plugins, grants } = self;
        self.strongest(&plugins.resolve_service_plugins(name, objects, grants, &mut Vec::new()))
    }

    /// Returns the restriction by the plugin `name` in a filter of `referrer`.
    pub(crate) fn of_filter(&self, referrer: &ObjectKey, name: &str) -> Restriction {
        let Self { plugins, grants } = self;
        self.strongest(&plugins.resolve_plugin_names(referrer, name, grants, &mut Vec::new()))
    }

    fn strongest(&self, references: &[PluginRef]) -> Restriction {
        let restrictions = references.iter().map(|reference| match reference {
            Ok(key) => self.plugins.restriction(key),
            Err(MissingPlugin) => Restriction::Access,
        });
        restrictions.max().unwrap_or_default()
    }
}

/// The size limits for YAML in a Secret, which holds at most 1 MiB.
const SECRET_YAML_LIMITS: yaml::Bounds = yaml::Bounds {
    bytes_max: 1 << 20,
    nodes_max: 250_000,
};

/// Returns the configuration of a plugin, including the parts that `configFrom` and `configPatches` load from Secrets.
fn load_config(plugin: &Plugin, namespace: &str, objects: &Objects) -> Result<Value, String> {
    let secret = |source: &ConfigSource| {
        let reference = &source.secret_key_ref;
        let name = source.secret_name(namespace);
        let texts = objects.parse::<SecretOrConfigMap>(Kind::Secret, &name);
        let texts = texts.ok_or_else(|| format!("Secret `{name}` not found"))?;
        let key = &reference.key;
        if !texts.data.contains_key(key) {
            return Err(format!("Secret `{name}` has no key `{key}`"));
        }
        // The message omits the text, which is secret.
        let invalid = || format!("key `{key}` of Secret `{name}` is not valid JSON or YAML");
        let text = texts.decoded_value(key).ok_or_else(invalid)?;
        let checked = yaml::Budget::new(SECRET_YAML_LIMITS).check(&text);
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
        if !set_at_json_pointer(&mut config, &patch.path, value) {
            return Err(format!("invalid path `{}` in `configPatches`", patch.path));
        }
    }
    Ok(config)
}

/// Sets `value` at the JSON pointer `path` (RFC 6901), and creates missing parents. Returns false if the path is invalid.
fn set_at_json_pointer(root: &mut Value, path: &str, value: Value) -> bool {
    let mut target = root;
    if !path.is_empty() && !path.starts_with('/') {
        return false;
    }
    for step in path.split('/').skip(1) {
        let step = step.replace("~1", "/").replace("~0", "~");
        if target.is_null() {
            *target = Value::Object(serde_json::Map::new());
        }
        target = match target {
            Value::Object(entries) => entries.entry(step).or_insert(Value::Null),
            Value::Array(elements) => {
                let at = (step == "-").then_some(elements.len());
                let at = at.or_else(|| step.parse().ok());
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
    *target = value;
    true
}

/// The placeholder name that replaces an invalid plugin. Like any unknown plugin name, it makes the plugin's routes reject all
/// requests.
pub(super) const INVALID_PLUGIN: &str = "unreadable";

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
            let mut load_config = json!({"redis": {"host": "a"}, "list": [1]});
            let is_put = set_at_json_pointer(&mut load_config, path, json!(7));
            assert_eq!(is_put.then_some(load_config), expected, "{path}");
        }
    }
}
