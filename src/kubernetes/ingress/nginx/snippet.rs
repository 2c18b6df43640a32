//! Applies a snippet that only changes headers, rewrites paths or answers requests.

use super::annotations::AccessScope;
use super::directives::{Directive, parse, prevent_header_spoofing};
use super::headers::apply_header_snippet;
use crate::ingress::settings::IngressOptions;

/// Directives that only concern nginx's own version header and error log.
const NO_OP_DIRECTIVES: [&str; 2] = ["log_not_found", "server_tokens"];

/// Applies the snippet in `annotation` if it is supported, and returns whether it was. A supported snippet only changes
/// headers, or consists of supported rewrites, locations and harmless directives.
pub(crate) fn translate_snippet(
    snippet: &str,
    scope: AccessScope,
    annotation: &str,
    options: &mut IngressOptions,
) -> bool {
    let Some(directives) = parse(snippet) else {
        return false;
    };
    let is_routing = |directive: &&Directive| matches!(directive.words()[..], ["location" | "rewrite", ..]);
    let (routing, mut rest): (Vec<_>, Vec<_>) = directives.iter().partition(is_routing);
    rest.retain(|directive| !matches!(directive.words()[..], [name, ..] if NO_OP_DIRECTIVES.contains(&name)));
    let mut routes = options.snippet_routes.clone();
    let try_add = |directive: &&Directive| routes.add_directive(directive, scope).is_some();
    if !routing.iter().all(try_add) {
        return false;
    }
    // Each location of ingress-nginx has its own request headers, which replace those of the server.
    let is_inherited = |directive: &&Directive| {
        matches!(scope, AccessScope::Ingress) || !directive.words[0].ends_with("_set_header")
    };
    let words: Vec<_> = rest.iter().map(|directive| directive.words.clone()).collect();
    if !rest.iter().all(is_inherited) || apply_header_snippet(&words, options).is_none() {
        if routing.is_empty() || !rest.iter().all(|directive| directive.is_ignorable()) {
            return false;
        }
        if matches!(scope, AccessScope::Ingress) {
            prevent_header_spoofing(snippet, options);
        }
        options.warnings.push(format!(
            "only `rewrite` and `location` in `{annotation}` are applied; its other directives are ignored"
        ));
    }
    options.snippet_routes = routes;
    true
}
