//! The state that all APIs use for decisions: the limiter, the metrics, and the rules of the active configuration generation.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use arc_swap::{ArcSwap, ArcSwapOption};
use http::HeaderMap;
use weir_config::Config;
use weir_config::request::path::EscapedSlashes;
use weir_core::decide::{Decision, HeaderNames, Limiter, Outcome, Rules, headers};
use weir_core::{HeaderSettings, IdentityHasher, IpPrefixes, Period, SyncMode, UnixMillis, WindowLimit};
use weir_node::admission::GossipWaker;
use weir_node::{Decider, RuleCounters};

use super::limit_names::LimitNamesInUse;
use super::rule_selection::RuleMatcher;
use crate::descriptors::matcher::DescriptorMatcher;
use crate::descriptors::tree::DescriptorTree;
use crate::envoy_stats::EnvoyStats;
use crate::metrics::RatelimitMetrics;
use crate::protocol::unit::{MonthLength, Unit};
use crate::validation::RequestError;

/// The metrics shard for decision counters. All threads of the service share one shard, as they do for its other metrics.
pub(crate) const METRICS_SHARD: usize = 0;

/// The rules and settings of one configuration generation.
pub(crate) struct ActiveConfig {
    /// The configured descriptors; `None` until `weir ratelimit` has a valid configuration.
    descriptor_matcher: Option<Arc<DescriptorMatcher>>,
    pub(super) rules: Rules,
    pub(crate) counters: RuleCounters,
    pub(crate) rule_matcher: Arc<RuleMatcher>,
    /// The name of a configured selector list that cannot apply to descriptors ([`Config::selector_lists_ignored_by_descriptors`]).
    ignored_selector_list: Option<&'static str>,
    limit_override_rules: Vec<(Period, usize)>,
    header_names: Arc<HeaderNames>,
    header_settings: HeaderSettings,
    pub(crate) ip_prefixes: IpPrefixes,
    pub(crate) escaped_slashes: EscapedSlashes,
    pub(crate) has_tolerant_upstreams: bool,
}

impl ActiveConfig {
    /// Builds the generation for `config`, whose rules must already be loaded in the limiter.
    fn new(config: &Config, decider: &Decider, standalone: Option<&StandaloneEvaluatorInputs>) -> Self {
        let limiter = decider.limiter();
        let rules = limiter.rules();
        let tree = match standalone {
            Some(standalone) => standalone.descriptor_tree.load_full(),
            None => Some(Arc::new(DescriptorTree::from_config(&config.ratelimit.domains))),
        };
        let hidden = rules.iter();
        let hidden = hidden.filter(|(_, rule)| {
            let period = rule.name.strip_prefix(Config::REQUEST_LIMIT_PREFIX);
            period.is_some_and(|it| Config::REQUEST_LIMIT_PERIODS.contains(&it))
        });
        let request_rules =
            hidden.filter_map(|(rule_index, rule)| Some((rule.windows.first()?.period, rule_index)));
        Self {
            limit_override_rules: request_rules.collect(),
            rule_matcher: Arc::new(RuleMatcher::new(config, &rules)),
            ignored_selector_list: config.selector_lists_ignored_by_descriptors().next(),
            descriptor_matcher: tree.map(|tree| Arc::new(DescriptorMatcher::new(tree, &rules))),
            rules,
            counters: decider.rule_counters(),
            header_names: limiter.header_names(),
            header_settings: config.limits.headers,
            ip_prefixes: config.limits.ip_prefixes,
            escaped_slashes: config.routing.escaped_slashes,
            has_tolerant_upstreams: config.extensions.has_tolerant_upstreams,
        }
    }

    pub(crate) fn descriptor_matcher(&self) -> Result<&DescriptorMatcher, RequestError> {
        let matcher = self.descriptor_matcher.as_deref();
        matcher.ok_or(RequestError::NoConfiguration)
    }

    /// Returns whether the rule at `rule_index` can enforce a request-supplied limit per `unit`.
    pub(crate) fn accepts_limit(&self, rule_index: usize, unit: Unit, cluster_mode: SyncMode) -> bool {
        self.rules.get(rule_index).is_some_and(|rule| {
            rule.mode.unwrap_or(cluster_mode) != SyncMode::Bounded
                && matches!(*rule.windows, [window] if Unit::from_period(window.period) == Some(unit))
        })
    }

    /// Returns the index of the internal rule that counts request-supplied limits per `period`, if it always exists.
    pub(crate) fn request_limit_rule(&self, period: Period) -> Option<usize> {
        let mut rules = self.limit_override_rules.iter();
        rules.find_map(|(known, rule_index)| (*known == period).then_some(*rule_index))
    }
}

/// Evaluates the calls of all APIs against the limiter and the active configuration.
pub(crate) struct Evaluator {
    pub(super) decider: Decider,
    pub(super) hasher: IdentityHasher,
    pub(super) config: ArcSwap<ActiveConfig>,
    pub(crate) metrics: Arc<RatelimitMetrics>,
    /// The total number of descriptors counted in Envoy's calls.
    pub(super) descriptors_counted: AtomicU64,
    pub(super) limit_names: LimitNamesInUse,
    /// The state that only `weir ratelimit` has; `None` in `weir run`.
    pub(super) standalone_inputs: Option<StandaloneEvaluatorInputs>,
}

impl Evaluator {
    pub(crate) fn new(
        limiter: Arc<Limiter>,
        on_due: GossipWaker,
        config: &Config,
        standalone: Option<StandaloneEvaluatorInputs>,
    ) -> Self {
        let inputs = standalone.as_ref();
        let metrics = inputs.map_or_else(Arc::default, |inputs| Arc::clone(&inputs.metrics));

        let decider = Decider::new(config, limiter, on_due, Arc::clone(metrics.decisions()));
        let evaluator = Self {
            config: ArcSwap::from_pointee(ActiveConfig::new(config, &decider, standalone.as_ref())),
            metrics,
            descriptors_counted: AtomicU64::new(0),
            limit_names: LimitNamesInUse::default(),
            hasher: IdentityHasher::new(config.identity_key()),
            decider,
            standalone_inputs: standalone,
        };
        evaluator.update_serves_envoy_metric(config);
        evaluator
    }

    /// Activates `config`, whose rules must already be loaded in the limiter.
    pub(crate) fn reload(&self, config: &Config) {
        self.update_serves_envoy_metric(config);
        let active = ActiveConfig::new(config, &self.decider, self.standalone_inputs.as_ref());
        self.config.store(Arc::new(active));
    }

    /// Returns the index of the internal rule for the custom period of `limit`, and a generation that has this rule.
    pub(super) fn register_period(
        &self,
        limit: WindowLimit,
        now: UnixMillis,
    ) -> Result<(usize, Arc<ActiveConfig>), RequestError> {
        let limiter = self.limiter();
        let index = limiter.clients().register_request_period(limit, now);
        let index = index.ok_or(RequestError::TooManyPeriods)?;
        if self.config.load().rules.get(index) != limiter.rules().get(index) {
            self.config.rcu(|active| ActiveConfig {
                rules: limiter.rules(),
                counters: self.decider.rule_counters(),
                header_names: limiter.header_names(),
                descriptor_matcher: active.descriptor_matcher.clone(),
                rule_matcher: Arc::clone(&active.rule_matcher),
                limit_override_rules: active.limit_override_rules.clone(),
                ..**active
            });
        }
        Ok((index, self.config()))
    }

    /// Records in the metrics whether any limit of `config` can apply to Envoy's calls.
    fn update_serves_envoy_metric(&self, config: &Config) {
        let serves_envoy = self.standalone_inputs.is_some() || !config.ratelimit.domains.is_empty();
        self.metrics.set_serves_envoy(serves_envoy);
    }

    pub(crate) fn config(&self) -> Arc<ActiveConfig> {
        self.config.load_full()
    }

    pub(crate) fn descriptor_tree(&self) -> Option<Arc<DescriptorTree>> {
        Some(Arc::clone(&self.config.load().descriptor_matcher.as_ref()?.tree))
    }

    pub(crate) fn limiter(&self) -> &Arc<Limiter> {
        self.decider.limiter()
    }

    /// Reports a problem if a configured selector list cannot apply to a call with descriptors.
    pub(crate) fn report_ignored_selector_list(&self, active: &ActiveConfig) {
        if let Some(list) = active.ignored_selector_list {
            self.metrics
                .incomplete_checks(|| format!("`{list}` to descriptors"));
        }
    }
}

impl ActiveConfig {
    /// Returns the rate limit headers of all enforced limits.
    pub(crate) fn rate_limit_headers(&self, mut decision: Decision, peeked: Decision) -> HeaderMap {
        let mut map = HeaderMap::new();
        if let (Outcome::Admitted, Outcome::Denied { window }) = (decision.outcome, peeked.outcome) {
            let window = decision.windows.len() + window;
            decision.outcome = Outcome::Denied { window };
        }
        decision.windows.extend(peeked.windows);
        headers::apply(&decision, &self.header_names, self.header_settings, &mut map);
        map
    }
}

/// The options of `weir ratelimit` that change counting and responses, set by environment variables. The default is the
/// behavior of `weir run`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ResponseOptions {
    /// The month of a limit that a call supplies.
    pub(crate) month_length: MonthLength,
    pub(crate) shadow_mode: bool,
    pub(crate) quota_mode: bool,
    pub(crate) emits_dynamic_metadata: bool,
    /// Whether a call's other descriptors are left uncounted when one of its descriptors is over its limit.
    pub(crate) stop_increment_over_limit: bool,
    /// The names of the headers for the limit, the remaining hits and the reset.
    pub(crate) rate_limit_header_names: Option<[String; 3]>,
}

/// The parts of `weir ratelimit` that decisions use.
pub(crate) struct StandaloneEvaluatorInputs {
    pub(crate) options: ResponseOptions,
    pub(crate) metrics: Arc<RatelimitMetrics>,
    pub(crate) stats: Arc<EnvoyStats>,
    /// The latest valid configuration.
    pub(crate) descriptor_tree: Arc<ArcSwapOption<DescriptorTree>>,
}
