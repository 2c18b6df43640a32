//! Builds the route of one Ingress path, with its backend, filters and canary.

use weir_config::document::Item;
use weir_config::required_prefix;

use super::encoding::{literal_percent_matches, matches_for_all_encodings, rule_rejecting_other_encodings};
use super::paths::PathEntry;
use super::rewrites::redirect_for_rewrite_target;
use crate::backend::{BackendResolver, Upstream, nginx_port, service_port};
use crate::document::section_of;
use crate::ingress::hosts::HostSettings;
use crate::ingress::resource::{ACME_PREFIX, Ingress, is_root_path};
use crate::ingress::settings::{NginxVariableValues, expand_variables};
use crate::kong;
use crate::resources::spec::ingress::IngressBackend;
use crate::resources::spec::route::{BackendRef, ParentRef};
use crate::resources::{Hostname, Kind, Problem, unsupported};
use crate::route_model::{Action, Backend, Path, Route, Rule};

impl<'o> Ingress<'o> {
    /// Returns the path match and the route for the Ingress path `path`. `is_protected` also covers its Service and policies.
    pub(crate) fn build_route(
        &self,
        path: &PathEntry<'_>,
        is_protected: bool,
        backends: BackendResolver<'_>,
        parent: &ParentRef,
    ) -> Result<(Path, Route<'o>), Problem> {
        let mut route = self.empty_route(self.hostnames(path.host_name, path.host)?, parent);
        let (matched, unsupported_pattern) = self.path_match(path, is_protected, &mut route.warnings)?;
        let is_closed = self.options.fail_closed_reason.is_some() || path.host_fail_closed_reason().is_some();
        let mut matches = match self.matches_decoded_path() {
            true => matches_for_all_encodings(&matched),
            false => vec![matched.clone().into()],
        };
        if self.options.is_nginx_class && self.may_restrict_access() {
            let written = path.path_text().unwrap_or_default();
            matches.extend(literal_percent_matches(&matched, &written));
        }
        let mut main = Rule::new(path.label.clone(), matches, Action::error(NO_BACKEND_STATUS));
        main.is_protected = is_protected;
        let is_widened = unsupported_pattern.is_some();
        if let Some(problem) = unsupported_pattern {
            main.reject(problem);
        } else if !is_closed {
            match self.build_action(path, &matched, backends, &mut route.unresolved_ref) {
                Ok(action) => main.action = action,
                Err(problem) => main.reject(problem),
            }
        }
        route.rules = self.canary_rules(&mut main, path, backends, &mut route.warnings);
        route.rules.push(main);
        let label = path.label.trim_end_matches("-below");
        for rule in route.rules.iter_mut().filter(|rule| rule.label != label) {
            rule.rate_limit_counter_label = Some(label.to_owned());
        }
        self.add_redirects(&mut route.rules, path, &matched);
        if self.may_restrict_access() {
            let guard_rule = rule_rejecting_other_encodings(&path.label, &matched);
            route.rules.extend(guard_rule);
        }
        apply_services_and_annotations(&mut route);
        if is_widened {
            route.rules.retain(|rule| rule.label == path.label);
            route.rules.iter_mut().for_each(Rule::omit_matches);
        }
        Ok((matched, route))
    }

    /// Returns the route hostnames for the host `name`, including its aliases.
    pub(crate) fn hostnames(&self, name: &str, host: &HostSettings<'_>) -> Result<Vec<Hostname>, Problem> {
        let mut hostnames = match name {
            "" => vec![Hostname::Any],
            host => vec![match Hostname::parse(host) {
                Some(Hostname::Wildcard(parent)) if !self.options.is_kong_class => {
                    Hostname::OneLabelWildcard(parent)
                }
                read => read.ok_or_else(|| unsupported(format!("invalid hostname `{host}`")))?,
            }],
        };
        if hostnames != [Hostname::Any] {
            let aliases = match self.options.is_nginx_class {
                true => &host.aliases,
                false => &self.options.host_aliases,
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
            invalid_hostnames: Vec::new(),
            host_ranks: Default::default(),
            rules: Vec::new(),
            unresolved_ref: None,
            referenced_services: Default::default(),
            warnings: Vec::new(),
        }
    }

    /// Whether the backend of this path gets the TLS connections of its host.
    pub(crate) fn is_passthrough(&self, entry: &PathEntry<'_>) -> bool {
        entry.path.is_none_or(is_root_path)
            && entry.host.passthrough.connection_owner(entry.host_name) == Ok(Some(self.object.name))
    }

    pub(crate) fn is_acme_challenge(&self, entry: &PathEntry<'_>, matched: &Path) -> bool {
        let has_acme_prefix = entry.path.is_some_and(|one| one.path.starts_with(ACME_PREFIX));
        matched.is_acme_challenge() || (self.options.is_nginx_class && has_acme_prefix)
    }

    pub(crate) fn build_action(
        &self,
        entry: &PathEntry<'_>,
        matched: &Path,
        backends: BackendResolver<'_>,
        unresolved: &mut Option<Problem>,
    ) -> Result<Action, Problem> {
        let (options, origin) = (&self.options, &self.origin);
        let target = entry.path.and_then(|path| options.rewrite_target_for(path));
        let redirect = options.redirect.clone();
        let redirect = redirect.or_else(|| redirect_for_rewrite_target(target?, matched, origin));
        let variables = self.nginx_variable_values(entry.backend);
        let variables = variables.each_ref().map(String::as_str);
        let mut action = match (redirect, entry.backend) {
            (Some(redirect), _) => Action::redirect(redirect),
            (None, None) => {
                // nginx checks the address and the body size first.
                let mut action = Action::error(404);
                let common_settings = &mut action.filters.common_settings;
                common_settings.clone_from(&options.common_settings);
                action
            }
            (None, Some(backend)) => {
                let mut action = Action::error(NO_BACKEND_STATUS);
                let upstream = self.resolve_upstream(entry, backend, backends);
                let upstream = upstream.map_err(|problem| *unresolved = Some(problem)).ok();
                action.backends.push(Backend::new(upstream));
                let common_settings = &mut action.filters.common_settings;
                common_settings.clone_from(&options.common_settings);
                action.filters.forwarding_settings = self.forwarding_settings(entry, matched, variables);
                if let Some(auth) = &options.external_auth
                    && !self.is_acme_challenge(entry, matched)
                {
                    let service = auth.upstream(entry.host_name, &self.object.name.namespace, backends)?;
                    action.external_auth = Some(Box::new((service, auth.settings.clone())));
                }
                action
            }
        };
        let mut headers = options.response_headers.clone();
        if let Some(hsts) = options.hsts_header_value.as_ref().filter(|_| entry.host.has_tls) {
            headers.set_unless_changed("Strict-Transport-Security", hsts);
        }
        if let Some(mut changes) = headers.to_item(variables, origin) {
            changes.set("always", true);
            action.filters.common_settings.push(("response_headers", changes));
        }
        Ok(action)
    }

    /// Returns the values of the nginx variables that are constant for a path with this `backend`.
    fn nginx_variable_values(&self, backend: Option<&IngressBackend>) -> [String; 4] {
        let service = backend.and_then(|backend| backend.service.as_ref());
        [
            self.object.name.namespace.clone(),
            self.object.name.name.clone(),
            service.map(|one| one.name.clone()).unwrap_or_default(),
            service.map(|one| one.port.to_string()).unwrap_or_default(),
        ]
    }

    /// Returns the route settings for requests that are forwarded to the backend.
    fn forwarding_settings(
        &self,
        entry: &PathEntry<'_>,
        matched: &Path,
        variables: NginxVariableValues<'_>,
    ) -> Vec<(&'static str, Item)> {
        let (options, origin) = (&self.options, &self.origin);
        let target = entry.path.and_then(|path| options.rewrite_target_for(path));
        let mut keys = options.forwarding_settings.clone();
        if let Some(host) = &options.upstream_host {
            let host = expand_variables(host, variables);
            keys.push(("rewrite", section_of(origin, &[("host", &host)])));
        }
        options.add_rewrite_settings(target, matched, origin, &mut keys);
        let mut headers = options.request_headers.clone();
        if let Some(prefix) = &options.forwarded_prefix
            && (target.is_some() || !options.is_nginx_class)
        {
            headers.set_unless_changed("X-Forwarded-Prefix", prefix);
        }
        let headers = headers.to_item(variables, origin);
        keys.extend(headers.map(|item| ("request_headers", item)));
        if let Some(users) = &options.basic_auth
            && !self.is_acme_challenge(entry, matched)
        {
            keys.push(("basic_auth", users.clone()));
        }
        if let Some(cookie) = &options.session_cookie {
            // A browser would never send back a cookie whose path is a pattern.
            let path = entry.path.map(|one| &*one.path);
            let path = path.filter(|path| !path.is_empty() && required_prefix(path) == *path);
            keys.push(("session_cookie", cookie.to_item(path.unwrap_or("/"), origin)));
        }
        if self.is_passthrough(entry) {
            keys.push(("tls_passthrough", Item::text(origin, true)));
        }
        keys
    }

    /// Resolves a backend of this Ingress or of its canary, with the settings of this Ingress.
    fn resolve_upstream(
        &self,
        entry: &PathEntry<'_>,
        backend: &IngressBackend,
        backends: BackendResolver<'_>,
    ) -> Result<Upstream, Problem> {
        let Some(service) = &backend.service else {
            let message = "resource backends are not supported; use a Service";
            return Err(Problem::new("InvalidKind", message));
        };
        let namespace = &self.object.name.namespace;
        let port = match self.options.is_nginx_class {
            true => nginx_port(service, namespace, backends.keychain.objects),
            false => service_port(service, namespace, backends.keychain.objects),
        };
        let reference = BackendRef::for_service(&service.name, port);
        let backends = BackendResolver {
            expects_tls: self.options.uses_backend_tls(),
            ignores_protocol_hints: self.options.is_nginx_class,
            ..backends
        };
        let upstream = backends.resolve_upstream(&reference, (Kind::Ingress, namespace))?;
        let variables = self.nginx_variable_values(Some(backend));
        let variables = variables.each_ref().map(String::as_str);
        self.options
            .configure_upstream(upstream, (entry.host_name, variables), backends.keychain)
    }

    /// Adds the path's canary to `main` as a weighted backend, and returns the canary's rules for headers and cookies.
    fn canary_rules(
        &self,
        main: &mut Rule,
        entry: &PathEntry<'_>,
        backends: BackendResolver<'_>,
        notes: &mut Vec<String>,
    ) -> Vec<Rule> {
        let found = entry.path.and_then(|path| entry.host.canary(path));
        let found = found.filter(|_| !main.action.backends.is_empty());
        let canary = found.and_then(|(ingress, _)| ingress.options.canary.as_ref());
        let (Some((ingress, path)), Some(canary)) = (found, canary) else {
            return Vec::new();
        };
        let name = ingress.object.name;
        // Another namespace must not be able to divert authenticated requests.
        if name.namespace != self.object.name.namespace {
            let note = format!("canary `{name}` is ignored, because it is in another namespace");
            notes.push(note);
            return Vec::new();
        }
        if self.is_passthrough(entry) {
            let note = format!("canary `{name}` is ignored, because the host uses TLS passthrough");
            notes.push(note);
            return Vec::new();
        }
        if self.options.session_cookie.is_some() && canary.has_weight() {
            let note = format!("the session cookie does not keep clients on or off canary `{name}`");
            notes.push(note);
        }
        let upstream = self.resolve_upstream(entry, &path.backend, backends);
        let report =
            |problem: Problem| notes.push(format!("canary `{name}` is ignored: {}", problem.message));
        let Ok(upstream) = upstream.map_err(report) else {
            return Vec::new();
        };
        let backend = Backend::new(Some(upstream));
        let mut rules = Vec::new();
        // Among regular expressions, a header condition would outrank longer paths, including protected ones.
        if !entry.host.has_regex_paths {
            rules = canary.conditional_rules(main, &backend);
        } else if canary.has_conditions() {
            let note =
                format!("canary `{name}` is selected by weight only, because the host has regex paths");
            notes.push(note);
        }
        canary.split_by_weight(&mut main.action, backend);
        rules
    }
}

/// Records the Services that `route` uses, and applies Kong's annotations to its rules.
pub(crate) fn apply_services_and_annotations(route: &mut Route<'_>) {
    let upstreams = route.rules.iter().flat_map(|rule| rule.action.upstreams());
    route.referenced_services = upstreams.map(|one| one.service.clone()).collect();
    kong::apply_annotations(route);
}

/// The response status for requests whose backend cannot be resolved.
pub(super) const NO_BACKEND_STATUS: u16 = 503;
