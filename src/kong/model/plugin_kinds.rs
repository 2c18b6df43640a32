//! Classifies plugins by whether Weir converts them, and by the effect of omitting them. An unknown plugin counts as access
//! control.

use super::lua;
use super::plugin::Plugin;

/// The authentication plugins, in the order in which Kong runs them.
pub(crate) const AUTH_PLUGINS: [&str; 3] = ["jwt", "key-auth", "basic-auth"];

/// The rate limiting plugins. If both apply to a request, Kong runs both.
pub const LIMIT_PLUGINS: [&str; 2] = ["rate-limiting", "rate-limiting-advanced"];

/// The plugins that Weir converts and that never deny access.
const CONVERTED_PLUGINS: [&str; 7] = [
    "correlation-id",
    "cors",
    "file-log",
    "redirect",
    "request-size-limiting",
    "request-transformer",
    "response-transformer",
];

/// The plugins that only observe traffic.
pub const OBSERVABILITY_PLUGINS: [&str; 14] = [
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

/// The plugins that modify traffic but never deny access, so omitting them does not expose a service.
const SAFE_TO_OMIT_PLUGINS: [&str; 10] = [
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

/// The plugins that respond to requests themselves or send them elsewhere. Their service may be a placeholder that Kong never
/// calls.
const RESPONDER_PLUGINS: [&str; 14] = [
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
const CONVERTED_ACCESS_CONTROL_PLUGINS: [&str; 4] =
    ["acl", "bot-detection", "ip-restriction", "request-termination"];

/// Whether Weir converts a plugin and, if not, the effect of omitting it.
#[derive(Clone, Copy)]
pub(crate) enum PluginSupport {
    /// Converted; never denies access.
    Converted,
    /// Converted; can deny access.
    ConvertedAccessControl,
    /// Not converted; omitting it does not affect access control.
    SafeToOmit,
    /// Not converted; omitting it affects neither clients nor upstreams.
    UnconvertedObservability,
    /// Not converted; in Kong it responds to requests or sends them elsewhere.
    UnconvertedResponder,
    /// Not converted; it may deny access.
    UnconvertedAccessControl,
}

/// Classifies `plugin` by Weir's support for it.
pub(crate) fn classify_support(plugin: &Plugin<'_>) -> PluginSupport {
    let kind = plugin.kind;
    match kind {
        _ if CONVERTED_PLUGINS.contains(&kind) || LIMIT_PLUGINS.contains(&kind) => PluginSupport::Converted,
        _ if CONVERTED_ACCESS_CONTROL_PLUGINS.contains(&kind) || AUTH_PLUGINS.contains(&kind) => {
            PluginSupport::ConvertedAccessControl
        }
        _ if OBSERVABILITY_PLUGINS.contains(&kind) => PluginSupport::UnconvertedObservability,
        _ if SAFE_TO_OMIT_PLUGINS.contains(&kind) => PluginSupport::SafeToOmit,
        _ if RESPONDER_PLUGINS.contains(&kind) => PluginSupport::UnconvertedResponder,
        _ if lua::LUA_PLUGINS.contains(&kind) && !lua::may_answer_requests(plugin) => {
            PluginSupport::SafeToOmit
        }
        _ => PluginSupport::UnconvertedAccessControl,
    }
}

/// Whether `plugin` may deny access. Rate limits do not count, because they only deny temporarily.
pub(crate) fn may_deny(plugin: &Plugin<'_>) -> bool {
    matches!(
        classify_support(plugin),
        PluginSupport::ConvertedAccessControl
            | PluginSupport::UnconvertedAccessControl
            | PluginSupport::UnconvertedResponder
    )
}
