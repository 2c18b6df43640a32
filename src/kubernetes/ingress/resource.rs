//! One parsed Ingress with the settings from its annotations.

use std::collections::BTreeMap;

use weir_config::Origin;

use super::settings::IngressOptions;
use crate::kong::Restriction;
use crate::report::Diagnostics;
use crate::resources::spec::ingress::{IngressPath, IngressSpec};
use crate::resources::{Hostname, Kind, ObjectKey, ParsedObject};

pub(crate) struct Ingress<'o> {
    pub(super) object: ParsedObject<'o, IngressSpec>,
    pub(super) origin: Origin,
    pub(super) options: IngressOptions,
    /// The index among all Ingresses, sorted oldest first.
    pub(super) age_rank: usize,
}

impl Ingress<'_> {
    /// Returns the kind and name of the Ingress.
    pub(crate) fn key(&self) -> ObjectKey {
        (Kind::Ingress, self.object.name.clone())
    }

    /// Returns the hosts that `defaultBackend` serves, each with a route label: the hosts of the rules, or all hosts if there
    /// are no rules. For Kong, it always serves all hosts.
    pub(super) fn default_backend_hosts(&self) -> Vec<(String, &str)> {
        let rules = self.object.spec.rules.iter().enumerate();
        let mut hosts: BTreeMap<&str, usize> =
            rules.rev().map(|(number, rule)| (&*rule.host, number)).collect();
        if hosts.is_empty() || self.options.is_kong_class {
            hosts.insert("", 0);
        }
        let labeled = |(host, number)| match host {
            "" => ("default".to_owned(), host),
            _ => (format!("{number}-default"), host),
        };
        hosts.into_iter().map(labeled).collect()
    }

    /// Warns that another Ingress takes some requests of this Ingress. If this Ingress may restrict access, also reports that
    /// its restriction is not enforced.
    pub(crate) fn warn_shadowed_path(&self, message: String, diagnostics: &mut Diagnostics) {
        match self.may_restrict_access() {
            true => diagnostics.warn_unenforced(self.key(), message),
            false => diagnostics.warn(self.key(), message),
        }
    }

    /// Whether the Ingress has an access control, or Kong plugins that may limit or restrict requests.
    pub(super) fn may_restrict_access(&self) -> bool {
        self.options.has_access_control() || self.options.restriction > Restriction::None
    }

    /// Whether the Ingress has an access control, or Kong plugins that may be one.
    pub(super) fn is_protected(&self) -> bool {
        self.options.has_access_control() || self.options.restriction == Restriction::Access
    }

    /// Whether a `tls` entry applies to `host`. In ingress-nginx, any entry applies to all hosts of the Ingress.
    pub(super) fn has_tls_for(&self, host: &str) -> bool {
        let covers = |listed: &String| {
            let hostnames = Hostname::parse(listed).zip(Hostname::parse(host));
            hostnames.is_some_and(|(listed, host)| listed.covers(&host))
        };
        let mut sections = self.object.spec.tls.iter();
        sections
            .any(|tls| self.options.is_nginx_class || tls.hosts.is_empty() || tls.hosts.iter().any(covers))
    }
}

/// The path prefix of ACME challenges, which ingress-nginx neither redirects nor authenticates.
pub(crate) const ACME_PREFIX: &str = "/.well-known/acme-challenge";

pub(crate) fn is_root_path(path: &IngressPath) -> bool {
    matches!(&*path.path, "" | "/")
}
