//! `KongConsumer` and `KongConsumerGroup`, with the credentials that Secrets hold.

use std::collections::{BTreeMap, BTreeSet};

use weir_settings::config::Origin;
use weir_settings::document::Item;

use super::plugins::Plugins;
use crate::answer::Options;
use crate::conditions::Problem;
use crate::grants::Grants;
use crate::objects::{Kind, Name, ObjectKey, Objects, origin};
use crate::types;
use crate::types::core::Texts;
use crate::types::kong::{Consumer, ConsumerGroup};

/// Says of a Secret which kind of credential it is; a field says so where the label does not.
const LABEL: &str = "konghq.com/credential";
const FIELD: &str = "kongCredType";

/// Kinds of credentials, and where a file of Kong's has them.
const CREDENTIALS: [(&str, &str); 7] = [
    ("acl", "acls"),
    ("basic-auth", "basicauth_credentials"),
    ("hmac-auth", "hmacauth_credentials"),
    ("jwt", "jwt_secrets"),
    ("key-auth", "keyauth_credentials"),
    ("mtls-auth", "mtls_auth_credentials"),
    ("oauth2", "oauth2_credentials"),
];

/// For whom a plugin is: what a file of Kong's calls it, and its name; nothing: everybody.
pub(super) type Caller = Option<(&'static str, String)>;

/// All who can call, and the plugins that they name.
#[derive(Default)]
pub(super) struct Callers {
    consumers: Vec<(ObjectKey, Item)>,
    groups: Vec<(ObjectKey, Item)>,
    naming: BTreeMap<ObjectKey, BTreeSet<(&'static str, String)>>,
}

impl Callers {
    pub(super) fn read(
        objects: &Objects,
        plugins: &Plugins,
        grants: &Grants,
        options: &Options,
        notes: &mut Vec<String>,
    ) -> Self {
        let mut callers = Self::default();
        // What they name in vain would be for them alone.
        let ignored = &mut Vec::new();
        let mut name = |key: &ObjectKey, annotations: &BTreeMap<_, _>, word, name: &str| {
            for plugin in plugins
                .named_by(key, annotations, grants, ignored)
                .into_iter()
                .flatten()
            {
                let naming = callers.naming.entry(plugin).or_default();
                naming.insert((word, name.to_owned()));
            }
        };
        for object in types::all_flat::<ConsumerGroup>(objects, Kind::KongConsumerGroup, notes) {
            if options.is_own(&object.metadata.annotations) {
                let key = (Kind::KongConsumerGroup, object.name.clone());
                name(
                    &key,
                    &object.metadata.annotations,
                    "consumer_group",
                    &object.name.name,
                );
                let mut item = Item::section(&origin(key.0, &key.1));
                item.set("name", &object.name.name);
                callers.groups.push((key, item));
            }
        }
        for object in types::all_flat::<Consumer>(objects, Kind::KongConsumer, notes) {
            if options.is_own(&object.metadata.annotations) {
                let key = (Kind::KongConsumer, object.name.clone());
                let Consumer {
                    username, custom_id, ..
                } = &object.spec;
                let called = if username.is_empty() { custom_id } else { username };
                name(&key, &object.metadata.annotations, "consumer", called);
                let item = consumer(&object, &origin(key.0, &key.1), objects);
                callers.consumers.push((key, item));
            }
        }
        callers
    }

    pub(super) fn is_empty(&self) -> bool {
        self.consumers.is_empty() && self.groups.is_empty()
    }

    /// For whom the plugin at `key` is: consumers before groups, and everybody where nobody names it.
    pub(super) fn with(&self, key: &ObjectKey) -> Vec<Caller> {
        let Some(naming) = self.naming.get(key) else {
            return vec![None];
        };
        let has_consumers = naming.iter().any(|(word, _)| *word == "consumer");
        let named = naming
            .iter()
            .filter(|(word, _)| !has_consumers || *word == "consumer");
        named.cloned().map(Some).collect()
    }

    /// The plugins that they name.
    pub(super) fn plugins(&self) -> impl Iterator<Item = &ObjectKey> {
        self.naming.keys()
    }

    /// All of them.
    pub(super) fn objects(&self) -> impl Iterator<Item = &ObjectKey> {
        self.consumers.iter().chain(&self.groups).map(|(key, _)| key)
    }

    /// Adds those to `file` that are not `broken`.
    pub(super) fn put_into(&self, file: &mut Item, broken: &BTreeMap<ObjectKey, Problem>) {
        for (key, all) in [("consumers", &self.consumers), ("consumer_groups", &self.groups)] {
            let sound = all.iter().filter(|(key, _)| !broken.contains_key(key));
            let sound: Vec<_> = sound.map(|(_, item)| item.clone()).collect();
            if !sound.is_empty() {
                file.put(key, Item::list(&Origin::Nowhere, sound));
            }
        }
    }
}

/// As an element of `consumers`.
fn consumer(object: &types::Object<'_, Consumer>, origin: &Origin, objects: &Objects) -> Item {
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
    if !groups.is_empty() {
        item.put("groups", Item::texts(origin, groups));
    }
    let mut by_kind = BTreeMap::<_, Vec<_>>::new();
    for secret in credentials {
        let name = Name::new(&*object.name.namespace, &**secret);
        if let Some((list, credential)) = credential(&name, origin, objects) {
            by_kind.entry(list).or_default().push(credential);
        }
    }
    for (list, credentials) in by_kind {
        item.put(list, Item::list(origin, credentials));
    }
    item
}

/// The credential that a Secret holds, and the list that it belongs to; `None` for what proves nothing.
fn credential(name: &Name, origin: &Origin, objects: &Objects) -> Option<(&'static str, Item)> {
    let secret: Texts = objects.read(Kind::Secret, name)?;
    if secret.data.is_empty() {
        return None;
    }
    let label = secret.metadata.labels.get(LABEL).cloned();
    let kind = label.or_else(|| secret.decoded(FIELD))?;
    let (_, list) = CREDENTIALS.into_iter().find(|(known, _)| *known == kind)?;
    let mut item = Item::section(origin);
    for key in secret.data.keys().filter(|key| *key != FIELD) {
        item.set(key, secret.decoded(key)?);
    }
    Some((list, item))
}
