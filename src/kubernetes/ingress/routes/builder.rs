//! Builds the route of one Ingress path, with its backend, filters and canary.

use weir_config::document::Item;
use weir_config::plain_beginning;

use super::encoding::{literal_percent_matches, matches, refuse_spellings};
use super::paths::PathOf;
use super::rewrites::redirect_of;
use crate::backend::{Backends, Upstream, nginx_port_of, port_of};
use crate::document::section_of;
use crate::ingress::hosts::Host;
use crate::ingress::resource::{ACME_PREFIX, Ingress, is_root};
use crate::ingress::settings::{Variables, expand};
use crate::kong;
use crate::resources::spec::ingress::IngressBackend;
use crate::resources::spec::route::{BackendRef, ParentRef};
use crate::resources::{Hostname, Kind, Problem, unsupported};
use crate::route_model::{Action, Backend, Path, Route, Rule};

impl<'o> Ingress<'o> {
    /// Returns the request paths that `path` matches, and its route.
    pub(crate) fn route(
        &self,
        path: &PathOf<'_>,
        backends: Backends<'_>,
        parent: &ParentRef,
    ) -> Result<(Path, Route<'o>), Problem> {
        let mut route = self.empty_route(self.hostnames(path.host_name, path.host)?, parent);
        let (matched, unsupported_pattern) = self.matched(path, &mut route.notes)?;
        let is_closed = self.ways.closed.is_some() || path.closed_by_host().is_some();
        let mut matches = match self.matches_decoded() {
            true => matches(&matched),
            false => vec![matched.clone().into()],
        };
        if self.ways.is_nginx && self.may_restrict_access() {
            matches.extend(literal_percent_matches(
                &matched,
                &path.written().unwrap_or_default(),
            ));
        }
        let mut main = Rule::new(path.label.clone(), matches, Action::failing(NO_BACKEND));
        if let Some(problem) = unsupported_pattern {
            main.refuse(problem);
        } else if !is_closed {
            match self.action(path, &matched, backends, &mut route.unresolved) {
                Ok(action) => main.action = action,
                Err(problem) => main.refuse(problem),
            }
        }
        route.rules = self.canary_rules(&mut main, path, backends, &mut route.notes);
        route.rules.push(main);
        let label = path.label.trim_end_matches("-below");
        for rule in route.rules.iter_mut().filter(|rule| rule.label != label) {
            rule.counted_as = Some(label.to_owned());
        }
        self.add_redirects(&mut route.rules, path, &matched);
        if self.may_restrict_access() {
            route.rules.extend(refuse_spellings(&path.label, &matched));
        }
        finish(&mut route);
        Ok((matched, route))
    }

    /// The hostnames of its paths for the host `name`, with the aliases.
    pub(crate) fn hostnames(&self, name: &str, host: &Host<'_>) -> Result<Vec<Hostname>, Problem> {
        let mut hostnames = match name {
            "" => vec![Hostname::Any],
            host => vec![match Hostname::read(host) {
                Some(Hostname::Below(parent)) if !self.ways.is_kong => Hostname::Child(parent),
                read => read.ok_or_else(|| unsupported(format!("invalid hostname `{host}`")))?,
            }],
        };
        if hostnames != [Hostname::Any] {
            let aliases = if self.ways.is_nginx {
                &host.aliases
            } else {
                &self.ways.aliases
            };
            hostnames.extend(aliases.iter().cloned());
        }
        Ok(hostnames)
    }

    pub(crate) fn empty_route(&self, hostnames: Vec<Hostname>, parent: &ParentRef) -> Route<'o> {
        Route {
            kind: Kind::Ingress,
            name: self.object.name,
            metadata: self.object.metadata.clone(),
            status: self.object.status,
            parents: vec![parent.clone()],
            hostnames,
            tiers: Default::default(),
            rules: Vec::new(),
            unresolved: None,
            services: Default::default(),
            notes: Vec::new(),
        }
    }

    /// Whether the backend of this path gets the TLS connections of its host.
    pub(crate) fn passes_through(&self, of: &PathOf<'_>) -> bool {
        of.path.is_none_or(is_root) && of.host.passthrough.owner(of.host_name) == Ok(Some(self.object.name))
    }

    pub(crate) fn is_acme_challenge(&self, of: &PathOf<'_>, matched: &Path) -> bool {
        matched.is_acme_challenge()
            || (self.ways.is_nginx && of.path.is_some_and(|one| one.path.starts_with(ACME_PREFIX)))
    }

    pub(crate) fn action(
        &self,
        of: &PathOf<'_>,
        matched: &Path,
        backends: Backends<'_>,
        unresolved: &mut Option<Problem>,
    ) -> Result<Action, Problem> {
        let (ways, origin) = (&self.ways, &self.origin);
        let target = of.path.and_then(|path| ways.target_for(path));
        let redirect = ways
            .redirect
            .clone()
            .or_else(|| redirect_of(target?, matched, origin));
        let variables = self.variables(of.backend);
        let variables = variables.each_ref().map(String::as_str);
        let mut action = match (redirect, of.backend) {
            (Some(redirect), _) => Action::redirecting(redirect),
            (None, None) => {
                // nginx checks the address and the body size first.
                let mut action = Action::failing(404);
                action.filters.always.clone_from(&ways.always);
                action
            }
            (None, Some(backend)) => {
                let mut action = Action::failing(NO_BACKEND);
                let upstream = self.upstream(of, backend, backends);
                let upstream = upstream.map_err(|problem| *unresolved = Some(problem)).ok();
                action.backends.push(Backend::new(upstream));
                action.filters.always.clone_from(&ways.always);
                action.filters.upstream = self.forwarding(of, matched, variables);
                if let Some(auth) = &ways.auth
                    && !self.is_acme_challenge(of, matched)
                {
                    let service = auth.upstream(of.host_name, &self.object.name.namespace, backends)?;
                    action.external_auth = Some(Box::new((service, auth.settings.clone())));
                }
                action
            }
        };
        let mut headers = ways.response_headers.clone();
        if let Some(hsts) = ways.hsts.as_ref().filter(|_| of.host.has_tls) {
            headers.set_unless_changed("Strict-Transport-Security", hsts);
        }
        if let Some(mut changes) = headers.to_item(variables, origin) {
            changes.set("always", true);
            action.filters.always.push(("response_headers", changes));
        }
        Ok(action)
    }

    /// The values of the nginx variables that are constant for a path with this `backend`.
    fn variables(&self, backend: Option<&IngressBackend>) -> [String; 4] {
        let service = backend.and_then(|backend| backend.service.as_ref());
        [
            self.object.name.namespace.clone(),
            self.object.name.name.clone(),
            service.map(|one| one.name.clone()).unwrap_or_default(),
            service.map(|one| one.port.to_string()).unwrap_or_default(),
        ]
    }

    /// The route keys for requests that go to the backend.
    fn forwarding(
        &self,
        of: &PathOf<'_>,
        matched: &Path,
        variables: Variables<'_>,
    ) -> Vec<(&'static str, Item)> {
        let (ways, origin) = (&self.ways, &self.origin);
        let target = of.path.and_then(|path| ways.target_for(path));
        let mut keys = ways.upstream.clone();
        if let Some(host) = &ways.upstream_host {
            keys.push((
                "rewrite",
                section_of(origin, &[("host", &expand(host, variables))]),
            ));
        }
        ways.rewrite(target, matched, origin, &mut keys);
        let mut headers = ways.request_headers.clone();
        if let Some(prefix) = &ways.forwarded_prefix
            && (target.is_some() || !ways.is_nginx)
        {
            headers.set_unless_changed("X-Forwarded-Prefix", prefix);
        }
        let headers = headers.to_item(variables, origin);
        keys.extend(headers.map(|item| ("request_headers", item)));
        if let Some(users) = &ways.basic_auth
            && !self.is_acme_challenge(of, matched)
        {
            keys.push(("basic_auth", users.clone()));
        }
        if let Some(cookie) = &ways.cookie {
            // A browser would never send back a cookie whose path is a pattern.
            let path = of.path.map(|one| &*one.path);
            let path = path.filter(|path| !path.is_empty() && plain_beginning(path) == *path);
            keys.push(("session_cookie", cookie.to_item(path.unwrap_or("/"), origin)));
        }
        if self.passes_through(of) {
            keys.push(("tls_passthrough", Item::text(origin, true)));
        }
        keys
    }

    /// Resolves a backend of this Ingress or of its canary, with the settings of this Ingress.
    fn upstream(
        &self,
        of: &PathOf<'_>,
        backend: &IngressBackend,
        backends: Backends<'_>,
    ) -> Result<Upstream, Problem> {
        let Some(service) = &backend.service else {
            let message = "resource backends are not supported; use a Service";
            return Err(Problem::new("InvalidKind", message));
        };
        let namespace = &self.object.name.namespace;
        let port = match self.ways.is_nginx {
            true => nginx_port_of(service, namespace, backends.keychain.objects),
            false => port_of(service, namespace, backends.keychain.objects),
        };
        let reference = BackendRef::service(&service.name, port);
        let backends = Backends {
            expects_tls: self.ways.uses_tls(),
            ignores_protocol_hints: self.ways.is_nginx,
            ..backends
        };
        let upstream = backends.upstream(&reference, (Kind::Ingress, namespace))?;
        let variables = self.variables(Some(backend));
        let variables = variables.each_ref().map(String::as_str);
        self.ways
            .configure(upstream, (of.host_name, variables), backends.keychain)
    }

    /// Gives the path's canary its weight in `main`, and returns its rules for headers and cookies.
    fn canary_rules(
        &self,
        main: &mut Rule,
        of: &PathOf<'_>,
        backends: Backends<'_>,
        notes: &mut Vec<String>,
    ) -> Vec<Rule> {
        let found = of
            .path
            .and_then(|path| of.host.canary(path))
            .filter(|_| !main.action.backends.is_empty());
        let Some((ingress, path, canary)) =
            found.and_then(|(ingress, path)| Some((ingress, path, ingress.ways.canary.as_ref()?)))
        else {
            return Vec::new();
        };
        let name = ingress.object.name;
        // Another namespace must not be able to divert authenticated requests.
        if name.namespace != self.object.name.namespace {
            notes.push(format!(
                "canary `{name}` is ignored, because it is in another namespace"
            ));
            return Vec::new();
        }
        if self.passes_through(of) {
            notes.push(format!(
                "canary `{name}` is ignored, because the host uses TLS passthrough"
            ));
            return Vec::new();
        }
        if self.ways.cookie.is_some() && canary.has_weight() {
            notes.push(format!(
                "the session cookie does not keep clients on or off canary `{name}`"
            ));
        }
        let upstream = self.upstream(of, &path.backend, backends);
        let Ok(upstream) = upstream
            .map_err(|problem| notes.push(format!("canary `{name}` is ignored: {}", problem.message)))
        else {
            return Vec::new();
        };
        let backend = Backend::new(Some(upstream));
        let mut rules = Vec::new();
        // Among regular expressions, a header condition would outrank longer paths, including protected ones.
        if !of.host.has_patterns {
            rules = canary.conditional_rules(main, &backend);
        } else if canary.has_conditions() {
            notes.push(format!(
                "canary `{name}` is selected by weight only, because the host has regex paths"
            ));
        }
        canary.split(&mut main.action, backend);
        rules
    }
}

/// Notes the Services of `route`, and applies Kong's annotations to its rules.
pub(crate) fn finish(route: &mut Route<'_>) {
    let upstreams = route.rules.iter().flat_map(|rule| rule.action.upstreams());
    route.services = upstreams.map(|one| one.service.clone()).collect();
    kong::apply_annotations(route);
}

/// The status of requests whose backend cannot be resolved.
pub(super) const NO_BACKEND: u16 = 503;
