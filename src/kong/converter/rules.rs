//! Writes the rate limit rules, each scoped to the routes for which Kong would select its plugin.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use weir_config::document::Item;

use super::context::Converter;
use crate::model::{AUTHENTICATING, LIMITING, Plugin, Scope};
use crate::names::Names;
use crate::plugins::rate_limiting::{self, Policies, Rule};
use crate::routes::{Draft, Way};

/// The requests that have a limit: of which consumers, and for which draft.
type Taken<'s> = HashSet<((Option<usize>, Option<usize>), &'s str)>;

/// Adds what `plugins` limit of `drafts` to `taken`; `false` if that was all there. They are for the same consumers.
fn add<'s>(taken: &mut Taken<'s>, plugins: &[&Plugin<'_>], drafts: &[&'s Draft]) -> bool {
    let everybody = Scope::default().audience();
    let audience = plugins
        .first()
        .map_or(everybody, |plugin| plugin.scope.audience());
    let is_taken = |draft: &&Draft| {
        [everybody, audience]
            .iter()
            .any(|of| taken.contains(&(*of, &*draft.name)))
    };
    let has_new = !drafts.iter().all(is_taken);
    taken.extend(drafts.iter().map(|draft| (audience, &*draft.name)));
    has_new
}

impl<'a> Converter<'_, 'a> {
    /// Writes the rules, and the sync mode of all of them or of each.
    pub(super) fn put_rules(&self, document: &mut Item, policies: Policies) {
        let mut names = Names::default();
        let rules = LIMITING.into_iter().flat_map(|kind| self.rules(kind, &mut names));
        let mut rules: Vec<Rule> = rules.collect();
        let Some(first) = rules.first().map(|rule| rule.mode) else {
            return;
        };
        match policies {
            Policies::Replaced => {}
            Policies::Followed if rules.iter().all(|rule| rule.mode == first) => {
                let mut sync = Item::section(document.origin());
                sync.set("mode", first);
                document.put("sync", sync);
            }
            Policies::Followed => rules.iter_mut().for_each(|rule| rule.item.set("mode", rule.mode)),
        }
        let rules = Item::list(document.origin(), rules.into_iter().map(|rule| rule.item));
        document.put("rules", rules);
    }

    /// The rules that plugins of `kind` are. Kong runs one of them for each request; where some are for consumers, the
    /// order says which.
    fn rules(&self, kind: &'static str, names: &mut Names) -> Vec<Rule> {
        let model = self.model;
        let mut plugins: Vec<_> = model
            .plugins
            .iter()
            .filter(|plugin| plugin.kind == kind)
            .collect();
        let competes = plugins.iter().any(|plugin| plugin.scope.is_of_consumers());
        if competes {
            // Of a consumer's groups Kong asks in the order of their names.
            let group = |scope: Scope| scope.group.map(|at| model.groups[at].name);
            plugins.sort_by_key(|plugin| (Reverse(plugin.scope.precedence()), group(plugin.scope)));
        }
        let mut shared: Vec<(Rule, Vec<&Plugin<'a>>)> = Vec::new();
        let mut first_of = HashMap::new();
        for plugin in plugins {
            let rule = rate_limiting::rule(model, plugin, names, self.notes);
            let first = rule
                .namespace
                .as_deref()
                .map(|name| *first_of.entry(name.to_owned()).or_insert(shared.len()));
            match first.filter(|at| *at < shared.len()) {
                Some(at) if shared[at].0.says_the_same(&rule) => shared[at].1.push(plugin),
                other => {
                    if other.is_some() {
                        let problem = "Kong shares this counter with other plugins in the same namespace";
                        let instead = "it is counted separately because their settings differ";
                        self.notes.differs(&plugin.at, problem, instead);
                    }
                    shared.push((rule, vec![plugin]));
                }
            }
        }
        let mut taken = Taken::new();
        shared.retain_mut(|(rule, plugins)| self.put_scope(plugins, &mut taken, &mut rule.item));
        let excludes = competes || shared.iter().any(|(rule, _)| rule.is_two());
        let rules = shared.into_iter().map(|(rule, _)| rule);
        let mut rules: Vec<_> = rules.flat_map(|rule| rule.into_rules(names)).collect();
        if excludes && rules.len() > 1 {
            rules.iter_mut().for_each(|rule| rule.item.set("one_of", kind));
        }
        rules
    }

    /// Whether the limit of `plugin` may be the one for requests of `draft`.
    fn holds(&self, plugin: &Plugin<'_>, draft: &Draft) -> bool {
        let scope = plugin.scope;
        // This runs for each pair of a plugin and a route, so the cheap checks come first.
        if scope.route.is_some_and(|route| route != draft.route)
            || scope.service.is_some() && scope.service != self.model.routes[draft.route].service
            || matches!(draft.way, Way::ToHttps(_))
        {
            return false;
        }
        if scope.is_of_consumers() {
            let mut plugins = self.model.plugins_at(draft.route);
            return plugins.any(|plugin| AUTHENTICATING.contains(&plugin.kind));
        }
        let found = self.model.plugin_of(plugin.kind, draft.route);
        found.is_some_and(|found| found.at == plugin.at)
    }

    /// Says which requests the rule is for that `plugins` are; `false` if there are none, or nearer limits take them all.
    fn put_scope<'s>(&'s self, plugins: &[&Plugin<'_>], taken: &mut Taken<'s>, rule: &mut Item) -> bool {
        let is_held = |draft: &&Draft| plugins.iter().any(|plugin| self.holds(plugin, draft));
        let held: Vec<_> = self.drafts.iter().filter(is_held).collect();
        let problem = if held.is_empty() {
            Some("this limit applies to no converted route")
        } else if !add(taken, plugins, &held) {
            Some("more specific limits override this one for all requests")
        } else {
            None
        };
        if let Some(problem) = problem {
            for plugin in plugins {
                self.notes
                    .differs_beside(&plugin.at, problem, "the limit is skipped");
            }
            return false;
        }
        if held.len() == self.drafts.len() {
            return true;
        }
        let service = match plugins {
            [only] => only.scope.service,
            _ => None,
        };
        let of_service = |draft: &&Draft| self.model.routes[draft.route].service == service;
        if let Some(upstream) = service.and_then(|service| self.services[service].upstream())
            && held.iter().all(|draft| self.answer(draft).is_none())
            && held.len() == self.drafts.iter().filter(of_service).count()
        {
            rule.set("upstream", &upstream.name);
            return true;
        }
        match held.as_slice() {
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
