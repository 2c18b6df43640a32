//! Tests path rewrites and redirect locations.

use weir_config::request::path::join_base_path;

use super::*;

/// Returns the path and query for the upstream, or the URL of a redirect.
fn resolve_target(settings: &str, url: &str) -> String {
    let routes = parse_routes(&format!("- {{name: r, {settings}}}\n"));
    let request = Request::new(url, &[]);
    let path = request.path();
    let router = build_router(&routes);
    let hit = router.find(&request.match_input(&path)).expect("a route");
    let states = build_route_states(&routes);
    let asked = ActionInput {
        may_keep_dot_segments: false,
        scheme: UrlScheme::Http,
        host: &request.host,
        path: &path,
        target: Some(&request.target),
        headers: &request.headers,
    };
    match states[0]
        .destination
        .resolve(hit.path, &asked, EscapedSlashes::Refuse)
    {
        Ok(RouteOutcome::Forward(_, path)) => join_base_path("", &path).to_string(),
        Ok(RouteOutcome::Respond(answer)) => answer.location().expect("a redirect").to_owned(),
        Ok(RouteOutcome::Reject(status)) => status.to_string(),
        Err(error) => error.to_string(),
    }
}

#[test]
fn a_path_is_rewritten_below_its_prefix_as_a_whole_or_by_a_pattern() {
    for (settings, url, expected) in [
        // Gateway API's table of ReplacePrefixMatch.
        (
            "path_prefix: /foo, rewrite: {prefix: /xyz}",
            "h/foo/bar",
            "/xyz/bar",
        ),
        (
            "path_prefix: /foo, rewrite: {prefix: /xyz/}",
            "h/foo/bar",
            "/xyz/bar",
        ),
        (
            "path_prefix: /foo/, rewrite: {prefix: /xyz}",
            "h/foo/bar",
            "/xyz/bar",
        ),
        ("path_prefix: /foo, rewrite: {prefix: /xyz}", "h/foo", "/xyz"),
        ("path_prefix: /foo, rewrite: {prefix: /xyz}", "h/foo/", "/xyz/"),
        ("path_prefix: /foo, rewrite: {prefix: /}", "h/foo/bar", "/bar"),
        ("path_prefix: /foo, rewrite: {prefix: /}", "h/foo/", "/"),
        ("path_prefix: /foo, rewrite: {prefix: /}", "h/foo", "/"),
        ("rewrite: {prefix: /xyz}", "h/", "/xyz/"),
        ("rewrite: {prefix: /xyz}", "h/a", "/xyz/a"),
        (
            "path_prefix: /foo, strip_prefix: true",
            "h/foo/bar?q=%2F/../",
            "/bar?q=%2F/../",
        ),
        // With several prefixes, the one that matched is stripped.
        (
            "matches: [{path_prefix: /a}, {path_prefix: /a/b}], strip_prefix: true",
            "h/a/b/c",
            "/c",
        ),
        ("rewrite: {path: /fixed/}", "h/a/b?c", "/fixed/?c"),
        (
            r"rewrite: {regex: '/u/(\d+)(/.*)?', replacement: '/users/$1$2'}",
            "h/u/7/x?y",
            "/users/7/x?y",
        ),
        (
            r"rewrite: {regex: '/u/(\d+)', replacement: '/users/$1'}",
            "h/u/7/x",
            "/u/7/x",
        ),
        // A replacement that starts with a capture group gets a leading slash.
        ("rewrite: {regex: '/u/?(.*)', replacement: $1}", "h/u/x", "/x"),
        ("rewrite: {regex: '/u/?(.*)', replacement: $1}", "h/u/?q", "/?q"),
        // Capture groups that form `..` cannot escape the replacement's directory.
        (
            "rewrite: {regex: '/(.)x(.)/.*', replacement: '/files/$1$2/'}",
            "h/.x./a",
            "/",
        ),
        // The rest of the path keeps the client's spelling, but dot segments are resolved.
        ("path_prefix: /", "h/a//b/../%7e?%7e//..", "/a//%7e?%7e//.."),
        (
            "path_prefix: /img, strip_prefix: true",
            "h/im%67/https://a.test//%7e",
            "/https://a.test//%7e",
        ),
        (
            "path_prefix: /img, rewrite: {prefix: /p}",
            "h/img//x//y",
            "/p//x//y",
        ),
        ("path_starts_with: /im, strip_prefix: true", "h/img//x", "/g//x"),
        ("path_starts_with: /im, strip_prefix: true", "h/im../x", "/x"),
        (
            r"rewrite: {regex: '/u/(\d+)(/.*)?', replacement: '/users/$1$2'}",
            "h/%75//7//x//%2e",
            "/users/7//x//",
        ),
        (
            r"rewrite: {regex: '/u/(\d+)', replacement: '/users/$1'}",
            "h/a//b",
            "/a//b",
        ),
        // A leading `//` is collapsed, because servers could read the next segment as a host.
        ("path_prefix: /", "h//a.test/admin", "/a.test/admin"),
        (
            "path_prefix: /img, strip_prefix: true",
            "h/img//a.test/x",
            "/a.test/x",
        ),
        ("path_prefix: /", "h/a?", "/a?"),
    ] {
        assert_eq!(
            resolve_target(&format!("upstream: app, {settings}"), url),
            expected,
            "{settings} {url}"
        );
    }
}

#[test]
fn a_redirect_changes_what_it_names_and_leaves_the_rest() {
    for (redirect, url, expected) in [
        ("scheme: https", "a.test/x?y", "https://a.test/x?y"),
        // Gateway API: the well-known port of the scheme, unless a port is given.
        ("scheme: https", "a.test:8080/x", "https://a.test/x"),
        (
            "scheme: https, port: 8443",
            "a.test:8080/x",
            "https://a.test:8443/x",
        ),
        ("scheme: https, port: 443", "a.test/x", "https://a.test/x"),
        ("host: b.test", "a.test:8080/x", "http://b.test:8080/x"),
        ("host: b.test", "a.test/x", "http://b.test/x"),
        ("port: 80", "a.test:8080/x", "http://a.test/x"),
        ("path: /new", "[::1]:8080/x?y", "http://[::1]:8080/new?y"),
        ("prefix: /new", "a.test/old/x", "http://a.test/new/old/x"),
        (
            "regex: '/(.*)', replacement: '/new/$1'",
            "a.test/old",
            "http://a.test/new/old",
        ),
        ("scheme: https", "a.test/x//%7e", "https://a.test/x//%7e"),
        ("path: /new", "//evil.test/x", "/new"),
        // A path that looks like another host name does not change the redirect's host.
        ("scheme: https", "a.test//evil.test/%2e%2e", "https://a.test/"),
        ("path: /new", "/x", "/new"),
    ] {
        assert_eq!(
            resolve_target(&format!("redirect: {{{redirect}}}"), url),
            expected,
            "{redirect} {url}"
        );
    }
}
