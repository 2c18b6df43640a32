//! The maximum numbers of elements in one configuration. The Kubernetes controller gives priority to the oldest objects.

/// The maximum number of routes. An Ingress with TLS and one path needs up to four, and a cluster can have 10,000 Ingresses.
pub const ROUTES: usize = 50_000;

/// The maximum number of upstreams: two for each of 10,000 Services.
pub const UPSTREAMS: usize = 20_000;

/// The maximum number of rate limit rules.
pub const RULES: usize = 10_000;

/// The maximum number of consumers.
pub const CONSUMERS: usize = 100_000;

/// The maximum number of certificates per listener.
pub const CERTIFICATES: usize = 10_000;

/// The maximum number of (host, match) pairs, which determines the size of the route table.
pub const HOST_MATCHES: usize = 100_000;

/// The maximum number of (host, match) pairs when each counts once for every listener that its route names.
pub const LISTENER_MATCHES: usize = 1_000_000;

/// The maximum number of distinct regular expressions. Equal ones share their compiled form.
pub const PATTERNS: usize = 16_384;

/// The maximum number of distinct [large](crate::Pattern::is_large) regular expressions.
pub const LARGE_PATTERNS: usize = 2_048;
