//! Reads consumers, upstreams, routes and rules, which refer to each other by name.

use std::collections::HashSet;

use http::{HeaderValue, StatusCode};
use weir_auth::Consumer;
use weir_rules::{Selector, SyncMode};

use super::consumers::consumer;
use super::names::{NameRegistry, read_unique_name};
use super::routes;
use super::routes::reader::RouteDefaults;
use super::routes::settings::{IDLE_TIMEOUT, READ_BODY, RESPOND_WITH_QUOTA_USAGE};
use super::rules::reachability::check_reachable;
use super::rules::{self, rule};
use super::server::{dns, listeners};
use super::upstreams::timeouts::{UpstreamTimeouts, extend_default_timeouts};
use crate::diagnostics::error::{ErrorCollector, Origin};
use crate::maxima;
use crate::model::extensions::ExtraRouteAndConsumerSettings;
use crate::model::replication::BoundedConfig;
use crate::model::routes::llm::LlmConfig;
use crate::model::routes::route::{FixedResponse, RouteAction, RouteConfig, RoutingConfig};
use crate::model::rules::definition::RuleDefinition;
use crate::model::server::DnsConfig;
use crate::model::surroundings::HostInfo;
use crate::model::upstreams::upstream::UpstreamConfig;
use crate::schema::section_reader::{Section, Spanned};

/// The configuration sections that determine how requests are authenticated, limited and routed.
pub(crate) struct TrafficConfig {
    pub(crate) consumer_groups: Vec<String>,
    pub(crate) consumers: Vec<Consumer>,
    pub(crate) exempt: Vec<Selector>,
    pub(crate) deny: Vec<Selector>,
    pub(crate) rules: Vec<RuleDefinition>,
    pub(crate) dns: DnsConfig,
    pub(crate) upstreams: Vec<UpstreamConfig>,
    pub(crate) routing: RoutingConfig,
    pub(crate) routes: Vec<RouteConfig>,
    pub(crate) extensions: ExtraRouteAndConsumerSettings,
}

/// Reads the traffic sections, then checks that all referenced names exist and that every rule can apply. `modes` has the
/// default sync mode of rules, and `names` already has the listener names. If `allows_no_routes` is set, routes and upstreams
/// are optional.
pub(crate) fn read(
    root: &mut Section<'_>,
    mut names: NameRegistry,
    modes: (SyncMode, &BoundedConfig),
    global: rules::selectors::GlobalSelectors,
    allows_no_routes: bool,
    surroundings: &HostInfo,
    report: &ErrorCollector,
) -> TrafficConfig {
    let (consumer_groups, consumers) = consumer::read_groups_and_consumers(root, &mut names, report);
    let routing = routes::reader::read_routing(root, &mut names);
    let all_routes = routes::reader::read_route_defaults(root, &mut names, routing, report);
    let upstream_sections = root.sections_up_to("upstreams", maxima::UPSTREAMS_MAX);
    let route_sections = root.sections_up_to("routes", maxima::ROUTES_MAX);
    let (upstream_count, route_count) = (upstream_sections.len(), route_sections.len());
    let upstreams: Vec<_> = upstream_sections
        .filter_map(|section| read_upstream(section, &mut names, surroundings, report))
        .collect();
    let mut routes = Vec::with_capacity(route_count);
    for section in route_sections {
        let route = read_route(section, &mut names, (routing, &all_routes), report);
        // Cloning drops the spare capacity of the route's vectors.
        routes.extend(route.iter().cloned());
    }
    let dns = dns::read(root, &upstreams);
    dns.check(&root.at, report);
    let at = root.locate("routes");
    if route_count + upstream_count == 0 && names.is_forward_auth_only {
        routes.push(RouteConfig {
            action: RouteAction::Respond(FixedResponse {
                status: StatusCode::OK,
                body: String::new(),
                content_type: HeaderValue::from_static("text/plain; charset=utf-8"),
            }),
            ..RouteConfig::catch_all("", &all_routes)
        });
        names.route_locations.insert("default".to_owned(), at.clone());
    } else if route_count == 0 && !(upstream_count == 0 && allows_no_routes) {
        let remedy = "add an upstream to the file, or pass --upstream http://HOST:PORT";
        root.require_elements("upstreams", remedy);
        if upstream_count > 1 {
            let problem = format!("{upstream_count} upstreams are defined, but no route selects one");
            report.error(&at, problem, "add at least one route");
        }
        let is_in_file = |key| {
            root.peek(key)
                .is_some_and(|node| matches!(node.origin, Origin::File { .. }))
        };
        // With --upstream, the file is not expected to have routes.
        if upstream_count == 1 && is_in_file("upstreams") && is_in_file("routes") {
            let remedy = "add a route, or remove the key to forward all requests to the only upstream";
            root.reject_empty("routes", remedy);
        }
        let only = upstreams.first();
        routes.extend(only.map(|upstream| RouteConfig::catch_all(&upstream.name, &all_routes)));
        names.route_locations.insert("default".to_owned(), at.clone());
    }
    let rules: Vec<_> = root
        .sections_up_to("rules", maxima::RULES_MAX)
        .flat_map(|section| rule::read(section, &mut names, modes, routing, report))
        .collect();
    names.add_selector_refs(global.exempt.iter().chain(&global.deny));
    let has_check_api = root.is_section("ratelimit");
    check_reachable(&rules, &routes, &global, has_check_api, report);
    routes::conflicts::report_ambiguous_routes(&routes, &at, |name| names.route_locations.get(name), report);
    names.report_unknown_refs(report);
    let values = |named: Vec<Spanned<Selector>>| named.into_iter().map(|found| found.value).collect();
    TrafficConfig {
        consumer_groups,
        consumers,
        exempt: values(global.exempt),
        deny: values(global.deny),
        rules: rules.into_iter().map(|one| one.rule).collect(),
        dns,
        upstreams,
        routing,
        routes,
        extensions: names.extensions,
    }
}

pub(super) fn read_upstream(
    mut section: Section<'_>,
    names: &mut NameRegistry,
    surroundings: &HostInfo,
    report: &ErrorCollector,
) -> Option<UpstreamConfig> {
    let name = read_unique_name(&mut section, &mut names.upstream_locations, report);
    let timeouts = UpstreamTimeouts::read(&mut section);
    let named_timeouts = name.clone().map(|name| (name, timeouts));
    names.upstream_timeouts.extend(named_timeouts);
    super::upstreams::upstream::read_upstream(section, name, timeouts, surroundings, report)
}

pub(super) fn read_route(
    mut section: Section<'_>,
    names: &mut NameRegistry,
    common: (RoutingConfig, &RouteDefaults),
    report: &ErrorCollector,
) -> Option<RouteConfig> {
    let name = read_unique_name(&mut section, &mut names.route_locations, report);
    let listeners = read_route_listeners(&mut section, names);
    let auth = super::consumers::auth::read_auth(&mut section, names, report)
        .unwrap_or_else(|| common.1.auth.clone());
    let passthrough = section.locate("tls_passthrough");
    let responds_with_quota =
        section.is_section("respond") && section.section("respond").read(&RESPOND_WITH_QUOTA_USAGE);
    if responds_with_quota {
        let respond = section.section("respond");
        let response_keys = ["status", "body", "content_type"];
        for key in response_keys.into_iter().filter(|key| respond.has(key)) {
            respond.reject(key, "cannot be combined with `quota`", "remove it");
        }
    }
    let idle = section.read_optional(&IDLE_TIMEOUT);
    let read_body = section.read_optional(&READ_BODY);
    let llm = LlmConfig::read(&mut section, &mut names.upstream_refs, report);
    let upstreams = &mut names.upstream_refs;
    let route = routes::reader::read_route(section, name, common, llm.as_ref(), upstreams, report);
    let mut route = RouteConfig {
        listeners,
        auth,
        responds_with_quota,
        llm,
        read_body,
        ..route?
    };
    let default_idle = extend_default_timeouts(&mut route.action, &names.upstream_timeouts);
    route.idle_timeout = idle.or(default_idle);
    routes::passthrough::check_passthrough(&route, &passthrough, report);
    for (key, is_set) in [("llm", route.llm.is_some()), ("read_body", read_body.is_some())] {
        if is_set && route.terms.tls_passthrough {
            let problem = format!("passthrough connections would bypass `{key}`");
            report.error(&passthrough, problem, "remove one of them");
        }
    }
    Some(route)
}

/// Reads the deduplicated listener names of a route. An empty list means all listeners.
fn read_route_listeners(section: &mut Section<'_>, names: &mut NameRegistry) -> Vec<String> {
    section.reject_empty_list("listeners", "add at least one listener name, or remove the key");
    let found = section.values("listeners", listeners::parse_listener_name);
    let mut listeners = found.map_or(Vec::new(), |list| list.value);
    let mut seen = HashSet::new();
    listeners.retain(|found| seen.insert(found.value.clone()));
    names.listener_refs.extend(listeners.iter().cloned());
    listeners.into_iter().map(|found| found.value).collect()
}
