//! External authentication: a subrequest decides whether a request may pass. Anything but a 2xx response rejects it.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::borrow::Cow;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http::header::{self, HeaderMap, HeaderValue};
use http::{Request, StatusCode};
use weir_config::ExternalAuth;
use weir_config::request::path::{RawPath, with_leading_slash};
use weir_telemetry::log::{REQUEST_TARGET, debug};

use super::consumer::AuthenticatedRequest;
use super::headers::AuthHeaders;
use crate::exchange::report::RequestReport;
use crate::exchange::response::body::discard;
use crate::exchange::response::reply::LocalReply;
use crate::exchange::routing::RoutedRequest;
use crate::local_reply::Rejection;
use crate::protocol::body::{InboundBody, RequestBody};
use crate::protocol::headers::hop_by_hop::{prepare_upstream_headers, remove_matching};
use crate::protocol::headers::sanitize::drop_with_aliases;
use crate::route::DirectResponse;
use crate::route::policy::authentication;
use crate::telemetry::metrics::AccessOutcome;
use crate::upstream::{
    ForwardParams, HashInput, PinnedConnection, RequestAttempts, SendOptions, UpstreamError,
};

/// How long the unused response body is read so that the connection can be reused. It usually arrives with the headers.
const BODY_DRAIN_TIMEOUT: Duration = Duration::from_millis(50);

/// Sends a subrequest to the authentication service of `config`, whose upstream is at `index`. Returns the request head as rate
/// limits must see it.
///
/// # Errors
/// The service denies the request, fails or times out.
pub(crate) async fn check_external_auth(
    authed: &AuthenticatedRequest<'_, '_>,
    (index, config): &(usize, ExternalAuth),
    report: &mut RequestReport<'_>,
) -> Result<Request<InboundBody>, LocalReply> {
    let routed = &authed.routed;
    let count = |outcome| {
        let shard = routed.context.connection.worker().metrics_shard();
        shard.external_auth(outcome);
    };
    let (status, response) = send_auth_subrequest(authed, *index, config).await.map_err(|_| {
        count(AccessOutcome::Failed);
        Rejection::AuthUnavailable("the authentication service is unavailable")
    })?;
    let request_id = routed.context.request_id.to_str().unwrap_or_default();
    debug!(target: REQUEST_TARGET, request_id, status = status.as_u16(), "authentication service responded");
    let mut added = AuthHeaders {
        cookies: response.get_all(header::SET_COOKIE).iter().cloned().collect(),
        ..AuthHeaders::default()
    };
    if !status.is_success() {
        let Some(denial) = denial_reply(status, &response, config, routed) else {
            count(AccessOutcome::Failed);
            let message = "unexpected response from the authentication service";
            return Err(Rejection::AuthUnavailable(message).into());
        };
        count(AccessOutcome::Denied);
        report.auth_headers = Some(Box::new(added));
        return Err(denial);
    }
    count(AccessOutcome::Allowed);
    for (name, value) in &response {
        if config.copy_headers.contains(name) {
            added.copied_headers.append(name, value.clone());
        }
    }
    let mut head = routed.without_body();
    added.apply_to_request(config, head.headers_mut());
    report.auth_headers = Some(Box::new(added));
    Ok(head)
}

/// The reply to a request that the service denied; `None` if `status` is not a denial.
fn denial_reply(
    status: StatusCode,
    response: &HeaderMap,
    config: &ExternalAuth,
    routed: &RoutedRequest<'_, '_>,
) -> Option<LocalReply> {
    let redirect = |status, location| LocalReply::Route(Box::new(DirectResponse::redirect(status, location)));
    Some(match (status.as_u16(), &config.sign_in) {
        (401, Some(template)) => redirect(StatusCode::FOUND, sign_in_url(template, routed)?),
        (401, None) => {
            let challenges = response.get_all(header::WWW_AUTHENTICATE);
            LocalReply::Rejection(Rejection::Unauthenticated {
                has_credential: true,
                challenges: challenges.iter().cloned().collect(),
            })
        }
        (403, _) => Rejection::Forbidden("Forbidden").into(),
        (301..=303 | 307 | 308, _) => redirect(status, response.get(header::LOCATION)?.clone()),
        _ => return None,
    })
}

fn sign_in_url(template: &str, routed: &RoutedRequest<'_, '_>) -> Option<HeaderValue> {
    let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let url = template
        .replace("{uri}", &encoded(&original_uri(routed)))
        .replace("{method}", &encoded(routed.request.method().as_str()))
        .replace("{scheme}", routed.scheme.as_str());
    url.replace("{host}", routed.host).try_into().ok()
}

/// Returns the path and query with dot segments resolved, so that the service checks the path that the upstream serves.
fn original_uri(routed: &RoutedRequest<'_, '_>) -> String {
    let uri = routed.request.uri();
    let path = with_leading_slash(RawPath::new(uri.path()).as_str());
    match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    }
}

async fn send_auth_subrequest(
    authed: &AuthenticatedRequest<'_, '_>,
    index: usize,
    config: &ExternalAuth,
) -> Result<(StatusCode, HeaderMap), UpstreamError> {
    let (context, original) = (authed.routed.context, authed.routed.request);
    let mut request = Request::new(RequestBody::Empty);
    request.method_mut().clone_from(&config.method);
    *request.headers_mut() = subrequest_headers(authed, config).ok_or(UpstreamError::InvalidResponse)?;
    let upstream = &context.config.upstreams[index];
    let params = ForwardParams {
        request_id: &context.request_id,
        is_mirror: false,
        path: Cow::Borrowed(&config.path),
        balancing_hash: upstream.hash_request(&HashInput {
            headers: original.headers(),
            uri: original.uri(),
            client_ip: context.client_ip(original.headers()),
            consumer: authed.caller.as_ref().map(|caller| &*caller.consumer.name),
        }),
        metrics_shard: context.connection.worker().metrics_shard(),
        pinned: &Rc::<PinnedConnection>::default(),
        started_at: Instant::now(),
        timeouts: upstream.timeouts().with_overrides(None, Some(config.timeout)),
        options: SendOptions::default(),
    };
    let mut attempts = RequestAttempts::new(upstream, params, request);
    let reply = attempts.fetch_response().await;
    let reply = reply.inspect_err(|error| attempts.record_failure(error))?;
    let head = (reply.response.status(), reply.response.headers().clone());
    let _ = tokio::time::timeout(BODY_DRAIN_TIMEOUT, discard(reply)).await;
    Ok(head)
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
    let host = HeaderValue::from_str(routed.host).ok();
    let (version, request_id) = (request.version(), &context.request_id);
    prepare_upstream_headers((&mut headers, None), version, client, host.as_ref(), request_id);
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
