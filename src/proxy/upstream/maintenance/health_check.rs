//! Active health checks: each node probes every endpoint once per interval.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::uri::PathAndQuery;
use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::Empty;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::TokioIo;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng};
use thiserror::Error;
use tokio::task::JoinSet;
use weir_config::HealthConfig;

use crate::runtime::executor::LocalExecutor;
use crate::upstream::cluster::endpoint::Endpoint;
use crate::upstream::cluster::state::UpstreamState;
use crate::upstream::cluster::target::HttpVersion;
use crate::upstream::error::UpstreamError::{self, LocalResourcesExhausted};
use crate::upstream::pool::connect::connect_and_negotiate;

/// The User-Agent of health checks, so that servers can distinguish them from client requests.
const USER_AGENT: HeaderValue = HeaderValue::from_static("weir-health-check");

/// The reason why a health check failed.
#[derive(Debug, Error)]
enum CheckError {
    #[error(transparent)]
    Connect(#[from] UpstreamError),
    #[error("invalid response: {0}")]
    Http(#[from] hyper::Error),
    #[error("unexpected status {0}")]
    UnexpectedStatus(StatusCode),
    #[error("health check timed out")]
    Timeout,
}

/// Runs periodic health checks on the current endpoints of the upstream until the future is dropped.
pub(crate) async fn run_health_checks(state: Arc<UpstreamState>) {
    let mut changes = state.endpoint_changes();
    // Keyed by the endpoint's pointer, which is stable while the map holds its `Arc`.
    let mut tasks: HashMap<*const Endpoint, (Arc<Endpoint>, JoinSet<()>)> = HashMap::new();
    loop {
        let snapshot = state.snapshot();
        let endpoints = snapshot.endpoints.iter().map(|place| &place.endpoint);
        let current: HashSet<_> = endpoints.clone().map(Arc::as_ptr).collect();
        // Dropping a `JoinSet` aborts its checks.
        tasks.retain(|endpoint, _| current.contains(endpoint));
        for endpoint in endpoints {
            tasks.entry(Arc::as_ptr(endpoint)).or_insert_with(|| {
                let mut checks = JoinSet::new();
                checks.spawn_local(check_periodically(Arc::clone(&state), Arc::clone(endpoint)));
                (Arc::clone(endpoint), checks)
            });
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn check_periodically(state: Arc<UpstreamState>, endpoint: Arc<Endpoint>) {
    let Some(config) = &state.config.health else {
        return;
    };
    let mut rng = SmallRng::from_os_rng();
    loop {
        let due_at = endpoint.health.lock().next_check_at;
        if let Some(due_at) = due_at {
            tokio::time::sleep_until(due_at.into()).await;
        }
        let result = tokio::time::timeout(config.timeout, check(&state, &endpoint, config)).await;
        let outcome = result.unwrap_or(Err(CheckError::Timeout));
        // Jitter keeps nodes that started together from checking at the same time.
        let pause = config.interval.mul_f64(rng.random_range(0.9..=1.1));
        endpoint.health.lock().next_check_at = Some(Instant::now() + pause);
        // A lack of local resources is no evidence of the server's health.
        let is_local_failure = matches!(outcome, Err(CheckError::Connect(LocalResourcesExhausted(_))));
        let passed = outcome.is_ok();
        if !is_local_failure
            && state.update(|endpoints| endpoints.record_health_check(&endpoint, passed, Instant::now()))
        {
            let (upstream, endpoint) = (&state.config.name, &endpoint.name);
            match outcome {
                Ok(()) => weir_telemetry::log::info!(upstream, endpoint, "endpoint is healthy"),
                Err(error) => weir_telemetry::log::warn!(upstream, endpoint, %error, "endpoint is unhealthy"),
            }
        }
        if !is_local_failure {
            state.record_probe(&endpoint, passed, Instant::now());
        }
    }
}

async fn check(state: &UpstreamState, endpoint: &Endpoint, config: &HealthConfig) -> Result<(), CheckError> {
    let (stream, protocol) =
        connect_and_negotiate(state, endpoint.target_index, endpoint.address, None).await?;
    let stream = TokioIo::new(stream);
    let mut request = Request::new(Empty::<Bytes>::new());
    request.headers_mut().insert(header::USER_AGENT, USER_AGENT);
    if let Some(host) = config.host.as_deref().and_then(|host| host.parse().ok()) {
        request.headers_mut().insert(header::HOST, host);
    }
    let path: PathAndQuery = config.path.parse().unwrap_or(PathAndQuery::from_static("/"));
    state.targets[endpoint.target_index].prepare_without_base_path(&mut request, path, protocol);
    // Closes the connection when the check ends.
    let mut connections = JoinSet::new();
    let response = match protocol {
        HttpVersion::Http1 => {
            // Tolerate a space before a colon and folded header lines, which some servers send (RFC 9112 §5.1, §5.2).
            let mut builder = http1::Builder::new();
            builder.allow_spaces_after_header_name_in_responses(true);
            builder.allow_obsolete_multiline_headers_in_responses(true);
            let (mut sender, connection) = builder.handshake(stream).await?;
            connections.spawn_local(connection);
            sender.send_request(request).await?
        }
        HttpVersion::Http2 => {
            let (mut sender, connection) = http2::handshake(LocalExecutor, stream).await?;
            connections.spawn_local(connection);
            sender.send_request(request).await?
        }
    };
    let status = response.status();
    let passes = config.statuses.iter().any(|range| range.contains(status));
    passes.then_some(()).ok_or(CheckError::UnexpectedStatus(status))
}
