//! Reports rules that can never apply.

use std::collections::HashMap;

use weir_auth::CredentialSource;
use weir_rules::{KeyPart, MissingKeyPolicy, RuleScope, Selector};

use super::positions::ParsedRule;
use super::selectors::GlobalSelectors;
use crate::diagnostics::error::{ErrorCollector, Location, did_you_mean_or};
use crate::model::routes::index::RouteIndex;
use crate::model::routes::route::RouteConfig;
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selection::covers_scope_of;
use crate::model::rules::selector::RuleSelector;
use crate::schema::section_reader::Spanned;

/// The routes and global settings that determine which requests can reach a rule.
#[derive(Clone, Copy)]
struct ReachabilityContext<'c> {
    routes: &'c RouteIndex<'c>,
    global_selectors: &'c GlobalSelectors,
    /// Whether `/v1/check` is enabled, whose callers can name a consumer.
    has_check_api: bool,
}

/// Reports rules that no request can match, and consumer or group selectors that no route authenticates.
pub(crate) fn check_reachable(
    parsed: &[ParsedRule],
    routes: &[RouteConfig],
    global: &GlobalSelectors,
    has_check_api: bool,
    report: &ErrorCollector,
) {
    let reach = ReachabilityContext {
        routes: &RouteIndex::new(routes),
        global_selectors: global,
        has_check_api,
    };
    for found in global.exempt.iter().chain(&global.deny) {
        let selectors = [&found.value].into_iter();
        reach.check_has_auth(&found.at, selectors, &RuleScope::Everything, report);
    }
    for one in parsed {
        reach.check_rule(one, report);
    }
    check_precedence(parsed, report);
}

impl ReachabilityContext<'_> {
    fn check_rule(self, parsed: &ParsedRule, report: &ErrorCollector) {
        let rule = &parsed.rule;
        for (key, list) in rule.declared_selector_lists() {
            let at = parsed.locations.locate(key);
            let selectors = list.iter().filter_map(RuleSelector::as_request_attribute);
            self.check_has_auth(&at, selectors, &rule.scope, report);
            if list.iter().any(|it| matches!(it, RuleSelector::Claim { .. }))
                && !self.accepts_jwt(&rule.scope)
            {
                let problem = "requires a JWT, but no matching route accepts one";
                report.error(&at, problem, "add `jwt` to `auth.from`");
            }
        }
        if rule.reads_model() && !self.has_route(&rule.scope, |route| route.llm.is_some()) {
            let problem = "depends on the model, but no matching route reads it";
            report.error(&parsed.locations.rule, problem, "set `llm: on` on the route");
        }
        let needs_caller = rule.missing != MissingKeyPolicy::Ip
            && rule.count_by.key_parts().iter().any(KeyPart::needs_caller);
        if needs_caller && rule.overrides.is_none() && !self.has_route_with_auth(&rule.scope) {
            report.error(&parsed.locations.locate("by"), NO_AUTH_PROBLEM, NO_AUTH_REMEDY);
        }
        // A claim, a certificate or a model can belong to any client.
        let mut selectors = rule.only.iter().chain(&rule.within);
        if selectors.any(RuleSelector::is_extended) {
            return;
        }
        let rule = &rule.rule;
        let is_outside = |who: &Selector| rule.within.iter().all(|within| within.excludes(who));
        if let Some(parent) = &rule.overrides
            && !rule.within.is_empty()
            && !rule.only.is_empty()
            && rule.only.iter().all(is_outside)
        {
            let problem = format!("can never apply: rule `{parent}` matches none of these clients");
            let remedy = "list clients that the rule's `for` includes, or create a separate rule";
            report.error(&parsed.locations.locate("for"), problem, remedy);
        }
        let covers_all = |named: &[Spanned<Selector>]| {
            let is_within = |who: &Selector| named.iter().any(|found| found.value.covers(who));
            !rule.only.is_empty() && rule.only.iter().all(is_within)
        };
        let (exempt, deny) = (&self.global_selectors.exempt, &self.global_selectors.deny);
        for (key, named) in [("limits.exempt", exempt), ("limits.deny", deny)] {
            if covers_all(named) {
                let problem = format!("can never apply: `{key}` covers all of its clients");
                report.error(&parsed.locations.locate("for"), problem, "remove one of them");
            }
        }
    }

    /// Reports consumer and group selectors if no route in `scope` authenticates clients.
    fn check_has_auth<'w>(
        self,
        at: &Location,
        mut selectors: impl Iterator<Item = &'w Selector>,
        scope: &RuleScope,
        report: &ErrorCollector,
    ) {
        let by_caller = |who: &Selector| matches!(who, Selector::Consumer(_) | Selector::Group(_));
        if selectors.any(by_caller) && !self.has_route_with_auth(scope) {
            report.error(at, NO_AUTH_PROBLEM, NO_AUTH_REMEDY);
        }
    }

    fn has_route_with_auth(self, scope: &RuleScope) -> bool {
        self.has_check_api || self.has_route(scope, |route| route.auth.is_some())
    }

    fn accepts_jwt(self, scope: &RuleScope) -> bool {
        self.has_route(scope, |route| {
            let mut sources = route.auth.iter().flat_map(|auth| &auth.from);
            sources.any(|source| matches!(source, CredentialSource::Token(_)))
        })
    }

    fn has_route(self, scope: &RuleScope, accepts: impl Fn(&RouteConfig) -> bool) -> bool {
        self.routes.in_scope(scope).any(accepts)
    }
}

const NO_AUTH_PROBLEM: &str = "requires a consumer, but no matching route has authentication";
const NO_AUTH_REMEDY: &str = "set `auth: on` in `all_routes` or on a route";

/// Reports each rule that never applies because an earlier, mutually exclusive rule takes precedence. Also reports each
/// `one_of` group with a single rule.
fn check_precedence(parsed: &[ParsedRule], report: &ErrorCollector) {
    let mut sets = HashMap::<_, Vec<&ParsedRule>>::new();
    let mut members = HashMap::<&str, usize>::new();
    for one in parsed.iter().filter(|one| one.rule.overrides.is_none()) {
        if let Some(one_of) = &one.rule.one_of {
            *members.entry(one_of).or_default() += 1;
        }
    }
    for one in parsed {
        let rule = &one.rule;
        let alternatives = sets.entry(rule.set()).or_default();
        let first = alternatives.iter().find(|earlier| shadows(&earlier.rule, rule));
        let first = first.copied();
        alternatives.push(one);
        if let Some(first) = first {
            let earlier_name = &first.rule.name;
            let problem =
                format!("can never apply: the earlier rule `{earlier_name}` matches all of its requests");
            let remedy = "move this rule up, or restrict the other with `for`";
            report.error(&one.locations.rule, problem, remedy);
        }
        let Some(one_of) = rule.one_of.as_ref().filter(|_| rule.overrides.is_none()) else {
            continue;
        };
        if members.get(&**one_of) == Some(&1) {
            let others: Vec<_> = members.keys().copied().filter(|other| *other != one_of).collect();
            let remedy = did_you_mean_or(one_of, &others, "remove the key, or set it on another rule too");
            let at = one.locations.locate("one_of");
            report.error(&at, format!("no other rule has `one_of: {one_of}`"), remedy);
        }
    }
}

fn shadows(earlier: &RuleDefinition, later: &RuleDefinition) -> bool {
    let takes_all = |list: &Vec<RuleSelector>| {
        let is_listed = |selector| list.iter().any(|other| other.covers(selector));
        let mut later = [&later.only, &later.within].into_iter();
        list.is_empty() || later.any(|some| !some.is_empty() && some.iter().all(is_listed))
    };
    let has_conditions = earlier.match_lists().all(|(_, all)| {
        later
            .match_lists()
            .any(|(_, some)| some.iter().all(|one| all.contains(one)))
    });
    has_conditions
        && (later.options.shadow || !earlier.options.shadow)
        && covers_scope_of(earlier, later)
        && [&earlier.only, &earlier.within].into_iter().all(takes_all)
}
