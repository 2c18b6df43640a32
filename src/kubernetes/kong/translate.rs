//! Reads Kong's objects, assigns each route rule its plugin set, and starts the conversion.

use std::collections::{BTreeMap, BTreeSet};

use super::consumers::Consumers;
use super::conversion::KongConfig;
use super::declarative_config::KongFileBuilder;
use super::plugin_set::{PluginLevel, PluginSet};
use super::plugins::Plugins;
use crate::options::Options;
use crate::resources::{Name, Objects, ReferenceGrants};
use crate::route_model::Route;

/// The maximum number of plugin sets. Each set becomes one route in a Kong declarative configuration, which can have at most
/// 5,000 routes.
const PLUGIN_SETS_MAX: usize = 4_999;

/// Translates Kong's objects, and assigns each rule of `routes` the index of its plugin set.
pub(crate) fn translate<'r, 'o: 'r>(
    objects: &Objects,
    grants: &ReferenceGrants,
    routes: impl Iterator<Item = &'r mut Route<'o>>,
    options: &Options,
    notes: &mut Vec<String>,
) -> KongConfig {
    let mut plugins = Plugins::read(objects, options, notes);
    let consumers = Consumers::read(objects, &plugins, grants, options, notes);
    let mut differences = Vec::new();
    let mut classes = BTreeMap::from([(PluginSet::default(), 0)]);
    let mut referrers = BTreeSet::new();
    // If there are too many plugin sets, the oldest routes keep theirs.
    let mut routes: Vec<_> = routes.collect();
    routes.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));
    for route in routes {
        let referrer = route.key();
        let annotations = &route.metadata.annotations;
        let of_route = plugins.resolve_annotation(&referrer, annotations, grants, &mut differences);
        // Kong redirects clients to HTTPS before it runs a plugin.
        for rule in route.rules.iter_mut().filter(|rule| !rule.is_for_plain_http()) {
            let mut class = PluginSet::default();
            class.add(&of_route, PluginLevel::Route);
            let names = rule.action.kong_plugin_names.join(",");
            let of_filters = plugins.resolve_plugin_names(&referrer, &names, grants, &mut differences);
            class.add(&of_filters, PluginLevel::Route);
            let services: BTreeSet<Name> = rule.action.upstreams().map(|one| one.service.clone()).collect();
            for service in services {
                let of_service = plugins.resolve_service_plugins(&service, objects, grants, &mut differences);
                class.add(&of_service, PluginLevel::Service);
            }
            let namespace = &referrer.1.namespace;
            for plugin in class.route_plugins.union(&class.service_plugins) {
                referrers.insert((plugin.clone(), namespace.clone()));
                differences.extend(consumers.scope_warnings(plugin, namespace));
                if consumers.is_plugin_consumer_scoped(plugin, namespace) {
                    class.namespace = Some(namespace.clone());
                }
            }
            let conflicts = class.check_conflicts(&plugins, &consumers);
            differences.extend(conflicts.into_iter().map(|message| (referrer.clone(), message)));
            if classes.len() >= PLUGIN_SETS_MAX && !classes.contains_key(&class) {
                let message = "the maximum number of plugin combinations has been reached; requests are rejected with 503";
                differences.push((referrer.clone(), message.to_owned()));
                class = PluginSet {
                    rejects_all_requests: true,
                    ..PluginSet::default()
                };
            }
            let next = classes.len();
            rule.plugin_set_index = *classes.entry(class).or_insert(next);
        }
    }
    differences.sort();
    differences.dedup();
    // All of these are plugin references that are missing, not permitted, not scoped or in conflict.
    let config = KongConfig {
        unenforced: differences.clone(),
        warnings: differences,
        ..KongConfig::default()
    };
    if classes.len() == 1 && plugins.global_plugins().next().is_none() && consumers.is_empty() {
        return config;
    }
    let mut by_number = vec![PluginSet::default(); classes.len()];
    for (class, number) in classes {
        by_number[number] = class;
    }
    config.convert(&mut KongFileBuilder {
        plugins: &mut plugins,
        consumers: &consumers,
        plugin_sets: &by_number,
        plugin_namespaces: &referrers,
    })
}
