//! One rule of a route, and its action: forward, redirect or respond with an error.

use std::collections::BTreeSet;

use weir_config::Origin;
use weir_config::document::Item;

use super::filters::{Filters, RedirectAction};
use super::matches::Match;
use crate::backend::Upstream;
use crate::document::{section_of, text_at};
use crate::resources::{Name, Problem, unsupported};
use crate::validation::dry_run;

pub(crate) const WEIGHT_MAX: u32 = 1_000_000;

/// The prefix of the Services that cert-manager creates for its HTTP-01 solver.
const ACME_SOLVER_PREFIX: &str = "cm-acme-http-solver-";

/// One translated rule of a route.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    /// The identifier of the rule within its route: its name, or else its index.
    pub(crate) label: String,
    /// The label under which `by: route` counts this rule's requests. Set only if this rule is a variant of another rule.
    pub(crate) rate_limit_counter_label: Option<String>,
    /// The request matches; empty if the rule is omitted from the route table.
    pub(crate) matches: Vec<Match>,
    /// The matches that were omitted because at least one of them is invalid.
    pub(crate) invalid_matches: Vec<Match>,
    /// Set if `matches` stand in for others, and the rule only rejects. It then takes requests only from rules in these groups,
    /// which are namespaces and Services.
    pub(crate) confined_to: Option<BTreeSet<String>>,
    pub(crate) action: Action,
    /// The references through which the rule may be protected. Unlike those in `action`, an invalid rule keeps them.
    pub(crate) guards: Vec<Guard>,
    /// Whether the rule has an access control that another route of its listener may lack.
    pub(crate) is_protected: bool,
    /// The index of the rule's set of Kong plugins in [`crate::kong::KongConfig`].
    pub(crate) plugin_set_index: usize,
    /// The reason why the rule is invalid. An invalid rule answers its requests with an error. If the rule is omitted from the
    /// route table, other rules get those requests.
    pub(crate) problem: Option<Problem>,
}

/// A part of a rule that may restrict access.
#[derive(Clone, Debug)]
pub(crate) enum Guard {
    RoutePolicy(String),
    KongPlugin(String),
    /// A backend, which can have plugins and policies.
    Service(Name),
    /// A Service that gets copies of the requests. Its plugins and policies do not apply to them.
    Mirror(Name),
    /// A filter that Weir does not know.
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Action {
    pub(crate) filters: Filters,
    /// The weighted backends that requests are forwarded to.
    pub(crate) backends: Vec<Backend>,
    /// The upstreams that requests are mirrored to, each with the fraction of requests that it gets.
    pub(crate) mirrors: Vec<(Upstream, String)>,
    /// The names of the `KongPlugin`s in the rule's `ExtensionRef` filters.
    pub(crate) kong_plugin_names: Vec<String>,
    /// The names of the `RoutePolicy` objects in the rule's `ExtensionRef` filters.
    pub(crate) route_policy_names: Vec<String>,
    /// The authentication service, and the `external_auth` section without `upstream`.
    pub(crate) external_auth: Option<Box<(Upstream, Item)>>,
    /// The response status if there is no usable backend.
    pub(crate) error_status: u16,
}

/// A weighted backend of a rule.
#[derive(Clone, Debug)]
pub(crate) struct Backend {
    /// The upstream to forward to. If `None`, this backend's share of the requests is rejected.
    pub(crate) upstream: Option<Upstream>,
    pub(crate) weight: u32,
    /// The request header changes for this backend.
    pub(crate) headers: Option<Item>,
}

impl Rule {
    pub(crate) fn new(label: String, matches: Vec<Match>, action: Action) -> Self {
        Self {
            label,
            rate_limit_counter_label: None,
            matches,
            invalid_matches: Vec::new(),
            confined_to: None,
            action,
            guards: Vec::new(),
            is_protected: false,
            plugin_set_index: 0,
            problem: None,
        }
    }

    /// Whether the rule only redirects or rejects the plain HTTP requests of an HTTPS-only rule.
    pub(crate) fn is_for_plain_http(&self) -> bool {
        !self.matches.is_empty() && self.matches.iter().all(|one| one.is_plain_http)
    }

    /// Whether the rule is needed over plain HTTP before a client can use HTTPS: it redirects to HTTPS, or solves an ACME challenge.
    pub(crate) fn is_https_bootstrap(&self) -> bool {
        match &self.action.filters.redirect {
            Some(redirect) => text_at(&redirect.item, "scheme") == Some("https"),
            None => self.is_acme_solver(),
        }
    }

    /// Whether the rule only passes challenges to a solver. Filters and plugins could turn a challenge into any other request.
    fn is_acme_solver(&self) -> bool {
        let action = &self.action;
        let is_challenge = |one: &Match| {
            one.path.is_acme_challenge() && one.method.as_deref().is_none_or(|method| method == "GET")
        };
        let is_solver = |one: &Upstream| one.service.name.starts_with(ACME_SOLVER_PREFIX);
        self.matches.iter().all(is_challenge)
            && action.forwards_requests()
            && action.upstreams().all(is_solver)
            && action.backends.iter().all(|one| one.headers.is_none())
            && action
                .filters
                .forwarding_settings
                .iter()
                .all(|(key, _)| key.ends_with("_timeout"))
            && self.plugin_set_index == 0
    }

    /// Omits the rule because one of its matches is invalid.
    pub(crate) fn omit_matches(&mut self) {
        self.invalid_matches.append(&mut self.matches);
    }

    /// Omits the rule because the route table is full.
    pub(crate) fn omit_over_capacity(&mut self) {
        self.matches.clear();
        let message = "the maximum number of routes, matches or backends has been reached";
        self.problem = Some(unsupported(message));
    }

    /// Makes the rule respond to its requests with an error, and records `problem` as the reason.
    pub(crate) fn reject(&mut self, problem: Problem) {
        self.action = Action::error(self.action.error_status);
        self.problem = Some(problem);
    }
}

impl Action {
    /// Creates an action that responds to every request with `status`.
    pub(crate) fn error(status: u16) -> Self {
        Self {
            error_status: status,
            ..Self::default()
        }
    }

    /// Creates an action that redirects every request, as the `redirect` section `item` specifies.
    pub(crate) fn redirect(item: Item) -> Self {
        let mut action = Self::error(404);
        action.filters.redirect = Some(RedirectAction {
            item,
            uses_listener_port: false,
        });
        action
    }

    /// Returns the upstreams of the backends and mirrors, or nothing if the action does not forward.
    pub(crate) fn upstreams(&self) -> impl Iterator<Item = &Upstream> {
        let backends = self.backends.iter().filter_map(|one| one.upstream.as_ref());
        let mirrors = self.mirrors.iter().map(|(upstream, _)| upstream);
        backends.chain(mirrors).filter(|_| self.forwards_requests())
    }

    /// Returns the upstreams of the backends and mirrors for modification.
    pub(crate) fn upstreams_mut(&mut self) -> impl Iterator<Item = &mut Upstream> {
        let backends = self.backends.iter_mut().filter_map(|one| one.upstream.as_mut());
        backends.chain(self.mirrors.iter_mut().map(|(upstream, _)| upstream))
    }

    /// Returns [`Self::upstreams`] plus the upstream of the authentication service. Service policies and plugins do not apply
    /// to the latter.
    pub(crate) fn all_upstreams(&self) -> impl Iterator<Item = &Upstream> {
        self.upstreams()
            .chain(self.external_auth.as_deref().map(|(service, _)| service))
    }

    /// Adds the `external_auth` section to `route`. `name` returns the upstream name of the authentication service.
    fn add_external_auth(&self, route: &mut Item, name: impl FnOnce(&Upstream) -> String) {
        if let Some((service, settings)) = self.external_auth.as_deref() {
            let mut settings = settings.clone();
            settings.set("upstream", name(service));
            route.put("external_auth", settings);
        }
    }

    /// Returns the regular expression of the path rewrite or redirect, if there is one.
    pub(crate) fn path_pattern(&self) -> Option<&str> {
        let mut settings = self.filters.forwarding_settings.iter();
        let rewrite = settings.find(|(key, _)| *key == "rewrite");
        let redirect = self.filters.redirect.as_ref().map(|redirect| &redirect.item);
        text_at(redirect.or(rewrite.map(|(_, item)| item))?, "regex")
    }

    /// Whether the action responds to all requests with a 5xx status.
    pub(crate) fn is_server_error(&self) -> bool {
        self.filters.redirect.is_none() && !self.forwards_requests() && self.error_status >= 500
    }

    fn forwards_requests(&self) -> bool {
        let takes = |backend: &Backend| backend.upstream.is_some() && backend.weight > 0;
        self.filters.redirect.is_none() && self.backends.iter().any(takes)
    }

    /// Adds the settings to `route` that apply whether or not a request is forwarded.
    pub(crate) fn add_all_request_settings(&self, route: &mut Item) {
        for (key, item) in &self.filters.common_settings {
            route.put(*key, item.clone());
        }
    }

    /// Adds the action's settings to `route`. `port` is the client-facing port of the listener.
    pub(crate) fn add_to_route(&self, route: &mut Item, port: Option<u16>) {
        let origin = route.origin().clone();
        self.add_all_request_settings(route);
        if let Some(redirect) = &self.filters.redirect {
            let mut item = redirect.item.clone();
            if let Some(port) = port.filter(|_| redirect.uses_listener_port) {
                item.set("port", port);
            }
            route.put("redirect", item);
            return;
        }
        if !self.forwards_requests() {
            route.put("respond", section_of(&origin, &[("status", &self.error_status)]));
            return;
        }
        self.add_external_auth(route, Upstream::name);
        for (key, item) in &self.filters.forwarding_settings {
            route.put(*key, item.clone());
        }
        if let [only] = &self.backends[..]
            && let (Some(upstream), None) = (&only.upstream, &only.headers)
        {
            route.set("upstream", upstream.name());
        } else {
            let backends = self.backends.iter();
            let backends = backends.map(|one| one.to_item(self.error_status, &origin));
            route.put("upstreams", Item::list(&origin, backends));
        }
        if !self.mirrors.is_empty() {
            let mirrors = self.mirrors.iter().map(|(upstream, share)| {
                section_of(&origin, &[("upstream", &upstream.name()), ("share", share)])
            });
            route.put("mirror", Item::list(&origin, mirrors));
        }
    }

    /// Returns routes with all user-supplied values of the action, for `dry_run::find_route_errors` to validate. Computed
    /// values are known to be valid, and are omitted.
    pub(crate) fn routes_for_validation(&self, matches: &[Match], origin: &Origin) -> Vec<Item> {
        let mut route = Item::section(origin);
        let matches = matches.iter().map(|one| one.to_item(origin, 0));
        route.put("matches", Item::list(origin, matches));
        self.add_all_request_settings(&mut route);
        match &self.filters.redirect {
            Some(redirect) => {
                let mut item = redirect.item.clone();
                if redirect.uses_listener_port {
                    item.set("port", 80);
                }
                route.put("redirect", item);
            }
            None => {
                route.set("upstream", dry_run::STUB_UPSTREAM);
                self.add_external_auth(&mut route, |_| dry_run::STUB_UPSTREAM.to_owned());
                let texts = self.filters.forwarding_settings.iter();
                for (key, item) in texts.filter(|(key, _)| !key.ends_with("_timeout")) {
                    route.put(*key, item.clone());
                }
            }
        }
        let headers = self.backends.iter().filter_map(|one| one.headers.as_ref());
        let headers = headers.map(|headers| {
            let mut route = section_of(origin, &[("upstream", &dry_run::STUB_UPSTREAM)]);
            route.put("request_headers", headers.clone());
            route
        });

        [route].into_iter().chain(headers).collect()
    }
}

impl Backend {
    /// Creates a backend with the default weight and without header changes.
    pub(crate) fn new(upstream: Option<Upstream>) -> Self {
        Self {
            upstream,
            weight: 1,
            headers: None,
        }
    }

    fn to_item(&self, error_status: u16, origin: &Origin) -> Item {
        let mut item = section_of(origin, &[("weight", &self.weight)]);
        match &self.upstream {
            Some(upstream) => {
                item.set("name", upstream.name());
                if let Some(headers) = &self.headers {
                    item.put("request_headers", headers.clone());
                }
            }
            None => item.set("status", error_status),
        }
        item
    }
}
