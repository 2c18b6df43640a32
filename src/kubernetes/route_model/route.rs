//! A route with its hostnames and rules, and the validation of those rules.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::Origin;

use super::rule::Rule;
use crate::resources::spec::route::ParentRef;
use crate::resources::{
    CanonicalJson, Hostname, Kind, Metadata, Name, ObjectKey, Problem, origin, unsupported,
};
use crate::validation::dry_run;

/// The common form of an `HTTPRoute`, a `GRPCRoute` or a part of an Ingress.
#[derive(Debug)]
pub(crate) struct Route<'o> {
    pub(crate) kind: Kind,
    pub(crate) name: &'o Name,
    pub(crate) metadata: Metadata,
    pub(crate) status: &'o CanonicalJson,
    pub(crate) parents: Vec<ParentRef>,
    pub(crate) hostnames: Vec<Hostname>,
    /// The hostnames that are not matched, because they are invalid.
    pub(crate) invalid_hostnames: Vec<String>,
    /// The rank of the route on each hostname; 0 by default. A route with a higher rank takes precedence, regardless of its
    /// matches.
    pub(crate) host_ranks: BTreeMap<Hostname, usize>,
    pub(crate) rules: Vec<Rule>,
    /// The problem of the first reference that could not be resolved.
    pub(crate) unresolved_ref: Option<Problem>,
    /// The Services that the route refers to.
    pub(crate) referenced_services: BTreeSet<Name>,
    /// Warnings about annotations that do not work as written.
    pub(crate) warnings: Vec<String>,
}

impl Route<'_> {
    /// Returns the kind and name of the route's object.
    pub(crate) fn key(&self) -> ObjectKey {
        (self.kind, self.name.clone())
    }

    /// Returns the origin that identifies the route in configuration errors.
    pub(crate) fn origin(&self) -> Origin {
        origin(self.kind, self.name)
    }

    /// Returns the messages about invalid rules and about the first unresolved reference.
    pub(crate) fn problem_messages(&self) -> impl Iterator<Item = String> + '_ {
        let broken = self.rules.iter().filter_map(|rule| rule.problem.as_ref());
        let problems = broken.chain(&self.unresolved_ref);
        problems.map(|problem| problem.message.clone())
    }

    /// Returns the warnings about the annotations of the route and of its Services, each with its object.
    pub(crate) fn annotation_warnings(&self) -> impl Iterator<Item = (ObjectKey, String)> {
        let own = self.warnings.iter().map(|note| (self.key(), note.clone()));
        let upstreams = self.rules.iter().flat_map(|rule| rule.action.upstreams());
        own.chain(upstreams.flat_map(|upstream| {
            let notes = upstream.kong_settings.iter().flat_map(|settings| &settings.notes);
            notes.map(|note| ((Kind::Service, upstream.service.clone()), note.clone()))
        }))
    }

    /// Returns the first rule's problem if all rules are invalid, and `None` otherwise.
    pub(crate) fn rejection(&self) -> Option<&Problem> {
        let problems: Option<Vec<_>> = self.rules.iter().map(|rule| rule.problem.as_ref()).collect();
        problems?.first().copied()
    }
}

/// Validates all rules. A rule with an invalid action rejects its requests, and a rule with invalid matches is omitted.
pub(crate) fn validate_rules<'a, 'o: 'a>(routes: impl IntoIterator<Item = &'a mut Route<'o>>) {
    let mut routes = Vec::from_iter(routes);
    let all = routes.iter().enumerate();
    let all =
        all.flat_map(|(route_index, route)| (0..route.rules.len()).map(move |index| (route_index, index)));
    let all: Vec<_> = all.collect();
    let chunks = all.chunks(dry_run::BATCH_SIZE);
    let rejected: BTreeMap<_, _> = chunks.flat_map(|some| rule_problems(&routes, some)).collect();
    for ((route_index, index), problem) in &rejected {
        routes[*route_index].rules[*index].reject(problem.clone());
    }
    let rejected: Vec<_> = rejected.into_keys().collect();
    for ((route_index, index), _) in rule_problems(&routes, &rejected) {
        routes[route_index].rules[index].omit_matches();
    }
}

/// Validates the rules at `indexes`, which are pairs of route index and rule index, and returns their problems.
fn rule_problems(routes: &[&mut Route<'_>], indexes: &[(usize, usize)]) -> BTreeMap<(usize, usize), Problem> {
    let (mut items, mut owners) = (Vec::new(), Vec::new());
    for (route_index, index) in indexes {
        let route = &routes[*route_index];
        let rule = &route.rules[*index];
        if !rule.matches.is_empty() {
            items.extend(rule.action.routes_for_validation(&rule.matches, &route.origin()));
            owners.resize(items.len(), (*route_index, *index));
        }
    }
    let problems = owners.into_iter().zip(dry_run::find_route_errors(&items));
    let problems = problems.filter_map(|(owner, problem)| Some((owner, unsupported(problem?))));
    // Keeps the first problem of each rule, which is that of its matches.
    problems.rev().collect()
}
