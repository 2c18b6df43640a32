//! The settings of the rate limit service: its listener, domains and descriptors.

use std::net::SocketAddr;

use weir_rules::{Period, Rule};

use crate::text::format::Redacted;

/// What callers that name this domain are limited by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DomainConfig {
    /// The name that callers give.
    pub name: String,
    /// What the first entry of a descriptor may be.
    pub descriptors: Vec<DescriptorConfig>,
}

/// One entry that descriptors may have at this place, and what follows from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescriptorConfig {
    /// The key of the entry.
    pub key: String,
    /// Its value, in which `*` matches any text. `None`: any that no other descriptor here names.
    pub value: Option<String>,
    /// The limit of descriptors that end with this entry.
    pub limit: DescriptorLimit,
    /// Counts and reports, and denies nobody.
    pub shadow: bool,
    /// What the next entry may be.
    pub descriptors: Vec<DescriptorConfig>,
    /// How its limit interacts with other values and other limits.
    pub options: DescriptorOptions,
}

/// Descriptor options of envoyproxy/ratelimit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DescriptorOptions {
    /// A request is denied only when all of its limits in quota mode are exceeded.
    pub quota_mode: bool,
    /// All values that match the pattern share one counter.
    pub share_threshold: bool,
    /// Names of the limits that do not apply to a request that matches this one.
    pub replaces: Vec<String>,
}

/// The limit of a descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DescriptorLimit {
    /// None: it is not known to the service.
    None,
    /// None, and the caller is told so.
    Unlimited,
    /// Nothing is admitted: 0 requests per unit.
    Nothing {
        /// The unit.
        period: Period,
        /// What callers are told that the limit is called.
        name: Option<String>,
    },
    /// A rule that counts by all entries.
    Rule {
        /// The rule.
        rule: Box<Rule>,
        /// What callers are told that the limit is called.
        name: Option<String>,
    },
}

impl DescriptorConfig {
    /// Adds the rules of this descriptor and of those below it.
    pub(crate) fn add_rules(&self, rules: &mut Vec<Rule>) {
        if let DescriptorLimit::Rule { rule, .. } = &self.limit {
            rules.push((**rule).clone());
        }
        self.descriptors.iter().for_each(|child| child.add_rules(rules));
    }
}

/// The rate limit service.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct RatelimitConfig {
    /// Where it listens; `None`: nowhere.
    pub listen: Option<SocketAddr>,
    /// Bearer token that callers have to give, if set.
    pub token: Option<String>,
    /// Allows callers without a token on an address that is not loopback.
    pub insecure: bool,
    /// What is limited, by the domain that callers name.
    pub domains: Vec<DomainConfig>,
}

impl std::fmt::Debug for RatelimitConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RatelimitConfig")
            .field("listen", &self.listen)
            .field("token", &Redacted(self.token.is_some()))
            .field("insecure", &self.insecure)
            .field("domains", &self.domains)
            .finish()
    }
}

impl RatelimitConfig {
    /// The rules of all descriptors, in the order of the file.
    pub(crate) fn rules(&self) -> impl Iterator<Item = Rule> {
        let mut rules = Vec::new();
        for domain in &self.domains {
            domain
                .descriptors
                .iter()
                .for_each(|one| one.add_rules(&mut rules));
        }
        rules.into_iter()
    }
}
