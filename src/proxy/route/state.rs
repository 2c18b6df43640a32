//! One route, compiled from its configuration: its policies, destinations and response changes.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::iter;
use std::net::IpAddr;
use std::sync::Arc;

use http::{HeaderMap, Method};
use weir_config::{BasicAuth, ExternalAuth, ResponseChanges, RouteAction, RouteConfig};

use crate::local_reply::Rejection;
use crate::protocol::headers::title_case::TitleCase;
use crate::rate_limit::body::BodySettings;
use crate::rate_limit::charge::RouteCaptures;
use crate::route::action::{Action, UpstreamsByName};
use crate::route::destination::{Destination, LimitsAndCounters, WeightedSplit};
use crate::route::llm::LlmRoute;
use crate::route::policy::authentication::RouteAuth;
use crate::route::policy::checks::{PolicyChecks, PolicyContext, RequestPolicyState};
use crate::route::policy::cors::Cors;
use crate::route::rewrite;
use crate::state::auth_health::ServiceHealth;

/// A route, compiled from its configuration. Clones share the parts that can be large.
#[derive(Clone)]
pub(crate) struct RouteState {
    pub(crate) name: String,
    /// The changes to response headers, if any.
    response_changes: Option<Box<ResponseChanges>>,
    /// The spellings of response header names, used if title case is enabled.
    pub(crate) title_case: TitleCase,
    /// The authentication that requests must pass, if any.
    pub(crate) authentication: Option<RouteAuth>,
    pub(crate) external_auth: Option<Box<AuthService>>,
    pub(crate) basic_auth: Option<Arc<BasicAuth>>,
    pub(crate) tls_passthrough: bool,
    pub(crate) llm: Option<Box<LlmRoute>>,
    pub(crate) read_body: Option<Box<BodySettings>>,
    pub(crate) captures: Option<Arc<RouteCaptures>>,
    /// The default destination of requests. With a weighted split, it is used before the split selects a destination, and when
    /// the split selects none.
    pub(crate) destination: Destination,
    split: Option<Box<WeightedSplit>>,
    policies: Option<Box<PolicyChecks>>,
}

/// The external authentication service of a route.
#[derive(Clone)]
pub(crate) struct AuthService {
    pub(crate) config: ExternalAuth,
    pub(crate) upstream_index: usize,
    /// A hash of `config` and of the upstream's targets. Routes with the same hash share cached approvals.
    pub(crate) cache_id: u64,
    /// Shared with the other routes of the service, once the route is part of a configuration.
    pub(crate) health: Arc<ServiceHealth>,
}

impl AuthService {
    fn new(config: &ExternalAuth, upstreams: &UpstreamsByName<'_>) -> Self {
        let upstream = upstreams.get(config.upstream.as_str());
        let (index, upstream) =
            upstream.expect("a validated configuration has the upstream of `external_auth`");
        let mut hasher = DefaultHasher::new();
        // `Debug` omits the query.
        format!("{config:?} {} {:?}", config.path, upstream.targets).hash(&mut hasher);
        Self {
            config: config.clone(),
            upstream_index: *index,
            cache_id: hasher.finish(),
            health: Arc::default(),
        }
    }
}

impl RouteState {
    /// Compiles a route. `accounting` returns the limits and counters for an upstream name, or for no upstream.
    ///
    /// # Panics
    /// If the route names an upstream that is not in `upstreams`. A validated configuration never does.
    pub(crate) fn new(
        config: &RouteConfig,
        upstreams: &UpstreamsByName<'_>,
        authentication: Option<RouteAuth>,
        accounting: impl Fn(Option<&str>) -> LimitsAndCounters,
    ) -> Self {
        let action = Action::new(config, upstreams);
        let split = match &config.action {
            RouteAction::Split(parts) => Some(WeightedSplit::new(config, parts, upstreams, &accounting)),
            _ => None,
        };
        let changes = Some(&config.response_headers).filter(|changes| !changes.headers.is_empty());
        Self {
            external_auth: (config.terms.external_auth.as_ref())
                .map(|auth| Box::new(AuthService::new(auth, upstreams))),
            basic_auth: config.terms.basic_auth.clone().map(Arc::new),
            tls_passthrough: config.terms.tls_passthrough,
            llm: None,
            read_body: None,
            captures: None,
            destination: Destination::new(accounting(config.upstream()), action),
            split: split.map(Box::new),
            policies: PolicyChecks::new(&config.terms),
            name: config.name.clone(),
            title_case: TitleCase::new(&config.response_headers.headers.spellings),
            response_changes: changes.cloned().map(Box::new),
            authentication,
        }
    }

    /// Sets an idle timeout for this route that overrides the `idle_timeout` of its upstreams. Does nothing if `timeout` is
    /// `None`.
    pub(crate) fn with_idle_timeout(mut self, timeout: Option<std::time::Duration>) -> Self {
        if let Some(timeout) = timeout {
            for destination in self.destinations_mut() {
                destination.set_idle_timeout(timeout);
            }
        }
        self
    }

    /// Returns the destination of the next request. For a weighted split, `pick` selects its index.
    pub(crate) fn next_destination(
        &self,
        pick: impl FnOnce(&WeightedSplit) -> Option<usize>,
    ) -> &Destination {
        let Some(split) = &self.split else {
            return &self.destination;
        };
        let next = pick(split).and_then(|index| split.destinations.get(index));
        next.unwrap_or(&self.destination)
    }

    /// Returns all destinations of the route.
    pub(crate) fn destinations(&self) -> impl Iterator<Item = &Destination> {
        let destinations = self.split.iter().flat_map(|split| &split.destinations);
        iter::once(&self.destination).chain(destinations)
    }

    pub(super) fn destinations_mut(&mut self) -> impl Iterator<Item = &mut Destination> {
        let destinations = self.split.iter_mut().flat_map(|split| &mut split.destinations);
        iter::once(&mut self.destination).chain(destinations)
    }

    /// Adds the IP, User-Agent and body size restrictions of `other`, and the body fields of its rules.
    pub(super) fn add_policies_of(&mut self, other: &Self) {
        match (&mut self.read_body, &other.read_body) {
            (Some(own), Some(theirs)) => own.combine(theirs),
            (own @ None, theirs) => own.clone_from(theirs),
            (Some(_), None) => {}
        }
        if let Some(theirs) = &other.policies {
            self.policies.get_or_insert_default().add_restrictions_of(theirs);
        }
    }

    /// Returns a key that orders routes by how much they restrict.
    pub(super) fn strictness(&self) -> impl Ord + use<> {
        let authenticates =
            self.authentication.is_some() || self.basic_auth.is_some() || self.external_auth.is_some();
        (
            authenticates,
            self.policies.is_some(),
            self.destination.charge_plan.rule_count(),
        )
    }

    /// Checks a request against the route's policies. Returns its CORS settings if the request is a preflight that Weir answers.
    ///
    /// # Errors
    /// A policy rejects the request.
    pub(crate) fn admit(
        &self,
        request: (&Method, &HeaderMap),
        context: &impl PolicyContext,
        state: &mut RequestPolicyState,
    ) -> Result<Option<&Cors>, Rejection> {
        match &self.policies {
            Some(policies) => policies.admit(request, context, state),
            None => Ok(None),
        }
    }

    /// Returns whether the route's `ip_restriction` allows the address `client`.
    pub(crate) fn admits_address(&self, client: IpAddr) -> bool {
        self.policies.as_ref().is_none_or(|it| it.admits_address(client))
    }

    /// Returns whether the route's `user_agents` setting allows a request with `headers`.
    pub(crate) fn admits_user_agent(&self, headers: &HeaderMap) -> bool {
        let policies = self.policies.as_ref();
        policies.is_none_or(|it| it.admits_user_agent(headers))
    }

    pub(crate) fn cors(&self) -> Option<&Cors> {
        self.policies.as_ref()?.cors()
    }

    /// Returns the route's size limit for a request body, in bytes.
    pub(crate) fn body_bytes_max(&self) -> Option<u64> {
        self.policies.as_ref()?.body_bytes_max()
    }

    /// Returns whether the route may read any header of a request that it forwards.
    pub(crate) fn needs_request_headers(&self) -> bool {
        self.policies.is_some() || self.authentication.is_some()
    }

    /// Returns whether the route may read any header of a response.
    pub(crate) fn needs_response_headers(&self) -> bool {
        self.policies.is_some() || self.response_changes.is_some()
    }

    /// Adds the headers that the route's policies set on a request for the upstream.
    pub(crate) fn apply_to_request(&self, state: &RequestPolicyState, headers: &mut HeaderMap) {
        if let Some(policies) = &self.policies {
            policies.apply_to_request(state, headers);
        }
    }

    /// Applies the route's policies and header changes to a response. `is_rejection` is set for an error that Weir generates.
    pub(crate) fn apply_to_response(
        &self,
        state: &RequestPolicyState,
        headers: &mut HeaderMap,
        is_rejection: bool,
    ) {
        if let Some(policies) = &self.policies {
            policies.apply_to_response(state, headers);
        }
        if let Some(changes) = &self.response_changes
            && (changes.always || !is_rejection)
        {
            rewrite::headers::apply_header_changes(&changes.headers, headers);
        }
    }
}
