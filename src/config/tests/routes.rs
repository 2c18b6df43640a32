//! Tests the error messages for invalid routes.

use super::{collect_config_errors, prepend_base_yaml};
use crate::Config;
use crate::request::path::EscapedSlashes;

/// Returns the errors for a forwarding route with `settings`.
fn route_errors(settings: &str) -> Vec<String> {
    collect_config_errors(&prepend_base_yaml(&format!(
        "routes: [{{name: r, upstream: app, {settings}}}]"
    )))
}

#[test]
fn encoded_slashes_are_checked_unless_the_file_says_otherwise() {
    let read =
        |more: &str| Config::from_yaml("w.yaml", &prepend_base_yaml(more)).map(|config| config.routing);
    for (more, expected) in [
        ("", EscapedSlashes::Check),
        ("routing: {escaped_slashes: check}", EscapedSlashes::Check),
        ("routing: {escaped_slashes: refuse}", EscapedSlashes::Refuse),
        ("routing: {escaped_slashes: pass}", EscapedSlashes::Pass),
    ] {
        assert_eq!(read(more).unwrap().escaped_slashes, expected, "{more}");
    }
    assert_eq!(
        collect_config_errors(&prepend_base_yaml("routing: {escaped_slashes: chek}")),
        [
            "w.yaml:3:28: routing.escaped_slashes: invalid value `chek`: expected `check`, `refuse` or \
             `pass`; did you mean `check`?"
        ]
    );
}

#[test]
fn each_wrong_part_of_a_route_is_reported_with_its_remedy() {
    for (settings, expected) in [
        (
            "hosts: '*'",
            "w.yaml:3:42: routes[0].hosts: invalid host `*`; use a name without scheme or port, such as \
             `example.com` or `*.example.com`",
        ),
        (
            "hosts: 'a.*.test'",
            "w.yaml:3:42: routes[0].hosts: invalid host `a.*.test`; use a name without scheme or port, \
             such as `example.com` or `*.example.com`",
        ),
        (
            "path: /a/../b",
            "w.yaml:3:41: routes[0].path: invalid path `/a/../b`; use an absolute path, such as `/api`",
        ),
        (
            "path: '/a%zz'",
            "w.yaml:3:41: routes[0].path: invalid path `/a%zz`: the request path contains invalid \
             percent-encoding",
        ),
        (
            "path_prefix: /a%2Fb",
            "w.yaml:3:48: routes[0].path_prefix: path `/a%2Fb` can never match because it contains an \
             encoded slash; set `routing.escaped_slashes: pass`, or change the path",
        ),
        (
            "path: /a, path_prefix: /b",
            "w.yaml:3:45: routes[0].path_prefix: a match cannot have both `path` and `path_prefix`; \
             remove one of them",
        ),
        (
            "path_regex: '/a('",
            "w.yaml:3:47: routes[0].path_regex: invalid regular expression `/a(`: unclosed group",
        ),
        (
            "methods: [GET, post]",
            "w.yaml:3:50: routes[0].methods[1]: invalid HTTP method `post`; use `POST`",
        ),
        (
            "methods: TRACE",
            "w.yaml:3:44: routes[0].methods: TRACE requests are rejected before routing",
        ),
        (
            "headers: {Host: a}",
            "w.yaml:3:45: routes[0].headers.Host: the `Host` header cannot be matched in `headers`; use \
             `hosts` on a route",
        ),
        (
            "headers: {x-a: '1', X-A: '2'}",
            "w.yaml:3:55: routes[0].headers.X-A: duplicate key; remove one of them",
        ),
        (
            "headers: {x-a: {present: false}}",
            "w.yaml:3:60: routes[0].headers.x-a.present: `present: false` is not supported; use `present: \
             true`",
        ),
        (
            "path_starts_with: /a, path_regex: /b",
            "w.yaml:3:57: routes[0].path_regex: a match cannot have both `path_starts_with` and \
             `path_regex`; remove one of them",
        ),
        (
            "cors: on",
            "w.yaml:3:41: routes[0].cors: invalid value `on`: expected `off` or a mapping",
        ),
        (
            "cors: {credentials: true}",
            "w.yaml:3:55: routes[0].cors.credentials: CORS credentials cannot be allowed for all origins; \
             list the allowed `origins`, or remove `credentials`",
        ),
        (
            "cors: {origins: [a.test]}",
            "w.yaml:3:52: routes[0].cors.origins[0]: invalid origin `a.test`; use `https://example.com`, \
             `*` or `regex: …`",
        ),
        (
            "ip_restriction: {message: no}",
            "w.yaml:3:51: routes[0].ip_restriction: the IP restriction is empty; add CIDR ranges to \
             `allow` or `deny`",
        ),
        (
            "correlation_id: {generator: uid}",
            "w.yaml:3:63: routes[0].correlation_id.generator: invalid generator `uid`: expected `uuid` or \
             `counter`; did you mean `uuid`?",
        ),
        (
            "request_query: {set: {a: '1'}, rename: {a: b}}",
            "w.yaml:3:75: routes[0].request_query.rename.a: `a` is also modified by \
             routes[0].request_query.set.a; remove one of them",
        ),
        (
            "query: {q: {}}",
            "w.yaml:3:46: routes[0].query.q: empty match condition; set a value, `present: true` or \
             `regex: …`",
        ),
        (
            "query: {q: {regex: a, exact: b}}",
            "w.yaml:3:47: routes[0].query.q.regex: a condition cannot have both `exact` and `regex`; \
             remove one of them",
        ),
        (
            "path: /a, matches: [{path: /b}]",
            "w.yaml:3:45: routes[0].matches: `matches` cannot be combined with match conditions on the \
             route itself; move the conditions into `matches`",
        ),
        (
            "matches: []",
            "w.yaml:3:44: routes[0].matches: must not be empty; add at least one match, or remove the key",
        ),
        (
            "redirect: {path: /a}",
            "w.yaml:3:35: routes[0].redirect: a route cannot have both `upstream` and `redirect`; remove \
             one of them",
        ),
        (
            "path: /a, strip_prefix: true",
            "w.yaml:3:59: routes[0].strip_prefix: routes that match by `path` or `path_regex` have no \
             prefix to change; match by `path_prefix`, or rewrite with `path` or `regex`",
        ),
        (
            "strip_prefix: true, rewrite: {path: /a}",
            "w.yaml:3:49: routes[0].strip_prefix: `strip_prefix` and `rewrite` both change the path; \
             remove one of them",
        ),
        (
            "preserve_host: true, rewrite: {host: a}",
            "w.yaml:3:50: routes[0].preserve_host: `preserve_host` and `rewrite.host` are mutually \
             exclusive; remove one of them",
        ),
        (
            "rewrite: {host: 'u@a'}",
            "w.yaml:3:51: routes[0].rewrite.host: invalid host `u@a`; use HOST or HOST:PORT, such as \
             `app.internal`",
        ),
        (
            "rewrite: {}",
            "w.yaml:3:44: routes[0].rewrite: empty rewrite; set `prefix`, `path`, `regex` or `host`",
        ),
        (
            "rewrite: {regex: '/(.*)', replacement: '/$2'}",
            "w.yaml:3:74: routes[0].rewrite.replacement: `/(.*)` has no capture group `2`",
        ),
        (
            "rewrite: {regex: '/(.*)', replacement: 'https://a/$1'}",
            "w.yaml:3:74: routes[0].rewrite.replacement: the replacement must start with `/` and must not \
             contain `?` or `#`; use a path such as `/v2/$1`",
        ),
        (
            "rewrite: {regex: '/(.*)'}",
            "w.yaml:3:44: routes[0].rewrite.replacement: missing; set the replacement for the `regex` match",
        ),
        (
            "rewrite: {replacement: /a}",
            "w.yaml:3:45: routes[0].rewrite.replacement: `replacement` requires `regex`; set `regex`, or \
             use `path`",
        ),
        (
            "request_headers: {set: {Connection: close}}",
            "w.yaml:3:59: routes[0].request_headers.set.Connection: `connection` is a hop-by-hop or \
             framing header and cannot be modified; remove it, Weir sets it for each connection",
        ),
        (
            "request_headers: {set: {host: a}}",
            "w.yaml:3:59: routes[0].request_headers.set.host: the `Host` header cannot be modified here; \
             use `rewrite.host` or `preserve_host`",
        ),
        (
            "response_headers: {remove: X-RateLimit-Limit-Minute}",
            "w.yaml:3:62: routes[0].response_headers.remove: header `x-ratelimit-limit-minute` is \
             reserved by Weir; remove it, or choose a different name",
        ),
        (
            "response_headers: {set: {x-a: \"b\\r\\nc: d\"}}",
            "w.yaml:3:65: routes[0].response_headers.set.x-a: invalid header value; use printable ASCII \
             without leading or trailing spaces",
        ),
        (
            "response_headers: {set: {x-a: b}, remove: [x-a]}",
            "w.yaml:3:78: routes[0].response_headers.remove[0]: `x-a` is also modified by \
             routes[0].response_headers.set.x-a; remove one of them",
        ),
        (
            "response_headers: {set: {x-a: [b, c]}}",
            "w.yaml:3:60: routes[0].response_headers.set.x-a: expected a single value; use `add` for \
             multiple values",
        ),
    ] {
        assert_eq!(route_errors(settings), [expected], "{settings}");
    }
}

#[test]
fn each_wrong_redirect_and_fixed_response_is_reported() {
    for (settings, expected) in [
        (
            "redirect: {status: 301}",
            "w.yaml:3:30: routes[0].redirect: the redirect points to the original URL; set `scheme`, \
             `host`, `port`, `path`, `prefix` or `regex`",
        ),
        (
            "redirect: {status: 304, path: /a}",
            "w.yaml:3:39: routes[0].redirect.status: invalid redirect status `304`; use 301, 302, 303, \
             307 or 308",
        ),
        (
            "redirect: {scheme: htps}",
            "w.yaml:3:39: routes[0].redirect.scheme: invalid scheme `htps`: expected `http` or `https`; \
             did you mean `https`?",
        ),
        (
            "redirect: {host: '*.a.test'}",
            "w.yaml:3:37: routes[0].redirect.host: invalid host `*.a.test`; use a name without scheme or \
             port, such as `example.com`",
        ),
        (
            "redirect: {path: /a}, strip_prefix: true",
            "w.yaml:3:42: routes[0].strip_prefix: only valid on routes that forward to an upstream; \
             remove it",
        ),
        (
            "respond: {status: 101}",
            "w.yaml:3:38: routes[0].respond.status: `101` is out of range; use 200 to 599",
        ),
        (
            "respond: {status: 204, body: a}",
            "w.yaml:3:49: routes[0].respond.body: a response with status 204 cannot have a body; remove it",
        ),
    ] {
        let text = prepend_base_yaml(&format!("routes: [{{name: r, {settings}}}]"));
        assert_eq!(collect_config_errors(&text), [expected], "{settings}");
    }
}

#[test]
fn two_routes_that_would_take_the_same_requests_are_an_error_and_others_are_not() {
    let routes = |one: &str, other: &str| {
        prepend_base_yaml(&format!(
            "routes: [{{name: r, upstream: app, {one}}}, {{name: s, upstream: app, {other}}}]"
        ))
    };
    for (one, other, problem) in [
        (
            "path: /a",
            "path: /%61",
            "same match as route `r`: any host and the path `/a`",
        ),
        (
            "path_prefix: /a",
            "path_prefix: /a/",
            "same match as route `r`: any host and `/a`",
        ),
        (
            "hosts: [a.test, '*.b.test'], methods: [GET, PUT], query: {q: '1'}",
            "hosts: '*.B.test', methods: [PUT, GET], query: {q: '1'}",
            "same match as route `r`: `*.b.test` and `/` (GET, PUT, ?\"q\"=(redacted))",
        ),
    ] {
        let errors = collect_config_errors(&routes(one, other));
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert!(
            errors[0].contains(&format!("routes[1].name: {problem}; ")),
            "{errors:?}"
        );
    }
    for (one, other) in [
        ("path: /a", "path_prefix: /a"),
        ("path: /a", "path: /a/"),
        ("hosts: a.test", "hosts: '*.a.test'"),
        ("headers: {x-a: b}", "headers: {x-a: {regex: b}}"),
        ("methods: GET", "methods: [GET, PUT]"),
    ] {
        assert!(
            Config::from_yaml("w.yaml", &routes(one, other)).is_ok(),
            "{one}, {other}"
        );
    }
}

#[test]
fn what_routes_cost_is_bounded() {
    let many = |count: usize, one: &str| {
        (0..count)
            .map(|n| one.replace('N', &n.to_string()))
            .collect::<String>()
    };
    for (settings, problem) in [
        (
            format!("matches: [{}]", many(65, "{path: /N}, ")),
            "too many matches (65); the maximum is 64",
        ),
        (
            format!("headers: {{{}}}", many(17, "x-N: a, ")),
            "too many conditions (17); the maximum is 16",
        ),
        (
            format!(
                "hosts: [{}], matches: [{}]",
                many(1000, "hN.test, "),
                many(64, "{path: /N}, ")
            ),
            "",
        ),
    ] {
        let errors = Config::from_yaml(
            "w",
            &prepend_base_yaml(&format!("routes: [{{name: r, upstream: app, {settings}}}]")),
        );
        let text = errors.err().map_or(String::new(), |errors| errors.to_string());
        assert!(
            text.contains(problem) && text.is_empty() == problem.is_empty(),
            "{text}"
        );
    }
    let routes = |hosts: usize, matches: &str| {
        let route = format!(
            "{{name: rN, upstream: app, hosts: [{}], matches: [{matches}]}}, ",
            many(hosts, "hN.test, ")
        );
        prepend_base_yaml(&format!(
            "routes: [{}]",
            (0..2)
                .map(|n| route.replace("rN", &format!("r{n}")))
                .collect::<String>()
        ))
    };
    let text = routes(1000, &many(64, "{path: /N}, "));
    let errors = Config::from_yaml("w", &text).unwrap_err().to_string();
    assert!(
        errors.contains("too many host and match combinations (128000); the maximum is 100000"),
        "{errors}"
    );
    // `N` stands for the number of a match in its route, and `R` for that of the route.
    let patterns = |count: usize, pattern: &str| {
        let route = |n: usize| {
            let one = format!("{{path_regex: '{}'}}, ", pattern.replace('R', &n.to_string()));
            let matches = many(64.min(count - 64 * n), &one);
            format!("- {{name: r{n}, hosts: h{n}, upstream: app, matches: [{matches}]}}\n")
        };
        let routes: String = (0..count.div_ceil(64)).map(route).collect();
        let result = Config::from_yaml("w", &prepend_base_yaml(&format!("routes:\n{routes}")));
        result.err().map(|errors| errors.to_string()).unwrap_or_default()
    };
    assert_eq!(patterns(2049, "/N/a{400}"), "");
    for (count, pattern, error) in [
        (
            16_385,
            "/R/N",
            "too many regular expressions (16385); the maximum is 16384",
        ),
        (
            2049,
            "/R/N/a{400}",
            "too many large regular expressions (2049); the maximum is 2048",
        ),
    ] {
        let errors = patterns(count, pattern);
        assert!(errors.contains(error), "{errors}");
    }
}

#[test]
fn each_wrong_part_of_a_shared_route_is_reported_with_its_remedy() {
    for (parts, expected) in [
        (
            "{weight: 1}",
            "w.yaml:3:32: routes[0].upstreams[0].name: missing; set it to the name of an upstream, or set \
             `status`",
        ),
        (
            "{name: app, status: 500}",
            "w.yaml:3:44: routes[0].upstreams[0].status: an `upstreams` entry cannot have both `name` and \
             `status`; remove one of them",
        ),
        (
            "{status: 500, request_headers: {set: {a: b}}}",
            "w.yaml:3:46: routes[0].upstreams[0].request_headers: cannot be combined with `status`, which \
             forwards nothing; remove it",
        ),
        (
            "{name: ap}",
            "w.yaml:3:39: routes[0].upstreams[0].name: unknown upstream `ap`; did you mean `app`?",
        ),
    ] {
        let routes = format!("routes: [{{name: r, upstreams: [{parts}]}}]");
        assert_eq!(
            collect_config_errors(&prepend_base_yaml(&routes)),
            [expected],
            "{parts}"
        );
    }
    for (settings, expected) in [
        (
            "upstreams: [app]",
            "w.yaml:3:35: routes[0].upstreams: a route cannot have both `upstream` and `upstreams`; \
             remove one of them",
        ),
        (
            "mirror: nobody",
            "w.yaml:3:43: routes[0].mirror: unknown upstream `nobody`; add it under `upstreams`",
        ),
    ] {
        assert_eq!(route_errors(settings), [expected], "{settings}");
    }
    assert_eq!(
        collect_config_errors(&prepend_base_yaml(
            "routes: [{name: r, redirect: {path: /a}, total_timeout: 1s}]"
        )),
        [
            "w.yaml:3:42: routes[0].total_timeout: only valid on routes that forward to an upstream; \
             remove it"
        ]
    );
}

#[test]
fn a_shared_route_reads_back_from_json_and_one_upstream_alone_shares_with_nobody() {
    let parts = "[app, {name: app, weight: 0, request_headers: {set: {x-a: b}}}, {status: 503, weight: 7}]";
    let more = "mirror: [app, {upstream: app, share: 0.25}], response_timeout: 0s, total_timeout: 3s";
    let routes = format!(
        "routes:\n- {{name: a, path: /a, upstreams: {parts}, {more}, strip_prefix: false, rewrite: {{path: /b}}}}\n\
         - {{name: b, path: /b, upstreams: [{{name: app, weight: 9, request_headers: {{remove: x-a}}}}]}}\n\
         - {{name: c, path: /c, upstreams: []}}\n- {{name: d, upstreams: app}}\n"
    );
    let config = Config::from_yaml("w.yaml", &prepend_base_yaml(&routes)).unwrap();
    let upstreams = config
        .routes
        .iter()
        .map(crate::model::routes::route::RouteConfig::upstream);
    assert_eq!(
        upstreams.collect::<Vec<_>>(),
        [None, Some("app"), None, Some("app")]
    );
    assert_eq!(config.routes[0].upstreams().count(), 2);
    let json = config.to_unredacted_json().to_string();
    assert_eq!(Config::from_yaml("json", &json).unwrap(), config, "{json}");
}

#[test]
fn names_may_be_as_long_as_those_of_objects_and_their_namespaces_together() {
    let route = |length: usize| {
        prepend_base_yaml(&format!(
            "routes: [{{name: {}, upstream: app}}]",
            "r".repeat(length)
        ))
    };
    assert!(Config::from_yaml("w.yaml", &route(512)).is_ok());
    let said = collect_config_errors(&route(513)).concat();
    assert!(
        said.ends_with("use 1 to 512 letters, digits, `-`, `_` or `.`"),
        "{said}"
    );
}
