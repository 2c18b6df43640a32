//! Declares the keys of `upstreams`.

use std::time::Duration;

use crate::schema::forms::{
    HASH_BY, HOST_NAME, NAME, PATH_AND_QUERY, PEM, STATUS_RANGE, SUBJECT_ALT_NAME, TARGET_URL,
};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{
    self, AnyOf, Boolean, Bytes, Duration as Between, Enum, Fraction, Integer, List, Object, Text,
};

/// The HTTP statuses that can count as an upstream failure.
const FAILURE_STATUS: ValueType = AnyOf(&[Integer(429, 429), Integer(500, 599)]);

pub(crate) static CONNECT_TIMEOUT: Setting<Duration> = key("connect_timeout", Between("1ms", "5m"))
    .doc("Connect timeout.")
    // Connecting takes milliseconds within a data center. Two seconds allow for one lost SYN, which is resent after one
    // second.
    .default("2s")
    .into_typed_setting();

pub(crate) static RESPONSE_TIMEOUT: Setting<Duration> = key("response_timeout", Between("1ms", "1day"))
    .doc("Timeout for response headers.")
    // The default of nginx and Kong.
    .default("1m")
    .into_typed_setting();

pub(crate) static IDLE_TIMEOUT: Setting<Duration> = key("idle_timeout", Between("1ms", "1day"))
    .doc("Timeout for stalled bodies during a response.")
    // A body that stalls this long is unlikely to resume. nginx and HAProxy's guides use the same value.
    .default("1m")
    .into_typed_setting();

pub(crate) static TOTAL_TIMEOUT: Setting<Duration> = key("total_timeout", Between("1ms", "1day"))
    .doc("Overall request timeout, including retries. Overrides shorter [default timeouts](upstreams.md#timeouts).")
    .into_typed_setting();

pub(crate) static IDLE_CONNECTIONS_MAX: Setting<usize> = key("idle_connections", Integer(0, 65_536))
    .doc("Idle connection pool size per endpoint and worker.")
    // Equal to the default `connections_max`. A smaller pool would close connections that the next burst must reopen. Unused
    // connections time out anyway.
    .default("1024")
    .into_typed_setting();

/// The idle timeout of pooled connections. It is meant to expire before the idle timeout of most servers: 75 s in nginx, 60 s
/// in load balancers.
pub(crate) static IDLE_CONNECTION_TIMEOUT: Setting<Duration> =
    key("idle_connection_timeout", Between("1ms", "50s"))
        .doc(
            "Pooled connection idle timeout; a lower `Keep-Alive` timeout overrides it. Set it below the \
             server's.",
        )
        .default_doc("50s")
        .into_typed_setting();

pub(crate) static CONNECTIONS_MAX: Setting<u32> = key("connections_max", Integer(1, 1_000_000))
    .doc("Circuit breaker: maximum connections of this node per endpoint. With HTTP/2, each worker can always open one.")
    // Envoy's default. It bounds the number of sockets, and is more than one server handles concurrently.
    .default("1024")
    .into_typed_setting();

pub(crate) static PENDING_REQUESTS_MAX: Setting<u32> = key("pending_max", Integer(0, 1_000_000))
    .doc("Maximum requests queued for a connection, per worker.")
    // Equal to the default `connections_max`. Requests in a longer queue would only time out.
    .default("1024")
    .into_typed_setting();

pub(crate) static PENDING_REQUEST_TIMEOUT: Setting<Duration> = key("pending_timeout", Between("1ms", "5m"))
    .doc("Queue timeout.")
    // After a second without a connection, failing the request is better than waiting.
    .default("1s")
    .into_typed_setting();

pub(crate) static SLOW_START: Setting<Duration> = key("slow_start", Between("0s", "1h"))
    .doc("Traffic ramp-up time for new or recovered endpoints. Incompatible with `hash`.")
    .default("0s")
    .into_typed_setting();

pub(crate) static UPSTREAM: Settings = section(
    "upstream",
    &[
        key("name", Text(&NAME)).doc("Unique name.").required(),
        key("targets", List(&AnyOf(&[Text(&TARGET_URL), Object(&TARGET)])))
            .doc("Backend servers. The default port is 80 or 443.")
            .required(),
        key("protocol", Enum(&["http1", "h2", "auto"]))
            .doc("`h2` (HTTP/2, gRPC) uses prior knowledge or ALPN; `auto` requires `https`.")
            .default("http1"),
        key(
            "balance",
            AnyOf(&[Enum(&["round_robin", "least_request", "hash:ip"]), Text(&HASH_BY)]),
        )
        .doc(
            "[Load balancing](upstreams.md#load-balancing) algorithm. `hash` is consistent hashing \
             (sticky sessions).",
        )
        .default("round_robin"),
        CONNECT_TIMEOUT.key,
        RESPONSE_TIMEOUT.key,
        IDLE_TIMEOUT.key,
        TOTAL_TIMEOUT.key,
        IDLE_CONNECTIONS_MAX.key,
        IDLE_CONNECTION_TIMEOUT.key,
        CONNECTIONS_MAX.key,
        PENDING_REQUESTS_MAX.key,
        PENDING_REQUEST_TIMEOUT.key,
        SLOW_START.key,
        key("retries", Object(&RETRIES)).doc("Retry policy."),
        key("ejection", Object(&EJECTION)).doc("Outlier detection (passive health checks)."),
        key("health", Object(&HEALTH_CHECK_SECTION))
            .doc("Active health checks.")
            .default_doc("disabled"),
        key("tls", Object(&TLS)).doc("TLS and mTLS for `https` targets."),
    ],
);

/// The relative weight of a target. A resolution of one percent is enough.
pub(crate) static WEIGHT: Setting<u32> = key("weight", Integer(1, 100))
    .doc("Relative weight.")
    .default("1")
    .into_typed_setting();

static TARGET: Settings = section(
    "target",
    &[
        key("url", Text(&TARGET_URL)).doc("Server URL.").required(),
        WEIGHT.key,
    ],
);

pub(crate) static ATTEMPTS_MAX: Setting<u32> = key("tries", Integer(1, 10))
    .doc("Maximum attempts, including the first.")
    // Two retries can skip two failed servers. Further ones mostly add load.
    .default("3")
    .into_typed_setting();

pub(crate) static RETRY_BACKOFF: Setting<Duration> = key("backoff", Between("0s", "1day"))
    .doc("Minimum delay before a retry. Jitter is added.")
    // A retry usually goes to another server, which needs no time to recover.
    .default("0s")
    .into_typed_setting();

pub(crate) static RETRY_BODY_BYTES_MAX: Setting<usize> = key("body_bytes_max", Bytes(0, 16_777_216))
    .doc("Maximum body buffered for retries.")
    // Fits most API request bodies, and is small compared with the buffers of a connection.
    .default("65536")
    .into_typed_setting();

pub(crate) static RETRY_BUDGET_PERMILLE: Setting<u32> = key("budget", Fraction(0, 1000))
    .doc("Retry budget, as a fraction of in-flight requests.")
    // The default of Envoy and Linkerd: if every request fails, retries add at most 20% load.
    .default("0.2")
    .into_typed_setting();

pub(crate) static RETRY_BUDGET_MIN: Setting<u32> = key("budget_min", Integer(0, 10_000))
    .doc("Concurrent retries always allowed.")
    // Envoy's default. It allows retries at low concurrency.
    .default("3")
    .into_typed_setting();

static RETRIES: Settings = section(
    "retries",
    &[
        ATTEMPTS_MAX.key,
        key(
            "on",
            List(&AnyOf(&[Enum(&["reset", "timeout"]), Integer(400, 599)])),
        )
        .doc("Retry conditions for idempotent requests. `[]` retries only connect failures.")
        .default("[reset]"),
        RETRY_BACKOFF.key,
        RETRY_BODY_BYTES_MAX.key,
        RETRY_BUDGET_PERMILLE.key,
        RETRY_BUDGET_MIN.key,
    ],
);

pub(crate) static EJECTION_FAILURE_THRESHOLD: Setting<u32> = key("failures", Integer(0, 10_000))
    .doc("Consecutive failures before ejection; 0 disables.")
    // Envoy's default. A server with a 20% error rate fails five times in a row by chance once in 3,000.
    .default("5")
    .into_typed_setting();

pub(crate) static EJECTION_TIME: Setting<Duration> = key("base_time", Between("1ms", "1day"))
    .doc("Ejection time, multiplied by consecutive ejections.")
    // About the time that a process takes to restart.
    .default("10s")
    .into_typed_setting();

pub(crate) static EJECTION_TIME_MAX: Setting<Duration> = key("max_time", Between("1ms", "1day"))
    .doc("Maximum ejection time.")
    // Envoy's default. A server that keeps failing is retried every five minutes.
    .default("5m")
    .into_typed_setting();

pub(crate) static EJECTED_FRACTION_MAX: Setting<u32> = key("share_max", Fraction(0, 1000))
    .doc("Maximum fraction of endpoints ejected, rounded down.")
    // The remaining endpoints carry the whole load, so ejecting more than half would overload them.
    .default("0.5")
    .into_typed_setting();

static EJECTION: Settings = section(
    "ejection",
    &[
        EJECTION_FAILURE_THRESHOLD.key,
        key("statuses", List(&FAILURE_STATUS))
            .doc("Statuses counted as failures.")
            .default("[502, 503, 504]"),
        EJECTION_TIME.key,
        EJECTION_TIME_MAX.key,
        EJECTED_FRACTION_MAX.key,
    ],
);

pub(crate) static HEALTH_INTERVAL: Setting<Duration> = key("interval", Between("10ms", "1h"))
    .doc("Check interval, with ±10% jitter.")
    // Detects a dead server within three intervals, at negligible load.
    .default("5s")
    .into_typed_setting();

pub(crate) static HEALTH_TIMEOUT: Setting<Duration> = key("timeout", Between("1ms", "5m"))
    .doc("Check timeout.")
    // A server that takes longer to answer a health check is not healthy.
    .default("2s")
    .into_typed_setting();

pub(crate) static HEALTHY_THRESHOLD: Setting<u32> = key("healthy_after", Integer(1, 100))
    .doc("Consecutive successes to become healthy.")
    // A single successful check does not show that the server has recovered.
    .default("2")
    .into_typed_setting();

pub(crate) static UNHEALTHY_THRESHOLD: Setting<u32> = key("unhealthy_after", Integer(1, 100))
    .doc("Consecutive failures to become unhealthy.")
    // One lost packet or garbage collection pause must not mark a server unhealthy.
    .default("3")
    .into_typed_setting();

static HEALTH_CHECK_SECTION: Settings = section(
    "health",
    &[
        key("path", Text(&PATH_AND_QUERY)).doc("Request path.").required(),
        key("host", Text(&HOST_NAME))
            .doc("`Host` header.")
            .default_doc("target's host"),
        key(
            "statuses",
            List(&AnyOf(&[Integer(200, 599), Text(&STATUS_RANGE)])),
        )
        .doc("Healthy statuses.")
        .default("[200-299]"),
        HEALTH_INTERVAL.key,
        HEALTH_TIMEOUT.key,
        HEALTHY_THRESHOLD.key,
        UNHEALTHY_THRESHOLD.key,
    ],
);

pub(crate) static ACCEPT_ANY_CERTIFICATE: Setting<bool> = key("insecure_accept_any_certificate", Boolean)
    .doc("Disable certificate verification. For testing only.")
    .default("false")
    .into_typed_setting();

static TLS: Settings = section(
    "upstream_tls",
    &[
        key("ca_file", Text(&PEM))
            .doc("CA bundle for verifying targets.")
            .default_doc("system CAs"),
        key("server_name", Text(&HOST_NAME))
            .doc("Name for SNI and certificate verification.")
            .default_doc("target's host"),
        key("subject_alt_names", List(&Text(&SUBJECT_ALT_NAME)))
            .doc("The certificate must have one of these names, instead of `server_name`."),
        key("certificate", Text(&PEM)).doc("Client certificate chain for mTLS."),
        key("key", Text(&PEM)).doc("Client private key."),
        ACCEPT_ANY_CERTIFICATE.key,
    ],
);
