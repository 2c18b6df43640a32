//! TODO: the job of this module.

use super::routes::encoding::matches;
use crate::backend::resolver::Backends;
use crate::gateway_api::services::Entrance;
use crate::gateway_api::tenancy::Tenancy;
use crate::ingress::classes::Classes;
use crate::ingress::conflicts::draft::Draft;
use crate::ingress::conflicts::precedence::Claim;
use crate::ingress::hosts::Hosts;
use crate::ingress::routes::paths::{PathOf, Role};
use crate::ingress::settings::annotations::Ways;
use crate::kong::Restrictions;
use crate::limit_policy::policies::Limits;
use crate::options::{CLASS, Options};
use crate::report::diagnostics::Told;
use crate::report::status::Status;
use crate::report::unenforced::Gaps;
use crate::resources::hostname::Hostname;
use crate::resources::kind::{GATEWAY_API, Kind};
use crate::resources::objects::{Name, ObjectKey, Objects, origin};
use crate::resources::parse;
use crate::resources::parse::Object;
use crate::resources::spec::ingress::{IngressClassSpec, IngressPath, IngressSpec};
use crate::resources::spec::route::ParentRef;
use crate::route_model::route::{Route, judge_rules};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use weir_settings::config::Origin;
use weir_settings::document::Item;

pub(super) struct Ingress<'o> {
    object: Object<'o, IngressSpec>,
    origin: Origin,
    ways: Ways,
    /// Its position among all, the oldest first.
    age: usize,
}

impl Ingress<'_> {
    /// The hosts that its `defaultBackend` serves, with a label for each: those of its rules, or all if it has none. Kong uses it
    /// for all hosts in any case.
    fn default_hosts(&self) -> Vec<(String, &str)> {
        let rules = self.object.spec.rules.iter().enumerate();
        let mut hosts: BTreeMap<&str, usize> =
            rules.rev().map(|(number, rule)| (&*rule.host, number)).collect();
        if hosts.is_empty() || self.ways.is_kong {
            hosts.insert("", 0);
        }
        let label = |host: &str, number| {
            if host.is_empty() {
                "default".to_owned()
            } else {
                format!("{number}-default")
            }
        };
        hosts
            .into_iter()
            .map(|(host, number)| (label(host, number), host))
            .collect()
    }

    /// Whether it has an access control, or Kong plugins that may be one.
    fn may_restrict_access(&self) -> bool {
        self.ways.is_protected() || self.ways.has_restricting_plugins
    }

    /// Whether its `tls` section applies to `host`. In ingress-nginx, any section applies to all hosts of the Ingress.
    fn has_tls_for(&self, host: &str) -> bool {
        let covers = |listed: &String| {
            Hostname::read(listed)
                .zip(Hostname::read(host))
                .is_some_and(|(listed, host)| listed.covers(&host))
        };
        let mut sections = self.object.spec.tls.iter();
        sections.any(|tls| self.ways.is_nginx || tls.hosts.is_empty() || tls.hosts.iter().any(covers))
    }
}

/// ingress-nginx neither redirects nor authenticates paths with this prefix.
pub(crate) const ACME_PREFIX: &str = "/.well-known/acme-challenge";

pub(crate) fn is_root(path: &IngressPath) -> bool {
    matches!(&*path.path, "" | "/")
}
