//! The policies that a route can set, or inherit from `all_routes`.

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

/// What a route demands of requests and says of itself beside where they go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoutePolicies {
    /// Which pages of other sites may call it from a browser.
    pub cors: Option<CorsConfig>,
    /// Which addresses may call it.
    pub ip_restriction: Option<IpRestriction>,
    /// Which clients may, by what they call themselves.
    pub user_agents: Option<UserAgents>,
    /// The largest request body, in bytes, where it is less than that of the proxy.
    pub body_bytes_max: Option<u64>,
    /// A name of each request that upstreams and clients see.
    pub correlation_id: Option<CorrelationId>,
    /// A service that must approve each request.
    pub external_auth: Option<ExternalAuth>,
    /// The users that may call it, with their password hashes.
    pub basic_auth: Option<BasicAuth>,
    /// A cookie that keeps each client on one endpoint.
    pub session_cookie: Option<SessionCookie>,
    /// Whether TLS connections for its hosts go to the upstream without being decrypted.
    pub tls_passthrough: bool,
}

/// How browsers are told which pages may call a route (the CORS protocol of the Fetch standard).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorsConfig {
    /// The sites whose pages may.
    pub origins: Origins,
    /// The methods that they may use.
    pub methods: Vec<Method>,
    /// The header fields that they may send; `None`: those that they ask for.
    pub headers: Option<Vec<HeaderName>>,
    /// The header fields of responses that they may read beside the usual ones.
    pub exposed_headers: Vec<HeaderName>,
    /// Whether they may call as the browser's user: with cookies and the like. Never with [`Origins::Any`].
    pub credentials: bool,
    /// How long a browser may remember the answer to a preflight; `None` leaves it to the browser.
    pub max_age: Option<Duration>,
    /// Whether public sites may call a private network.
    pub private_network: bool,
    /// Whether the upstream answers preflights.
    pub preflight_continue: bool,
}

/// Sites, by their origin: `scheme://host[:port]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origins {
    /// Every site.
    Any,
    /// Those that one of these matches.
    These(Vec<OriginMatch>),
}

/// A condition on an origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OriginMatch {
    /// It is this, in lower case and without the port that belongs to the scheme, as browsers write it.
    Exact(String),
    /// The pattern matches it.
    Regex(Pattern),
}

/// Which addresses may call a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IpRestriction {
    /// Who may; empty: everybody.
    pub allow: Vec<IpNet>,
    /// Who may not, even if `allow` has them.
    pub deny: Vec<IpNet>,
    /// What others are told: 400 to 599.
    pub status: StatusCode,
    /// In these words; one line.
    pub message: String,
}

impl IpRestriction {
    /// Whether `client` may call.
    #[must_use]
    pub fn admits(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        let has = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&client));
        !has(&self.deny) && (self.allow.is_empty() || has(&self.allow))
    }
}

/// A name that each request has in a header field: its client's, or one of Weir's making.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorrelationId {
    /// The field.
    pub header: HeaderName,
    /// What Weir makes where the client gives none.
    pub generator: IdGenerator,
    /// Whether the response has it, too.
    pub echo: bool,
}

/// How names of requests are made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IdGenerator {
    /// A random UUID (RFC 9562, version 4).
    #[default]
    Uuid,
    /// `UUID#N`: the UUID of a worker, and the number of the request there.
    Counter,
}

impl IdGenerator {
    /// As the file has it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uuid => "uuid",
            Self::Counter => "counter",
        }
    }
}

impl RoutePolicies {
    /// Adds what is said to the route `json`, in the shape of the file.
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
            "headers": self.headers.as_deref().map(names),
            "exposed_headers": names(&self.exposed_headers),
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

fn names(names: &[HeaderName]) -> Value {
    names.iter().map(HeaderName::as_str).collect()
}

/// A cookie that is issued to clients that lack it.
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
