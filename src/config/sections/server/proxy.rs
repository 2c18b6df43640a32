//! The `proxy` section: size limits and timeouts for client requests.

use std::time::Duration;

use http::HeaderName;
use ipnet::IpNet;
use serde_json::json;

use crate::diagnostics::error::did_you_mean;
use crate::model::proxy::{ClientIpHeader, DownstreamConfig, HeaderCase, ProxyConfig};
use crate::model::surroundings::HostInfo;
use crate::schema::forms::{HEADER_NAME, IP_NETWORK};
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{
    AnyOf, Boolean, Bytes, Duration as Between, Enum, Integer, List, Text,
};
use crate::sections::routes::values::parse_header_name;
use crate::sections::syntax::parse_network;
use crate::text::format::text;
use crate::text::scalars::{BadValue, fail, sanitize_for_message};

pub(crate) fn parse_header_case(text: &str) -> Result<HeaderCase, BadValue> {
    let all = [HeaderCase::Lower, HeaderCase::Title];
    if let Some(case) = all.into_iter().find(|case| case.name() == text) {
        return Ok(case);
    }
    let shown = sanitize_for_message(text);
    let problem = format!("invalid value `{shown}`: expected `lower` or `title`");
    fail(problem, did_you_mean(text, all.map(HeaderCase::name)))
}

static WORKERS: Setting<usize> = key("workers", Integer(1, 256))
    .doc("Worker threads, each with a dedicated listener.")
    .default_doc("one per CPU")
    .flag("--workers", "N")
    .help("Number of worker threads, 1 to 256")
    .to_json(|config| json!(config.proxy.workers))
    .needs_restart()
    .into_typed_setting();

static TRUSTED_PROXIES: Setting<IpNet> = key("trusted_proxies", List(&Text(&IP_NETWORK)))
    .doc("Proxies trusted to report the [client IP](client-ip.md) in forwarding headers or PROXY protocol.")
    .flag("--trusted-proxy", "CIDR")
    .help("CIDR range or IP address of a proxy whose X-Forwarded-For header is trusted; repeatable")
    .to_json(|config| json!(config.proxy.trusted_proxies))
    .parse_with(parse_network);

static CLIENT_IP_HEADER: Setting<HeaderName> = key("client_ip_header", Text(&HEADER_NAME))
    .doc(
        "Client IP header: `x-forwarded-for`, `forwarded` (RFC 7239), or any header with one address, such as \
         `cf-connecting-ip`.",
    )
    .default("x-forwarded-for")
    .to_json(|config| config.client_ip_header().into())
    .parse_with(parse_header_name);

static FORWARD_AUTH_TIMEOUT: Setting<Duration> = key("forward_auth_timeout", Between("10ms", "1h"))
    .doc("Time after which an undecided [forward auth](keep-your-proxy.md#forward-auth) request gets 503. Set it below the proxy's timeout.")
    .to_json(|config| json!(config.downstream.forward_auth_timeout.map(text)))
    .into_typed_setting();

static CONNECTIONS_MAX: Setting<usize> = key("connections_max", Integer(1, 1_000_000))
    .doc("Maximum client connections. [At the limit](http.md#connection-limit), idle ones are closed, or new ones wait.")
    // At two sockets per connection, this stays within the common limits of 20,000 to 65,536 open files.
    .default("10000")
    .flag("--connections-max", "N")
    .help("Maximum number of concurrent client connections")
    .to_json(|config| json!(config.proxy.connections_max))
    .needs_restart()
    .into_typed_setting();

static MEMORY_BYTES_MAX: Setting<u64> = key("memory_bytes_max", Bytes(16 << 20, 1 << 40))
    .doc("[Memory budget](http.md#memory-budget) of the process. New requests get 503 near it.")
    .default_doc("85% of the cgroup limit or RAM")
    .to_json(|config| json!(config.proxy.memory_bytes_max))
    .into_typed_setting();

static DRAIN_DELAY: Setting<Duration> = key("drain_delay", Between("0s", "1h"))
    .doc(
        "[Graceful shutdown](operations.md#graceful-shutdown): time to keep serving after SIGTERM while \
         reporting not ready.",
    )
    // Covers three readiness probes at one per second, and the time that Kubernetes needs to remove the endpoint on all nodes.
    .default("5s")
    .flag("--drain-delay", "DURATION")
    .help("Graceful shutdown: time to keep serving after SIGTERM while reporting not ready")
    .to_json(|config| text(config.proxy.drain_delay).into())
    .into_typed_setting();

static DRAIN_TIMEOUT: Setting<Duration> = key("drain_timeout", Between("0s", "1h"))
    .doc("Time for in-flight requests to finish after `drain_delay`.")
    // A third of Kubernetes' grace period of 30 s, which leaves time to leave the cluster.
    .default("10s")
    .flag("--drain-timeout", "DURATION")
    .help("Graceful shutdown: maximum time to wait for in-flight requests")
    .to_json(|config| text(config.proxy.drain_timeout).into())
    .into_typed_setting();

static HEADER_CASE: Setting<HeaderCase> = key("header_case", Enum(&["lower", "title"]))
    .doc("Case of HTTP/1 response header names. `title` matches nginx and Kong.")
    .default("lower")
    .to_json(|config| config.proxy.header_case.name().into())
    .parse_with(parse_header_case);

static ADD_VIA_HEADER: Setting<bool> = key("request_via", Boolean)
    .doc("Add `Via` to requests (RFC 9110 §7.6.3). By default, nginx and IIS then disable compression.")
    // The default of HAProxy, nginx, Envoy and Traefik.
    .default("false")
    .to_json(|config| json!(config.proxy.request_via))
    .into_typed_setting();

static DEBUG_HEADERS: Setting<bool> = key("debug_headers", Boolean)
    .doc("Add `X-Weir-Node` and `X-Weir-Window` to responses.")
    .default("false")
    .flag("--debug-headers", "BOOL")
    .help("Add X-Weir-Node and X-Weir-Window to responses, for testing")
    .to_json(|config| json!(config.proxy.debug_headers))
    .into_typed_setting();

static CONNECTIONS_PER_CLIENT_MAX: Setting<Option<usize>> = key(
    "connections_per_client_max",
    AnyOf(&[Enum(&["unlimited"]), Integer(1, 1_000_000)]),
)
.doc("Maximum connections per IPv4 address or IPv6 /64; more are closed. Trusted proxies are exempt.")
.default("unlimited")
.to_json(|config| json!(config.proxy.connections_per_client_max))
.needs_restart()
.into_typed_setting();

static REQUEST_LINE_BYTES_MAX: Setting<usize> = key("request_line_bytes_max", Bytes(1024, 65_000))
    .doc("Maximum request line length (414).")
    // Fits single sign-on URLs. RFC 9112 §3 recommends at least 8,000; nginx allows 8,192.
    .default("16384")
    .to_json(|config| json!(config.proxy.request_line_bytes_max))
    .into_typed_setting();

static HEADER_BYTES_MAX: Setting<usize> = key("header_bytes_max", Bytes(8192, 1_048_576))
    .doc("Maximum total size of request headers.")
    // Fits large cookies and tokens, and bounds the memory that a client can make a connection use.
    .default("65536")
    .to_json(|config| json!(config.proxy.header_bytes_max))
    .into_typed_setting();

static HEADERS_MAX: Setting<usize> = key("headers_max", Integer(8, 1000))
    .doc("Maximum request header count.")
    // This is hyper's default. Browsers send about twenty headers.
    .default("100")
    .to_json(|config| json!(config.proxy.headers_max))
    .into_typed_setting();

static HEADER_READ_TIMEOUT: Setting<Duration> = key("header_read_timeout", Between("100ms", "5m"))
    .doc("Timeout for receiving request headers.")
    // Headers usually arrive in one packet. Ten seconds tolerate poor mobile links, but not Slowloris.
    .default("10s")
    .to_json(|config| text(config.proxy.header_read_timeout).into())
    .into_typed_setting();

static BODY_BYTES_MAX: Setting<Option<u64>> = key(
    "body_bytes_max",
    AnyOf(&[Enum(&["unlimited"]), Bytes(0, i64::MAX as u64)]),
)
.doc("Maximum request body size (413).")
.default("unlimited")
.to_json(|config| json!(config.proxy.body_bytes_max))
.into_typed_setting();

static BODY_TIMEOUT: Setting<Duration> = key("body_timeout", Between("100ms", "1h"))
    .doc("Request body idle timeout before the response starts (408). Also the interval for `body_rate_min`.")
    // Half of nginx's default. The upload must also reach `body_rate_min` over this interval.
    .default("30s")
    .to_json(|config| text(config.proxy.body_timeout).into())
    .into_typed_setting();

static BODY_RATE_MIN: Setting<u32> = key("body_rate_min", Bytes(0, 1_048_576))
    .doc("Minimum upload rate in bytes/s; 0 disables.")
    // Kestrel's default in bytes per second: slower than a 2400 baud modem, but far faster than a slow-body attack.
    .default("240")
    .to_json(|config| json!(config.proxy.body_rate_min))
    .into_typed_setting();

static BODY_DISCARD_TIMEOUT: Setting<Duration> = key("discard_timeout", Between("100ms", "1h"))
    .doc("Time to drain a rejected request's body. Slower clients may miss the response.")
    // The default equals nginx's `lingering_time`. It is enough to discard 100 MB at 30 Mbit/s.
    .default("30s")
    .to_json(|config| text(config.proxy.discard_timeout).into())
    .into_typed_setting();

static SEND_TIMEOUT: Setting<Duration> = key("send_timeout", Between("100ms", "1h"))
    .doc("Client write timeout; resets the connection or HTTP/2 stream. Also the interval for `send_rate_min`.")
    // nginx's default for a client that stops reading its response.
    .default("1m")
    .to_json(|config| text(config.proxy.send_timeout).into())
    .into_typed_setting();

static SEND_RATE_MIN: Setting<u32> = key("send_rate_min", Bytes(0, 1_048_576))
    .doc("Minimum download rate in bytes/s; 0 disables.")
    // The default of Kestrel and IIS for responses, in bytes per second. It equals the minimum upload rate.
    .default("240")
    .to_json(|config| json!(config.proxy.send_rate_min))
    .into_typed_setting();

static KEEP_ALIVE_TIMEOUT: Setting<Duration> = key("keep_alive_timeout", Between("100ms", "1h"))
    .doc("Keep-alive idle timeout; at least `header_read_timeout`.")
    // nginx's default.
    .default("75s")
    .to_json(|config| text(config.proxy.keep_alive_timeout).into())
    .into_typed_setting();

static TUNNEL_TIMEOUT: Setting<Duration> = key("tunnel_timeout", Between("100ms", "1day"))
    .doc("Idle timeout for WebSockets and other tunnels.")
    // The default comes from HAProxy's manual. It is long because a tunnel may be idle for a long time, and Weir cannot probe
    // either end.
    .default("1h")
    .to_json(|config| text(config.proxy.tunnel_timeout).into())
    .into_typed_setting();

pub(crate) static PROXY: Settings = section(
    "proxy",
    &[
        WORKERS.key,
        TRUSTED_PROXIES.key,
        CLIENT_IP_HEADER.key,
        FORWARD_AUTH_TIMEOUT.key,
        CONNECTIONS_MAX.key,
        MEMORY_BYTES_MAX.key,
        DRAIN_DELAY.key,
        DRAIN_TIMEOUT.key,
        HEADER_CASE.key,
        ADD_VIA_HEADER.key,
        DEBUG_HEADERS.key,
        CONNECTIONS_PER_CLIENT_MAX.key,
        REQUEST_LINE_BYTES_MAX.key,
        HEADER_BYTES_MAX.key,
        HEADERS_MAX.key,
        HEADER_READ_TIMEOUT.key,
        BODY_BYTES_MAX.key,
        BODY_TIMEOUT.key,
        BODY_RATE_MIN.key,
        BODY_DISCARD_TIMEOUT.key,
        SEND_TIMEOUT.key,
        SEND_RATE_MIN.key,
        KEEP_ALIVE_TIMEOUT.key,
        TUNNEL_TIMEOUT.key,
    ],
);

/// Reads the section `proxy`. The caller adds the forward auth listeners.
pub(crate) fn read(root: &mut Section<'_>, surroundings: &HostInfo) -> (ProxyConfig, DownstreamConfig) {
    let mut section = root.section("proxy");
    let processors = surroundings.processors.unwrap_or(1).clamp(1, 256);
    let trusted_proxies = section.read_list(&TRUSTED_PROXIES);
    let header = section.read(&CLIENT_IP_HEADER);
    let list = ClientIpHeader::ALL.into_iter().find(|list| header == list.name());
    let proxy = ProxyConfig {
        trusted_proxies,
        workers: section.read_optional(&WORKERS).unwrap_or(processors),
        request_line_bytes_max: section.read(&REQUEST_LINE_BYTES_MAX),
        header_bytes_max: section.read(&HEADER_BYTES_MAX),
        headers_max: section.read(&HEADERS_MAX),
        body_bytes_max: section.read(&BODY_BYTES_MAX),
        header_read_timeout: section.read(&HEADER_READ_TIMEOUT),
        body_timeout: section.read(&BODY_TIMEOUT),
        body_rate_min: section.read(&BODY_RATE_MIN),
        discard_timeout: section.read(&BODY_DISCARD_TIMEOUT),
        send_timeout: section.read(&SEND_TIMEOUT),
        send_rate_min: section.read(&SEND_RATE_MIN),
        keep_alive_timeout: section.read(&KEEP_ALIVE_TIMEOUT),
        tunnel_timeout: section.read(&TUNNEL_TIMEOUT),
        connections_max: section.read(&CONNECTIONS_MAX),
        connections_per_client_max: section.read(&CONNECTIONS_PER_CLIENT_MAX),
        memory_bytes_max: section.read_optional(&MEMORY_BYTES_MAX),
        client_ip_header: list.unwrap_or_default(),
        drain_delay: section.read(&DRAIN_DELAY),
        drain_timeout: section.read(&DRAIN_TIMEOUT),
        header_case: section.read(&HEADER_CASE),
        request_via: section.read(&ADD_VIA_HEADER),
        debug_headers: section.read(&DEBUG_HEADERS),
    };
    let downstream = DownstreamConfig {
        client_ip_header: list.is_none().then_some(header),
        forward_auth_listeners: Vec::new(),
        forward_auth_timeout: section.read_optional(&FORWARD_AUTH_TIMEOUT),
    };
    section.finish();
    (proxy, downstream)
}
