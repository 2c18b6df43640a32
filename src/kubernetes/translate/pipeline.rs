//! Runs the translation from objects to configuration, Services, statuses and Events.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use serde_json::Value;

use super::outcomes::Outcomes;
use crate::backend::resolver::Backends;
use crate::backend::tls_policy::Policies;
use crate::gateway_api::gateways::{Gateway, INGRESSES};
use crate::gateway_api::{attachment, gateways, routes, services, status, tenancy};
use crate::ingress::ingresses::Ingresses;
use crate::limit_policy::policies;
use crate::limit_policy::policies::Limits;
use crate::options::Options;
use crate::report::diagnostics::Told;
use crate::report::events::{Event, News};
use crate::report::status::Status;
use crate::report::unenforced::{Gaps, Unenforced};
use crate::resources::certificates::Keychain;
use crate::resources::kind::Kind;
use crate::resources::objects::{Name, Objects, key_of};
use crate::resources::problem::unsupported;
use crate::resources::reference_grants::Grants;
use crate::route_model::route::Route;
use crate::route_table::builder;
use crate::route_table::table::ProxyRoute;
use crate::validation::repair::Rejection;
use crate::validation::{dry_run, repair};
use crate::{ingress, kong};
use weir_settings::config::{Config, Origin};
use weir_settings::document::Item;

/// The result of the translation.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    /// Validated listeners, routes, upstreams and rules, to be combined with the node's own configuration. `None` only if an error
    /// could not be attributed to any element; `notes` then has the reason.
    pub configuration: Option<Config>,
    /// Limits and access rules that are not enforced as written.
    pub unenforced: Vec<Unenforced>,
    /// The desired statuses that differ from the current ones.
    pub statuses: Vec<Status>,
    /// The desired Services of the Gateways. Other Services with the same labels must be deleted.
    pub services: Vec<Value>,
    /// The Events to record.
    pub events: Vec<Event>,
    /// One line for each input that could not be processed.
    pub notes: Vec<String>,
    /// The settings from the ConfigMap of ingress-nginx, which still apply if it is deleted.
    pub nginx_settings: Option<String>,
}

/// Translates `objects`. The result depends only on the arguments.
#[must_use]
pub fn answer(objects: &Objects, options: &Options) -> Answer {
    translate(objects, options, None, None)
}

/// The same, with the outcome for the routes of each object.
pub(crate) fn answer_with_outcomes(objects: &Objects, options: &Options) -> (Answer, Outcomes) {
    let mut outcomes = Outcomes::default();
    (translate(objects, options, None, Some(&mut outcomes)), outcomes)
}

/// The same, with the configuration as a tree that can be written out.
#[cfg(test)]
pub(crate) fn worked_out(objects: &Objects, options: &Options) -> (Item, Answer) {
    let mut document = Item::section(&Origin::Nowhere);
    let answer = translate(objects, options, Some(&mut document), None);
    (document, answer)
}

/// Translates `objects`, and stores the document that the configuration was read from in `source`.
fn translate(
    objects: &Objects,
    options: &Options,
    source: Option<&mut Item>,
    outcomes: Option<&mut Outcomes>,
) -> Answer {
    let mut gaps = Gaps::default();
    let mut notes = Vec::new();
    let grants = Grants::read(objects, &mut notes);
    let keychain = Keychain {
        objects,
        grants: &grants,
    };
    let mut told = Told::new();
    let ingresses = Ingresses::read(objects, options, (&mut told, &mut gaps), &mut notes);
    let shared = Name::new(&*options.namespace, INGRESSES);
    let classes = gateways::classes(objects, options, &mut notes);
    let mut gateways = gateways::read(keychain, &classes, &mut notes);
    // DNS points to the address of their Service, which therefore outlives the last Ingress.
    if !ingresses.is_empty()
        || objects
            .get(Kind::Service, &services::of_ingresses(options))
            .is_some()
    {
        let certificates = ingresses.certificates(keychain, options.default_certificate.as_ref(), &mut told);
        gateways.push(Gateway::of_ingresses(
            &shared,
            certificates,
            ingresses.has_passthrough(),
        ));
    }
    let entrances = services::entrances(&gateways, objects, options);
    services::report_blocked(&gateways, &entrances, options, &mut gaps);
    let policies = Policies::read(keychain, &mut notes);

    let backends = Backends {
        keychain,
        policies: &policies,
        allows_external_names: options.allows_external_names,
        expects_tls: false,
        ignores_protocol_hints: false,
    };
    let mut routes = routes::read(objects, backends, &mut notes);
    let mut limits = Limits::read(objects, &mut notes);
    let (ingress_routes, advice) = ingresses.routes(backends, (&shared, &limits), (&mut told, &mut gaps));
    routes.extend(ingress_routes);
    let mut attachments = attachment::all(&routes, &gateways, objects);
    if options.has_exclusive_hosts {
        tenancy::reserve_hosts(&mut routes, (&gateways, &attachments), options);
        attachments = attachment::all(&routes, &gateways, objects);
    }
    // Also for a route that no listener accepts: an annotation may be the reason.
    let own = routes
        .iter()
        .zip(&attachments)
        .filter(|(_, parents)| !parents.is_empty());
    told.extend(own.flat_map(|(route, _)| route.annotation_notes()));
    let served = routes.iter_mut().zip(&attachments);
    let served = served.filter(|(_, parents)| parents.iter().any(|parent| parent.listeners.is_ok()));
    let served = served.map(|(route, _)| route);
    let mut terms = crate::kong::translate::read(objects, &grants, served, options, &mut notes);
    notes.extend(terms.trouble.clone());
    told.append(&mut terms.differences);
    gaps.extend(terms.unenforced.drain(..));
    let mut table = builder::build(&gateways, &entrances, &routes, &attachments, &limits);
    for gateway in table.unserved.iter().map(|index| gateways[*index].object.name) {
        let message =
            "some of its ports are not served: the maximum number of listeners or routes has been reached";
        told.push(((Kind::Gateway, gateway.clone()), message.to_owned()));
    }
    let restricted = ingresses.restricted();
    let exposed = table.close_exposed(&routes, &restricted);
    let mut common = options.modes();
    for (key, item) in terms.common.iter().filter(|(key, _)| *key != "all_routes") {
        common.put(*key, item.clone());
    }
    let is_guarded = |route: &ProxyRoute<'_>| terms.is_guarded(route.class);
    let (mut rules, reached) = limits.rules(&table, &routes, &common, &is_guarded);
    limits.report(&reached, &mut gaps);
    let mut others = terms.to_rules(&table.names_by_class());
    others.extend(ingresses.limits(&table.names_by_ingress(&routes), options));
    rules.extend(dry_run::sound(others, &common, |origin, problem| {
        report_rule(origin, problem, &mut told, &mut gaps);
    }));
    let rules = crate::validation::rule_names::settled(rules, objects, options, &mut gaps);
    let assemble = || {
        let mut document = table.to_document(&gateways, (&terms, &reached), options);
        let all_routes = terms.common.iter().filter(|(key, _)| *key == "all_routes");
        for (key, item) in common.entries().chain(all_routes.map(|(key, item)| (*key, item))) {
            document.put(key, item.clone());
        }
        document.put("rules", Item::list(&Origin::Nowhere, rules.iter().cloned()));
        document
    };
    let mut validated = repair::validate(&assemble, &options.reserved_names, options.has_system_roots);
    if let Ok(config) = &mut validated.config {
        config.counter_names = table.counter_names();
    }
    if let Some(source) = source {
        *source = validated.repaired.unwrap_or_else(assemble);
    }
    let mut rejected = report_rejections(validated.rejections, &table.routes, &mut told, &mut gaps);
    rejected.extend(exposed);
    if let (Some(outcomes), Ok(config)) = (outcomes, &validated.config) {
        *outcomes = Outcomes::new((&routes, &attachments), &table, (&reached, &rejected), config);
    }
    for (route, rule) in table.left_out {
        routes[route].rules[rule].leave_out();
    }
    for ((route, rule), message) in rejected {
        routes[route].rules[rule].refuse(unsupported(message));
    }
    report_broken_guards(&routes, &restricted, &mut gaps);
    let configuration = validated.config.map_err(|errors| {
        notes.push(format!(
            "invalid configuration from Kubernetes resources; keeping the previous one: {errors}"
        ));
    });
    let mut news = News::new(objects, options);
    news.extend(classes.iter().map(|class| status::class(class, options)));
    for (index, (gateway, entrance)) in gateways.iter().zip(&entrances).enumerate() {
        if *gateway.object.name == shared {
            news.extend(ingresses.statuses(entrance));
            continue;
        }
        let attached = attachment::counts(index, gateway, &routes, &attachments);
        news.extend(status::gateway(gateway, entrance, &attached, options));
    }
    for (route, parents) in routes.iter().zip(&attachments) {
        if route.kind == Kind::Ingress {
            told.extend(
                route
                    .troubles()
                    .map(|text| ((route.kind, route.name.clone()), text)),
            );
            continue;
        }
        news.extend(crate::gateway_api::route_status::route(
            route, parents, &gateways, options,
        ));
    }
    news.extend(policies.statuses(&routes, &attachments, &gateways, options));
    news.extend(limits.statuses((&reached, &gaps), &gateways, objects, options));
    news.extend(crate::kong::status::kong(&terms.told, &gaps, objects, options));
    // After the statuses: a missing target does not affect the conditions of the other targets.
    limits.report_targets(objects, &mut gaps);
    news.advise(ingresses.advice().chain(advice));
    let nginx_settings = ingress::nginx_settings(objects, options);
    let mut services = Vec::new();
    for (gateway, entrance) in gateways.iter().zip(&entrances) {
        let settings = nginx_settings
            .as_deref()
            .filter(|_| *gateway.object.name == shared);
        services.extend(services::service(gateway, entrance, settings, options));
        told.extend(services::ignored_keys(gateway, options));
    }
    let (statuses, events) = news.finish(told);
    Answer {
        configuration: configuration.ok(),
        unenforced: gaps.into_list(),
        statuses: if options.is_trial { Vec::new() } else { statuses },
        services,
        nginx_settings,
        events,
        notes,
    }
}

/// Reports a problem of a rate limit rule to the object that it came from.
fn report_rule(origin: &Origin, problem: String, told: &mut Told, gaps: &mut Gaps) {
    let Some(key) = key_of(origin) else { return };
    // The other kinds get an Event from their status conditions.
    if key.0 == Kind::Ingress {
        told.push((key.clone(), problem.clone()));
    }
    gaps.add(key, problem);
}

/// Reports `rejections` to their objects. Those of routes are returned instead, by the indexes of the route and its rule.
fn report_rejections(
    rejections: Vec<Rejection>,
    routes: &[ProxyRoute<'_>],
    told: &mut Told,
    gaps: &mut Gaps,
) -> BTreeMap<(usize, usize), String> {
    let mut by_route = BTreeMap::new();
    for rejection in rejections {
        match rejection.list {
            "routes" => drop(by_route.entry(rejection.name).or_insert(rejection.message)),
            "rules" => report_rule(&rejection.origin, rejection.message, told, gaps),
            "upstreams" => {
                let problem = key_of(&rejection.origin).map(|key| (key, rejection.message));
                gaps.extend(problem.clone());
                told.extend(problem);
            }
            _ => told.extend(key_of(&rejection.origin).map(|key| (key, rejection.message))),
        }
    }
    let rejected = routes
        .iter()
        .filter_map(|route| Some((route.source?, by_route.remove(&route.name)?)));
    rejected.collect()
}

/// Reports the invalid paths of the `restricted` Ingresses, whose address lists are not enforced as written.
fn report_broken_guards(routes: &[Route<'_>], restricted: &BTreeSet<&Name>, gaps: &mut Gaps) {
    let is_restricted = |route: &&Route<'_>| route.kind == Kind::Ingress && restricted.contains(route.name);
    for route in routes.iter().filter(is_restricted) {
        let problems = route.rules.iter().filter_map(|rule| rule.broken.as_ref());
        gaps.extend(problems.map(|problem| ((route.kind, route.name.clone()), problem.message.clone())));
    }
}
