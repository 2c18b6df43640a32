//! Rules, upstreams and routes, which refer to one another by name.

use std::collections::{HashMap, HashSet};

use http::{HeaderValue, StatusCode};

use crate::maxima;
use crate::diagnostics::error::{At, Origin, Report, did_you_mean};
use crate::load::resolve::Surroundings;
use crate::model::routes::route;
use crate::model::routes::route::{FixedResponse, RouteAction, RouteConfig, RoutingConfig};
use crate::model::upstreams::upstream;
use crate::model::upstreams::upstream::UpstreamConfig;
use crate::schema::section_reader::{Found, Section};
use crate::text::scalars::plain_name;
use super::consumers::consumer;
use super::replication::bounded::BoundedConfig;
use super::routes::reader::AllRoutes;
use super::routes::settings::{IDLE_TIMEOUT, QUOTA};
use super::rules::rule;
use super::server::{dns, listeners};
use super::server::dns::DnsConfig;
use super::upstreams::timeouts::{UpstreamTimeouts, override_defaults};
use weir_auth::Consumer;
use weir_rules::{SyncMode, Who};

/// Most unknown names for which the nearest known one is looked for, as it is held against all: more is not shown at once.
const NEAREST_MAX: usize = 100;

/// What requests meet on their way.
pub(crate) struct Traffic {
    pub(crate) consumer_groups: Vec<String>,
    pub(crate) consumers: Vec<Consumer>,
    pub(crate) exempt: Vec<Who>,
    pub(crate) deny: Vec<Who>,
    pub(crate) rules: Vec<rule::RuleDefinition>,
    pub(crate) dns: DnsConfig,
    pub(crate) upstreams: Vec<UpstreamConfig>,
    pub(crate) routing: RoutingConfig,
    pub(crate) routes: Vec<RouteConfig>,
    pub(crate) extensions: crate::model::extensions::Extensions,
}

/// Reads all of them, then checks that each name referred to exists, and that no rule is in vain. Rules are decided by
/// the mode unless they say otherwise. `names` has those of the listeners. Nothing need be forwarded if the node has other work.
pub(crate) fn read(
    root: &mut Section<'_>,
    mut names: Names,
    modes: (SyncMode, &BoundedConfig),
    everywhere: rule::Everywhere,
    may_forward_nothing: bool,
    surroundings: &Surroundings,
    report: &Report,
) -> Traffic {
    let (consumer_groups, consumers) = consumer::read(root, &mut names, report);
    let dns = dns::read(root);
    dns.check(&root.at, report);
    let routing = route::routing(root);
    let all_routes = route::all_routes(root, &mut names, routing, report);
    let upstream_sections = root.sections_up_to("upstreams", maxima::UPSTREAMS);
    let route_sections = root.sections_up_to("routes", maxima::ROUTES);
    let (upstreams_written, routes_written) = (upstream_sections.len(), route_sections.len());
    let upstreams: Vec<_> = upstream_sections
        .filter_map(|section| upstream(section, &mut names, surroundings, report))
        .collect();
    let mut routes = Vec::with_capacity(routes_written);
    for section in route_sections {
        let route = route(section, &mut names, (routing, &all_routes), report);
        // The lists of a clone have no spare capacity.
        routes.extend(route.iter().cloned());
    }
    let at = root.at_of("routes");
    if routes_written + upstreams_written == 0 && names.is_forward_auth_only {
        routes.push(RouteConfig {
            action: RouteAction::Respond(FixedResponse {
                status: StatusCode::OK,
                body: String::new(),
                content_type: HeaderValue::from_static("text/plain; charset=utf-8"),
            }),
            ..RouteConfig::catch_all("", &all_routes)
        });
        names.routes.insert("default".to_owned(), at.clone());
    } else if routes_written == 0 && !(upstreams_written == 0 && may_forward_nothing) {
        root.require_elements(
            "upstreams",
            "add an upstream to the file, or pass --upstream http://HOST:PORT",
        );
        if upstreams_written > 1 {
            let problem = format!("{upstreams_written} upstreams are defined, but no route selects one");
            report.wrong(&at, problem, "add at least one route");
        }
        let is_in_file = |key| {
            root.peek(key)
                .is_some_and(|node| matches!(node.origin, Origin::File { .. }))
        };
        // With --upstream, the file is not expected to have routes.
        if upstreams_written == 1 && is_in_file("upstreams") && is_in_file("routes") {
            let remedy = "add a route, or remove the key to forward all requests to the only upstream";
            root.reject_empty("routes", remedy);
        }
        let only = upstreams.first();
        routes.extend(only.map(|upstream| RouteConfig::catch_all(&upstream.name, &all_routes)));
        names.routes.insert("default".to_owned(), at.clone());
    }
    let written: Vec<_> = root
        .sections_up_to("rules", maxima::RULES)
        .flat_map(|section| rule::read(section, &mut names, modes, report))
        .collect();
    names.want_all(everywhere.exempt.iter().chain(&everywhere.deny));
    rule::check_reach(
        &written,
        (&routes, &names.extensions),
        &everywhere,
        root.is_section("ratelimit"),
        report,
    );
    route::report_ambiguous(&routes, &at, |name| names.routes.get(name), report);
    names.report_unknown(report);
    let values = |named: Vec<Found<Who>>| named.into_iter().map(|found| found.value).collect();
    Traffic {
        consumer_groups,
        consumers,
        exempt: values(everywhere.exempt),
        deny: values(everywhere.deny),
        rules: written.into_iter().map(|one| one.rule).collect(),
        dns,
        upstreams,
        routing,
        routes,
        extensions: names.extensions,
    }
}

/// The names that exist, and those that are referred to.
#[derive(Default)]
pub(crate) struct Names {
    pub(crate) extensions: crate::model::extensions::Extensions,
    pub(crate) listeners: HashMap<String, At>,
    /// All listeners have `forward_auth`, so no upstream is needed.
    pub(crate) is_forward_auth_only: bool,
    pub(crate) rules: HashMap<String, At>,
    upstreams: HashMap<String, At>,
    upstream_timeouts: HashMap<String, UpstreamTimeouts>,
    routes: HashMap<String, At>,
    pub(crate) consumers: consumer::Uses<String>,
    pub(crate) groups: consumer::Uses<String>,
    listeners_wanted: Vec<Found<String>>,
    pub(crate) upstreams_wanted: Vec<Found<String>>,
    pub(crate) routes_wanted: Vec<Found<String>>,
    pub(crate) consumers_wanted: Vec<Found<String>>,
    pub(crate) groups_wanted: Vec<Found<String>>,
}

impl Names {
    /// Notes the consumers and groups among those who are `named`.
    pub(crate) fn want_all<'w>(&mut self, named: impl Iterator<Item = &'w Found<Who>>) {
        for found in named {
            let (wanted, name) = match &found.value {
                Who::Consumer(name) => (&mut self.consumers_wanted, name),
                Who::Group(name) => (&mut self.groups_wanted, name),
                Who::Network(_) | Who::Private | Who::Header(..) | Who::Path(_) => continue,
            };
            wanted.push(Found {
                value: name.clone(),
                at: found.at.clone(),
            });
        }
    }

    fn report_unknown(&self, report: &Report) {
        report_unknown("listener", &self.listeners, &self.listeners_wanted, report);
        report_unknown("upstream", &self.upstreams, &self.upstreams_wanted, report);
        report_unknown("route", &self.routes, &self.routes_wanted, report);
        report_unknown("consumer", &self.consumers, &self.consumers_wanted, report);
        report_unknown("group", &self.groups, &self.groups_wanted, report);
    }
}

fn report_unknown<V>(kind: &str, existing: &HashMap<String, V>, wanted: &[Found<String>], report: &Report) {
    let remedy = match kind {
        "group" => "add it under `consumer_groups`".to_owned(),
        "listener" => "set it as the `name` of an entry in `listen`".to_owned(),
        _ => format!("add it under `{kind}s`"),
    };
    let unknown = wanted.iter().filter(|found| !existing.contains_key(&found.value));
    for (index, found) in unknown.enumerate() {
        let known = existing.keys().filter(|_| index < NEAREST_MAX);
        let near = did_you_mean(&found.value, known.map(String::as_str));
        let remedy = if near.is_empty() { &remedy } else { &near };
        let problem = format!("unknown {kind} `{}`", found.value);
        report.wrong(&found.at, problem, remedy);
    }
}

/// Reads `name` and notes it among `names`.
pub(crate) fn unique_name(
    section: &mut Section<'_>,
    names: &mut HashMap<String, At>,
    report: &Report,
) -> Option<String> {
    section.require("name", "set a unique name");
    let found = section.value("name", plain_name)?;
    note_name(found, names, report)
}

/// Notes a name among `names`, unless somebody has it.
pub(crate) fn note_name(
    found: Found<String>,
    names: &mut HashMap<String, At>,
    report: &Report,
) -> Option<String> {
    if let Some(first) = names.get(&found.value) {
        let problem = format!(
            "duplicate name `{}`, first used by {} at {}",
            found.value, first.key, first.origin
        );
        report.wrong(&found.at, problem, "choose a different name");
        return None;
    }
    names.insert(found.value.clone(), found.at);
    Some(found.value)
}

fn upstream(
    mut section: Section<'_>,
    names: &mut Names,
    surroundings: &Surroundings,
    report: &Report,
) -> Option<UpstreamConfig> {
    let name = unique_name(&mut section, &mut names.upstreams, report);
    let timeouts = UpstreamTimeouts::read(&mut section);
    names
        .upstream_timeouts
        .extend(name.clone().map(|name| (name, timeouts)));
    upstream::upstream(section, name, timeouts, surroundings, report)
}

fn route(
    mut section: Section<'_>,
    names: &mut Names,
    common: (RoutingConfig, &AllRoutes),
    report: &Report,
) -> Option<RouteConfig> {
    let name = unique_name(&mut section, &mut names.routes, report);
    let listeners = listeners_of(&mut section, names);
    let auth = consumer::auth(&mut section, names, report).unwrap_or_else(|| common.1.auth.clone());
    let passthrough = section.at_of("tls_passthrough");
    if section.is_section("respond") && section.section("respond").read(&QUOTA) {
        names.extensions.quota_routes.extend(name.clone());
        let respond = section.section("respond");
        for key in ["status", "body", "content_type"]
            .into_iter()
            .filter(|key| respond.has(key))
        {
            report.wrong(
                &respond.at_of(key),
                "cannot be combined with `quota`",
                "remove it",
            );
        }
    }
    let idle = section.find(&IDLE_TIMEOUT).map(|found| found.value);
    let llm = route::LlmConfig::read(&mut section, &mut names.upstreams_wanted, report);
    let route = route::read(
        section,
        name,
        common,
        llm.as_ref(),
        &mut names.upstreams_wanted,
        report,
    );
    let mut route = RouteConfig {
        listeners,
        auth,
        ..route?
    };
    if let Some(idle) = idle.or(override_defaults(&mut route.action, &names.upstream_timeouts)) {
        names.extensions.idle_timeouts.insert(route.name.clone(), idle);
    }
    route::check_passthrough(&route, &passthrough, report);
    if llm.is_some() && route.terms.tls_passthrough {
        report.wrong(
            &passthrough,
            "passthrough connections would bypass `llm`",
            "remove one of them",
        );
    }
    names
        .extensions
        .llm_routes
        .extend(llm.map(|llm| (route.name.clone(), llm)));
    Some(route)
}

/// The listeners that a route is for, each once; none for a route of every listener.
fn listeners_of(section: &mut Section<'_>, names: &mut Names) -> Vec<String> {
    if section.has("listeners") {
        section.require_elements("listeners", "add at least one listener name, or remove the key");
    }
    let found = section.values("listeners", listeners::listener_name);
    let mut listeners = found.map_or(Vec::new(), |list| list.value);
    let mut seen = HashSet::new();
    listeners.retain(|found| seen.insert(found.value.clone()));
    names.listeners_wanted.extend(listeners.iter().cloned());
    listeners.into_iter().map(|found| found.value).collect()
}
