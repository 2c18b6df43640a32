//! What browsers need: answered preflights, readable headers, and no password dialog for a script.

use crate::tests::*;

/// Sends a GET request with the header `line`.
async fn get_with(gateway: &Gateway, line: &str) -> HttpMessage {
    with_timeout(gateway.send_request(&format!("GET / HTTP/1.1\r\nHost: a\r\n{line}\r\n\r\n"))).await
}

#[tokio::test]
async fn a_preflight_goes_to_the_route_of_the_method_that_it_asks_for() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(
        upstream.address,
        "routes:
  - {name: alone, path: /alone, methods: [POST], upstream: up, cors: {max_age: 1s}}
  - {name: plain, path_prefix: /all/plain, methods: [POST], upstream: up}
  - {name: post, path_prefix: /all, methods: [POST], upstream: up, cors: {max_age: 2s}}
  - {name: put, path_prefix: /all, methods: [PUT], upstream: up, cors: {preflight_continue: true}}
  - {name: own, path: /all/own, methods: [OPTIONS], respond: {status: 204}}
  - {name: other, path_prefix: /all, respond: {status: 403}}
  - {name: passed, path: /passed, methods: [PUT], upstream: up, cors: {preflight_continue: true}}
  - {name: listed, path: /listed, methods: [PUT, OPTIONS], upstream: up, cors: {preflight_continue: true}}
  - {name: closed, path: /closed, methods: [POST], upstream: up}
",
    );
    for (path, method, status, max_age) in [
        ("/alone", "POST", 200, Some("1")),
        ("/alone", "PUT", 404, None),
        ("/alone", "no method", 404, None),
        ("/all", "POST", 200, Some("2")),
        ("/all", "PUT", 403, None),
        ("/all/own", "POST", 204, None),
        ("/closed", "POST", 404, None),
        ("/all/a;x", "POST", 200, Some("2")),
        ("/all/plain", "POST", 403, None),
        ("/all/plain;x", "POST", 403, None),
        ("/passed", "PUT", 404, None),
        ("/listed", "PUT", 200, None),
    ] {
        assert_eq!(upstream.connection_count(), 0);
        let request = format!(
            "OPTIONS {path} HTTP/1.1\r\nHost: a\r\nOrigin: http://b\r\nAccess-Control-Request-Method: {method}\r\n\r\n"
        );
        let response = with_timeout(gateway.send_request(&request)).await;
        let found = response.header("access-control-max-age");
        assert_eq!(
            (response.status(), found.as_deref()),
            (status, max_age),
            "{method} {path}"
        );
    }
    assert_eq!(upstream.connection_count(), 1);
}

#[tokio::test]
async fn a_preflight_approves_only_what_the_route_of_each_method_allows() {
    let upstream = MockUpstream::spawn_echo().await;
    let open = "{origins: ['http://own', 'http://other'], methods: [GET, POST, DELETE], credentials: true, max_age: 9s}";
    let own = "{origins: 'http://own', methods: [POST, DELETE], credentials: true, max_age: 7s}";
    let few_headers = &own.replace("max_age", "headers: x-b, max_age");
    let no_credentials = &own.replace("true", "false");
    let (all, reads) = (Some("GET,POST,DELETE for 9"), Some("GET for 0"));
    for (read_methods, write_cors, origin, announced, expected) in [
        ("methods: GET,", own, "own", "GET", all),
        ("methods: GET,", own, "own", "DELETE", Some("POST,DELETE for 7")),
        ("methods: GET,", own, "other", "GET", reads),
        ("methods: GET,", own, "other", "DELETE", None),
        ("methods: GET,", few_headers, "own", "GET", reads),
        ("methods: GET,", no_credentials, "own", "GET", reads),
        ("", "off", "own", "GET", reads),
        ("", "off", "own", "POST", None),
        ("methods: [GET, OPTIONS],", own, "own", "DELETE", all),
        ("methods: [GET, OPTIONS],", own, "other", "DELETE", None),
        ("methods: [GET, OPTIONS],", "off", "other", "DELETE", None),
        ("methods: OPTIONS,", "off", "other", "DELETE", all),
        ("methods: OPTIONS,", own, "other", "DELETE", None),
    ] {
        let yaml = format!(
            "routes:
  - {{name: read, {read_methods} upstream: up, cors: {open}}}
  - {{name: write, methods: [POST, DELETE], upstream: up, cors: {write_cors}}}"
        );
        let gateway = Gateway::start(upstream.address, &yaml);
        for path in ["/items", "/items;a"] {
            let request = format!(
                "OPTIONS {path} HTTP/1.1\r\nHost: a\r\nOrigin: http://{origin}\r\n\
                 Access-Control-Request-Method: {announced}\r\nAccess-Control-Request-Headers: x-a\r\n\r\n"
            );
            let response = with_timeout(gateway.send_request(&request)).await;
            let header = |name| response.header(&format!("access-control-{name}"));
            let approved = header("allow-origin").map(|_| {
                ["allow-methods", "max-age"]
                    .map(|it| header(it).unwrap())
                    .join(" for ")
            });
            assert_eq!(approved.as_deref(), expected, "{yaml}\n{request}");
        }
    }
    assert_eq!(upstream.connection_count(), 0);
}

#[tokio::test]
async fn a_preflight_is_answered_for_the_route_that_its_headers_select() {
    let upstream = MockUpstream::spawn_echo().await;
    let route = |name: &str, conditions: &str, origin: &str| {
        let cors = match origin {
            "off" => "off".to_owned(),
            "*" => "{max_age: 9s}".to_owned(),
            _ => format!("{{origins: 'http://{origin}', max_age: 9s}}"),
        };
        format!("{{name: {name}, upstream: up, {conditions} cors: {cors}}},")
    };
    let second = route("v2", "path: /items, methods: [PUT], headers: {x-v: '2'},", "own");
    let first = route(
        "v1",
        "path: /items, methods: [PUT], headers: {x-v: '1'},",
        "other",
    );
    let (open, closed, own) = (
        route("rest", "", "*"),
        route("rest", "", "off"),
        route("rest", "", "own"),
    );
    let answers = route("answers", "methods: [OPTIONS],", "own");
    let by_value = route("grpc", "headers: {x-v: grpc},", "off");
    let by_presence = route("internal", "headers: {x-v: {present: true}},", "off");
    let by_type = route(
        "grpc-web",
        "headers: {content-type: application/grpc-web},",
        "own",
    );
    let any_method = route("v2", "headers: {x-v: '2'},", "own");
    let listed = open.replace("max_age", "headers: [x-a, x-v], max_age");
    // The last column is the lifetime of an approval.
    for (routes, origin, method, headers, expected) in [
        (&[&second][..], "own", "PUT", "x-a,X-V", Some("9")),
        (&[&second], "own", "PUT", "x-a", None),
        (&[&second], "other", "PUT", "x-v", None),
        (&[&second, &own], "own", "PUT", "x-v", Some("9")),
        (&[&second, &closed], "own", "PUT", "x-v", Some("0")),
        (&[&second, &closed], "own", "PUT", "x-a", None),
        (
            &[&second, &answers, &route("rest", "", "other")],
            "own",
            "PUT",
            "x-v",
            Some("0"),
        ),
        (&[&second, &open], "other", "PUT", "x-v", Some("0")),
        (&[&second, &open], "other", "PUT", "x-a", Some("9")),
        (&[&second, &open], "other", "GET", "x-v", Some("0")),
        (&[&second, &listed], "other", "PUT", "x-a", Some("0")),
        (&[&second, &first], "own", "PUT", "x-v", Some("0")),
        (&[&second, &first], "other", "PUT", "x-v", Some("0")),
        (&[&second, &first, &open], "third", "PUT", "x-v", Some("0")),
        (&[&by_value, &open], "other", "PUT", "x-v", Some("9")),
        (&[&by_presence, &open], "other", "PUT", "x-v", None),
        (
            &[&second, &route("rest", "", "other")],
            "other",
            "PUT",
            "x-v",
            Some("0"),
        ),
        (&[&by_presence, &own], "own", "PUT", "x-v", None),
        (&[&any_method, &open], "other", "GET", "x-v", Some("0")),
        (&[&any_method, &open], "other", "PUT", "x-v", Some("0")),
        (&[&by_type, &open], "other", "PUT", "content-type", Some("0")),
    ] {
        let routes: String = routes.iter().map(|route| route.as_str()).collect();
        for (is_tolerant, path) in [
            (false, "/items"),
            (true, "/items"),
            (true, "/items;a"),
            (true, "/Items/"),
        ] {
            let yaml = format!("routing: {{tolerant_upstreams: {is_tolerant}}}\nroutes: [{routes}]");
            let gateway = Gateway::start(upstream.address, &yaml);
            let request = format!(
                "OPTIONS {path} HTTP/1.1\r\nHost: a\r\nOrigin: http://{origin}\r\n\
                 Access-Control-Request-Method: {method}\r\nAccess-Control-Request-Headers: {headers}\r\n\r\n"
            );
            let response = with_timeout(gateway.send_request(&request)).await;
            let approved = response
                .header("access-control-allow-origin")
                .and(response.header("access-control-max-age"));
            assert_eq!(approved.as_deref(), expected, "{yaml}\n{request}");
        }
    }
}

#[tokio::test]
async fn the_route_that_approves_the_most_answers_and_no_other_route_gets_the_write() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = "routes:
- {name: old, upstream: up, headers: {x-v: '1'}, cors: {origins: 'http://own', methods: [GET], headers: [x-v]}}
- {name: new, upstream: up, headers: {x-v: '2'}, cors: {origins: 'http://own', methods: [PUT], headers: [x-v, x-new]}}
- {name: partner, upstream: up, headers: {x-v: partner}, cors: {origins: 'http://partner', credentials: true}}
- {name: grpc, upstream: up, headers: {content-type: application/grpc-web}, cors: {origins: 'http://grpc'}}
- {name: canary, upstream: up, headers: {x-canary: 'yes'}}
- {name: public, upstream: up, path: /public, cors: {}}
- {name: rest, upstream: up, cors: {origins: 'http://other'}}";
    let gateway = Gateway::start(upstream.address, yaml);
    let preflight = "OPTIONS / HTTP/1.1\r\nHost: a\r\nOrigin: http://own\r\n\
                     Access-Control-Request-Method: PUT\r\nAccess-Control-Request-Headers: x-new,x-v\r\n\r\n";
    let response = with_timeout(gateway.send_request(preflight)).await;
    assert_eq!(
        response.header("access-control-allow-methods").as_deref(),
        Some("PUT")
    );
    assert_eq!(
        response.header("access-control-allow-headers").as_deref(),
        Some("x-v,x-new")
    );

    for (request, origin, headers, status) in [
        ("PUT /", "own", "x-v: 2", 200),
        ("PUT /", "own", "x-v: 1", 403),
        ("PUT /", "own", "x-v: junk", 403),
        ("PUT /", "other", "x-v: junk", 200),
        ("PUT /", "other", "x-v: 2", 403),
        ("DELETE /", "partner", "x-v: partner\r\ncookie: a=1", 200),
        (
            "POST /",
            "partner",
            "x-v: junk\r\ncontent-type: application/json",
            403,
        ),
        ("POST /", "partner", "x-v: junk\r\nsec-fetch-mode: cors", 403),
        ("POST /", "partner", "x-v: junk\r\ncontent-type: text/plain", 403),
        ("POST /", "grpc", "content-type: application/json", 403),
        // No preflight for another route has let these through.
        ("POST /", "partner", "x-v: junk\r\nsec-fetch-mode: navigate", 200),
        ("PUT /", "a", "x-v: 2", 200),
        ("PUT /", "own", "x-v: junk\r\nsec-fetch-site: same-origin", 200),
        ("PUT /", "third", "x-v: 2", 200),
        ("PUT /", "other", "x-canary: yes", 200),
        ("GET /", "partner", "x-v: junk", 200),
        ("POST /", "grpc", "content-type: text/plain; charset=utf-8", 200),
        ("DELETE /public", "partner", "x-v: junk\r\ncookie: a=1", 200),
    ] {
        let request =
            format!("{request} HTTP/1.1\r\nHost: a\r\nOrigin: http://{origin}\r\n{headers}\r\n\r\n");
        let response = with_timeout(gateway.send_request(&request)).await;
        assert_eq!(response.status(), status, "{request}");
    }
}

#[tokio::test]
async fn an_upstream_keeps_its_own_cors_beside_a_route_that_matches_on_a_header() {
    let upstream = MockUpstream::spawn_echo().await;
    let listed = "{origins: 'http://own', max_age: 9s}";
    let continuing = "{origins: 'http://own', preflight_continue: true}";
    for (condition, cors, rest, origin, is_forwarded) in [
        ("x-v: '2'", listed, "off", "own", false),
        ("x-v: '2'", listed, "off", "partner", true),
        ("x-v: '2'", "{max_age: 9s}", "off", "own", true),
        ("x-v: '2'", "{max_age: 9s}", continuing, "partner", true),
        ("x-v: {present: true}", "{max_age: 9s}", "off", "own", false),
        ("content-type: application/grpc-web", listed, "off", "own", true),
    ] {
        let yaml = format!(
            "routes:
- {{name: new, upstream: up, headers: {{{condition}}}, cors: {cors}}}
- {{name: rest, upstream: up, cors: {rest}}}"
        );
        let gateway = Gateway::start(upstream.address, &yaml);
        let send = async |method: &str, headers: &str| {
            let request =
                format!("{method} / HTTP/1.1\r\nHost: a\r\nOrigin: http://{origin}\r\n{headers}\r\n\r\n");
            with_timeout(gateway.send_request(&request)).await
        };
        let announcement =
            "Access-Control-Request-Method: PUT\r\nAccess-Control-Request-Headers: content-type,x-v";
        let answer = send("OPTIONS", announcement).await;
        assert_eq!(
            answer.header("x-weir-upstream-latency").is_some(),
            is_forwarded,
            "{yaml} {origin}"
        );
        let write = send("PUT", "Content-Type: application/json\r\nX-V: 1").await;
        assert_eq!(write.status(), 200, "{yaml} {origin}");
    }
}

#[tokio::test]
async fn wildcards_become_names_for_requests_with_credentials() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(
        upstream.address,
        "all_routes: {cors: {origins: 'http://b', credentials: true, headers: '*', exposed_headers: '*'}}",
    );
    let preflight = "OPTIONS / HTTP/1.1\r\nHost: a\r\nOrigin: http://b\r\nAccess-Control-Request-Method: GET\r\n\
                     Access-Control-Request-Headers: authorization,x-a\r\n\r\n";
    let response = with_timeout(gateway.send_request(preflight)).await;
    let allowed = response.header("access-control-allow-headers");
    assert_eq!(allowed.as_deref(), Some("authorization,x-a"));
    let response = get_with(&gateway, "Origin: http://b").await;
    let exposed = response.header("access-control-expose-headers").unwrap();
    for name in ["content-length", "x-request-id", "x-weir-upstream-latency"] {
        assert!(exposed.split(',').any(|it| it == name), "{exposed}");
    }
}

#[tokio::test]
async fn a_password_is_asked_for_only_if_one_could_help() {
    let upstream = MockUpstream::spawn_echo().await;
    let hash = format!("'sha256:{}'", "1".repeat(64));
    let (key, password) = (format!("keys: [{hash}]"), format!("basic: {{ann: {hash}}}"));
    let both = "{from: [basic, 'header:x-api-key'], each_kind: true}";
    let session = "{from: [basic, jwt, 'jwt:cookie:session']}";
    for (credential, auth, fields, is_asked) in [
        (&key, "on", "X-Other: 1", false),
        (&key, "on", "X-Api-Key: wrong", false),
        (&key, "{from: basic}", "X-Other: 1", true),
        (&password, "on", "X-Other: 1", true),
        (&password, "on", "Authorization: Basic YW5uOnMz", true),
        (&password, "on", "X-Api-Key: wrong", false),
        (&password, "on", "Authorization: Bearer wrong", false),
        (&password, "on", "X-Api-Key: wrong\r\nCookie: a=b", false),
        (&password, session, "Cookie: session=expired", true),
        (&password, session, "Authorization: Bearer wrong", false),
        (&password, both, "X-Api-Key: wrong", true),
    ] {
        let yaml = format!("consumers: [{{name: ann, {credential}}}]\nall_routes: {{auth: {auth}}}");
        let response = get_with(&Gateway::start(upstream.address, &yaml), fields).await;
        let challenges = response.header("www-authenticate").unwrap();
        assert_eq!(challenges.contains("Basic"), is_asked, "{yaml} {fields}");
    }
}
