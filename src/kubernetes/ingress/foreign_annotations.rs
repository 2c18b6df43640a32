//! Reports the annotations with which other ingress controllers restrict or limit requests. Weir does not enforce them.

use std::collections::BTreeMap;

/// The annotation prefixes of Traefik, the HAProxy controllers, F5's NGINX controller and the AWS Load Balancer Controller.
const PREFIXES: [&str; 7] = [
    "traefik.ingress.kubernetes.io",
    "ingress.kubernetes.io",
    "haproxy.org",
    "haproxy-ingress.github.io",
    "nginx.org",
    "nginx.com",
    "alb.ingress.kubernetes.io",
];

/// Substrings of the names of such annotations. Traefik's TLS options can require client certificates.
const KEYWORDS: [&str; 11] = [
    "middlewares",
    "tls.options",
    "auth",
    "jwt",
    "limit",
    "allowlist",
    "allow-list",
    "whitelist",
    "blacklist",
    "deny",
    "inbound-cidrs",
];

pub(super) fn unenforced_messages(annotations: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    annotations.iter().filter_map(|(key, value)| {
        let (prefix, name) = key.split_once('/')?;
        let may_protect = PREFIXES.contains(&prefix) && KEYWORDS.iter().any(|word| name.contains(word));
        (may_protect && !value.trim().is_empty()).then(|| {
            format!("`{key}` is ignored, so any access control or limit in it does not apply; replace it with a RoutePolicy or LimitPolicy")
        })
    })
}
