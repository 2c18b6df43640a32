//! The tower middleware. A request that does not wait for a peer is neither boxed nor needs a clone of the inner service.

use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use http::request::Parts;
use http::{HeaderMap, Request, Response, StatusCode};
use pin_project_lite::pin_project;
use smallvec::SmallVec;
use tower_layer::Layer;
use tower_service::Service;
use weir_core::limit::{Charge, Decision, HeaderNames, Outcome, headers};
use weir_io::grpc;
use weir_io::retry_hint::retry_hint;

use crate::node::{Attempt, Node};
use crate::rule::{KeyedRule, NoKey};

type ClientIp = Box<dyn Fn(&Parts) -> Option<IpAddr> + Send + Sync>;
type Charges = SmallVec<[Charge; 4]>;

/// A tower layer that rate limits HTTP and gRPC requests. Created by [`RateLimiter::layer`](crate::RateLimiter::layer).
///
/// Responses get the gateway's rate limit headers. A rejected request gets an empty body and one of these statuses, or the
/// corresponding `grpc-status`:
///
/// | Status | Cause |
/// |---|---|
/// | 429, or the rule's `denied.status` | The limit is reached. |
/// | 403 | The header of a rule with `missing: deny` is absent or has conflicting values. |
/// | 500 | The client address is needed, but `client_ip` returned `None`. |
/// | 503 | The limiter has stopped. |
#[derive(Clone, Debug)]
pub struct RateLimitLayer(Arc<Policy>);

/// The service that a [`RateLimitLayer`] wraps around `S`.
#[derive(Clone, Debug)]
pub struct RateLimit<S> {
    inner: S,
    policy: Arc<Policy>,
}

pin_project! {
    /// The response future of [`RateLimit`].
    pub struct ResponseFuture<F: Future> {
        #[pin]
        state: State<F>,
    }
}

pin_project! {
    #[project = StateProjection]
    enum State<F: Future> {
        Admitted { #[pin] future: F, decision: Decision, policy: Arc<Policy> },
        Rejected { response: Option<F::Output> },
        Waiting { future: Pin<Box<dyn Future<Output = F::Output> + Send>> },
    }
}

/// Marks the response to a denied request, so that an outer layer does not replace its rate limit headers.
#[derive(Clone)]
struct Denied;

struct Policy {
    node: Arc<Node>,
    rules: Vec<KeyedRule>,
    header_names: Arc<HeaderNames>,
    client_ip: ClientIp,
    has_logged_missing_ip: AtomicBool,
}

impl RateLimitLayer {
    pub(crate) fn new(node: Arc<Node>, rules: Vec<KeyedRule>, client_ip: ClientIp) -> Self {
        Self(Arc::new(Policy {
            header_names: node.limiter().header_names(),
            node,
            rules,
            client_ip,
            has_logged_missing_ip: AtomicBool::new(false),
        }))
    }
}

impl<S> Layer<S> for RateLimitLayer {
    type Service = RateLimit<S>;

    fn layer(&self, inner: S) -> RateLimit<S> {
        RateLimit {
            inner,
            policy: Arc::clone(&self.0),
        }
    }
}

impl<S, RequestBody, ResponseBody> Service<Request<RequestBody>> for RateLimit<S>
where
    S: Service<Request<RequestBody>, Response = Response<ResponseBody>> + Clone + Send + 'static,
    S::Future: Send,
    RequestBody: Send + 'static,
    ResponseBody: Default,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = ResponseFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<RequestBody>) -> Self::Future {
        let (parts, body) = request.into_parts();
        let attempt = self.policy.attempt(&parts);
        let request = Request::from_parts(parts, body);
        let rejected = |response| State::Rejected {
            response: Some(Ok(response)),
        };
        let state = match attempt {
            Err((status, message)) => rejected(rejection(request.headers(), status, message)),
            Ok((_, Attempt::Decided(decision))) => match self.policy.denial(&decision, request.headers()) {
                Some(response) => rejected(response),
                None => State::Admitted {
                    future: self.inner.call(request),
                    decision,
                    policy: Arc::clone(&self.policy),
                },
            },
            Ok((charges, Attempt::Pending(wait))) => {
                // Take the service that was polled ready; its clone may not be.
                let clone = self.inner.clone();
                let mut inner = std::mem::replace(&mut self.inner, clone);
                let policy = Arc::clone(&self.policy);
                let future = Box::pin(async move {
                    let decision = policy.node.finish(&charges, wait).await;
                    if let Some(response) = policy.denial(&decision, request.headers()) {
                        return Ok(response);
                    }
                    let mut response = inner.call(request).await?;
                    policy.add_headers(&decision, &mut response);
                    Ok(response)
                });
                State::Waiting { future }
            }
        };
        ResponseFuture { state }
    }
}

impl<F, B, E> Future for ResponseFuture<F>
where
    F: Future<Output = Result<Response<B>, E>>,
{
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        match self.project().state.project() {
            StateProjection::Admitted {
                future,
                decision,
                policy,
            } => {
                let mut response = ready!(future.poll(context))?;
                policy.add_headers(decision, &mut response);
                Poll::Ready(Ok(response))
            }
            StateProjection::Rejected { response } => {
                Poll::Ready(response.take().expect("a future is not polled after completion"))
            }
            StateProjection::Waiting { future } => future.as_mut().poll(context),
        }
    }
}

impl Policy {
    /// Starts the decision of a request, or returns the status and gRPC message with which to reject it.
    fn attempt(&self, request: &Parts) -> Result<(Charges, Attempt), (StatusCode, &'static str)> {
        let mut charges = Charges::new();
        for rule in &self.rules {
            let charge = rule.charge_request(&request.headers, || (self.client_ip)(request));
            charges.extend(charge.map_err(|no_key| self.reject_without_key(&no_key))?);
        }
        let attempt = self.node.attempt(&charges);
        let attempt =
            attempt.map_err(|_| (StatusCode::SERVICE_UNAVAILABLE, "the rate limiter has stopped"))?;
        Ok((charges, attempt))
    }

    #[cold]
    fn reject_without_key(&self, no_key: &NoKey) -> (StatusCode, &'static str) {
        match no_key {
            NoKey::Header => (
                StatusCode::FORBIDDEN,
                "the request is missing a value required for rate limiting",
            ),
            NoKey::ClientIp => {
                if !self.has_logged_missing_ip.swap(true, Ordering::Relaxed) {
                    weir_io::log::error!(
                        "rejecting requests because the `client_ip` function of `RateLimiter::layer` returned no \
                         address; with axum, serve `into_make_service_with_connect_info`"
                    );
                }
                (StatusCode::INTERNAL_SERVER_ERROR, "the client address is unknown")
            }
        }
    }

    /// Returns the response if `decision` denies the request.
    fn denial<B: Default>(&self, decision: &Decision, request: &HeaderMap) -> Option<Response<B>> {
        let Outcome::Denied { window } = decision.outcome else {
            return None;
        };
        let place = decision.windows.get(window).map(|window| window.rule);
        let rule = self.rules.iter().find_map(|rule| rule.at(place?));
        let answer = rule.map_or_else(Arc::default, |rule| Arc::clone(&rule.options.denied));
        let mut response = rejection(request, answer.status, &answer.message);
        response.headers_mut().extend(answer.headers.iter().cloned());
        self.add_headers(decision, &mut response);
        let headers = response.headers_mut();
        let seconds = headers
            .get(http::header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        if let Some((name, value)) = seconds.and_then(|seconds| retry_hint(seconds, grpc::is_grpc(request))) {
            headers.entry(name).or_insert(value);
        }
        response.extensions_mut().insert(Denied);
        Some(response)
    }

    fn add_headers<B>(&self, decision: &Decision, response: &mut Response<B>) {
        if response.extensions().get::<Denied>().is_some() {
            return;
        }
        headers::apply(
            decision,
            &self.header_names,
            self.node.config.limits.headers,
            response.headers_mut(),
        );
    }
}

impl fmt::Debug for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Policy").finish_non_exhaustive()
    }
}

fn rejection<B: Default>(request: &HeaderMap, status: StatusCode, grpc_message: &str) -> Response<B> {
    let mut response = Response::default();
    *response.status_mut() = status;
    if grpc::is_grpc(request) {
        grpc::tell(&mut response, status, grpc_message);
    }
    response
}
