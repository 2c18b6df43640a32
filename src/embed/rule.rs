//! Turns a configured rule and a client into a charge, with the same key hashes as the gateway.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use weir_config::Config;
use weir_core::decide::Rules;
use weir_core::{Identity, IdentityHasher, IpPrefixes, KeyHash, Rule, StatusRange};

use crate::Error;

/// The configured rules by name. For a rule that only the gateway can enforce, the entry is an error with the reason.
pub(crate) struct RuleSet(HashMap<String, Result<Arc<EnforceableRule>, String>>);

/// A rule that this crate can enforce.
pub(crate) struct EnforceableRule {
    pub(crate) base_tier: Tier,
    /// The tiers by name, without the `RULE/` prefix.
    pub(crate) tiers: HashMap<String, Tier>,
    ip_prefixes: IpPrefixes,
    hasher: IdentityHasher,
}

/// The limits of a rule or of one of its tiers.
pub(crate) struct Tier {
    /// The rule index in the limiter.
    pub(crate) index: usize,
    pub(crate) rule: Rule,
}

impl RuleSet {
    /// Builds the set from the limiter's `rules`, which were built from `config`.
    pub(crate) fn new(rules: &Rules, config: &Config) -> Self {
        let hasher = IdentityHasher::new(config.identity_key());
        let mut tiers = HashMap::<&str, HashMap<_, _>>::new();
        for (index, rule) in rules.iter() {
            if let Some(base) = &rule.overrides {
                let name = rule.name[base.len() + 1..].to_owned();
                let rule = rule.clone();
                tiers.entry(base).or_default().insert(name, Tier { index, rule });
            }
        }
        let bases = rules.iter().filter(|(_, rule)| rule.overrides.is_none());
        let keyed = bases.map(|(index, rule)| {
            let keyed = check_rule_supported(rule, config).map(|()| EnforceableRule {
                base_tier: Tier {
                    index,
                    rule: rule.clone(),
                },
                tiers: tiers.remove(rule.name.as_str()).unwrap_or_default(),
                ip_prefixes: rule.prefixes(config.limits.ip_prefixes),
                hasher: hasher.clone(),
            });
            (rule.name.clone(), keyed.map(Arc::new))
        });
        Self(keyed.collect())
    }

    pub(crate) fn get(&self, name: &str) -> Result<&Arc<EnforceableRule>, Error> {
        match self.0.get(name) {
            Some(Ok(rule)) => Ok(rule),
            Some(Err(reason)) => Err(Error::unsupported(name, reason)),
            None => Err(Error::UnknownRule(name.to_owned())),
        }
    }

    /// Fails if a required rule cannot be enforced. If `used` is not empty, it lists the required rules.
    ///
    /// If `used` is empty, all rules are required, unless `may_share` indicates that the file may be shared with a gateway. In
    /// that case one enforceable rule is enough, and unenforceable rules only cause a warning.
    pub(crate) fn require_enforceable(&self, used: &[String], may_share: bool) -> Result<(), Error> {
        if !used.is_empty() {
            return used.iter().try_for_each(|name| self.get(name).map(drop));
        }
        let rules = self.0.iter();
        let unsupported = rules.filter_map(|(name, rule)| Some((name, rule.as_ref().err()?)));
        let count = unsupported.clone().count();
        match unsupported.min() {
            None => Ok(()),
            Some((rule, reason)) if may_share && count < self.0.len() => {
                weir_telemetry::log::warn!(
                    count,
                    first = rule,
                    reason,
                    "some rules cannot be used on this node; list the rules that the application needs in `Builder::uses`"
                );
                Ok(())
            }
            Some((rule, reason)) => Err(Error::unsupported(rule, reason)),
        }
    }
}

impl EnforceableRule {
    pub(crate) fn name(&self) -> &str {
        &self.base_tier.rule.name
    }

    /// Hashes a key that the application has extracted.
    pub(crate) fn hash_key(&self, key: &str) -> Result<KeyHash, Error> {
        match self
            .base_tier
            .rule
            .count_by
            .identity(key.as_bytes(), self.ip_prefixes)
        {
            Some(identity) => Ok(self.hasher.hash(&identity)),
            None => Err(Error::InvalidKey(self.name().to_owned())),
        }
    }

    /// Hashes the key of a rule that does not count by address.
    pub(crate) fn hash_text_key(&self, key: &str) -> KeyHash {
        self.hash_key(key)
            .expect("any text is valid for the supported keys other than `ip`")
    }

    pub(crate) fn hash_header_key(&self, value: &[u8]) -> KeyHash {
        self.hasher.hash(&Identity::Header(value))
    }

    pub(crate) fn hash_address_key(&self, address: IpAddr) -> KeyHash {
        self.hasher.hash(&self.ip_prefixes.identity(address))
    }
}

/// Checks that this crate can enforce `rule` as written. The error is the reason why it cannot.
fn check_rule_supported(rule: &Rule, config: &Config) -> Result<(), String> {
    use weir_core::CountBy::{All, Claim, Consumer, Cookie, Header, Ip};
    if !matches!(
        rule.count_by,
        Ip | Header(_) | Cookie(_) | Consumer | Claim(_) | All
    ) {
        return Err(format!(
            "it counts by `{}`; use `ip`, `header`, `cookie`, `consumer`, `claim` or `all`",
            rule.count_by
        ));
    }
    let counts_usage = rule.options.hits.statuses.contains(&StatusRange::ALL);
    let configured = config.rule(&rule.name);
    let has_selectors = configured.is_some_and(|it| it.selectors().next().is_some());
    let settings = [
        (
            "`limits.deny`",
            !config.limits.deny.is_empty() || !config.limits.deny_files.is_empty(),
        ),
        (
            "`limits.exempt`",
            !config.limits.exempt.is_empty() || !config.limits.exempt_files.is_empty(),
        ),
        ("`one_of`", rule.one_of.is_some()),
        ("`for`", !rule.only.is_empty()),
        ("`deny`", !rule.deny.is_empty()),
        ("`exempt`", !rule.exempt.is_empty()),
        (
            "`addresses:`",
            configured.is_some_and(|it| {
                it.selectors()
                    .any(|one| matches!(one, weir_config::RuleSelector::Addresses(_)))
            }),
        ),
        ("`matches`", configured.is_some_and(|it| !it.matches.is_empty())),
        ("templates", configured.is_some_and(|it| it.templates.is_some())),
        ("`shadow`", rule.options.shadow),
        ("`hits.usage`", counts_usage),
        ("claim and certificate selectors", has_selectors),
    ];
    match settings.into_iter().find(|(_, is_used)| *is_used) {
        Some((setting, _)) => Err(format!("only the gateway supports {setting}")),
        None => Ok(()),
    }
}
