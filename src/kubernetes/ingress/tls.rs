//! The certificates of the listener that all Ingresses share.

use std::collections::{BTreeMap, BTreeSet};

use super::{Ingress, Ingresses, Told};
use crate::certificates::{Certificate, Keychain};
use crate::hostname::Hostname;
use crate::objects::{Kind, Name};
use crate::types::Reference;

impl Ingresses<'_> {
    /// The default certificate, which must come first, and those that they name. Reports TLS hosts that have neither.
    pub(crate) fn certificates(
        &self,
        keychain: Keychain<'_>,
        default: Option<&Name>,
        told: &mut Told,
    ) -> Vec<Certificate> {
        let mut certificates = self.own_certificates(keychain, told);
        let default = default.map(|name| {
            let reference = Reference {
                name: name.name.clone(),
                ..Reference::default()
            };
            keychain.certificate(&reference, &name.namespace)
        });
        let remedy = match default {
            Some(Ok(default)) => {
                certificates.insert(0, default);
                return certificates;
            }
            Some(Err(problem)) => format!(
                "`kubernetes.default_certificate` is unusable: {}",
                problem.message
            ),
            None => "set `secretName` or `kubernetes.default_certificate`".to_owned(),
        };
        let served: Vec<_> = certificates.iter().flat_map(|one| &one.hosts).collect();
        let is_served = |host: &String| {
            Hostname::read(host).is_some_and(|host| served.iter().any(|one| one.covers(&host)))
        };
        for Ingress { object, ways, .. } in self.0.iter().filter(|ingress| !ingress.ways.is_passthrough) {
            let mut hosts = object.spec.rules.iter().map(|rule| &rule.host);
            if ways.is_nginx && ways.is_https_forced && object.spec.tls.is_empty() && !hosts.all(is_served) {
                let message = format!(
                    "HTTP is redirected to HTTPS, but a host has no certificate; {remedy}, or `proxy.trusted_proxies` if a load balancer terminates TLS"
                );
                told.push(((Kind::Ingress, object.name.clone()), message));
            }
            for tls in object.spec.tls.iter().filter(|tls| tls.secret_name.is_empty()) {
                if tls.hosts.is_empty() || !tls.hosts.iter().all(is_served) {
                    let message = format!("a `tls` entry has no certificate; {remedy}");
                    told.push(((Kind::Ingress, object.name.clone()), message));
                }
            }
        }
        certificates
    }

    /// The certificates that they name, each for the hosts that no older one has.
    fn own_certificates(&self, keychain: Keychain<'_>, told: &mut Told) -> Vec<Certificate> {
        let mut taken = BTreeSet::<Hostname>::new();
        // Only a namespace with a rule for a host may set its certificate, if there is such a namespace.
        let mut users = BTreeMap::<&str, BTreeSet<&str>>::new();
        for Ingress { object, .. } in &self.0 {
            for rule in &object.spec.rules {
                users
                    .entry(&*rule.host)
                    .or_default()
                    .insert(&*object.name.namespace);
            }
        }
        let (mut certificates, mut by_own_names) = (Vec::new(), Vec::new());
        for ingress in &self.0 {
            let name = ingress.object.name;
            for tls in ingress
                .object
                .spec
                .tls
                .iter()
                .filter(|tls| !tls.secret_name.is_empty())
            {
                let reference = Reference {
                    name: tls.secret_name.clone(),
                    ..Reference::default()
                };
                let is_own = |host: &&String| {
                    users
                        .get(host.as_str())
                        .is_none_or(|all| all.contains(&*name.namespace))
                };
                let hosts: BTreeSet<_> = tls
                    .hosts
                    .iter()
                    .filter(is_own)
                    .filter_map(|host| Hostname::read(host))
                    .collect();
                let hosts: Vec<_> = hosts.into_iter().filter(|host| !taken.contains(host)).collect();
                if hosts.is_empty() && !tls.hosts.is_empty() {
                    continue;
                }
                match keychain.certificate(&reference, &name.namespace) {
                    Ok(certificate) => {
                        taken.extend(hosts.iter().cloned());
                        // ingress-nginx also uses it for an unlisted host that it is valid for.
                        if ingress.ways.is_nginx && !hosts.is_empty() && ingress.has_unlisted_host() {
                            by_own_names.push(certificate.clone());
                        }
                        certificates.push(Certificate { hosts, ..certificate });
                    }
                    Err(problem) => told.push(((Kind::Ingress, name.clone()), problem.message)),
                }
            }
        }
        certificates.append(&mut by_own_names);
        certificates
    }
}

impl Ingress<'_> {
    /// Whether a rule has a host that no `tls` entry lists.
    fn has_unlisted_host(&self) -> bool {
        let spec = &self.object.spec;
        let is_listed = |host: &String| spec.tls.iter().any(|tls| tls.hosts.contains(host));
        spec.rules.iter().any(|rule| !is_listed(&rule.host))
    }
}
