//! Decides which namespaces may use a host: `kubernetes.shared_hosts` and `kubernetes.exclusive_hosts`.

use std::collections::BTreeMap;

use super::attachment::Attachment;
use super::gateways::Gateway;
use crate::options::Options;
use crate::resources::Hostname;
use crate::route_model::Route;

/// The operator's rules for hosts that objects of several namespaces use.
pub(crate) struct HostSharingPolicy {
    shared_hosts: Vec<Hostname>,
    pub(crate) has_exclusive_hosts: bool,
}

impl HostSharingPolicy {
    pub(crate) fn new(options: &Options) -> Self {
        let read = |text: &String| Hostname::parse(text).or((text == "*").then_some(Hostname::Any));
        Self {
            shared_hosts: options.shared_hosts.iter().filter_map(read).collect(),
            has_exclusive_hosts: options.has_exclusive_hosts,
        }
    }

    /// Returns the tenant that `namespace` belongs to on `host`. Normally each namespace is a separate tenant. On a shared
    /// host, all namespaces form one tenant, named by the empty string.
    pub(crate) fn tenant_on_host<'n>(&self, host: &Hostname, namespace: &'n str) -> &'n str {
        if self.shared_hosts.iter().any(|shared| shared.covers(host)) {
            ""
        } else {
            namespace
        }
    }

    /// Returns the tenant of `namespace` on the `host` of an Ingress rule.
    pub(crate) fn tenant_on_host_name<'n>(&self, host: &str, namespace: &'n str) -> &'n str {
        if self.shared_hosts.is_empty() {
            return namespace;
        }
        self.tenant_on_host(&Hostname::parse(host).unwrap_or(Hostname::Any), namespace)
    }
}

/// The tenant that first claimed each host.
#[derive(Default)]
pub(crate) struct HostOwners<'n>(BTreeMap<Hostname, &'n str>);

impl<'n> HostOwners<'n> {
    /// Returns the owner of `host` if it is a tenant other than `tenant`. If the host itself has no owner, uses the owner of
    /// the nearest wildcard that covers it.
    pub(crate) fn conflicting_owner(&self, host: &Hostname, tenant: &str) -> Option<&'n str> {
        let wildcards = host.covering_wildcards();
        let mut candidates = std::iter::once(host).chain(&wildcards);
        let owner = candidates.find_map(|one| self.0.get(one)).copied();
        owner.filter(|owner| *owner != tenant && !tenant.is_empty() && !owner.is_empty())
    }

    pub(crate) fn claim(&mut self, host: Hostname, tenant: &'n str) {
        if self.conflicting_owner(&host, tenant).is_none() {
            self.0.entry(host).or_insert(tenant);
        }
    }
}

/// Removes a hostname from a route if an older route of another namespace uses that hostname on the same Gateway.
pub(crate) fn enforce_host_ownership(
    routes: &mut [Route<'_>],
    (gateways, attachments): (&[Gateway<'_>], &[Vec<Attachment>]),
    options: &Options,
) {
    let tenancy = HostSharingPolicy::new(options);
    let mut owners: Vec<_> = gateways.iter().map(|_| HostOwners::default()).collect();
    let mut by_age: Vec<_> = routes.iter_mut().zip(attachments).collect();
    by_age.sort_by_cached_key(|(route, _)| (route.metadata.creation_timestamp.clone(), route.name));
    for (route, attachments) in by_age {
        let namespace = &*route.name.namespace;
        for written in std::mem::take(&mut route.hostnames) {
            let mut hosts = Vec::new();
            for attachment in attachments {
                let listeners = attachment.listener_indexes.iter().flatten();
                let listeners = listeners.map(|index| &gateways[attachment.gateway_index].listeners[*index]);
                let served = listeners.filter_map(|listener| written.intersection(&listener.hostname));
                for host in served {
                    let tenant = tenancy.tenant_on_host(host, namespace);
                    hosts.push((attachment.gateway_index, host.clone(), tenant));
                }
            }
            let conflict = hosts.iter().find_map(|(gateway, host, tenant)| {
                Some((host, owners[*gateway].conflicting_owner(host, tenant)?))
            });
            if let Some((host, owner)) = conflict {
                route.warnings.push(format!(
                    "host `{host}` is not served, because `kubernetes.exclusive_hosts` reserves it for namespace `{owner}`"
                ));
                continue;
            }
            for (gateway, host, tenant) in hosts {
                owners[gateway].claim(host, tenant);
            }
            route.hostnames.push(written);
        }
    }
}
