//! Reads Kong's objects, assigns each route rule the class of its plugins, and starts the conversion.

use std::collections::{BTreeMap, BTreeSet};

use super::consumers::Callers;
use super::conversion::Terms;
use super::declarative_config::Reading;
use super::plugin_set::{Class, Level};
use super::plugins::Plugins;
use crate::options::Options;
use crate::resources::{Grants, Name, Objects};
use crate::route_model::Route;

/// The most sets of plugins. Each is one route of a Kong file, which can have 5,000.
const CLASSES_MAX: usize = 4_999;

/// Reads Kong's objects, and sets the class of each rule of `routes`.
pub(crate) fn read<'r, 'o: 'r>(
    objects: &Objects,
    grants: &Grants,
    routes: impl Iterator<Item = &'r mut Route<'o>>,
    options: &Options,
    notes: &mut Vec<String>,
) -> Terms {
    let mut plugins = Plugins::read(objects, options, notes);
    let callers = Callers::read(objects, &plugins, grants, options, notes);
    let mut differences = Vec::new();
    let mut classes = BTreeMap::from([(Class::default(), 0)]);
    let mut referrers = BTreeSet::new();
    // If there are too many classes, the oldest routes keep theirs.
    let mut routes: Vec<_> = routes.collect();
    routes.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));
    for route in routes {
        let referrer = route.key();
        let annotations = &route.metadata.annotations;
        let of_route = plugins.named_by(&referrer, annotations, grants, &mut differences);
        // Kong sends clients to https before it runs a plugin.
        for rule in route.rules.iter_mut().filter(|rule| !rule.is_for_plain_http()) {
            let mut class = Class::default();
            class.add(&of_route, Level::Route);
            let of_filters = plugins.named(
                &referrer,
                &rule.action.plugins.join(","),
                grants,
                &mut differences,
            );
            class.add(&of_filters, Level::Route);
            let services: BTreeSet<Name> = rule.action.upstreams().map(|one| one.service.clone()).collect();
            for service in services {
                let of_service = plugins.of_service(&service, objects, grants, &mut differences);
                class.add(&of_service, Level::Service);
            }
            let namespace = &referrer.1.namespace;
            for plugin in class.route.union(&class.service) {
                referrers.insert((plugin.clone(), namespace.clone()));
                differences.extend(callers.unscoped(plugin, namespace));
                if callers.is_scoped(plugin, namespace) {
                    class.namespace = Some(namespace.clone());
                }
            }
            let conflicts = class.check_conflicts(&plugins, &callers);
            differences.extend(conflicts.into_iter().map(|message| (referrer.clone(), message)));
            if classes.len() >= CLASSES_MAX && !classes.contains_key(&class) {
                let message = "the maximum number of plugin combinations has been reached; requests are rejected with 503";
                differences.push((referrer.clone(), message.to_owned()));
                class = Class {
                    lacks: true,
                    ..Class::default()
                };
            }
            let next = classes.len();
            rule.class = *classes.entry(class).or_insert(next);
        }
    }
    differences.sort();
    differences.dedup();
    // All of these are plugin references that are missing, not permitted, not scoped or in conflict.
    let terms = Terms {
        unenforced: differences.clone(),
        differences,
        ..Terms::default()
    };
    if classes.len() == 1 && plugins.everywhere().next().is_none() && callers.is_empty() {
        return terms;
    }
    let mut by_number = vec![Class::default(); classes.len()];
    for (class, number) in classes {
        by_number[number] = class;
    }
    terms.filled(&mut Reading {
        plugins: &mut plugins,
        callers: &callers,
        classes: &by_number,
        referrers: &referrers,
    })
}
