//! Computes the rules of each route and upstream once, and derives the charges of a request from them.

use std::collections::HashMap;
use std::sync::Arc;

use http::{HeaderMap, HeaderName};
use smallvec::SmallVec;
use weir_auth::{Directory, FIELDS as CONSUMER_HEADERS};
use weir_config::{
    Barred, Candidate, Config, CounterNames, Forward, QuotaRule, RouteConfig, RuleDefinition, RuleMatch,
    headers_of_clients, headers_of_rule, select,
};
use weir_core::clients::TraitsByRule;
use weir_core::decide::{Charge, Rules};
use weir_core::{CountBy, Hits, Identity, IdentityHasher, IpPrefixes, KeyHash, KeyPart, Rule, RuleScope};

use crate::rate_limit::charge::key::PlannedKey;
use crate::rate_limit::charge::login;
use crate::rate_limit::charge::selector::Gate;
use crate::rate_limit::charge::subject::Subject;

/// The charges of one request; four rules are decided without an allocation.
pub(crate) type Charges = SmallVec<[Charge; 4]>;

/// A rule with its place, and whom it concerns.
type Listed = (usize, RuleDefinition, Option<Arc<Gate>>);

/// The rules in force in the order of the configuration, and whom they concern.
pub(crate) struct RuleBook<'c> {
    rules: Vec<Listed>,
    /// Where those stand that are for some routes or for one upstream, by its name, and those for all.
    of_routes: HashMap<String, Vec<usize>>,
    of_upstreams: HashMap<String, Vec<usize>>,
    of_all: Vec<usize>,
    everywhere: Option<Arc<Gate>>,
    /// The headers that `everywhere` reads.
    everywhere_headers: Vec<HeaderName>,
    /// Without any authentication, consumer headers pass through, for example from a gateway in front.
    sets_consumer_headers: bool,
    prefixes: IpPrefixes,
    names: &'c CounterNames,
    config: &'c Config,
    traits: TraitsByRule,
    /// Empty unless a rule counts by group.
    group_names: Arc<[String]>,
}

impl<'c> RuleBook<'c> {
    /// Collects the settings of the active rules, with the consumers of `directory`.
    pub(crate) fn new(whole: &'c Config, in_force: &Rules, directory: &Directory) -> Self {
        let (config, names) = (&whole.limits, &whole.counter_names);
        let sets_consumer_headers = whole.routes.iter().any(|route| route.auth.is_some());
        let named = config.rules.iter().enumerate();
        let order: HashMap<&str, usize> = named.map(|(at, rule)| (rule.name.as_str(), at)).collect();
        let with_gate = |(place, rule): (usize, &Rule)| {
            // A program can give the limiter rules that its configuration lacks.
            let configured = order.get(rule.name.as_str()).map(|at| config.rules[*at].clone());
            let rule = configured.unwrap_or_else(|| rule.clone().into());
            let gate = Gate::new(&rule, directory);
            (place, rule, gate)
        };
        let mut rules: Vec<_> = in_force.iter().map(with_gate).collect();
        rules.sort_by_key(|(_, rule, _)| order.get(rule.name.as_str()).copied());
        let everywhere = Rule {
            exempt: config.exempt.clone(),
            deny: config.deny.clone(),
            ..Rule::new("", [])
        };
        let by_group = rules
            .iter()
            .any(|(_, rule, _)| rule.count_by.key_parts().contains(&KeyPart::Group));
        let mut book = Self {
            config: whole,
            traits: whole.rule_traits(),
            group_names: if by_group {
                directory.group_names().into()
            } else {
                Arc::default()
            },
            of_routes: HashMap::new(),
            of_upstreams: HashMap::new(),
            of_all: Vec::new(),
            everywhere: Gate::new(&everywhere.into(), directory),
            everywhere_headers: (headers_of_clients(&config.exempt).chain(headers_of_clients(&config.deny)))
                .cloned()
                .collect(),
            sets_consumer_headers,
            prefixes: config.ip_prefixes,
            rules,
            names,
        };
        for (at, (_, rule, _)) in book.rules.iter().enumerate() {
            match &rule.scope {
                RuleScope::Everything => book.of_all.push(at),
                RuleScope::Routes(names) => names
                    .iter()
                    .for_each(|name| book.of_routes.entry(name.clone()).or_default().push(at)),
                RuleScope::Upstream(name) => {
                    let group = names.upstream_group(name).to_owned();
                    book.of_upstreams.entry(group).or_default().push(at);
                }
            }
        }
        book
    }

    /// Returns the headers among those `read` by rules that Weir sets on `route` after authentication.
    fn identity_headers<'h>(
        &self,
        route: &RouteConfig,
        read: impl Iterator<Item = &'h HeaderName>,
    ) -> Box<[HeaderName]> {
        let mut names = Vec::new();
        for name in read {
            // The authentication service's values are already in the request.
            let is_copied = (route.terms.external_auth.iter()).any(|auth| auth.copy_headers.contains(name));
            let is_consumer = self.sets_consumer_headers && CONSUMER_HEADERS.contains(name) && !is_copied;
            let mut claimed = route.action.forwards().flat_map(Forward::claim_headers);
            if !names.contains(name) && (is_consumer || claimed.any(|claimed| claimed == name)) {
                names.push(name.clone());
            }
        }
        names.into()
    }

    /// The rules that apply to requests of `route` for `upstream`, in their order. It takes no look at those for others: there may
    /// be thousands, and as many routes.
    ///
    /// One that counts by upstream has nothing to count where a route answers by itself, and one that counts by descriptor is
    /// the rate limit service's.
    fn applying(&self, route: &str, upstream: Option<&str>) -> Vec<&Listed> {
        let of_route = self.of_routes.get(route);
        let of_upstream = upstream.and_then(|name| self.of_upstreams.get(self.names.upstream_group(name)));
        let named = of_route.into_iter().chain(of_upstream).flatten();
        let mut places: Vec<_> = self.of_all.iter().chain(named).copied().collect();
        places.sort_unstable();
        // A rule may name a route twice.
        places.dedup();
        let counts = |(_, rule, _): &&Listed| {
            rule.count_by.parts().iter().all(|part| match part {
                CountBy::Upstream => upstream.is_some(),
                CountBy::Descriptor => false,
                _ => true,
            })
        };
        let rules = places.into_iter().filter_map(|at| self.rules.get(at));
        rules.filter(counts).collect()
    }

    /// Orders `rules` for the requests of a route and an upstream.
    fn plan(
        &self,
        rules: &[&Listed],
        (route, upstream): (&str, Option<&str>),
        hasher: &IdentityHasher,
    ) -> Vec<Planned> {
        let (mut sets, mut places) = (Vec::<Vec<Planned>>::new(), HashMap::new());
        let keys = (
            self.names.route_key(route),
            upstream.map(|name| self.names.upstream_key(name)),
        );
        for (place, rule, gate) in rules {
            let set = *places.entry(rule.set()).or_insert(sets.len());
            if set == sets.len() {
                sets.push(Vec::new());
            }
            let route_cost = rule.hits_by_route.get(route).copied();
            sets[set].push(Planned {
                rule: *place,
                hits: route_cost.unwrap_or(rule.hits),
                has_route_cost: route_cost.is_some(),
                key: PlannedKey::new(rule, self.prefixes, &self.group_names, keys, hasher),
                gate: gate.clone(),
                is_shadow: rule.options.shadow,
                counts_failed_logins: login::counts_failures(rule),
                set,
            });
        }
        let mut planned = Vec::with_capacity(rules.len());
        planned.extend(sets.into_iter().flatten());
        planned
    }
}

/// The rules that apply to the requests of one route.
pub(crate) struct ChargePlan {
    pub(super) entries: Vec<Planned>,
    pub(super) everywhere: Option<Arc<Gate>>,
    /// No rule has a way of its own to count or to deny.
    decides_plainly: bool,
    /// Fields of responses that speak to Weir alone.
    hidden: Box<[HeaderName]>,
    /// The headers that rules read and that authentication determines.
    identity_headers: Box<[HeaderName]>,
    /// Some rule records the name and the tier of every client.
    tracks_clients: bool,
    reads_model: bool,
    /// On a quota route, the rules to report.
    pub(super) quota: Option<Box<[QuotaRule]>>,
}

pub(super) struct Planned {
    pub(super) rule: usize,
    hits: Hits,
    /// `hits` is the cost of this route.
    has_route_cost: bool,
    pub(super) key: PlannedKey,
    gate: Option<Arc<Gate>>,
    /// It refuses nobody.
    is_shadow: bool,
    /// It counts requests that fail authentication.
    pub(super) counts_failed_logins: bool,
    /// Equal for the rules that exclude one another.
    set: usize,
}

impl Candidate for Planned {
    fn is_shadow(&self) -> bool {
        self.is_shadow
    }

    fn excludes(&self, next: &Self) -> bool {
        self.set == next.set
    }
}

impl Planned {
    #[inline]
    pub(super) fn matches(&self, subject: &Subject<'_>) -> RuleMatch {
        Gate::matches(self.gate.as_deref(), subject)
    }

    pub(super) fn charge(&self, key: KeyHash) -> Charge {
        Charge {
            rule: self.rule,
            hits: self.hits,
            key,
        }
    }
}

impl ChargePlan {
    /// The charges that the rules of `book` make to requests of `route` for `upstream`, in their order, but that those which
    /// exclude one another stand together.
    pub(crate) fn new(
        book: &RuleBook<'_>,
        (route, upstream): (&RouteConfig, Option<&str>),
        hasher: &IdentityHasher,
    ) -> Self {
        let applying = book.applying(&route.name, upstream);
        let quota = book.config.extensions.is_quota_route(route).then(|| {
            let rules = book.config.quota_rules(route).into_iter();
            rules.filter_map(|(_, listed)| listed.ok()).collect()
        });
        let is_tracked = |(_, rule, _): &&Listed| {
            book.traits
                .get(&rule.name)
                .is_some_and(|it| it.reports || it.tracks_tier)
        };
        let read = applying.iter().flat_map(|(_, rule, _)| headers_of_rule(rule));
        let read = read.map(|(_, name)| name).chain(&book.everywhere_headers);
        Self {
            entries: book.plan(&applying, (&route.name, upstream), hasher),
            tracks_clients: applying.iter().any(is_tracked),
            reads_model: applying.iter().any(|(_, rule, _)| rule.reads_model()),
            quota,
            identity_headers: book.identity_headers(route, read),
            everywhere: book.everywhere.clone(),
            decides_plainly: applying.iter().all(|(_, rule, _)| rule.options.decides_plainly()),
            hidden: applying
                .iter()
                .filter_map(|(_, rule, _)| rule.options.hits.hidden())
                .cloned()
                .collect(),
        }
    }

    /// The headers for which rules must see the result of authentication instead of the client's value.
    #[inline]
    pub(crate) fn identity_headers(&self) -> &[HeaderName] {
        &self.identity_headers
    }

    /// Whether all charges are decided at once, at their rules' hits.
    pub(crate) fn decides_plainly(&self) -> bool {
        self.decides_plainly
    }

    /// Whether a rule depends on the model of an LLM request.
    pub(crate) fn reads_model(&self) -> bool {
        self.reads_model
    }

    /// Whether [`ChargePlan::hide`] removes any header.
    pub(crate) fn hides_headers(&self) -> bool {
        !self.hidden.is_empty()
    }

    /// Whether a rule records the name and the tier of every client.
    #[inline]
    pub(crate) fn tracks_clients(&self) -> bool {
        self.tracks_clients
    }

    /// Returns the cost of this route under the rule at `place`, if `hits.by_route` has one.
    pub(crate) fn route_cost(&self, place: usize) -> Option<Hits> {
        let planned = self.entries.iter().find(|planned| planned.rule == place)?;
        planned.has_route_cost.then_some(planned.hits)
    }

    /// Takes out of a response what says only to Weir what it has cost.
    pub(crate) fn hide(&self, headers: &mut HeaderMap) {
        for name in &self.hidden {
            headers.remove(name);
        }
    }

    /// No rule applies, and nobody is refused.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.everywhere.is_none() && self.quota.is_none()
    }

    /// Whether the rules apply to, spare and refuse requests for one path as those for the other.
    pub(crate) fn concerns_alike(&self, one: &str, other: &str) -> bool {
        self.gates().all(|gate| gate.concerns_alike(one, other))
    }

    /// Whether this plan limits a request for the first of `paths` at least as `other` limits one for the second. `has_same_key`
    /// tells whether `by: path` counts them together.
    pub(crate) fn covers(&self, other: &Self, paths: (&str, &str), has_same_key: bool) -> bool {
        let charges_alike = |(own, theirs): (&Planned, &Planned)| {
            own.rule == theirs.rule
                && own.hits >= theirs.hits
                && own.key.has_same_names(&theirs.key)
                && (has_same_key || !own.key.has_path())
        };
        let covers_set = |own: &[Planned], theirs: &[Planned]| {
            let mut gates = own.iter().filter_map(|planned| planned.gate.as_deref());
            own.len() == theirs.len()
                && own.iter().zip(theirs).all(charges_alike)
                && gates.all(|gate| match own {
                    [_] => gate.covers(paths),
                    // Selecting one rule of a set excludes another, which may be stricter.
                    _ => gate.concerns_alike(paths.0, paths.1),
                })
        };
        let mut enforced = other
            .sets()
            .filter(|set| !set.iter().all(|planned| planned.is_shadow));
        self.everywhere.as_ref().is_none_or(|gate| gate.covers(paths))
            && enforced.all(|theirs| self.sets().any(|own| covers_set(own, theirs)))
    }

    /// Returns the groups of rules that exclude one another.
    fn sets(&self) -> impl Iterator<Item = &[Planned]> {
        self.entries.chunk_by(Planned::excludes)
    }

    /// Whether a rule selects, exempts or denies `directory` or a path in it.
    pub(crate) fn names_path_in(&self, directory: &str) -> bool {
        self.gates().any(|gate| gate.names_path_in(directory))
    }

    pub(crate) fn counts_by_path(&self) -> bool {
        self.entries.iter().any(|planned| planned.key.has_path())
    }

    fn gates(&self) -> impl Iterator<Item = &Arc<Gate>> {
        let gates = self.entries.iter().map(|planned| &planned.gate);
        gates.chain([&self.everywhere]).flatten()
    }

    /// The charges for the request of `subject`; none where it is spared. Rules that would refuse it, but only shadow,
    /// come to `shadowed`.
    ///
    /// # Errors
    /// Why it is refused, and by the rule at which place; `None` for what holds everywhere.
    pub(crate) fn charges(
        &self,
        subject: &Subject<'_>,
        hasher: &IdentityHasher,
        shadowed: &mut SmallVec<[usize; 2]>,
    ) -> Result<Charges, (Barred, Option<usize>)> {
        let mut charges = Charges::new();
        let selected = select(
            Gate::matches(self.everywhere.as_deref(), subject),
            &self.entries,
            |planned| planned.matches(subject),
            |planned| planned.key.hash(subject, hasher),
            |planned, key| match key {
                Some(key) => charges.push(planned.charge(key)),
                None => shadowed.push(planned.rule),
            },
        );
        selected.map_err(|(barred, planned)| (barred, planned.map(|it| it.rule)))?;
        Ok(charges)
    }

    /// Returns whether any denylist selects the request, even that of a rule which another one excludes. `everywhere` is the
    /// result of the lists for all rules.
    pub(super) fn is_listed(&self, everywhere: RuleMatch, subject: &Subject<'_>) -> bool {
        let denies = |planned: &Planned| !planned.is_shadow && planned.matches(subject) == RuleMatch::Denied;
        everywhere == RuleMatch::Denied || self.entries.iter().any(denies)
    }

    /// Tells `note` who the request is counted as by each of its `charges`, for the table that names keys to operators.
    #[cold]
    pub(crate) fn identities(
        &self,
        charges: &[Charge],
        subject: &Subject<'_>,
        mut note: impl FnMut(&Charge, &Identity<'_>),
    ) {
        for charge in charges {
            let planned = self.entries.iter().find(|planned| planned.rule == charge.rule);
            if let Some(planned) = planned {
                // What it lacks, it has lacked before.
                let _ = planned
                    .key
                    .with_identity(subject, |identity| note(charge, identity));
            }
        }
    }
}
