//! The reverse proxy: listeners, TLS, routing, authentication and upstream connections.
//!
//! It accepts HTTP/1.1 and HTTP/2, asks the node layer for a decision, and forwards admitted requests with both bodies
//! streamed. Each worker has one thread, with its own connections. A denied request never reaches an upstream, and buffers
//! stay within the configured bounds.
//!
//! The path of a request, from the outside in (`exchange` has its steps in order):
//!
//! - `server`: starts, reloads and stops the workers, which accept connections.
//! - `downstream`: serves a client connection, and reads its requests.
//! - `exchange`: processes one request.
//! - `route`: matches a route, and applies its policies and rewrites.
//! - `rate_limit`: selects rules and keys, and meters the costs that responses report.
//! - `upstream`: load balancing, connection pools and retries.
//! - `local_reply`: converts every error into a response.
//!
//! State and building blocks:
//!
//! - `connection`: the state of a client connection and of its worker.
//! - `state`: the state that all workers share.
//! - `telemetry`: metrics, the access log and traces.
//! - `protocol`: HTTP/1, HTTP/2, headers and request bodies.
//! - `transport`: sockets and TLS.
//! - `runtime`: tasks, the coarse clock and the memory budget.
//!
//! The client's `Host` is preserved unless a route replaces it, as in Envoy, so virtual hosts, redirects and cookies work
//! without configuration. nginx and Kong replace it by default.

mod connection;
mod downstream;
mod exchange;
mod local_reply;
mod protocol;
mod rate_limit;
mod route;
mod runtime;
mod server;
mod state;
mod telemetry;
mod transport;
mod upstream;

#[cfg(test)]
mod tests;

pub use downstream::proxy_protocol;
pub use protocol::http1;
pub use rate_limit::{body as body_field, usage};
pub use server::proxy::Proxy;
pub use server::reload::{NextGeneration, ReloadError, Reloader};
pub use state::shared::ProxyShared;
pub use telemetry::access_log::AccessLog;
pub use telemetry::metrics::labels::{RefusalReason, ReloadOutcome, TransportFailure, UpstreamFailure};
pub use telemetry::metrics::registry::{CertificateInfo, ProxyMetrics, ProxySnapshot, RouteStats};
pub use telemetry::trace::RequestTracer;
pub use transport::tls::{FileFinding, TlsError, inspect_files};
pub use upstream::cluster::stats::{EndpointStats, UpstreamStats};
pub use upstream::discovery::services::ServiceAddresses;
pub use weir_config::request::client_ip;
pub use weir_node::DenialStats;
pub use weir_node::admission::{FlushFuture, GossipWaker, WaitOutcome};
pub use weir_telemetry::metrics::LATENCY_BUCKETS;
