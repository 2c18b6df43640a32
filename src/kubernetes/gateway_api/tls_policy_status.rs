//! The statuses of `BackendTLSPolicy` objects, with an entry for each Gateway that uses their Services.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::attachment::Attachment;
use super::gateways::{Gateway, INGRESSES};
use super::services::of_ingresses;
use crate::backend::{Policies, Policy, is_service};
use crate::options::Options;
use crate::report::{ANCESTORS_MAX, Condition, Entry, Status, shared_status};
use crate::resources::{GATEWAY_API, Kind, Name};
use crate::route_model::Route;

/// That of a policy for `gateways`; `None` where there are none, and were none.

fn policy_status<'g>(
    policy: &Policy<'_>,
    gateways: impl Iterator<Item = &'g Gateway<'g>>,
    options: &Options,
) -> Option<Status<Value>> {
    let entries = gateways.take(ANCESTORS_MAX).map(|gateway| {
        let name = gateway.object.name;
        // The Gateway of the Ingresses is no object, so their Service stands for it.
        let (group, kind, name, controller) = match name.name == INGRESSES {
            true => ("", "Service", &of_ingresses(options), &options.controller),
            false => (GATEWAY_API, "Gateway", name, &gateway.controller),
        };
        let ancestor = json!({"group": group, "kind": kind, "namespace": name.namespace, "name": name.name});
        let conditions = vec![
            Condition::of("Accepted", policy.refused()),
            Condition::of("ResolvedRefs", policy.unresolved.as_ref()),
        ];
        Entry {
            controller: controller.clone(),
            reference: ancestor,
            conditions,
        }
    });
    let object = (policy.object.name, &policy.object.metadata);
    let known = policy.object.status.to_value();
    shared_status(Kind::BackendTlsPolicy, object, known, entries, options)
}

impl Policies<'_> {
    /// The statuses of the policies, which speak of each Gateway whose routes lead to their Services.
    pub(crate) fn statuses(
        &self,
        routes: &[Route<'_>],
        attachments: &[Vec<Attachment>],
        gateways: &[Gateway<'_>],
        options: &Options,
    ) -> Vec<Status<Value>> {
        let mut ancestors = BTreeMap::<&Name, BTreeSet<usize>>::new();
        for (route, attachments) in routes.iter().zip(attachments) {
            let places = attachments.iter().filter(|one| one.listeners.is_ok());
            let places: Vec<usize> = places.map(|attachment| attachment.gateway).collect();
            for service in &route.services {
                ancestors.entry(service).or_default().extend(&places);
            }
        }
        let status = |policy: &Policy<'_>| {
            let targets = policy.object.spec.target_refs.iter();
            let targets = targets.filter(|target| is_service(target));
            let services = targets.map(|target| Name::new(&*policy.object.name.namespace, &*target.name));
            let places: BTreeSet<usize> = services
                .filter_map(|service| ancestors.get(&service))
                .flatten()
                .copied()
                .collect();
            let of_places = places.into_iter().map(|place| &gateways[place]);
            policy_status(policy, of_places, options)
        };
        self.policies.iter().filter_map(status).collect()
    }
}
