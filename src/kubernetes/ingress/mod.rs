//! Translates Ingresses. Each path becomes a route of one Gateway that all Ingresses share.
//!
//! Ingresses of ingress-nginx and Kong are adopted with their annotations. An unsupported annotation causes an Event, and closes the
//! Ingress if it may restrict access.

mod conflicts;
pub(crate) mod differences;
mod hosts;
mod kong;
mod nginx;
mod passthrough;
mod review;
mod routes;
mod settings;
mod tls;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::backend::upstream::Backends;
use crate::gateway_api::routes::{Route, judge_rules};
use crate::gateway_api::services::Entrance;
use crate::gateway_api::tenancy::Tenancy;
use crate::kong::Restrictions;
use crate::limit_policy::policies::Limits;
use crate::report::unenforced::Gaps;
use crate::resources::hostname::Hostname;
use crate::resources::objects::{GATEWAY_API, Kind, Name, ObjectKey, Objects, origin};
use crate::resources::parse;
use crate::resources::parse::Object;
use crate::resources::spec::ingress::{IngressClassSpec, IngressPath, IngressSpec};
use crate::resources::spec::route::ParentRef;
use crate::translate::pipeline::{CLASS, Options, Status};
use conflicts::precedence::Claim;
use hosts::Hosts;
use routes::builder::PathOf;
use settings::annotations::Ways;
use weir_settings::config::Origin;
use weir_settings::document::Item;

pub(crate) use crate::backend::ingress_ports::backends;
pub use nginx::NginxConfigMap;
pub(crate) use nginx::{PREFIX as NGINX_PREFIX, nginx_settings};
pub(crate) use review::{Review, review};

/// The default class and the controller name of each replaceable controller. The class name applies even without an IngressClass.
pub(crate) const OTHERS: [(&str, &str); 2] = [
    ("kong", "ingress-controllers.konghq.com/kong"),
    ("nginx", "k8s.io/ingress-nginx"),
];

/// The annotation that marks the default IngressClass.
pub(crate) const IS_DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";

/// The status of requests whose backend cannot be resolved.
const NO_BACKEND: u16 = 503;

const ESCAPED_SLASHES: &str = "with `routing.escaped_slashes: pass`, a request with `%2F` can match another path of the host and \
                               bypass the access control of this Ingress; use `check` or `refuse`";

/// Event messages, each with its object.
pub(crate) type Told = Vec<(ObjectKey, String)>;

/// All Ingresses of Weir's classes, oldest first.
pub(crate) struct Ingresses<'o> {
    all: Vec<Ingress<'o>>,
    tenancy: Tenancy,
    restrictions: Restrictions,
}

struct Ingress<'o> {
    object: Object<'o, IngressSpec>,
    origin: Origin,
    ways: Ways,
    /// Its position among all, the oldest first.
    age: usize,
}

/// The route of one path, before the routes of its host are ordered.
struct Draft<'i, 'o> {
    ingress: &'i Ingress<'o>,
    role: Role,
    /// Routes with a higher rank come first.
    rank: (usize, String),
    claim: Option<Claim<'i>>,
    route: Route<'o>,
}

/// The source of a route within its Ingress.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Path,
    /// A rewrite or location of a snippet.
    Snippet,
    DefaultBackend,
    /// The 404 for the requests of a host that match no path.
    NotFound,
}

impl<'o> Ingresses<'o> {
    pub(crate) fn read(
        objects: &'o Objects,
        options: &Options,
        (told, gaps): (&mut Told, &mut Gaps),
        notes: &mut Vec<String>,
    ) -> Self {
        let classes = Classes::read(objects, options, notes);
        let restrictions = Restrictions::read(objects, options);
        let mut defaults = None;
        let mut all = Vec::new();
        for object in parse::all::<IngressSpec>(objects, Kind::Ingress, notes) {
            let annotations = &object.metadata.annotations;
            let class = object.spec.ingress_class_name.as_ref().or(annotations.get(CLASS));
            let Some(controller) = classes.controller(class.map(String::as_str)) else {
                continue;
            };
            let origin = origin(Kind::Ingress, object.name);
            let mut ways = Ways {
                // Kong redirects only if an annotation requests it.
                https_status: Some(308).filter(|_| controller != "kong"),
                is_kong: controller == "kong",
                is_nginx: controller == "nginx",
                ..Ways::default()
            };
            let read_defaults = || nginx::Defaults::read(objects, options, (told, gaps));
            let defaults = ways
                .is_nginx
                .then(|| &*defaults.get_or_insert_with(read_defaults));
            nginx::read(
                annotations,
                defaults,
                (&origin, &object.name.namespace),
                objects,
                &mut ways,
            );
            kong::read(annotations, &mut ways);
            if options.passes_escaped_slashes && ways.is_protected() {
                ways.unenforced.push(ESCAPED_SLASHES.to_owned());
            }
            let key = (Kind::Ingress, object.name.clone());
            ways.has_restricting_plugins = restrictions.apply_to(&key, annotations);
            told.extend(ways.told.drain(..).map(|text| (key.clone(), text)));
            for text in ways.unenforced.drain(..) {
                told.push((key.clone(), text.clone()));
                gaps.add(key.clone(), text);
            }
            all.push(Ingress {
                object,
                origin,
                ways,
                age: 0,
            });
        }
        all.sort_by_cached_key(|one| {
            // Among equally old ones, ingress-nginx prefers the last name.
            let reversed = one.ways.is_nginx.then(|| Reverse(one.object.name.to_string()));
            (
                one.object.metadata.creation_timestamp.clone(),
                reversed,
                one.object.name,
            )
        });
        for (age, ingress) in all.iter_mut().enumerate() {
            ingress.age = age;
        }
        Self {
            all,
            tenancy: Tenancy::new(options),
            restrictions,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn has_passthrough(&self) -> bool {
        self.all.iter().any(|ingress| ingress.ways.is_passthrough)
    }

    /// Remarks that are no difference from the previous controller.
    pub(crate) fn advice(&self) -> impl Iterator<Item = (ObjectKey, String)> {
        self.all.iter().flat_map(|Ingress { object, ways, .. }| {
            ways.advice
                .iter()
                .map(|text| ((Kind::Ingress, object.name.clone()), text.clone()))
        })
    }

    /// Returns the referenced Secrets.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = Name> {
        self.all.iter().flat_map(|Ingress { object, ways, .. }| {
            object
                .spec
                .tls
                .iter()
                .map(|tls| Name::new(&*object.name.namespace, &*tls.secret_name))
                .chain(ways.htpasswd_secret.clone())
                .chain(ways.proxy_tls.secret.clone())
        })
    }

    /// Returns their paths as routes of the shared `gateway`, and advisories about hosts that namespaces share. Longer paths come
    /// first, as among the patterns of ingress-nginx.
    pub(crate) fn routes(
        &self,
        backends: Backends<'_>,
        (gateway, limits): (&Name, &Limits<'_>),
        (told, gaps): (&mut Told, &mut Gaps),
    ) -> (Vec<Route<'o>>, Told) {
        let parent = ParentRef {
            group: GATEWAY_API.to_owned(),
            kind: "Gateway".to_owned(),
            namespace: Some(gateway.namespace.clone()),
            name: gateway.name.clone(),
            section_name: None,
            port: None,
        };
        let hosts = Hosts::new(&self.all, &self.tenancy);
        let (mut drafts, mut canaries_used) = (Vec::new(), BTreeSet::new());
        for ingress in self.all.iter().filter(|ingress| ingress.ways.canary.is_none()) {
            let key = (Kind::Ingress, ingress.object.name.clone());
            let (paths, shadowed) = ingress.paths(&hosts);
            for message in ingress.unenforced(&paths, &shadowed) {
                told.push((key.clone(), message.clone()));
                gaps.add(key.clone(), message);
            }
            let mut add = |role, rank, (claim, route)| {
                drafts.push(Draft {
                    ingress,
                    role,
                    rank,
                    claim,
                    route,
                });
            };
            for path in &paths {
                ingress.report_passthrough(path, told, gaps);
                let canary = path.path.and_then(|one| path.host.canary(one));
                canaries_used.extend(canary.map(|(canary, _)| canary.object.name));
                match ingress.route(path, backends, &parent) {
                    Ok(claimed) => add(path.role(), ingress.rank(path), claimed),
                    Err(problem) => told.push((key.clone(), problem.message)),
                }
            }
            for route in ingress.snippet_routes(&paths, backends, &parent) {
                add(Role::Snippet, (usize::MAX, String::new()), (None, route));
            }
            for (number, rule) in ingress.object.spec.rules.iter().enumerate() {
                if let Some((host, rule)) = ingress.www_redirect(&rule.host, format!("{number}-www"))
                    && let Some(hostname) =
                        Hostname::read(&host).filter(|_| !hosts.cancels_redirect(ingress, &host))
                {
                    let mut route = ingress.empty_route(vec![hostname], &parent);
                    route.rules.push(rule);
                    add(Role::Path, (0, String::new()), (None, route));
                }
            }
        }
        for Ingress { object, ways, .. } in &self.all {
            if ways.canary.is_some() && !canaries_used.contains(object.name) {
                let message = "the canary gets no requests: no main Ingress in its namespace has its host, path and path type, or an older canary has them too";
                told.push(((Kind::Ingress, object.name.clone()), message.to_owned()));
            }
        }
        // The sort is stable: of equal paths the older Ingress is first.
        drafts.sort_by(|one, other| other.rank.cmp(&one.rank));
        conflicts::precedence::assign_tiers(&mut drafts, &self.tenancy);
        let advice = conflicts::shared_hosts::confine(
            &mut drafts,
            (self, limits, backends.keychain.objects),
            (told, gaps),
        );
        let routes = drafts.into_iter().map(|draft| draft.route);
        let mut routes: Vec<_> = routes.filter(|route| !route.hostnames.is_empty()).collect();
        judge_rules(&mut routes);
        (routes, advice)
    }

    /// The Ingresses that may restrict access.
    pub(crate) fn restricted(&self) -> BTreeSet<&'o Name> {
        let restricted = self.all.iter().filter(|ingress| ingress.may_restrict_access());
        restricted.map(|ingress| ingress.object.name).collect()
    }

    /// Returns the rate limit rules from annotations. `names` has the proxy routes of each Ingress.
    pub(crate) fn limits(&self, names: &BTreeMap<&Name, Vec<&str>>, options: &Options) -> Vec<Item> {
        let mut rules = Vec::new();
        for ingress in &self.all {
            let Name { namespace, name } = ingress.object.name;
            let Some(routes) = names.get(ingress.object.name) else {
                continue;
            };
            for (label, item) in &ingress.ways.limits {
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
    pub(crate) fn statuses(&self, entrance: &Entrance) -> impl Iterator<Item = Status<Value>> {
        let addresses = entrance
            .ingress
            .iter()
            .filter_map(|one| match (&*one.ip, &*one.hostname) {
                ("", "") => None,
                ("", hostname) => Some(json!({"hostname": hostname})),
                (ip, _) => Some(json!({"ip": ip})),
            });
        let addresses: Vec<_> = addresses.collect();
        let (has_address, is_internal) = (!addresses.is_empty(), entrance.is_internal);
        // A cluster IP must not replace an address that clients outside the cluster use.
        let is_due = move |ingress: &&Ingress<'_>| {
            has_address
                && (!is_internal || ingress.object.status.to_value()["loadBalancer"]["ingress"][0].is_null())
        };
        let status = move |ingress: &Ingress<'_>| Status {
            kind: Kind::Ingress,
            name: ingress.object.name.clone(),
            resource_version: ingress.object.metadata.resource_version.clone(),
            status: json!({"loadBalancer": {"ingress": addresses}}),
        };
        self.all.iter().filter(is_due).map(status)
    }
}

impl Ingress<'_> {
    /// The hosts that its `defaultBackend` serves, with a label for each: those of its rules, or all if it has none. Kong uses it
    /// for all hosts in any case.
    fn default_hosts(&self) -> Vec<(String, &str)> {
        let rules = self.object.spec.rules.iter().enumerate();
        let mut hosts: BTreeMap<&str, usize> =
            rules.rev().map(|(number, rule)| (&*rule.host, number)).collect();
        if hosts.is_empty() || self.ways.is_kong {
            hosts.insert("", 0);
        }
        let label = |host: &str, number| {
            if host.is_empty() {
                "default".to_owned()
            } else {
                format!("{number}-default")
            }
        };
        hosts
            .into_iter()
            .map(|(host, number)| (label(host, number), host))
            .collect()
    }

    /// Paths with a higher rank come first. Among equally long ones, ingress-nginx starts at the end of the alphabet.
    fn rank(&self, of: &PathOf<'_>) -> (usize, String) {
        let path = of.written().unwrap_or_default();
        (path.len(), if self.ways.is_nginx { path } else { String::new() })
    }

    /// Its paths, followed by its default backend or a 404 for each host; and a sentence for each one that another Ingress takes.
    fn paths<'p>(&'p self, hosts: &'p Hosts<'p>) -> (Vec<PathOf<'p>>, Vec<String>) {
        let spec = &self.object.spec;
        let (mut paths, mut shadowed) = (Vec::new(), Vec::new());
        let mut add = |label: String, host_name, path: Option<&'p IngressPath>, backend: Option<_>| {
            let Some(host) = hosts.get(self, host_name) else {
                return;
            };
            if let Some(owner) = host.shadowed_by(self, path) {
                let what = path.map_or("the default backend".to_owned(), |one| {
                    format!("path `{}`", one.path)
                });
                let host_name = if host_name.is_empty() { "*" } else { host_name };
                return shadowed.extend(backend.map(|_| {
                    format!("{what} of host `{host_name}` is not served: as in ingress-nginx, Ingress `{owner}` takes precedence")
                }));
            }
            let of = |label, has_slash| PathOf {
                label,
                host_name,
                host,
                path,
                has_slash,
                backend,
            };
            if path.is_some_and(|path| host.needs_slash_variant(self, path)) {
                paths.push(of(format!("{label}-below"), true));
            }
            paths.push(of(label, false));
        };
        for (number, rule) in spec.rules.iter().enumerate() {
            for (index, path) in rule.http.paths.iter().enumerate() {
                add(
                    format!("{number}-{index}"),
                    &*rule.host,
                    Some(path),
                    Some(&path.backend),
                );
            }
        }
        if let Some(backend) = &spec.default_backend {
            for (label, host_name) in self.default_hosts() {
                add(label, host_name, None, Some(backend));
            }
        } else {
            for (label, host_name) in self.default_hosts() {
                if hosts
                    .get(self, host_name)
                    .is_some_and(|host| host.leaves_rest_to(self, host_name))
                {
                    add(label, host_name, None, None);
                }
            }
        }
        (paths, shadowed)
    }

    /// Messages about its access controls that do not apply as written. `paths` and `shadowed` come from [`Self::paths`].
    fn unenforced(&self, paths: &[PathOf<'_>], shadowed: &[String]) -> Vec<String> {
        let shadowed = shadowed.iter().filter(|_| self.ways.is_protected());
        let shadowed = shadowed
            .map(|message| format!("{message}, so the access control of this Ingress does not apply to it"));
        let of_hosts = paths.iter().filter_map(|of| match &self.ways.closes_host {
            None => Some(format!("{}; requests are rejected with 503", of.closed_by_host()?)),
            Some(annotation) => Some(format!(
                "`{annotation}` does not protect the older Ingress `{}`, which has the same host in another namespace",
                of.host.senior?
            )),
        });
        shadowed.chain(of_hosts).collect()
    }

    /// Whether it has an access control, or Kong plugins that may be one.
    fn may_restrict_access(&self) -> bool {
        self.ways.is_protected() || self.ways.has_restricting_plugins
    }

    /// Whether its `tls` section applies to `host`. In ingress-nginx, any section applies to all hosts of the Ingress.
    fn has_tls_for(&self, host: &str) -> bool {
        let covers = |listed: &String| {
            Hostname::read(listed)
                .zip(Hostname::read(host))
                .is_some_and(|(listed, host)| listed.covers(&host))
        };
        let mut sections = self.object.spec.tls.iter();
        sections.any(|tls| self.ways.is_nginx || tls.hosts.is_empty() || tls.hosts.iter().any(covers))
    }
}

/// The adopted IngressClasses, each with the controller whose behavior applies.
struct Classes {
    by_name: BTreeMap<String, &'static str>,
    /// The controller for Ingresses without a class.
    default: Option<&'static str>,
}

impl Classes {
    fn read(objects: &Objects, options: &Options, notes: &mut Vec<String>) -> Self {
        let others = OTHERS
            .into_iter()
            .filter(|(name, _)| options.take_over.contains(*name));
        let others: Vec<_> = others.collect();
        let mut by_name: BTreeMap<_, _> = others
            .iter()
            .map(|(name, _)| ((*name).to_owned(), *name))
            .collect();
        let known: Vec<_> = others
            .into_iter()
            .chain([("weir", &*options.controller)])
            .collect();
        let mut default = None;
        for class in parse::all::<IngressClassSpec>(objects, Kind::IngressClass, notes) {
            let own = known
                .iter()
                .find(|(_, controller)| *controller == class.spec.controller);
            match own {
                Some((name, _)) => {
                    by_name.insert(class.name.name.clone(), name);
                    let is_default = class.metadata.annotations.get(IS_DEFAULT);
                    default = default.or(is_default.filter(|value| *value == "true").map(|_| *name));
                }
                // A class with this name belongs to an unrelated controller.
                None => drop(by_name.remove(&class.name.name)),
            }
        }
        Self { by_name, default }
    }

    /// Returns the controller whose behavior applies to `class`, or `None` if Weir does not adopt it.
    fn controller(&self, class: Option<&str>) -> Option<&'static str> {
        class.map_or(self.default, |class| self.by_name.get(class).copied())
    }
}
