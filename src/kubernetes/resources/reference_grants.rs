//! Evaluates `ReferenceGrant`s, which permit references across namespaces. A grant applies to targets in its own namespace.

use std::collections::BTreeMap;

use super::kind::Kind;
use super::objects::{Name, Objects};
use super::spec::gateway::ReferenceGrantSpec;

/// All `ReferenceGrant`s, by their namespace.
pub(crate) struct ReferenceGrants(BTreeMap<String, Vec<ReferenceGrantSpec>>);

impl ReferenceGrants {
    pub(crate) fn read(objects: &Objects, notes: &mut Vec<String>) -> Self {
        let mut grants = BTreeMap::<_, Vec<_>>::new();
        for grant in objects.parse_all(Kind::ReferenceGrant, notes) {
            let namespace = grant.name.namespace.clone();
            grants.entry(namespace).or_default().push(grant.spec);
        }
        Self(grants)
    }

    /// Whether objects of the kind `from` in `namespace` may refer to the `target` of the kind `to`.
    pub(crate) fn permits(&self, (from, namespace): (Kind, &str), to: Kind, target: &Name) -> bool {
        let (from, to) = (from.resource(), to.resource());
        let mut grants = self.0.get(&target.namespace).into_iter().flatten();
        target.namespace == namespace
            || grants.any(|grant| {
                let is_from = grant.from.iter().any(|granted| {
                    granted.group == from.group && granted.kind == from.kind && granted.namespace == namespace
                });
                let is_to = grant.to.iter().any(|granted| {
                    let has_name = granted.name.as_ref().is_none_or(|name| *name == target.name);
                    granted.group == to.group && granted.kind == to.kind && has_name
                });
                is_from && is_to
            })
    }
}
