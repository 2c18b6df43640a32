//! The most elements of one configuration. The Kubernetes controller gives this room to the oldest objects.

/// Routes. An Ingress with TLS and one path needs up to four, and a cluster can have 10,000 of them.
pub const ROUTES: usize = 50_000;

/// Upstreams, with room for a second one for each of 10,000 Services.
pub const UPSTREAMS: usize = 20_000;

/// Rate limit rules.
pub const RULES: usize = 10_000;

/// Consumers.
pub const CONSUMERS: usize = 100_000;

/// Certificates of one listener.
pub const CERTIFICATES: usize = 10_000;

/// Pairs of a host and a match, which the route table grows with.
pub const HOST_MATCHES: usize = 100_000;

/// The same pairs, counted for each listener that a route names.
pub const LISTENER_MATCHES: usize = 1_000_000;

/// Different regular expressions. Equal ones share their compiled form.
pub const PATTERNS: usize = 16_384;

/// Those of them that are [large](crate::Pattern::is_large).
pub const LARGE_PATTERNS: usize = 2_048;
