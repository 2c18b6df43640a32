//! A route: the requests that it matches, and its action.

use std::fmt;
use std::time::Duration;

use http::{HeaderName, HeaderValue, Method, StatusCode};
use weir_auth::AuthConfig;

use super::changes::{HeaderChanges, QueryChanges, ResponseChanges};
use super::pattern::{Pattern, Replacement};
use super::policies::RoutePolicies;
use super::template::Template;
use crate::request::path::EscapedSlashes;

/// How requests are compared with routes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoutingConfig {
    /// What becomes of `%2F` and `%5C` in a path.
    pub escaped_slashes: EscapedSlashes,
}

/// Which requests a route takes, and what becomes of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteConfig {
    /// Unique name.
    pub name: String,
    /// Hosts it answers to; empty: any.
    pub hosts: Vec<HostMatch>,
    /// Names of the listeners whose requests it takes; empty: every listener's.
    pub listeners: Vec<String>,
    /// It takes what any of these matches; at least one.
    pub matches: Vec<RouteMatch>,
    /// What becomes of a request that it takes.
    pub action: RouteAction,
    /// How its requests prove whom they are from; `None`: nobody asks.
    pub auth: Option<AuthConfig>,
    /// What it changes of responses.
    pub response_headers: ResponseChanges,
    /// What it demands of requests and says to browsers.
    pub terms: RoutePolicies,
}

impl RouteConfig {
    /// The upstream that its requests go to, if all go to one.
    #[must_use]
    pub fn upstream(&self) -> Option<&str> {
        match &self.action {
            RouteAction::Forward(forward) => Some(&forward.upstream),
            RouteAction::Split(_) | RouteAction::Redirect(_) | RouteAction::Respond(_) => None,
        }
    }

    /// Every upstream that its requests may go to.
    pub fn upstreams(&self) -> impl Iterator<Item = &str> {
        self.action.forwards().map(|forward| forward.upstream.as_str())
    }
}

/// A host that a route answers to, in lower case.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum HostMatch {
    /// This name or address.
    Exact(String),
    /// Every name below this one, by one label or more; as Gateway API has it, not the name itself.
    Below(String),
    /// Every name that begins with these labels and goes on.
    Above(String),
    /// Every name exactly one label below this one, like the wildcard of an Ingress.
    Child(String),
}

impl fmt::Display for HostMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(name) => f.write_str(name),
            Self::Below(name) => write!(f, "*.{name}"),
            Self::Child(name) => write!(f, "?.{name}"),
            Self::Above(name) => write!(f, "{name}.*"),
        }
    }
}

/// Conditions that a request has to meet all of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouteMatch {
    /// Its path.
    pub path: PathMatch,
    /// Its method is one of these; empty: any.
    pub methods: Vec<Method>,
    /// Its header fields, by name.
    pub headers: Vec<HeaderMatch>,
    /// The parameters of its query, by name.
    pub query: Vec<QueryMatch>,
    /// The scheme that the client used, if it matters.
    pub scheme: Option<UrlScheme>,
    /// Goes before whatever has a lower one, however well that matches.
    pub priority: u16,
}

/// A condition on the normalised path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathMatch {
    /// It is this.
    Exact(String),
    /// It begins with these segments; no trailing slash unless it is `/`, which all paths begin with.
    Prefix(String),
    /// It begins with these characters, which may end within a segment.
    Start(String),
    /// The pattern matches it.
    Regex(Pattern),
}

impl Default for PathMatch {
    /// Every path.
    fn default() -> Self {
        Self::Prefix("/".to_owned())
    }
}

/// A condition on one header field. Of several lines any may meet it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderMatch {
    /// The field.
    pub name: HeaderName,
    /// What it has to be.
    pub value: ValueMatch,
}

/// A condition on one parameter of the query. Of several with the same name the first counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryMatch {
    /// Its name, decoded.
    pub name: String,
    /// What its decoded value has to be.
    pub value: ValueMatch,
}

/// A condition on a value.
#[derive(Clone, PartialEq, Eq)]
pub enum ValueMatch {
    /// It is there.
    Present,
    /// It is this.
    Exact(String),
    /// The pattern matches it.
    Regex(Pattern),
}

/// Without what it is compared with: that may be a credential.
impl fmt::Debug for ValueMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Present => "Present",
            Self::Exact(_) => "Exact((redacted))",
            Self::Regex(_) => "Regex((redacted))",
        })
    }
}

impl ValueMatch {
    /// Whether `value` meets the condition.
    #[must_use]
    pub fn accepts(&self, value: &[u8]) -> bool {
        match self {
            Self::Present => true,
            Self::Exact(text) => text.as_bytes() == value,
            Self::Regex(pattern) => pattern.matches(value),
        }
    }
}

/// What becomes of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "nearly every route forwards")]
pub enum RouteAction {
    /// An upstream answers it.
    Forward(Forward),
    /// One of these takes it, by weight. Without any that has one, the answer is 500.
    Split(Vec<WeightedAction>),
    /// The client is sent elsewhere.
    Redirect(Redirect),
    /// It gets this answer.
    Respond(FixedResponse),
}

impl RouteAction {
    /// The ways to upstreams that a request may take.
    #[doc(hidden)]
    pub fn forwards(&self) -> impl Iterator<Item = &Forward> {
        let (only, parts): (_, &[WeightedAction]) = match self {
            Self::Forward(forward) => (Some(forward), &[]),
            Self::Split(parts) => (None, parts),
            Self::Redirect(_) | Self::Respond(_) => (None, &[]),
        };
        only.into_iter()
            .chain(parts.iter().filter_map(WeightedAction::forward))
    }
}

/// One of several that share the requests of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WeightedAction {
    /// Its share beside the weights of the others, at most 1,000,000; 0 gets nothing.
    pub weight: u32,
    /// What becomes of a request that it takes.
    pub action: SplitAction,
}

impl WeightedAction {
    fn forward(&self) -> Option<&Forward> {
        match &self.action {
            SplitAction::Forward(forward) => Some(forward),
            SplitAction::Refuse(_) => None,
        }
    }
}

/// What becomes of a request that one of several takes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "nearly every part forwards")]
pub enum SplitAction {
    /// An upstream answers it.
    Forward(Forward),
    /// There is no upstream: it is refused with this status, 400 to 599.
    Refuse(StatusCode),
}

/// Copies of requests for an upstream whose answers nobody waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    /// Name of the upstream.
    pub upstream: String,
    /// The share of requests that are copied, in thousandths.
    pub share_permille: u32,
}

/// How a request goes upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forward {
    /// Name of the upstream.
    pub upstream: String,
    /// What becomes of its path.
    pub path: Option<PathChange>,
    /// Whether `X-Forwarded-Prefix` carries the prefix that `path` removes.
    pub forwarded_prefix: bool,
    /// The Host that the upstream sees.
    pub host: UpstreamHost,
    /// What becomes of its header fields.
    pub headers: HeaderChanges,
    /// What becomes of them after that, where other upstreams of the route see something else.
    pub own_headers: HeaderChanges,
    /// What becomes of its query.
    pub query: QueryChanges,
    /// Longest wait for the head of the response, for each try. Zero: no bound; `None`: that of the upstream.
    pub response_timeout: Option<Duration>,
    /// Longest time from the request to the end of its response, tries included. Zero: no bound; `None`: that of the
    /// upstream.
    pub total_timeout: Option<Duration>,
    /// Who gets copies of it.
    pub mirrors: Vec<Mirror>,
}

/// The Host that an upstream sees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpstreamHost {
    /// The one that the client asked for.
    Preserved,
    /// The name and port of the target.
    Target,
    /// This.
    Fixed(HeaderValue),
}

/// Another path in the place of a request's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathChange {
    /// The prefix that matched becomes this: empty, or without a trailing slash.
    Prefix(String),
    /// All of it becomes this.
    Full(String),
    /// What the pattern matches becomes the replacement; other paths stay as they are.
    Regex(Pattern, Replacement),
}

impl Forward {
    /// Returns the request headers that are overwritten with a template of JWT claims. Rules see these values, not the client's.
    #[doc(hidden)]
    pub fn claim_headers(&self) -> impl Iterator<Item = &HeaderName> {
        let has_claims = |value: &HeaderValue| {
            let template = value.to_str().ok().and_then(|text| Template::parse(text).ok()?);
            template.is_some_and(|template| template.has_claims)
        };
        [&self.headers, &self.own_headers]
            .into_iter()
            .flat_map(|changes| changes.set.iter().chain(&changes.replace))
            .filter_map(move |(name, value)| has_claims(value).then_some(name))
    }
}

impl PathChange {
    /// The capture group of a regex rewrite that holds the path after the removed prefix.
    pub const REST: &str = "rest";

    pub(crate) fn removes_prefix(&self) -> bool {
        match self {
            Self::Prefix(_) => true,
            Self::Full(_) => false,
            Self::Regex(pattern, _) => pattern.group_index(Self::REST).is_some(),
        }
    }
}

/// Another place for the client to go to. What is not given stays as the client asked for; so does the query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// 301, 302, 303, 307 or 308.
    pub status: StatusCode,
    /// Its scheme.
    pub scheme: Option<UrlScheme>,
    /// Its host, an IPv6 address in brackets.
    pub host: Option<String>,
    /// Its port. Where there is a scheme and no port, it is that of the scheme.
    pub port: Option<u16>,
    /// Its path.
    pub path: Option<PathChange>,
}

/// The scheme of a URL that a client can be sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UrlScheme {
    /// `http`.
    Http,
    /// `https`.
    Https,
}

impl UrlScheme {
    /// As a URL has it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }

    /// The port that a URL leaves out.
    #[must_use]
    pub const fn port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Https => 443,
        }
    }
}

/// An answer that needs no upstream.
#[derive(Clone, PartialEq, Eq)]
pub struct FixedResponse {
    /// 200 to 599.
    pub status: StatusCode,
    /// May be empty.
    pub body: String,
    /// What the body is.
    pub content_type: HeaderValue,
}

/// Without the body: it may be meant for few.
impl fmt::Debug for FixedResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FixedResponse")
            .field("status", &self.status)
            .field("content_type", &self.content_type)
            .finish_non_exhaustive()
    }
}
