//! The statuses of `BackendTLSPolicy` objects, with an entry for each Gateway that uses their Services.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::attachment::Attachment;
use super::gateways::{Gateway, INGRESS_GATEWAY};
use super::services::ingress_service_name;
use crate::backend::{TlsPolicies, TlsPolicy, is_service};
use crate::options::Options;
use crate::report::{ANCESTORS_MAX, Condition, StatusEntry, StatusUpdate, multi_controller_status};
use crate::resources::{GATEWAY_API_GROUP, Kind, Name};
use crate::route_model::Route;

/// Returns the status of `policy`, with an entry for each of `gateways`. Returns `None` if Weir has no entries to write or
/// remove.
fn policy_status<'g>(
    policy: &TlsPolicy<'_>,
    gateways: impl Iterator<Item = &'g Gateway<'g>>,
    options: &Options,
) -> Option<StatusUpdate<Value>> {
    let entries = gateways.take(ANCESTORS_MAX).map(|gateway| {
        let name = gateway.object.name;
        // The Gateway that all Ingresses share is not a Kubernetes object, so the status names its Service instead.
        let (group, kind, name, controller) = match name.name == INGRESS_GATEWAY {
            true => ("", "Service", &ingress_service_name(options), &options.controller),
            false => (GATEWAY_API_GROUP, "Gateway", name, &gateway.controller_name),
        };
        let ancestor = json!({"group": group, "kind": kind, "namespace": name.namespace, "name": name.name});
        let accepted = Condition::new("Accepted", policy.rejection());
        let resolved = Condition::new("ResolvedRefs", policy.unresolved_ref.as_ref());
        StatusEntry {
            controller: controller.clone(),
            reference: ancestor,
            conditions: vec![accepted, resolved],
        }
    });
    let object = (policy.object.name, &policy.object.metadata);
    let current = policy.object.status.to_value();
    multi_controller_status(Kind::BackendTlsPolicy, object, current, entries, options)
}

impl TlsPolicies<'_> {
    /// Returns the statuses of the policies, with an entry for each Gateway that routes to their Services.
    pub(crate) fn statuses(
        &self,
        routes: &[Route<'_>],
        attachments: &[Vec<Attachment>],
        gateways: &[Gateway<'_>],
        options: &Options,
    ) -> Vec<StatusUpdate<Value>> {
        let mut ancestors = BTreeMap::<&Name, BTreeSet<usize>>::new();
        for (route, attachments) in routes.iter().zip(attachments) {
            let indexes = attachments.iter().filter(|one| one.listener_indexes.is_ok());
            let indexes: Vec<usize> = indexes.map(|attachment| attachment.gateway_index).collect();
            for service in &route.referenced_services {
                ancestors.entry(service).or_default().extend(&indexes);
            }
        }
        let status = |policy: &TlsPolicy<'_>| {
            let targets = policy.object.spec.target_refs.iter();
            let targets = targets.filter(|target| is_service(target));
            let services = targets.map(|target| Name::new(&*policy.object.name.namespace, &*target.name));
            let indexes = services.filter_map(|service| ancestors.get(&service));
            let indexes: BTreeSet<usize> = indexes.flatten().copied().collect();
            let users = indexes.into_iter().map(|index| &gateways[index]);
            policy_status(policy, users, options)
        };
        self.policies.iter().filter_map(status).collect()
    }
}
