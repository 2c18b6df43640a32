//! Warns about TLS passthrough and session cookies that conflict with other settings.

use super::Warnings;
use super::rules::applies_to;
use crate::Config;
use crate::model::routes::route::RouteConfig;
use crate::model::upstreams::load_balancing::{Balance, HashBy};

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    for (index, route) in config.routes.iter().enumerate() {
        let key = format!("routes[{index}]");
        if route.terms.tls_passthrough {
            check_passthrough(config, route, &key, warnings);
        }
        let Some(cookie) = &route.terms.session_cookie else {
            continue;
        };
        let expected = Balance::Hash(HashBy::Cookie(cookie.name.clone()));
        let mut upstreams = config.upstreams.iter();
        let other =
            upstreams.find(|one| one.balance != expected && route.upstreams().any(|name| name == one.name));
        if let Some(upstream) = other {
            let upstream_name = &upstream.name;
            let problem = format!("upstream `{upstream_name}` does not balance by `session_cookie`");
            warnings.add(&key, problem, &format!("set its `balance` to `{expected}`"));
        }
    }
}

fn check_passthrough(config: &Config, route: &RouteConfig, key: &str, warnings: &mut Warnings<'_>) {
    let mut rules = config.limits.rules.iter();
    if let Some(rule) = rules.find(|rule| applies_to(&rule.scope, route)) {
        let rule_name = &rule.name;
        let problem = format!("rule `{rule_name}` does not apply to TLS passthrough connections");
        warnings.add(key, problem, "terminate TLS to limit their requests");
    }
    let is_bypassed = |other: &&RouteConfig| {
        let shares_host = route.hosts.is_empty() || other.hosts.iter().any(|host| route.hosts.contains(host));
        let is_protected = other.has_header_access_control() || other.terms.ip_restriction.is_some();
        shares_host && is_protected && !other.terms.tls_passthrough
    };
    if let Some(other) = config.routes.iter().find(is_bypassed) {
        let other_name = &other.name;
        let problem = format!("TLS passthrough connections bypass the access rules of route `{other_name}`");
        warnings.add(key, problem, "use separate hosts, or terminate TLS");
    }
}
