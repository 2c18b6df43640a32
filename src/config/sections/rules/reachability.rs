//! Reports rules that can never apply.

use std::collections::HashMap;

use weir_auth::Source;
use weir_rules::{CountBy, KeyPart, Missing, RuleScope, Who};

use super::positions::Written;
use super::selectors::Everywhere;
use crate::diagnostics::error::{At, Report, did_you_mean};
use crate::model::extensions::Extensions;
use crate::model::routes::route::RouteConfig;
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selection::sees_all_of;
use crate::model::rules::selector::Selector;
use crate::schema::section_reader::Found;

/// What rules may apply to.
#[derive(Clone, Copy)]
struct Reach<'c> {
    routes: &'c [RouteConfig],
    extensions: &'c Extensions,
    everywhere: &'c Everywhere,
    /// Callers of `/v1/check` can name a consumer.
    has_checks: bool,
}

/// Reports every rule that no request can meet, and names that no request can prove.
pub(crate) fn check_reach(
    written: &[Written],
    (routes, extensions): (&[RouteConfig], &Extensions),
    everywhere: &Everywhere,
    has_checks: bool,
    report: &Report,
) {
    let reach = Reach {
        routes,
        extensions,
        everywhere,
        has_checks,
    };
    for found in everywhere.exempt.iter().chain(&everywhere.deny) {
        reach.check_provable(
            &found.at,
            [&found.value].into_iter(),
            &RuleScope::Everything,
            report,
        );
    }
    for one in written {
        reach.check_rule(one, report);
    }
    check_precedence(written, report);
}

impl Reach<'_> {
    fn check_rule(self, written: &Written, report: &Report) {
        let rule = &written.rule;
        for (key, list) in rule.written_lists() {
            let at = written.places.at_of(key);
            self.check_provable(&at, list.iter().filter_map(Selector::who), &rule.scope, report);
            if list.iter().any(|it| matches!(it, Selector::Claim { .. })) && !self.has_tokens(&rule.scope) {
                let problem = "requires a JWT, but no matching route accepts one";
                report.wrong(&at, problem, "add `jwt` to `auth.from`");
            }
        }
        if rule.reads_model() && !self.has_route(&rule.scope, |route| self.extensions.llm(route).is_some()) {
            let problem = "depends on the model, but no matching route reads it";
            report.wrong(&written.places.whole, problem, "set `llm: on` on the route");
        }
        let by_caller =
            |part: &CountBy| matches!(part, CountBy::Consumer | CountBy::Credential | CountBy::Claim(_));
        let by_group = rule.count_by.key_parts().contains(&KeyPart::Group);
        let needs_caller =
            rule.missing != Missing::Ip && (by_group || rule.count_by.parts().iter().any(by_caller));
        if needs_caller && rule.overrides.is_none() && !self.has_callers(&rule.scope) {
            report.wrong(&written.places.at_of("by"), NOBODY, AUTH);
        }
        // A claim, a certificate or a model can belong to any client.
        if rule.only.iter().chain(&rule.within).any(Selector::is_newer) {
            return;
        }
        let rule = &rule.rule;
        let is_outside = |who: &Who| rule.within.iter().all(|within| within.excludes(who));
        if let Some(whole) = &rule.overrides
            && !rule.within.is_empty()
            && rule.only.iter().all(is_outside)
        {
            let problem = format!("can never apply: rule `{whole}` matches none of these clients");
            let remedy = "list clients that the rule's `for` includes, or create a separate rule";
            report.wrong(&written.places.at_of("for"), problem, remedy);
        }
        let everybody = |named: &[Found<Who>]| {
            let is_within = |who: &Who| named.iter().any(|found| found.value.covers(who));
            !rule.only.is_empty() && rule.only.iter().all(is_within)
        };
        let (exempt, deny) = (&self.everywhere.exempt, &self.everywhere.deny);
        for (key, named) in [("limits.exempt", exempt), ("limits.deny", deny)] {
            if everybody(named) {
                let problem = format!("can never apply: `{key}` covers all of its clients");
                report.wrong(&written.places.at_of("for"), problem, "remove one of them");
            }
        }
    }

    /// Consumers are known where a route has clients prove who they are.
    fn check_provable<'w>(
        self,
        at: &At,
        mut named: impl Iterator<Item = &'w Who>,
        scope: &RuleScope,
        report: &Report,
    ) {
        let by_caller = |who: &Who| matches!(who, Who::Consumer(_) | Who::Group(_));
        if named.any(by_caller) && !self.has_callers(scope) {
            report.wrong(at, NOBODY, AUTH);
        }
    }

    fn has_callers(self, scope: &RuleScope) -> bool {
        self.has_checks || self.has_route(scope, |route| route.auth.is_some())
    }

    fn has_tokens(self, scope: &RuleScope) -> bool {
        self.has_route(scope, |route| {
            let mut sources = route.auth.iter().flat_map(|auth| &auth.from);
            sources.any(|source| matches!(source, Source::Token(_)))
        })
    }

    fn has_route(self, scope: &RuleScope, accepts: impl Fn(&RouteConfig) -> bool) -> bool {
        let mut routes = self.routes.iter().filter(|route| accepts(route));
        routes.any(|route| match scope {
            RuleScope::Everything => true,
            RuleScope::Routes(names) => names.contains(&route.name),
            RuleScope::Upstream(name) => route.upstreams().any(|upstream| upstream == name),
        })
    }
}

const NOBODY: &str = "requires a consumer, but no matching route has authentication";
const AUTH: &str = "set `auth: on` in `all_routes` or on a route";

/// Of rules that exclude one another, none comes after one that takes all of its requests.
fn check_precedence(written: &[Written], report: &Report) {
    let mut sets = HashMap::<_, Vec<&Written>>::new();
    let mut members = HashMap::<&str, usize>::new();
    for one in written.iter().filter(|one| one.rule.overrides.is_none()) {
        if let Some(one_of) = &one.rule.one_of {
            *members.entry(one_of).or_default() += 1;
        }
    }
    for one in written {
        let rule = &one.rule;
        let rivals = sets.entry(rule.set()).or_default();
        let first = rivals
            .iter()
            .find(|earlier| takes_all_of(&earlier.rule, rule))
            .copied();
        rivals.push(one);
        if let Some(first) = first {
            let problem = format!(
                "can never apply: the earlier rule `{}` matches all of its requests",
                first.rule.name
            );
            report.wrong(
                &one.places.whole,
                problem,
                "move this rule up, or restrict the other with `for`",
            );
        }
        let Some(one_of) = rule.one_of.as_ref().filter(|_| rule.overrides.is_none()) else {
            continue;
        };
        if members.get(&**one_of) == Some(&1) {
            let others = members.keys().copied().filter(|other| *other != one_of);
            let mut remedy = did_you_mean(one_of, others);
            if remedy.is_empty() {
                remedy = "remove the key, or set it on another rule too".to_owned();
            }
            report.wrong(
                &one.places.at_of("one_of"),
                format!("no other rule has `one_of: {one_of}`"),
                remedy,
            );
        }
    }
}

fn takes_all_of(earlier: &RuleDefinition, later: &RuleDefinition) -> bool {
    let takes_all = |list: &Vec<Selector>| {
        let is_listed = |selector| list.iter().any(|other| other.covers(selector));
        let mut later = [&later.only, &later.within].into_iter();
        list.is_empty() || later.any(|some| !some.is_empty() && some.iter().all(is_listed))
    };
    sees_all_of(earlier, later) && [&earlier.only, &earlier.within].into_iter().all(takes_all)
}
