//! Warns about settings that a forward auth listener cannot apply, because it sees only the headers of a request, and does not
//! forward it.

use std::time::Duration;

use http::{HeaderMap, StatusCode};
use weir_rules::{KeyPart, LimitKind};

use super::Warnings;
use super::key_sources::{effect_of_absence, is_selected_field};
use super::rules::indexed_rules;
use crate::Config;
use crate::model::routes::index::RouteIndex;
use crate::model::routes::route::{RouteAction, RouteConfig, UpstreamHost};
use crate::model::rules::definition::RuleDefinition;
use crate::model::rules::selector::RuleSelector;
use crate::text::scalars::sanitize_for_message;

const UNENFORCED_LIMIT_REMEDY: &str =
    "send these requests through Weir, and restrict their routes to other `listeners`";

/// The timeout that a proxy is assumed to have if `proxy.forward_auth_timeout` is not set.
const USUAL_PROXY_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    check_limits(config, warnings);
    // One warning for each setting is enough, because many routes can inherit it from `all_routes`.
    let mut reported = Vec::new();
    for (index, route) in reachable_routes(config) {
        for setting in ignored_settings(route) {
            if !reported.contains(&setting) {
                reported.push(setting);
                let problem = format!(
                    "forward auth cannot apply `{setting}`: the proxy that asks forwards admitted requests itself"
                );
                let remedy = "configure it in that proxy, or restrict such routes to other `listeners`";
                warnings.add(&format!("routes[{index}].{setting}"), problem, remedy);
            }
        }
    }
}

/// Returns the settings of `route` that take effect only if Weir forwards the request, or sends the successful response.
fn ignored_settings(route: &RouteConfig) -> Vec<&'static str> {
    // An empty success is the usual way to admit requests without an upstream.
    let has_content = matches!(&route.action, RouteAction::Respond(response) if response.status.is_success() && !response.body.is_empty());
    let mut settings = vec![
        (
            "auth.hide_credentials",
            route.auth.as_ref().is_some_and(|auth| auth.hide_credentials),
        ),
        (
            "external_auth.copy_headers",
            route
                .terms
                .external_auth
                .as_ref()
                .is_some_and(|auth| !auth.copy_headers.is_empty()),
        ),
        ("read_body", route.read_body.is_some()),
        ("cors", route.terms.cors.is_some()),
        ("correlation_id", route.terms.correlation_id.is_some()),
        ("session_cookie", route.terms.session_cookie.is_some()),
        ("response_headers", !route.response_headers.headers.is_empty()),
        ("respond", has_content || route.responds_with_quota),
        ("upstreams", route.upstreams().count() > 1),
    ];
    for forward in route.action.forwards() {
        settings.extend([
            (
                "request_headers",
                !(forward.headers.is_empty() && forward.own_headers.is_empty()),
            ),
            ("request_query", !forward.query.is_empty()),
            (
                "rewrite",
                forward.path.is_some() || matches!(forward.host, UpstreamHost::Fixed(_)),
            ),
            ("mirror", !forward.mirrors.is_empty()),
        ]);
    }
    settings
        .into_iter()
        .filter_map(|(setting, is_set)| is_set.then_some(setting))
        .collect()
}

fn reachable_routes(config: &Config) -> Vec<(usize, &RouteConfig)> {
    let listeners = config.downstream.forward_auth_listeners.iter();
    let listeners: Vec<_> = listeners.filter_map(|index| config.listen.get(*index)).collect();
    let is_reached = |route: &RouteConfig| {
        let is_listed = |name: &String| route.listeners.contains(name);
        (listeners.iter()).any(|one| route.listeners.is_empty() || one.name.as_ref().is_some_and(is_listed))
    };
    let routes = config.routes.iter().enumerate();
    routes.filter(|(_, route)| is_reached(route)).collect()
}

/// Warns about the limits and access rules that are not enforced as written.
pub(super) fn check_limits(config: &Config, warnings: &mut Warnings<'_>) {
    let routes = reachable_routes(config);
    let route_index = RouteIndex::new(routes.iter().map(|(_, route)| *route));
    for (index, rule) in indexed_rules(config).filter(|_| !routes.is_empty()) {
        let mut in_scope = route_index.in_scope(&rule.scope);
        let is_certificate = |selector: &RuleSelector| matches!(selector, RuleSelector::ClientCert(_));
        let has_certificate =
            rule.count_by.key_parts().contains(&KeyPart::ClientCert) || rule.selectors().any(is_certificate);
        let bodies;
        let (setting, unseen) = if rule.has_concurrency_limit() {
            ("concurrent", "the end of a request")
        } else if has_certificate {
            ("client_cert", "the client's certificate")
        } else if let Some(field) = rule.body_fields().next() {
            bodies = format!(
                "request bodies, so {}",
                effect_of_absence(rule, is_selected_field(rule, &field))
            );
            ("body:FIELD", bodies.as_str())
        } else if rule.reads_model() {
            ("model", "request bodies")
        } else if rule.options.hits.is_known_later()
            && !(counts_only_auth_failures(rule)
                && in_scope.clone().all(RouteConfig::has_header_access_control))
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
        let llm = route.llm.as_ref();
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
    check_waits(config, &routes, &route_index, warnings);
}

/// Warns about waits that outlast the timeout of Weir or, without one, of the proxy.
fn check_waits(
    config: &Config,
    routes: &[(usize, &RouteConfig)],
    route_index: &RouteIndex<'_>,
    warnings: &mut Warnings<'_>,
) {
    let timeout = config.downstream.forward_auth_timeout;
    let wait_max = timeout.unwrap_or(USUAL_PROXY_TIMEOUT);
    let (effect, remedy) = match timeout {
        Some(_) => (
            "requests get 503 after `proxy.forward_auth_timeout`",
            "shorten the wait, or raise that timeout and the proxy's",
        ),
        None => (
            "a proxy that times out first treats the node as failed, and may admit all clients",
            "set `proxy.forward_auth_timeout` below the proxy's timeout",
        ),
    };
    for (index, rule) in indexed_rules(config) {
        let mut queues = rule
            .windows
            .iter()
            .filter(|limit| limit.kind() == LimitKind::Queue);
        if queues.any(|queue| queue.period.nominal() >= wait_max)
            && route_index.in_scope(&rule.scope).next().is_some()
        {
            warnings.add(
                &format!("rules[{index}].queue"),
                format!("forward auth can time out before `queue.wait`: {effect}"),
                remedy,
            );
        }
    }
    for (index, route) in routes.iter().filter(|_| timeout.is_none()) {
        if route
            .terms
            .external_auth
            .as_ref()
            .is_some_and(|auth| auth.timeout >= wait_max)
        {
            warnings.add(
                &format!("routes[{index}].external_auth"),
                format!("forward auth can time out before `external_auth.timeout`: {effect}"),
                remedy,
            );
        }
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
