//! Reads `KongConsumer`s and `KongConsumerGroup`s, with their credential Secrets.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use weir_config::Origin;
use weir_config::document::Item;

use super::plugins::Plugins;
use crate::document::{put_unless_empty, section_of};
use crate::options::Options;
use crate::resources::spec::core::SecretOrConfigMap;
use crate::resources::spec::kong::{Consumer, ConsumerGroup};
use crate::resources::{Kind, Name, ObjectKey, Objects, ParsedObject, Problem, ReferenceGrants, origin};

/// The label that gives the credential type of a Secret, and the data key that is used if the label is missing.
const CREDENTIAL_LABEL: &str = "konghq.com/credential";
const CREDENTIAL_TYPE_FIELD: &str = "kongCredType";

/// The key of a consumer's ACL groups in a Kong file.
const ACLS_KEY: &str = "acls";

/// The credential types, each with the key of its list in a Kong file.
const LIST_KEY_BY_CREDENTIAL_TYPE: [(&str, &str); 7] = [
    ("acl", ACLS_KEY),
    ("basic-auth", "basicauth_credentials"),
    ("hmac-auth", "hmacauth_credentials"),
    ("jwt", "jwt_secrets"),
    ("key-auth", "keyauth_credentials"),
    ("mtls-auth", "mtls_auth_credentials"),
    ("oauth2", "oauth2_credentials"),
];

/// The consumer or group that a plugin is scoped to, identified by its type and name in Kong's declarative configuration.
/// `None` means that the plugin applies to all clients.
pub(crate) type ConsumerScope = Option<(&'static str, String)>;

/// All Kong consumers and consumer groups, and the plugins that they reference.
#[derive(Default)]
pub(crate) struct Consumers {
    consumers: Vec<(ObjectKey, Item)>,
    groups: Vec<(ObjectKey, Item)>,
    /// The consumers and groups that reference each plugin. Each entry has the type and name used in Kong's declarative
    /// configuration, and the object key.
    plugin_referrers: BTreeMap<ObjectKey, BTreeSet<(&'static str, String, ObjectKey)>>,
    /// The referenced plugins that can be scoped to consumers. On a route, such a plugin may apply only to the consumers that
    /// reference it.
    consumer_scopable_plugins: BTreeSet<ObjectKey>,
    /// The consumers and groups that are omitted, for example because an older one has the same name.
    pub(crate) rejected: BTreeMap<ObjectKey, Problem>,
    /// Messages about plugin and credential references that have no effect.
    pub(crate) unenforced: Vec<(ObjectKey, String)>,
    /// Consumers and groups that reference a missing plugin, by their type and name in a Kong file.
    with_missing_plugin: BTreeSet<(&'static str, String)>,
}

impl Consumers {
    pub(crate) fn read(
        objects: &Objects,
        plugins: &Plugins,
        grants: &ReferenceGrants,
        options: &Options,
        notes: &mut Vec<String>,
    ) -> Self {
        let mut consumers = Self::default();
        let mut owners = BTreeMap::new();
        let mut register = |consumers: &mut Self,
                            key: &ObjectKey,
                            annotations: &BTreeMap<_, _>,
                            scope_key,
                            name: &str| {
            let owner = owners.entry((scope_key, name.to_owned()));
            let owner: &ObjectKey = owner.or_insert_with(|| key.clone());
            if owner != key {
                let older = origin(owner.0, &owner.1);
                let message = format!("the name `{name}` is already used by the older {older}");
                let problem = Problem::new("Invalid", message);
                consumers.rejected.insert(key.clone(), problem);
                return;
            }
            for reference in plugins.resolve_annotation(key, annotations, grants, &mut Vec::new()) {
                let message = match reference {
                    Ok(plugin) if !plugins.is_auth_plugin(&plugin) => {
                        if plugins.is_consumer_scopable(&plugin) {
                            consumers.consumer_scopable_plugins.insert(plugin.clone());
                        }
                        let naming = consumers.plugin_referrers.entry(plugin).or_default();
                        naming.insert((scope_key, name.to_owned(), key.clone()));
                        continue;
                    }
                    // Authentication plugins run before the consumer is known.
                    Ok((_, plugin)) => {
                        format!("plugin `{plugin}` cannot be scoped to a consumer; the reference is ignored")
                    }
                    Err(_) => {
                        consumers.with_missing_plugin.insert((scope_key, name.to_owned()));
                        let subject = if scope_key == "consumer" {
                            "the consumer"
                        } else {
                            "the group's consumers"
                        };
                        format!(
                            "`konghq.com/plugins` references a plugin that is missing or not permitted; it may restrict access, so {subject} cannot authenticate"
                        )
                    }
                };
                consumers.unenforced.push((key.clone(), message));
            }
        };
        for object in parse_oldest_first::<ConsumerGroup>(objects, Kind::KongConsumerGroup, options, notes) {
            let (key, name) = ((Kind::KongConsumerGroup, object.name.clone()), &object.name.name);
            let annotations = &object.metadata.annotations;
            register(&mut consumers, &key, annotations, "consumer_group", name);
            let item = section_of(&origin(key.0, &key.1), &[("name", name)]);
            consumers.groups.push((key, item));
        }
        for object in parse_oldest_first::<Consumer>(objects, Kind::KongConsumer, options, notes) {
            let key = (Kind::KongConsumer, object.name.clone());
            let (name, annotations) = (object.spec.name(), &object.metadata.annotations);
            register(&mut consumers, &key, annotations, "consumer", name);
            let item = consumer_item(&object, objects, plugins, &mut consumers);
            consumers.consumers.push((key, item));
        }
        consumers
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.consumers.is_empty() && self.groups.is_empty()
    }

    /// Whether the reference from the consumer or group `caller` scopes `plugin` to that caller on the routes of `namespace`.
    fn is_plugin_scoped_to(&self, caller: &ObjectKey, plugin: &ObjectKey, namespace: &str) -> bool {
        self.consumer_scopable_plugins.contains(plugin) && caller.1.namespace == namespace
    }

    /// Whether `plugin` is restricted to specific consumers or groups on the routes of `namespace`.
    pub(crate) fn is_plugin_consumer_scoped(&self, plugin: &ObjectKey, namespace: &str) -> bool {
        let mut references = self.plugin_referrers.get(plugin).into_iter().flatten();
        references.any(|(.., caller)| self.is_plugin_scoped_to(caller, plugin, namespace))
    }

    /// Returns a warning for each consumer or group whose reference to `plugin` fails to scope the plugin on the routes of
    /// `namespace`.
    pub(crate) fn scope_warnings(&self, plugin: &ObjectKey, namespace: &str) -> Vec<(ObjectKey, String)> {
        let reason = if self.consumer_scopable_plugins.contains(plugin) {
            "on routes in other namespaces"
        } else {
            "because it is not a rate limiting or transformer plugin; it applies to all clients of its routes"
        };
        let name = &plugin.1;
        let message = || format!("plugin `{name}` is not scoped to this consumer or group {reason}");
        let references = self.plugin_referrers.get(plugin).into_iter().flatten();
        let unscoped = references.filter(|(.., caller)| !self.is_plugin_scoped_to(caller, plugin, namespace));
        unscoped.map(|(.., caller)| (caller.clone(), message())).collect()
    }

    /// Returns the clients that `plugin` applies to on a route. Only references from `namespace` count.
    pub(crate) fn plugin_scopes_on_route(
        &self,
        plugin: &ObjectKey,
        namespace: Option<&str>,
        invalid: &BTreeMap<ObjectKey, Problem>,
    ) -> Vec<ConsumerScope> {
        match namespace.filter(|namespace| self.is_plugin_consumer_scoped(plugin, namespace)) {
            Some(namespace) => self.consumers_referencing(plugin, |other| other == namespace, invalid),
            None => vec![None],
        }
    }

    /// Returns the consumers that reference `plugin`, in the namespaces for which `is_selected` is true. If a namespace has no
    /// such consumer, returns its groups that reference `plugin` instead.
    pub(crate) fn consumers_referencing(
        &self,
        plugin: &ObjectKey,
        is_selected: impl Fn(&str) -> bool,
        invalid: &BTreeMap<ObjectKey, Problem>,
    ) -> Vec<ConsumerScope> {
        let references = self.plugin_referrers.get(plugin).into_iter().flatten();
        let references = references.filter(|(.., caller)| is_selected(&caller.1.namespace));
        // A consumer must not switch off the plugin of a group in another namespace.
        let consumers = references.clone().filter(|(scope, ..)| *scope == "consumer");
        let with_consumers: BTreeSet<_> = consumers.map(|(.., caller)| &caller.1.namespace).collect();
        let named = references.filter(|(scope_key, _, caller)| {
            (*scope_key == "consumer" || !with_consumers.contains(&caller.1.namespace))
                && !invalid.contains_key(caller)
        });
        let scopes = named.map(|(scope_key, name, _)| Some((*scope_key, name.clone())));
        scopes.collect()
    }

    /// Returns the plugins that consumers and groups reference.
    pub(crate) fn plugins(&self) -> impl Iterator<Item = &ObjectKey> {
        self.plugin_referrers.keys()
    }

    /// Returns the keys of all consumers and groups.
    pub(crate) fn object_keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.consumers.iter().chain(&self.groups).map(|(key, _)| key)
    }

    /// Adds the consumers and groups that are not in `invalid` to the Kong `file`.
    pub(crate) fn add_to_declarative_config(&self, file: &mut Item, invalid: &BTreeMap<ObjectKey, Problem>) {
        for (key, all) in [("consumers", &self.consumers), ("consumer_groups", &self.groups)] {
            let valid = all.iter().filter(|(key, _)| !invalid.contains_key(key));
            let valid = valid.map(|(_, item)| item.clone());
            put_unless_empty(file, key, Item::list(&Origin::Nowhere, valid));
        }
    }
}

/// Returns the objects of `kind` that this controller manages, oldest first. If two objects have the same name or credential,
/// the older one wins.
fn parse_oldest_first<'o, S: DeserializeOwned>(
    objects: &'o Objects,
    kind: Kind,
    options: &Options,
    notes: &mut Vec<String>,
) -> Vec<ParsedObject<'o, S>> {
    let mut all = objects.parse_all_top_level::<S>(kind, notes);
    all.retain(|object| options.manages_ingress_class(&object.metadata.annotations));
    all.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));
    all
}

/// Converts a `KongConsumer` to an element of `consumers` in a Kong file.
fn consumer_item(
    object: &ParsedObject<'_, Consumer>,
    objects: &Objects,
    plugins: &Plugins,
    consumers: &mut Consumers,
) -> Item {
    let origin = &origin(Kind::KongConsumer, object.name);
    let (username, custom_id, groups) = (&object.spec.username, &object.spec.custom_id, &object.spec.groups);
    let mut item = Item::section(origin);
    let uid = &object.metadata.uid;
    for (key, text) in [("username", username), ("custom_id", custom_id), ("id", uid)] {
        if !text.is_empty() {
            item.set(key, text);
        }
    }
    put_unless_empty(&mut item, "groups", Item::texts(origin, groups));
    let mut by_kind = BTreeMap::<_, Vec<_>>::new();
    let key = (Kind::KongConsumer, object.name.clone());
    let incomplete = &consumers.with_missing_plugin;
    let lacks = |scope_key, name: &str| incomplete.contains(&(scope_key, name.to_owned()));
    // The reasons why the consumer must not authenticate.
    let mut blockers = Vec::new();
    if lacks("consumer", object.spec.name()) || groups.iter().any(|group| lacks("consumer_group", group)) {
        blockers.push("a plugin of the consumer or of one of its groups is missing, so the consumer cannot authenticate".to_owned());
    }
    for secret in &object.spec.credentials {
        let name = Name::new(&*object.name.namespace, &**secret);
        let texts = objects.parse::<SecretOrConfigMap>(Kind::Secret, &name);
        let list = texts.as_ref().and_then(credential_list_key);
        if let (Some(list), Some(texts)) = (list, texts)
            && let Some(credential_item) = credential_item(&texts, list, origin)
        {
            by_kind.entry(list).or_default().push(credential_item);
        } else if list.is_some_and(|list| list != ACLS_KEY) {
            let message = format!("credential Secret `{name}` is invalid, and is ignored");
            consumers.unenforced.push((key.clone(), message));
        } else {
            blockers.push(format!(
                "credential Secret `{name}` is missing or invalid; it may hold an ACL group that is denied, so the consumer cannot authenticate"
            ));
        }
    }
    if let Some(first) = blockers.first() {
        // Clients become the anonymous consumer without credentials, so that consumer must be rejected entirely.
        let names = [username, custom_id, uid];
        if names.iter().any(|name| plugins.is_anonymous_consumer(name)) {
            consumers.rejected.insert(key, Problem::new("Invalid", first));
        } else {
            let messages = blockers.into_iter().map(|message| (key.clone(), message));
            consumers.unenforced.extend(messages);
        }
        // The consumer itself remains, so that rules that name it stay valid.
        by_kind.retain(|list, _| *list == ACLS_KEY);
    }
    for (list, credentials) in by_kind {
        item.put(list, Item::list(origin, credentials));
    }
    item
}

/// Returns the key of the Kong credential list that `secret` belongs in.
fn credential_list_key(secret: &SecretOrConfigMap) -> Option<&'static str> {
    let label = secret.metadata.labels.get(CREDENTIAL_LABEL).cloned();
    let kind = label.or_else(|| secret.decoded_value(CREDENTIAL_TYPE_FIELD))?;
    let mut lists = LIST_KEY_BY_CREDENTIAL_TYPE.into_iter();
    lists.find(|(known, _)| *known == kind).map(|(_, list)| list)
}

/// Converts `secret` to an element of the credential list `list`; `None` if it is invalid.
fn credential_item(secret: &SecretOrConfigMap, list: &str, origin: &Origin) -> Option<Item> {
    if secret.data.is_empty() || list == ACLS_KEY && secret.decoded_value("group")?.is_empty() {
        return None;
    }
    let mut item = Item::section(origin);
    for key in secret.data.keys().filter(|key| *key != CREDENTIAL_TYPE_FIELD) {
        item.set(key, secret.decoded_value(key)?);
    }
    Some(item)
}
