//! The differences from ingress-nginx that no Event reports. `weir check --manifests` and docs/from-ingress-nginx.md both come from
//! this table.

use super::NGINX_PREFIX;
use super::resource::Ingress;
use super::routes::{PathEntry, has_too_many_encodings};
use crate::options::Options;
use AppliesTo::{AllIngresses, MatchingPaths};

struct NginxDifference {
    scope: AppliesTo,
    text: &'static str,
}

enum AppliesTo {
    /// The difference is listed for every Ingress of ingress-nginx. Either it always applies, or a manifest does not show
    /// whether it does.
    AllIngresses,
    /// The difference applies to Ingresses with a path that passes the test function. The string describes those Ingresses in
    /// the manual.
    MatchingPaths(
        #[cfg_attr(not(test), expect(dead_code, reason = "only the manual has it"))] &'static str,
        fn(&Ingress<'_>, &PathEntry<'_>, &Options) -> bool,
    ),
}

const fn new_difference(scope: AppliesTo, text: &'static str) -> NginxDifference {
    NginxDifference { scope, text }
}

#[rustfmt::skip]
const DIFFERENCES: &[NginxDifference] = &[
    new_difference(AllIngresses, "Weir's own error responses have other bodies, and 403 for a denied address or 404 for an unknown host takes precedence over 413"),
    new_difference(AllIngresses, "responses get `Via`, and Weir does not set `X-Original-Forwarded-For` or `X-Original-Forwarded-Host`"),
    new_difference(AllIngresses, "a client's `X-Request-ID` is kept only if it comes from a trusted proxy"),
    new_difference(AllIngresses, "request headers with underscores reach the backend, unless they imitate a header that Weir sets; nginx drops them"),
    new_difference(AllIngresses, "a path gets 400 if it has a backslash, `..;` or unencoded non-ASCII bytes, or if decoding `%2F` or `%5C` would change its backend"),
    new_difference(AllIngresses, "backends get the path with its dot segments resolved and leading slashes merged"),
    new_difference(AllIngresses, "idle WebSockets end after `proxy.tunnel_timeout` instead of the read timeout"),

    new_difference(MatchingPaths("A host without `tls`", lacks_certificate),
        "HTTPS gets no self-signed fallback certificate, and port 443 is closed if no host has a certificate; set `kubernetes.default_certificate`"),
    new_difference(MatchingPaths("A redirect to HTTPS", |ingress, of, _| redirects_to_https(ingress, of) && !has_annotation_flag(ingress, "preserve-trailing-slash")),
        "redirects to HTTPS keep a trailing slash"),
    new_difference(MatchingPaths("HSTS", |ingress, of, options| ingress.options.hsts_header_value.is_some() && !of.host.has_tls && options.default_certificate.is_some()),
        "hosts without `tls` get no HSTS header"),
    new_difference(MatchingPaths("`enable-cors`", |ingress, _, _| ingress.options.common_settings.iter().any(|(key, _)| *key == "cors")),
        "CORS preflights get 200 instead of 204, other `OPTIONS` requests reach the backend, and only preflights list the allowed methods and headers"),
    new_difference(MatchingPaths("`auth-url`", |ingress, _, _| ingress.options.external_auth.is_some()),
        "a failing authentication service causes 503 instead of 500, its timeout is five seconds, and its redirects reach the client"),
    new_difference(MatchingPaths("`auth-signin`", |ingress, _, _| ingress.options.external_auth.as_ref().is_some_and(|auth| auth.settings.get("sign_in").is_some())),
        "redirects to the sign-in page have the host's HSTS header, and `$request_uri` in their URL is percent-encoded"),
    new_difference(MatchingPaths("Authentication on a host without the path `/`", |ingress, of, _| of.backend.is_none() && ingress.options.authenticates()),
        "requests that match no path get 404 without authentication"),
    new_difference(MatchingPaths("`limit-*`", |ingress, _, _| !ingress.options.rate_limit_rules.is_empty()),
        "limits hold for the whole cluster instead of each controller pod, and return 429 instead of 503"),
    new_difference(MatchingPaths("`affinity`", |ingress, _, _| ingress.options.session_cookie.is_some()),
        "existing sessions can change pods once, at the move"),
    new_difference(MatchingPaths("`rewrite-target` with groups", |ingress, of, _| of.path.and_then(|path| ingress.options.rewrite_target_for(path)).is_some_and(|target| target.contains('$'))),
        "rewritten paths keep the client's percent-encoding and repeated slashes; nginx normalizes them"),
    new_difference(MatchingPaths("A regex with `\\b` or `\\B`", |_, of, _| of.host.has_regex_paths && of.path.is_some_and(|one| one.path.contains(r"\b") || one.path.contains(r"\B"))),
        "a percent-encoded character before a word boundary counts as a word character, so `.*\\badmin` does not match `%20admin`; a protected path ignores such boundaries instead, and also matches `sysadmin`"),
    new_difference(MatchingPaths("A regex with `.`", |_, of, _| of.host.has_regex_paths && of.path.is_some_and(|one| one.path.contains('.'))),
        "`.` also matches an encoded line feed (`%0A`)"),
    new_difference(MatchingPaths("A path with `%`", |_, of, _| of.path.is_some_and(|one| one.path.contains('%'))),
        "`/a%20b` matches the request `/a%20b`; nginx matches only `/a%2520b`, which a protected path also covers"),
    new_difference(MatchingPaths("A literal path with more than three reserved characters", |_, of, _| !of.host.has_regex_paths && of.path.is_some_and(|one| has_too_many_encodings(&one.path))),
        "percent-encoded reserved characters, such as `%40` for `@`, do not match the path; if it is protected, they get 400"),
];

fn lacks_certificate(ingress: &Ingress<'_>, path: &PathEntry<'_>, options: &Options) -> bool {
    !path.host.has_tls && options.default_certificate.is_none() && !ingress.is_passthrough(path)
}

fn redirects_to_https(ingress: &Ingress<'_>, path: &PathEntry<'_>) -> bool {
    ingress.options.https_redirect_status.is_some() && (ingress.options.is_https_forced || path.host.has_tls)
}

fn has_annotation_flag(ingress: &Ingress<'_>, flag: &str) -> bool {
    let annotations = &ingress.object.metadata.annotations;
    let value = annotations.get(&format!("{NGINX_PREFIX}{flag}"));
    value.is_some_and(|value| value == "true")
}

/// Returns the differences that apply to all Ingresses of ingress-nginx.
pub(crate) fn common_differences() -> impl Iterator<Item = &'static str> {
    let common = DIFFERENCES.iter().filter(|row| matches!(row.scope, AllIngresses));
    common.map(|row| row.text)
}

/// Returns the additional differences for an Ingress of ingress-nginx with these `paths`.
pub(crate) fn differences_for_ingress(
    ingress: &Ingress<'_>,
    paths: &[PathEntry<'_>],
    options: &Options,
) -> Vec<&'static str> {
    let applies = |row: &&NginxDifference| match row.scope {
        AllIngresses => false,
        MatchingPaths(_, test) => paths.iter().any(|path| test(ingress, path, options)),
    };
    DIFFERENCES.iter().filter(applies).map(|row| row.text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_difference_table() {
        let line = |row: &NginxDifference| match row.scope {
            AllIngresses => format!("| All | {} |\n", row.text),
            MatchingPaths(description, _) => format!("| {description} | {} |\n", row.text),
        };
        let rows: String = DIFFERENCES.iter().map(line).collect();
        let table = format!("| Affects | Difference |\n|---|---|\n{rows}");
        crate::tests::assert_docs_table(
            "internals/ingress-nginx.md",
            "src/kubernetes/ingress/differences.rs",
            &table,
        );
    }
}
