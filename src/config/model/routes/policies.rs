//! The policies that a route can set, or inherit from the section `all_routes`.

use std::net::IpAddr;
use std::time::Duration;

use http::{HeaderName, Method, StatusCode};
use ipnet::IpNet;
use serde_json::{Value, json};

use super::basic_auth::BasicAuth;
use super::external_auth::ExternalAuth;
use super::pattern::Pattern;
use super::user_agents::UserAgents;
use crate::text::format::text;

/// The access controls and other policies of a route, as opposed to its matches and action.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoutePolicies {
    /// The CORS policy for cross-origin requests from browsers.
    pub cors: Option<CorsConfig>,
    /// The client addresses that may call the route.
    pub ip_restriction: Option<IpRestriction>,
    /// The `User-Agent` values that may call the route.
    pub user_agents: Option<UserAgents>,
    /// The maximum size of a request body in bytes, if it is lower than the proxy-wide limit.
    pub body_bytes_max: Option<u64>,
    /// A request ID header that upstreams and clients see.
    pub correlation_id: Option<CorrelationId>,
    /// A service that must approve each request.
    pub external_auth: Option<ExternalAuth>,
    /// The users that may call the route, with their password hashes.
    pub basic_auth: Option<BasicAuth>,
    /// A cookie that keeps each client on one endpoint.
    pub session_cookie: Option<SessionCookie>,
    /// Whether TLS connections for the route's hosts go to the upstream without being decrypted.
    pub tls_passthrough: bool,
}

/// The CORS policy of a route, as defined by the Fetch standard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorsConfig {
    /// The allowed origins.
    pub origins: Origins,
    /// The allowed methods.
    pub methods: Vec<Method>,
    /// The allowed request headers. `None` allows those that the preflight asks for.
    pub headers: Option<Vec<HeaderName>>,
    /// The response headers that scripts may read, in addition to the safelisted ones.
    pub exposed_headers: Vec<HeaderName>,
    /// Whether requests may carry credentials such as cookies. Never true with [`Origins::Any`].
    pub credentials: bool,
    /// How long a browser may cache a preflight response; `None` leaves it to the browser.
    pub max_age: Option<Duration>,
    /// Whether public sites may call a private network.
    pub private_network: bool,
    /// Whether preflight requests are forwarded to the upstream.
    pub preflight_continue: bool,
}

/// The origins that CORS allows, each of the form `scheme://host[:port]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origins {
    /// All origins.
    Any,
    /// The origins that meet any of these conditions.
    These(Vec<OriginMatch>),
}

/// A condition on an origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OriginMatch {
    /// The origin equals this string, which is in lower case and omits the default port, as browsers send it.
    Exact(String),
    /// The origin matches this pattern.
    Regex(Pattern),
}

/// The client addresses that may call a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IpRestriction {
    /// The allowed networks; empty allows all.
    pub allow: Vec<IpNet>,
    /// The denied networks, which take precedence over `allow`.
    pub deny: Vec<IpNet>,
    /// The response status for rejected clients, from 400 to 599.
    pub status: StatusCode,
    /// The one-line message for rejected clients.
    pub message: String,
}

impl IpRestriction {
    /// Returns whether `client` may call the route.
    #[must_use]
    pub fn admits(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        let has = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&client));
        !has(&self.deny) && (self.allow.is_empty() || has(&self.allow))
    }
}

/// A request ID in a header, which the client supplies or Weir generates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorrelationId {
    /// The header that carries the ID.
    pub header: HeaderName,
    /// The generator for requests that have no ID.
    pub generator: IdGenerator,
    /// Whether the response also carries the ID.
    pub echo: bool,
}

/// The format of generated request IDs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IdGenerator {
    /// A random UUID (RFC 9562, version 4).
    #[default]
    Uuid,
    /// An ID of the form `UUID#N`, where `UUID` identifies the worker and `N` is the worker's request counter.
    Counter,
}

impl IdGenerator {
    /// Returns the name that the configuration file uses.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uuid => "uuid",
            Self::Counter => "counter",
        }
    }
}

impl RoutePolicies {
    /// Adds these policies to the `json` of a route, in the structure of the configuration file.
    pub(crate) fn add_to_json(&self, json: &mut Value) {
        json["cors"] = self.cors.as_ref().map(CorsConfig::to_json).into();
        json["ip_restriction"] = self.ip_restriction.as_ref().map(IpRestriction::to_json).into();
        json["user_agents"] = self.user_agents.as_ref().map(UserAgents::to_json).into();
        json["external_auth"] = self.external_auth.as_ref().map(ExternalAuth::to_json).into();
        json["basic_auth"] = self.basic_auth.as_ref().map(BasicAuth::to_json).into();
        json["session_cookie"] = self.session_cookie.as_ref().map(SessionCookie::to_json).into();
        json["tls_passthrough"] = self.tls_passthrough.into();
        json["body_bytes_max"] = self.body_bytes_max.into();
        json["correlation_id"] = self.correlation_id.as_ref().map(CorrelationId::to_json).into();
    }
}

impl CorsConfig {
    fn to_json(&self) -> Value {
        let origin = |origin: &OriginMatch| match origin {
            OriginMatch::Exact(origin) => origin.as_str().into(),
            OriginMatch::Regex(pattern) => json!({ "regex": pattern.as_str() }),
        };
        json!({
            "origins": match &self.origins {
                Origins::Any => "*".into(),
                Origins::These(origins) => origins.iter().map(origin).collect::<Value>(),
            },
            "methods": self.methods.iter().map(Method::as_str).collect::<Value>(),
            "headers": self.headers.as_deref().map(header_names_to_json),
            "exposed_headers": header_names_to_json(&self.exposed_headers),
            "credentials": self.credentials,
            "max_age": self.max_age.map(text),
            "private_network": self.private_network,
            "preflight_continue": self.preflight_continue,
        })
    }
}

impl IpRestriction {
    fn to_json(&self) -> Value {
        json!({
            "allow": self.allow,
            "deny": self.deny,
            "status": self.status.as_u16(),
            "message": self.message,
        })
    }
}

impl CorrelationId {
    fn to_json(&self) -> Value {
        json!({
            "header": self.header.as_str(),
            "generator": self.generator.name(),
            "echo": self.echo,
        })
    }
}

fn header_names_to_json(names: &[HeaderName]) -> Value {
    names.iter().map(HeaderName::as_str).collect()
}

/// The settings of a session affinity cookie, which Weir issues to clients that do not have one yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionCookie {
    /// The cookie's name.
    pub name: String,
    /// The attributes of `Set-Cookie`, separated by semicolons.
    pub attributes: String,
}

impl SessionCookie {
    pub(crate) fn to_json(&self) -> Value {
        json!({"name": self.name, "attributes": self.attributes})
    }
}
