//! The response to a request that a layer does not pass on.

use std::sync::Arc;

use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::request::Parts;
use http::{Response, StatusCode};
use weir_core::{DenialResponse, Rule};
use weir_node::http::grpc;
use weir_node::http::retry_hint::retry_hint;

use crate::Decision;

/// A request that a layer rejects. It is the argument of the handler of
/// [`RateLimitLayer::on_rejection`](super::RateLimitLayer::on_rejection).
#[derive(Debug)]
pub struct Rejection<'a> {
    request: &'a Parts,
    response_template: Arc<DenialResponse>,
    denying_rule_and_decision: Option<(&'a str, Decision)>,
}

impl<'a> Rejection<'a> {
    /// Returns the rejection of a request that `rule` has denied.
    pub(super) fn denied(request: &'a Parts, rule: &'a Rule, decision: Decision) -> Self {
        Self {
            request,
            response_template: Arc::clone(&rule.options.denied),
            denying_rule_and_decision: Some((&rule.name, decision)),
        }
    }

    /// Returns the rejection of a request that could not be decided.
    pub(super) fn without_decision(request: &'a Parts, status: StatusCode, message: &str) -> Self {
        let answer = DenialResponse {
            status,
            message: message.to_owned(),
            ..DenialResponse::default()
        };
        Self {
            request,
            response_template: Arc::new(answer),
            denying_rule_and_decision: None,
        }
    }

    /// Returns the method, URI, headers and extensions of the request.
    #[must_use]
    pub fn request(&self) -> &Parts {
        self.request
    }

    /// Returns the HTTP status of the rejection. [`RateLimitLayer`](super::RateLimitLayer) documents the status for each cause.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.response_template.status
    }

    /// Returns a sentence for the client: the rule's `denied.message`, or the reason why there is no decision.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.response_template.message
    }

    /// Returns the name of the rule that denied the request, as `RULE/TIER` for a tier.
    #[must_use]
    pub fn rule(&self) -> Option<&str> {
        self.denying_rule_and_decision.map(|(rule, _)| rule)
    }

    /// Returns the denial, or `None` if the request lacks a key or the limiter has stopped.
    #[must_use]
    pub fn decision(&self) -> Option<Decision> {
        self.denying_rule_and_decision.map(|(_, decision)| decision)
    }

    /// Returns a response with [`Rejection::status`], the rule's `denied.content_type`, and `body`.
    pub fn response<B>(&self, body: B) -> Response<B> {
        let mut response = Response::new(body);
        *response.status_mut() = self.status();
        if let Some(content_type) = &self.response_template.content_type {
            response.headers_mut().insert(CONTENT_TYPE, content_type.clone());
        }
        response
    }

    /// Builds the response with `handler`, and adds the rule's `denied.headers`. For a gRPC request, a gRPC error status
    /// replaces the handler's response.
    pub(super) fn respond<B: Default>(&self, handler: &impl RejectionHandler<B>) -> Response<B> {
        let mut response = if grpc::is_grpc(&self.request.headers) {
            let mut response = Response::default();
            grpc::set_error(&mut response, self.status(), self.message());
            response
        } else {
            handler.handle(self)
        };
        let configured_headers = self.response_template.headers.iter().cloned();
        response.headers_mut().extend(configured_headers);
        response
    }

    /// Copies the `Retry-After` delay of `response` into a second header, for clients that ignore `Retry-After`.
    pub(super) fn add_retry_hint<B>(&self, response: &mut Response<B>) {
        let (headers, is_grpc) = (response.headers_mut(), grpc::is_grpc(&self.request.headers));
        let retry_after = headers.get(RETRY_AFTER);
        let seconds = retry_after.and_then(|value| value.to_str().ok()?.parse().ok());
        if let Some((name, value)) = seconds.and_then(|seconds| retry_hint(seconds, is_grpc)) {
            headers.entry(name).or_insert(value);
        }
    }
}

/// Writes the response to a rejected request.
pub(super) trait RejectionHandler<B> {
    fn handle(&self, rejection: &Rejection<'_>) -> Response<B>;
}

/// The default rejection handler, which sends an empty body. It is a struct because a function would have to name the body
/// type, which need not be `'static`.
#[derive(Clone)]
pub(super) struct EmptyBodyHandler;

impl<B: Default> RejectionHandler<B> for EmptyBodyHandler {
    fn handle(&self, rejection: &Rejection<'_>) -> Response<B> {
        let mut response = Response::default();
        *response.status_mut() = rejection.status();
        response
    }
}

impl<B, F: Fn(&Rejection<'_>) -> Response<B>> RejectionHandler<B> for F {
    fn handle(&self, rejection: &Rejection<'_>) -> Response<B> {
        self(rejection)
    }
}
