//! The settings of the rate limit service: its listener, domains and descriptors.

use std::net::SocketAddr;

use weir_rules::{Period, Rule};

use crate::text::format::RedactedSecret;

/// A domain of the rate limit service, with its tree of descriptors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DomainConfig {
    /// The domain name that callers send.
    pub name: String,
    /// The nodes that match the first entry of a descriptor.
    pub descriptors: Vec<DescriptorConfig>,
}

/// A node of the descriptor tree: the entry that it matches, its limit and its children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescriptorConfig {
    /// The key of the entry.
    pub key: String,
    /// The value of the entry, in which `*` matches any text. `None` matches any value that no sibling matches.
    pub value: Option<String>,
    /// The limit of descriptors that end with this entry.
    pub limit: DescriptorLimit,
    /// Whether the limit is only counted and reported, without denying requests.
    pub shadow: bool,
    /// The child nodes, which match the next entry.
    pub descriptors: Vec<DescriptorConfig>,
    /// The options for how the limit interacts with other values and other limits.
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
    /// The names of the limits that this limit replaces. They do not apply to a request that matches this descriptor.
    pub replaces: Vec<String>,
}

/// The limit of a descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DescriptorLimit {
    /// No limit is configured, as for a descriptor that the service does not know.
    None,
    /// Explicitly unlimited, which is reported to the caller.
    Unlimited,
    /// A limit of 0 requests per unit, which denies every request.
    Nothing {
        /// The time unit of the limit.
        period: Period,
        /// The name of the limit that is reported to callers.
        name: Option<String>,
    },
    /// A limit that a rule enforces. The rule's counter key consists of all entries of the descriptor.
    Rule {
        /// The rule that enforces the limit.
        rule: Box<Rule>,
        /// The name of the limit that is reported to callers.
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

/// The settings of the rate limit service.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct RatelimitConfig {
    /// The listen address; `None` if the service does not listen.
    pub listen: Option<SocketAddr>,
    /// The bearer token that callers must send, if set.
    pub token: Option<String>,
    /// Allows callers without a token on an address that is not loopback.
    pub insecure: bool,
    /// The domains, each with its descriptors and limits.
    pub domains: Vec<DomainConfig>,
}

impl std::fmt::Debug for RatelimitConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RatelimitConfig")
            .field("listen", &self.listen)
            .field("token", &RedactedSecret(self.token.is_some()))
            .field("insecure", &self.insecure)
            .field("domains", &self.domains)
            .finish()
    }
}

impl RatelimitConfig {
    /// The rules of all descriptors, in the order of the file.
    pub(crate) fn rules(&self) -> impl Iterator<Item = Rule> {
        let mut rules = Vec::new();
        for descriptor in self.domains.iter().flat_map(|domain| &domain.descriptors) {
            descriptor.add_rules(&mut rules);
        }
        rules.into_iter()
    }
}
