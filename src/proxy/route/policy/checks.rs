//! Applies a route's correlation ID, User-Agent and IP restrictions, CORS, body size limit and session cookie to a request
//! and its response.

use std::net::IpAddr;
use std::sync::Arc;

use http::header::{CONTENT_LENGTH, ORIGIN, SET_COOKIE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use weir_config::{
    CorrelationId, IdGenerator, IpRestriction, RoutePolicies, SessionCookie, UrlScheme, UserAgents,
};

use super::cors::{Cors, is_preflight};
use super::session_cookie::NewSession;
use crate::local_reply::Rejection;
use crate::protocol::http1::Violation;

/// The policies of a route other than authentication, compiled from its configuration.
#[derive(Clone, Default)]
pub(crate) struct PolicyChecks {
    cors: Option<Arc<Cors>>,
    /// A request must pass all of these. There are several only if its path has several readings.
    ip_restrictions: Vec<Arc<IpRestriction>>,
    user_agents: Vec<Arc<UserAgents>>,
    body_bytes_max: Option<u64>,
    correlation_id: Option<CorrelationId>,
    session_cookie: Option<SessionCookie>,
}

/// The policy values that are saved from a request for use in its response. They are boxed, because most routes need none.
#[derive(Default)]
pub(crate) struct RequestPolicyState {
    cors_origin: Option<Box<HeaderValue>>,
    /// Whether the request is a CORS preflight, whose response gets no further CORS headers.
    is_preflight: bool,
    correlation_id: Option<Box<HeaderValue>>,
    session: Option<Box<NewSession>>,
}

impl RequestPolicyState {
    /// Whether a script may read the response under the route's `cors`.
    pub(crate) fn is_cors_request(&self) -> bool {
        self.cors_origin.is_some() && !self.is_preflight
    }

    /// The `Cookie` header that the client will send from now on, if this request gets a session cookie.
    pub(crate) fn new_session_cookie_header(&self) -> Option<&HeaderMap> {
        Some(&self.session.as_ref()?.request_cookie_header)
    }
}

/// The request information and ID generation that policies need from the caller, computed on demand.
pub(crate) trait PolicyContext {
    /// Returns the client's IP address.
    fn client_ip(&self) -> IpAddr;
    /// The scheme that the client used.
    fn scheme(&self) -> UrlScheme;
    /// Generates a new ID in the format of `generator`.
    fn new_id(&self, generator: IdGenerator) -> HeaderValue;
}

impl PolicyChecks {
    /// Compiles `config`. Returns `None` if it has no policies, so that requests skip all checks.
    pub(crate) fn new(config: &RoutePolicies) -> Option<Box<Self>> {
        (*config != RoutePolicies::default()).then(|| {
            Box::new(Self {
                cors: config.cors.as_ref().map(Cors::new).map(Arc::new),
                ip_restrictions: config.ip_restriction.iter().cloned().map(Arc::new).collect(),
                user_agents: config.user_agents.iter().cloned().map(Arc::new).collect(),
                body_bytes_max: config.body_bytes_max,
                correlation_id: config.correlation_id.clone(),
                session_cookie: config.session_cookie.clone(),
            })
        })
    }

    pub(crate) fn cors(&self) -> Option<&Cors> {
        self.cors.as_deref()
    }

    /// Adds the checks of `other` that can reject a request.
    pub(crate) fn add_restrictions_of(&mut self, other: &Self) {
        self.ip_restrictions.extend_from_slice(&other.ip_restrictions);
        self.user_agents.extend_from_slice(&other.user_agents);
        self.body_bytes_max = self.body_bytes_max.into_iter().chain(other.body_bytes_max).min();
    }

    /// Returns the size limit of a request body, in bytes.
    pub(crate) fn body_bytes_max(&self) -> Option<u64> {
        self.body_bytes_max
    }

    pub(crate) fn admits_address(&self, client: IpAddr) -> bool {
        self.ip_restrictions.iter().all(|it| it.admits(client))
    }

    pub(crate) fn admits_user_agent(&self, headers: &HeaderMap) -> bool {
        self.user_agents
            .iter()
            .all(|agents| check_user_agent(agents, headers).is_ok())
    }

    /// Checks a request against the policies, and saves in `state` the values needed for the response. If the request is a CORS
    /// preflight, returns the settings that answer it. Preflights are exempt from IP restrictions and rate limits.
    ///
    /// # Errors
    /// A policy rejects the request.
    pub(crate) fn admit(
        &self,
        (method, headers): (&Method, &HeaderMap),
        context: &impl PolicyContext,
        state: &mut RequestPolicyState,
    ) -> Result<Option<&Cors>, Rejection> {
        if let Some(id) = &self.correlation_id {
            let sent = headers.get(&id.header).filter(|sent| !sent.is_empty()).cloned();
            state.correlation_id = Some(Box::new(sent.unwrap_or_else(|| context.new_id(id.generator))));
        }
        for agents in &self.user_agents {
            check_user_agent(agents, headers)?;
        }
        if let Some(cors) = &self.cors {
            state.cors_origin = headers.get(ORIGIN).cloned().map(Box::new);
            state.is_preflight = is_preflight(method, headers);
            if cors.handles_preflight(method, headers) {
                return Ok(Some(cors));
            }
        }
        let mut restrictions = self.ip_restrictions.iter();
        if let Some(restriction) = restrictions.find(|it| !it.admits(context.client_ip())) {
            return Err(Rejection::IpRestricted {
                status: restriction.status,
                default_message: restriction.message.as_str().into(),
            });
        }
        let length = headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok());
        let length = length.and_then(|length| length.parse::<u64>().ok());
        if length > self.body_bytes_max && self.body_bytes_max.is_some() {
            return Err(Rejection::ProtocolViolation(Violation::BodyTooLarge));
        }
        if let Some(cookie) = &self.session_cookie {
            state.session = NewSession::create_if_missing(cookie, headers, context);
        }
        Ok(None)
    }

    /// Adds the correlation ID to the request for the upstream.
    pub(crate) fn apply_to_request(&self, state: &RequestPolicyState, headers: &mut HeaderMap) {
        if let (Some(id), Some(value)) = (&self.correlation_id, &state.correlation_id) {
            headers.insert(id.header.clone(), HeaderValue::clone(value));
        }
    }

    /// Adds the CORS, correlation ID and session cookie headers to a response. Weir's own errors need them too, or a browser
    /// script could not read them.
    pub(crate) fn apply_to_response(&self, state: &RequestPolicyState, headers: &mut HeaderMap) {
        if let Some(cors) = self.cors.as_ref().filter(|_| !state.is_preflight) {
            cors.apply_to_response(state.cors_origin.as_deref(), headers);
        }
        if let (Some(id), Some(value)) = (&self.correlation_id, &state.correlation_id)
            && id.echo
        {
            headers.insert(id.header.clone(), HeaderValue::clone(value));
        }
        if let Some(session) = &state.session {
            headers.append(SET_COOKIE, session.set_cookie.clone());
        }
    }
}

/// Applies the User-Agent restrictions. Several `User-Agent` headers are ambiguous, and are rejected.
fn check_user_agent(agents: &UserAgents, headers: &HeaderMap) -> Result<(), Rejection> {
    let mut lines = headers.get_all(USER_AGENT).iter();
    match (lines.next(), lines.next()) {
        (_, Some(_)) => Err(Rejection::BadRequest("Only one User-Agent header allowed")),
        (Some(agent), None) if !agents.admits(agent.as_bytes()) => Err(Rejection::Forbidden("Forbidden")),
        _ => Ok(()),
    }
}
