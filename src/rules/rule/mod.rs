//! Rules: the requests that are limited, their keys, and their limits.
//!
//! - `limit`, `limit_kind`: window limits, and the other kinds of limits.
//! - `count_by`, `key_part`: the keys that requests are counted by, and their sources.
//! - `selector`: the clients that a rule applies to.
//! - `networks`: sets of IP networks.
//! - `request_hits`, `token_cost`, `money`: the cost of a request.
//! - `options`, `header_style`, `client_options`: further settings.
//! - `ids`: the stable IDs of a rule's counters.
//! - `error`: parse errors.

mod client_options;
mod count_by;
mod error;
mod header_style;
mod ids;
mod key_part;
mod limit;
mod limit_kind;
mod money;
mod networks;
mod options;
mod request_hits;
mod selector;
mod token_cost;

use smallvec::SmallVec;

use crate::cluster::SyncMode;
use crate::key::{IpPrefixes, RuleId};
use crate::time::Period;

pub use client_options::{PropertiesByRule, RuleProperties, has_non_client_key, parent_rule_name};
pub use count_by::{CompositeKey, CountBy, PartOrder};
pub use error::RuleError;
pub use header_style::{HeaderSettings, HeaderStyle};
pub use ids::RuleIdHasher;
pub use key_part::KeyPart;
pub use limit::{Hits, Limit, WindowLimit};
pub use limit_kind::LimitKind;
pub use money::MicroDollars;
pub use networks::{Networks, parse_cidr};
pub use options::{Algorithm, DenialResponse, RuleOptions, SyncFailurePolicy};
pub use request_hits::{RequestCostSources, StatusRange};
pub use selector::Selector;
pub use token_cost::{LlmTokens, Price, TokenCost, is_model_match, is_version_suffix};

/// The windows of a rule.
pub type WindowLimits = SmallVec<[WindowLimit; 4]>;

/// The requests that a rule applies to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Default)]
pub enum RuleScope {
    /// Every request; one shared set of counters.
    #[default]
    Everything,
    /// Requests that matched one of these routes, which share its counters.
    Routes(Vec<String>),
    /// Requests that go to the named upstream.
    Upstream(String),
}

/// The policy for a request that lacks the key that a rule counts by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum MissingKeyPolicy {
    /// Counts the request by the client's address instead, as Kong does.
    #[default]
    Ip,
    /// Does not apply the rule to the request.
    Skip,
    /// Rejects the request.
    Deny,
}

/// A configured rate limit: the requests that it applies to, the key that it counts by, its limits and its sync mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The unique name of the rule, which is part of the ID of its counters.
    pub name: String,
    /// The routes or upstream that the rule applies to.
    pub scope: RuleScope,
    /// The clients that the rule applies to; all clients if empty.
    pub only: Vec<Selector>,
    /// For a tier, the clients that its parent rule applies to; a request must match these too. All clients if empty.
    pub within: Vec<Selector>,
    /// The clients that are exempt: they count neither under this rule nor under another rule of its [`Rule::one_of`] group.
    pub exempt: Vec<Selector>,
    /// The clients whose requests the rule rejects.
    pub deny: Vec<Selector>,
    /// The name of a group of mutually exclusive rules. A request counts under the first rule of the group that applies to it.
    pub one_of: Option<String>,
    /// For a tier, the name of its parent rule. The tier replaces the parent rule for matching clients.
    pub overrides: Option<String>,
    /// The request attribute that the rule counts by.
    pub count_by: CountBy,
    /// The policy for a request that lacks the attribute in `count_by`.
    pub missing: MissingKeyPolicy,
    /// The IPv4 prefix length that identifies a client, if it overrides the global setting.
    pub ipv4_prefix: Option<u8>,
    /// The IPv6 prefix length that identifies a client, if it overrides the global setting.
    pub ipv6_prefix: Option<u8>,
    /// The rule's windows and other limits ([`LimitKind`]), decided together: a request counts in all or in none. Never empty.
    pub windows: SmallVec<[WindowLimit; 4]>,
    /// Hits per request.
    pub hits: Hits,
    /// Overrides the cluster's sync mode.
    pub mode: Option<SyncMode>,
    /// Further options, such as the algorithm, shadow mode and the denial response.
    pub options: RuleOptions,
}

impl Rule {
    /// Creates a rule that applies to every request, counts one hit per request by client address, and uses the cluster's sync
    /// mode.
    #[must_use]
    pub fn new(name: impl Into<String>, windows: impl IntoIterator<Item = WindowLimit>) -> Self {
        Self {
            name: name.into(),
            scope: RuleScope::Everything,
            only: Vec::new(),
            within: Vec::new(),
            exempt: Vec::new(),
            deny: Vec::new(),
            one_of: None,
            overrides: None,
            count_by: CountBy::Ip,
            missing: MissingKeyPolicy::Ip,
            ipv4_prefix: None,
            ipv6_prefix: None,
            windows: windows.into_iter().collect(),
            hits: Hits::ONE,
            mode: None,
            options: RuleOptions::default(),
        }
    }

    /// Returns the ID of this rule's counters for `period`.
    #[must_use]
    pub fn id(&self, period: Period) -> RuleId {
        RuleIdHasher::for_rule(self).id(&period.to_string())
    }

    /// Returns the rule's fixed or sliding windows, without the other kinds of limits.
    pub fn counted_windows(&self) -> impl Iterator<Item = &WindowLimit> {
        self.windows.iter().filter(|window| window.is_window())
    }

    /// Returns whether the rule has only windows and a fixed cost, and is not in shadow mode, so that a request needs no work
    /// after the decision.
    #[must_use]
    pub fn decides_plainly(&self) -> bool {
        self.options.decides_plainly() && self.has_only_windows()
    }

    /// Returns whether the rule has no bucket, concurrency limit, queue or ban.
    #[must_use]
    pub fn has_only_windows(&self) -> bool {
        self.windows.iter().all(|limit| limit.is_window())
    }

    /// Returns whether the rule has a concurrency limit.
    #[must_use]
    pub fn has_concurrency_limit(&self) -> bool {
        let mut kinds = self.windows.iter().map(|limit| limit.kind());
        kinds.any(|kind| kind == LimitKind::Concurrency)
    }

    /// Returns whether the rule has a bucket or a concurrency limit that nodes share through leases, given the cluster's
    /// `mode`.
    #[must_use]
    pub fn needs_leases(&self, mode: SyncMode) -> bool {
        let is_pool =
            |limit: &WindowLimit| matches!(limit.kind(), LimitKind::Bucket { .. } | LimitKind::Concurrency);
        self.mode_in(mode) == SyncMode::Gossip && self.windows.iter().any(is_pool)
    }

    /// If sync mode `mode` cannot enforce one of the rule's settings, returns that setting's configuration key and the reason.
    #[must_use]
    pub fn objection_to(&self, mode: SyncMode) -> Option<(&'static str, &'static str)> {
        let mut limits = self.windows.iter();
        let conflict = limits.find_map(|limit| limit.objection_to(mode));
        conflict.or_else(|| self.options.objection_to(mode))
    }

    /// Returns the rule's effective sync mode, given the cluster's `mode`. A rule that bounded mode cannot enforce falls back
    /// to gossip mode.
    #[must_use]
    pub fn mode_in(&self, mode: SyncMode) -> SyncMode {
        let mode = self.mode.unwrap_or(mode);
        self.objection_to(mode).map_or(mode, |_| SyncMode::Gossip)
    }
}

/// The name of a set of mutually exclusive rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ExclusiveRuleSetName<'r> {
    /// The rules that have this value in [`Rule::one_of`].
    OneOf(&'r str),
    /// The rule with this name, and its tiers.
    Own(&'r str),
}

impl Rule {
    /// Returns the set of mutually exclusive rules that this rule belongs to.
    #[must_use]
    pub fn set(&self) -> ExclusiveRuleSetName<'_> {
        match &self.one_of {
            Some(name) => ExclusiveRuleSetName::OneOf(name),
            None => ExclusiveRuleSetName::Own(self.overrides.as_ref().unwrap_or(&self.name)),
        }
    }

    /// Returns the prefix lengths that identify a client: the rule's own, or else those in `default`.
    #[must_use]
    pub fn prefixes(&self, default: IpPrefixes) -> IpPrefixes {
        IpPrefixes {
            v4: self.ipv4_prefix.unwrap_or(default.v4),
            v6: self.ipv6_prefix.unwrap_or(default.v6),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_identity_of_a_rule_is_not_its_limit_scope_or_mode() {
        let rule = Rule::new("a", []);
        let changed = Rule {
            mode: Some(SyncMode::Local),
            hits: Hits::try_new(2).unwrap(),
            scope: RuleScope::Routes(vec!["r".into()]),
            only: vec![Selector::Private],
            missing: MissingKeyPolicy::Deny,
            ..rule.clone()
        };
        assert_eq!(rule.id(Period::Minute), changed.id(Period::Minute));
        assert_ne!(rule.id(Period::Minute), rule.id(Period::Hour));
        assert_ne!(
            rule.id(Period::Minute),
            Rule {
                count_by: CountBy::Path,
                ..rule.clone()
            }
            .id(Period::Minute)
        );
    }
}
