//! Limits and access rules that are not enforced as written. Statuses, Events, `weir status` and metrics all report this one list.

use std::collections::{BTreeMap, BTreeSet};

use crate::resources::{Kind, Name, ObjectKey};

/// The maximum number of messages per object, because a status condition has a limited size.
const MESSAGES_PER_OBJECT_MAX: usize = 8;

/// An object with a limit or access rule that is not enforced as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnenforcedObject {
    /// The object's kind.
    pub kind: Kind,
    /// The object's name.
    pub name: Name,
    /// The problems and their effects.
    pub message: String,
}

/// Collects messages about unenforced limits and access rules, by object.
#[derive(Debug, Default)]
pub(crate) struct UnenforcedMessages(BTreeMap<ObjectKey, BTreeSet<String>>);

impl UnenforcedMessages {
    pub(crate) fn add(&mut self, key: ObjectKey, message: String) {
        let messages = self.0.entry(key).or_default();
        if messages.len() < MESSAGES_PER_OBJECT_MAX {
            messages.insert(message);
        }
    }

    pub(crate) fn extend(&mut self, entries: impl IntoIterator<Item = (ObjectKey, String)>) {
        entries
            .into_iter()
            .for_each(|(key, message)| self.add(key, message));
    }

    /// Returns all messages about the object `key`, joined into one.
    pub(crate) fn message_for(&self, key: &ObjectKey) -> Option<String> {
        self.0.get(key).map(join_messages)
    }

    pub(crate) fn into_list(self) -> Vec<UnenforcedObject> {
        let entry = |((kind, name), messages)| UnenforcedObject {
            kind,
            name,
            message: join_messages(&messages),
        };
        self.0.into_iter().map(entry).collect()
    }
}

fn join_messages(messages: &BTreeSet<String>) -> String {
    messages.iter().map(String::as_str).collect::<Vec<_>>().join(". ")
}
