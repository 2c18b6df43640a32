//! The set of Kong plugins that applies to a route rule.

use std::collections::{BTreeMap, BTreeSet};

use super::consumers::Consumers;
use super::plugins::{PluginRef, Plugins};
use crate::resources::ObjectKey;

/// The level at which a plugin is attached. Kong keeps separate counters for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PluginLevel {
    Route,
    Service,
    Global,
}

/// The Kong plugins that apply to one route rule, from the route and from its Services.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PluginSet {
    pub(super) route_plugins: BTreeSet<ObjectKey>,
    pub(super) service_plugins: BTreeSet<ObjectKey>,
    /// Whether all requests must be rejected, for example because a referenced plugin is missing or not permitted.
    pub(super) rejects_all_requests: bool,
    /// The namespace of the routes, if one of the plugins is scoped to consumers or groups in that namespace.
    pub(super) namespace: Option<String>,
}

impl PluginSet {
    /// Returns a message for each conflict: two rate limiting or access control plugins with the same type and level. Only one
    /// of them can run. A conflict between access control plugins sets `rejects_all_requests`.
    pub(super) fn check_conflicts(&mut self, plugins: &Plugins, consumers: &Consumers) -> Vec<String> {
        let mut messages = Vec::new();
        let none = BTreeMap::new();
        for level in [&self.route_plugins, &self.service_plugins] {
            let mut first = BTreeMap::new();
            let competes = |key: &&ObjectKey| {
                plugins.restricts_requests(key)
                    && plugins.is_active(key, &none)
                    && consumers.plugin_scopes_on_route(key, self.namespace.as_deref(), &none) == [None]
            };
            for key in level.iter().filter(competes) {
                let (kind, name) = (plugins.kind(key), &key.1);
                let winner = *first.entry(kind).or_insert(name);
                if winner == name {
                    continue;
                }
                self.rejects_all_requests |= !plugins.is_rate_limit(key);
                let effect = if plugins.is_rate_limit(key) {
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
                (Ok(plugin), PluginLevel::Route) => drop(self.route_plugins.insert(plugin.clone())),
                (Ok(plugin), _) => drop(self.service_plugins.insert(plugin.clone())),
                (Err(_), _) => self.rejects_all_requests = true,
            }
        }
    }
}
