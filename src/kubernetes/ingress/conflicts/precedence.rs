//! Keeps a regular expression from taking the requests of a protected path that another class of the same tenant has on the same host.
//!
//! The router prefers any regular expression to any prefix, and orders regular expressions by length. That is right among the
//! Ingresses of one controller, but no controller has ordered those of two. On such a host, each path gets a tier, which precedes
//! the router's order: a protected path outranks every path that is not below it.

use std::collections::BTreeMap;

use weir_config::plain_beginning;

use super::draft::Draft;
use crate::gateway_api::Tenancy;
use crate::ingress::resource::Ingress;
use crate::ingress::routes::{PathOf, Role};
use crate::resources::Hostname;
use crate::route_model::Path;

/// Ingresses whose order among each other is defined.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Party<'i> {
    Kong,
    Nginx,
    /// Those of Weir's own class in this namespace.
    Namespace(&'i str),
}

/// The properties of a path that decide its tier.
pub(crate) struct Claim<'i> {
    ingress: &'i Ingress<'i>,
    party: Party<'i>,
    written: &'i str,
    /// The start of all requests that it matches, in lowercase.
    prefix: String,
    is_exact: bool,
    is_regex: bool,
    /// It may match only some of the requests that start with `prefix`.
    is_selective: bool,
    is_protected: bool,
}

impl<'i> Claim<'i> {
    /// `None` for a default backend, which stays in the lowest tier.
    pub(crate) fn new(ingress: &'i Ingress<'i>, of: &PathOf<'i>, matched: &Path) -> Option<Self> {
        let written = &*of.path?.path;
        let (prefix, is_selective) = match matched {
            Path::Regex(_) => {
                let pattern = ingress.kong_pattern(written).unwrap_or(written);
                let prefix = plain_beginning(pattern);
                let is_selective = prefix != pattern;
                (prefix, is_selective)
            }
            Path::Exact(path) | Path::Prefix(path) | Path::Start(path) => (path.clone(), false),
        };
        Some(Self {
            ingress,
            party: match (ingress.ways.is_kong, ingress.ways.is_nginx) {
                (true, _) => Party::Kong,
                (_, true) => Party::Nginx,
                _ => Party::Namespace(&ingress.object.name.namespace),
            },
            written,
            prefix: prefix.to_ascii_lowercase(),
            is_exact: matches!(matched, Path::Exact(_)),
            is_regex: matches!(matched, Path::Regex(_)),
            is_selective,
            is_protected: ingress.may_restrict_access(),
        })
    }

    /// Whether it is a regular expression that could take requests of the `protected` path of another party.
    fn threatens(&self, protected: &Self) -> bool {
        self.is_regex && self.party != protected.party && self.overlaps(protected)
    }

    /// Whether both may match a request for which it is not clearly the more specific one.
    fn overlaps(&self, other: &Self) -> bool {
        other.prefix.starts_with(&self.prefix)
            || (other.is_selective && self.prefix.starts_with(&other.prefix))
    }

    /// The tier of the longest `protected` path that it is below, or just under one that it must yield to.
    fn tier(&self, protected: &[&Self]) -> usize {
        if self.is_exact {
            return usize::MAX;
        }
        let above = || {
            protected
                .iter()
                .filter(|other| self.prefix.starts_with(&other.prefix))
        };
        let level = |other: &&Self| 2 * other.prefix.len() + 1;
        let rivals = above().filter(|other| self.overlaps(other));
        let limits = rivals.filter_map(|other| match other.party == self.party {
            // Within one tier, the party's own order decides.
            true => Some(level(other)),
            false => (!self.is_protected).then(|| level(other) - 1),
        });
        limits.fold(above().map(level).max().unwrap_or(0), usize::min)
    }
}

/// Sets the tiers of `routes` on the hosts that need them, and adds a note to each path that yields to a protected one.
pub(crate) fn assign_tiers(routes: &mut [Draft<'_, '_>], tenancy: &Tenancy) {
    let mut by_host = BTreeMap::<(&Hostname, &str), Vec<_>>::new();
    for (index, Draft { claim, route, .. }) in routes.iter().enumerate() {
        for host in &route.hostnames {
            let claims = by_host
                .entry((host, tenancy.tenant(host, &route.name.namespace)))
                .or_default();
            claims.extend(claim.as_ref().map(|claim| (index, claim)));
        }
    }
    let mut changes = Vec::new();
    for (&(host, tenant), claims) in &by_host {
        let all = || claims.iter().map(|(_, claim)| *claim);
        if all().all(|claim| claim.party == claims[0].1.party) {
            continue;
        }
        let protected: Vec<_> = all()
            .filter(|claim| claim.is_protected && !claim.is_exact)
            .collect();
        let mut regexes = all().filter(|claim| claim.is_regex);
        if !regexes.any(|claim| protected.iter().any(|other| claim.threatens(other))) {
            continue;
        }
        let protected_tiers: Vec<_> = protected.iter().map(|claim| claim.tier(&protected)).collect();
        // The locations of a snippet may deny requests, so no path must outrank them by its tier.
        let is_own_snippet = |draft: &Draft<'_, '_>| {
            draft.role == Role::Snippet
                && draft.route.hostnames.contains(host)
                && tenancy.tenant(host, &draft.route.name.namespace) == tenant
        };
        let snippets = routes
            .iter()
            .enumerate()
            .filter(|(_, draft)| is_own_snippet(draft));
        changes.extend(snippets.map(|(index, _)| (index, host.clone(), usize::MAX, None)));
        for (index, claim) in claims {
            let tier = claim.tier(&protected);
            // A shorter literal path yields to a longer one on any host.
            let could_win = |other: &Claim<'_>| claim.is_regex || claim.prefix.len() >= other.prefix.len();
            let mut others = protected.iter().zip(&protected_tiers);
            let winner =
                others.find(|(other, theirs)| **theirs > tier && claim.overlaps(other) && could_win(other));
            let note = winner.map(|(other, _)| {
                format!(
                    "path `{}` yields to the protected path `{}` of Ingress `{}`, because `{host}` has regular expressions and \
                     Ingresses of several classes or namespaces",
                    claim.written, other.written, other.ingress.object.name
                )
            });
            // Neither of two protected paths in one tier yields, so the router's order picks one access control.
            let mut others = protected.iter().zip(&protected_tiers);
            let rival = others
                .find(|(other, theirs)| claim.is_protected && **theirs == tier && claim.threatens(other));
            let note = note.or_else(|| {
                let (other, _) = rival?;
                Some(format!(
                    "path `{}` overlaps the protected path `{}` of Ingress `{}`; a request that matches both passes the access \
                     control or plugins of only one",
                    claim.written, other.written, other.ingress.object.name
                ))
            });
            changes.push((*index, host.clone(), tier, note));
        }
    }
    for (index, host, tier, note) in changes {
        let route = &mut routes[index].route;
        route.tiers.insert(host, tier);
        route.notes.extend(note);
    }
}
