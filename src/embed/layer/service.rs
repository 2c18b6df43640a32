//! The tower layer, its service and its response future. A request that does not wait needs neither a box nor a clone of the
//! inner service.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use http::request::Parts;
use http::{Request, Response, StatusCode};
use pin_project_lite::pin_project;
use tower_layer::Layer;
use tower_service::Service;
use weir_core::decide::{self, Charge};

use super::charges::{ChargeExtractor, MissingKey};
use super::headers::HeaderWriter;
use super::rejection::{EmptyBodyHandler, Rejection, RejectionHandler};
use crate::Decision;
use crate::node::{DecisionAttempt, FinalDecision, Node};

/// A tower layer that rate limits HTTP and gRPC requests. Created by [`RateLimiter::layer`](crate::RateLimiter::layer) or a
/// [`LayerBuilder`](super::LayerBuilder).
///
/// A request holds its concurrency slots until the inner service returns the response headers. Responses get the gateway's rate limit
/// headers. A rejected request gets an empty body and one of these statuses, or the corresponding `grpc-status`:
///
/// | Status | Cause |
/// |---|---|
/// | 429, or the rule's `denied.status` | The limit is reached, or the client is banned. |
/// | 403 | A required key, or the header of a rule with `missing: deny`, is absent or has conflicting values. |
/// | 500 | The client address is needed, but `client_ip` returned `None`. |
/// | 503 | The limiter has stopped. |
#[derive(Clone, Debug)]
pub struct RateLimitLayer(Arc<LayerState>);

/// The service that a [`RateLimitLayer`] wraps around `S`.
#[derive(Clone, Debug)]
pub struct RateLimit<S> {
    inner: S,
    layer: Arc<LayerState>,
}

/// A [`RateLimitLayer`] or its service `T`, with the rejection handler `H`. Created by [`RateLimitLayer::on_rejection`].
#[derive(Clone)]
pub struct OnRejection<T, H> {
    inner: T,
    handler: H,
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
        Admitted { #[pin] future: F, verdict: FinalDecision, policy: Arc<LayerState> },
        Rejected { response: Option<F::Output> },
        Waiting { future: Pin<Box<dyn Future<Output = F::Output> + Send>> },
    }
}

/// Marks the response to a denied request, so that an outer layer does not replace its rate limit headers.
#[derive(Clone)]
struct DeniedResponseMarker;

struct LayerState {
    node: Arc<Node>,
    extractor: ChargeExtractor,
    header_writer: HeaderWriter,
}

impl RateLimitLayer {
    pub(super) fn new(node: Arc<Node>, charger: ChargeExtractor) -> Self {
        Self(Arc::new(LayerState {
            header_writer: HeaderWriter::new(&node, &charger.rules),
            node,
            extractor: charger,
        }))
    }

    /// Returns a layer that answers rejected requests with the response of `handler`, plus the rate limit headers. gRPC requests
    /// still get their `grpc-status`.
    ///
    /// ```
    /// # fn example(layer: weir_embed::RateLimitLayer) {
    /// let layer = layer.on_rejection(|rejection| rejection.response(axum::body::Body::from("Slow down")));
    /// # let _: axum::Router = axum::Router::new().layer(layer);
    /// # }
    /// ```
    pub fn on_rejection<H, B>(self, handler: H) -> OnRejection<Self, H>
    where
        H: Fn(&Rejection<'_>) -> Response<B> + Clone + Send + 'static,
    {
        OnRejection { inner: self, handler }
    }
}

impl<S> Layer<S> for RateLimitLayer {
    type Service = RateLimit<S>;

    fn layer(&self, inner: S) -> RateLimit<S> {
        RateLimit {
            inner,
            layer: Arc::clone(&self.0),
        }
    }
}

impl<S, H: Clone> Layer<S> for OnRejection<RateLimitLayer, H> {
    type Service = OnRejection<RateLimit<S>, H>;

    fn layer(&self, inner: S) -> Self::Service {
        OnRejection {
            inner: self.inner.layer(inner),
            handler: self.handler.clone(),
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
        self.call_with_handler(request, &EmptyBodyHandler)
    }
}

impl<S, H, RequestBody, ResponseBody> Service<Request<RequestBody>> for OnRejection<RateLimit<S>, H>
where
    S: Service<Request<RequestBody>, Response = Response<ResponseBody>> + Clone + Send + 'static,
    S::Future: Send,
    H: Fn(&Rejection<'_>) -> Response<ResponseBody> + Clone + Send + 'static,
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
        self.inner.call_with_handler(request, &self.handler)
    }
}

impl<S> RateLimit<S> {
    fn call_with_handler<RequestBody, ResponseBody>(
        &mut self,
        request: Request<RequestBody>,
        handler: &(impl RejectionHandler<ResponseBody> + Clone + Send + 'static),
    ) -> ResponseFuture<S::Future>
    where
        S: Service<Request<RequestBody>, Response = Response<ResponseBody>> + Clone + Send + 'static,
        S::Future: Send,
        RequestBody: Send + 'static,
        ResponseBody: Default,
    {
        let (parts, body) = request.into_parts();
        let rejected = |response| ResponseFuture {
            state: State::Rejected {
                response: Some(Ok(response)),
            },
        };
        let undecided =
            |status, message| rejected(Rejection::without_decision(&parts, status, message).respond(handler));
        let charges = match self.layer.extractor.charges(self.layer.node.limiter(), &parts) {
            Ok(charges) => charges,
            Err(MissingKey::KeyValue) => {
                let message = "the request is missing a value required for rate limiting";
                return undecided(StatusCode::FORBIDDEN, message);
            }
            Err(MissingKey::ClientAddress) => {
                return undecided(StatusCode::INTERNAL_SERVER_ERROR, "the client address is unknown");
            }
        };
        let state = match self.layer.node.try_decide(&charges) {
            Err(_) => return undecided(StatusCode::SERVICE_UNAVAILABLE, "the rate limiter has stopped"),
            Ok(DecisionAttempt::Decided(mut verdict)) => {
                verdict.expect_response();
                if let Some(response) =
                    self.layer
                        .denial_response(&verdict.decision, &charges, &parts, handler)
                {
                    return rejected(response);
                }
                State::Admitted {
                    future: self.inner.call(Request::from_parts(parts, body)),
                    verdict,
                    policy: Arc::clone(&self.layer),
                }
            }
            Ok(DecisionAttempt::Pending(wait)) => {
                // Take the service that was polled ready; its clone may not be.
                let clone = self.inner.clone();
                let mut inner = std::mem::replace(&mut self.inner, clone);
                let (policy, handler) = (Arc::clone(&self.layer), handler.clone());
                let future = Box::pin(async move {
                    let mut verdict = policy.node.finish_decision(&charges, *wait).await;
                    verdict.expect_response();
                    if let Some(response) =
                        policy.denial_response(&verdict.decision, &charges, &parts, &handler)
                    {
                        return Ok(response);
                    }
                    let mut result = inner.call(Request::from_parts(parts, body)).await;
                    policy.finish_admitted_request(&mut verdict, result.as_mut().ok());
                    result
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
                verdict,
                policy,
            } => {
                let mut result = ready!(future.poll(context));
                policy.finish_admitted_request(verdict, result.as_mut().ok());
                Poll::Ready(result)
            }
            StateProjection::Rejected { response } => {
                Poll::Ready(response.take().expect("a future is not polled after completion"))
            }
            StateProjection::Waiting { future } => future.as_mut().poll(context),
        }
    }
}

impl LayerState {
    /// Returns the response if `decision` denies the request.
    fn denial_response<B: Default>(
        &self,
        decision: &decide::Decision,
        charges: &[Charge],
        request: &Parts,
        handler: &impl RejectionHandler<B>,
    ) -> Option<Response<B>> {
        let rule = self.node.rule_at(decision.denier()?.rule);
        let rejection = Rejection::denied(request, rule, Decision::new(decision, charges));
        let mut response = rejection.respond(handler);
        self.header_writer
            .add_rate_limit_headers(decision, response.headers_mut());
        rejection.add_retry_hint(&mut response);
        response.extensions_mut().insert(DeniedResponseMarker);
        Some(response)
    }

    /// Ends an admitted request: releases its slots, counts the cost that `response` reports, and adds the headers.
    fn finish_admitted_request<B>(&self, verdict: &mut FinalDecision, response: Option<&mut Response<B>>) {
        drop(std::mem::take(&mut verdict.concurrency_slots));
        let (hold, Some(response)) = (verdict.cost_hold.take(), response) else {
            return;
        };
        if let Some(mut hold) = hold {
            let sources = |place| &self.node.rule_at(place).options.hits;
            hold.settle(&mut verdict.decision.windows, |place, hits| {
                sources(place).by_response(hits, response.status(), response.headers())
            });
            let windows = verdict.decision.windows.iter();
            for name in windows.filter_map(|state| sources(state.rule).hidden()) {
                response.headers_mut().remove(name);
            }
        }
        if response.extensions().get::<DeniedResponseMarker>().is_none() {
            self.header_writer
                .add_rate_limit_headers(&verdict.decision, response.headers_mut());
        }
    }
}

impl fmt::Debug for LayerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Policy").finish_non_exhaustive()
    }
}

impl<T: fmt::Debug, H> fmt::Debug for OnRejection<T, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OnRejection")
            .field(&self.inner)
            .finish_non_exhaustive()
    }
}
