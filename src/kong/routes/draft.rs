//! Splits each Kong route into the Weir routes that it needs, by path handling and scheme, and writes their match conditions.

use weir_config::At;
use weir_config::document::Item;

use super::matching::Reader;
use super::path_regex::beginning;
use super::path_template::works_out_path;
use super::priority::{Host, Path, Unit, priorities};
use crate::input::Notes;
use crate::model::Model;
use crate::names::Names;
use crate::section::OptionalKeys as _;

/// Most ways to be taken that all routes may have together: their order is found by comparing each with each.
const UNITS_MAX: usize = 5_000;

/// One route of Weir's that a route of Kong's becomes: for its plain paths, its regular expressions, clients that have to
/// use https, or requests that nobody may make.
pub(crate) struct Draft {
    /// The place of Kong's route.
    pub(crate) route: usize,
    pub(crate) name: String,
    pub(crate) way: Way,
    at: At,
    units: Vec<Unit>,
    priorities: Vec<u16>,
}

/// What becomes of the path, or of the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// It goes upstream as it is.
    Keep,
    /// Without the beginning that matched.
    Strip,
    /// Without what one of these patterns matches.
    StripPatterns(Vec<String>),
    /// The client is sent to https, with this status.
    ToHttps(u16),
    /// It is refused: Kong takes some of these requests for the route, and lets a plugin say who may make them.
    Closed,
}

/// The routes of `model` in the order of the file, with the priorities that bring them in Kong's.
pub(crate) fn drafts(model: &Model<'_>, notes: &Notes) -> Vec<Draft> {
    let names = &mut Names::default();
    let mut drafts = Vec::new();
    for route in 0..model.routes.len() {
        drafts.extend(of_route(model, route, names, notes));
    }
    let units: Vec<Unit> = drafts.iter().flat_map(|draft| draft.units.clone()).collect();
    if units.len() > UNITS_MAX {
        if let Some(first) = drafts.first() {
            let problem = format!("too many route paths ({})", units.len());
            notes.wrong(
                &first.at,
                problem,
                format!("split the file, the maximum is {UNITS_MAX}"),
            );
        }
        return drafts;
    }
    let mut found = priorities(&units).into_iter();
    for draft in &mut drafts {
        draft.priorities = found.by_ref().take(draft.units.len()).collect();
    }
    drafts
}

fn of_route(model: &Model<'_>, route: usize, names: &mut Names, notes: &Notes) -> Vec<Draft> {
    let entity = &model.routes[route].entity;
    let record = &entity.record;
    let at = record.at.clone();
    let reader = Reader {
        has_unmarked_patterns: model.has_unmarked_patterns,
        is_guarded: model.barrier_of(route).is_some(),
        notes,
    };
    let Some(conditions) = reader.conditions(record) else {
        return Vec::new();
    };
    let service = model.routes[route]
        .service
        .map(|service| model.services[service].name);
    let fallback = format!("{}-route", service.unwrap_or("any"));
    let name = names.unique(if record.has("name") {
        entity.name
    } else {
        &fallback
    });
    let strips = record.flag("strip_path", true);
    let protocols = record.texts("protocols");
    let status = record.value("https_redirect_status_code", "status");
    let (open, closed) = conditions.units();
    let (starts, mut patterns): (Vec<_>, Vec<_>) = open
        .into_iter()
        .partition(|unit| matches!(unit.path, Path::Start(_)));
    let mut drafts = Vec::new();
    let mut add = |name: String, way: Way, units: Vec<Unit>| {
        drafts.push(Draft {
            route,
            name,
            way,
            at: at.clone(),
            units,
            priorities: Vec::new(),
        });
    };
    if !closed.is_empty() {
        add(names.unique(&format!("{name}-closed")), Way::Closed, closed);
    }
    if starts.is_empty() && patterns.is_empty() {
        return drafts;
    }
    if protocols.contains(&"https") && !protocols.contains(&"http") {
        let plain = |unit: &Unit| Unit {
            is_plain_only: true,
            ..unit.clone()
        };
        let units = starts.iter().chain(&patterns).map(plain).collect();
        add(
            names.unique(&format!("{name}-http")),
            Way::ToHttps(status.unwrap_or(426)),
            units,
        );
    }
    let transformer = model.plugin_of("request-transformer", route);
    if patterns.len() > 1 && transformer.is_some_and(works_out_path) {
        // A path is put together from the groups of one pattern.
        let mut free = starts.is_empty().then(|| name.clone());
        for pattern in std::mem::take(&mut patterns) {
            let name = free.take().unwrap_or_else(|| names.unique(&name));
            add(name, Way::Keep, vec![pattern]);
        }
        if starts.is_empty() {
            return drafts;
        }
    }
    let has_paths = starts.iter().any(|unit| unit.path != Path::Start("/".to_owned()));
    match (strips, starts.is_empty(), patterns.is_empty()) {
        (false, _, _) => add(name, Way::Keep, [starts, patterns].concat()),
        (true, _, true) => add(name, if has_paths { Way::Strip } else { Way::Keep }, starts),
        (true, true, false) => add(name, Way::StripPatterns(texts(&patterns)), patterns),
        (true, false, false) => {
            let of_patterns = names.unique(&format!("{name}-regex"));
            add(name, if has_paths { Way::Strip } else { Way::Keep }, starts);
            add(of_patterns, Way::StripPatterns(texts(&patterns)), patterns);
        }
    }
    drafts
}

fn texts(patterns: &[Unit]) -> Vec<String> {
    let texts = patterns.iter().filter_map(|unit| unit.path.pattern());
    texts.map(str::to_owned).collect()
}

impl Draft {
    /// The regular expression that all of its paths match, if there is one alone.
    pub(crate) fn only_pattern(&self) -> Option<&str> {
        match self.units.as_slice() {
            [unit] => unit.path.pattern(),
            _ => None,
        }
    }

    /// The conditions of the route, with its name.
    pub(crate) fn to_item(&self) -> Item {
        let origin = &self.at.origin;
        let mut item = Item::section(origin);
        item.set("name", &self.name);
        let hosts = self.units.first().map_or(&[][..], |unit| &unit.hosts);
        let text = |host: &Host| match host {
            Host::Exact(name) => name.clone(),
            Host::Suffix(end) => format!("*{end}"),
            Host::Prefix(start) => format!("{start}*"),
        };
        item.put_texts("hosts", hosts.iter().map(text));
        if let [unit] = self.units.as_slice() {
            let priority = self.priorities.first().copied().unwrap_or(0);
            self.put_conditions(&mut item, unit, priority);
            return item;
        }
        let with_priority = self.units.iter().zip(&self.priorities);
        let matches = with_priority.map(|(unit, priority)| {
            let mut one = Item::section(origin);
            self.put_conditions(&mut one, unit, *priority);
            if one.is_empty() {
                one.set("path_prefix", "/");
            }
            one
        });
        item.put("matches", Item::list(origin, matches.collect::<Vec<_>>()));
        item
    }

    fn put_conditions(&self, item: &mut Item, unit: &Unit, priority: u16) {
        let origin = &self.at.origin;
        match &unit.path {
            Path::Start(start) if start == "/" => {}
            Path::Start(start) => item.set("path_starts_with", start),
            Path::Pattern(pattern) => item.set("path_regex", beginning(pattern)),
        }
        item.put_texts("methods", &unit.methods);
        let mut headers = Item::section(origin);
        for (name, pattern) in &unit.headers {
            let mut condition = Item::section(origin);
            condition.put("regex", Item::secret(origin, pattern.clone()));
            headers.put(name, condition);
        }
        item.put_nonempty("headers", headers);
        if unit.is_plain_only {
            item.set("scheme", "http");
        }
        if priority > 0 {
            item.set("priority", priority);
        }
    }
}
