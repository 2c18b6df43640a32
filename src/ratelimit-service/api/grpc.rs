//! The gRPC methods: `ShouldRateLimit` of Envoy's rate limit service, and the health service. tonic frames the messages.

use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Request, Response};
use hyper::body::Incoming;
use prost::Message as _;
use tonic::body::Body;
use tonic::codegen::BoxFuture;
use tonic::server::{Grpc, UnaryService};
use tonic::{Code, Status};

use crate::decision::request_log::RequestLog;
use crate::decision::state::Evaluator;
use crate::metrics::{Api, CallOutcome};
use crate::protocol::messages::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use crate::protocol::protobuf::{self, BytesCodec};

/// The gRPC path of Envoy's `ShouldRateLimit` method.
pub(crate) const SHOULD_RATE_LIMIT: &str = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
/// The gRPC path of the health check method.
pub(crate) const HEALTH_CHECK_PATH: &str = "/grpc.health.v1.Health/Check";
/// The name of the gRPC service that contains [`SHOULD_RATE_LIMIT`].
const SERVICE_NAME: &str = "envoy.service.ratelimit.v3.RateLimitService";
/// The name under which envoyproxy/ratelimit reports the health of [`SERVICE_NAME`].
const SERVICE_ALIAS: &str = "ratelimit";

/// The maximum request size for methods other than `ShouldRateLimit`.
pub(crate) const SMALL_MESSAGE_BYTES_MAX: usize = 64 << 10;

/// Handles a `ShouldRateLimit` call.
pub(crate) async fn should_rate_limit(
    evaluator: &Arc<Evaluator>,
    request: Request<Incoming>,
    log: &RequestLog,
) -> Response<Body> {
    let (shared, log) = (Arc::clone(evaluator), log.clone());
    let response = serve_unary_call(request, protobuf::MESSAGE_BYTES_MAX, |message| async move {
        let call = protobuf::decode_call(message)?;
        let reply = shared.should_rate_limit(&call, &log).await?;
        Ok(protobuf::encode_reply(&reply))
    })
    .await;
    // Only errors have the status in the headers.
    if response.headers().contains_key(Status::GRPC_STATUS) {
        evaluator.metrics.record_call(Api::Envoy, CallOutcome::Malformed);
    }
    response
}

/// Handles a health check of the server (the empty service name) or of the rate limit service.
pub(crate) async fn health(is_server_up: bool, is_ready: bool, request: Request<Incoming>) -> Response<Body> {
    serve_unary_call(request, SMALL_MESSAGE_BYTES_MAX, move |message| async move {
        let is_serving = match protobuf::decode::<HealthCheckRequest>(message)?.service.as_str() {
            "" => is_server_up,
            SERVICE_NAME | SERVICE_ALIAS => is_ready,
            _ => {
                let message = format!("unknown service: this server provides `{SERVICE_NAME}`");
                return Err(Status::not_found(message));
            }
        };
        let status = match is_serving {
            true => ServingStatus::Serving.into(),
            false => ServingStatus::NotServing.into(),
        };
        Ok(HealthCheckResponse { status }.encode_to_vec().into())
    })
    .await
}

/// Serves a unary gRPC call by passing its message, of at most `bytes_max` bytes, to `method`.
pub(crate) async fn serve_unary_call<F>(
    request: Request<Incoming>,
    bytes_max: usize,
    method: impl FnOnce(Bytes) -> F + Send,
) -> Response<Body>
where
    F: Future<Output = Result<Bytes, Status>> + Send + 'static,
{
    let mut grpc = Grpc::new(BytesCodec).max_decoding_message_size(bytes_max);
    grpc.unary(UnaryHandler(Some(method)), request).await
}

struct UnaryHandler<M>(Option<M>);

impl<M, F> UnaryService<Bytes> for UnaryHandler<M>
where
    M: FnOnce(Bytes) -> F,
    F: Future<Output = Result<Bytes, Status>> + Send + 'static,
{
    type Response = Bytes;
    type Future = BoxFuture<tonic::Response<Bytes>, Status>;

    fn call(&mut self, request: tonic::Request<Bytes>) -> Self::Future {
        let reply = self.0.take().expect("a unary method is called once")(request.into_inner());
        Box::pin(async move { reply.await.map(tonic::Response::new) })
    }
}

/// Returns a gRPC error response, which has a status and no body.
pub(crate) fn error_response(code: Code, message: &str) -> Response<Body> {
    Status::new(code, message).into_http()
}

pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}
