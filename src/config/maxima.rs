//! The maximum numbers of elements in one configuration. The Kubernetes controller gives priority to the oldest objects.

/// The maximum number of routes. An Ingress with TLS and one path needs up to four, and a cluster can have 10,000 Ingresses.
pub const ROUTES_MAX: usize = 50_000;

/// The maximum number of upstreams: two for each of 10,000 Services.
pub const UPSTREAMS_MAX: usize = 20_000;

/// The maximum number of rate limit rules.
pub const RULES_MAX: usize = 10_000;

/// The maximum number of consumers.
pub const CONSUMERS_MAX: usize = 100_000;

/// The maximum number of certificates per listener.
pub const CERTIFICATES_MAX: usize = 10_000;

/// The maximum number of (host, match) pairs, which determines the size of the route table.
pub const HOST_MATCHES_MAX: usize = 100_000;

/// The maximum number of (host, match) pairs across listeners. A pair counts once for each listener that its route names.
pub const LISTENER_MATCHES_MAX: usize = 1_000_000;

/// The maximum number of distinct regular expressions. Equal ones share their compiled form.
pub const REGEXES_MAX: usize = 16_384;

/// The maximum number of distinct [large](crate::Pattern::is_large) regular expressions.
pub const LARGE_REGEXES_MAX: usize = 2_048;
