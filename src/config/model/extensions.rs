//! Newer settings of routes and consumers. Adding them to the public `RouteConfig` and `Consumer` structs would break the API.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weir_auth::KeyExpiries;

use super::routes::llm::LlmConfig;
use super::routes::route::RouteConfig;
use super::upstreams::upstream::{ExtraUpstreamSettings, UpstreamConfig};

/// Newer settings of routes and consumers. Adding them to the public `RouteConfig` and `Consumer` structs would break the API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtraRouteAndConsumerSettings {
    /// The expiry times of API keys, from `consumers[].keys[].expires`.
    pub key_expiries: KeyExpiries,
    /// `routing.tolerant_upstreams`: whether upstreams may ignore letter case and a trailing slash, and treat HEAD as GET.
    pub has_tolerant_upstreams: bool,
    /// The hostnames of the Gateway listeners that share an HTTPS port, by the name of that port's listener. `*` matches any
    /// host. A configuration file has none.
    pub listener_hostnames: BTreeMap<String, BTreeSet<String>>,
    /// The newer settings of upstreams, by name, unless they are the defaults.
    pub(crate) upstreams: BTreeMap<String, ExtraUpstreamSettings>,
    /// The access controls in `all_routes`, if the node also has routes from Kubernetes, to which they do not apply.
    pub default_access_keys: Vec<&'static str>,
    /// The routes that have any such setting, by name.
    pub(crate) routes: BTreeMap<String, ExtraRouteSettings>,
}

/// The newer settings of one route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExtraRouteSettings {
    /// `respond.quota`.
    pub(crate) responds_with_quota: bool,
    pub(crate) idle_timeout: Option<Duration>,
    pub(crate) llm: Option<LlmConfig>,
    pub(crate) read_body: Option<u64>,
}

impl ExtraRouteAndConsumerSettings {
    /// Returns the newer settings of `upstream`.
    #[must_use]
    pub fn upstream(&self, upstream: &UpstreamConfig) -> ExtraUpstreamSettings {
        self.upstreams.get(&upstream.name).cloned().unwrap_or_default()
    }

    /// Returns whether `route` responds with the caller's quota.
    #[must_use]
    pub fn is_quota_route(&self, route: &RouteConfig) -> bool {
        self.routes
            .get(&route.name)
            .is_some_and(|it| it.responds_with_quota)
    }

    /// Returns the `idle_timeout` of `route`, if it overrides that of its upstreams. Zero disables it.
    #[must_use]
    pub fn idle_timeout(&self, route: &RouteConfig) -> Option<Duration> {
        self.routes.get(&route.name)?.idle_timeout
    }

    /// Returns the `llm` settings of `route`, if it parses its requests as LLM calls.
    #[must_use]
    pub fn llm(&self, route: &RouteConfig) -> Option<&LlmConfig> {
        self.routes.get(&route.name)?.llm.as_ref()
    }

    /// Returns the maximum size of the bodies that `route` reads for its rules, if it has `read_body`.
    #[must_use]
    pub fn read_body(&self, route: &RouteConfig) -> Option<u64> {
        self.routes.get(&route.name)?.read_body
    }

    pub(crate) fn extend(&mut self, others: Self) {
        self.listener_hostnames.extend(others.listener_hostnames);
        self.upstreams.extend(others.upstreams);
        self.routes.extend(others.routes);
    }
}
