//! Writes the rate limit rules, each scoped to the routes for which Kong would select its plugin.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use weir_config::document::Item;

use super::context::Converter;
use crate::model::{AUTH_PLUGINS, LIMIT_PLUGINS, Plugin, Scope};
use crate::names::UniqueNames;
use crate::plugins::rate_limiting::{self, Rule, SyncPolicyMapping};
use crate::routes::{RequestHandling, RouteDraft};

/// The traffic that already has a limit, as ((consumer, group), route name) pairs.
type RateLimitedScopes<'s> = HashSet<((Option<usize>, Option<usize>), &'s str)>;

/// Adds the traffic that `plugins` limit on `drafts` to `covered`. Returns `false` if all of it was already covered. All
/// `plugins` apply to the same consumers.
fn mark_rate_limited<'s>(
    covered: &mut RateLimitedScopes<'s>,
    plugins: &[&Plugin<'_>],
    drafts: &[&'s RouteDraft],
) -> bool {
    let everybody = Scope::default().consumer_and_group();
    let first = plugins.first();
    let audience = first.map_or(everybody, |plugin| plugin.scope.consumer_and_group());
    let keys = [everybody, audience];
    let is_covered = |draft: &&RouteDraft| keys.iter().any(|key| covered.contains(&(*key, &*draft.name)));
    let has_new = !drafts.iter().all(is_covered);
    covered.extend(drafts.iter().map(|draft| (audience, &*draft.name)));
    has_new
}

impl<'a> Converter<'_, 'a> {
    /// Writes the rules, with one global sync mode or one per rule.
    pub(super) fn put_rules(&self, document: &mut Item, policies: SyncPolicyMapping) {
        let mut names = UniqueNames::default();
        let rules_of_kind = |kind| self.convert_limit_plugins(kind, &mut names);
        let mut rules: Vec<Rule> = LIMIT_PLUGINS.into_iter().flat_map(rules_of_kind).collect();
        let Some(first) = rules.first().map(|rule| rule.mode) else {
            return;
        };
        match policies {
            SyncPolicyMapping::Replaced => {}
            SyncPolicyMapping::Followed if rules.iter().all(|rule| rule.mode == first) => {
                let mut sync = Item::section(document.origin());
                sync.set("mode", first);
                document.put("sync", sync);
            }
            SyncPolicyMapping::Followed => rules.iter_mut().for_each(|rule| rule.item.set("mode", rule.mode)),
        }
        let rules = Item::list(document.origin(), rules.into_iter().map(|rule| rule.item));
        document.put("rules", rules);
    }

    /// Translates the plugins of `kind` into rules. Kong runs only one of them per request, so if some are scoped to consumers,
    /// the rules are ordered by precedence.
    fn convert_limit_plugins(&self, kind: &'static str, names: &mut UniqueNames) -> Vec<Rule> {
        let model = self.model;
        let of_kind = model.plugins.iter().filter(|plugin| plugin.kind == kind);
        let mut plugins: Vec<_> = of_kind.collect();
        let competes = plugins.iter().any(|plugin| plugin.scope.is_consumer_scoped());
        if competes {
            // Kong tries a consumer's groups in name order.
            let group = |scope: Scope| scope.group.map(|index| model.groups[index].name);
            plugins.sort_by_key(|plugin| (Reverse(plugin.scope.precedence()), group(plugin.scope)));
        }
        let mut shared: Vec<(Rule, Vec<&Plugin<'a>>)> = Vec::new();
        let mut by_namespace = HashMap::new();
        for plugin in plugins {
            let rule = rate_limiting::convert_to_rule(model, plugin, names);
            let namespace = rule.namespace.as_deref();
            let first = namespace.map(|name| *by_namespace.entry(name.to_owned()).or_insert(shared.len()));
            match first.filter(|index| *index < shared.len()) {
                Some(index) if shared[index].0.is_equivalent(&rule) => shared[index].1.push(plugin),
                other => {
                    if other.is_some() {
                        let problem = "Kong shares this counter with other plugins in the same namespace";
                        let instead = "it is counted separately because their settings differ";
                        self.diagnostics.warn(&plugin.location, problem, instead);
                    }
                    shared.push((rule, vec![plugin]));
                }
            }
        }
        let mut covered = RateLimitedScopes::new();
        shared.retain_mut(|(rule, plugins)| self.put_rule_scope(plugins, &mut covered, &mut rule.item));
        let excludes = competes || shared.iter().any(|(rule, _)| rule.needs_separate_path_rule());
        let rules = shared.into_iter().map(|(rule, _)| rule);
        let mut rules: Vec<_> = rules.flat_map(|rule| rule.split_by_path(names)).collect();
        if excludes && rules.len() > 1 {
            rules.iter_mut().for_each(|rule| rule.item.set("one_of", kind));
        }
        rules
    }

    /// Returns whether the limit of `plugin` can apply to requests of `draft`.
    fn applies_to(&self, plugin: &Plugin<'_>, draft: &RouteDraft) -> bool {
        let scope = plugin.scope;
        // This runs for each pair of a plugin and a route, so the cheap checks come first.
        if scope.route.is_some_and(|route| route != draft.kong_route)
            || scope.service.is_some() && scope.service != self.model.routes[draft.kong_route].service
            || matches!(draft.handling, RequestHandling::RedirectToHttps(_))
        {
            return false;
        }
        if scope.is_consumer_scoped() {
            let mut plugins = self.model.route_plugins(draft.kong_route);
            return plugins.any(|plugin| AUTH_PLUGINS.contains(&plugin.kind));
        }
        let found = self.model.plugin_for(plugin.kind, draft.kong_route);
        found.is_some_and(|found| found.location == plugin.location)
    }

    /// Sets the scope of the `rule` for `plugins`. Returns `false` if it matches no route, or if more specific limits cover all
    /// of its requests.
    fn put_rule_scope<'s>(
        &'s self,
        plugins: &[&Plugin<'_>],
        covered: &mut RateLimitedScopes<'s>,
        rule: &mut Item,
    ) -> bool {
        let is_matched = |draft: &&RouteDraft| plugins.iter().any(|plugin| self.applies_to(plugin, draft));
        let matched: Vec<_> = self.route_drafts.iter().filter(is_matched).collect();
        let problem = if matched.is_empty() {
            Some("this limit applies to no converted route")
        } else if !mark_rate_limited(covered, plugins, &matched) {
            Some("more specific limits override this one for all requests")
        } else {
            None
        };
        if let Some(problem) = problem {
            for plugin in plugins {
                self.diagnostics
                    .warn_harmless(&plugin.location, problem, "the limit is skipped");
            }
            return false;
        }
        if matched.len() == self.route_drafts.len() {
            return true;
        }
        let service = match plugins {
            [only] => only.scope.service,
            _ => None,
        };
        let of_service = |draft: &&RouteDraft| self.model.routes[draft.kong_route].service == service;
        if let Some(upstream) = service.and_then(|service| self.services[service].upstream())
            && matched.iter().all(|draft| self.direct_response(draft).is_none())
            && matched.len() == self.route_drafts.iter().filter(of_service).count()
        {
            rule.set("upstream", &upstream.name);
            return true;
        }
        match matched.as_slice() {
            [only] => rule.set("route", &only.name),
            several => {
                let names = several.iter().map(|draft| &draft.name);
                let names = Item::texts(rule.origin(), names);
                rule.put("route", names);
            }
        }
        true
    }
}
