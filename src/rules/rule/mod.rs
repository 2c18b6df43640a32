//! Rules: the requests that are limited, their keys, and their limits.
//!
//! - `limit`, `limit_kind`: window limits, and the other kinds of limits.
//! - `count_by`: the keys that requests are counted by.
//! - `selector`: the clients that a rule applies to.
//! - `request_hits`, `token_cost`, `money`: the cost of a request.
//! - `options`, `header_style`, `client_options`: further settings.
//! - `ids`: the stable IDs of a rule's counters.
//! - `error`: parse errors.

mod client_options;
mod count_by;
mod error;
mod header_style;
mod ids;
mod limit;
mod limit_kind;
mod money;
mod options;
mod request_hits;
mod selector;
mod token_cost;

use smallvec::SmallVec;

use crate::cluster::SyncMode;
use crate::key::{IpPrefixes, RuleId};
use crate::time::Period;

pub use client_options::{RuleProperties, PropertiesByRule, has_service_key, family_name};
pub use count_by::{CompositeKey, CountBy, KeyPart};
pub use error::RuleError;
pub use header_style::{HeaderSettings, HeaderStyle};
pub use ids::RuleIds;
pub use limit::{Hits, Limit, WindowLimit};
pub use limit_kind::LimitKind;
pub use money::Money;
pub use options::{Algorithm, DenialResponse, FailPolicy, RuleOptions};
pub use request_hits::{RequestHits, StatusRange};
pub use selector::Selector;
pub use token_cost::{Price, TokenCost, LlmTokens, is_model_match};

/// The windows of a rule.
pub type Windows = SmallVec<[WindowLimit; 4]>;

/// Which requests a rule applies to.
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

/// What becomes of a request that lacks what a rule counts by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum MissingPolicy {
    /// It counts by the client's address instead, as Kong has it.
    #[default]
    Ip,
    /// The rule does not apply to it.
    Skip,
    /// It is refused.
    Deny,
}

/// A limit as an operator writes it: who is counted, over which windows, by which mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Unique name; part of the identity of its counters.
    pub name: String,
    /// Which requests it applies to.
    pub scope: RuleScope,
    /// Whom it applies to; empty: everybody.
    pub only: Vec<Selector>,
    /// Whom the rule applies to that it overrides; it has to name them, too. Empty: everybody.
    pub within: Vec<Selector>,
    /// Whom it spares: they count nowhere, and under no other rule of [`Rule::one_of`] either.
    pub exempt: Vec<Selector>,
    /// Whom it refuses.
    pub deny: Vec<Selector>,
    /// Of the rules that share this, a request counts under the first that applies to it.
    pub one_of: Option<String>,
    /// The rule whose place it takes for those whom it applies to.
    pub overrides: Option<String>,
    /// What it counts by.
    pub count_by: CountBy,
    /// What becomes of a request that lacks it.
    pub missing: MissingPolicy,
    /// How many bits of an IPv4 address name a client, where it is not what is so for all rules.
    pub ipv4_prefix: Option<u8>,
    /// How many bits of an IPv6 address do.
    pub ipv6_prefix: Option<u8>,
    /// Its windows and its other limits ([`LimitKind`]), decided together: a request counts in all or in none. Never empty.
    pub windows: SmallVec<[WindowLimit; 4]>,
    /// Hits per request.
    pub hits: Hits,
    /// Overrides the cluster's sync mode.
    pub mode: Option<SyncMode>,
    /// What it does in its own way.
    pub options: RuleOptions,
}

impl Rule {
    /// A rule for every request, by address, at one hit a request, in the cluster's sync mode.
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
            missing: MissingPolicy::Ip,
            ipv4_prefix: None,
            ipv6_prefix: None,
            windows: windows.into_iter().collect(),
            hits: Hits::ONE,
            mode: None,
            options: RuleOptions::default(),
        }
    }

    /// The identity of this rule's counters over `period`.
    #[must_use]
    pub fn id(&self, period: Period) -> RuleId {
        RuleIds::for_rule(self).id(&period.to_string())
    }

    /// Returns its fixed or sliding windows, without the other kinds of limits.
    pub fn counted_windows(&self) -> impl Iterator<Item = &WindowLimit> {
        self.windows.iter().filter(|window| window.is_window())
    }

    /// Returns whether requests are decided by windows alone, at the rule's number of hits, and need no further attention.
    #[must_use]
    pub fn decides_plainly(&self) -> bool {
        self.options.decides_plainly() && self.has_only_windows()
    }

    /// Returns whether it has no bucket, concurrency limit, queue or ban.
    #[must_use]
    pub fn has_only_windows(&self) -> bool {
        self.windows.iter().all(|limit| limit.is_window())
    }

    /// Returns whether it has a concurrency limit.
    #[must_use]
    pub fn has_concurrency_limit(&self) -> bool {
        self.windows
            .iter()
            .any(|limit| limit.kind() == LimitKind::Concurrency)
    }

    /// Returns whether it has a bucket or a concurrency limit that nodes share where the cluster's mode is `mode`.
    #[must_use]
    pub fn needs_leases(&self, mode: SyncMode) -> bool {
        let is_pool =
            |limit: &WindowLimit| matches!(limit.kind(), LimitKind::Bucket { .. } | LimitKind::Concurrency);
        self.mode_in(mode) == SyncMode::Gossip && self.windows.iter().any(is_pool)
    }

    /// Returns the key of the setting that `mode` cannot honor, and the reason.
    #[must_use]
    pub fn objection_to(&self, mode: SyncMode) -> Option<(&'static str, &'static str)> {
        let mut limits = self.windows.iter();
        let conflict = limits.find_map(|limit| limit.objection_to(mode));
        conflict.or_else(|| self.options.objection_to(mode))
    }

    /// Returns the mode that decides it where the cluster's is `mode`. Gossip mode stands in where bounded mode objects.
    #[must_use]
    pub fn mode_in(&self, mode: SyncMode) -> SyncMode {
        let mode = self.mode.unwrap_or(mode);
        self.objection_to(mode).map_or(mode, |_| SyncMode::Gossip)
    }
}

/// Rules of the same set exclude one another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RuleSet<'r> {
    /// Those that say the same in [`Rule::one_of`].
    OneOf(&'r str),
    /// A rule by this name, and what overrides it.
    Own(&'r str),
}

impl Rule {
    /// The set that it is of.
    #[must_use]
    pub fn set(&self) -> RuleSet<'_> {
        match &self.one_of {
            Some(name) => RuleSet::OneOf(name),
            None => RuleSet::Own(self.overrides.as_ref().unwrap_or(&self.name)),
        }
    }

    /// How much of its address names a client here, where it is `general` for all rules.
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
            missing: MissingPolicy::Deny,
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
