//! Warns about limits that a forward auth listener cannot enforce, because it sees only the headers of a request.

use http::{HeaderMap, StatusCode};
use weir_rules::KeyPart;

use super::Warnings;
use super::rules::{applies_to, indexed_rules};
use crate::Config;
use crate::model::routes::route::RouteConfig;
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selector::RuleSelector;
use crate::text::scalars::sanitize_for_message;

const UNENFORCED_LIMIT_REMEDY: &str =
    "send these requests through Weir, and restrict their routes to other `listeners`";

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let listeners = config.downstream.forward_auth_listeners.iter();
    let listeners: Vec<_> = listeners.filter_map(|index| config.listen.get(*index)).collect();
    let is_reached = |route: &RouteConfig| {
        let is_listed = |name: &String| route.listeners.contains(name);
        (listeners.iter()).any(|one| route.listeners.is_empty() || one.name.as_ref().is_some_and(is_listed))
    };
    let routes = config.routes.iter().enumerate();
    let routes: Vec<_> = routes.filter(|(_, route)| is_reached(route)).collect();
    for (index, rule) in indexed_rules(config).filter(|_| !routes.is_empty()) {
        let mut in_scope = routes.iter().filter(|(_, route)| applies_to(&rule.scope, route));
        let is_certificate = |selector: &RuleSelector| matches!(selector, RuleSelector::ClientCert(_));
        let has_certificate =
            rule.count_by.key_parts().contains(&KeyPart::ClientCert) || rule.selectors().any(is_certificate);
        let (setting, unseen) = if rule.has_concurrency_limit() {
            ("concurrent", "the end of a request")
        } else if has_certificate {
            ("client_cert", "the client's certificate")
        } else if rule.reads_model() {
            ("model", "request bodies")
        } else if rule.options.hits.is_known_later()
            && !(counts_only_auth_failures(rule)
                && in_scope
                    .clone()
                    .all(|(_, route)| route.has_header_access_control()))
        {
            ("hits", "the application's responses")
        } else {
            continue;
        };
        if in_scope.next().is_some() {
            let name = sanitize_for_message(rule.overrides.as_ref().unwrap_or(&rule.name));
            let problem =
                format!("forward auth cannot apply `{setting}` of rule `{name}`: it does not see {unseen}");
            warnings.add(&format!("rules[{index}]"), problem, UNENFORCED_LIMIT_REMEDY);
        }
    }
    for (index, route) in &routes {
        let llm = config.extensions.llm(route);
        if llm.is_some_and(|llm| !llm.upstreams_by_model.is_empty()) {
            let problem = "forward auth cannot apply `llm.models`, and rejects every request: it does not see request bodies";
            warnings.add(&format!("routes[{index}].llm"), problem, UNENFORCED_LIMIT_REMEDY);
        }
    }
    let keys = routes
        .iter()
        .filter(|(_, route)| route.terms.body_bytes_max.is_some());
    let keys = keys.map(|(index, _)| format!("routes[{index}].body_bytes_max"));
    let common = config.proxy.body_bytes_max.filter(|_| !routes.is_empty());
    for key in keys.chain(common.map(|_| "proxy.body_bytes_max".to_owned())) {
        let problem = "forward auth cannot apply `body_bytes_max`: it does not see request bodies";
        warnings.add(&key, problem, "limit the size in the proxy that asks");
    }
}

/// Returns whether `rule` counts only 401 and 403 responses. A forward auth listener can count these responses, because Weir's
/// own authentication sends them.
fn counts_only_auth_failures(rule: &RuleDefinition) -> bool {
    let others = (200..600).filter(|status| ![401, 403].contains(status));
    let mut others = others.filter_map(|status| StatusCode::from_u16(status).ok());
    let cost_sources = &rule.options.hits;
    others.all(|status| cost_sources.by_response(rule.hits, status, &HeaderMap::new()) == 0)
}
