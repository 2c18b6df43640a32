//! External authentication: a subrequest decides whether a request may pass. Anything but a 2xx response rejects it.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::borrow::Cow;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http::header::{self, HeaderMap, HeaderValue};
use http::{Request, StatusCode};
use weir_config::ExternalAuth;
use weir_config::request::path::{Written, rooted};
use weir_telemetry::log::{REQUEST_TARGET, debug};

use super::consumer::Identified;
use super::headers::AuthHeaders;
use crate::exchange::report::Report;
use crate::exchange::response::body::discard;
use crate::exchange::response::reply::OwnReply;
use crate::exchange::routing::Routed;
use crate::local_reply::Refusal;
use crate::protocol::body::{Inbound, RequestBody};
use crate::protocol::headers::hop_by_hop::{prepare_request, remove_all};
use crate::protocol::headers::sanitize::drop_with_twins;
use crate::route::OwnAnswer;
use crate::route::policy::authentication;
use crate::telemetry::metrics::Outcome;
use crate::upstream::{Journey, Manner, Personal, Sorted, Tries, UpstreamError};

/// How long the unused response body is read so that the connection can be reused. It usually arrives with the headers.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(50);

/// Asks the service of `config`, whose upstream is at `index`. Returns the request head as rate limits must see it.
///
/// # Errors
/// The service denies the request, fails or times out.
pub(crate) async fn check(
    identified: &Identified<'_, '_>,
    (index, config): &(usize, ExternalAuth),
    report: &mut Report<'_>,
) -> Result<Request<Inbound>, OwnReply> {
    let routed = &identified.routed;
    let count = |outcome| routed.received.connection.worker().shard().external_auth(outcome);
    let (status, response) = send(identified, *index, config).await.map_err(|_| {
        count(Outcome::Failed);
        Refusal::AuthService("the authentication service is unavailable")
    })?;
    let request_id = routed.received.request_id.to_str().unwrap_or_default();
    debug!(target: REQUEST_TARGET, request_id, status = status.as_u16(), "authentication service responded");
    let mut added = AuthHeaders {
        cookies: response.get_all(header::SET_COOKIE).iter().cloned().collect(),
        ..AuthHeaders::default()
    };
    if !status.is_success() {
        let Some(denial) = denial(status, &response, config, routed) else {
            count(Outcome::Failed);
            return Err(Refusal::AuthService("unexpected response from the authentication service").into());
        };
        count(Outcome::Denied);
        report.auth_headers = Some(Box::new(added));
        return Err(denial);
    }
    count(Outcome::Allowed);
    for (name, value) in response
        .iter()
        .filter(|(name, _)| config.copy_headers.contains(name))
    {
        added.copied.append(name, value.clone());
    }
    let mut head = routed.without_body();
    added.apply_to_request(config, head.headers_mut());
    report.auth_headers = Some(Box::new(added));
    Ok(head)
}

/// The reply to a request that the service denied; `None` if `status` is not a denial.
fn denial(
    status: StatusCode,
    response: &HeaderMap,
    config: &ExternalAuth,
    routed: &Routed<'_, '_>,
) -> Option<OwnReply> {
    let redirect = |status, location| OwnReply::Route(Box::new(OwnAnswer::redirect(status, location)));
    Some(match (status.as_u16(), &config.sign_in) {
        (401, Some(template)) => redirect(StatusCode::FOUND, sign_in_url(template, routed)?),
        (401, None) => OwnReply::Refusal(Refusal::Unauthenticated {
            has_credential: true,
            challenges: response
                .get_all(header::WWW_AUTHENTICATE)
                .iter()
                .cloned()
                .collect(),
        }),
        (403, _) => Refusal::Forbidden("Forbidden").into(),
        (301..=303 | 307 | 308, _) => redirect(status, response.get(header::LOCATION)?.clone()),
        _ => return None,
    })
}

fn sign_in_url(template: &str, routed: &Routed<'_, '_>) -> Option<HeaderValue> {
    let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let url = template
        .replace("{uri}", &encoded(&original_uri(routed)))
        .replace("{method}", &encoded(routed.request.method().as_str()))
        .replace("{scheme}", routed.scheme.as_str());
    url.replace("{host}", routed.host).try_into().ok()
}

/// The path and query with dot segments resolved, so that the service judges the path that the upstream serves.
fn original_uri(routed: &Routed<'_, '_>) -> String {
    let uri = routed.request.uri();
    let path = rooted(Written::new(uri.path()).as_str());
    match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    }
}

async fn send(
    identified: &Identified<'_, '_>,
    index: usize,
    config: &ExternalAuth,
) -> Result<(StatusCode, HeaderMap), UpstreamError> {
    let (received, original) = (identified.routed.received, identified.routed.request);
    let mut request = Request::new(RequestBody::Empty);
    request.method_mut().clone_from(&config.method);
    *request.headers_mut() = subrequest_headers(identified, config).ok_or(UpstreamError::Unusable)?;
    let upstream = &received.plan.upstreams[index];
    let journey = Journey {
        request_id: &received.request_id,
        is_mirror: false,
        path: Cow::Borrowed(&config.path),
        hash: upstream.hash(&Sorted {
            headers: original.headers(),
            uri: original.uri(),
            client: received.client_ip(original.headers()),
            consumer: identified.caller.as_ref().map(|caller| &*caller.consumer.name),
        }),
        shard: received.connection.worker().shard(),
        personal: &Rc::<Personal>::default(),
        started: Instant::now(),
        timeouts: upstream.timeouts().or(None, Some(config.timeout)),
        manner: Manner::default(),
    };
    let mut tries = Tries::new(upstream, journey, request);
    let answer = tries
        .answer()
        .await
        .inspect_err(|error| tries.note_failure(error))?;
    let head = (answer.response.status(), answer.response.headers().clone());
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, discard(answer)).await;
    Ok(head)
}

/// The client's headers, with the original request described as both ingress-nginx and Traefik do it.
fn subrequest_headers(identified: &Identified<'_, '_>, config: &ExternalAuth) -> Option<HeaderMap> {
    let routed = &identified.routed;
    let (received, request) = (routed.received, routed.request);
    let mut headers = request.headers().clone();
    let client = (received.connection.peer(), received.client_ip(&headers));
    // A service that echoes request headers would approve forged values. It still needs the client's credentials.
    for name in &config.copy_headers {
        if !matches!(name.as_str(), "authorization" | "cookie") {
            drop_with_twins(&mut headers, name.as_str());
        }
    }
    let host = HeaderValue::from_str(routed.host).ok();
    prepare_request(
        (&mut headers, None),
        request.version(),
        client,
        host.as_ref(),
        &received.request_id,
    );
    // These describe the client's body or resource, and would make the service wait for a body or return 304.
    remove_all(&mut headers, |name| {
        name.starts_with("if-") || matches!(name, "connection" | "content-length" | "host" | "range" | "te")
    });
    authentication::announce(identified.caller.as_ref(), &mut headers);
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
        drop_with_twins(&mut headers, name);
        headers
            .try_insert(name, HeaderValue::from_bytes(value.as_bytes()).ok()?)
            .ok()?;
    }
    Some(headers)
}
