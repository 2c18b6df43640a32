//! Warnings about routes that take requests from protected ones, or that reject more than they appear to.

use super::warnings::collect_warnings;
use super::*;

/// Returns the warnings for the routes `first` and `second`, which forward to `app` unless they name an action.
fn warnings(first: &str, second: &str, more: &str) -> Vec<String> {
    let [first, second] =
        [first, second].map(
            |keys| match keys.contains("upstream") || keys.contains("respond") {
                true => keys.to_owned(),
                false => format!("upstream: app, {keys}"),
            },
        );
    collect_warnings(&format!(
        "node_id: a\nupstreams: [{{name: app, targets: 'http://h:1'}}, {{name: site, targets: 'http://s:1'}}]\n\
         routing: {{tolerant_upstreams: true}}\nroutes: [{{name: p, {first}}}, {{name: o, {second}}}]\n{more}"
    ))
}

const API: &str = "path_prefix: /api, auth: on";
const LIMIT: &str = "rules: [{name: r, route: o, windows: 1/minute}]";
const LOGINS: &str = "rules: [{name: r, route: o, windows: 1/minute, hits: {statuses: [401]}}]";

#[test]
fn every_kind_of_match_that_takes_protected_requests_is_reported_with_one_of_them() {
    for (protected, open, more, expected) in [
        (API, "path_regex: '/api/(?<id>[^/]+)(/.*)?'", "", "`GET /api/x`"),
        (API, r"path_regex: '.*\.css'", "", "`GET /api/.css`"),
        (API, "path_regex: '(?i)/API/[0-9]+'", "", "`GET /api/1`"),
        (
            API,
            "path_prefix: /api, methods: [OPTIONS, PUT]",
            "",
            "`PUT /api`",
        ),
        (
            API,
            "path_prefix: /api, headers: {x-beta: secret}",
            "",
            "`GET /api` with the header `x-beta`,",
        ),
        (
            API,
            "path_prefix: /api, query: {v: {regex: '[2-9]+'}}",
            "",
            "with the parameter `v`",
        ),
        (API, "path_prefix: /api, scheme: http", "", "`GET /api`"),
        (
            API,
            "hosts: ['*.example.com']",
            "",
            "`GET http://x.example.com/api`",
        ),
        (API, "priority: 1", "", "`GET /api`"),
        (API, "path_prefix: /api/export", LIMIT, "`GET /api/export`"),
        (
            "auth: on",
            "path_prefix: /login, methods: POST",
            LOGINS,
            "`POST /login`",
        ),
        (
            "path_regex: '/[a-z]+/admin', auth: on",
            "path_regex: '/shop/.*', priority: 1",
            "",
            "`GET /shop/admin`",
        ),
        (
            "path_prefix: /a/b, ip_restriction: {allow: 10.0.0.1}",
            "path_regex: '/a/.*', auth: on",
            "",
            "its `ip_restriction`",
        ),
        (
            "path_prefix: /a/b, auth: {from: bearer}",
            "path_regex: '/a/.*'",
            "all_routes: {auth: on}",
            "its `auth`",
        ),
        (
            "path_prefix: /a/b, respond: {status: 403}",
            "path_regex: '/a/.*'",
            "",
            "does not reject it",
        ),
        (
            "path_prefix: /a/b",
            "path_regex: '/a/.*'",
            "rules: [{name: r, route: p, windows: 1/minute, deny: 192.0.2.1}]",
            "rule `r`",
        ),
    ] {
        let found = warnings(protected, open, more);
        assert!(
            matches!(&found[..], [one] if one.contains("routes[1]: the access rules of route `p`") && one.contains(expected)),
            "{open}: {found:#?}"
        );
    }
}

#[test]
fn a_route_that_is_public_on_purpose_or_takes_nothing_gets_no_warning() {
    for (protected, open, more) in [
        (API, "path: /api/health", ""),
        (API, "path: /api", ""),
        (API, "path_prefix: /api/docs, methods: GET, priority: 9", ""),
        (API, "path_regex: '/api/(health|ready)'", ""),
        (API, "path_regex: '/api/v[0-9]+/health'", ""),
        (API, "path_regex: '/api/[^/]+', auth: off", LIMIT),
        (API, "path_regex: '/api/[^/]+', auth: {from: bearer}", ""),
        (API, "path_regex: '/ap[a-h]+/.*'", ""),
        (API, "path_prefix: /api, methods: OPTIONS", ""),
        (API, "path: /api/login", LOGINS),
        (API, "path_prefix: /", LIMIT),
        (API, "methods: GET", ""),
        (API, "hosts: [www.example.com], upstream: site", ""),
        (API, "priority: 1, respond: {status: 503}", ""),
        ("auth: on", "path_regex: '/static/.*'", ""),
        ("hosts: [a.example.com], auth: on", "path_regex: '.*'", ""),
        ("path_prefix: /api, auth: on, priority: 1", "path_regex: '.*'", ""),
        ("path_prefix: /api", "path_regex: '.*'", "all_routes: {auth: on}"),
        ("respond: {status: 404}", "path_regex: '/[a-z]+'", LIMIT),
    ] {
        assert_eq!(warnings(protected, open, more), [""; 0], "{open}");
    }
}

#[test]
fn only_routes_whose_hosts_overlap_are_compared() {
    for (protected, open, count) in [
        ("[a.test, b.test]", "[b.test, c.test]", 1),
        ("['*.test']", "[b.test]", 1),
        ("[b.test]", "[c.test, '*.test']", 1),
        ("[a.test]", "[b.test]", 0),
    ] {
        let found = warnings(
            &format!("hosts: {protected}, {API}"),
            &format!("hosts: {open}, priority: 1"),
            "",
        );
        assert_eq!(found.len(), count, "{open}: {found:?}");
    }
}

#[test]
fn a_start_reports_only_the_bypass_that_needs_no_search() {
    for (open, count) in [("priority: 1", 1), ("path_regex: '.*'", 0)] {
        let yaml = format!(
            "node_id: a\nupstreams: [{{name: app, targets: 'http://h:1'}}]\nrouting: {{tolerant_upstreams: true}}\n\
             routes: [{{name: p, upstream: app, {API}}}, {{name: o, upstream: app, {open}}}]"
        );
        let (config, layer) = (
            Config::from_yaml("w", &yaml).unwrap(),
            Layer::from_yaml("w", &yaml).unwrap(),
        );
        assert_eq!(config.warnings(&layer).len(), 1);
        assert_eq!(config.startup_warnings(&layer).len(), count);
    }
}

#[test]
fn two_open_routes_do_not_hide_each_other() {
    let found = warnings(
        API,
        "upstream: app, path_regex: '/.+'}, {name: q, upstream: app, path_regex: '/.*'",
        "",
    );
    assert!(
        matches!(&found[..], [one] if one.contains("route `o` takes")),
        "{found:#?}"
    );
}

#[test]
fn a_route_that_rejects_a_tolerated_spelling_of_every_path_is_reported() {
    for (regex, count) in [
        ("/.+/", 1),
        (".*[A-Z].*", 1),
        ("/files/.*/", 1),
        ("/internal/.*", 0),
        (r".*\.php", 0),
        ("/Admin/", 0),
    ] {
        let found = warnings(
            &format!("path_regex: '{regex}', respond: {{status: 404}}"),
            "",
            "",
        );
        assert_eq!(found.len(), count, "{regex}: {found:?}");
        assert!(
            found.iter().all(|one| one.contains("page`, because")),
            "{found:?}"
        );
    }
}

/// Every path of an example's routes gets a protected route below it, and the router tells whether that is in effect.
#[test]
fn no_example_takes_requests_from_a_protected_route_without_a_warning() {
    use crate::request::routing::{MatchInput, Router};

    let mut taken = 0;
    for (name, text) in read_example_files()
        .into_iter()
        .filter(|(_, text)| text.contains("\nroutes:\n"))
    {
        let text = if text.contains("node_id:") {
            text
        } else {
            format!("node_id: a\n{text}")
        };
        let example = Config::from_yaml(&name, &text).unwrap();
        let Some(upstream) = example.upstreams.first() else {
            continue;
        };
        for (route, one) in example
            .routes
            .iter()
            .flat_map(|route| route.matches.iter().map(move |one| (route, one)))
        {
            let path = format!("{}/private", one.path.literal_start().trim_end_matches('/'));
            let protected = format!(
                "{{name: private, path_prefix: '{path}', ip_restriction: {{allow: 192.0.2.1}}, upstream: {}}}",
                upstream.name
            );
            let text = text.replace("\nroutes:\n", &format!("\nroutes:\n  - {protected}\n"));
            let config = Config::from_yaml(&name, &text).unwrap();
            let request = MatchInput {
                listener_index: 0,
                host: &route.hosts.first().map(ToString::to_string).unwrap_or_default(),
                path: &path,
                method: one.methods.first().unwrap_or(&http::Method::GET),
                headers: &http::HeaderMap::new(),
                query: "",
                scheme: crate::UrlScheme::Https,
            };
            let winner = Router::for_listeners(&config.routes, &config.listen)
                .find(&request)
                .unwrap()
                .route;
            let winner = &config.routes[winner];
            if winner.upstream() == Some(&upstream.name) && winner.terms.ip_restriction.is_none() {
                taken += 1;
                let expected = format!("route `{}` takes", winner.name);
                assert!(
                    collect_warnings(&text).iter().any(|one| one.contains(&expected)),
                    "{name}: {path}"
                );
            }
        }
    }
    assert!(taken > 0);
}

#[test]
fn cors_rules_that_the_value_of_a_header_selects_are_reported_if_they_do_not_hold() {
    const OWN: &str = "cors: {origins: 'https://own.example'}";
    for (conditions, other, expected) in [
        (
            "headers: {x-v: '2'}",
            "cors: {}",
            Some("approves preflights from all sites"),
        ),
        (
            "headers: {x-v: '2'}, methods: PUT",
            "cors: off",
            Some("can also write to route `o`"),
        ),
        ("headers: {x-v: '2'}", OWN, None),
        ("headers: {x-v: '2'}", "cors: {headers: [content-type]}", None),
        ("headers: {accept: application/v2}", "cors: off", None),
        ("headers: {x-v: '2'}", "respond: {status: 404}", None),
        ("headers: {x-v: '2'}", "methods: POST, cors: off", None),
        ("headers: {x-v: '2'}, methods: GET", "cors: {}", None),
        ("headers: {x-v: '2'}, path: /a", "path: /b, cors: {}", None),
        ("headers: {x-v: {present: true}}", "cors: {}", None),
        ("headers: {content-type: application/grpc-web}", "cors: off", None),
    ] {
        let found = warnings(&format!("{conditions}, {OWN}"), other, "");
        let found = Vec::from_iter(found.iter().filter(|it| it.contains("preflight does not show")));
        assert_eq!(
            found.len(),
            usize::from(expected.is_some()),
            "{conditions} {other}"
        );
        assert!(expected.is_none_or(|it| found[0].contains(it)), "{found:?}");
    }
}

#[test]
fn a_search_for_shared_preflights_says_where_it_stopped() {
    let routes = (0..300).map(|index| {
        format!(
            "{{name: r{index}, path_regex: '/[ab]*a[ab]{{24}}', headers: {{x-v: v{index}}}, \
             cors: {{origins: 'https://own.example'}}, respond: {{status: 200}}}}"
        )
    });
    let found = collect_warnings(&format!("routes: [{}]", Vec::from_iter(routes).join(", ")));
    let stops = found
        .iter()
        .filter(|it| it.contains("later routes are not checked"));
    assert_eq!(stops.count(), 1, "{found:?}");
}
