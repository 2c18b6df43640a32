//! The subrequest to an external authentication service.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::borrow::Cow;
use std::fmt::Display;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::header::{self, HeaderMap, HeaderValue};
use http::{Request, StatusCode};
use weir_config::ExternalAuth;
use weir_config::request::path::{RawPath, with_leading_slash};
use weir_telemetry::log::{REQUEST_TARGET, debug};

use super::consumer::AuthenticatedRequest;
use super::headers::AuthHeaders;
use crate::exchange::response::body::discard;
use crate::exchange::routing::RoutedRequest;
use crate::protocol::body::RequestBody;
use crate::protocol::headers::hop_by_hop::{prepare_upstream_headers, remove_matching};
use crate::protocol::headers::sanitize::drop_with_aliases;
use crate::route::AuthService;
use crate::route::policy::authentication;
use crate::state::auth_health::CheckedKey;
use crate::telemetry::metrics::AccessOutcome;
use crate::upstream::{ForwardParams, HashInput, PinnedConnection, RequestAttempts, SendOptions};

/// How long the unused response body is read so that the connection can be reused. It usually arrives with the headers.
const BODY_DRAIN_TIMEOUT: Duration = Duration::from_millis(50);

/// The result of a subrequest.
pub(super) enum Answer {
    Approved {
        headers: Arc<AuthHeaders>,
        is_cacheable: bool,
    },
    Denied(StatusCode, Box<HeaderMap>),
    Unexpected(StatusCode),
    Unreachable,
}

impl Answer {
    fn new(status: StatusCode, response: &HeaderMap, config: &ExternalAuth) -> Self {
        let denied = || Self::Denied(status, Box::new(response.clone()));
        match status.as_u16() {
            200..=299 => {
                let lines = response.get_all(header::CACHE_CONTROL).iter();
                let mut directives = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
                Self::Approved {
                    headers: Arc::new(AuthHeaders::new(response, &config.copy_headers)),
                    is_cacheable: !response.contains_key(header::SET_COOKIE)
                        && !directives.any(|it| it.trim_ascii().eq_ignore_ascii_case(b"no-store")),
                }
            }
            401 | 403 => denied(),
            402 if config.cache().is_some() => denied(),
            301..=303 | 307 | 308 if response.contains_key(header::LOCATION) => denied(),
            _ => Self::Unexpected(status),
        }
    }

    /// Returns whether the service is unreachable, overloaded or broken. Other unexpected statuses, such as 404, can be its way
    /// of denying one key, so they never keep an approval alive.
    pub(super) fn is_outage(&self) -> bool {
        match self {
            Self::Unreachable => true,
            Self::Unexpected(status) => status.is_server_error() || *status == 429,
            Self::Approved { .. } | Self::Denied(..) => false,
        }
    }

    /// Returns the status under which a denial counts as a failed login. A redirect to a sign-in page counts as 401.
    pub(super) fn login_failure(&self) -> Option<StatusCode> {
        match self {
            Self::Denied(status, _) if status.is_redirection() => Some(StatusCode::UNAUTHORIZED),
            Self::Denied(status, _) => Some(*status),
            _ => None,
        }
    }
}

/// Asks `service` about a request. The future can outlive the client's request.
pub(super) fn send(
    authed: &AuthenticatedRequest<'_, '_>,
    service: &AuthService,
    checked: Option<CheckedKey>,
) -> Pin<Box<dyn Future<Output = Answer>>> {
    let config = &service.config;
    let context = authed.routed.context;
    let original = authed.routed.request;
    let headers = match config.cache() {
        Some(cache) => {
            let listed = original
                .headers()
                .iter()
                .filter(|(name, _)| cache.headers.contains(name));
            Some(
                listed
                    .map(|(name, value)| (name.clone(), value.clone()))
                    .collect(),
            )
        }
        None => subrequest_headers(authed, config),
    };
    let upstream = Rc::clone(&context.config.upstreams[service.upstream_index]);
    let balancing_hash = upstream.hash_request(&HashInput {
        headers: original.headers(),
        uri: original.uri(),
        client_ip: context.client_ip(original.headers()),
        consumer: authed.caller.as_ref().map(|caller| &*caller.consumer.name),
    });
    let worker = Rc::clone(context.connection.worker());
    let request_id = context.request_id.clone();
    let (config, health) = (config.clone(), Arc::clone(&service.health));
    Box::pin(async move {
        let started_at = Instant::now();
        let params = ForwardParams {
            request_id: &request_id,
            is_mirror: false,
            path: Cow::Borrowed(&config.path),
            balancing_hash,
            metrics_shard: worker.metrics_shard(),
            pinned: &Rc::<PinnedConnection>::default(),
            started_at,
            timeouts: upstream.timeouts().with_overrides(None, Some(config.timeout)),
            options: SendOptions::default(),
        };
        let fetched = async {
            let mut request = Request::new(RequestBody::Empty);
            request.method_mut().clone_from(&config.method);
            *request.headers_mut() = headers?;
            let mut attempts = RequestAttempts::new(&upstream, params, request);
            let reply = attempts.fetch_response().await;
            let reply = reply.inspect_err(|error| attempts.record_failure(error)).ok()?;
            let status = reply.response.status();
            let request_id = request_id.to_str().unwrap_or_default();
            debug!(target: REQUEST_TARGET, request_id, status = status.as_u16(), "authentication service responded");
            let answer = Answer::new(status, reply.response.headers(), &config);
            let _ = tokio::time::timeout(BODY_DRAIN_TIMEOUT, discard(reply)).await;
            Some(answer)
        };
        let answer = fetched.await.unwrap_or(Answer::Unreachable);
        let now = Instant::now();
        let failed = |reason: &dyn Display| {
            // The query may hold a secret.
            let reason = format_args!("the authentication service at {} {reason}", config.path.path());
            health.failures.record_failure(&reason, now);
            AccessOutcome::Failed
        };
        let outcome = match &answer {
            Answer::Approved { .. } => AccessOutcome::Allowed,
            Answer::Denied(..) => AccessOutcome::Denied,
            Answer::Unexpected(status) => failed(&format_args!("answers {}", status.as_u16())),
            Answer::Unreachable => failed(&"does not answer"),
        };
        if !matches!(outcome, AccessOutcome::Failed) {
            health.failures.record_success();
        }
        health.record_answer(checked, answer.is_outage(), started_at, now);
        worker.metrics_shard().external_auth(outcome);
        answer
    })
}

/// Returns the path and query with dot segments resolved, so that the service checks the path that the upstream serves.
pub(super) fn original_uri(routed: &RoutedRequest<'_, '_>) -> String {
    let uri = routed.request.uri();
    let path = with_leading_slash(RawPath::new(uri.path()).as_str());
    match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    }
}

/// Returns the client's headers, plus those with which ingress-nginx and Traefik describe the original request.
fn subrequest_headers(authed: &AuthenticatedRequest<'_, '_>, config: &ExternalAuth) -> Option<HeaderMap> {
    let routed = &authed.routed;
    let (context, request) = (routed.context, routed.request);
    let mut headers = request.headers().clone();
    let client = (context.connection.peer(), context.client_ip(&headers));
    // Remove the client's values of `copy_headers`, because a service that echoes request headers would approve forged values.
    // Keep `Authorization` and `Cookie`, which the service needs.
    for name in &config.copy_headers {
        if !matches!(name.as_str(), "authorization" | "cookie") {
            drop_with_aliases(&mut headers, name.as_str());
        }
    }
    let host = HeaderValue::from_bytes(routed.host.as_bytes()).ok();
    prepare_upstream_headers((&mut headers, None), client, host.as_ref(), &context.request_id);
    // These describe the client's body or resource, and would make the service wait for a body or return 304.
    remove_matching(&mut headers, |name| {
        name.starts_with("if-") || matches!(name, "connection" | "content-length" | "host" | "range" | "te")
    });
    authentication::set_consumer_headers(authed.caller.as_ref(), &mut headers);
    let (method, uri) = (request.method().as_str(), original_uri(routed));
    let url = format!("{}://{}{uri}", routed.scheme.as_str(), routed.host);
    for (name, value) in [
        ("x-auth-request-redirect", &*uri),
        ("x-forwarded-host", routed.host),
        ("x-forwarded-method", method),
        ("x-forwarded-uri", &uri),
        ("x-original-method", method),
        ("x-original-uri", &uri),
        ("x-original-url", &url),
    ] {
        drop_with_aliases(&mut headers, name);
        let value = HeaderValue::from_bytes(value.as_bytes()).ok()?;
        headers.try_insert(name, value).ok()?;
    }
    Some(headers)
}
