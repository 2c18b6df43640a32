//! Warnings about valid settings that cannot do what they appear to do. They are not errors, because each can be intended and
//! earlier versions accepted it.
//!
//! - `collector`: gathers warnings and finds their positions.
//! - `routes`: routes that match less than they appear to.
//! - `paths`: pattern syntax in literal paths.
//! - `connections`: TLS passthrough and session cookies.
//! - `rules`: rules that count other requests than they appear to.
//! - `templates`: misspelled and ineffective placeholders.
//! - `key_sources`: captures and body fields that a route does not provide.
//! - `llm`: rules that miss some LLM requests.
//! - `forward_auth`: settings that forward auth cannot apply.
//! - `authentication`: ineffective credential checks.
//! - `auth_cache`: cache keys that omit an input of the service.
//! - `headers`: headers that are read before Weir sets them.
//! - `open_routes`: routes that take requests from protected ones.
//! - `precedence`: protected routes that never match.
//! - `preflights`: CORS rules that the value of a header selects.
//! - `probe`: sample requests, and the routes that they reach.
//! - `spellings`: restrictions that letter case, a trailing slash or HEAD avoids.
//! - `deployment`: node settings.
//! - `partial_start`: bounded mode that can start without all nodes.
//! - `unused`: settings that another one disables.
//! - `empty`: empty values.

mod auth_cache;
mod authentication;
mod collector;
mod connections;
mod deployment;
mod empty;
mod forward_auth;
mod headers;
mod key_sources;
mod llm;
mod open_routes;
mod partial_start;
mod paths;
mod precedence;
mod preflights;
mod probe;
mod routes;
mod rules;
mod spellings;
mod templates;
mod unused;

use weir_rules::UnixMillis;

use super::Config;
use crate::diagnostics::error::ConfigError;
use crate::load::layer::Layer;
use crate::sections::consumers::api_keys::key_expiry_times;
use crate::text::scalars::sanitize_for_message;
use collector::{WARNINGS_MAX, Warnings};

impl Config {
    /// Returns up to 100 warnings about valid but ineffective settings. `layer` is the parsed input, which provides their
    /// source positions.
    #[must_use]
    pub fn warnings(&self, layer: &Layer) -> Vec<ConfigError> {
        self.warnings_with(layer, |config, warnings| {
            open_routes::check(config, warnings);
            preflights::check(config, warnings);
        })
    }

    /// Like [`Config::warnings`], but without the searches among routes, which must not delay a start or a reload.
    #[doc(hidden)]
    #[must_use]
    pub fn startup_warnings(&self, layer: &Layer) -> Vec<ConfigError> {
        self.warnings_with(layer, precedence::check)
    }

    fn warnings_with(&self, layer: &Layer, check_access: fn(&Self, &mut Warnings<'_>)) -> Vec<ConfigError> {
        let mut warnings = Warnings {
            source: layer,
            is_wanted: |_| true,
            entries: layer.warnings.iter().take(WARNINGS_MAX).cloned().collect(),
        };
        routes::check(self, &mut warnings);
        connections::check(self, &mut warnings);
        rules::check(self, &mut warnings);
        templates::check(self, &mut warnings);
        key_sources::check(self, &mut warnings);
        llm::check(self, &mut warnings);
        forward_auth::check(self, &mut warnings);
        authentication::check(self, &mut warnings);
        auth_cache::check(self, &mut warnings);
        let budget = self.proxy.memory_bytes_max;
        if let Some(size) = budget.and_then(|budget| self.recommended_size_if_oversized(budget)) {
            warnings.add(
                "limits.max_keys",
                "a full counter table does not fit `proxy.memory_bytes_max`",
                &format!("set it to {size}, or raise the budget"),
            );
        }
        headers::check_rules(self, &mut warnings);
        headers::check_routing(self, &mut warnings);
        check_access(self, &mut warnings);
        spellings::check(self, &mut warnings);
        deployment::check(self, &mut warnings);
        partial_start::check(self, &mut warnings);
        unused::check(self, &mut warnings);
        empty::check(&mut warnings);
        warnings.entries
    }

    /// Returns up to 100 warnings about the rules and the authentication of a generated configuration, as it would run on `node`.
    #[must_use]
    pub fn generated_warnings(
        &self,
        layer: &Layer,
        node: &Self,
        is_wanted: fn(&ConfigError) -> bool,
    ) -> Vec<ConfigError> {
        let mut config = Self {
            cluster: node.cluster.clone(),
            proxy: node.proxy.clone(),
            ..self.clone()
        };
        config.kubernetes.enabled = true;
        config.limits.snapshot.clone_from(&node.limits.snapshot);
        let mut warnings = Warnings {
            source: layer,
            is_wanted,
            entries: Vec::new(),
        };
        rules::check(&config, &mut warnings);
        templates::check(&config, &mut warnings);
        key_sources::check(&config, &mut warnings);
        llm::check(&config, &mut warnings);
        authentication::check(&config, &mut warnings);
        auth_cache::check(&config, &mut warnings);
        headers::check_rules(&config, &mut warnings);
        deployment::check(&config, &mut warnings);
        unused::check(&config, &mut warnings);
        warnings.entries
    }

    /// Returns up to 100 warnings about generated routes that take requests from protected ones. The search is too slow for a reload.
    #[doc(hidden)]
    #[must_use]
    pub fn generated_open_route_warnings(&self, layer: &Layer) -> Vec<ConfigError> {
        let mut warnings = Warnings {
            source: layer,
            is_wanted: |_| true,
            entries: Vec::new(),
        };
        open_routes::check_generated(self, &mut warnings);
        warnings.entries
    }

    /// Returns up to 100 warnings about API keys that have expired at `now`.
    #[must_use]
    pub fn expired_key_warnings(&self, layer: &Layer, now: UnixMillis) -> Vec<ConfigError> {
        let mut warnings = Warnings {
            source: layer,
            is_wanted: |_| true,
            entries: Vec::new(),
        };
        for (index, consumer) in self.consumers.iter().enumerate() {
            let keys = key_expiry_times(consumer, &self.extensions.key_expiries).enumerate();
            for (position, expires) in keys {
                if let Some(expires) = expires.filter(|expires| *expires <= now) {
                    let key = format!("consumers[{index}].keys[{position}].expires");
                    let name = sanitize_for_message(&consumer.name);
                    let problem = format!("this key of `{name}` expired at {expires}");
                    warnings.add(&key, problem, "remove the key, or set a later time");
                }
            }
        }
        warnings.entries
    }

    /// Describes the first warning that lets clients evade a limit or an access rule.
    #[doc(hidden)]
    #[must_use]
    pub fn limit_evasion_warning(&self) -> Option<String> {
        self.first_warning(&[
            headers::check_rules,
            key_sources::check,
            precedence::check,
            deployment::check_trusted_proxies,
        ])
    }

    /// Describes the first limit that a forward auth listener cannot enforce.
    #[must_use]
    pub fn forward_auth_limit_warning(&self) -> Option<String> {
        self.first_warning(&[forward_auth::check_limits])
    }

    /// Returns the names of the lists `limits.deny` and `limits.exempt` that are set, if the rate limit service has
    /// descriptors. These lists do not apply to descriptors.
    #[doc(hidden)]
    pub fn selector_lists_ignored_by_descriptors(&self) -> impl Iterator<Item = &'static str> + use<> {
        let has_descriptors = self.ratelimit.listen.is_some() && !self.ratelimit.domains.is_empty();
        let lists = [
            (
                "limits.deny",
                self.limits.deny.is_empty() && self.limits.deny_files.is_empty(),
            ),
            (
                "limits.exempt",
                self.limits.exempt.is_empty() && self.limits.exempt_files.is_empty(),
            ),
        ];
        lists
            .into_iter()
            .filter(move |(_, is_empty)| has_descriptors && !is_empty)
            .map(|(key, _)| key)
    }

    fn first_warning(&self, checks: &[fn(&Self, &mut Warnings<'_>)]) -> Option<String> {
        let mut warnings = Warnings {
            source: &Layer::default(),
            is_wanted: |_| true,
            entries: Vec::new(),
        };
        checks.iter().for_each(|check| check(self, &mut warnings));
        let first = warnings.entries.first()?;
        Some(format!("{}: {}", first.key, first.problem))
    }
}
