//! Warns about open rules that take requests from protected ones. Only `weir check` runs this search.

use std::collections::{HashMap, HashSet};

use weir_config::document::Item;
use weir_config::{Config, Origin};

use super::merge::is_off;
use super::open_listeners::is_open;
use super::policies::RoutePolicies;
use crate::document::{elements_at, text_at};
use crate::gateway_api::{Attachment, attached_listeners};
use crate::kong::KongConfig;
use crate::report::Warnings;
use crate::resources::{Hostname, Kind, origin_key};
use crate::route_model::{Match, Route, Rule};
use crate::route_table::{ProxyRoute, RouteTable};

const REMEDY: &str =
    "give it the same protection, or a RoutePolicy with `auth: \"off\"` if it is meant to be public";

impl RoutePolicies<'_> {
    /// Runs the search of the configuration file on `config`, which was read from `document`.
    pub(crate) fn find_open_rules(
        &self,
        table: &RouteTable<'_>,
        routes: &[Route<'_>],
        config: &Config,
        mut document: Item,
    ) -> Warnings {
        let public = table
            .routes
            .iter()
            .filter(|one| self.is_declared_public(one, routes));
        let public: HashSet<_> = public.map(|one| &*one.name).collect();
        let mut written = elements_at(&document, "routes").to_vec();
        for route in &mut written {
            if text_at(route, "name").is_some_and(|name| public.contains(name)) {
                route.set("auth", "off");
            }
        }
        document.put("routes", Item::list(&Origin::Nowhere, written));
        let warnings = config
            .generated_open_route_warnings(&document.into_layer())
            .into_iter();
        warnings
            .filter_map(|one| Some((origin_key(&one.origin)?, format!("{}; {REMEDY}", one.problem))))
            .collect()
    }

    /// Finds the open rules that have a match of a later protected rule. The search cannot, because `table` omits that match.
    pub(crate) fn find_shadowing_rules(
        &self,
        table: &RouteTable<'_>,
        (routes, attachments): (&[Route<'_>], &[Vec<Attachment>]),
        kong: &KongConfig,
    ) -> Warnings {
        let mut protected = HashMap::<_, Vec<_>>::new();
        // Ingresses report their shadowed paths themselves.
        for (index, route) in routes
            .iter()
            .enumerate()
            .filter(|(_, route)| route.kind != Kind::Ingress)
        {
            for (position, rule) in route
                .rules
                .iter()
                .enumerate()
                .filter(|(_, rule)| rule.is_protected)
            {
                for claim in claims(route, rule) {
                    protected.entry(claim).or_default().push((index, position));
                }
            }
        }
        let shares_listener = |one: usize, other: usize| {
            attachments[one].iter().any(|parent| {
                let [own, theirs] =
                    [one, other].map(|route| attached_listeners(&attachments[route], parent.gateway_index));
                !own.is_disjoint(&theirs)
            })
        };
        let open = table
            .routes
            .iter()
            .filter(|one| is_open(one, kong) && !self.is_declared_public(one, routes));
        let warning = |one: &ProxyRoute<'_>| {
            let source = one
                .source_rule
                .filter(|(route, rule)| !routes[*route].rules[*rule].is_protected)?;
            let (route, rule) = (&routes[source.0], &routes[source.0].rules[source.1]);
            let mut losers = claims(route, rule)
                .filter_map(|claim| protected.get(&claim))
                .flatten();
            let (index, position) =
                *losers.find(|other| **other > source && shares_listener(source.0, other.0))?;
            let message = format!(
                "the access rules of rule `{}` of {} are bypassed: rule `{}` has the same match, and precedes it; {REMEDY}",
                routes[index].rules[position].label,
                routes[index].origin(),
                rule.label
            );
            Some((route.key(), message))
        };
        open.filter_map(warning).collect()
    }

    fn is_declared_public(&self, one: &ProxyRoute<'_>, routes: &[Route<'_>]) -> bool {
        one.source_rule.is_some_and(|(route, rule)| {
            let mut policies = self
                .policies_for(one, &routes[route], &routes[route].rules[rule])
                .into_iter();
            one.is_https_bootstrap
                || policies.any(|(policy, _)| self.policies[policy].settings.get("auth").is_some_and(is_off))
        })
    }
}

/// Returns each match of `rule` on each hostname of its `route`.
fn claims<'r>(route: &'r Route<'_>, rule: &'r Rule) -> impl Iterator<Item = (&'r Hostname, &'r Match)> {
    let hosts = route.hostnames.iter();
    hosts.flat_map(|host| rule.matches.iter().map(move |one| (host, one)))
}
