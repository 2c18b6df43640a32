//! Reads `KongConsumer`s and `KongConsumerGroup`s, with their credential Secrets.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use weir_config::Origin;
use weir_config::document::Item;

use super::plugins::Plugins;
use crate::document::{put_unless_empty, section_of};
use crate::options::Options;
use crate::resources::spec::core::Texts;
use crate::resources::spec::kong::{Consumer, ConsumerGroup};
use crate::resources::{Grants, Kind, Name, Object, ObjectKey, Objects, Problem, origin};

/// Says of a Secret which kind of credential it is; a field says so where the label does not.
const LABEL: &str = "konghq.com/credential";
const FIELD: &str = "kongCredType";

/// The list of a consumer's ACL groups in a Kong file.
const ACLS: &str = "acls";

/// Kinds of credentials, and where a file of Kong's has them.
const CREDENTIALS: [(&str, &str); 7] = [
    ("acl", ACLS),
    ("basic-auth", "basicauth_credentials"),
    ("hmac-auth", "hmacauth_credentials"),
    ("jwt", "jwt_secrets"),
    ("key-auth", "keyauth_credentials"),
    ("mtls-auth", "mtls_auth_credentials"),
    ("oauth2", "oauth2_credentials"),
];

/// For whom a plugin is: what a file of Kong's calls it, and its name; nothing: everybody.
pub(crate) type Caller = Option<(&'static str, String)>;

/// All who can call, and the plugins that they name.
#[derive(Default)]
pub(crate) struct Callers {
    consumers: Vec<(ObjectKey, Item)>,
    groups: Vec<(ObjectKey, Item)>,
    /// By plugin: the consumers and groups that reference it, with their type and name in a Kong file.
    naming: BTreeMap<ObjectKey, BTreeSet<(&'static str, String, ObjectKey)>>,
    /// The plugins in `naming` that a reference may scope on a route.
    scopable: BTreeSet<ObjectKey>,
    /// Consumers and groups that are left out, such as those whose name belongs to an older one.
    pub(crate) rejected: BTreeMap<ObjectKey, Problem>,
    /// Plugin and credential references that have no effect.
    pub(crate) unenforced: Vec<(ObjectKey, String)>,
    /// Consumers and groups that reference a missing plugin, by their type and name in a Kong file.
    lacking: BTreeSet<(&'static str, String)>,
}

impl Callers {
    pub(crate) fn read(
        objects: &Objects,
        plugins: &Plugins,
        grants: &Grants,
        options: &Options,
        notes: &mut Vec<String>,
    ) -> Self {
        let mut callers = Self::default();
        let mut owners = BTreeMap::new();
        let mut register = |callers: &mut Self,
                            key: &ObjectKey,
                            annotations: &BTreeMap<_, _>,
                            word,
                            name: &str| {
            let owner: &ObjectKey = owners
                .entry((word, name.to_owned()))
                .or_insert_with(|| key.clone());
            if owner != key {
                let message = format!(
                    "the name `{name}` is already used by the older {}",
                    origin(owner.0, &owner.1)
                );
                callers
                    .rejected
                    .insert(key.clone(), Problem::new("Invalid", message));
                return;
            }
            for reference in plugins.named_by(key, annotations, grants, &mut Vec::new()) {
                let message = match reference {
                    Ok(plugin) if !plugins.authenticates(&plugin) => {
                        if plugins.is_scopable(&plugin) {
                            callers.scopable.insert(plugin.clone());
                        }
                        let naming = callers.naming.entry(plugin).or_default();
                        naming.insert((word, name.to_owned(), key.clone()));
                        continue;
                    }
                    // These run before the consumer is known.
                    Ok(plugin) => format!(
                        "plugin `{}` cannot be scoped to a consumer; the reference is ignored",
                        plugin.1
                    ),
                    Err(_) => {
                        callers.lacking.insert((word, name.to_owned()));
                        let who = if word == "consumer" {
                            "the consumer"
                        } else {
                            "the group's consumers"
                        };
                        format!(
                            "`konghq.com/plugins` references a plugin that is missing or not permitted; it may restrict access, so {who} cannot authenticate"
                        )
                    }
                };
                callers.unenforced.push((key.clone(), message));
            }
        };
        for object in oldest_first::<ConsumerGroup>(objects, Kind::KongConsumerGroup, options, notes) {
            let (key, name) = ((Kind::KongConsumerGroup, object.name.clone()), &object.name.name);
            register(
                &mut callers,
                &key,
                &object.metadata.annotations,
                "consumer_group",
                name,
            );
            let item = section_of(&origin(key.0, &key.1), &[("name", name)]);
            callers.groups.push((key, item));
        }
        for object in oldest_first::<Consumer>(objects, Kind::KongConsumer, options, notes) {
            let key = (Kind::KongConsumer, object.name.clone());
            let name = object.spec.name();
            register(&mut callers, &key, &object.metadata.annotations, "consumer", name);
            let item = consumer(&object, objects, plugins, &mut callers);
            callers.consumers.push((key, item));
        }
        callers
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.consumers.is_empty() && self.groups.is_empty()
    }

    /// Whether the reference of `caller` scopes `plugin` on the routes of `namespace`.
    fn scopes(&self, caller: &ObjectKey, plugin: &ObjectKey, namespace: &str) -> bool {
        self.scopable.contains(plugin) && caller.1.namespace == namespace
    }

    /// Whether any reference scopes `plugin` on the routes of `namespace`.
    pub(crate) fn is_scoped(&self, plugin: &ObjectKey, namespace: &str) -> bool {
        let mut references = self.naming.get(plugin).into_iter().flatten();
        references.any(|(.., caller)| self.scopes(caller, plugin, namespace))
    }

    /// Messages for the consumers and groups whose reference does not scope `plugin` on the routes of `namespace`.
    pub(crate) fn unscoped(&self, plugin: &ObjectKey, namespace: &str) -> Vec<(ObjectKey, String)> {
        let reason = if self.scopable.contains(plugin) {
            "on routes in other namespaces"
        } else {
            "because it is not a rate limiting or transformer plugin; it applies to all clients of its routes"
        };
        let message = || {
            format!(
                "plugin `{}` is not scoped to this consumer or group {reason}",
                plugin.1
            )
        };
        let references = self.naming.get(plugin).into_iter().flatten();
        references
            .filter(|(.., caller)| !self.scopes(caller, plugin, namespace))
            .map(|(.., caller)| (caller.clone(), message()))
            .collect()
    }

    /// The clients that `plugin` applies to on a route. Only references from `namespace` count.
    pub(crate) fn on_route(
        &self,
        plugin: &ObjectKey,
        namespace: Option<&str>,
        broken: &BTreeMap<ObjectKey, Problem>,
    ) -> Vec<Caller> {
        match namespace.filter(|namespace| self.is_scoped(plugin, namespace)) {
            Some(namespace) => self.referring(plugin, |other| other == namespace, broken),
            None => vec![None],
        }
    }

    /// The consumers that reference `plugin`, or else the groups, in the namespaces that `is_selected` accepts.
    pub(crate) fn referring(
        &self,
        plugin: &ObjectKey,
        is_selected: impl Fn(&str) -> bool,
        broken: &BTreeMap<ObjectKey, Problem>,
    ) -> Vec<Caller> {
        let references = self.naming.get(plugin).into_iter().flatten();
        let references = references.filter(|(.., caller)| is_selected(&caller.1.namespace));
        // A consumer must not switch off the plugin of a group in another namespace.
        let consumers = references.clone().filter(|(word, ..)| *word == "consumer");
        let with_consumers: BTreeSet<_> = consumers.map(|(.., caller)| &caller.1.namespace).collect();
        let named = references.filter(|(word, _, caller)| {
            (*word == "consumer" || !with_consumers.contains(&caller.1.namespace))
                && !broken.contains_key(caller)
        });
        named.map(|(word, name, _)| Some((*word, name.clone()))).collect()
    }

    /// The plugins that they name.
    pub(crate) fn plugins(&self) -> impl Iterator<Item = &ObjectKey> {
        self.naming.keys()
    }

    /// All of them.
    pub(crate) fn objects(&self) -> impl Iterator<Item = &ObjectKey> {
        self.consumers.iter().chain(&self.groups).map(|(key, _)| key)
    }

    /// Adds those to `file` that are not `broken`.
    pub(crate) fn put_into(&self, file: &mut Item, broken: &BTreeMap<ObjectKey, Problem>) {
        for (key, all) in [("consumers", &self.consumers), ("consumer_groups", &self.groups)] {
            let sound = all.iter().filter(|(key, _)| !broken.contains_key(key));
            let sound = sound.map(|(_, item)| item.clone());
            put_unless_empty(file, key, Item::list(&Origin::Nowhere, sound));
        }
    }
}

/// The objects of `kind` that this controller manages. Of two with the same name or credential, the first wins.
fn oldest_first<'o, S: DeserializeOwned>(
    objects: &'o Objects,
    kind: Kind,
    options: &Options,
    notes: &mut Vec<String>,
) -> Vec<Object<'o, S>> {
    let mut all = objects.all_flat::<S>(kind, notes);
    all.retain(|object| options.is_own(&object.metadata.annotations));
    all.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));
    all
}

/// As an element of `consumers`.
fn consumer(
    object: &Object<'_, Consumer>,
    objects: &Objects,
    plugins: &Plugins,
    callers: &mut Callers,
) -> Item {
    let origin = &origin(Kind::KongConsumer, object.name);
    let Consumer {
        username,
        custom_id,
        credentials,
        groups,
    } = &object.spec;
    let mut item = Item::section(origin);
    for (key, text) in [
        ("username", username),
        ("custom_id", custom_id),
        ("id", &object.metadata.uid),
    ] {
        if !text.is_empty() {
            item.set(key, text);
        }
    }
    put_unless_empty(&mut item, "groups", Item::texts(origin, groups));
    let mut by_kind = BTreeMap::<_, Vec<_>>::new();
    let key = (Kind::KongConsumer, object.name.clone());
    let lacks = |word, name: &str| callers.lacking.contains(&(word, name.to_owned()));
    // The reasons why it must not authenticate.
    let mut barriers = Vec::new();
    if lacks("consumer", object.spec.name()) || groups.iter().any(|group| lacks("consumer_group", group)) {
        barriers.push("a plugin of the consumer or of one of its groups is missing, so the consumer cannot authenticate".to_owned());
    }
    for secret in credentials {
        let name = Name::new(&*object.name.namespace, &**secret);
        let texts = objects.read::<Texts>(Kind::Secret, &name);
        let list = texts.as_ref().and_then(list_of);
        if let Some((list, credential)) = list
            .zip(texts)
            .and_then(|(list, texts)| Some((list, credential(&texts, list, origin)?)))
        {
            by_kind.entry(list).or_default().push(credential);
        } else if list.is_some_and(|list| list != ACLS) {
            let message = format!("credential Secret `{name}` is invalid, and is ignored");
            callers.unenforced.push((key.clone(), message));
        } else {
            barriers.push(format!(
                "credential Secret `{name}` is missing or invalid; it may hold an ACL group that is denied, so the consumer cannot authenticate"
            ));
        }
    }
    if let Some(first) = barriers.first() {
        // Clients need no credentials to become the anonymous consumer.
        if [username, custom_id, &object.metadata.uid]
            .iter()
            .any(|name| plugins.is_anonymous(name))
        {
            callers.rejected.insert(key, Problem::new("Invalid", first));
        } else {
            callers
                .unenforced
                .extend(barriers.into_iter().map(|message| (key.clone(), message)));
        }
        // The consumer itself remains, so that rules that name it stay valid.
        by_kind.retain(|list, _| *list == ACLS);
    }
    for (list, credentials) in by_kind {
        item.put(list, Item::list(origin, credentials));
    }
    item
}

/// The list in [`CREDENTIALS`] for the type of `secret`.
fn list_of(secret: &Texts) -> Option<&'static str> {
    let label = secret.metadata.labels.get(LABEL).cloned();
    let kind = label.or_else(|| secret.decoded(FIELD))?;
    let (_, list) = CREDENTIALS.into_iter().find(|(known, _)| *known == kind)?;
    Some(list)
}

/// `secret` as an element of `list`; `None` if it is invalid.
fn credential(secret: &Texts, list: &str, origin: &Origin) -> Option<Item> {
    if secret.data.is_empty() || list == ACLS && secret.decoded("group")?.is_empty() {
        return None;
    }
    let mut item = Item::section(origin);
    for key in secret.data.keys().filter(|key| *key != FIELD) {
        item.set(key, secret.decoded(key)?);
    }
    Some(item)
}
