//! The request handlers for each port of `weir ratelimit`, as in envoyproxy/ratelimit (src/server/server_impl.go).

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};
use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use prost::Message as _;
use tonic::body::Body;

use super::peer_discovery::{self, Replica};
use super::prometheus::MetricMapper;
use super::state::Standalone;
use crate::api::grpc;
use crate::decision::request_log::RequestLog;
use crate::decision::state::Evaluator;
use crate::descriptors::tree::{ConfiguredLimit, DescriptorTree};
use crate::envoy_stats;
use crate::metrics::{Api, CallOutcome};
use crate::protocol::json;
use crate::protocol::messages::Code;
use crate::protocol::unit::Unit;
use crate::server::listener::{self, REQUEST_TIMEOUT};

/// The maximum body size of `/json`, equal to the default gRPC message limit of envoyproxy/ratelimit.
const JSON_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Handlers {
    pub(crate) service: Arc<Standalone>,
    pub(crate) evaluator: Arc<Evaluator>,
    pub(crate) replica: Arc<dyn Replica>,
}

impl Handlers {
    /// Handles a request on `GRPC_PORT`: a rate limit call, a health check or peer discovery.
    pub(crate) async fn serve_grpc(self: Arc<Self>, request: Request<Incoming>) -> Response<Body> {
        let response = async {
            match request.uri().path() {
                grpc::SHOULD_RATE_LIMIT => {
                    let (started, log) = (Instant::now(), RequestLog::new(request.headers()));
                    let response = grpc::should_rate_limit(&self.evaluator, request, &log).await;
                    self.service.stats.record_response_time(started.elapsed());
                    log.log_response(&response);
                    response
                }
                grpc::HEALTH_CHECK_PATH => grpc::health(true, self.is_healthy(), request).await,
                peer_discovery::LIST_PEERS_PATH => {
                    let reply = self.replica.peers().encode_to_vec();
                    grpc::serve_unary_call(request, grpc::SMALL_MESSAGE_BYTES_MAX, |_| async {
                        Ok(reply.into())
                    })
                    .await
                }
                _ => grpc::error_response(tonic::Code::Unimplemented, "unknown gRPC method"),
            }
        };
        // Pinned in place, because moving the future costs about 1% of a call.
        let response = tokio::time::timeout(REQUEST_TIMEOUT, pin!(response)).await;
        response.unwrap_or_else(|_| grpc::error_response(tonic::Code::DeadlineExceeded, "request timed out"))
    }

    /// Handles a request on `PORT`: `/healthcheck` or `/json`.
    pub(crate) async fn serve_http(self: Arc<Self>, request: Request<Incoming>) -> Response<Body> {
        match request.uri().path() {
            "/healthcheck" if self.is_healthy() => text_response(StatusCode::OK, "OK"),
            "/healthcheck" => text_response(StatusCode::INTERNAL_SERVER_ERROR, ""),
            "/json" => self.serve_json_call(request).await.unwrap_or_else(|problem| {
                let metrics = &self.evaluator.metrics;
                metrics.record_call(Api::Envoy, CallOutcome::Malformed);
                text_response(StatusCode::BAD_REQUEST, format!("Bad Request: {problem}\n"))
            }),
            _ => not_found_response("/healthcheck or /json"),
        }
    }

    /// Handles a request on `DEBUG_PORT`: `/rlconfig` or `/stats`.
    pub(crate) async fn serve_debug(self: Arc<Self>, request: Request<Incoming>) -> Response<Body> {
        match request.uri().path() {
            "/rlconfig" => {
                let limits = self.evaluator.descriptor_tree().map(|tree| dump_limits(&tree));
                text_response(StatusCode::OK, limits.unwrap_or_default())
            }
            "/stats" => {
                let counters = self.service.stats.counters();
                let lines = counters.iter().map(|(name, count)| format!("{name}: {count}\n"));
                text_response(StatusCode::OK, lines.collect::<String>())
            }
            // envoyproxy/ratelimit serves its index for every other path, so a probe of any path succeeds.
            _ => text_response(
                StatusCode::OK,
                "/rlconfig: the loaded configuration\n/stats: statistics\n",
            ),
        }
    }

    /// Handles a metrics scrape on `PROMETHEUS_ADDR`.
    pub(crate) async fn serve_prometheus(self: Arc<Self>, request: Request<Incoming>) -> Response<Body> {
        let settings = self.service.environment.prometheus.as_ref();
        let path = settings.map_or("", |settings| &settings.path);
        match &self.service.metric_mapper {
            Some(mapper) if request.uri().path() == path => {
                let page = self.render_metrics(mapper);
                let page = page.expect("writing to a String cannot fail");
                listener::respond(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", page)
            }
            _ => not_found_response(path),
        }
    }

    fn is_healthy(&self) -> bool {
        let has_domain = || {
            let tree = self.evaluator.descriptor_tree();
            tree.is_some_and(|tree| tree.has_domains())
        };
        self.replica.is_ready() && (!self.service.environment.health_requires_domain || has_domain())
    }

    async fn serve_json_call(&self, request: Request<Incoming>) -> Result<Response<Body>, String> {
        let log = RequestLog::new(request.headers());
        let body = Limited::new(request.into_body(), JSON_BYTES_MAX).collect();
        let Ok(Ok(body)) = tokio::time::timeout(REQUEST_TIMEOUT, body).await else {
            let problem = format!("the body is incomplete or exceeds {JSON_BYTES_MAX} bytes");
            return Err(problem);
        };
        let call = json::decode_call(&body.to_bytes())?;
        let reply = self.evaluator.should_rate_limit(&call, &log).await;
        let reply = reply.map_err(|error| error.to_string())?;
        let status = match reply.response.overall_code() {
            Code::OverLimit => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::OK,
        };
        Ok(listener::json_response(status, &json::encode_reply(reply)))
    }

    fn render_metrics(&self, mapper: &MetricMapper) -> Result<String, fmt::Error> {
        let (mut page, stats) = (String::new(), &self.service.stats);
        mapper.write_counters(&mut page, &stats.counters())?;
        let (counts, total) = stats.response_times();
        mapper.write_response_times(&mut page, &counts, total)?;
        let live = self.replica.live_peers();
        writeln!(page, "# TYPE weir_peers_live gauge\nweir_peers_live {live}")?;
        writeln!(page, "# TYPE weir_ratelimit_problem gauge")?;
        let problems = self.service.problems.current();
        let local = problems.into_keys().map(|problem| problem.code());
        for code in local.chain(self.replica.problem_codes()).collect::<BTreeSet<_>>() {
            writeln!(page, "weir_ratelimit_problem{{code=\"{code}\"}} 1")?;
        }
        Ok(page)
    }
}

/// Lists the limits in the format of `/rlconfig` in envoyproxy/ratelimit.
fn dump_limits(tree: &DescriptorTree) -> String {
    let lines = tree.policies().filter_map(|(id, policy)| {
        let (period, limit) = match policy.limit {
            ConfiguredLimit::Unlimited => (None, 0),
            ConfiguredLimit::Zero(period) => (Some(period), 0),
            ConfiguredLimit::RuleIndex(index) => {
                let window = tree.rules().get(index)?.windows.first()?;
                (Some(window.period), window.limit.hits())
            }
        };
        let path = tree.path_from_root(id);
        let (domain, levels) = path.split_first()?;
        let parts = levels.iter().map(|level| (&*level.key, level.value.as_deref()));
        Some(format!(
            "{}: unit={} requests_per_unit={limit}, shadow_mode: {}, quota_mode: {}\n",
            envoy_stats::key(&domain.key, parts),
            period.and_then(Unit::from_period).map_or("UNKNOWN", Unit::name),
            policy.shadow_mode,
            policy.quota_mode,
        ))
    });
    lines.collect()
}

fn text_response(status: StatusCode, body: impl Into<bytes::Bytes>) -> Response<Body> {
    listener::respond(status, "text/plain; charset=utf-8", body)
}

fn not_found_response(paths: &str) -> Response<Body> {
    text_response(StatusCode::NOT_FOUND, format!("path not found: use {paths}\n"))
}
