//! An upstream: its targets, retries, outlier ejection, health checks and TLS.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use http::StatusCode;
use weir_auth::pem::PemSource;

use super::load_balancing::Balance;

/// An upstream: a named group of interchangeable servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpstreamConfig {
    /// Unique name.
    pub name: String,
    /// The servers; at least one.
    pub targets: Vec<Target>,
    /// The HTTP version used to connect to the targets.
    pub protocol: UpstreamProtocol,
    /// The load balancing policy.
    pub balance: Balance,
    /// The timeout for connecting, including the TLS handshake.
    pub connect_timeout: Duration,
    /// The timeout for the response headers.
    pub response_timeout: Duration,
    /// The maximum pause within a response body.
    pub idle_timeout: Duration,
    /// The timeout from the request to the end of its response, including retries. `None` is unlimited.
    pub total_timeout: Option<Duration>,
    /// The maximum number of idle connections per endpoint and worker.
    pub idle_connections: usize,
    /// How long an idle connection stays in the pool. `None` uses the pool's default.
    pub idle_connection_timeout: Option<Duration>,
    /// The maximum number of connections from this node to one endpoint. With HTTP/2, each worker can always open one.
    pub connections_max: u32,
    /// The maximum number of requests per worker that wait for a connection.
    pub pending_max: u32,
    /// The maximum time that a request waits for a connection.
    pub pending_timeout: Duration,
    /// The time over which a new or recovered endpoint ramps up to its full weight. Zero disables the ramp.
    pub slow_start: Duration,
    /// The retry policy.
    pub retries: RetryConfig,
    /// The outlier ejection policy, which temporarily excludes failing endpoints.
    pub ejection: EjectionConfig,
    /// The active health check, if enabled.
    pub health: Option<HealthConfig>,
    /// The TLS settings for `https` targets.
    pub tls: UpstreamTls,
    /// The hostnames and URIs of which a server's certificate must have one. If empty, it must have the server name.
    pub subject_alt_names: Vec<String>,
}

/// One server of an upstream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    /// Whether the target uses TLS (`https`).
    pub tls: bool,
    /// The host name or IP address, without brackets for IPv6. For a service, its name within the Kubernetes cluster.
    pub host: String,
    /// Port.
    pub port: u16,
    /// The prefix for request paths: empty or `/…`. If the prefix has a trailing slash, a request for `/` is forwarded with
    /// that trailing slash.
    pub base_path: String,
    /// The load balancing weight relative to the other targets, from 1 to 100.
    pub weight: u32,
    /// An alternative to DNS: `service:NAMESPACE/NAME:PORT` for endpoints from service discovery, or `unix:PATH` for a Unix
    /// socket.
    pub service: Option<String>,
}

impl Target {
    pub(crate) const UNIX_PREFIX: &str = "unix:";

    /// Returns the path of a `unix:` target.
    #[doc(hidden)]
    #[must_use]
    pub fn unix_path(&self) -> Option<&str> {
        self.service.as_deref()?.strip_prefix(Self::UNIX_PREFIX)
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(service) = &self.service {
            return f.write_str(service);
        }
        let scheme = if self.tls { "https" } else { "http" };
        let Self {
            host,
            port,
            base_path,
            ..
        } = self;
        if host.contains(':') {
            write!(f, "{scheme}://[{host}]:{port}{base_path}")
        } else {
            write!(f, "{scheme}://{host}:{port}{base_path}")
        }
    }
}

/// The HTTP version used to connect to an upstream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpstreamProtocol {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2, with prior knowledge or as the only protocol offered in ALPN (RFC 9113 §3.2, §3.3).
    Http2,
    /// HTTP/2 or HTTP/1.1, as negotiated by ALPN (RFC 7301). Requires `https`.
    Auto,
}

/// The retry policy. A failure to connect is always retried on another endpoint. The other conditions apply only to idempotent
/// requests whose body, if any, can be replayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryConfig {
    /// The maximum number of attempts per request, including the first.
    pub tries: u32,
    /// Whether to retry if the connection breaks before the response headers arrive.
    pub on_reset: bool,
    /// Whether to retry after a response timeout.
    pub on_timeout: bool,
    /// The response statuses that cause a retry.
    pub on_statuses: Vec<StatusCode>,
    /// The minimum delay before a retry.
    pub backoff: Duration,
    /// The maximum size of a request body that is buffered for retries, in bytes.
    pub body_bytes_max: usize,
    /// The retry budget: the maximum concurrent retries, in thousandths of the requests in flight to the upstream. At least
    /// `budget_min` are allowed.
    pub budget_permille: u32,
    /// The number of concurrent retries that are allowed regardless of the number of requests in flight.
    pub budget_min: u32,
}

/// The outlier ejection policy, which temporarily excludes endpoints that fail requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EjectionConfig {
    /// The number of consecutive failed requests that eject an endpoint. 0 disables ejection.
    pub failures: u32,
    /// The statuses that count as failures. A missing response always counts.
    pub statuses: Vec<StatusCode>,
    /// The base ejection time, which is multiplied by the number of consecutive ejections.
    pub base_time: Duration,
    /// The maximum ejection time.
    pub max_time: Duration,
    /// The maximum fraction of endpoints that are ejected at once, in thousandths.
    pub share_max_permille: u32,
}

/// The settings of active health checks.
#[derive(Clone, PartialEq, Eq)]
pub struct HealthConfig {
    /// The path of the GET request, relative to the target's base path.
    pub path: String,
    /// The `Host` header of the request. `None` uses the target's host.
    pub host: Option<String>,
    /// The statuses that count as healthy.
    pub statuses: Vec<StatusRange>,
    /// The time between two checks of an endpoint, with a jitter of ±10%.
    pub interval: Duration,
    /// The timeout of one check.
    pub timeout: Duration,
    /// The number of consecutive successful checks that make an unhealthy endpoint healthy.
    pub healthy_after: u32,
    /// The number of consecutive failed checks that make a healthy endpoint unhealthy.
    pub unhealthy_after: u32,
}

/// Omits the query of the path, which may contain a credential.
impl fmt::Debug for HealthConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HealthConfig")
            .field("path", &self.path.split('?').next())
            .field("host", &self.host)
            .field("statuses", &self.statuses)
            .field("interval", &self.interval)
            .field("timeout", &self.timeout)
            .field("healthy_after", &self.healthy_after)
            .field("unhealthy_after", &self.unhealthy_after)
            .finish()
    }
}

/// An inclusive range of HTTP status codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusRange {
    /// The lowest status code.
    pub first: u16,
    /// The highest status code; at least `first`.
    pub last: u16,
}

impl StatusRange {
    /// Returns whether `status` is in the range.
    #[must_use]
    pub fn contains(self, status: StatusCode) -> bool {
        (self.first..=self.last).contains(&status.as_u16())
    }
}

/// The TLS settings for `https` targets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct UpstreamTls {
    /// The CA certificates that verify the servers, as a file path or inline PEM (see [`PemSource`]). `None` uses the public
    /// web CAs.
    pub ca_file: Option<PathBuf>,
    /// The server name for SNI and certificate verification. `None` uses the target's host.
    pub server_name: Option<String>,
    /// The gateway's client certificate and its chain, as a file path or inline PEM.
    pub certificate: Option<PathBuf>,
    /// The private key of the client certificate, as a file path or inline PEM.
    pub key: Option<PathBuf>,
    /// Whether to skip certificate verification. Only for tests, because it gives up the protection of TLS.
    pub insecure_accept_any_certificate: bool,
}

impl fmt::Debug for UpstreamTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pem = |path: &Option<PathBuf>| path.as_deref().map(|path| format!("{:?}", PemSource::from(path)));
        f.debug_struct("UpstreamTls")
            .field("ca_file", &pem(&self.ca_file))
            .field("server_name", &self.server_name)
            .field("certificate", &pem(&self.certificate))
            .field("key", &pem(&self.key))
            .field(
                "insecure_accept_any_certificate",
                &self.insecure_accept_any_certificate,
            )
            .finish()
    }
}
