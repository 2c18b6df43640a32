//! The configured descriptors, and how a request's descriptor is matched against them. Does no I/O.
//!
//! Matching follows envoyproxy/ratelimit (`GetLimit` in src/config/config_impl.go): for each entry an exact value wins,
//! then patterns in configuration order, then the key alone. There is no backtracking, and a limit applies only to
//! descriptors that end at its level.
//!
//! Nodes are stored flat and nothing recurses, because Envoy Gateway can nest over a thousand levels.

use std::borrow::Cow;
use std::collections::HashMap;

use serde_json::{Map, Value};
use weir_config::{DescriptorConfig, DescriptorLimit, DomainConfig};
use weir_core::{Period, Rule};

use super::wildcard::Pattern;

/// The key and value of one descriptor entry.
pub(crate) type Entry = (String, String);

/// The descriptors of all domains.
#[derive(Debug, Default)]
pub struct DescriptorTree {
    domains: HashMap<String, NodeId>,
    nodes: Vec<Node>,
    rules: Vec<Rule>,
}

/// A domain or descriptor in a [`DescriptorTree`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeId(usize);

/// One configured descriptor, without its children. The key of a domain is its name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Descriptor {
    pub(crate) key: String,
    pub(crate) value: Option<String>,
    pub(crate) share_threshold: bool,
    pub(crate) value_to_metric: bool,
    pub(crate) policy: Option<LimitPolicy>,
}

/// The limit of a descriptor and its options.
#[derive(Clone, Debug, Default)]
pub(crate) struct LimitPolicy {
    pub(crate) limit: ConfiguredLimit,
    /// The name that callers see, and that `replaces` refers to.
    pub(crate) name: String,
    pub(crate) replaced_limit_names: Vec<String>,
    pub(crate) shadow_mode: bool,
    pub(crate) quota_mode: bool,
    pub(crate) detailed_metric: bool,
    pub(crate) metadata: Map<String, Value>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ConfiguredLimit {
    #[default]
    Unlimited,
    /// Zero requests per period.
    Zero(Period),
    /// An index into [`DescriptorTree::rules`].
    RuleIndex(usize),
}

#[derive(Debug)]
struct Node {
    parent: Option<NodeId>,
    descriptor: Descriptor,
    /// Whether this descriptor or an ancestor has `share_threshold`.
    has_or_inherits_share_threshold: bool,
    children_by_key: HashMap<String, ChildrenByValue>,
    wildcard_children: Vec<(Wildcard, NodeId)>,
}

/// The children of a node that have the same key, indexed by value.
#[derive(Debug, Default)]
struct ChildrenByValue {
    by_exact_value: HashMap<String, NodeId>,
    any_value: Option<NodeId>,
}

#[derive(Debug)]
enum Wildcard {
    Value {
        key: String,
        pattern: Pattern,
    },
    /// A pattern that is matched against the key and the value joined by `_`. Used when the key also contains a wildcard.
    KeyAndValue(Pattern),
}

/// The error for a descriptor whose key and value equal those of a sibling.
#[derive(Debug)]
pub(crate) struct DuplicateDescriptorError;

impl DescriptorTree {
    /// Builds the tree of a Weir configuration, which has been validated.
    pub(crate) fn from_config(domains: &[DomainConfig]) -> Self {
        let mut tree = Self::default();
        for domain in domains {
            let root = tree.add_domain(&domain.name);
            let mut pending = vec![(root, &domain.descriptors)];
            while let Some((parent, children)) = pending.pop() {
                for child in children {
                    let descriptor = tree.convert_descriptor(child);
                    let added = tree.add_child(parent, descriptor).ok();
                    pending.extend(added.map(|id| (id, &child.descriptors)));
                }
            }
        }
        tree
    }

    fn convert_descriptor(&mut self, config: &DescriptorConfig) -> Descriptor {
        let limit = match &config.limit {
            DescriptorLimit::None => None,
            DescriptorLimit::Unlimited => Some((ConfiguredLimit::Unlimited, &None)),
            DescriptorLimit::Nothing { period, name } => Some((ConfiguredLimit::Zero(*period), name)),
            DescriptorLimit::Rule { rule, name } => Some((self.add_rule(Rule::clone(rule)), name)),
        };
        Descriptor {
            key: config.key.clone(),
            value: config.value.clone(),
            share_threshold: config.options.share_threshold,
            value_to_metric: false,
            policy: limit.map(|(amount, name)| LimitPolicy {
                limit: amount,
                name: name.clone().unwrap_or_default(),
                replaced_limit_names: config.options.replaces.clone(),
                shadow_mode: config.shadow,
                quota_mode: config.options.quota_mode,
                ..LimitPolicy::default()
            }),
        }
    }

    /// Returns the domain `name`, after adding it if it is new.
    pub(crate) fn add_domain(&mut self, name: &str) -> NodeId {
        self.find_domain(name).unwrap_or_else(|| {
            let descriptor = Descriptor {
                key: name.to_owned(),
                ..Descriptor::default()
            };
            let id = self.push_node(None, descriptor);
            self.domains.insert(name.to_owned(), id);
            id
        })
    }

    pub(crate) fn add_rule(&mut self, rule: Rule) -> ConfiguredLimit {
        self.rules.push(rule);
        ConfiguredLimit::RuleIndex(self.rules.len() - 1)
    }

    /// Adds `descriptor` as the last child of `parent`.
    pub(crate) fn add_child(
        &mut self,
        parent: NodeId,
        descriptor: Descriptor,
    ) -> Result<NodeId, DuplicateDescriptorError> {
        let id = NodeId(self.nodes.len());
        let node = &mut self.nodes[parent.0];
        let values = node.children_by_key.entry(descriptor.key.clone()).or_default();
        match &descriptor.value {
            None if values.any_value.is_none() => values.any_value = Some(id),
            // A pattern is also indexed as an exact value, because Envoy Gateway sends the `*` of a wildcard host name
            // literally.
            Some(value) if !values.by_exact_value.contains_key(value) => {
                values.by_exact_value.insert(value.clone(), id);
            }
            _ => return Err(DuplicateDescriptorError),
        }
        node.wildcard_children
            .extend(Wildcard::new(&descriptor).map(|wildcard| (wildcard, id)));
        Ok(self.push_node(Some(parent), descriptor))
    }

    fn push_node(&mut self, parent: Option<NodeId>, descriptor: Descriptor) -> NodeId {
        self.nodes.push(Node {
            parent,
            has_or_inherits_share_threshold: descriptor.share_threshold
                || parent.is_some_and(|id| self.nodes[id.0].has_or_inherits_share_threshold),
            descriptor,
            children_by_key: HashMap::new(),
            wildcard_children: Vec::new(),
        });
        NodeId(self.nodes.len() - 1)
    }

    /// The rules that count the limits of the descriptors.
    #[must_use]
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    pub(crate) fn has_domains(&self) -> bool {
        !self.domains.is_empty()
    }

    pub(crate) fn find_domain(&self, name: &str) -> Option<NodeId> {
        self.domains.get(name).copied()
    }

    /// Returns the descriptor whose limit applies to `entries`.
    pub(crate) fn find_limit(&self, domain: NodeId, entries: &[Entry]) -> Option<(NodeId, &LimitPolicy)> {
        let mut entries = entries.iter();
        let id = entries.try_fold(domain, |parent, entry| self.find_child(parent, entry))?;
        Some((id, self.nodes[id.0].descriptor.policy.as_ref()?))
    }

    fn find_child(&self, parent: NodeId, (key, value): &Entry) -> Option<NodeId> {
        let node = &self.nodes[parent.0];
        let values = node.children_by_key.get(key);
        let by_pattern = || {
            let mut patterns = node.wildcard_children.iter();
            patterns.find_map(|(wildcard, id)| wildcard.matches(key, value).then_some(*id))
        };
        let exact = values.and_then(|values| values.by_exact_value.get(value).copied());
        exact.or_else(by_pattern).or_else(|| values?.any_value)
    }

    /// Returns the domain and the descriptors down to `id`.
    pub(crate) fn path_from_root(&self, id: NodeId) -> Vec<&Descriptor> {
        let upwards = std::iter::successors(Some(id), |id| self.nodes[id.0].parent);
        let mut path: Vec<_> = upwards.map(|id| &self.nodes[id.0].descriptor).collect();
        path.reverse();
        path
    }

    /// Returns the entries that identify the counter for a request whose `entries` matched the descriptor `id`. At a level with
    /// `share_threshold`, the configured pattern replaces the request's value.
    pub(crate) fn counter_key_entries<'e>(&self, id: NodeId, entries: &'e [Entry]) -> Cow<'e, [Entry]> {
        if !self.nodes[id.0].has_or_inherits_share_threshold {
            return Cow::Borrowed(entries);
        }
        let levels = entries.iter().zip(self.path_from_root(id).into_iter().skip(1));
        let counted = levels.map(|((key, value), descriptor)| match descriptor.share_threshold {
            true => (key.clone(), descriptor.value.clone().unwrap_or_default()),
            false => (key.clone(), value.clone()),
        });
        counted.collect()
    }

    /// Returns every descriptor that has a limit.
    pub(crate) fn policies(&self) -> impl Iterator<Item = (NodeId, &LimitPolicy)> {
        let nodes = self.nodes.iter().enumerate();
        nodes.filter_map(|(index, node)| Some((NodeId(index), node.descriptor.policy.as_ref()?)))
    }
}

impl Wildcard {
    fn new(descriptor: &Descriptor) -> Option<Self> {
        let Descriptor { key, value, .. } = descriptor;
        match value {
            Some(value) if !key.contains('*') => Some(Self::Value {
                key: key.clone(),
                pattern: Pattern::new(value)?,
            }),
            Some(value) => Pattern::new(&format!("{key}_{value}")).map(Self::KeyAndValue),
            None => Pattern::new(key).map(Self::KeyAndValue),
        }
    }

    fn matches(&self, key: &str, value: &str) -> bool {
        match self {
            Self::Value { key: own, pattern } => own == key && pattern.matches(value),
            Self::KeyAndValue(pattern) => pattern.matches(&format!("{key}_{value}")),
        }
    }
}
