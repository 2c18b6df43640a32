//! Warns about a route that takes requests from a protected route, and lacks its access rules.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;

use http::{Method, StatusCode};
use weir_rules::RuleScope;

use super::Warnings;
use super::precedence::has_access_rules;
use super::probe::{MatchOfRoute, Prober, Sample};
use super::spellings::{lacks, reaches_upstream_of, rejects};
use crate::model::routes::index::RouteIndex;
use crate::text::scalars::sanitize_for_message;
use crate::tree::Node;
use crate::{Config, HostMatch, PathMatch, RouteAction, RouteConfig, RouteMatch, RuleDefinition};

/// The maximum number of pairs of matches that are compared.
const COMPARISONS_MAX: usize = 25_000_000;
/// The number of groups in which a protected route looks for its equals.
const SHARED_GROUPS_MAX: usize = 64;
/// The keys of which a route needs one to check credentials.
const CREDENTIAL_KEYS: [&str; 3] = ["auth", "basic_auth", "external_auth"];

struct Check<'c> {
    config: &'c Config,
    prober: Prober<'c>,
    /// The routes as they are written, in the order of `config.routes`.
    written: &'c [Node],
    /// The names of the routes that a rule names, with whether the rule counts failed logins.
    limited: HashSet<(&'c str, bool)>,
    /// The enforced rules with a denylist that apply to only some routes.
    denylists: Vec<&'c RuleDefinition>,
    denylists_by_route: HashMap<&'c str, Vec<usize>>,
    is_generated: bool,
}

/// Matches with the same protection, so that a route which has it too needs only one comparison.
type Group<'c> = Vec<MatchOfRoute<'c>>;

/// The matches of protected routes, by their entry of [`host_keys`], and then by the start of their paths in lowercase.
#[derive(Default)]
struct ProtectedMatches<'c>(BTreeMap<Option<&'c str>, BTreeMap<String, Vec<Group<'c>>>>);

/// An access rule that a route lacks.
enum Gap<'c> {
    Setting(&'static str),
    Denylist(&'c RuleDefinition),
    Rejection,
}

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    search(&Check::new(config, &warnings.source.root), warnings);
}

/// Like [`check`], for generated routes. Their rules name every route of a target, such as a Gateway, so a rule that also covers a
/// protected route is no sign that a route exists only for its limit.
pub(super) fn check_generated(config: &Config, warnings: &mut Warnings<'_>) {
    let mut check = Check::new(config, &warnings.source.root);
    check.is_generated = true;
    let protected = config.routes.iter().filter(|route| check.is_protected(route));
    let protected: HashSet<_> = protected.map(|route| &*route.name).collect();
    check.limited = limited_routes(config, &protected);
    search(&check, warnings);
}

/// Returns the routes that rules name, each with whether the rule counts failed logins. Skips rules that name one of `excluded`.
fn limited_routes<'c>(config: &'c Config, excluded: &HashSet<&str>) -> HashSet<(&'c str, bool)> {
    let rules = &config.limits.rules;
    let mut limited = HashSet::new();
    for rule in rules {
        if let RuleScope::Routes(names) = &rule.scope
            && !names.iter().any(|name| excluded.contains(name.as_str()))
        {
            let counts_failed_logins = rule.counts_failed_logins(rules);
            limited.extend(names.iter().map(|name| (name.as_str(), counts_failed_logins)));
        }
    }
    limited
}

fn search(check: &Check<'_>, warnings: &mut Warnings<'_>) {
    let config = check.config;
    let all = check.protected_matches();
    let mut comparisons = 0;
    for (index, route) in config.routes.iter().enumerate() {
        if !reaches_upstream_of(config, route, route) || check.is_declared_public(index) {
            continue;
        }
        let key = format!("routes[{index}]");
        for one in route
            .matches
            .iter()
            .filter(|one| check.may_take_requests((route, one)))
        {
            let mut protected = all.near((route, one));
            comparisons += protected.len();
            protected.retain(|group| check.gap(index, group[0].0).is_some());
            comparisons += protected.iter().map(|group| group.len()).sum::<usize>();
            if comparisons > COMPARISONS_MAX || (check.prober.is_exhausted() && !protected.is_empty()) {
                let problem =
                    "too many routes to compare: this and later ones may take requests from protected routes";
                return warnings.add(
                    &key,
                    problem,
                    "set `auth` on each route, to `off` if it is public",
                );
            }
            if let Some((sample, victim, gap)) = protected
                .into_iter()
                .flatten()
                .find_map(|other| check.find_bypass(index, one, *other))
            {
                let (lacks, remedy) = gap.describe();
                let problem = format!(
                    "the access rules of route `{}` are bypassed: route `{}` takes {}, and {lacks}",
                    victim.name,
                    route.name,
                    sample.describe()
                );
                warnings.add(
                    &key,
                    problem,
                    &format!("{remedy}, or set `auth: off` if it is meant to be public"),
                );
                break;
            }
        }
    }
}

impl<'c> Check<'c> {
    fn new(config: &'c Config, root: &'c Node) -> Self {
        let denylists = config.limits.rules.iter().filter(|rule| {
            !rule.options.shadow && !rule.deny_selectors.is_empty() && rule.scope != RuleScope::Everything
        });
        let routes = RouteIndex::new(config.routes.iter());
        Self {
            config,
            denylists_by_route: routes.scopes_by_route(denylists.clone().map(|rule| &rule.scope)),
            prober: Prober::new(config),
            written: root.get("routes").map_or(&[], |routes| routes.node.elements()),
            limited: limited_routes(config, &HashSet::new()),
            denylists: denylists.collect(),
            is_generated: false,
        }
    }

    fn is_protected(&self, route: &RouteConfig) -> bool {
        // The generated 404 of a host can have any priority, and an expression for its path.
        if self.is_generated
            && matches!(&route.action, RouteAction::Respond(response) if response.status == StatusCode::NOT_FOUND)
        {
            return false;
        }
        // A catch-all route that rejects is the default for unknown paths, from which every route takes requests.
        let blocks = rejects(route) && route.matches.iter().all(|one| *one != RouteMatch::default());
        has_access_rules(route) || blocks || !self.denylists_of(route).is_empty()
    }

    /// Returns the positions in `denylists` of the rules that apply to `route`, in ascending order.
    fn denylists_of(&self, route: &RouteConfig) -> &[usize] {
        self.denylists_by_route
            .get(route.name.as_str())
            .map_or(&[], Vec::as_slice)
    }

    fn protected_matches(&self) -> ProtectedMatches<'c> {
        let protection = |route: &'c RouteConfig| {
            let terms = &route.terms;
            (
                &route.auth,
                &terms.basic_auth,
                &terms.external_auth,
                &terms.ip_restriction,
                &terms.user_agents,
                rejects(route),
                self.denylists_of(route),
            )
        };
        let mut all = ProtectedMatches::default();
        for route in self.config.routes.iter().filter(|route| self.is_protected(route)) {
            let own = protection(route);
            for host in host_keys(route) {
                for one in &route.matches {
                    let start = one.path.literal_start().to_ascii_lowercase();
                    let groups = all.0.entry(host).or_default().entry(start).or_default();
                    let mut shared = groups.iter_mut().take(SHARED_GROUPS_MAX);
                    match shared.find(|group| protection(group[0].0) == own) {
                        Some(group) => group.push((route, one)),
                        None => groups.push(vec![(route, one)]),
                    }
                }
            }
        }
        all
    }

    /// Returns whether the route at `index` has its own `key`, rather than the one of `all_routes` or none.
    fn sets(&self, index: usize, key: &str) -> bool {
        self.written
            .get(index)
            .is_some_and(|route| route.get(key).is_some())
    }

    fn is_declared_public(&self, index: usize) -> bool {
        self.config.routes[index].auth.is_none() && self.sets(index, "auth")
    }

    /// Returns false for CORS preflights, and for a plain path, which can only be an exception to a shorter one.
    fn may_take_requests(&self, (route, one): MatchOfRoute<'_>) -> bool {
        let is_plain = matches!(one.path, PathMatch::Exact(_) | PathMatch::Prefix(_))
            && route.hosts.is_empty()
            && *one
                == RouteMatch {
                    path: one.path.clone(),
                    ..RouteMatch::default()
                };
        one.methods != [Method::OPTIONS] && (!is_plain || self.exists_for_a_rule((route, one)))
    }

    /// Returns whether the author may have added the route only to limit its requests. A login page has to be public.
    fn exists_for_a_rule(&self, (route, one): MatchOfRoute<'_>) -> bool {
        route.read_body.is_some()
            || self.limited.contains(&(&*route.name, false))
            || (self.limited.contains(&(&*route.name, true)) && !matches!(one.path, PathMatch::Exact(_)))
    }

    /// Returns a request for both matches that reaches the route at `index`, with the route that loses it.
    fn find_bypass(
        &self,
        index: usize,
        one: &RouteMatch,
        other: MatchOfRoute<'_>,
    ) -> Option<(Sample, &'c RouteConfig, Gap<'c>)> {
        let route = &self.config.routes[index];
        if self.is_exception((route, one), other) {
            return None;
        }
        let usual = [Method::GET, Method::POST, Method::DELETE];
        let methods = one.methods.iter().chain(&other.1.methods).chain(&usual);
        let methods = methods
            .filter(|it| *it != Method::OPTIONS && one.accepts_method(it) && other.1.accepts_method(it));
        let paths = self.prober.common_paths([&one.path, &other.1.path]);
        for mut sample in self.prober.samples([(route, one), other]) {
            for (method, path) in methods
                .clone()
                .flat_map(|method| paths.iter().map(move |path| (method, path)))
            {
                (sample.method, sample.path) = (method.clone(), path.clone());
                if let Some((victim, gap)) = self.victim(index, &sample) {
                    return Some((sample, victim, gap));
                }
            }
        }
        None
    }

    /// Returns the protected route from which the route at `index` takes `sample`, unless a route makes it public on purpose.
    fn victim(&self, index: usize, sample: &Sample) -> Option<(&'c RouteConfig, Gap<'c>)> {
        let routes = &self.config.routes;
        let mut ranking = self.prober.ranking(sample);
        let mut winners = vec![ranking.next().filter(|best| best.route == index)?];
        for next in ranking {
            let route = &routes[next.route];
            if self.is_protected(route) {
                let is_intended = winners.iter().any(|it| {
                    self.is_declared_public(it.route)
                        || self.is_exception((&routes[it.route], &it.conditions), (route, &next.conditions))
                });
                return self
                    .gap(index, route)
                    .filter(|_| !is_intended)
                    .map(|gap| (route, gap));
            }
            winners.push(next);
        }
        None
    }

    /// Returns an access rule of `protected` that the route at `index` neither has nor replaces with its own.
    fn gap(&self, index: usize, protected: &RouteConfig) -> Option<Gap<'c>> {
        let route = &self.config.routes[index];
        let [own, theirs] = [&route.terms, &protected.terms];
        // An `auth` with an anonymous consumer is no stricter than another one.
        let auth = protected
            .auth
            .as_ref()
            .filter(|it| route.auth.is_none() || it.anonymous.is_none() || !it.allow.is_empty());
        let settings = [
            ("auth", lacks(route.auth.as_ref(), auth)),
            (
                "basic_auth",
                lacks(own.basic_auth.as_ref(), theirs.basic_auth.as_ref()),
            ),
            (
                "external_auth",
                lacks(own.external_auth.as_ref(), theirs.external_auth.as_ref()),
            ),
            (
                "ip_restriction",
                lacks(own.ip_restriction.as_ref(), theirs.ip_restriction.as_ref()),
            ),
            (
                "user_agents",
                lacks(own.user_agents.as_ref(), theirs.user_agents.as_ref()),
            ),
        ];
        let checks_credentials =
            route.auth.is_some() || own.basic_auth.is_some() || own.external_auth.is_some();
        let has_own_credentials =
            checks_credentials && CREDENTIAL_KEYS.iter().any(|key| self.sets(index, key));
        let is_replaced =
            |key| self.sets(index, key) || (has_own_credentials && CREDENTIAL_KEYS.contains(&key));
        let setting = settings
            .into_iter()
            .find(|(key, is_lacking)| *is_lacking && !is_replaced(*key));
        let mut denylists = self.denylists_of(protected).iter();
        setting
            .map(|(key, _)| Gap::Setting(key))
            .or_else(|| {
                denylists
                    .find(|position| self.denylists_of(route).binary_search(position).is_err())
                    .map(|position| Gap::Denylist(self.denylists[*position]))
            })
            .or_else(|| (rejects(protected) && !has_access_rules(route)).then_some(Gap::Rejection))
    }

    /// Returns whether the first match is clearly meant as an exception to the second: it spells out a part of its paths, or it
    /// is another site.
    fn is_exception(&self, (route, one): MatchOfRoute<'_>, (protected, theirs): MatchOfRoute<'_>) -> bool {
        let is_other_site = one.priority <= theirs.priority
            && !route.hosts.is_empty()
            && !route.hosts.iter().any(|host| protected.hosts.contains(host))
            && !reaches_upstream_of(self.config, route, protected);
        let is_below = |start: &str| {
            start.trim_end_matches('/').len() > theirs.path.literal_start().trim_end_matches('/').len()
                && theirs.path.accepts(start)
        };
        is_other_site
            || (!self.exists_for_a_rule((route, one))
                && match &one.path {
                    PathMatch::Exact(path) => {
                        is_below(path)
                            || (one.path != theirs.path && one.headers.is_empty() && one.query.is_empty())
                    }
                    PathMatch::Prefix(start) | PathMatch::Start(start) => is_below(start),
                    PathMatch::Regex(pattern) => pattern.literal_starts().iter().all(|start| is_below(start)),
                })
    }
}

impl<'c> ProtectedMatches<'c> {
    /// Returns the groups whose hosts and paths may overlap with those of a match.
    fn near(&self, (route, one): MatchOfRoute<'c>) -> Vec<&Group<'c>> {
        let (hosts, start) = (host_keys(route), one.path.literal_start().to_ascii_lowercase());
        let tables = if hosts == [None] {
            Vec::from_iter(self.0.values())
        } else {
            Vec::from_iter(hosts.iter().chain([&None]).filter_map(|host| self.0.get(host)))
        };
        let mut found = Vec::new();
        for table in tables {
            let shorter = start
                .char_indices()
                .filter_map(|(end, _)| table.get(&start[..end]));
            let longer = table
                .range::<str, _>((Bound::Included(&*start), Bound::Unbounded))
                .map_while(|(other, groups)| other.starts_with(&start).then_some(groups));
            found.extend(shorter.chain(longer).flatten());
        }
        found
    }
}

impl Gap<'_> {
    /// Returns the end of the problem, and the remedy.
    fn describe(&self) -> (String, String) {
        match self {
            Self::Setting(key) => (format!("lacks its `{key}`"), format!("set `{key}` on this route")),
            Self::Denylist(rule) => {
                let name = sanitize_for_message(&rule.name);
                (
                    format!("lacks the `deny` of rule `{name}`"),
                    "add this route to the rule".to_owned(),
                )
            }
            Self::Rejection => (
                "does not reject it".to_owned(),
                "give the other route a higher `priority`".to_owned(),
            ),
        }
    }
}

/// Returns the hosts of `route` if all are exact names, or else a single `None`, which stands for any host.
fn host_keys(route: &RouteConfig) -> Vec<Option<&str>> {
    let names = Vec::from_iter(route.hosts.iter().map(|host| match host {
        HostMatch::Exact(name) => Some(name.as_str()),
        _ => None,
    }));
    if names.is_empty() || names.contains(&None) {
        vec![None]
    } else {
        names
    }
}
