//! Decides whether an nginx snippet can be applied, or ignored without opening anything. Unknown directives count as access controls.

use super::annotations::Scope;
use super::directives::{Directive, is_harmless, parse, protect_headers};
use super::headers::apply_snippet;
use crate::ingress::settings::annotations::Ways;

/// Directives that only concern nginx's own version header and error log.
const NO_EFFECT: [&str; 2] = ["log_not_found", "server_tokens"];

/// Applies the snippet in `annotation` and returns true, if it only changes headers, or if it has supported rewrites and locations
/// and is otherwise harmless.
pub(crate) fn apply(snippet: &str, scope: Scope, annotation: &str, ways: &mut Ways) -> bool {
    let Some(directives) = parse(snippet) else {
        return false;
    };
    let is_routing = |directive: &&Directive| matches!(directive.words()[..], ["location" | "rewrite", ..]);
    let (routing, mut rest): (Vec<_>, Vec<_>) = directives.iter().partition(is_routing);
    rest.retain(|directive| {
        !directive
            .words()
            .first()
            .is_some_and(|name| NO_EFFECT.contains(name))
    });
    let mut routes = ways.snippet_routes.clone();
    if routing
        .iter()
        .any(|directive| routes.add(directive, scope).is_none())
    {
        return false;
    }
    // Each location of ingress-nginx has its own request headers, which replace those of the server.
    let is_inherited = |directive: &&Directive| {
        matches!(scope, Scope::Ingress) || !directive.words[0].ends_with("_set_header")
    };
    let words: Vec<_> = rest.iter().map(|directive| directive.words.clone()).collect();
    if !rest.iter().all(is_inherited) || apply_snippet(&words, ways).is_none() {
        if routing.is_empty() || !rest.iter().all(|directive| directive.is_harmless()) {
            return false;
        }
        if matches!(scope, Scope::Ingress) {
            protect_headers(snippet, ways);
        }
        ways.told.push(format!(
            "only `rewrite` and `location` in `{annotation}` are applied; its other directives are ignored"
        ));
    }
    ways.snippet_routes = routes;
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_directives_are_harmless() {
        for snippet in [
            "more_set_headers \"Content-Security-Policy: default-src 'self'; deny all\";",
            "# deny all;\ngzip_types text/css;",
            "if ($request_uri ~* css) { expires 1d; }",
            "proxy_set_header Connection \"\"; proxy_set_header X-Return $request_uri;",
        ] {
            assert!(is_harmless(snippet), "{snippet}");
        }
        for snippet in [
            "gzip on;deny all;",
            "if ($http_x = a){return 403;}",
            "location /metrics { }",
            "internal;",
            "rewrite ^/admin / redirect;",
            "add_header X a#b; limit_except GET { }",
            "proxy_set_header X-User \"\";",
            "add_header X \"unclosed; deny all;",
        ] {
            assert!(!is_harmless(snippet), "{snippet}");
        }
    }
}
