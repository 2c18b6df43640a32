//! Converts the generated Kong file to route settings and rate limit rules, and attributes each error to its object.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;
use weir_config::{ConfigError, Origin};
use weir_kong::{Converted, Policies, convert_tree};

use super::declarative_config::{Levels, Reading};
use super::plugin_set::Level;
use crate::document::{elements_at, section_of, text_at, texts_at};
use crate::resources::{ObjectKey, Problem, hashed, key_of};
use crate::validation::told;

/// The result of translating Kong's objects.
#[derive(Debug, Default)]
pub(crate) struct Terms {
    /// The route settings of each class.
    pub(super) classes: Vec<Item>,
    /// The configuration sections for all routes, consumers and groups.
    pub(crate) common: Vec<(&'static str, Item)>,
    pub(super) rules: Vec<Rule>,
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
pub(super) struct Rule {
    pub(crate) item: Item,
    classes: BTreeSet<usize>,
}

impl Terms {
    /// Repeats the conversion until every error is attributed to an object.
    pub(super) fn filled(mut self, reading: &mut Reading<'_>) -> Self {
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
        let routes = elements_at(&converted.document, "routes");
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
        let partial = plugins.reduced.iter().chain(&reading.callers.unenforced);
        let partial = partial.cloned().chain(findings);
        self.unenforced
            .extend(invalid.chain(partial.filter(|(key, _)| is_valid(key))));
    }

    /// Closes every route that has a plugin, as the last resort for an error that no object is responsible for.
    fn close(&mut self, reading: &Reading<'_>, levels: &Levels, why: &str) {
        let mut closed = Item::section(&Origin::Nowhere);
        closed.put("respond", section_of(&Origin::Nowhere, &[("status", &503)]));
        self.classes = vec![closed; reading.classes.len()];
        if let (Some(plain), None) = (self.classes.first_mut(), reading.plugins.everywhere().next()) {
            *plain = Item::section(&Origin::Nowhere);
        }
        let message = format!(
            "routes with Kong plugins return 503 because the plugins are invalid in combination: {why}"
        );
        let affected = reading.objects(levels).into_iter();
        self.unenforced.extend(affected.map(|key| (key, message.clone())));
        self.trouble = Some(message);
    }

    fn take(&mut self, Converted { document, findings }: Converted, levels: &Levels, classes: usize) {
        self.classes = vec![Item::section(&Origin::Nowhere); classes];

        let text = |item: &Item, key| text_at(item, key).map(str::to_owned);
        for route in elements_at(&document, "routes") {
            let name = text_at(route, "name");
            if let Some(class) = name.and_then(number).filter(|class| *class < classes) {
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
        for rule in elements_at(&document, "rules") {
            let Some(key) = key_of(rule.origin()) else {
                continue;
            };
            let named: BTreeSet<_> = match rule.get("route") {
                Some(_) => texts_at(rule, "route").filter_map(number).collect(),
                None => (0..classes).collect(),
            };
            let mut by_level = BTreeMap::<_, BTreeSet<_>>::new();
            for class in named {
                let level = levels.get(&(class, key.clone())).unwrap_or(&Level::Everything);
                by_level.entry(*level).or_default().insert(class);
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
