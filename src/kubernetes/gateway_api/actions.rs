//! Translates the backends, filters, timeouts and retries of a route rule into its action.

use weir_config::Origin;
use weir_config::document::Item;

use super::filters;
use crate::backend::{BackendResolver, RetryPolicy, Upstream};
use crate::resources::spec::route::{BackendRef, Filter, Retry, Timeouts};
use crate::resources::{Kind, Name, ObjectReference, Problem, unsupported};
use crate::route_model::{Action, Backend, Guard, WEIGHT_MAX};

/// The maximum number of backends of a rule.
const RULE_BACKENDS_MAX: usize = 64;

const MIRRORS_MAX: usize = 16;

const UNKNOWN_EXTENSION_MESSAGE: &str = "filter type ExtensionRef supports only the kinds RoutePolicy of the group weir-gateway.github.io, and KongPlugin of configuration.konghq.com";

/// The route that a rule belongs to, and the resolver for its backend references.
#[derive(Clone, Copy)]
pub(crate) struct RuleContext<'c> {
    pub(crate) kind: Kind,
    pub(crate) route: &'c Name,
    pub(crate) origin: &'c Origin,
    pub(crate) resolver: BackendResolver<'c>,
}

impl Action {
    /// Reads the action of a rule. Unresolvable references are added to `unresolved`, and their share of requests is rejected.
    pub(crate) fn read(
        filters: &[Filter],
        backends: &[BackendRef],
        timeouts: &Timeouts,
        retry: Option<&Retry>,
        context: RuleContext<'_>,
        unresolved: &mut Vec<Problem>,
    ) -> Result<Self, Problem> {
        let mut action = Self::error(context.no_backend_status());
        let retry = retry.map(|one| RetryPolicy::read(one, timeouts)).transpose()?;
        for reference in backends {
            let mut upstream = context.resolve_upstream(reference, unresolved);
            if let Some(upstream) = &mut upstream {
                upstream.options.retry = retry.clone().map(Box::new);
            }
            action.backends.push(Backend {
                upstream,
                weight: reference.weight.unwrap_or(1).min(WEIGHT_MAX),
                headers: backend_header_changes(&reference.filters, context.origin)?,
            });
        }
        for (index, filter) in filters.iter().enumerate() {
            let is_repeated = filters[..index].iter().any(|other| other.r#type == filter.r#type);
            if is_repeated && !matches!(&*filter.r#type, "RequestMirror" | "ExtensionRef") {
                let message = format!("filter {} is specified more than once", filter.r#type);
                return Err(incompatible_filters_problem(message));
            }
            action.add_filter(filter, context, unresolved)?;
        }
        if action.backends.len() > RULE_BACKENDS_MAX || action.mirrors.len() > MIRRORS_MAX {
            let message =
                format!("a rule supports at most {RULE_BACKENDS_MAX} backends and {MIRRORS_MAX} mirrors");
            return Err(unsupported(message));
        }
        let has = |key| {
            let mut settings = action.filters.forwarding_settings.iter();
            settings.any(|(known, _)| *known == key)
        };
        if action.filters.redirect.is_some() && has("rewrite") {
            let message = "RequestRedirect and URLRewrite cannot be combined; remove one of them";
            return Err(incompatible_filters_problem(message.to_owned()));
        }
        let timeouts = filters::translate_timeouts(timeouts, context.origin)?;
        action.filters.forwarding_settings.extend(timeouts);
        Ok(action)
    }

    fn add_filter(
        &mut self,
        filter: &Filter,
        context: RuleContext<'_>,
        unresolved: &mut Vec<Problem>,
    ) -> Result<(), Problem> {
        let origin = context.origin;
        let (filters, kind) = (&mut self.filters, &*filter.r#type);
        if let ("RequestHeaderModifier", Some(spec)) = (kind, &filter.request_header_modifier) {
            let mut names = spec.set.iter().chain(&spec.add).map(|one| &one.name);
            if names.any(|name| name.eq_ignore_ascii_case("host")) {
                let message = "RequestHeaderModifier cannot change the Host header; use a URLRewrite filter with `hostname`";
                return Err(unsupported(message));
            }
            let changes = filters::header_changes(spec, origin);
            filters.forwarding_settings.push(("request_headers", changes));
        } else if let ("ResponseHeaderModifier", Some(spec)) = (kind, &filter.response_header_modifier) {
            let changes = filters::header_changes(spec, origin);
            filters.common_settings.push(("response_headers", changes));
        } else if let ("RequestRedirect", Some(spec)) = (kind, &filter.request_redirect) {
            filters.redirect = Some(filters::translate_redirect(spec, origin)?);
        } else if let ("URLRewrite", Some(spec)) = (kind, &filter.url_rewrite) {
            let rewrite = filters::translate_rewrite(spec, origin)?;
            if !rewrite.is_empty() {
                filters.forwarding_settings.push(("rewrite", rewrite));
            }
        } else if let ("CORS", Some(spec)) = (kind, &filter.cors) {
            let cors = filters::translate_cors(spec, origin);
            filters.common_settings.push(("cors", cors));
        } else if let ("RequestMirror", Some(spec)) = (kind, &filter.request_mirror) {
            let share = filters::mirror_fraction(spec)?;
            let upstream = context.resolve_upstream(&spec.backend_ref, unresolved);
            self.mirrors.extend(upstream.map(|upstream| (upstream, share)));
        } else if let ("ExtensionRef", Some(reference)) = (kind, &filter.extension_ref) {
            match extension_guard(reference) {
                Guard::RoutePolicy(name) => self.route_policy_names.push(name),
                Guard::KongPlugin(name) => self.kong_plugin_names.push(name),
                Guard::Service(_) | Guard::Mirror(_) | Guard::Unknown => {
                    unresolved.push(Problem::new("InvalidKind", UNKNOWN_EXTENSION_MESSAGE));
                    return Err(unsupported(UNKNOWN_EXTENSION_MESSAGE));
                }
            }
        } else {
            let message = format!("filter type {} is not supported", filter.r#type);
            return Err(unsupported(message));
        }
        Ok(())
    }
}

impl RuleContext<'_> {
    /// Returns the HTTP status for a request without a backend: 503 for a `GRPCRoute`, and 500 otherwise. gRPC clients map 503
    /// to `UNAVAILABLE`.
    pub(crate) fn no_backend_status(self) -> u16 {
        if self.kind == Kind::GrpcRoute { 503 } else { 500 }
    }

    fn resolve_upstream(self, reference: &BackendRef, unresolved: &mut Vec<Problem>) -> Option<Upstream> {
        let from = (self.kind, &*self.route.namespace);
        let upstream = self.resolver.resolve_upstream(reference, from);
        upstream.map_err(|problem| unresolved.push(problem)).ok()
    }
}

/// Returns the parts of a rule in `namespace` that may restrict access, whether or not they are valid.
pub(super) fn guards(filters: &[Filter], backends: &[BackendRef], namespace: &str) -> Vec<Guard> {
    let filters = filters.iter().chain(backends.iter().flat_map(|one| &one.filters));
    let of_filters = filters.filter_map(|filter| match (&filter.extension_ref, &filter.request_mirror) {
        (Some(reference), _) => Some(extension_guard(reference)),
        (None, Some(mirror)) if filter.r#type == "RequestMirror" => {
            Some(Guard::Mirror(mirror.backend_ref.backend.target_name(namespace)))
        }
        _ => (filter.r#type == "ExternalAuth").then_some(Guard::Unknown),
    });
    let services = backends
        .iter()
        .map(|one| Guard::Service(one.backend.target_name(namespace)));
    of_filters.chain(services).collect()
}

fn extension_guard(reference: &ObjectReference) -> Guard {
    let is_kind = |kind: Kind| {
        let resource = kind.resource();
        reference.group == resource.group && reference.kind.as_deref() == Some(resource.kind)
    };
    if is_kind(Kind::RoutePolicy) {
        Guard::RoutePolicy(reference.name.clone())
    } else if is_kind(Kind::KongPlugin) {
        Guard::KongPlugin(reference.name.clone())
    } else {
        Guard::Unknown
    }
}

/// Translates the filters of one `backendRef` to request header changes.
fn backend_header_changes(filters: &[Filter], origin: &Origin) -> Result<Option<Item>, Problem> {
    let Some(filter) = filters.first() else {
        return Ok(None);
    };
    if filters.len() > 1 {
        return Err(incompatible_filters_problem(format!(
            "a backendRef supports only one filter, of type RequestHeaderModifier; found several, including {}",
            filter.r#type
        )));
    }
    match (&*filter.r#type, &filter.request_header_modifier) {
        ("RequestHeaderModifier", Some(spec)) => Ok(Some(filters::header_changes(spec, origin))),
        (other, _) => Err(unsupported(format!(
            "filter type {other} is not supported on a backendRef"
        ))),
    }
}

fn incompatible_filters_problem(message: String) -> Problem {
    Problem::new("IncompatibleFilters", message)
}
