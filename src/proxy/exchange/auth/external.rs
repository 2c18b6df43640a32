//! External authentication: a subrequest decides whether a request may pass. Anything but a 2xx response rejects it.

use std::rc::Rc;
use std::sync::Arc;

use http::header::{self, HeaderMap, HeaderValue};
use http::{Request, StatusCode};
use tokio::sync::Semaphore;
use weir_config::ExternalAuth;

use super::cached;
use super::consumer::AuthenticatedRequest;
use super::failed_logins::{LoginAttempt, LoginOutcome};
use super::headers::AuthHeaders;
use super::subrequest::{Answer, original_uri, send};
use crate::exchange::report::RequestReport;
use crate::exchange::response::reply::LocalReply;
use crate::exchange::routing::RoutedRequest;
use crate::local_reply::Rejection;
use crate::protocol::body::InboundBody;
use crate::route::{AuthService, DirectResponse};
use crate::runtime::deferred::{BoxedFuture, Deferred};

const UNEXPECTED_RESPONSE: Rejection =
    Rejection::AuthUnavailable("unexpected response from the authentication service");

/// The subrequests that may continue after their clients have disconnected. The bound is above the connections that a service
/// accepts from one node.
static DETACHED_SUBREQUESTS: Semaphore = Semaphore::const_new(16_384);

/// Asks the authentication `service`, or its cache. Returns the request head as rate limits must see it.
///
/// # Errors
/// The service denies the request, fails or times out.
pub(crate) async fn check_external_auth(
    authed: &AuthenticatedRequest<'_, '_>,
    service: &AuthService,
    attempt: Option<&LoginAttempt<'_>>,
    report: &mut RequestReport<'_>,
) -> Result<Request<InboundBody>, LocalReply> {
    let config = &service.config;
    let answer = match config.cache() {
        Some(cache) => cached::answer(authed, service, cache),
        None => Deferred::Right(send(authed, service, None)),
    };
    let answer = match answer {
        Deferred::Left(ready) => ready.await,
        Deferred::Right(pending) => await_detached(pending, attempt.map(LoginAttempt::outcome)).await,
    };
    match answer {
        Answer::Approved { headers, .. } => {
            let mut head = authed.routed.without_body();
            headers.apply_to_request(config, head.headers_mut());
            report.auth_headers = Some(headers);
            Ok(head)
        }
        Answer::Denied(status, response) => {
            let denial =
                denial_reply(status, &response, config, &authed.routed).ok_or(UNEXPECTED_RESPONSE)?;
            report.auth_headers = Some(Arc::new(AuthHeaders::new(&response, &[])));
            Err(denial)
        }
        Answer::Unexpected(_) => Err(UNEXPECTED_RESPONSE.into()),
        Answer::Unreachable => {
            Err(Rejection::AuthUnavailable("the authentication service is unavailable").into())
        }
    }
}

/// Waits for `pending` in its own task, so that the answer settles the `login` and tells the health of the service even if the
/// client disconnects.
async fn await_detached(pending: BoxedFuture<'static, Answer>, login: Option<Rc<LoginOutcome>>) -> Answer {
    // If the answer never arrives, the guess must not be free.
    login
        .iter()
        .for_each(|it| it.set_failure(Some(StatusCode::UNAUTHORIZED)));
    let permit = DETACHED_SUBREQUESTS.try_acquire().ok();
    let is_detached = permit.is_some();
    let settled = async move {
        let answer = pending.await;
        login.iter().for_each(|it| it.set_failure(answer.login_failure()));
        drop(permit);
        answer
    };
    if is_detached {
        tokio::task::spawn_local(settled)
            .await
            .unwrap_or(Answer::Unreachable)
    } else {
        settled.await
    }
}

/// The reply to a request that the service denied; `None` if its redirect is invalid.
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
        (402, _) => Rejection::PaymentRequired.into(),
        (403, _) => Rejection::Forbidden("Forbidden").into(),
        _ => redirect(status, response.get(header::LOCATION)?.clone()),
    })
}

fn sign_in_url(template: &str, routed: &RoutedRequest<'_, '_>) -> Option<HeaderValue> {
    let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let url = template
        .replace("{uri}", &encoded(&original_uri(routed)))
        .replace("{method}", &encoded(routed.request.method().as_str()))
        .replace("{scheme}", routed.scheme.as_str());
    url.replace("{host}", routed.host).into_bytes().try_into().ok()
}
