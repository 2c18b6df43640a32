//! Request limits and timeouts, and the headers that identify a client.

use std::time::Duration;

use http::HeaderName;

/// The header by which trusted proxies say whom they speak for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientIpHeader {
    /// `X-Forwarded-For`, what nearly all proxies write.
    #[default]
    XForwardedFor,
    /// `Forwarded` (RFC 7239).
    Forwarded,
}

impl ClientIpHeader {
    pub(crate) const ALL: [Self; 2] = [Self::XForwardedFor, Self::Forwarded];

    /// The name of the header.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::XForwardedFor => "x-forwarded-for",
            Self::Forwarded => "forwarded",
        }
    }
}

/// The settings for proxies in front of Weir that the released `ProxyConfig` and `ListenerConfig` have no field for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DownstreamConfig {
    /// `proxy.client_ip_header`, if it names a header with a single address.
    pub address_header: Option<HeaderName>,
    /// The indices of the listeners with `forward_auth`.
    pub forward_auth: Vec<usize>,
}

/// Bounds and timeouts of the request path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyConfig {
    /// Worker threads, each with its own listener and upstream pools.
    pub workers: usize,
    /// Largest request line in bytes.
    pub request_line_bytes_max: usize,
    /// Largest request head in bytes.
    pub header_bytes_max: usize,
    /// Most request headers.
    pub headers_max: usize,
    /// Largest request body in bytes; `None`: no limit.
    pub body_bytes_max: Option<u64>,
    /// Longest wait for a request head.
    pub header_read_timeout: Duration,
    /// Longest wait for more of a request body, and the time over which its rate is taken.
    pub body_timeout: Duration,
    /// Least bytes a second of a request body, while it is waited for; 0: any.
    pub body_rate_min: u32,
    /// Longest time for which what a client still sends is discarded once its request was refused.
    pub discard_timeout: Duration,
    /// Longest time in which a client takes nothing of its response, and the time over which its rate is taken.
    pub send_timeout: Duration,
    /// Least bytes a second that a client takes of what waits for it; 0: any.
    pub send_rate_min: u32,
    /// Longest time between two requests on a connection.
    pub keep_alive_timeout: Duration,
    /// Longest time in which neither side of a tunnel says anything.
    pub tunnel_timeout: Duration,
    /// Most connections per node; more wait in the kernel's backlog.
    pub connections_max: usize,
    /// Most connections per client address, or IPv6 network of 64 bits; `None`: no limit.
    pub connections_per_client_max: Option<usize>,
    /// Memory budget of the process in bytes; `None`: derived from the cgroup limit.
    pub memory_bytes_max: Option<u64>,
    /// Addresses whose forwarding headers and PROXY headers are believed.
    pub trusted_proxies: Vec<ipnet::IpNet>,
    /// The header by which they say whom they speak for.
    pub client_ip_header: ClientIpHeader,
    /// How long a node that was asked to stop serves on, not ready any more, until it does.
    pub drain_delay: Duration,
    /// How long a stop waits for what is in flight.
    pub drain_timeout: Duration,
    /// How names of response header fields are written over HTTP/1.
    pub header_case: HeaderCase,
    /// Adds `Via` to requests.
    pub request_via: bool,
    /// Adds `X-Weir-Node` and `X-Weir-Window` to responses: for tests and demonstrations.
    pub debug_headers: bool,
}

/// How names of header fields are written where their case is free (RFC 9110 §5.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HeaderCase {
    /// `x-ratelimit-limit-minute`, as HTTP/2 has them.
    #[default]
    Lower,
    /// `X-RateLimit-Limit-Minute`, as nginx and Kong write them.
    Title,
}

impl HeaderCase {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Lower => "lower",
            Self::Title => "title",
        }
    }
}
