//! The options of a rule beyond its key and limits: algorithm, shadow mode, denial response and failure policy.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};

use super::{HeaderStyle, Hits, RequestCostSources, Rule, RuleError};
use crate::cluster::{NoSharePolicy, OverflowPolicy, SyncMode};

/// The window algorithm, which determines whether the previous window still counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Algorithm {
    /// Each window starts at zero, as in Kong's `rate-limiting` plugin.
    #[default]
    Fixed,
    /// The hits of the previous window still count, weighted by the fraction of that window that overlaps the period ending
    /// now.
    Sliding,
}

/// The optional settings of a rule. The defaults match Kong's `rate-limiting` plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleOptions {
    /// Whether the rule's windows are fixed or sliding.
    pub algorithm: Algorithm,
    /// The sources of a request's cost, if it varies between requests.
    pub hits: RequestCostSources,
    /// Whether the rule is in shadow mode: it counts and reports, but never denies.
    pub shadow: bool,
    /// The response to denied requests.
    pub denied: Arc<DenialResponse>,
    /// The style of the rate limit headers, if it overrides the node's setting.
    pub headers: Option<HeaderStyle>,
    /// The policy for requests that the rule's sync mode cannot decide.
    pub fails: SyncFailurePolicy,
}

/// A rule's overrides of the cluster's settings for requests that its sync mode cannot decide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncFailurePolicy {
    /// The policy for requests when the counter table is full.
    pub overflow: Option<OverflowPolicy>,
    /// The policy for requests while this replica has no share of the window's tokens.
    pub without_share: Option<NoSharePolicy>,
}

/// The response to a denied request. The default matches Kong's `rate-limiting` plugin.
#[derive(Clone, PartialEq, Eq)]
pub struct DenialResponse {
    /// The status code: 400 to 599.
    pub status: StatusCode,
    /// The error message for the client.
    pub message: String,
    /// If set, the message is sent verbatim as the body, with this content type. Otherwise the body has the format that the
    /// client accepts.
    pub content_type: Option<HeaderValue>,
    /// Additional response headers.
    pub headers: Vec<(HeaderName, HeaderValue)>,
}

/// Omits the message and the headers, which may be confidential.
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
    /// Returns the name of an option that `mode` cannot support, and the reason.
    #[must_use]
    pub fn objection_to(&self, mode: SyncMode) -> Option<(&'static str, &'static str)> {
        if mode != SyncMode::Bounded {
            None
        } else if self.algorithm == Algorithm::Sliding {
            let reason = "bounded mode divides an allowance per fixed window and cannot account for usage in the \
                 previous window";
            Some(("algorithm", reason))
        } else if self.hits.is_known_later() {
            let reason = "bounded mode spends allowance before it admits a request, but this cost is known only after \
                 the response";
            Some(("hits", reason))
        } else {
            None
        }
    }

    /// Returns the effective sync mode if `mode` is requested. Options that bounded mode cannot support cause a fallback to
    /// gossip mode.
    #[must_use]
    pub fn mode(&self, mode: SyncMode) -> SyncMode {
        self.objection_to(mode).map_or(mode, |_| SyncMode::Gossip)
    }

    /// Returns whether every request costs the rule's fixed number of hits, and the rule is not in shadow mode.
    #[must_use]
    pub fn decides_plainly(&self) -> bool {
        !self.shadow && self.hits == RequestCostSources::default()
    }
}

impl Rule {
    /// Returns the cost of a request on arrival, capped at the rule's smallest limit.
    #[must_use]
    pub fn hits_of(&self, method: &Method, headers: &HeaderMap) -> Hits {
        self.hits_with_route_cost(None, method, headers)
    }

    /// Like [`Rule::hits_of`], but `route` is the cost that the request's route sets, if any. If both the route and the method
    /// set a cost, the higher cost applies.
    #[doc(hidden)]
    #[must_use]
    pub fn hits_with_route_cost(&self, route: Option<Hits>, method: &Method, headers: &HeaderMap) -> Hits {
        let smallest = self.windows.iter().filter_map(|window| window.cost_max()).min();
        self.hits_capped_at_limit(smallest, route, method, headers)
    }

    /// Like [`Rule::hits_with_route_cost`], but caps the cost at `smallest`, the client's smallest limit.
    #[doc(hidden)]
    #[must_use]
    pub fn hits_capped_at_limit(
        &self,
        smallest: Option<u64>,
        route: Option<Hits>,
        method: &Method,
        headers: &HeaderMap,
    ) -> Hits {
        let max = smallest.and_then(|hits| Hits::try_new(u32::try_from(hits).ok()?));
        let max = max.or_else(|| Hits::try_new(Hits::MAX)).unwrap_or(Hits::ONE);
        let base_hits = route.unwrap_or(self.hits);
        let hits = self.options.hits.by_request(base_hits, max, method, headers);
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
