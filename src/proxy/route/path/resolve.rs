//! Chooses the route that serves a request with several readings, and gives it the restrictions of all of them. Does no I/O.
//!
//! Limits and access rules add up. A request has only one set of header changes and one rewrite, so the serving route must
//! have those of the others.

use std::cmp::Reverse;

use http::Method;
use weir_auth::{AuthConfig, TokenPolicy};
use weir_config::request::path::{PathComparison, PathSyntax, RawPath, RequestPath, with_leading_slash};
use weir_config::request::routing::{MatchInput, MatchedRoute};
use weir_config::{Changes, PathChange, PathMatch, RouteAction, RouteConfig};

use super::readings::{AmbiguousPath, Reading, Readings, RouteTable, Spelling, last_parameter};
use crate::rate_limit::charge::{CapturedValues, ChargePlan, ReadingPlan, TargetReading};
use crate::route::destination::Destination;
use crate::route::rewrite::path::rewrite_path;
use crate::route::state::RouteState;

/// The route that serves a request.
pub(crate) struct ResolvedRoute<'c> {
    pub(crate) matched: MatchedRoute<'c>,
    /// A copy of the route with the restrictions of all readings. `None` if they add nothing.
    pub(crate) combined: Option<Box<RouteState>>,
}

/// A request with its readings, of which there is at least one.
struct Resolver<'r, 'c> {
    table: RouteTable<'c>,
    path: &'r RequestPath<'r>,
    method: &'r Method,
    readings: Readings<'c>,
    is_forward_auth: bool,
}

impl<'c> RouteTable<'c> {
    /// Returns the route of `request`, if it has one.
    ///
    /// # Errors
    /// The restrictions of its readings conflict.
    pub(crate) fn resolve(
        self,
        path: &RequestPath<'_>,
        request: &MatchInput<'_>,
    ) -> Result<Option<ResolvedRoute<'c>>, AmbiguousPath> {
        let readings = self.readings(path, request)?;
        if readings.is_empty() {
            return Ok(None);
        }
        let is_forward_auth = self
            .config
            .downstream
            .forward_auth_listeners
            .contains(&request.listener_index);
        let mut resolver = Resolver {
            table: self,
            path,
            method: request.method,
            readings,
            is_forward_auth,
        };
        let serving = resolver.choose().ok_or(AmbiguousPath)?;
        if !resolver.reaches_upstream(&serving) {
            resolver
                .readings
                .retain(|it| it.matched.route == serving.matched.route);
        }
        let combined = resolver
            .adds_restrictions(&serving)
            .then(|| resolver.combine(&serving));
        Ok(Some(ResolvedRoute {
            matched: serving.matched,
            combined: combined.transpose()?,
        }))
    }
}

impl<'c> Resolver<'_, 'c> {
    fn config(&self, reading: &Reading<'_>) -> &'c RouteConfig {
        &self.table.config.routes[reading.matched.route]
    }

    fn state(&self, reading: &Reading<'_>) -> &'c RouteState {
        &self.table.states[reading.matched.route]
    }

    fn reaches_upstream(&self, reading: &Reading<'_>) -> bool {
        match &self.config(reading).action {
            RouteAction::Respond(response) => self.is_forward_auth && response.status.is_success(),
            action => action.forwards().next().is_some(),
        }
    }

    /// Returns the reading whose route serves the request.
    fn choose(&self) -> Option<Reading<'c>> {
        let own = self.readings.first()?;
        let mut candidates = Readings::new();
        for reading in self.readings.iter().filter(|it| self.may_replace(own, it)) {
            if candidates.iter().all(|known| known.matched != reading.matched) {
                candidates.push(*reading);
            }
        }
        if self.reaches_upstream(own) {
            // `/admin;jsessionid=1` belongs to the route for `/admin`, with its timeouts and metrics.
            candidates.sort_by_key(|it| {
                Reverse((it.spelling == Spelling::Exact).then(|| self.state(it).strictness()))
            });
        }
        candidates.into_iter().find(|serving| {
            self.readings.iter().all(|other| self.covers(serving, other))
                && self.rewrites_consistently(serving)
        })
    }

    /// Returns whether the route of `other` may serve a request for the route of `own`. The upstreams never change.
    fn may_replace(&self, own: &Reading<'_>, other: &Reading<'_>) -> bool {
        let hosts = |reading| self.config(reading).action.forwards().map(|to| &to.host);
        let keeps_target = || path_rewrite(self.config(own)).is_none() && hosts(own).eq(hosts(other));
        own.matched.route == other.matched.route
            || !self.reaches_upstream(other)
            || (self.config(own).upstreams().eq(self.config(other).upstreams())
                && (other.spelling == Spelling::Exact || keeps_target()))
    }

    /// Returns whether the route of `serving` has those settings of `other` that cannot be added to it.
    fn covers(&self, serving: &Reading<'_>, other: &Reading<'_>) -> bool {
        if serving.matched.route == other.matched.route || !self.reaches_upstream(serving) {
            return true;
        }
        let [route, theirs] = [serving, other].map(|it| self.config(it));
        // `/@acme%2Fui` may be meant for the upstream of `/@acme`, so neither upstream is a safe choice.
        let is_separated = other.spelling == Spelling::Exact
            && other.syntax.decodes_slashes()
            && !other.syntax.removes_parameters();
        self.reaches_upstream(other)
            && (!is_separated || route.upstreams().eq(theirs.upstreams()))
            && (self.state(other).llm.is_none() || self.state(serving).llm == self.state(other).llm)
            && (!shares_upstream(route, theirs) || has_changes_of(route, theirs))
    }

    /// Returns whether each server reads the path that `serving` sends as the path that the route of its own reading would send.
    fn rewrites_consistently(&self, serving: &Reading<'_>) -> bool {
        let literal = &**self.path.normal();
        let route = self.config(serving);
        match path_rewrite(route) {
            // A rewrite works only on the spelling that its route has.
            Some(_) if serving.spelling != Spelling::Exact => return false,
            Some(PathChange::Regex(pattern, _))
                if !self.path.has_readings()
                    && last_parameter(pattern.as_str()).is_some()
                    && pattern.matches(literal.as_bytes()) =>
            {
                return true;
            }
            _ => {}
        }
        let replaces_whole_segments = matches!(
            (path_rewrite(route), serving.matched.path),
            (Some(PathChange::Prefix(_)), PathMatch::Prefix(_))
        ) && serving.syntax == PathSyntax::LITERAL;
        let mut others = self.readings.iter().filter(|other| {
            let theirs = self.config(other);
            (other.spelling == Spelling::Exact && other.syntax != PathSyntax::LITERAL)
                && (other.matched.route == serving.matched.route || shares_upstream(route, theirs))
                && path_rewrite(route).or(path_rewrite(theirs)).is_some()
                && !(replaces_whole_segments && other.matched == serving.matched)
        });
        others.all(|other| {
            let served = self.served_path(serving, literal, other.syntax);
            served.is_some() && served == self.served_path(other, &other.syntax.read(literal), other.syntax)
        })
    }

    /// Returns the path that a server with `syntax` serves after the route of `reading` has rewritten `path`.
    fn served_path(&self, reading: &Reading<'_>, path: &str, syntax: PathSyntax) -> Option<String> {
        let slashes = self.table.config.routing.escaped_slashes;
        let sent = match path_rewrite(self.config(reading)) {
            Some(change) => {
                let paths = (path, &RawPath::normally(path));
                with_leading_slash(&rewrite_path(change, reading.matched.path, paths, slashes).ok()?)
            }
            None => path.to_owned(),
        };
        // Replacing the prefix of `/a;x` gives `/new/;x`, which stays below `/new`.
        Some(syntax.read(&sent).trim_end_matches('/').to_owned())
    }

    /// Returns whether the route of `serving` would miss a restriction if it saw only the literal request.
    fn adds_restrictions(&self, serving: &Reading<'_>) -> bool {
        let literal = self.table.index.tables[0].selectors.get(&**self.path.normal());
        let expected = (serving.matched.route, literal.and_then(|paths| paths.first()));
        let mut plans = self.state(serving).destinations().map(|to| &to.charge_plan);
        self.readings
            .iter()
            .any(|it| (it.matched.route, it.selector) != expected)
            || self.counted_method() != self.method
            || (self.table.index.has_rule_targets && self.targets(serving.matched.route).len() > 1)
            || (serving.spelling != Spelling::Exact && self.state(serving).captures.is_some())
            || (plans.any(ChargePlan::counts_by_path)
                && self.path.rate_limit_key(self.table.index.is_tolerant) != *self.path.normal())
    }

    /// Returns the readings that lead to `route` and differ in the `matches` that they meet, or one `None` if no rule has such
    /// conditions.
    fn targets(&self, route: usize) -> Vec<Option<TargetReading>> {
        let index = self.table.index;
        if !index.has_rule_targets {
            return vec![None];
        }
        let mut syntaxes = Vec::from_iter(
            self.readings
                .iter()
                .filter(|it| it.matched.route == route)
                .map(|it| it.syntax),
        );
        syntaxes.dedup();
        let mut targets = Vec::new();
        let mut known = Vec::new();
        for path in syntaxes.iter().map(|syntax| syntax.read(self.path.normal())) {
            let has_encoding = index.has_encoded_paths || path.contains('%');
            for comparison in PathComparison::all(index.is_tolerant).filter(|it| has_encoding || !it.decodes)
            {
                for is_tolerant in [false].into_iter().chain(index.is_tolerant.then_some(true)) {
                    let target = TargetReading::new(self.method, &path, comparison, is_tolerant);
                    let destinations = self.table.states[route].destinations();
                    let results =
                        Vec::from_iter(destinations.flat_map(|to| to.charge_plan.target_results(&target)));
                    if !known.contains(&results) {
                        known.push(results);
                        targets.push(Some(target));
                    }
                }
            }
        }
        targets
    }

    fn counted_method(&self) -> &Method {
        match *self.method {
            Method::HEAD if self.table.index.is_tolerant => &Method::GET,
            _ => self.method,
        }
    }

    /// Returns the route of `serving` with the access rules and limits of all readings.
    fn combine(&self, serving: &Reading<'_>) -> Result<Box<RouteState>, AmbiguousPath> {
        let mut route = Box::new(self.state(serving).clone());
        if let Some(strictest) = self.strictest(|it| it.auth.as_ref(), is_as_strict_as)? {
            route.authentication.clone_from(&strictest.authentication);
        }
        if let Some(strictest) = self.strictest(|it| it.terms.basic_auth.as_ref(), PartialEq::eq)? {
            route.basic_auth.clone_from(&strictest.basic_auth);
        }
        if let Some(strictest) = self.strictest(|it| it.terms.external_auth.as_ref(), PartialEq::eq)? {
            route.external_auth.clone_from(&strictest.external_auth);
        }
        let mut limited = Vec::new();
        for reading in &self.readings {
            for captures in self.captures(reading) {
                let one = (
                    reading.matched.route,
                    reading.selector,
                    self.path_key(reading)?,
                    captures,
                );
                if !limited.contains(&one) {
                    route.add_policies_of(self.state(reading));
                    limited.push(one);
                }
            }
        }
        let limited = Vec::from_iter(
            limited
                .iter()
                .flat_map(|one| self.targets(one.0).into_iter().map(move |target| (one, target))),
        );
        for destination in route.destinations_mut() {
            let plans = limited
                .iter()
                .map(|((index, selector, key, captures), target)| ReadingPlan {
                    target: target.clone(),
                    plan: counterpart(&self.table.states[*index], destination)
                        .charge_plan
                        .clone(),
                    selector_path: selector.cloned(),
                    key_path: key.clone(),
                    captures: captures.clone(),
                    method: self.counted_method().clone(),
                });
            let plans = plans.collect();
            destination.charge_plan.combine(plans);
        }
        Ok(route)
    }

    /// Returns the route whose `setting` `includes` that of all readings, or `None` if no route has the setting.
    fn strictest<T>(
        &self,
        setting: fn(&RouteConfig) -> Option<&T>,
        includes: fn(&T, &T) -> bool,
    ) -> Result<Option<&'c RouteState>, AmbiguousPath> {
        let all = || {
            self.readings
                .iter()
                .filter_map(|it| Some((self.state(it), setting(self.config(it))?)))
        };
        match all()
            .find(|(_, own)| all().all(|(_, theirs)| std::ptr::eq(*own, theirs) || includes(own, theirs)))
        {
            None if all().next().is_some() => Err(AmbiguousPath),
            found => Ok(found.map(|(state, _)| state)),
        }
    }

    /// Returns the values of `reading` under `capture:NAME`. There is at least one set, which may be empty.
    fn captures(&self, reading: &Reading<'_>) -> Vec<CapturedValues> {
        let found = self.state(reading).captures.as_ref().and_then(|captures| {
            // An expression that spells out a parameter matches only the literal path.
            [reading.syntax, PathSyntax::LITERAL]
                .into_iter()
                .map(|syntax| {
                    captures.read(
                        self.table.config,
                        reading.matched.path,
                        &syntax.read(self.path.normal()),
                    )
                })
                .find(|values| !values.is_empty())
        });
        found.unwrap_or_else(|| vec![CapturedValues::default()])
    }

    /// Returns the key of `reading` under `by: path`, or an empty string if its route has no such rule. Keys differ only if a
    /// parameter contains an encoded slash.
    fn path_key(&self, reading: &Reading<'_>) -> Result<String, AmbiguousPath> {
        if !self
            .state(reading)
            .destinations()
            .any(|to| to.charge_plan.counts_by_path())
        {
            return Ok(String::new());
        }
        let read = reading.syntax.read(self.path.normal());
        let read = RequestPath::try_new(&read, self.table.config.routing.escaped_slashes)
            .map_err(|_| AmbiguousPath)?;
        Ok(read.rate_limit_key(self.table.index.is_tolerant).into_owned())
    }
}

/// Returns the destination of `route` with the upstream of `other`, or else its first one that forwards.
fn counterpart<'c>(route: &'c RouteState, other: &Destination) -> &'c Destination {
    let same = route.destinations().find(|to| to.upstream() == other.upstream());
    let found = same.or_else(|| route.destinations().find(|to| to.upstream().is_some()));
    found.unwrap_or(&route.destination)
}

fn path_rewrite(route: &RouteConfig) -> Option<&PathChange> {
    match &route.action {
        RouteAction::Redirect(redirect) => redirect.path.as_ref(),
        action => action.forwards().next()?.path.as_ref(),
    }
}

fn shares_upstream(route: &RouteConfig, other: &RouteConfig) -> bool {
    route
        .upstreams()
        .any(|own| other.upstreams().any(|theirs| own == theirs))
}

/// Returns whether `own` has the setting `theirs`, or `theirs` is not set.
fn includes<T: Default + PartialEq>(own: &T, theirs: &T) -> bool {
    *theirs == T::default() || own == theirs
}

fn contains_all<T: PartialEq>(own: &[T], theirs: &[T]) -> bool {
    theirs.iter().all(|one| own.contains(one))
}

fn includes_changes<N: PartialEq, V: PartialEq>(own: &Changes<N, V>, theirs: &Changes<N, V>) -> bool {
    contains_all(&own.remove, &theirs.remove)
        && contains_all(&own.rename, &theirs.rename)
        && contains_all(&own.replace, &theirs.replace)
        && contains_all(&own.default, &theirs.default)
        && contains_all(&own.set, &theirs.set)
        && contains_all(&own.add, &theirs.add)
}

/// Returns whether `theirs` admits every request that `own` admits, as the same consumer.
fn is_as_strict_as(own: &AuthConfig, theirs: &AuthConfig) -> bool {
    let AuthConfig {
        from,
        each_kind,
        hide_credentials,
        anonymous,
        tokens,
        allow,
        deny,
        options_pass,
    } = own;
    (from, each_kind) == (&theirs.from, &theirs.each_kind)
        && includes(hide_credentials, &theirs.hide_credentials)
        && TokenPolicy { claims: theirs.tokens.claims.clone(), ..tokens.clone() } == theirs.tokens && contains_all(&tokens.claims, &theirs.tokens.claims)
        && includes(allow, &theirs.allow)
        && includes(deny, &theirs.deny)
        // These settings grant access, so the arguments are reversed.
        && includes(&theirs.anonymous, anonymous)
        && includes(&theirs.options_pass, options_pass)
}

/// Returns whether `route` makes the changes of `other`. Removing a header can be a restriction too.
fn has_changes_of(route: &RouteConfig, other: &RouteConfig) -> bool {
    includes_changes(&route.response_headers.headers, &other.response_headers.headers)
        // CORS grants access, so the arguments are reversed.
        && includes(&other.terms.cors, &route.terms.cors)
        && route.action.forwards().all(|own| {
            other.action.forwards().all(|theirs| {
                includes_changes(&own.headers, &theirs.headers)
                    && includes_changes(&own.own_headers, &theirs.own_headers)
                    && includes_changes(&own.query, &theirs.query)
            })
        })
}
