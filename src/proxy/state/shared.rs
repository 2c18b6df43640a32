//! The routes, rules and upstreams of one configuration, compiled for requests and shared by all workers.

use std::collections::HashSet;
use std::sync::Arc;

use http::HeaderValue;
use tokio::sync::watch;
use weir_auth::{ConsumerIndex, CredentialSource, JwksCache};
use weir_config::{Config, RouteConfig, RuleDefinition};
use weir_core::IdentityHasher;
use weir_core::decide::{HeaderNames, Limiter, Rules};
use weir_node::admission::GossipWaker;
use weir_node::{Decider, RuleCounters};

use super::auth_cache::AuthCache;
use super::connection_limit::ClientConnectionLimit;
use super::connection_slots::ConnectionSlots;
use super::jwks::JwksSignals;
use crate::rate_limit::body::BodySettings;
use crate::rate_limit::charge::{ChargePlan, RouteCaptures, RuleIndex};
use crate::rate_limit::metering::MeteredRules;
use crate::rate_limit::templates::TemplatedRules;
use crate::route::policy::authentication::RouteAuth;
use crate::route::{
    Destination, LlmRoute, MatchInput, MatchedRoute, PathIndex, RouteState, RouteTable, Router,
    index_upstreams,
};
use crate::telemetry::access_log::AccessLog;
use crate::telemetry::metrics::ProxyMetrics;
use crate::telemetry::trace::RequestTracer;
use crate::upstream::{ServiceAddresses, Upstreams};

/// The state of one configuration that all workers of a proxy share.
pub struct ProxyShared {
    pub(crate) config: Arc<Config>,
    pub(crate) process: ProcessState,
    pub(crate) rules: Rules,
    /// The indices of the rules with `hits.hold: false`.
    pub(crate) deferred_cost_rules: Vec<usize>,
    /// The indices of the rules that count failed logins, and no successful response.
    pub(crate) failed_login_rules: Vec<usize>,
    pub(crate) counters: RuleCounters,
    pub(crate) metering: Arc<MeteredRules>,
    pub(crate) router: Router,
    pub(crate) paths: PathIndex,
    pub(crate) routes: Vec<RouteState>,
    pub(crate) consumers: ConsumerIndex,
    /// Whether any route authenticates requests. If so, clients must not supply the identity headers themselves.
    pub(crate) has_auth: bool,
    /// Whether a limit or an access rule depends on the client's address.
    pub(crate) uses_client_address: bool,
    pub(crate) upstreams: Arc<Upstreams>,
    pub(crate) header_names: Arc<HeaderNames>,
    pub(crate) templates: Option<Box<TemplatedRules>>,
    pub(crate) access_log: Option<Arc<AccessLog>>,
    /// The query parameters that carry credentials.
    pub(crate) query_credential_sources: Box<[CredentialSource]>,
}

/// The consumer directory and the router: the slowest parts to build, which depend only on the configuration.
pub(crate) struct LookupTables {
    consumers: ConsumerIndex,
    router: Router,
    paths: PathIndex,
}

impl LookupTables {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            consumers: ConsumerIndex::with_key_expiries(&config.consumers, &config.extensions.key_expiries),
            router: Router::for_listeners(&config.routes, &config.listen).with_confined_routes(config),
            paths: PathIndex::new(config),
        }
    }

    /// Takes over the issuer keys that the previous configuration has fetched, and returns the key sets of all issuers.
    pub(crate) fn inherit_jwks(&mut self, previous: &ProxyShared) -> Vec<Arc<JwksCache>> {
        self.consumers.take_over(&previous.consumers);
        self.consumers.published()
    }
}

/// The proxy state that survives configuration reloads.
#[derive(Clone)]
pub(crate) struct ProcessState {
    decider: Decider,
    hasher: IdentityHasher,
    metrics: Arc<ProxyMetrics>,
    node_id: HeaderValue,
    connection_slots: Arc<ConnectionSlots>,
    client_limit: Option<Arc<ClientConnectionLimit>>,
    tracer: Option<Arc<RequestTracer>>,
    jwks_signals: Arc<JwksSignals>,
    auth_cache: Arc<AuthCache>,
}

impl ProxyShared {
    /// Builds the state for `config`. `limiter` makes the rate limit decisions, and `hasher` turns client identities into keys.
    ///
    /// # Panics
    /// If a route names an upstream that `config` lacks, which validation rules out.
    #[must_use]
    pub fn new(
        config: Arc<Config>,
        limiter: Arc<Limiter>,
        hasher: IdentityHasher,
        on_due: GossipWaker,
    ) -> Self {
        let upstreams = Upstreams::new(&config, config.proxy.workers);
        let connections_max = config.proxy.connections_max;
        let metrics = Arc::new(ProxyMetrics::new(config.proxy.workers));
        let process = ProcessState {
            decider: Decider::new(&config, limiter, on_due, Arc::clone(metrics.decision_counts())),
            metrics,
            node_id: HeaderValue::from_str(config.node_id.as_str()).expect("a node id is visible ASCII"),
            client_limit: ClientConnectionLimit::new(config.proxy.connections_per_client_max),
            #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
            connection_slots: Arc::new(ConnectionSlots::new(connections_max, std::time::Instant::now())),
            hasher,
            tracer: None,
            jwks_signals: Arc::default(),
            #[expect(clippy::disallowed_methods, reason = "the key of the hash must be secret")]
            auth_cache: Arc::new(AuthCache::new(rand::random())),
        };
        let tables = LookupTables::new(&config);
        let shared = Self::build(config, tables, process, Arc::new(upstreams), None);
        shared.register_upstream_metrics();
        shared
    }

    /// Points the metrics at the upstreams and issuer keys of this generation.
    pub(crate) fn register_upstream_metrics(&self) {
        let keys = self.consumers.published();
        self.metrics().track_upstreams(&self.upstreams, keys);
    }

    /// Builds the state from its parts, using the limiter's active rules.
    pub(crate) fn build(
        config: Arc<Config>,
        LookupTables {
            consumers,
            router,
            paths,
        }: LookupTables,
        process: ProcessState,
        upstreams: Arc<Upstreams>,
        access_log: Option<Arc<AccessLog>>,
    ) -> Self {
        let limiter = process.decider.limiter();
        let rules = limiter.rules();
        limiter.names().set_bytes_max(config.limits.name_bytes);
        let book = RuleIndex::new(&config, &rules, &consumers);
        let named = index_upstreams(&config.upstreams);
        let state = |route: &RouteConfig| {
            let auth = route.auth.as_ref();
            let authentication = auth.map(|auth| RouteAuth::new(auth, &consumers));
            let counted = |upstream: Option<&str>| {
                let plan = ChargePlan::new(&book, (route, upstream), &process.hasher);
                let name = (route.name.clone(), upstream.unwrap_or_default().to_owned());
                (plan, process.metrics.route_response_counts(&name))
            };
            let mut state = RouteState::new(route, &named, authentication, counted);
            if let Some(service) = &mut state.external_auth {
                service.health = process.metrics.auth_services.health(&service.config);
            }
            state.llm = route.llm.as_ref().map(|llm| Box::new(LlmRoute::new(llm, &named)));
            state.read_body = route
                .read_body
                .map(|bytes_max| Box::new(BodySettings::new(bytes_max, book.rules_of(route))));
            state.captures = RouteCaptures::new(&config, route, book.rules_of(route)).map(Arc::new);
            state.with_idle_timeout(route.idle_timeout)
        };
        let all = &config.limits.rules;
        let indices = |is_selected: &dyn Fn(&RuleDefinition) -> bool| -> Vec<usize> {
            let names: HashSet<_> = all
                .iter()
                .filter(|it| is_selected(it))
                .map(|it| &it.name)
                .collect();
            let selected = rules.iter().filter(|(_, rule)| names.contains(&rule.name));
            selected.map(|(index, _)| index).collect()
        };
        let (decider, costs) = (process.decider.clone(), &process.metrics.costs);
        Self {
            deferred_cost_rules: indices(&|rule| !rule.holds_hits),
            failed_login_rules: indices(&|rule| rule.counts_only_failures(all)),
            counters: process.decider.rule_counters(),
            metering: Arc::new(MeteredRules::new(&rules, &config.limits.rules, decider, costs)),
            routes: config.routes.iter().map(state).collect(),
            router,
            paths,
            query_credential_sources: config
                .credential_parameters()
                .into_iter()
                .map(CredentialSource::Query)
                .collect(),
            uses_client_address: crate::telemetry::untrusted_proxies::uses_client_address(&config),
            has_auth: config.routes.iter().any(|route| route.auth.is_some()),
            consumers,
            header_names: limiter.header_names(),
            templates: TemplatedRules::new(&config, &rules),
            rules,
            config,
            process,
            upstreams,
            access_log,
        }
    }

    /// Sets the source of addresses for `service:` targets. Without one, such targets have no endpoints.
    #[must_use]
    pub fn with_services(self, addresses: watch::Receiver<ServiceAddresses>) -> Self {
        self.upstreams.set_service_addresses(addresses);
        self
    }

    /// Sets the access log.
    #[must_use]
    pub fn with_access_log(mut self, log: Option<AccessLog>) -> Self {
        self.access_log = log.map(Arc::new);
        if let Some(log) = &self.access_log {
            self.metrics().track_access_log(log);
        }
        self
    }

    /// Sets the tracer that exports request spans.
    #[must_use]
    pub fn with_tracer(mut self, tracer: Option<RequestTracer>) -> Self {
        self.process.tracer = tracer.map(Arc::new);
        self
    }

    pub(crate) fn tracer(&self) -> Option<&RequestTracer> {
        self.process.tracer.as_deref()
    }

    /// Returns the access log, if it is enabled.
    #[must_use]
    pub fn access_log(&self) -> Option<&Arc<AccessLog>> {
        self.access_log.as_ref()
    }

    /// Returns the metrics of the request path.
    #[must_use]
    pub fn metrics(&self) -> &Arc<ProxyMetrics> {
        &self.process.metrics
    }

    /// Applies this configuration's memory budget to the node.
    pub(crate) fn apply_memory_budget(&self) {
        let memory = self.metrics().memory();
        memory.configure(self.config.proxy.memory_bytes_max);
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn limiter(&self) -> &Limiter {
        self.process.decider.limiter()
    }

    pub(crate) fn decider(&self) -> &Decider {
        &self.process.decider
    }

    pub(crate) fn hasher(&self) -> &IdentityHasher {
        &self.process.hasher
    }

    pub(crate) fn node_id(&self) -> &HeaderValue {
        &self.process.node_id
    }

    pub(crate) fn connection_slots(&self) -> &Arc<ConnectionSlots> {
        &self.process.connection_slots
    }

    pub(crate) fn client_limit(&self) -> Option<&Arc<ClientConnectionLimit>> {
        self.process.client_limit.as_ref()
    }

    pub(crate) fn auth_cache(&self) -> &Arc<AuthCache> {
        &self.process.auth_cache
    }

    pub(crate) fn jwks_signals(&self) -> &Arc<JwksSignals> {
        &self.process.jwks_signals
    }

    pub(crate) fn gossip_waker(&self) -> &GossipWaker {
        self.process.decider.gossip_waker()
    }

    /// Returns the name of the upstream of `destination`, if it has one.
    pub(crate) fn upstream_name(&self, destination: &Destination) -> Option<&str> {
        let config = self.config.upstreams.get(destination.upstream()?)?;
        Some(&config.name)
    }

    pub(crate) fn route_table(&self) -> RouteTable<'_> {
        RouteTable {
            config: &self.config,
            router: &self.router,
            states: &self.routes,
            index: &self.paths,
        }
    }

    pub(crate) fn route(&self, request: &MatchInput<'_>) -> Option<(&RouteState, MatchedRoute<'_>)> {
        let hit = self.router.find(request)?;
        Some((self.routes.get(hit.route)?, hit))
    }
}
