//! Authentication: finds the consumer of a request.

use http::Request;

use super::events;
use super::log::Report;
use super::route::Routed;
use crate::body::Inbound;
use crate::respond::Refusal;
use crate::route::Destination;
use crate::route::authentication::{Authentication, announce};
use weir_io::clock::wall_clock;
use weir_settings::consumers::{Caller, Rejection, TokenRejection};

/// A request that has passed the authentication of its route.
pub(super) struct Identified<'r, 'c> {
    pub(super) routed: &'r Routed<'r, 'c>,
    /// `None` if the route does not authenticate this request.
    pub(super) caller: Option<Caller<'c>>,
}

/// Authenticates a request. It only waits if its token needs a key that is being fetched.
///
/// # Errors
/// The request is unauthenticated, or its consumer is not allowed.
pub(super) async fn identify<'r, 'c>(
    routed: &'r Routed<'r, 'c>,
    report: &mut Report<'c>,
) -> Result<Identified<'r, 'c>, Refusal> {
    let authentication = routed.route.authentication.as_ref();
    let Some(authentication) = authentication.filter(|auth| !auth.skips(routed.request.method())) else {
        return Ok(Identified { routed, caller: None });
    };
    let shared = routed.received.shared();
    let mut verified = verify(routed, authentication);
    if needs_keys(&verified) {
        // Boxed to keep the future of other requests small.
        verified = Box::pin(
            shared
                .key_signals()
                .retry(|| verify(routed, authentication), needs_keys),
        )
        .await;
    }
    if let Err(Rejection {
        token: Some(reason), ..
    }) = verified
    {
        if matches!(reason, TokenRejection::UnknownKey | TokenRejection::Signature) {
            shared.key_signals().report_miss();
        }
        report.token_rejected(reason);
    }
    let found = |caller: &Caller<'_>| events::identified(routed.received, caller);
    let caller = Some(authentication.authorize(&shared.consumers, verified, found)?);
    report.identified(caller.clone());
    Ok(Identified { routed, caller })
}

impl Identified<'_, '_> {
    /// Returns a copy of the request headers in which the identity headers have the values that `destination` will receive.
    /// Otherwise a client could choose its own tier or counter.
    #[cold]
    pub(super) fn with_identity_headers(&self, destination: &Destination) -> Box<Request<Inbound>> {
        let (request, caller) = (self.routed.request, self.caller.as_ref());
        let mut forwarded = request.headers().clone();
        announce(caller, &mut forwarded);
        destination.change_headers(&mut forwarded, request.uri(), caller);
        let mut copy = self.routed.without_body();
        for name in destination.plan.identity_headers() {
            copy.headers_mut().remove(name);
            for value in forwarded.get_all(name) {
                copy.headers_mut().append(name, value.clone());
            }
        }
        Box::new(copy)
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
