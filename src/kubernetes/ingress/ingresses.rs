//! Reads all Ingresses of Weir's classes, and returns their routes, rate limit rules and statuses.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use weir_config::document::Item;

use super::classes::ManagedIngressClasses;
use super::conflicts::{self, PathPrecedence, RouteDraft};
use super::hosts::Hosts;
use super::resource::Ingress;
use super::routes::RouteSource;
use super::settings::IngressOptions;
use super::{foreign_annotations, kong, nginx};
use crate::backend::BackendResolver;
use crate::gateway_api::{HostSharingPolicy, ServiceState};
use crate::kong::{RestrictingPluginLookup, Restriction};
use crate::limit_policy::LimitPolicies;
use crate::options::{CLASS_ANNOTATION, Options};
use crate::report::{Diagnostics, StatusUpdate, Warnings};
use crate::resources::spec::ingress::IngressSpec;
use crate::resources::spec::route::ParentRef;
use crate::resources::{GATEWAY_API_GROUP, Hostname, Kind, Name, ObjectKey, Objects, origin};
use crate::route_model::{Route, validate_rules};
use crate::route_policy::protected_ingresses;

const ESCAPED_SLASH_WARNING: &str = "with `routing.escaped_slashes: pass`, a request with `%2F` can match another path of the host and \
                               bypass the access control of this Ingress; use `check` or `refuse`";

/// All Ingresses of Weir's classes, oldest first.
pub(crate) struct Ingresses<'o> {
    pub(super) all: Vec<Ingress<'o>>,
    pub(super) tenancy: HostSharingPolicy,
    pub(crate) restrictions: RestrictingPluginLookup,
}

impl<'o> Ingresses<'o> {
    pub(crate) fn read(
        objects: &'o Objects,
        options: &Options,
        diagnostics: &mut Diagnostics,
        notes: &mut Vec<String>,
    ) -> Self {
        let classes = ManagedIngressClasses::read(objects, options, notes);
        let restrictions = RestrictingPluginLookup::read(objects, options);
        let protected = protected_ingresses(objects);
        let mut defaults = None;
        let mut all = Vec::new();
        for object in objects.parse_all::<IngressSpec>(Kind::Ingress, notes) {
            let annotations = &object.metadata.annotations;
            let class = object.spec.ingress_class_name.as_ref();
            let class = class.or(annotations.get(CLASS_ANNOTATION));
            let Some(controller) = classes.emulated_controller(class.map(String::as_str)) else {
                continue;
            };
            let origin = origin(Kind::Ingress, object.name);
            let mut settings = IngressOptions {
                // Kong redirects only if an annotation requests it.
                https_redirect_status: (controller != "kong").then_some(308),
                is_kong_class: controller == "kong",
                is_nginx_class: controller == "nginx",
                ..IngressOptions::default()
            };
            let read_defaults = || nginx::ControllerDefaults::read(objects, options, diagnostics);
            let is_nginx_class = settings.is_nginx_class;
            let defaults = is_nginx_class.then(|| &*defaults.get_or_insert_with(read_defaults));
            let source = (&origin, &*object.name.namespace);
            nginx::translate_annotations(annotations, defaults, source, objects, &mut settings);
            kong::translate_annotations(annotations, &mut settings);
            if options.passes_escaped_slashes && settings.has_access_control() {
                settings.unenforced.push(ESCAPED_SLASH_WARNING.to_owned());
            }
            let key = (Kind::Ingress, object.name.clone());
            settings.restriction = match protected.contains(&key) {
                true => Restriction::Access,
                false => restrictions.of_annotations(&key, annotations),
            };
            if protected.contains(&key) && settings.canary.is_some() {
                settings
                    .unenforced
                    .push("a RoutePolicy does not apply to a canary; target its main Ingress".to_owned());
            }
            // The controllers that Weir takes over ignored these annotations too.
            if !settings.is_nginx_class && !settings.is_kong_class {
                settings
                    .unenforced
                    .extend(foreign_annotations::unenforced_messages(annotations));
            }
            let warnings = settings.warnings.drain(..).map(|text| (key.clone(), text));
            diagnostics.warnings.extend(warnings);
            for text in settings.unenforced.drain(..) {
                diagnostics.warn_unenforced(key.clone(), text);
            }
            all.push(Ingress {
                object,
                origin,
                options: settings,
                age_rank: 0,
            });
        }
        all.sort_by_cached_key(|one| {
            // Among Ingresses of equal age, ingress-nginx prefers the name that sorts last.
            let Ingress { object, options, .. } = one;
            let reversed = options.is_nginx_class.then(|| Reverse(object.name.to_string()));
            (object.metadata.creation_timestamp.clone(), reversed, object.name)
        });
        for (age, ingress) in all.iter_mut().enumerate() {
            ingress.age_rank = age;
        }
        Self {
            all,
            tenancy: HostSharingPolicy::new(options),
            restrictions,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &'o Name> {
        self.all.iter().map(|ingress| ingress.object.name)
    }

    pub(crate) fn has_tls_passthrough(&self) -> bool {
        self.all.iter().any(|ingress| ingress.options.is_passthrough)
    }

    /// Returns the advisories: informational messages that do not indicate a change from the previous controller's behavior.
    pub(crate) fn advisory_messages(&self) -> impl Iterator<Item = (ObjectKey, String)> {
        self.all.iter().flat_map(|one| {
            let advisories = one.options.advisories.iter();
            advisories.map(|text| (one.key(), text.clone()))
        })
    }

    /// Returns the referenced Secrets.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = Name> {
        self.all.iter().flat_map(|Ingress { object, options, .. }| {
            let tls = object.spec.tls.iter();
            tls.map(|tls| Name::new(&*object.name.namespace, &*tls.secret_name))
                .chain(options.htpasswd_secret.clone())
                .chain(options.proxy_tls.secret.clone())
        })
    }

    /// Returns the paths of all Ingresses as routes of the shared `gateway`, and advisories about hosts that namespaces share.
    /// Longer paths come first, as among the regex paths of ingress-nginx.
    pub(crate) fn routes(
        &self,
        backends: BackendResolver<'_>,
        (gateway, limits): (&Name, &LimitPolicies<'_>),
        diagnostics: &mut Diagnostics,
    ) -> (Vec<Route<'o>>, Warnings) {
        let parent = ParentRef {
            group: GATEWAY_API_GROUP.to_owned(),
            kind: "Gateway".to_owned(),
            namespace: Some(gateway.namespace.clone()),
            name: gateway.name.clone(),
            section_name: None,
            port: None,
        };
        let hosts = Hosts::new(&self.all, &self.tenancy);
        let (mut drafts, mut canaries_used) = (Vec::new(), BTreeSet::new());
        for ingress in self.all.iter().filter(|ingress| ingress.options.canary.is_none()) {
            let (paths, shadowed) = ingress.served_paths(&hosts);
            for message in ingress.unenforced_messages(&paths, &shadowed) {
                diagnostics.warn_unenforced(ingress.key(), message);
            }
            let mut add = |role, rank, claim, route| {
                drafts.push(RouteDraft {
                    ingress,
                    source: role,
                    sort_key: rank,
                    path_precedence: claim,
                    route,
                });
            };
            for path in &paths {
                ingress.report_passthrough(path, diagnostics);
                let canary = path.path.and_then(|one| path.host.canary(one));
                canaries_used.extend(canary.map(|(canary, _)| canary.object.name));
                let service = path.backend.and_then(|backend| backend.service.as_ref());
                let service = service.map(|one| Name::new(&ingress.object.name.namespace, &one.name));
                let is_protected = ingress.is_protected()
                    || limits.has_deny_list(Kind::Ingress, ingress.object.name, Some(&path.label))
                    || service.is_some_and(|name| {
                        limits.has_deny_list(Kind::Service, &name, None)
                            || self.restrictions.of_service(&name, backends.keychain.objects)
                                == Restriction::Access
                    });
                match ingress.build_route(path, is_protected, backends, &parent) {
                    Ok((matched, route)) => {
                        let claim = PathPrecedence::new(ingress, path, &matched);
                        add(path.source(), ingress.path_sort_key(path), claim, route);
                    }
                    Err(problem) if is_protected || ingress.may_restrict_access() => {
                        diagnostics.warn_unenforced(ingress.key(), problem.message);
                    }
                    Err(problem) => diagnostics.warn(ingress.key(), problem.message),
                }
            }
            for route in ingress.snippet_routes(&paths, backends, &parent) {
                add(RouteSource::Snippet, (usize::MAX, String::new()), None, route);
            }
            for (number, rule) in ingress.object.spec.rules.iter().enumerate() {
                if let Some((host, rule)) = ingress.www_redirect(&rule.host, format!("{number}-www"))
                    && let Some(hostname) =
                        Hostname::parse(&host).filter(|_| !hosts.is_redirect_source_taken(ingress, &host))
                {
                    let mut route = ingress.empty_route(vec![hostname], &parent);
                    route.rules.push(rule);
                    add(RouteSource::Path, (0, String::new()), None, route);
                }
            }
        }
        for ingress in &self.all {
            if ingress.options.canary.is_some() && !canaries_used.contains(ingress.object.name) {
                let message = "the canary gets no requests: no main Ingress in its namespace has its host, path and path type, or an older canary has them too";
                diagnostics.warn(ingress.key(), message);
            }
        }
        // The sort is stable: of equal paths the older Ingress is first.
        drafts.sort_by(|one, other| other.sort_key.cmp(&one.sort_key));
        conflicts::precedence::assign_precedence_tiers(&mut drafts, &self.tenancy);
        // An invalid path must not displace the paths of other namespaces.
        validate_rules(drafts.iter_mut().map(|draft| &mut draft.route));
        let advice = conflicts::shared_hosts::restrict_newer_paths(
            &mut drafts,
            (&self.tenancy, &self.restrictions),
            (limits, backends.keychain.objects),
            diagnostics,
        );
        let routes = drafts.into_iter().map(|draft| draft.route);
        (
            routes.filter(|route| !route.hostnames.is_empty()).collect(),
            advice,
        )
    }

    /// Returns the names of the Ingresses that have an access control.
    pub(crate) fn protected_names(&self) -> BTreeSet<&'o Name> {
        let protected = self.all.iter().filter(|ingress| ingress.is_protected());
        protected.map(|ingress| ingress.object.name).collect()
    }

    /// Returns the rate limit rules from annotations. `names` has the proxy routes of each Ingress.
    pub(crate) fn rate_limit_rules(
        &self,
        names: &BTreeMap<&Name, Vec<&str>>,
        options: &Options,
    ) -> Vec<Item> {
        let mut rules = Vec::new();
        for ingress in &self.all {
            let Name { namespace, name } = ingress.object.name;
            let Some(routes) = names.get(ingress.object.name) else {
                continue;
            };
            for (label, item) in &ingress.options.rate_limit_rules {
                let mut item = item.clone();
                item.set("name", format!("ingress_{namespace}_{name}_{label}"));
                item.put("route", Item::texts(&ingress.origin, routes));
                // Bounded mode has neither token buckets nor concurrency limits.
                if options.mode == "bounded" {
                    item.set("mode", "gossip");
                }
                rules.push(item);
            }
        }
        rules
    }

    /// Returns the statuses with the load balancer's addresses. An Ingress keeps its address until there is a new one, because
    /// external-dns deletes the records of an Ingress without an address.
    pub(crate) fn statuses(&self, service: &ServiceState) -> impl Iterator<Item = StatusUpdate<Value>> {
        let addresses = service.addresses.iter();
        let addresses = addresses.filter_map(|one| match (&*one.ip, &*one.hostname) {
            ("", "") => None,
            ("", hostname) => Some(json!({"hostname": hostname})),
            (ip, _) => Some(json!({"ip": ip})),
        });
        let addresses: Vec<_> = addresses.collect();
        let (has_address, is_internal) = (!addresses.is_empty(), service.lacks_load_balancer);
        // A cluster IP must not replace an address that clients outside the cluster use.
        let needs_status = move |ingress: &&Ingress<'_>| {
            has_address
                && (!is_internal || ingress.object.status.to_value()["loadBalancer"]["ingress"][0].is_null())
        };
        let status = move |ingress: &Ingress<'_>| StatusUpdate {
            kind: Kind::Ingress,
            name: ingress.object.name.clone(),
            resource_version: ingress.object.metadata.resource_version.clone(),
            status: json!({"loadBalancer": {"ingress": addresses}}),
        };
        self.all.iter().filter(needs_status).map(status)
    }
}
