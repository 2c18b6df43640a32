//! Records the targets of all policies in an annotation of one of Weir's Services.
//!
//! A node starts without the permission to list `RoutePolicy` objects, because the roles of earlier releases lack it. It must then
//! close the routes that have a policy, and only those. Every node can list Services.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::options::Options;
use crate::resources::{Kind, Name, ObjectKey, Objects, origin};

const ANNOTATION: &str = "weir-gateway.github.io/route-policy-targets";

/// Half of the size that Kubernetes allows for all annotations of an object. A larger record is replaced by [`ALL_TARGETS`].
const ANNOTATION_BYTES_MAX: usize = 128 << 10;
const ALL_TARGETS: &str = "*";

/// The `NAMESPACE/NAME` of the policies of each target, by its `KIND NAMESPACE/NAME`.
#[derive(Clone, Default)]
pub(super) struct RecordedTargets(BTreeMap<String, BTreeSet<String>>);

impl RecordedTargets {
    /// Returns the recorded targets whose policies are missing from `objects` because the node could not list them.
    pub(super) fn of_unlisted_policies(objects: &Objects, options: &Options) -> Self {
        let mut recorded = Self::default();
        if !objects.may_lack_route_policies {
            return recorded;
        }
        let known: BTreeSet<_> = objects
            .iter(Kind::RoutePolicy)
            .map(|(name, _)| name.to_string())
            .collect();
        let labels = options.service_labels();
        let records = objects
            .iter(Kind::Service)
            .filter(|(name, _)| name.namespace == options.namespace)
            .filter_map(|(_, service)| service.metadata())
            .filter(|metadata| {
                labels
                    .iter()
                    .all(|(key, value)| metadata.labels.get(key) == Some(value))
            })
            .filter_map(|metadata| {
                serde_json::from_str(metadata.annotations.get(ANNOTATION)?)
                    .map(Self)
                    .ok()
            });
        for (target, policies) in records.flat_map(|record| record.0) {
            if !policies.is_subset(&known) {
                recorded.0.entry(target).or_default().extend(policies);
            }
        }
        recorded
    }

    pub(super) fn contains(&self, kind: Kind, name: &Name) -> bool {
        !self.0.is_empty()
            && (self.0.contains_key(ALL_TARGETS) || self.0.contains_key(&origin(kind, name).to_string()))
    }

    pub(super) fn insert(&mut self, (kind, name): &ObjectKey, policy: &Name) {
        self.0
            .entry(origin(*kind, name).to_string())
            .or_default()
            .insert(policy.to_string());
    }

    /// Stores the record on the first of `services`. A Gateway cannot set the annotation through its `infrastructure`.
    pub(super) fn annotate(&self, services: &mut [Value]) {
        for annotations in services
            .iter_mut()
            .filter_map(|one| one["metadata"]["annotations"].as_object_mut())
        {
            annotations.remove(ANNOTATION);
        }
        if let Some(first) = services.first_mut().filter(|_| !self.0.is_empty()) {
            let mut text = json!(self.0).to_string();
            if text.len() > ANNOTATION_BYTES_MAX {
                text = json!({ALL_TARGETS: [ALL_TARGETS]}).to_string();
            }
            first["metadata"]["annotations"][ANNOTATION] = text.into();
        }
    }
}
