//! A route with its hostnames and rules, and the validation of those rules.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::Origin;

use super::rule::Rule;
use crate::resources::spec::route::ParentRef;
use crate::resources::{Hostname, Json, Kind, Metadata, Name, ObjectKey, Problem, origin, unsupported};
use crate::validation::dry_run;

/// A route of either kind.
#[derive(Debug)]
pub(crate) struct Route<'o> {
    pub(crate) kind: Kind,
    pub(crate) name: &'o Name,
    pub(crate) metadata: Metadata,
    pub(crate) status: &'o Json,
    pub(crate) parents: Vec<ParentRef>,
    pub(crate) hostnames: Vec<Hostname>,
    /// On these hostnames, a route with a higher tier goes first, whatever it matches. The default is 0.
    pub(crate) tiers: BTreeMap<Hostname, usize>,
    pub(crate) rules: Vec<Rule>,
    /// The first reference that leads nowhere.
    pub(crate) unresolved: Option<Problem>,
    /// The Services that it refers to.
    pub(crate) services: BTreeSet<Name>,
    /// About annotations that do not work as written.
    pub(crate) notes: Vec<String>,
}

impl Route<'_> {
    /// Its kind and name.
    pub(crate) fn key(&self) -> ObjectKey {
        (self.kind, self.name.clone())
    }

    /// What errors name in the configuration.
    pub(crate) fn origin(&self) -> Origin {
        origin(self.kind, self.name)
    }

    /// All that is wrong with it.
    pub(crate) fn troubles(&self) -> impl Iterator<Item = String> + '_ {
        let broken = self.rules.iter().filter_map(|rule| rule.broken.as_ref());
        broken
            .chain(&self.unresolved)
            .map(|problem| problem.message.clone())
    }

    /// The notes about its own annotations and those of its Services, each with its object.
    pub(crate) fn annotation_notes(&self) -> impl Iterator<Item = (ObjectKey, String)> {
        let own = self.notes.iter().map(|note| (self.key(), note.clone()));
        let upstreams = self.rules.iter().flat_map(|rule| rule.action.upstreams());
        own.chain(upstreams.flat_map(|upstream| {
            let notes = upstream.kong.iter().flat_map(|settings| &settings.notes);
            notes.map(|note| ((Kind::Service, upstream.service.clone()), note.clone()))
        }))
    }

    /// Why none of its rules can be followed; `None` where one can.
    pub(crate) fn refused(&self) -> Option<&Problem> {
        let problems: Option<Vec<_>> = self.rules.iter().map(|rule| rule.broken.as_ref()).collect();
        problems?.first().copied()
    }
}

/// Has all rules judged. What one does may be wrong, then its requests are refused; or what it matches, then it is left out.
pub(crate) fn judge_rules(routes: &mut [Route<'_>]) {
    let all = routes.iter().enumerate();
    let all = all.flat_map(|(place, route)| (0..route.rules.len()).map(move |index| (place, index)));
    let all: Vec<_> = all.collect();
    let chunks = all.chunks(dry_run::CHUNK);
    let refused: BTreeMap<_, _> = chunks.flat_map(|some| judged(routes, some)).collect();
    for ((place, index), problem) in &refused {
        routes[*place].rules[*index].refuse(problem.clone());
    }
    let refused: Vec<_> = refused.into_keys().collect();
    for ((place, index), _) in judged(routes, &refused) {
        routes[place].rules[index].matches.clear();
    }
}

/// What is wrong with the rules at `places`: those of a route, and of the rule in it.
fn judged(routes: &[Route<'_>], places: &[(usize, usize)]) -> BTreeMap<(usize, usize), Problem> {
    let (mut items, mut owners) = (Vec::new(), Vec::new());
    for (place, index) in places {
        let route = &routes[*place];
        let rule = &route.rules[*index];
        if !rule.matches.is_empty() {
            items.extend(rule.action.judged(&rule.matches, &route.origin()));
            owners.resize(items.len(), (*place, *index));
        }
    }
    let problems = owners.into_iter().zip(dry_run::problems(&items));
    let problems = problems.filter_map(|(owner, problem)| Some((owner, unsupported(problem?))));
    // The first that is told of a rule is that of its conditions.
    problems.rev().collect()
}
