//! The routes and upstreams of the released `Config`.

use std::time::Duration;

use http::StatusCode;
use weir_config as current;

use crate::config::{
    Balance, EjectionConfig, HealthConfig, HostMatch, ResponseChanges, RouteAction, RouteMatch, RouteTerms,
    Target, UpstreamProtocol, UpstreamTls,
};
use crate::consumers::AuthConfig;

released_struct! {
    /// A route: the requests that it matches, and how they are handled.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct RouteConfig as current::RouteConfig {
        /// Unique name.
        pub name: String,
        /// The hosts that the route matches; empty matches any host.
        pub hosts: Vec<HostMatch>,
        /// The names of the listeners that the route applies to; empty means all.
        pub listeners: Vec<String>,
        /// The match conditions, of which a request must meet any one. Never empty.
        pub matches: Vec<RouteMatch>,
        /// The action for matching requests.
        pub action: RouteAction,
        /// The authentication of requests; `None` requires none.
        pub auth: Option<AuthConfig>,
        /// The changes to response headers.
        pub response_headers: ResponseChanges,
        /// The policies of the route, such as CORS and IP restrictions.
        pub terms: RouteTerms,
    }
    added {
        responds_with_quota: false,
        idle_timeout: None,
        llm: None,
        read_body: None,
    }
}

impl RouteConfig {
    /// Returns the upstream, if the route forwards all requests to a single one.
    #[must_use]
    pub fn upstream(&self) -> Option<&str> {
        match &self.action {
            RouteAction::Forward(forward) => Some(&forward.upstream),
            RouteAction::Split(_) | RouteAction::Redirect(_) | RouteAction::Respond(_) => None,
        }
    }

    /// Returns every upstream that the route can forward to.
    pub fn upstreams(&self) -> impl Iterator<Item = &str> {
        self.action.forwards().map(|forward| forward.upstream.as_str())
    }
}

released_struct! {
    /// An upstream: a named group of interchangeable servers.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct UpstreamConfig as current::UpstreamConfig {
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
    }
    added {
        subject_alt_names: Vec::new(),
    }
}

released_struct! {
    /// The retry policy. A failure to connect is always retried on another endpoint. The other conditions apply only to idempotent
    /// requests whose body, if any, can be replayed.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct RetryConfig as current::RetryConfig {
        /// The maximum number of attempts per request, including the first.
        pub tries: u32,
        /// Whether to retry if the connection breaks before the response headers arrive.
        pub on_reset: bool,
        /// The response statuses that cause a retry.
        pub on_statuses: Vec<StatusCode>,
        /// The maximum size of a request body that is buffered for retries, in bytes.
        pub body_bytes_max: usize,
        /// The retry budget: the maximum concurrent retries, in thousandths of the requests in flight to the upstream. At least
        /// `budget_min` are allowed.
        pub budget_permille: u32,
        /// The number of concurrent retries that are allowed regardless of the number of requests in flight.
        pub budget_min: u32,
    }
    added {
        on_timeout: false,
        backoff: Duration::ZERO,
    }
}
