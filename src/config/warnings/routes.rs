//! Warns about routes that match or serve fewer requests than they appear to.

use http::StatusCode;
use ipnet::IpNet;

use super::Warnings;
use super::paths::{describe_pattern_syntax, is_glob};
use crate::Config;
use crate::model::routes::route::{PathMatch, RouteAction, RouteConfig, RouteMatch, UrlScheme, ValueMatch};
use crate::text::scalars::sanitize_for_message;

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let mut without_tls = Vec::new();
    for (index, route) in config.routes.iter().enumerate() {
        let key = format!("routes[{index}]");
        for one in &route.matches {
            check_match(one, &key, warnings);
        }
        if let (Some(own), Some(global)) = (route.terms.body_bytes_max, config.proxy.body_bytes_max)
            && own > global
        {
            let problem = format!("`body_bytes_max` has no effect above `proxy.body_bytes_max` ({global})");
            warnings.add(&key, problem, "raise `proxy.body_bytes_max`");
        }
        if let Some(restriction) = &route.terms.ip_restriction {
            let is_denied =
                |allowed: &&IpNet| restriction.deny.iter().any(|denied| denied.contains(*allowed));
            if let Some(network) = restriction.allow.iter().find(is_denied) {
                let problem = format!(
                    "allowing `{network}` has no effect, because `deny` covers it and takes precedence"
                );
                let remedy = "remove the `deny` entry: `allow` already rejects all other addresses";
                warnings.add(&key, problem, remedy);
            }
        }
        if needs_https(route) && !can_receive_https(config, route) {
            without_tls.push((key, route));
        }
    }
    // These routes share one warning, because the cause is the same and Kong files can have hundreds of them.
    if let Some(((key, first), others)) = without_tls.split_first() {
        let subject = match others.len() {
            0 => format!("route `{}` requires", first.name),
            more => format!("route `{}` and {more} more require", first.name),
        };
        warnings.add(
            key,
            format!("{subject} HTTPS, but no matching listener has `tls`"),
            "add a TLS listener, or set `proxy.trusted_proxies` if a load balancer terminates TLS",
        );
    }
}

pub(super) fn check_match(one: &RouteMatch, key: &str, warnings: &mut Warnings<'_>) {
    match &one.path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::Start(path) => {
            if let Some(syntax) = describe_pattern_syntax(path) {
                let shown = sanitize_for_message(path);
                let problem = format!("path `{shown}` is compared literally: {syntax}");
                let remedy = "use `path_prefix` for everything below a path, or `path_regex`";
                warnings.add(key, problem, remedy);
            }
        }
        PathMatch::Regex(pattern) if is_glob(pattern.as_str()) => {
            let shown = sanitize_for_message(pattern.as_str());
            let problem = format!("`*` in the regular expression `{shown}` only repeats the slash");
            warnings.add(key, problem, "end it with `/.*`, or use `path_prefix`");
        }
        PathMatch::Regex(_) => {}
    }
    let headers = one.headers.iter();
    let headers = headers.map(|header| (header.name.as_str(), &header.value));
    let parameters = one.query.iter();
    let parameters = parameters.map(|parameter| (&*parameter.name, &parameter.value));
    for (name, value) in headers.chain(parameters) {
        if matches!(value, ValueMatch::Exact(text) if text == "*" || text.ends_with(" *") || (name == "user-agent" && text.contains('*')))
        {
            let shown = sanitize_for_message(name);
            let problem = format!("`*` in the condition on `{shown}` is not a wildcard");
            warnings.add(key, problem, "use `present: true` or `regex`");
        }
    }
}

/// Returns whether the route matches only HTTPS requests, or exists to redirect clients to HTTPS.
fn needs_https(route: &RouteConfig) -> bool {
    let is_only = |scheme| route.matches.iter().all(|one| one.scheme == Some(scheme));
    let upgrades = match &route.action {
        RouteAction::Redirect(to) => to.scheme == Some(UrlScheme::Https) && to.host.is_none(),
        RouteAction::Respond(response) => response.status == StatusCode::UPGRADE_REQUIRED,
        RouteAction::Forward(_) | RouteAction::Split(_) => false,
    };
    is_only(UrlScheme::Https) || (upgrades && is_only(UrlScheme::Http))
}

fn can_receive_https(config: &Config, route: &RouteConfig) -> bool {
    // A redirect may lead to any listener.
    let is_anywhere = route.listeners.is_empty() || route.upstreams().next().is_none();
    let mut secure = config.listen.iter().filter(|listener| listener.tls.is_some());
    !config.proxy.trusted_proxies.is_empty()
        || secure.any(|listener| {
            is_anywhere
                || listener
                    .name
                    .as_ref()
                    .is_some_and(|name| route.listeners.contains(name))
        })
}
