//! The options of a rule beyond its key and limits: algorithm, shadow mode, denial response and failure policy.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};

use super::{HeaderStyle, Hits, RequestHits, Rule, RuleError};
use crate::cluster::{OverflowPolicy, SyncMode, NoSharePolicy};

/// How a limit treats the window before the one in progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Algorithm {
    /// Each window starts afresh, as Kong's `rate-limiting` has it.
    #[default]
    Fixed,
    /// The window before still counts, by its part that lies within one period before now.
    Sliding,
}

/// What a rule does in its own way. The default is what Kong's `rate-limiting` does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleOptions {
    /// How its windows follow one another.
    pub algorithm: Algorithm,
    /// What requests cost, where that is not the same for all.
    pub hits: RequestHits,
    /// It counts and reports, and denies nobody.
    pub shadow: bool,
    /// What it answers those whom it denies.
    pub denied: Arc<DenialResponse>,
    /// Which headers tell of it, where it does not leave that to the node's settings.
    pub headers: Option<HeaderStyle>,
    /// What becomes of requests that its mode cannot decide.
    pub fails: FailPolicy,
}

/// A rule's overrides of the cluster's settings for requests that its sync mode cannot decide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailPolicy {
    /// For requests that find no room to count in.
    pub overflow: Option<OverflowPolicy>,
    /// For requests while this replica has taken no share of their window.
    pub without_share: Option<NoSharePolicy>,
}

/// What a denied client is told. The default is what Kong's `rate-limiting` says.
#[derive(Clone, PartialEq, Eq)]
pub struct DenialResponse {
    /// 400 to 599.
    pub status: StatusCode,
    /// What is wrong, in words.
    pub message: String,
    /// The message is the body as it stands, of this type. Otherwise the body has the form that the client accepts.
    pub content_type: Option<HeaderValue>,
    /// More header fields.
    pub headers: Vec<(HeaderName, HeaderValue)>,
}

/// Without what it says, which may be meant for few.
impl fmt::Debug for DenialResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeniedAnswer")
            .field("status", &self.status)
            .field("content_type", &self.content_type)
            .finish_non_exhaustive()
    }
}

impl Default for DenialResponse {
    fn default() -> Self {
        Self {
            status: StatusCode::TOO_MANY_REQUESTS,
            message: "API rate limit exceeded".to_owned(),
            content_type: None,
            headers: Vec::new(),
        }
    }
}

impl RuleOptions {
    /// What `mode` cannot promise of such a rule: the option that stands against it, and why.
    #[must_use]
    pub fn objection_to(&self, mode: SyncMode) -> Option<(&'static str, &'static str)> {
        if mode != SyncMode::Bounded {
            None
        } else if self.algorithm == Algorithm::Sliding {
            let reason = "bounded mode allocates tokens per fixed window and cannot account for usage in the \
                 previous window";
            Some(("algorithm", reason))
        } else if self.hits.is_known_later() {
            let reason = "bounded mode spends tokens before it admits a request, but this cost is known only after \
                 the response";
            Some(("hits", reason))
        } else {
            None
        }
    }

    /// The mode that such a rule is decided in where `mode` is asked for: what bounded mode cannot promise is left to
    /// gossip mode.
    #[must_use]
    pub fn mode(&self, mode: SyncMode) -> SyncMode {
        match self.objection_to(mode) {
            Some(_) => SyncMode::Gossip,
            None => mode,
        }
    }

    /// Whether a request is decided by its rule's number of hits alone, and at once.
    #[must_use]
    pub fn decides_plainly(&self) -> bool {
        !self.shadow && self.hits == RequestHits::default()
    }
}

impl Rule {
    /// The hits of a request as it comes; never more than fit its smallest window.
    #[must_use]
    pub fn hits_of(&self, method: &Method, headers: &HeaderMap) -> Hits {
        self.hits_on_route(None, method, headers)
    }

    /// Like [`Rule::hits_of`], on a route with the cost `route`. If the method has a cost too, the higher one applies.
    #[doc(hidden)]
    #[must_use]
    pub fn hits_on_route(&self, route: Option<Hits>, method: &Method, headers: &HeaderMap) -> Hits {
        let smallest = self.windows.iter().filter_map(|window| window.cost_max()).min();
        self.hits_within(smallest, route, method, headers)
    }

    /// Like [`Rule::hits_on_route`], for a client with this `smallest` limit.
    #[doc(hidden)]
    #[must_use]
    pub fn hits_within(
        &self,
        smallest: Option<u64>,
        route: Option<Hits>,
        method: &Method,
        headers: &HeaderMap,
    ) -> Hits {
        let max = smallest
            .and_then(|hits| u32::try_from(hits).ok())
            .and_then(Hits::try_new);
        let max = max.or_else(|| Hits::try_new(Hits::MAX)).unwrap_or(Hits::ONE);
        let hits = self
            .options
            .hits
            .by_request(route.unwrap_or(self.hits), max, method, headers);
        hits.max(route.unwrap_or(hits))
    }
}

impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Fixed => "fixed",
            Self::Sliding => "sliding",
        })
    }
}

impl FromStr for Algorithm {
    type Err = RuleError;
    fn from_str(text: &str) -> Result<Self, RuleError> {
        match text {
            "fixed" => Ok(Self::Fixed),
            "sliding" => Ok(Self::Sliding),
            other => Err(RuleError(format!(
                "unknown algorithm `{other}`: expected `fixed` or `sliding`"
            ))),
        }
    }
}
