//! Prevents a regex path from taking the requests of a protected path (one with access control). This applies when one tenant
//! has Ingresses of several classes on the same host.
//!
//! The router prefers any regular expression to any prefix, and orders regular expressions by length. That order is correct for
//! the Ingresses of one controller, but no order is defined between the Ingresses of two controllers. On such a host, each path
//! therefore gets a precedence tier, which overrides the router's order. A protected path outranks all paths except its own
//! subpaths.

use std::collections::BTreeMap;

use weir_config::required_prefix;

use super::draft::RouteDraft;
use crate::gateway_api::HostSharingPolicy;
use crate::ingress::resource::Ingress;
use crate::ingress::routes::{PathEntry, RouteSource};
use crate::resources::Hostname;
use crate::route_model::Path;

/// A group of Ingresses whose relative order is defined.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PrecedenceGroup<'i> {
    Kong,
    Nginx,
    /// The Ingresses of Weir's own class in this namespace.
    Namespace(&'i str),
}

/// The properties of a path that determine its precedence tier. A path in a higher tier is matched first.
pub(crate) struct PathPrecedence<'i> {
    ingress: &'i Ingress<'i>,
    group: PrecedenceGroup<'i>,
    path_text: &'i str,
    /// The common prefix of all request paths that match, in lowercase.
    prefix: String,
    is_exact: bool,
    is_regex: bool,
    /// Whether only some of the paths that start with `prefix` may match.
    is_partial_prefix: bool,
    may_restrict_access: bool,
}

impl<'i> PathPrecedence<'i> {
    /// Collects the precedence properties of `entry`. Returns `None` for a default backend, which stays in the lowest tier.
    pub(crate) fn new(ingress: &'i Ingress<'i>, entry: &PathEntry<'i>, matched: &Path) -> Option<Self> {
        let written = &*entry.path?.path;
        let (prefix, is_partial) = match matched {
            Path::Regex(_) => {
                let pattern = ingress.kong_pattern(written).unwrap_or(written);
                let prefix = required_prefix(pattern);
                let is_partial = prefix != pattern;
                (prefix, is_partial)
            }
            Path::Exact(path) | Path::Prefix(path) | Path::StartsWith(path) => (path.clone(), false),
        };
        Some(Self {
            ingress,
            group: match (ingress.options.is_kong_class, ingress.options.is_nginx_class) {
                (true, _) => PrecedenceGroup::Kong,
                (_, true) => PrecedenceGroup::Nginx,
                _ => PrecedenceGroup::Namespace(&ingress.object.name.namespace),
            },
            path_text: written,
            prefix: prefix.to_ascii_lowercase(),
            is_exact: matches!(matched, Path::Exact(_)),
            is_regex: matches!(matched, Path::Regex(_)),
            is_partial_prefix: is_partial,
            may_restrict_access: ingress.may_restrict_access(),
        })
    }

    /// Whether this is a regex path that could take requests from the `protected` path of another group.
    fn may_bypass(&self, protected: &Self) -> bool {
        self.is_regex && self.group != protected.group && self.overlaps(protected)
    }

    /// Whether `self` and `other` may match the same request without `self` being clearly the more specific path.
    fn overlaps(&self, other: &Self) -> bool {
        other.prefix.starts_with(&self.prefix)
            || (other.is_partial_prefix && self.prefix.starts_with(&other.prefix))
    }

    /// Returns the precedence tier of this path. Normally that is the tier of the longest `protected` path that is a prefix of
    /// this path. If a protected path must take precedence, returns the tier just below that path's tier.
    fn tier(&self, protected: &[&Self]) -> usize {
        if self.is_exact {
            return usize::MAX;
        }
        let is_above = |other: &&&Self| self.prefix.starts_with(&other.prefix);
        let above = || protected.iter().filter(is_above);
        let level = |other: &&Self| 2 * other.prefix.len() + 1;
        let competing = above().filter(|other| self.overlaps(other));
        let limits = competing.filter_map(|other| match other.group == self.group {
            // Within one tier, the group's own order decides.
            true => Some(level(other)),
            false => (!self.may_restrict_access).then(|| level(other) - 1),
        });
        limits.fold(above().map(level).max().unwrap_or(0), usize::min)
    }
}

/// Sets the precedence tiers of `routes` on the hosts that need them. Adds a note to each path that is ranked below a protected
/// path.
pub(crate) fn assign_precedence_tiers(routes: &mut [RouteDraft<'_, '_>], tenancy: &HostSharingPolicy) {
    let mut by_host = BTreeMap::<(&Hostname, &str), Vec<_>>::new();
    for (index, draft) in routes.iter().enumerate() {
        let (claim, route) = (&draft.path_precedence, &draft.route);
        for host in &route.hostnames {
            let tenant = tenancy.tenant_on_host(host, &route.name.namespace);
            let claims = by_host.entry((host, tenant)).or_default();
            claims.extend(claim.as_ref().map(|claim| (index, claim)));
        }
    }
    let mut changes = Vec::new();
    for (&(host, tenant), claims) in &by_host {
        let all = || claims.iter().map(|(_, claim)| *claim);
        if all().all(|claim| claim.group == claims[0].1.group) {
            continue;
        }
        let protected = all().filter(|claim| claim.may_restrict_access && !claim.is_exact);
        let protected: Vec<_> = protected.collect();
        let mut regexes = all().filter(|claim| claim.is_regex);
        if !regexes.any(|claim| protected.iter().any(|other| claim.may_bypass(other))) {
            continue;
        }
        let protected_tiers: Vec<_> = protected.iter().map(|claim| claim.tier(&protected)).collect();
        // The locations of a snippet may deny requests, so no path must outrank them by its tier.
        let is_own_snippet = |draft: &RouteDraft<'_, '_>| {
            draft.source == RouteSource::Snippet
                && draft.route.hostnames.contains(host)
                && tenancy.tenant_on_host(host, &draft.route.name.namespace) == tenant
        };
        let drafts = routes.iter().enumerate();
        let snippets = drafts.filter(|(_, draft)| is_own_snippet(draft));
        changes.extend(snippets.map(|(index, _)| (index, host.clone(), usize::MAX, None)));
        for (index, claim) in claims {
            let tier = claim.tier(&protected);
            // A longer literal path outranks a shorter one even without tiers, so that case needs no note.
            let could_win =
                |other: &PathPrecedence<'_>| claim.is_regex || claim.prefix.len() >= other.prefix.len();
            let mut others = protected.iter().zip(&protected_tiers);
            let winner = others
                .find(|(other, other_tier)| **other_tier > tier && claim.overlaps(other) && could_win(other));
            let note = winner.map(|(other, _)| {
                format!(
                    "path `{}` yields to the protected path `{}` of Ingress `{}`, because `{host}` has regular expressions and \
                     Ingresses of several classes or namespaces",
                    claim.path_text, other.path_text, other.ingress.object.name
                )
            });
            // If two protected paths have the same tier, the router's order decides which access control applies.
            let mut others = protected.iter().zip(&protected_tiers);
            let competitor = others.find(|(other, other_tier)| {
                claim.may_restrict_access && **other_tier == tier && claim.may_bypass(other)
            });
            let note = note.or_else(|| {
                let (other, _) = competitor?;
                Some(format!(
                    "path `{}` overlaps the protected path `{}` of Ingress `{}`; a request that matches both passes the access \
                     control or plugins of only one",
                    claim.path_text, other.path_text, other.ingress.object.name
                ))
            });
            changes.push((*index, host.clone(), tier, note));
        }
    }
    for (index, host, tier, note) in changes {
        let route = &mut routes[index].route;
        route.host_ranks.insert(host, tier);
        route.warnings.extend(note);
    }
}
