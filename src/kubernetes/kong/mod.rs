//! Translates Kong's plugins and consumers.
//!
//! Routes with the same plugins form a *class*. The objects are converted to a Kong file with one route per class, and read by the
//! Kong file converter. An error is attributed to its object by its origin. That object is omitted, or closes its routes if it may
//! restrict access, and the conversion is repeated.
//!
//! Limits use the cluster's sync mode and ignore `policy`, which is often `local` only because there was no Redis.

mod consumers;
mod merge;
mod plugins;
mod route_annotations;

use std::collections::{BTreeMap, BTreeSet};

use crate::gateway_api::routes::Route;
use crate::gateway_api::services::hashed;
use crate::report::conditions::Problem;
use crate::resources::objects::{Name, ObjectKey, Objects, key_of};
use crate::resources::reference_grants::Grants;
use crate::translate::pipeline::Options;
use crate::validation::dry_run::told;
use consumers::Callers;
use plugins::{Plugins, Reference};
use weir_kong::{Converted, Policies, convert_tree};
use weir_settings::config::{ConfigError, ConfigErrors, Origin};
use weir_settings::document::Item;

pub(crate) use merge::add_terms;
pub(crate) use plugins::Restrictions;
pub(crate) use route_annotations::apply as apply_annotations;

/// The plugin name that replaces an invalid plugin. Like any unknown plugin, it closes its routes.
const UNREADABLE: &str = "unreadable";

/// The most sets of plugins. Each is one route of a Kong file, which can have 5,000.
const CLASSES_MAX: usize = 4_999;

/// The result of translating Kong's objects.
#[derive(Debug, Default)]
pub(crate) struct Terms {
    /// The route settings of each class.
    classes: Vec<Item>,
    /// The configuration sections for all routes, consumers and groups.
    pub(crate) common: Vec<(&'static str, Item)>,
    rules: Vec<Rule>,
    /// Each object in use, with its problem if it has one.
    pub(crate) told: BTreeMap<ObjectKey, Option<Problem>>,
    /// Messages about unsupported settings.
    pub(crate) differences: Vec<(ObjectKey, String)>,
    /// Limits and access rules that are not enforced as written.
    pub(crate) unenforced: Vec<(ObjectKey, String)>,
    /// An error that belongs to no object.
    pub(crate) trouble: Option<String>,
}

/// A limit, and the classes that it is for.
#[derive(Debug)]
struct Rule {
    item: Item,
    classes: BTreeSet<usize>,
}

/// The kind of attachment of a plugin. Kong keeps separate counters for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Route,
    Service,
    Everything,
}

/// The plugins of a rule of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    route: BTreeSet<ObjectKey>,
    service: BTreeSet<ObjectKey>,
    /// A referenced plugin is missing or not permitted, and may restrict access.
    lacks: bool,
    /// The namespace of its routes, if consumers or groups there scope one of its plugins.
    namespace: Option<String>,
}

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
        let referrer = (route.kind, route.name.clone());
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

impl Class {
    /// Finds protective plugins of one type at one level, of which only one can run, and returns messages about them. A conflict
    /// between access rules closes the class.
    fn check_conflicts(&mut self, plugins: &Plugins, callers: &Callers) -> Vec<String> {
        let mut messages = Vec::new();
        let none = BTreeMap::new();
        for level in [&self.route, &self.service] {
            let mut first = BTreeMap::new();
            let competes = |key: &&ObjectKey| {
                plugins.protects(key)
                    && plugins.is_active(key, &none)
                    && callers.on_route(key, self.namespace.as_deref(), &none) == [None]
            };
            for key in level.iter().filter(competes) {
                let (kind, name) = (plugins.kind(key), &key.1);
                let winner = *first.entry(kind).or_insert(name);
                if winner == name {
                    continue;
                }
                self.lacks |= !plugins.is_limit(key);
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

    fn add(&mut self, references: &[Reference], level: Level) {
        for reference in references {
            match (reference, level) {
                (Ok(plugin), Level::Route) => drop(self.route.insert(plugin.clone())),
                (Ok(plugin), _) => drop(self.service.insert(plugin.clone())),
                (Err(_), _) => self.lacks = true,
            }
        }
    }
}

/// The input of one conversion.
struct Reading<'r> {
    plugins: &'r mut Plugins,
    callers: &'r Callers,
    classes: &'r [Class],
    /// Each plugin of a route or Service, with the namespace of that route.
    referrers: &'r BTreeSet<(ObjectKey, String)>,
}

/// The level at which each plugin applies to each class.
type Levels = BTreeMap<(usize, ObjectKey), Level>;

impl Reading<'_> {
    /// Builds the Kong file, without the `broken` objects.
    fn to_file(&self, broken: &BTreeMap<ObjectKey, Problem>) -> (Item, Levels) {
        let here = Origin::Nowhere;
        let mut file = Item::section(&here);
        file.set("_format_version", "3.0");
        let numbers = 0..self.classes.len();
        let services = numbers.clone().map(|number| {
            let mut service = Item::section(&here);
            service.set("name", format!("s{number}"));
            service.set("host", format!("s{number}.invalid"));
            service
        });
        file.put("services", Item::list(&here, services));
        let routes = numbers.map(|number| {
            let mut route = Item::section(&here);
            route.set("name", format!("r{number}"));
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
            let mut item = Item::section(&Origin::Nowhere);
            item.set("name", UNREADABLE);
            item.set("route", format!("r{number}"));
            instances.push(item);
        }
        instances.extend(self.of_callers(broken));
        instances.extend(
            self.plugins
                .everywhere()
                .map(|key| self.plugins.to_item(key, broken)),
        );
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
    fn culprit(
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
    fn objects(&self, levels: &Levels) -> BTreeSet<ObjectKey> {
        let attached = levels.keys().map(|(_, key)| key);
        let others = self.plugins.everywhere().chain(self.callers.plugins());
        attached
            .chain(others)
            .chain(self.callers.objects())
            .cloned()
            .collect()
    }
}

impl Terms {
    /// Repeats the conversion until every error is attributed to an object.
    fn filled(mut self, reading: &mut Reading<'_>) -> Self {
        let mut broken = reading.plugins.broken().clone();
        broken.extend(reading.callers.rejected.clone());
        let (converted, levels) = loop {
            let (file, levels) = reading.to_file(&broken);
            match convert_tree(&file, Policies::Replaced) {
                Ok(converted) => break (converted, levels),
                Err(errors) => {
                    let mut by_object = BTreeMap::<ObjectKey, Vec<&ConfigError>>::new();
                    for error in errors.as_slice() {
                        if let Some(key) = key_of(&error.origin).filter(|key| !broken.contains_key(key)) {
                            by_object.entry(key).or_default().push(error);
                        }
                    }
                    let is_attributed = !by_object.is_empty();
                    for (key, errors) in by_object {
                        if !reading.plugins.reduce(&key, &errors) {
                            let message = errors.first().copied().map(told).unwrap_or_default();
                            broken.insert(key, Problem::new("Invalid", message));
                        }
                    }
                    if is_attributed {
                        continue;
                    }
                    let Some((key, problem)) = reading.culprit(&levels, &broken, &errors) else {
                        self.close(reading, &levels, &errors.to_string());
                        return self;
                    };
                    broken.insert(key, problem);
                }
            }
        };
        for key in reading.objects(&levels) {
            let problem = broken.get(&key).cloned();
            self.told.insert(key, problem);
        }
        self.report(reading, &converted);
        self.take(converted, &levels, reading.classes.len());
        self
    }

    /// Collects the plugins and consumers that are not enforced as written.
    fn report(&mut self, reading: &Reading<'_>, converted: &Converted) {
        let plugins = &*reading.plugins;
        let invalid = self
            .told
            .iter()
            .filter_map(|(key, problem)| Some((key.clone(), problem.as_ref()?.message.clone())));
        let is_valid = |key: &ObjectKey| self.told.get(key).is_some_and(Option::is_none);
        // A plugin that Weir does not have closes its routes, with a response that has the plugin as its origin.
        let routes = converted.document.get("routes").map_or(&[][..], Item::elements);
        let closing: BTreeSet<_> = routes
            .iter()
            .filter_map(|route| key_of(route.get("respond")?.origin()))
            .collect();
        let findings = converted.findings.iter().filter_map(|finding| {
            let key = key_of(&finding.origin)?;
            // These findings about limits are informational: a limit that is overridden, or that counts only admitted requests.
            let is_note = !finding.key.contains(".config.") || finding.key.ends_with(".disable_penalty");
            let is_gap =
                (plugins.protects(&key) || closing.contains(&key)) && !(plugins.is_limit(&key) && is_note);
            is_gap.then(|| (key, told(finding)))
        });
        let partial = plugins
            .reduced
            .iter()
            .chain(&reading.callers.unenforced)
            .cloned()
            .chain(findings);
        self.unenforced
            .extend(invalid.chain(partial.filter(|(key, _)| is_valid(key))));
    }

    /// Closes every route that has a plugin, as the last resort for an error that no object is responsible for.
    fn close(&mut self, reading: &Reading<'_>, levels: &Levels, why: &str) {
        let mut closed = Item::section(&Origin::Nowhere);
        let mut answer = Item::section(&Origin::Nowhere);
        answer.set("status", 503);
        closed.put("respond", answer);
        self.classes = vec![closed; reading.classes.len()];
        if let (Some(plain), None) = (self.classes.first_mut(), reading.plugins.everywhere().next()) {
            *plain = Item::section(&Origin::Nowhere);
        }
        let message = format!(
            "routes with Kong plugins return 503 because the plugins are invalid in combination: {why}"
        );
        self.unenforced.extend(
            reading
                .objects(levels)
                .into_iter()
                .map(|key| (key, message.clone())),
        );
        self.trouble = Some(message);
    }

    fn take(&mut self, Converted { document, findings }: Converted, levels: &Levels, classes: usize) {
        self.classes = vec![Item::section(&Origin::Nowhere); classes];
        let elements = |key| document.get(key).map_or(&[][..], Item::elements);
        let text = |item: &Item, key| item.get(key).and_then(Item::as_text).map(str::to_owned);
        for route in elements("routes") {
            let name = text(route, "name");
            if let Some(class) = name.as_deref().and_then(number).filter(|class| *class < classes) {
                let mut terms = route.clone();
                for key in ["name", "hosts", "upstream", "matches"] {
                    terms.take(key);
                }
                self.classes[class] = terms;
            }
        }
        for key in ["all_routes", "consumers", "consumer_groups"] {
            if let Some(item) = document.get(key) {
                self.common.push((key, item.clone()));
            }
        }
        let mut by_name = BTreeMap::new();
        for rule in elements("rules") {
            let Some(key) = key_of(rule.origin()) else {
                continue;
            };
            let named = rule.get("route").map(|named| {
                let names = named.elements().iter().filter_map(Item::as_text);
                names.filter_map(number).collect::<BTreeSet<_>>()
            });
            let named = named.unwrap_or_else(|| (0..classes).collect());
            let mut by_level = BTreeMap::<_, BTreeSet<_>>::new();
            for class in named {
                let level = levels.get(&(class, key.clone())).copied();
                by_level
                    .entry(level.unwrap_or(Level::Everything))
                    .or_default()
                    .insert(class);
            }
            for (level, classes) in by_level {
                let mut item = rule.clone();
                item.take("route");
                let whom = text(&item, "for");
                item.set("name", rule_name(&key, level, whom.as_deref()));
                let by = text(&item, "by").unwrap_or_else(|| "ip".to_owned());
                item.set("by", counted_by(level, &by));
                let index = *by_name.entry(text(&item, "name")).or_insert(self.rules.len());
                match self.rules.get_mut(index) {
                    Some(known) => known.classes.extend(classes),
                    None => self.rules.push(Rule { item, classes }),
                }
            }
        }
        let differences = findings
            .iter()
            .filter_map(|finding| Some((key_of(&finding.origin)?, told(finding))));
        // Invalid objects are already reported.
        let new = differences.filter(|(key, _)| self.told.get(key).is_none_or(Option::is_none));
        self.differences.extend(new.collect::<Vec<_>>());
    }

    /// Returns the route settings of `class`, if it has any.
    pub(crate) fn of(&self, class: usize) -> Option<&Item> {
        self.classes.get(class).filter(|terms| !terms.is_empty())
    }

    /// Whether the routes of `class` require authentication.
    pub(crate) fn is_guarded(&self, class: usize) -> bool {
        let of_all = self.common.iter().find(|(key, _)| *key == "all_routes");
        let of_class = self.of(class).and_then(|terms| terms.get("auth"));
        let auth = of_class.or_else(|| of_all?.1.get("auth"));
        auth.is_some_and(|auth| auth.as_text() != Some("off"))
    }

    /// Returns the rate limit rules. `names` has the proxy routes of each class.
    pub(crate) fn to_rules(&self, names: &BTreeMap<usize, Vec<&str>>) -> Vec<Item> {
        let rules = self.rules.iter().filter_map(|rule| {
            let routes = rule.classes.iter().filter_map(|class| names.get(class)).flatten();
            let routes: Vec<_> = routes.collect();
            let mut item = rule.item.clone();
            item.put("route", Item::texts(rule.item.origin(), routes.iter()));
            (!routes.is_empty()).then_some(item)
        });
        rules.collect()
    }
}

/// Parses the class from a route name such as `r7`.
fn number(name: &str) -> Option<usize> {
    name.strip_prefix('r')?.parse().ok()
}

/// Returns the rule's name, which keys its counters. It depends only on the plugin and its consumer or group.
fn rule_name((_, name): &ObjectKey, level: Level, whom: Option<&str>) -> String {
    let mut text = match &*name.namespace {
        "" => name.name.clone(),
        namespace => format!("{namespace}_{}", name.name),
    };
    if level == Level::Service {
        text.push_str("_service");
    }
    if let Some(whom) = whom {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
        let readable: String = whom.chars().map(|c| if is_plain(c) { c } else { '-' }).collect();
        let told = whom.split_once(':').map_or(whom, |(_, name)| name);
        let part = if told.chars().all(is_plain) {
            readable
        } else {
            hashed(&readable, whom)
        };
        text.push_str(&format!("_{part}"));
    }
    text
}

/// Kong keeps the counts of a plugin apart for each route or Service that it is attached to.
fn counted_by(level: Level, by: &str) -> String {
    let apart = match level {
        Level::Route => "route",
        Level::Service => "upstream",
        Level::Everything => return by.to_owned(),
    };
    match by {
        "all" => apart.to_owned(),
        by if by == apart => by.to_owned(),
        by => format!("{apart}+{by}"),
    }
}
