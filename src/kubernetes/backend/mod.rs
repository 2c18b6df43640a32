//! Translates references to Services into upstreams, and finds their addresses.
//!
//! - `upstream`: a Service port with its connection settings.
//! - `resolver`: resolves a `backendRef` to an upstream.
//! - `tls_policy`: `BackendTLSPolicy`.
//! - `kong_annotations`: Kong's annotations on Services.
//! - `retry`: the retry policy of a route rule.
//! - `timeouts`: the default and maximum timeouts.
//! - `ingress_ports`: finds the Service port of an Ingress backend.
//! - `endpoints`: finds pod addresses in `EndpointSlice`s.

mod endpoints;
mod ingress_ports;
pub(crate) mod kong_annotations;
mod resolver;
mod retry;
mod timeouts;
mod tls_policy;
mod upstream;

pub(crate) use endpoints::SERVICE_NAME_LABEL;
pub use endpoints::endpoints_with;
pub(crate) use ingress_ports::{nginx_port, service_port};
pub(crate) use resolver::BackendResolver;
pub(crate) use retry::RetryPolicy;
pub(crate) use timeouts::{DEFAULT_TIMEOUT, timeout_item};
pub(crate) use tls_policy::{BackendTls, TlsPolicies, TlsPolicy, is_service};
pub(crate) use upstream::{Upstream, UpstreamOptions, parse_target, service_key};
