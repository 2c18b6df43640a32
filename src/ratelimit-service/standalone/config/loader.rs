//! Validates the descriptors of a configuration file or xDS resource and adds them to a [`DescriptorTree`]. Does no I/O.
//!
//! The checks are those of envoyproxy/ratelimit (`loadDescriptors` in src/config/config_impl.go).

use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};
use weir_config::{ConfigError, DomainConfig, Origin};
use weir_core::{CountBy, Limit, Rule, WindowLimit};
use weir_telemetry::log::truncated;

use crate::descriptors::tree::{
    ConfiguredLimit, Descriptor, DescriptorTree, DuplicateDescriptorError, LimitPolicy, NodeId,
};
use crate::protocol::unit::{MonthLength, Unit};
use crate::validation::DESCRIPTOR_ENTRIES_MAX;

/// The maximum number of descriptors in all domains: enough for three of the largest Envoy Gateway policies.
const DESCRIPTORS_MAX: usize = 1 << 20;
/// The length at which a rule name is truncated and a hash is appended.
const RULE_NAME_BYTES_MAX: usize = 512;

/// A parsed descriptor that has not been validated yet.
pub(crate) struct RawDescriptor<C> {
    /// The descriptor, with its `policy` still unset.
    pub(crate) descriptor: Descriptor,
    pub(crate) limit: Option<RawLimit>,
    /// The unconverted child descriptors. They are converted one level at a time to avoid recursion.
    pub(crate) children: Vec<C>,
}

pub(crate) struct RawLimit {
    pub(crate) unit: String,
    pub(crate) requests_per_unit: u32,
    pub(crate) unlimited: bool,
    /// The options of the limit. The limit itself is filled in during validation.
    pub(crate) policy: LimitPolicy,
}

/// The environment variables that change how descriptors are loaded.
#[derive(Clone, Copy, Default)]
pub(crate) struct LoadOptions {
    pub(crate) merge_domains: bool,
    pub(crate) month_length: MonthLength,
}

/// Validates domains and collects them in a [`DescriptorTree`].
pub(crate) struct DescriptorTreeLoader {
    tree: DescriptorTree,
    options: LoadOptions,
    descriptor_count: usize,
}

impl DescriptorTreeLoader {
    pub(crate) fn new(options: LoadOptions) -> Self {
        Self {
            tree: DescriptorTree::default(),
            options,
            descriptor_count: 0,
        }
    }

    /// Adds the `descriptors` of `domain`, decoding each with `convert`.
    pub(crate) fn add_domain<C>(
        &mut self,
        origin: &Origin,
        domain: &str,
        descriptors: Vec<C>,
        mut convert: impl FnMut(C) -> Result<RawDescriptor<C>, String>,
    ) -> Result<(), ConfigError> {
        if domain.is_empty() {
            return Err(config_error(origin, "missing `domain`"));
        }
        if self.tree.find_domain(domain).is_some() && !self.options.merge_domains {
            let problem =
                format!("duplicate domain `{domain}`; define it once, or set MERGE_DOMAIN_CONFIG=true");
            return Err(config_error(origin, problem));
        }
        let mut pending = vec![(self.tree.add_domain(domain), 1, descriptors)];
        while let Some((parent, depth, children)) = pending.pop() {
            for child in children {
                let added = convert(child).and_then(|raw| self.add_descriptor(parent, depth, raw));
                let (id, children) = added.map_err(|problem| ConfigError {
                    key: rule_name(&self.tree.path_from_root(parent)),
                    ..config_error(origin, problem)
                })?;
                pending.push((id, depth + 1, children));
            }
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> DescriptorTree {
        self.tree
    }

    fn add_descriptor<C>(
        &mut self,
        parent: NodeId,
        depth: usize,
        raw: RawDescriptor<C>,
    ) -> Result<(NodeId, Vec<C>), String> {
        let (mut descriptor, limit) = (raw.descriptor, raw.limit);
        self.descriptor_count += 1;
        if self.descriptor_count > DESCRIPTORS_MAX || depth > DESCRIPTOR_ENTRIES_MAX {
            let problem =
                format!("more than {DESCRIPTORS_MAX} descriptors or {DESCRIPTOR_ENTRIES_MAX} levels");
            return Err(problem);
        }
        if descriptor.key.is_empty() {
            return Err("a descriptor has no `key`".to_owned());
        }
        descriptor.value = descriptor.value.filter(|value| !value.is_empty());
        let entry = match &descriptor.value {
            Some(value) => format!("{}={value}", descriptor.key),
            None => descriptor.key.clone(),
        };
        let invalid = |problem: &str| format!("descriptor `{}`: {problem}", truncated(&entry));
        if descriptor.share_threshold && !entry.contains('*') {
            return Err(invalid("`share_threshold` requires a value with `*`"));
        }
        let policy = limit.map(|limit| self.build_limit_policy(parent, &descriptor, limit));
        descriptor.policy = policy.transpose().map_err(|problem| invalid(&problem))?;
        let added = self.tree.add_child(parent, descriptor);
        let id = added.map_err(|DuplicateDescriptorError| invalid("defined twice"))?;
        Ok((id, raw.children))
    }

    fn build_limit_policy(
        &mut self,
        parent: NodeId,
        descriptor: &Descriptor,
        limit: RawLimit,
    ) -> Result<LimitPolicy, String> {
        let (unit, policy) = (limit.unit, limit.policy);
        let is_invalid = |name: &String| name.is_empty() || *name == policy.name;
        if policy.replaced_limit_names.iter().any(is_invalid) {
            return Err("each entry of `replaces` must name another limit".to_owned());
        }
        let hits = Limit::try_new(limit.requests_per_unit.into());
        let limit = match (limit.unlimited, Unit::from_name(&unit), hits) {
            (true, None, _) => ConfiguredLimit::Unlimited,
            (true, Some(_), _) => return Err("`unit` cannot be combined with `unlimited`".to_owned()),
            (false, None, _) => {
                let unit = truncated(&unit);
                let problem =
                    format!("invalid unit `{unit}`; use second, minute, hour, day, week, month or year");
                return Err(problem);
            }
            (false, Some(unit), None) => ConfiguredLimit::Zero(unit.period(self.options.month_length)),
            (false, Some(unit), Some(limit)) => {
                let mut path = self.tree.path_from_root(parent);
                path.push(descriptor);
                let period = unit.period(self.options.month_length);
                let mut rule = Rule::new(rule_name(&path), [WindowLimit { limit, period }]);
                rule.count_by = CountBy::Descriptor;
                self.tree.add_rule(rule)
            }
        };
        Ok(LimitPolicy { limit, ..policy })
    }
}

/// Names a rule as `weir run` does, such as `edge/path=%2Flogin/remote_address`.
fn rule_name(path: &[&Descriptor]) -> String {
    let parts = path.iter().map(|Descriptor { key, value, .. }| match value {
        Some(value) => format!("{}={}", DomainConfig::escape(key), DomainConfig::escape(value)),
        None => DomainConfig::escape(key),
    });
    let mut name = parts.collect::<Vec<_>>().join("/");
    if name.len() > RULE_NAME_BYTES_MAX {
        let hash = Sha256::digest(&name);
        name.truncate(RULE_NAME_BYTES_MAX);
        name.push('~');
        for byte in &hash[..16] {
            write!(name, "{byte:02x}").expect("writing to a String cannot fail");
        }
    }
    name
}

pub(crate) fn config_error(origin: &Origin, problem: impl Into<String>) -> ConfigError {
    ConfigError {
        origin: origin.clone(),
        key: String::new(),
        problem: problem.into(),
        remedy: String::new(),
    }
}

/// A new configuration, or the reason why it was rejected.
pub type ConfigUpdate = Result<DescriptorTree, ConfigError>;

/// Returns the origin of an error that has no line in the file `name`.
pub(super) fn file_origin(name: &str) -> Origin {
    Origin::File {
        file: name.into(),
        line: 0,
        column: 0,
    }
}
