//! The reverse proxy: listeners, TLS, routing, authentication and upstream connections.
//!
//! It accepts HTTP/1.1 and HTTP/2, asks the node layer for a decision, and forwards admitted requests with both bodies streamed. Each
//! worker has one thread, and workers share no lock. A denied request never reaches an upstream, and buffers stay within the configured
//! bounds.
//!
//! Start at `exchange`, which has the steps of a request in order.
//!
//! - `downstream` accepts connections and reads requests. [`http1`] has the parsers, which do no I/O.
//! - `route` matches a route, `charge` derives the rate limit keys, and `upstream` forwards the request.
//! - `metering` charges the costs that responses report, and [`usage`] finds them in the bodies of LLM APIs.
//! - `respond` converts every error into a response.
//! - `shared` is the state of all workers, and `connection` that of one connection's requests.
//!
//! The client's `Host` is preserved unless a route replaces it, as in Envoy, so virtual hosts, redirects and cookies work without
//! configuration. nginx and Kong replace it by default.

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
pub use rate_limit::usage;
pub use server::proxy::Proxy;
pub use server::reload::{Preparation, ReloadError, Successor};
pub use state::shared::ProxyShared;
pub use telemetry::access_log::AccessLog;
pub use telemetry::metrics::labels::{RefusalReason, ReloadOutcome, TransportFailure, UpstreamFailure};
pub use telemetry::metrics::registry::{CertificateReading, ProxyMetrics, ProxySnapshot, RouteReading};
pub use telemetry::trace::RequestTracer;
pub use transport::tls::{FileFinding, TlsError, inspect_files};
pub use upstream::cluster::stats::{EndpointReading, UpstreamReading};
pub use upstream::discovery::services::ServiceAddresses;
pub use weir_io::metrics::LATENCY_BUCKETS;
pub use weir_node::DenialReading;
pub use weir_node::admission::{Announced, OnDue, WaitEnd};
pub use weir_settings::client_ip;
