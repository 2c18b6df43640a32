//! `HTTPRoute`s and `GRPCRoute`s, in one order of precedence: the older first, then by namespace and name.

use std::collections::{BTreeMap, BTreeSet};

use super::filters::unsupported;
use crate::backend::upstream::Backends;
use crate::kong;
use crate::report::conditions::Problem;
use crate::resources::hostname::Hostname;
use crate::resources::manifest::Json;
use crate::resources::objects::{Kind, Name, ObjectKey, Objects, origin};
use crate::resources::parse;
use crate::resources::parse::{Metadata, Object, Part};
use crate::resources::spec::route::{BackendRef, Filter, GrpcRule, HttpRule, ParentRef, RouteSpec, Timeouts};
use crate::route_model::matches::Match;
use crate::route_model::rule::{Action, Context, Rule};
use crate::validation::dry_run;
use weir_settings::config::Origin;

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
        let own = self
            .notes
            .iter()
            .map(|note| ((self.kind, self.name.clone()), note.clone()));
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

/// What both kinds of rules have.
struct RuleParts<'r> {
    name: Option<&'r str>,
    matches: Result<Vec<Match>, Problem>,
    filters: &'r [Filter],
    backends: &'r [BackendRef],
    timeouts: Timeouts,
}

/// All routes.
pub(crate) fn read<'o>(
    objects: &'o Objects,
    backends: Backends<'_>,
    notes: &mut Vec<String>,
) -> Vec<Route<'o>> {
    let mut routes = Vec::new();
    for object in parse::each::<RouteSpec<HttpRule>>(objects, Kind::HttpRoute, notes) {
        routes.push(route(Kind::HttpRoute, object, backends, |rule| RuleParts {
            name: rule.name.as_deref(),
            matches: rule.matches.iter().map(Match::http).collect(),
            filters: &rule.filters,
            backends: &rule.backend_refs,
            timeouts: rule.timeouts.clone(),
        }));
    }
    for object in parse::each::<RouteSpec<GrpcRule>>(objects, Kind::GrpcRoute, notes) {
        routes.push(route(Kind::GrpcRoute, object, backends, |rule| RuleParts {
            name: rule.name.as_deref(),
            matches: rule.matches.iter().map(Match::grpc).collect(),
            filters: &rule.filters,
            backends: &rule.backend_refs,
            // A GRPCRoute has no timeouts. Each call has the deadline of its client, which no default may undercut.
            timeouts: Timeouts {
                request: Some("0s".to_owned()),
                backend_request: None,
            },
        }));
    }
    routes.sort_by_cached_key(|route| (route.metadata.creation_timestamp.clone(), route.name, route.kind));
    judge_rules(&mut routes);
    routes
}

fn route<'o, R: Default + Clone>(
    kind: Kind,
    object: Object<'o, RouteSpec<R>>,
    backends: Backends<'_>,
    parts: impl Fn(&R) -> RuleParts<'_>,
) -> Route<'o> {
    let origin = origin(kind, object.name);
    let context = Context {
        kind,
        route: object.name,
        origin: &origin,
        backends,
    };
    let written = object
        .spec
        .rules
        .unwrap_or_else(|| vec![Part::Known(R::default())]);
    let mut unresolved = Vec::new();
    let mut services = BTreeSet::new();
    let mut rules: Vec<Rule> = Vec::with_capacity(written.len());
    for (index, part) in written.iter().enumerate() {
        let mut rule = match part {
            Part::Known(rule) => {
                let parts = parts(rule);
                let referred = parts
                    .backends
                    .iter()
                    .map(|one| one.backend.target(&object.name.namespace));
                services.extend(referred);
                read_rule(&parts, context, &mut unresolved)
            }
            // Whom it would have been for nobody knows.
            Part::Unknown(why) => broken(Vec::new(), context, unsupported(why.as_str())),
        };
        // A number is no name, or two rules could be called the same.
        let is_name = |name: &str| {
            let allowed = |b: u8| b.is_ascii_alphanumeric() || b"-.".contains(&b);
            name.contains(|c: char| c.is_ascii_alphabetic()) && name.bytes().all(allowed)
        };
        let name = Some(std::mem::take(&mut rule.label));
        let name = name.filter(|name| is_name(name) && rules.iter().all(|other| other.label != *name));
        rule.label = name.unwrap_or_else(|| index.to_string());

        rules.push(rule);
    }
    let hostnames = match &object.spec.hostnames[..] {
        [] => vec![Hostname::Any],
        named => named.iter().filter_map(|text| Hostname::read(text)).collect(),
    };
    let mut route = Route {
        kind,
        name: object.name,
        metadata: object.metadata,
        status: object.status,
        parents: object.spec.parent_refs,
        hostnames,
        tiers: BTreeMap::new(),
        rules,
        unresolved: unresolved.into_iter().next(),
        services,
        notes: Vec::new(),
    };
    kong::apply_annotations(&mut route);
    route
}

fn read_rule(parts: &RuleParts<'_>, context: Context<'_>, unresolved: &mut Vec<Problem>) -> Rule {
    let mut matches = match &parts.matches {
        Ok(matches) => matches.clone(),
        Err(problem) => return broken(Vec::new(), context, problem.clone()),
    };
    if matches.is_empty() {
        matches.push(Match::default());
    }
    let action = Action::read(
        parts.filters,
        parts.backends,
        &parts.timeouts,
        context,
        unresolved,
    );
    match action {
        Ok(action) => Rule::new(parts.name.unwrap_or_default().to_owned(), matches, action),
        Err(problem) => broken(matches, context, problem),
    }
}

fn broken(matches: Vec<Match>, context: Context<'_>, problem: Problem) -> Rule {
    Rule {
        label: String::new(),
        counted_as: None,
        matches,
        action: Action::failing(context.failure()),
        class: 0,
        broken: Some(problem),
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
