//! What the configuration's own readers say of routes and rules, before all are read together: there, one that is wrong would
//! keep all others from being taken up.

use weir_settings::config::{Config, ConfigError, ConfigErrors, Origin, Surroundings};
use weir_settings::document::Item;

/// Parts that are tried at once: together they stay below every bound that routes share.
pub(crate) const CHUNK: usize = 256;

/// The upstream that all lead to here.
pub(crate) const UPSTREAM: &str = "judged";

/// The routes that rules may be for here: one that asks who calls, and one that does not.
pub(crate) const ROUTES: [&str; 2] = ["open", "guarded"];

/// What is wrong with each of `routes`, which have neither name nor hosts; `None` where nothing is.
pub(crate) fn problems(routes: &[Item]) -> Vec<Option<String>> {
    all(routes, &read_routes)
}

/// What is wrong with each of `groups` of rules, which are for [`ROUTES`], beside what `common` says of the whole.
pub(crate) fn problems_of_rules(groups: &[Vec<Item>], common: &Item) -> Vec<Option<String>> {
    all(groups, &|groups| read_rules(groups, common))
}

/// Those of `rules` that can be read by themselves, whatever they are for; the others are `told`, by where they came from.
pub(crate) fn sound(rules: Vec<Item>, common: &Item, mut told: impl FnMut(&Origin, String)) -> Vec<Item> {
    let alone = rules.iter().map(|rule| {
        let mut rule = rule.clone();
        rule.take("one_of");
        rule.set("route", ROUTES[1]);
        vec![rule]
    });
    let problems = problems_of_rules(&alone.collect::<Vec<_>>(), common);
    let mut sound = Vec::new();
    for (rule, problem) in rules.into_iter().zip(problems) {
        match problem {
            None => sound.push(rule),
            Some(problem) => told(rule.origin(), problem),
        }
    }
    sound
}

type Read<'r, T> = &'r dyn Fn(&[T]) -> Result<Config, ConfigErrors>;

fn all<T>(parts: &[T], read: Read<'_, T>) -> Vec<Option<String>> {
    let mut problems = vec![None; parts.len()];
    for (parts, problems) in parts.chunks(CHUNK).zip(problems.chunks_mut(CHUNK)) {
        judge(parts, problems, read);
    }
    problems
}

/// Halves that are fine take one look, however many parts are in them.
fn judge<T>(parts: &[T], problems: &mut [Option<String>], read: Read<'_, T>) {
    let Err(errors) = read(parts) else { return };
    if let [problem] = problems {
        *problem = Some(errors.as_slice().first().map(told).unwrap_or_default());
        return;
    }
    let middle = parts.len() / 2;
    let (first, second) = problems.split_at_mut(middle);
    judge(&parts[..middle], first, read);
    judge(&parts[middle..], second, read);
}

fn read_rules(groups: &[Vec<Item>], common: &Item) -> Result<Config, ConfigErrors> {
    let here = Origin::Nowhere;
    let mut document = common.clone();
    let routes = ROUTES.map(|name| {
        let mut route = Item::section(&here);
        route.set("name", name);
        route.put("hosts", Item::texts(&here, [format!("{name}.judged")]));
        route.set("upstream", UPSTREAM);
        route.set("auth", if name == "guarded" { "on" } else { "off" });
        route
    });
    document.put("upstreams", Item::list(&here, [upstream()]));
    document.put("routes", Item::list(&here, routes));
    document.put("rules", Item::list(&here, groups.iter().flatten().cloned()));
    resolved(document)
}

fn upstream() -> Item {
    let mut upstream = Item::section(&Origin::Nowhere);
    upstream.set("name", UPSTREAM);
    upstream.put("targets", Item::texts(&Origin::Nowhere, ["http://127.0.0.1:1"]));
    upstream
}

fn read_routes(routes: &[Item]) -> Result<Config, ConfigErrors> {
    let here = Origin::Nowhere;
    let named = routes.iter().enumerate().map(|(index, route)| {
        let mut route = route.clone();
        route.set("name", index);
        // So that none takes what another has.
        route.put("hosts", Item::texts(&here, [format!("host{index}.judged")]));
        route
    });
    let mut document = Item::section(&here);
    document.put("upstreams", Item::list(&here, [upstream()]));
    document.put("routes", Item::list(&here, named));
    resolved(document)
}

fn resolved(document: Item) -> Result<Config, ConfigErrors> {
    let anywhere = Surroundings {
        host_name: Some(UPSTREAM.to_owned()),
        ..Surroundings::default()
    };
    Config::resolve(document.into_layer(), &anywhere)
}

/// What `error` says, with the key as an object has it: without the place of the part that the object became.
pub(crate) fn told(error: &ConfigError) -> String {
    let key = error.key.split_once("].").map_or("", |(_, key)| key);
    let remedy = if error.remedy.is_empty() { "" } else { "; " };
    let colon = if key.is_empty() { "" } else { ": " };
    format!("{key}{colon}{}{remedy}{}", error.problem, error.remedy)
}
