//! Builds a Kong declarative configuration file with one route for each class.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;
use weir_config::{ConfigErrors, Origin};
use weir_kong::{Policies, convert_tree};

use super::consumers::Callers;
use super::plugin_set::{Class, Level};
use super::plugins::{Plugins, UNREADABLE};
use crate::document::section_of;
use crate::resources::{ObjectKey, Problem};
use crate::validation::told;

/// The input of one conversion.
pub(super) struct Reading<'r> {
    pub(super) plugins: &'r mut Plugins,
    pub(super) callers: &'r Callers,
    pub(super) classes: &'r [Class],
    /// Each plugin of a route or Service, with the namespace of that route.
    pub(super) referrers: &'r BTreeSet<(ObjectKey, String)>,
}

/// The level at which each plugin applies to each class.
pub(super) type Levels = BTreeMap<(usize, ObjectKey), Level>;

impl Reading<'_> {
    /// Builds the Kong file, without the `broken` objects.
    pub(super) fn to_file(&self, broken: &BTreeMap<ObjectKey, Problem>) -> (Item, Levels) {
        let here = Origin::Nowhere;
        let mut file = section_of(&here, &[("_format_version", &"3.0")]);
        let numbers = 0..self.classes.len();
        let services = numbers.clone().map(|number| {
            let name = format!("s{number}");
            section_of(&here, &[("name", &name), ("host", &format!("{name}.invalid"))])
        });
        file.put("services", Item::list(&here, services));
        let routes = numbers.map(|number| {
            let mut route = section_of(&here, &[("name", &format!("r{number}"))]);
            route.put("hosts", Item::texts(&here, [format!("r{number}.invalid")]));
            route.set("service", format!("s{number}"));
            route.set("strip_path", false);
            route.set("preserve_host", true);
            route
        });
        file.put("routes", Item::list(&here, routes));
        self.callers.put_into(&mut file, broken);
        let (plugins, levels) = self.instances(broken);
        file.put("plugins", Item::list(&here, plugins));
        (file, levels)
    }

    /// Returns an instance of each plugin for each class, consumer and group. As in Kong's controller, a plugin that both a consumer
    /// and a route reference applies only to their combination.
    fn instances(&self, broken: &BTreeMap<ObjectKey, Problem>) -> (Vec<Item>, Levels) {
        let (mut instances, mut levels) = (Vec::new(), Levels::new());
        let mut taken = BTreeSet::new();
        // A route's plugin overrides that of its Service.
        for level in [Level::Route, Level::Service] {
            for (number, class) in self.classes.iter().enumerate() {
                let named = if level == Level::Route {
                    &class.route
                } else {
                    &class.service
                };
                for key in named {
                    let callers = self.callers.on_route(key, class.namespace.as_deref(), broken);
                    for caller in &callers {
                        let kind = self.plugins.kind(key);
                        if !self.plugins.is_active(key, broken) {
                            levels.entry((number, key.clone())).or_insert(level);
                        } else if taken.insert((number, kind.to_owned(), caller.clone())) {
                            levels.insert((number, key.clone()), level);
                            let mut item = self.plugins.to_item(key, broken);
                            item.set("route", format!("r{number}"));
                            caller.iter().for_each(|(key, name)| item.set(*key, name));
                            instances.push(item);
                        }
                    }
                }
            }
        }
        for (number, _) in self.classes.iter().enumerate().filter(|(_, class)| class.lacks) {
            let route = format!("r{number}");
            instances.push(section_of(
                &Origin::Nowhere,
                &[("name", &UNREADABLE), ("route", &route)],
            ));
        }
        instances.extend(self.of_callers(broken));
        let global = self.plugins.everywhere();
        instances.extend(global.map(|key| self.plugins.to_item(key, broken)));
        (instances, levels)
    }

    /// The plugins that apply wherever a consumer or group calls: those that no route references. A route of another namespace
    /// cannot switch off one that limits or restricts the consumer.
    fn of_callers(&self, broken: &BTreeMap<ObjectKey, Problem>) -> Vec<Item> {
        let attached: BTreeSet<_> = self.referrers.iter().map(|(key, _)| key).collect();
        let (shared, own): (Vec<_>, Vec<_>) = self.callers.plugins().partition(|key| attached.contains(key));
        let (mut instances, mut taken) = (Vec::new(), BTreeSet::new());
        for key in own
            .into_iter()
            .chain(shared.into_iter().filter(|key| self.plugins.protects(key)))
        {
            let is_unpaired =
                |namespace: &str| !self.referrers.contains(&(key.clone(), namespace.to_owned()));
            for caller in self.callers.referring(key, is_unpaired, broken) {
                // A conflict would invalidate the plugin for the routes too.
                if taken.insert((self.plugins.kind(key), caller.clone())) || !attached.contains(key) {
                    let mut item = self.plugins.to_item(key, broken);
                    caller.iter().for_each(|(key, name)| item.set(*key, name));
                    instances.push(item);
                }
            }
        }
        instances
    }

    /// Finds the object whose removal resolves the errors that have no origin.
    pub(super) fn culprit(
        &self,
        levels: &Levels,
        broken: &BTreeMap<ObjectKey, Problem>,
        errors: &ConfigErrors,
    ) -> Option<(ObjectKey, Problem)> {
        let problem = Problem::new("Invalid", errors.as_slice().first().map(told).unwrap_or_default());
        let mut others = self
            .objects(levels)
            .into_iter()
            .filter(|key| !broken.contains_key(key));
        let key = others.find(|key| {
            let mut broken = broken.clone();
            broken.insert(key.clone(), problem.clone());
            let left = convert_tree(&self.to_file(&broken).0, Policies::Replaced).err();
            left.is_none_or(|left| left.as_slice().len() < errors.as_slice().len())
        });
        Some((key?, problem))
    }

    /// Returns the objects in use.
    pub(super) fn objects(&self, levels: &Levels) -> BTreeSet<ObjectKey> {
        let attached = levels.keys().map(|(_, key)| key);
        let others = self.plugins.everywhere().chain(self.callers.plugins());
        attached
            .chain(others)
            .chain(self.callers.objects())
            .cloned()
            .collect()
    }
}
