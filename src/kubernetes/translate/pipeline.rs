//! Runs the translation from objects to configuration, Services, statuses and Events.

use std::collections::BTreeMap;

use serde_json::Value;
use weir_config::document::Item;
use weir_config::{Config, Origin};

use super::outcomes::RouteOutcomes;
use super::overtaken::ExposedRoutes;
use super::protection;
use crate::backend::{BackendResolver, TlsPolicies};
use crate::document::put_all;
use crate::gateway_api::{
    Gateway, INGRESS_GATEWAY, Listener, attachment, class_status, gateway_statuses, gateways, route_status,
    routes, services, tenancy,
};
use crate::ingress::{self, Ingresses};
use crate::kong;
use crate::limit_policy::{LimitPolicies, PolicyEffects};
use crate::options::Options;
use crate::policy::{KnownConsumers, PolicyWarnings, StatusContext, find_warnings};
use crate::report::{Diagnostics, Event, StatusCollector, StatusUpdate, UnenforcedObject};
use crate::resources::{CertificateLoader, Kind, Name, Objects, ReferenceGrants, origin_key, unsupported};
use crate::route_policy::RoutePolicies;
use crate::route_table::{self, ProxyRoute, RouteTable};
use crate::validation::{RejectedConfigEntry, dry_run, repair, rule_names};

/// The result of the translation.
#[derive(Clone, Debug, Default)]
pub struct Translation {
    /// Validated listeners, routes, upstreams and rules, to be combined with the node's own configuration. `None` only if an error
    /// could not be attributed to any element; `notes` then has the reason.
    pub configuration: Option<Config>,
    /// Limits and access rules that are not enforced as written.
    pub unenforced_objects: Vec<UnenforcedObject>,
    /// The desired statuses that differ from the current ones.
    pub statuses: Vec<StatusUpdate>,
    /// The desired Services of the Gateways. Other Services with the same labels must be deleted.
    pub gateway_services: Vec<Value>,
    /// The Ingresses that Weir serves, all of which share one of those Services.
    pub ingresses: Vec<Name>,
    /// The Events to record.
    pub events: Vec<Event>,
    /// One line for each input that could not be processed.
    pub notes: Vec<String>,
    /// A backup of the settings in the ConfigMap of ingress-nginx. The settings still apply if that ConfigMap is deleted.
    pub nginx_settings_backup: Option<String>,
}

/// Translates `objects`. The result depends only on the arguments.
#[must_use]
pub fn translate(objects: &Objects, options: &Options) -> Translation {
    run_pipeline(objects, options, None, None)
}

/// Translates `objects`, and also returns the outcome of each object's routes.
pub(crate) fn translate_with_outcomes(objects: &Objects, options: &Options) -> (Translation, RouteOutcomes) {
    let mut outcomes = RouteOutcomes::default();
    let translation = run_pipeline(objects, options, None, Some(&mut outcomes));
    (translation, outcomes)
}

/// Translates `objects`, and also returns the configuration as a document that can be serialized.
#[cfg(test)]
pub(crate) fn translate_with_document(objects: &Objects, options: &Options) -> (Item, Translation) {
    let mut document = Item::section(&Origin::Nowhere);
    let translation = run_pipeline(objects, options, Some(&mut document), None);
    (document, translation)
}

/// Translates `objects`, and stores the document that the configuration was read from in `source`.
fn run_pipeline(
    objects: &Objects,
    options: &Options,
    source: Option<&mut Item>,
    outcomes: Option<&mut RouteOutcomes>,
) -> Translation {
    let mut diagnostics = Diagnostics::default();
    let mut notes = Vec::new();
    let grants = ReferenceGrants::read(objects, &mut notes);
    let keychain = CertificateLoader {
        objects,
        grants: &grants,
    };

    let ingresses = Ingresses::read(objects, options, &mut diagnostics, &mut notes);
    let shared = Name::new(&*options.namespace, INGRESS_GATEWAY);
    let classes = gateways::managed_gateway_classes(objects, options, &mut notes);
    let mut gateways = gateways::read_gateways(keychain, &classes, &mut notes);
    // The Service for Ingresses is kept after the last Ingress is deleted, because DNS points to its address.
    let service = objects.get(Kind::Service, &services::ingress_service_name(options));
    if !ingresses.is_empty() || service.is_some() {
        let certificates =
            ingresses.certificates(keychain, options.default_certificate.as_ref(), &mut diagnostics);
        let gateway = Gateway::for_ingresses(&shared, certificates, ingresses.has_tls_passthrough());
        gateways.push(gateway);
    }
    let entrances = services::service_states(&gateways, objects, options);
    services::report_blocked_ports(&gateways, &entrances, options, &mut diagnostics.unenforced);
    let policies = TlsPolicies::read(keychain, &mut notes);

    let backends = BackendResolver {
        keychain,
        tls_policies: &policies,
        allows_external_names: options.allows_external_names,
        expects_tls: false,
        ignores_protocol_hints: false,
    };
    let mut routes = routes::read_routes(objects, backends, &mut notes);
    let mut limits = LimitPolicies::read(objects, &mut notes);
    let mut route_policies = RoutePolicies::read(objects, &routes, backends, options, &mut notes);
    let (ingress_routes, advice) = ingresses.routes(backends, (&shared, &limits), &mut diagnostics);
    routes.extend(ingress_routes);
    let mut attachments = attachment::attach_routes(&routes, &gateways, objects);
    if options.has_exclusive_hosts {
        tenancy::enforce_host_ownership(&mut routes, (&gateways, &attachments), options);
        attachments = attachment::attach_routes(&routes, &gateways, objects);
    }
    protection::mark_protected_rules(
        (&mut routes, &attachments),
        (&route_policies, &limits),
        &ingresses,
        (objects, &grants),
    );
    // Warn even if no listener accepts the route, because an annotation may be the cause.
    let own = routes.iter().zip(&attachments);
    for (route, _) in own.filter(|(_, parents)| !parents.is_empty()) {
        diagnostics.warnings.extend(route.annotation_warnings());
    }
    let served = routes.iter_mut().zip(&attachments);
    let served = served.filter(|(_, parents)| parents.iter().any(|parent| parent.listener_indexes.is_ok()));
    let served = served.map(|(route, _)| route);
    let mut kong_config = kong::translate(objects, &grants, served, options, &mut notes);
    notes.extend(kong_config.conversion_error.clone());
    diagnostics.warnings.append(&mut kong_config.warnings);
    diagnostics.unenforced.extend(kong_config.unenforced.drain(..));
    let policies_of = |gateway: &Name, listener: &Listener| {
        let of_limits = limits.targets.for_listener(gateway, listener);
        of_limits
            .chain(route_policies.targets.for_listener(gateway, listener))
            .collect()
    };
    let exposed = ExposedRoutes::new(objects);
    let mut table = route_table::build(
        (&gateways, &entrances),
        (&routes, &attachments),
        policies_of,
        |route, gateway, port, host| exposed.contains(route, gateway, port, host),
    );
    for index in &table.unserved_gateways {
        let gateway = gateways[*index].object.name;
        let message =
            "some of its ports are not served: the maximum number of listeners or routes has been reached";
        diagnostics.warn((Kind::Gateway, gateway.clone()), message);
    }
    let exposed = protection::close_exposed_rules(&mut table, &routes, &attachments);
    let mut common = options.config_for_rule_validation();
    let mut kong_consumers = Item::section(&Origin::Nowhere);
    for (key, item) in &kong_config.global_sections {
        match *key {
            "all_routes" => common.put(*key, item.clone()),
            _ => kong_consumers.put(*key, item.clone()),
        }
    }
    let consumers = KnownConsumers::new(options.node_config.as_deref(), &kong_consumers);
    route_policies.check_anonymous_consumers(&consumers);
    route_policies.attach(&mut table, &routes, &gateways, &kong_config, &mut diagnostics);
    table.close_outdated_routes(&routes, objects);
    route_policies.report_problems(&consumers, &mut diagnostics.unenforced);
    route_policies.report_open_listeners(
        &table,
        (&routes, &attachments),
        &gateways,
        &kong_config,
        &mut diagnostics,
    );
    let assemble_routes = |table: &RouteTable<'_>, effects: &PolicyEffects| {
        let mut document = table.to_config_document(
            &gateways,
            &kong_config,
            |route| effects.fails_route_closed(route),
            options,
        );
        put_all(&mut document, common.entries());
        document
    };
    let validate = |assemble: &dyn Fn() -> Item| {
        repair::validate_and_repair(assemble, &options.reserved_names, options.has_system_roots)
    };
    let mut others = kong_config.to_rate_limit_rules(&table.route_names_by_plugin_set());
    others.extend(ingresses.rate_limit_rules(&table.route_names_by_ingress(&routes), options));
    // Only the rules of policies depend on the routes, which are slow to read.
    let no_routes = RouteTable::default();
    let needed = if limits.is_empty() { &no_routes } else { &table };
    if (!limits.is_empty() || !others.is_empty())
        && let Ok((config, _)) = validate(&|| assemble_routes(needed, &PolicyEffects::default())).config
    {
        limits.validate(&table, &routes, &kong_config, &config, &consumers);
        others = dry_run::salvage_rules(others, &config, |origin, problem| {
            report_rule_problem(origin, problem, &mut diagnostics);
        });
    }
    let (mut rules, effects) = limits.build_rate_limit_rules(&table, &routes, &kong_config);
    limits.report_problems(&effects, &mut diagnostics.unenforced);
    rules.append(&mut others);
    let rules = rule_names::make_unique(rules, objects, options, &mut diagnostics.unenforced);
    let assemble = || {
        let mut document = assemble_routes(&table, &effects);
        put_all(&mut document, kong_consumers.entries());
        document.put("rules", Item::list(&Origin::Nowhere, rules.iter().cloned()));
        document
    };
    let validated = validate(&assemble);
    let mut warnings = match &validated.config {
        Ok((config, layer)) if !limits.is_empty() || !route_policies.is_empty() => {
            find_warnings(config, layer, options)
        }
        _ => PolicyWarnings::new(),
    };
    limits.add_warnings(&mut warnings);
    route_policies.warn_of_missing_issuers(&consumers, &mut warnings);
    let mut config = validated.config.map(|(config, _)| config);
    if let (Ok(config), Some(node)) = (&config, &options.node_config) {
        route_policies.report_unapplied_defaults(&table, &routes, config, node, &mut diagnostics);
    }
    if let Ok(config) = &mut config {
        config.counter_names = table.rate_limit_counter_names();
        config.extensions.listener_hostnames = table.listener_hostnames(&gateways);
        protection::confine_routes(config, &table, &routes, &grants);
    }
    let document = || validated.repaired_document.clone().unwrap_or_else(assemble);
    if let Some(source) = source {
        *source = document();
    }
    let mut rejected = report_rejections(validated.rejections, &table.routes, &mut diagnostics);
    rejected.extend(exposed);
    if let (Some(outcomes), Ok(config)) = (outcomes, &config) {
        *outcomes = RouteOutcomes::new((&routes, &attachments), &table, (&effects, &rejected), config);
        let open = route_policies.find_open_rules(&table, &routes, config, document());
        let shadowing = route_policies.find_shadowing_rules(&table, (&routes, &attachments), &kong_config);
        diagnostics.warnings.extend(open.into_iter().chain(shadowing));
    }
    let omitted_rules = table.omitted_rules;
    route_policies.mark_unresolved(&mut routes);
    for (route, rule) in omitted_rules {
        routes[route].rules[rule].omit_over_capacity();
    }
    for ((route, rule), message) in rejected {
        routes[route].rules[rule].reject(unsupported(message));
    }
    protection::report_protected_rules(&routes, &attachments, &mut diagnostics.unenforced);
    let configuration = config.map_err(|errors| {
        notes.push(format!(
            "invalid configuration from Kubernetes resources; keeping the previous one: {errors}"
        ));
    });
    let mut collector = StatusCollector::new(objects, options);
    collector.extend(classes.iter().map(|class| class_status(class, options)));
    for (index, (gateway, entrance)) in gateways.iter().zip(&entrances).enumerate() {
        if *gateway.object.name == shared {
            collector.extend(ingresses.statuses(entrance));
            continue;
        }
        let attached = attachment::route_counts_by_listener(index, gateway, &routes, &attachments);
        collector.extend(gateway_statuses(gateway, entrance, &attached, options));
    }
    for (route, parents) in routes.iter().zip(&attachments) {
        if route.kind == Kind::Ingress {
            let messages = route.problem_messages();
            messages.for_each(|text| diagnostics.warn(route.key(), text));
            continue;
        }
        collector.extend(route_status(route, parents, &gateways, options));
    }
    collector.extend(policies.statuses(&routes, &attachments, &gateways, options));
    let context = StatusContext {
        unenforced: &diagnostics.unenforced,
        warnings: &warnings,
        gateways: &gateways,
        objects,
        options,
    };
    collector.extend(
        limits
            .statuses(&effects, &context)
            .chain(route_policies.statuses(&context)),
    );
    let kong_problems = &kong_config.object_problems;
    let kong_statuses = kong::build_status_updates(kong_problems, &diagnostics.unenforced, objects, options);
    collector.extend(kong_statuses);
    // This runs after the statuses are built, so that the problem of one target does not affect the conditions of the other targets.
    limits.report_invalid_targets(objects, &mut diagnostics.unenforced);
    route_policies.report_invalid_targets(objects, &mut diagnostics.unenforced);
    for (key, messages) in warnings {
        collector.add_advisories(messages.into_iter().map(|message| (key.clone(), message)));
    }
    collector.add_advisories(ingresses.advisory_messages().chain(advice));
    let nginx_settings = ingress::settings_backup_json(objects, options);
    let mut services = Vec::new();
    for (gateway, entrance) in gateways.iter().zip(&entrances) {
        let is_shared = *gateway.object.name == shared;
        let settings = nginx_settings.as_deref().filter(|_| is_shared);
        services.extend(services::desired_service(gateway, entrance, settings, options));
        let ignored = services::ignored_metadata_warning(gateway, options);
        diagnostics.warnings.extend(ignored);
    }
    route_policies.record_targets(&mut services);
    let (statuses, events) = collector.finish(diagnostics.warnings);
    Translation {
        configuration: configuration.ok(),
        unenforced_objects: diagnostics.unenforced.into_list(),
        statuses: if options.is_trial { Vec::new() } else { statuses },
        gateway_services: services,
        ingresses: ingresses.names().cloned().collect(),
        nginx_settings_backup: nginx_settings,
        events,
        notes,
    }
}

/// Reports a problem of a rate limit rule to the object that it came from.
fn report_rule_problem(origin: &Origin, problem: String, diagnostics: &mut Diagnostics) {
    let Some(key) = origin_key(origin) else { return };
    // The other kinds get an Event from their status conditions.
    if key.0 == Kind::Ingress {
        diagnostics.warn(key.clone(), &problem);
    }
    diagnostics.unenforced.add(key, problem);
}

/// Reports each of `rejections` to the object that it came from. Rejections of routes are not reported but returned, keyed by
/// route index and rule index.
fn report_rejections(
    rejections: Vec<RejectedConfigEntry>,
    routes: &[ProxyRoute<'_>],
    diagnostics: &mut Diagnostics,
) -> BTreeMap<(usize, usize), String> {
    let mut by_route = BTreeMap::new();
    for rejection in rejections {
        match rejection.list_name {
            "routes" => drop(by_route.entry(rejection.name).or_insert(rejection.message)),
            "rules" => report_rule_problem(&rejection.origin, rejection.message, diagnostics),
            list => match origin_key(&rejection.origin) {
                Some(key) if list == "upstreams" => diagnostics.warn_unenforced(key, rejection.message),
                Some(key) => diagnostics.warn(key, rejection.message),
                None => {}
            },
        }
    }
    let rejection = |route: &ProxyRoute<'_>| Some((route.source_rule?, by_route.remove(&route.name)?));
    routes.iter().filter_map(rejection).collect()
}
