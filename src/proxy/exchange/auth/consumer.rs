//! Authentication: finds the consumer of a request.

use http::Request;
use weir_auth::{Caller, Rejection, TokenRejection};
use weir_telemetry::clock::wall_clock;

use crate::exchange::debug_events;
use crate::exchange::report::Report;
use crate::exchange::routing::Routed;
use crate::local_reply::Refusal;
use crate::protocol::body::Inbound;
use crate::route::Destination;
use crate::route::policy::authentication::Authentication;

/// A request that has passed the authentication of its route.
pub(crate) struct Identified<'r, 'c> {
    pub(crate) routed: Routed<'r, 'c>,
    /// `None` if the route does not authenticate this request.
    pub(crate) caller: Option<Caller<'c>>,
    /// The requested model in lowercase, on a route with `llm`.
    pub(crate) model: Option<&'r str>,
}

/// Authenticates a request. Returns `None` if its token needs a key that is being fetched, and [`identify`] has to wait.
#[inline]
pub(crate) fn try_identify<'c>(
    routed: &Routed<'_, 'c>,
    report: &mut Report<'c>,
) -> Option<Result<Option<Caller<'c>>, Refusal>> {
    let Some(authentication) = authentication_of(routed) else {
        return Some(Ok(None));
    };
    let verified = verify(routed, authentication);
    (!needs_keys(&verified)).then(|| authorize(routed, authentication, verified, report))
}

/// Authenticates a request. Returns its caller, or `None` if the route does not authenticate it.
///
/// # Errors
/// The request is unauthenticated, or its consumer is not allowed.
pub(crate) async fn identify<'c>(
    routed: &Routed<'_, 'c>,
    report: &mut Report<'c>,
) -> Result<Option<Caller<'c>>, Refusal> {
    let Some(authentication) = authentication_of(routed) else {
        return Ok(None);
    };
    let mut verified = verify(routed, authentication);
    if needs_keys(&verified) {
        let signals = routed.received.shared().key_signals();
        verified = signals.retry(|| verify(routed, authentication), needs_keys).await;
    }
    authorize(routed, authentication, verified, report)
}

fn authentication_of<'c>(routed: &Routed<'_, 'c>) -> Option<&'c Authentication> {
    let authentication = routed.route.authentication.as_ref();
    authentication.filter(|auth| !auth.skips(routed.request.method()))
}

fn authorize<'c>(
    routed: &Routed<'_, 'c>,
    authentication: &'c Authentication,
    verified: Result<Caller<'c>, Rejection>,
    report: &mut Report<'c>,
) -> Result<Option<Caller<'c>>, Refusal> {
    let shared = routed.received.shared();
    if let Err(Rejection {
        token: Some(reason), ..
    }) = verified
    {
        if matches!(reason, TokenRejection::UnknownKey | TokenRejection::Signature) {
            shared.key_signals().report_miss();
        }
        report.token_rejected(reason);
    }
    let found = |caller: &Caller<'_>| debug_events::identified(routed.received, caller);
    let caller = Some(authentication.authorize(&shared.consumers, verified, found)?);
    report.identified(caller.clone());
    Ok(caller)
}

impl<'r, 'c> Identified<'r, 'c> {
    pub(crate) fn new(routed: Routed<'r, 'c>, caller: Option<Caller<'c>>) -> Self {
        let model = None;
        Self {
            routed,
            caller,
            model,
        }
    }

    /// Returns a copy of the request head in which the identity headers have the values that `destination` will receive.
    /// Otherwise a client could choose its own tier or counter.
    #[cold]
    pub(crate) fn with_identity_headers(&self, destination: &Destination) -> Request<Inbound> {
        let (request, caller) = (self.routed.request, self.caller.as_ref());
        let mut copy = self.routed.without_body();
        *copy.headers_mut() = destination.with_identity_headers(request.headers(), request.uri(), caller);
        copy
    }
}

fn verify<'c>(routed: &Routed<'_, 'c>, authentication: &Authentication) -> Result<Caller<'c>, Rejection> {
    let request = routed.request;
    let credentials = (request.headers(), request.uri().query().unwrap_or_default());
    authentication.verify(&routed.received.shared().consumers, credentials, wall_clock)
}

fn needs_keys(verified: &Result<Caller<'_>, Rejection>) -> bool {
    matches!(verified, Err(rejection) if rejection.token == Some(TokenRejection::KeysUnavailable))
}
