//! Classifies plugins by whether Weir converts them, and by the effect of omitting them. An unknown plugin counts as access
//! control.

use super::lua;
use super::plugin::Plugin;

/// Plugins that ask who calls, in the order in which Kong runs them.
pub(crate) const AUTH_PLUGINS: [&str; 3] = ["jwt", "key-auth", "basic-auth"];

/// The plugins that limit. Kong runs both where a request has both.
pub const LIMIT_PLUGINS: [&str; 2] = ["rate-limiting", "rate-limiting-advanced"];

/// Plugins that Weir has, and that keep nobody out.
const CONVERTED: [&str; 7] = [
    "correlation-id",
    "cors",
    "file-log",
    "redirect",
    "request-size-limiting",
    "request-transformer",
    "response-transformer",
];

/// Plugins that only watch what passes.
pub const OBSERVABILITY: [&str; 14] = [
    "acme",
    "datadog",
    "http-log",
    "kafka-log",
    "loggly",
    "opentelemetry",
    "prometheus",
    "statsd",
    "statsd-advanced",
    "syslog",
    "tcp-log",
    "tls-metadata-headers",
    "udp-log",
    "zipkin",
];

/// Plugins that change what passes, and keep nobody out: without them a service is as safe as before.
const HARMLESS: [&str; 10] = [
    "canary",
    "exit-transformer",
    "graphql-proxy-cache-advanced",
    "grpc-web",
    "jq",
    "proxy-cache",
    "proxy-cache-advanced",
    "request-transformer-advanced",
    "response-ratelimiting",
    "response-transformer-advanced",
];

/// Plugins that answer requests themselves, or send them elsewhere: the service that they are for may be a stand-in, which
/// Kong never calls.
const RESPONDING: [&str; 14] = [
    "ai-proxy",
    "ai-proxy-advanced",
    "aws-lambda",
    "azure-functions",
    "confluent",
    "degraphql",
    "forward-proxy",
    "grpc-gateway",
    "http-callout",
    "kafka-upstream",
    "mocking",
    "route-by-header",
    "route-transformer-advanced",
    "solace-upstream",
];

/// The plugins other than [`AUTH_PLUGINS`] that Weir converts and that can deny access.
const ACCESS_PLUGINS: [&str; 4] = ["acl", "bot-detection", "ip-restriction", "request-termination"];

/// What Weir does of a plugin.
#[derive(Clone, Copy)]
pub(crate) enum Support {
    /// It is converted, and denies no client access.
    Converted,
    /// It is converted, and can deny access.
    ConvertedAccess,
    /// Nothing, which changes nothing about who may call.
    Harmless,
    /// Nothing, which changes nothing at all for clients and servers.
    Observer,
    /// Nothing, and Kong has it answer, or send requests to where only it knows.
    Responder,
    /// Nothing, and it may keep somebody out.
    AccessControl,
}

/// What Weir does of `plugin`.
pub(crate) fn support(plugin: &Plugin<'_>) -> Support {
    let kind = plugin.kind;
    match kind {
        _ if CONVERTED.contains(&kind) || LIMIT_PLUGINS.contains(&kind) => Support::Converted,
        _ if ACCESS_PLUGINS.contains(&kind) || AUTH_PLUGINS.contains(&kind) => Support::ConvertedAccess,
        _ if OBSERVABILITY.contains(&kind) => Support::Observer,
        _ if HARMLESS.contains(&kind) => Support::Harmless,
        _ if RESPONDING.contains(&kind) => Support::Responder,
        _ if lua::KINDS.contains(&kind) && !lua::may_respond(plugin) => Support::Harmless,
        _ => Support::AccessControl,
    }
}

/// Whether `plugin` may keep callers out. Limits let everybody in, if not at any time.
pub(crate) fn may_deny(plugin: &Plugin<'_>) -> bool {
    matches!(support(plugin), Support::ConvertedAccess | Support::AccessControl | Support::Responder)
}
