//! Selects the certificates of the listener that all Ingresses share.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::maxima;

use super::hosts::Hosts;
use super::ingresses::Ingresses;
use super::resource::Ingress;
use crate::gateway_api::{HostOwners, HostSharingPolicy};
use crate::report::Diagnostics;
use crate::resources::{Certificate, CertificateLoader, Hostname, Kind, Name};

impl Ingresses<'_> {
    /// Returns the default certificate, which must come first, and the certificates that the Ingresses name. Warns about TLS
    /// hosts that have neither.
    pub(crate) fn certificates(
        &self,
        keychain: CertificateLoader<'_>,
        default: Option<&Name>,
        diagnostics: &mut Diagnostics,
    ) -> Vec<Certificate> {
        let mut certificates = self.referenced_certificates(keychain, default.is_some(), diagnostics);
        let default = default.map(|name| keychain.load_from_secret(name));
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
        let served: BTreeSet<_> = certificates.iter().flat_map(|one| &one.hosts).collect();
        let is_served = |host: &String| {
            Hostname::parse(host).is_some_and(|host| {
                served.contains(&host) || host.covering_wildcards().iter().any(|one| served.contains(one))
            })
        };
        let terminating = self.all.iter().filter(|ingress| !ingress.options.is_passthrough);
        for Ingress { object, options, .. } in terminating {
            let mut hosts = object.spec.rules.iter().map(|rule| &rule.host);
            if options.is_nginx_class
                && options.is_https_forced
                && object.spec.tls.is_empty()
                && !hosts.all(is_served)
            {
                let message = format!(
                    "HTTP is redirected to HTTPS, but a host has no certificate; {remedy}, or `proxy.trusted_proxies` if a load balancer terminates TLS"
                );
                diagnostics.warn((Kind::Ingress, object.name.clone()), message);
            }
            for tls in object.spec.tls.iter().filter(|tls| tls.secret_name.is_empty()) {
                if tls.hosts.is_empty() || !tls.hosts.iter().all(is_served) {
                    let message = format!("a `tls` entry has no certificate; {remedy}");
                    diagnostics.warn((Kind::Ingress, object.name.clone()), message);
                }
            }
        }
        certificates
    }

    /// Returns the certificates that the Ingresses reference, oldest first. If several certificates are listed for one host,
    /// the oldest is served.
    fn referenced_certificates(
        &self,
        keychain: CertificateLoader<'_>,
        has_default: bool,
        diagnostics: &mut Diagnostics,
    ) -> Vec<Certificate> {
        let mut claims = CertificateClaims::new(self, has_default);
        let mut secrets = BTreeMap::new();
        let (mut certificates, mut for_unlisted) = (Certificates::default(), BTreeMap::new());
        for ingress in &self.all {
            let name = ingress.object.name;
            claims.claim_hosts(ingress);
            let sections = ingress.object.spec.tls.iter();
            for tls in sections.filter(|tls| !tls.secret_name.is_empty()) {
                let permitted = |host: &String| claims.permitted_host(ingress, host);
                let hosts: BTreeSet<_> = tls.hosts.iter().filter_map(permitted).collect();
                if hosts.is_empty() && !tls.hosts.is_empty() {
                    continue;
                }
                let secret = Name::new(&*name.namespace, &*tls.secret_name);
                let load = || keychain.load_from_secret(&secret);
                let certificate = match secrets.entry(secret.clone()).or_insert_with(load) {
                    Ok(certificate) => &*certificate,
                    Err(problem) => {
                        diagnostics.warn(ingress.key(), &problem.message);
                        continue;
                    }
                };
                // ingress-nginx also uses the certificate for an unlisted host that it is valid for.
                if ingress.options.is_nginx_class && !hosts.is_empty() && ingress.has_host_without_tls() {
                    let entry = for_unlisted.entry(secret.clone());
                    entry.or_insert_with(|| (ingress.age_rank, certificate.clone()));
                }
                claims.claimed_hosts.extend(hosts.iter().cloned());
                if !certificates.add(secret, certificate, hosts) {
                    let message =
                        "its certificate is not served: the maximum number of certificates has been reached";
                    diagnostics.warn(ingress.key(), message);
                }
            }
        }
        let mut for_unlisted: Vec<_> = for_unlisted.into_values().collect();
        for_unlisted.sort_by_key(|(age, _)| *age);
        let unlisted = for_unlisted.into_iter().map(|(_, certificate)| certificate);
        certificates.list.extend(unlisted);
        certificates.list
    }
}

/// The certificates of the listener. The hosts of one Secret share an entry.
#[derive(Default)]
struct Certificates {
    list: Vec<Certificate>,
    /// The index of the most recent entry in `list` for each key. The key is the Secret's name and whether the entry's host
    /// list is empty.
    index_by_secret: BTreeMap<(Name, bool), usize>,
}

impl Certificates {
    /// Adds `certificate` for `hosts`. Returns false if the list is full; one entry is reserved for the default certificate.
    fn add(&mut self, secret: Name, certificate: &Certificate, hosts: BTreeSet<Hostname>) -> bool {
        /// The maximum length of a list in a configuration.
        const HOSTS_MAX: usize = 1_000;
        let key = (secret, hosts.is_empty());
        let index = self.index_by_secret.get(&key);
        let existing = index.and_then(|index| self.list.get_mut(*index));
        if let Some(existing) = existing.filter(|existing| existing.hosts.len() + hosts.len() <= HOSTS_MAX) {
            existing.hosts.extend(hosts);
        } else if self.list.len() < maxima::CERTIFICATES_MAX - 1 {
            self.index_by_secret.insert(key, self.list.len());
            self.list.push(Certificate {
                hosts: hosts.into_iter().collect(),
                ..certificate.clone()
            });
        } else {
            return false;
        }
        true
    }
}

/// Decides which Ingress may set the certificate of a host.
struct CertificateClaims<'i> {
    tenancy: &'i HostSharingPolicy,
    hosts: Hosts<'i>,
    has_default: bool,
    /// The namespaces that serve each host.
    host_namespaces: BTreeMap<Hostname, BTreeSet<&'i str>>,
    host_owners: HostOwners<'i>,
    claimed_hosts: BTreeSet<Hostname>,
}

impl<'i> CertificateClaims<'i> {
    fn new(ingresses: &'i Ingresses<'i>, has_default: bool) -> Self {
        let mut users = BTreeMap::<_, BTreeSet<_>>::new();
        for ingress in &ingresses.all {
            for host in ingress.rule_hosts() {
                let namespace = &*ingress.object.name.namespace;
                users.entry(host).or_default().insert(namespace);
            }
        }
        // An alias or redirect does not entitle a namespace to the certificate of a host that an older one serves.
        let mut seen = BTreeSet::new();
        for ingress in &ingresses.all {
            for host in ingress.alias_hosts().filter(|host| !seen.contains(host)) {
                if let Some(users) = users.get_mut(&host) {
                    users.insert(&*ingress.object.name.namespace);
                }
            }
            seen.extend(ingress.rule_hosts());
        }
        Self {
            tenancy: &ingresses.tenancy,
            hosts: Hosts::new(&ingresses.all, &ingresses.tenancy),
            has_default,
            host_namespaces: users,
            host_owners: HostOwners::default(),
            claimed_hosts: BTreeSet::new(),
        }
    }

    fn claim_hosts(&mut self, ingress: &'i Ingress<'i>) {
        let hosts = ingress.rule_hosts().chain(ingress.alias_hosts());
        for host in hosts.filter(|_| self.tenancy.has_exclusive_hosts) {
            let tenant = self.tenancy.tenant_on_host(&host, &ingress.object.name.namespace);
            self.host_owners.claim(host, tenant);
        }
    }

    /// Returns the parsed host `name`, if `ingress` may set its certificate.
    fn permitted_host(&self, ingress: &'i Ingress<'i>, name: &str) -> Option<Hostname> {
        let (host, namespace) = (Hostname::parse(name)?, &*ingress.object.name.namespace);
        let users = self.host_namespaces.get(&host);
        let is_user = users.is_none_or(|users| users.contains(namespace));
        let tenant = self.tenancy.tenant_on_host(&host, namespace);
        let is_reserved = self.host_owners.conflicting_owner(&host, tenant).is_some();
        // A newer namespace must not replace the default or wildcard certificate that an older namespace relies on.
        let is_claimed = |one: &Hostname| self.claimed_hosts.contains(one);
        let has_fallback = || self.has_default || host.covering_wildcards().iter().any(is_claimed);
        let displaces = self.hosts.get(ingress, name).is_some_and(|own| own.older_has_tls) && has_fallback();
        (is_user && !is_reserved && !displaces && !self.claimed_hosts.contains(&host)).then_some(host)
    }
}

impl Ingress<'_> {
    fn rule_hosts(&self) -> impl Iterator<Item = Hostname> {
        let rules = self.object.spec.rules.iter();
        rules.filter_map(|rule| Hostname::parse(&rule.host))
    }

    /// Returns the hosts that `server-alias` and `from-to-www-redirect` add.
    fn alias_hosts(&self) -> impl Iterator<Item = Hostname> {
        let rules = self.object.spec.rules.iter();
        let redirected = rules.filter_map(|rule| Hostname::parse(&self.www_alias(&rule.host)?));
        redirected.chain(self.options.host_aliases.iter().cloned())
    }

    /// Whether a rule has a host that no `tls` entry lists.
    fn has_host_without_tls(&self) -> bool {
        let spec = &self.object.spec;
        let is_listed = |host: &String| spec.tls.iter().any(|tls| tls.hosts.contains(host));
        spec.rules.iter().any(|rule| !is_listed(&rule.host))
    }
}
