//! The set of plugins that applies to a route rule. Rules with the same set form a class.

use std::collections::{BTreeMap, BTreeSet};

use super::consumers::Consumers;
use super::plugins::{Plugins, PluginRef};
use crate::resources::ObjectKey;

/// The kind of attachment of a plugin. Kong keeps separate counters for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PluginLevel {
    Route,
    Service,
    Global,
}

/// The plugins of a rule of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PluginSet {
    pub(super) route: BTreeSet<ObjectKey>,
    pub(super) service: BTreeSet<ObjectKey>,
    /// A referenced plugin is missing or not permitted, and may restrict access.
    pub(super) is_closed: bool,
    /// The namespace of its routes, if consumers or groups there scope one of its plugins.
    pub(super) namespace: Option<String>,
}

impl PluginSet {
    /// Finds protective plugins of one type at one level, of which only one can run, and returns messages about them. A conflict
    /// between access rules closes the class.
    pub(super) fn check_conflicts(&mut self, plugins: &Plugins, consumers: &Consumers) -> Vec<String> {
        let mut messages = Vec::new();
        let none = BTreeMap::new();
        for level in [&self.route, &self.service] {
            let mut first = BTreeMap::new();
            let competes = |key: &&ObjectKey| {
                plugins.protects(key)
                    && plugins.is_active(key, &none)
                    && consumers.route_scopes(key, self.namespace.as_deref(), &none) == [None]
            };
            for key in level.iter().filter(competes) {
                let (kind, name) = (plugins.kind(key), &key.1);
                let winner = *first.entry(kind).or_insert(name);
                if winner == name {
                    continue;
                }
                self.is_closed |= !plugins.is_limit(key);
                let effect = if plugins.is_limit(key) {
                    "only the first is enforced"
                } else {
                    "requests are rejected with 503"
                };
                messages.push(format!(
                    "plugins `{winner}` and `{name}` both have type {kind}; {effect}"
                ));
            }
        }
        messages
    }

    pub(super) fn add(&mut self, references: &[PluginRef], level: PluginLevel) {
        for reference in references {
            match (reference, level) {
                (Ok(plugin), PluginLevel::Route) => drop(self.route.insert(plugin.clone())),
                (Ok(plugin), _) => drop(self.service.insert(plugin.clone())),
                (Err(_), _) => self.is_closed = true,
            }
        }
    }
}
