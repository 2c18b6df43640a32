//! Builds a Kong declarative configuration file with one route for each plugin set.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;
use weir_config::{ConfigErrors, Origin};
use weir_kong::{SyncPolicyMapping, convert_tree};

use super::consumers::Consumers;
use super::plugin_set::{PluginLevel, PluginSet};
use super::plugins::{INVALID_PLUGIN, Plugins};
use crate::document::section_of;
use crate::resources::{ObjectKey, Problem};
use crate::validation::error_message;

/// Builds a Kong declarative configuration file from the plugins and consumers.
pub(super) struct KongFileBuilder<'r> {
    pub(super) plugins: &'r mut Plugins,
    pub(super) consumers: &'r Consumers,
    pub(super) plugin_sets: &'r [PluginSet],
    /// Each plugin of a route or Service, with the namespace of that route.
    pub(super) plugin_namespaces: &'r BTreeSet<(ObjectKey, String)>,
}

/// The attachment level of each plugin, by plugin set index and plugin.
pub(super) type PluginLevels = BTreeMap<(usize, ObjectKey), PluginLevel>;

impl KongFileBuilder<'_> {
    /// Builds the Kong file, without the `invalid` objects.
    pub(super) fn to_file(&self, invalid: &BTreeMap<ObjectKey, Problem>) -> (Item, PluginLevels) {
        let origin = Origin::Nowhere;
        let mut file = section_of(&origin, &[("_format_version", &"3.0")]);
        let numbers = 0..self.plugin_sets.len();
        let services = numbers.clone().map(|number| {
            let name = format!("s{number}");
            section_of(&origin, &[("name", &name), ("host", &format!("{name}.invalid"))])
        });
        file.put("services", Item::list(&origin, services));
        let routes = numbers.map(|number| {
            let mut route = section_of(&origin, &[("name", &format!("r{number}"))]);
            route.put("hosts", Item::texts(&origin, [format!("r{number}.invalid")]));
            route.set("service", format!("s{number}"));
            route.set("strip_path", false);
            route.set("preserve_host", true);
            route
        });
        file.put("routes", Item::list(&origin, routes));
        self.consumers.add_to_declarative_config(&mut file, invalid);
        let (plugins, levels) = self.plugin_instances(invalid);
        file.put("plugins", Item::list(&origin, plugins));
        (file, levels)
    }

    /// Returns an instance of each plugin for each plugin set, consumer and group. As in Kong's controller, a plugin that both
    /// a consumer and a route reference applies only to their combination.
    fn plugin_instances(&self, invalid: &BTreeMap<ObjectKey, Problem>) -> (Vec<Item>, PluginLevels) {
        let (mut plugin_instances, mut levels) = (Vec::new(), PluginLevels::new());
        let mut taken = BTreeSet::new();
        // A route's plugin overrides that of its Service.
        for level in [PluginLevel::Route, PluginLevel::Service] {
            for (number, class) in self.plugin_sets.iter().enumerate() {
                let named = if level == PluginLevel::Route {
                    &class.route_plugins
                } else {
                    &class.service_plugins
                };
                for key in named {
                    let namespace = class.namespace.as_deref();
                    for caller in &self.consumers.plugin_scopes_on_route(key, namespace, invalid) {
                        let kind = self.plugins.kind(key);
                        if !self.plugins.is_active(key, invalid) {
                            levels.entry((number, key.clone())).or_insert(level);
                        } else if taken.insert((number, kind.to_owned(), caller.clone())) {
                            levels.insert((number, key.clone()), level);
                            let mut item = self.plugins.to_item(key, invalid);
                            item.set("route", format!("r{number}"));
                            caller.iter().for_each(|(key, name)| item.set(*key, name));
                            plugin_instances.push(item);
                        }
                    }
                }
            }
        }
        let numbered_sets = self.plugin_sets.iter().enumerate();
        for (number, _) in numbered_sets.filter(|(_, class)| class.rejects_all_requests) {
            let route = format!("r{number}");
            let item = section_of(&Origin::Nowhere, &[("name", &INVALID_PLUGIN), ("route", &route)]);
            plugin_instances.push(item);
        }
        plugin_instances.extend(self.consumer_plugins(invalid));
        let global = self.plugins.global_plugins();
        plugin_instances.extend(global.map(|key| self.plugins.to_item(key, invalid)));
        (plugin_instances, levels)
    }

    /// Returns the plugin instances that apply to a consumer or group on all routes. These are the plugins that no route
    /// references. If a plugin limits or restricts the consumer, a reference from a route in another namespace cannot switch it
    /// off.
    fn consumer_plugins(&self, invalid: &BTreeMap<ObjectKey, Problem>) -> Vec<Item> {
        let attached: BTreeSet<_> = self.plugin_namespaces.iter().map(|(key, _)| key).collect();
        let (mut shared, own): (Vec<_>, Vec<_>) =
            self.consumers.plugins().partition(|key| attached.contains(key));
        let (mut plugin_instances, mut taken) = (Vec::new(), BTreeSet::new());
        shared.retain(|key| self.plugins.restricts_requests(key));
        let pairs = self.plugin_namespaces;
        for key in own.into_iter().chain(shared) {
            let is_unpaired = |namespace: &str| !pairs.contains(&(key.clone(), namespace.to_owned()));
            for caller in self.consumers.consumers_referencing(key, is_unpaired, invalid) {
                // Skip a second plugin of the same type for this caller if routes use it. The conflict would invalidate it for
                // those routes too.
                if taken.insert((self.plugins.kind(key), caller.clone())) || !attached.contains(key) {
                    let mut item = self.plugins.to_item(key, invalid);
                    caller.iter().for_each(|(key, name)| item.set(*key, name));
                    plugin_instances.push(item);
                }
            }
        }
        plugin_instances
    }

    /// Finds the object that causes errors without a known origin, by checking which object's removal resolves them.
    pub(super) fn find_invalid_object(
        &self,
        levels: &PluginLevels,
        invalid: &BTreeMap<ObjectKey, Problem>,
        errors: &ConfigErrors,
    ) -> Option<(ObjectKey, Problem)> {
        let message = errors.as_slice().first().map(error_message);
        let problem = Problem::new("Invalid", message.unwrap_or_default());
        let used_objects = self.used_objects(levels).into_iter();
        let mut others = used_objects.filter(|key| !invalid.contains_key(key));
        let key = others.find(|key| {
            let mut invalid = invalid.clone();
            invalid.insert(key.clone(), problem.clone());
            let left = convert_tree(&self.to_file(&invalid).0, SyncPolicyMapping::Replaced).err();
            left.is_none_or(|left| left.as_slice().len() < errors.as_slice().len())
        });
        Some((key?, problem))
    }

    /// Returns the objects in use.
    pub(super) fn used_objects(&self, levels: &PluginLevels) -> BTreeSet<ObjectKey> {
        let attached = levels.keys().map(|(_, key)| key);
        let others = self.plugins.global_plugins().chain(self.consumers.plugins());
        let used_keys = attached.chain(others).chain(self.consumers.object_keys());
        used_keys.cloned().collect()
    }
}
