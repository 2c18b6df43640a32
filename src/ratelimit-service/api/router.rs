//! Authentication and routing on the rate limit listener of `weir run`.

use std::net::SocketAddr;
use std::sync::Arc;

use http::header::{ALLOW, AUTHORIZATION, HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use http::{Method, Request, Response, StatusCode, Version};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;
use tonic::Code as GrpcCode;
use tonic::body::Body;
use weir_node::http::cross_site;

use super::check::{self, CheckRequest};
use super::grpc;
use crate::decision::request_log::RequestLog;
use crate::decision::state::Evaluator;
use crate::metrics::{Api, CallOutcome};
use crate::server::listener::REQUEST_TIMEOUT;

/// The maximum body size of `POST /v1/check`.
const BODY_BYTES_MAX: usize = 64 << 10;

/// Authenticates requests and passes them to their API.
pub(crate) struct Router {
    evaluator: Arc<Evaluator>,
    /// The SHA-256 of the bearer token. Comparing hashes keeps timing from revealing the token.
    auth_token_hash: Option<[u8; 32]>,
    /// Whether the listener is bound to a loopback address.
    listens_on_loopback: bool,
    readiness_check: ReadinessCheck,
}

impl Router {
    pub(crate) fn new(
        evaluator: Arc<Evaluator>,
        token: Option<&str>,
        address: SocketAddr,
        is_ready: ReadinessCheck,
    ) -> Self {
        Self {
            evaluator,
            auth_token_hash: token.map(|token| Sha256::digest(token).into()),
            listens_on_loopback: address.ip().is_loopback(),
            readiness_check: is_ready,
        }
    }

    /// Handles one request. A check waits at most as long as a proxied request; everything else ends within
    /// [`REQUEST_TIMEOUT`].
    pub(crate) async fn handle_request(&self, request: Request<Incoming>) -> Response<Body> {
        let log = match request.uri().path() {
            grpc::HEALTH_CHECK_PATH => RequestLog::default(),
            _ => RequestLog::new(request.headers()),
        };
        let response = self.route_request(request, &log).await;
        log.log_response(&response);
        response
    }

    async fn route_request(&self, request: Request<Incoming>, log: &RequestLog) -> Response<Body> {
        let version = request.version();
        let api = match request.uri().path() {
            "/v1/check" => Api::Check,
            grpc::SHOULD_RATE_LIMIT | grpc::HEALTH_CHECK_PATH if version == Version::HTTP_2 => Api::Envoy,
            _ if grpc::is_grpc(request.headers()) && version == Version::HTTP_2 => {
                return grpc::error_response(GrpcCode::Unimplemented, "unknown gRPC method");
            }
            _ => {
                let message = "path not found: use `/v1/check`, or Envoy's rate limit service over HTTP/2";
                return check::error_response(StatusCode::NOT_FOUND, message);
            }
        };
        let is_health = request.uri().path() == grpc::HEALTH_CHECK_PATH;
        if !is_health && !self.is_authorized(request.headers()) {
            self.evaluator.metrics.record_call(api, CallOutcome::Unauthorized);
            return unauthorized_response(api);
        }
        // Even a GET consumes quota. Reject browser requests that a web page could use to exhaust other clients' limits.
        if api == Api::Check
            && self.auth_token_hash.is_none()
            && cross_site::may_be_from_web_page(version, request.headers(), self.listens_on_loopback)
        {
            self.evaluator.metrics.record_call(api, CallOutcome::Unauthorized);
            let message = "browser requests require a token: set `ratelimit.token`; a proxy that checks on behalf of a \
             browser must send the key in `X-Weir-Key`";
            return check::error_response(StatusCode::FORBIDDEN, message);
        }
        if api == Api::Check {
            return self.serve_check_request(request, log).await;
        }
        let response = async {
            if is_health {
                let is_ready = (self.readiness_check)();
                return grpc::health(is_ready, is_ready, request).await;
            }
            grpc::should_rate_limit(&self.evaluator, request, log).await
        };
        timeout(REQUEST_TIMEOUT, response).await.unwrap_or_else(|_| {
            self.evaluator.metrics.record_call(api, CallOutcome::Malformed);
            grpc::error_response(GrpcCode::DeadlineExceeded, "request timed out")
        })
    }

    async fn serve_check_request(&self, request: Request<Incoming>, log: &RequestLog) -> Response<Body> {
        let malformed = |status, message: &str| {
            let metrics = &self.evaluator.metrics;
            metrics.record_call(Api::Check, CallOutcome::Malformed);
            check::error_response(status, message)
        };
        let parsed = match *request.method() {
            Method::GET | Method::HEAD => {
                CheckRequest::from_query(request.uri().query().unwrap_or_default(), request.headers())
            }
            Method::POST => {
                let body = Limited::new(request.into_body(), BODY_BYTES_MAX).collect();
                let Ok(body) = timeout(REQUEST_TIMEOUT, body).await else {
                    return malformed(StatusCode::REQUEST_TIMEOUT, "request timed out");
                };
                let Ok(body) = body else {
                    let message = format!("request body is incomplete or exceeds {BODY_BYTES_MAX} bytes");
                    return malformed(StatusCode::PAYLOAD_TOO_LARGE, &message);
                };
                CheckRequest::from_json(&body.to_bytes())
            }
            _ => {
                let message = "method not allowed: use GET, HEAD or POST";
                let mut response = malformed(StatusCode::METHOD_NOT_ALLOWED, message);
                let allowed = HeaderValue::from_static("GET, HEAD, POST");
                response.headers_mut().insert(ALLOW, allowed);
                return response;
            }
        };
        match parsed {
            Ok(parsed) => parsed.evaluate(&self.evaluator, log).await,
            Err(error) => malformed(StatusCode::BAD_REQUEST, &error.to_string()),
        }
    }

    /// Returns whether the request has the bearer token, or none is required.
    fn is_authorized(&self, headers: &HeaderMap) -> bool {
        let Some(token) = &self.auth_token_hash else {
            return true;
        };
        let header = headers.get(AUTHORIZATION);
        let given = header.and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        given.is_some_and(|given| <[u8; 32]>::from(Sha256::digest(given)) == *token)
    }
}

fn unauthorized_response(api: Api) -> Response<Body> {
    let message =
        "missing or invalid token: send `Authorization: Bearer TOKEN` with the value of `ratelimit.token`";
    match api {
        Api::Envoy => grpc::error_response(GrpcCode::Unauthenticated, message),
        Api::Check => {
            let mut response = check::error_response(StatusCode::UNAUTHORIZED, message);
            let headers = response.headers_mut();
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            response
        }
    }
}

/// A callback that returns whether the node is ready for requests, for the gRPC health service.
pub type ReadinessCheck = Arc<dyn Fn() -> bool + Send + Sync>;
