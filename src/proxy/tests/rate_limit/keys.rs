//! Client identities and rate limit keys: the examples in `docs/limits.md` with only ports and periods changed, and attempts to
//! evade them.

use crate::tests::*;

const COUNT_BY: &str = include_str!("../../../../docs/examples/count-by.yaml");
const CONSUMERS: &str = include_str!("../../../../docs/examples/consumers.yaml");
const EXEMPTIONS: &str = include_str!("../../../../docs/examples/exemptions.yaml");
const ONE_OF_EXAMPLE: &str = include_str!("../../../../docs/examples/one-of.yaml");
const SHARED_EXAMPLE: &str = include_str!("../../../../docs/examples/shared.yaml");

/// Runs `example` in front of `upstream`, with windows that do not end during the test.
fn start_example_gateway(example: &str, upstream: &MockUpstream) -> Gateway {
    let yaml = example
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:9000", &upstream.address.to_string())
        .replace("/day", "/year")
        .replace("/hour", "/month")
        .replace("/minute", "/month");
    Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

/// A GET of `path` with `fields`, lines joined by `|`.
async fn send_get(gateway: &Gateway, path: &str, fields: &str) -> HttpMessage {
    let lines = fields.split('|').filter(|line| !line.is_empty());
    let lines: String = lines.map(|line| format!("{line}\r\n")).collect();
    gateway
        .send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n{lines}\r\n"))
        .await
}

/// Sends each request once, and asserts its status.
async fn assert_statuses(gateway: &Gateway, cases: &[(&str, &str, u16)]) {
    for (number, (path, fields, status)) in cases.iter().enumerate() {
        let response = send_get(gateway, path, fields).await;
        assert_eq!(
            response.status(),
            *status,
            "{number}: {path} {fields}: {response:?}"
        );
    }
}

#[tokio::test]
async fn each_request_attribute_can_be_a_key_and_the_rule_handles_its_absence() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_example_gateway(COUNT_BY, &upstream);
    with_timeout(async {
        let (one, two) = ("Cookie: x=1; session=one", "Cookie: session=two");
        assert_statuses(
            &gateway,
            &[
                // Each session may send three requests to each path.
                ("/a", one, 200),
                ("/%61", one, 200),
                ("/a", one, 200),
                ("/a", one, 429),
                ("/b", one, 200),
                ("/a", two, 200),
                // Requests without a session cookie are counted by address.
                ("/a", "Cookie: xsession=one", 200),
                ("/a", "", 200),
                ("/a", "", 200),
                ("/a", "", 429),
                // Each tenant may send two requests, however its name is encoded. Requests without a tenant are not limited.
                ("/reports?tenant=a%62", "", 200),
                ("/reports?x&t%65nant=ab&tenant=ab", "", 200),
                ("/reports?tenant=ab", "", 429),
                ("/reports?tenant=c", "", 200),
                ("/reports", "", 200),
                ("/reports", "", 200),
                ("/reports", "", 200),
                ("/devices", "X-Device-Id: 7", 200),
                ("/devices", "X-Device-Id: 7", 200),
                ("/devices", "X-Device-Id: 7", 429),
                ("/devices", "", 403),
            ],
        )
        .await;
    })
    .await;
    assert_eq!(gateway.metrics().denied, 4);
}

#[tokio::test]
async fn routes_upstreams_and_methods_are_counted_for_everybody_together() {
    let upstream = MockUpstream::spawn_echo().await;
    let example = SHARED_EXAMPLE.replace("127.0.0.1:9001", &upstream.address.to_string());
    let gateway = start_example_gateway(&example, &upstream);
    let ask = async |method: &str, path: &str| {
        let request = format!("{method} {path} HTTP/1.1\r\nHost: a\r\n\r\n");
        gateway.send_request(&request).await.status()
    };
    with_timeout(async {
        // Each route allows five requests, and the upstream that both routes share allows eight.
        for (path, passing) in [("/search", 5), ("/orders", 3)] {
            for number in 0..=passing {
                let expected = if number < passing { 200 } else { 429 };
                assert_eq!(ask("GET", path).await, expected, "{number} of {path}");
            }
        }
        // This route has a different upstream, and allows two requests per method.
        for method in ["GET", "DELETE"] {
            assert_eq!(ask(method, "/reports").await, 200);
            assert_eq!(ask(method, "/reports").await, 200);
            assert_eq!(ask(method, "/reports").await, 429, "{method}");
        }
    })
    .await;
}

#[tokio::test]
async fn each_key_of_a_consumer_has_a_limit_of_its_own_beside_that_of_the_consumer() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_example_gateway(&CONSUMERS.replace("50_000/day", "2/day"), &upstream);
    let (one, other) = ("X-Api-Key: alice-paid-key", "X-Api-Key: alice-other-key");
    with_timeout(assert_statuses(
        &gateway,
        &[
            ("/", one, 200),
            ("/", one, 200),
            ("/", one, 429),
            ("/", other, 200),
        ],
    ))
    .await;
}

#[tokio::test]
async fn consumers_have_the_limits_of_their_tier_and_upstreams_learn_who_they_are() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_example_gateway(CONSUMERS, &upstream);
    with_timeout(async {
        let limit = async |fields: &str| {
            let response = send_get(&gateway, "/", fields).await;
            let limit = response.header("ratelimit-limit").unwrap();
            (limit, response.body_text().to_owned())
        };
        let forged = "X-Consumer-Username: root|X_Consumer_Username: root|x-consumer-groups: admin|\
                      X-Anonymous-Consumer: true|Connection: x-consumer-username";
        let (alice, seen) = limit(&format!("X-Api-Key: alice-paid-key|{forged}")).await;
        assert_eq!(alice, "1000");
        assert!(seen.contains("x-consumer-username: alice\r\n"), "{seen}");
        assert!(seen.contains("x-consumer-groups: paid\r\n"), "{seen}");
        for hidden in ["paid-key", "root", "admin", "anonymous"] {
            assert!(!seen.contains(hidden), "{hidden}: {seen}");
        }
        assert_eq!(limit("Authorization: Bearer bob-free-key").await.0, "5");
        let (carol, seen) = limit("Authorization: Basic Y2Fyb2w6Y2Fyb2wtcGFzc3dvcmQ=").await;
        assert_eq!(carol, "2000");
        assert!(seen.contains("x-credential-identifier: carol\r\n"), "{seen}");
        let (guest, seen) = limit("X-Api-Key: wrong").await;
        assert_eq!(guest, "2");
        assert!(seen.contains("x-anonymous-consumer: true\r\n"), "{seen}");
        assert_statuses(
            &gateway,
            &[
                ("/", "", 200),
                ("/", "", 429),
                // Bob counts as one consumer, whichever header carries his key.
                ("/", "X-Api-Key: bob-free-key", 200),
                ("/", "Authorization: bearer bob-free-key", 200),
                ("/", "X-Api-Key: bob-free-key", 200),
                ("/", "X-Api-Key: bob-free-key", 200),
                ("/", "X-Api-Key: bob-free-key", 429),
                ("/healthz", "", 200),
            ],
        )
        .await;
    })
    .await;
}

#[tokio::test]
async fn no_odd_spelling_of_an_identity_gives_it_another_count() {
    let upstream = MockUpstream::spawn_echo().await;
    for (by, path, fields, same, ambiguous) in [
        (
            "cookie:session",
            "/",
            "Cookie: session=real",
            "Cookie: x=1; session=\"real\"",
            ("/", "Cookie: session=N; session=real"),
        ),
        (
            "header:x-tenant",
            "/",
            "X-Tenant: real",
            "X-Tenant: real|X-Tenant: real",
            ("/", "X-Tenant: N|X-Tenant: real"),
        ),
        (
            "query:tenant",
            "/?tenant=real",
            "",
            "X-Other: 1",
            ("/?tenant=N&tenant=real", ""),
        ),
    ] {
        let rule = format!("rules: [{{name: r, by: '{by}', missing: skip, windows: 2/year}}]\n");
        let gateway = Gateway::start(upstream.address, &rule);
        with_timeout(async {
            assert_statuses(
                &gateway,
                &[(path, fields, 200), (path, same, 200), (path, fields, 429)],
            )
            .await;
            // A request with an ambiguous identity is counted by its client address.
            for (number, status) in [200, 200, 429, 429].into_iter().enumerate() {
                let [path, fields] =
                    [ambiguous.0, ambiguous.1].map(|text| text.replace('N', &number.to_string()));
                assert_statuses(&gateway, &[(&path, &fields, status)]).await;
            }
        })
        .await;
    }
    let gateway = Gateway::start(
        upstream.address,
        "rules: [{name: r, by: 'header:host', windows: 3/year}]\n",
    );
    with_timeout(async {
        for (host, status) in [
            ("a.test", 200),
            ("A.Test:80", 200),
            ("a.test.", 200),
            ("a.test", 429),
            ("b.test", 200),
        ] {
            let response = gateway
                .send_request(&format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n"))
                .await;
            assert_eq!(response.status(), status, "{host}");
        }
    })
    .await;
}

#[tokio::test]
async fn lists_hold_together_and_a_shadow_refuses_nobody() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = "proxy:\n  trusted_proxies: [127.0.0.0/8]\nlimits: {exempt: 10.0.0.0/8}\nrules:\n\
        - {name: listed, deny: 10.9.9.9, windows: 9/year}\n\
        - {name: first, one_of: s, exempt: 192.0.2.0/24, windows: 9/year, for: 192.0.0.0/8}\n\
        - {name: second, one_of: s, deny: 192.0.2.9, windows: 9/year}\n\
        - {name: shadow, by: 'header:x-dev', missing: deny, deny: 203.0.113.9, shadow: true, windows: 9/year}\n\
        - name: tier\n  for: 198.51.100.0/24\n  windows: 9/year\n\
        \x20 overrides: [{name: gold, for: 'header:x-plan=gold', windows: 1/year}]\n";
    let upstreams = format!(
        "upstreams: [{{name: up, targets: ['http://{}']}}]\n",
        upstream.address
    );
    let gateway = Gateway::start_with_defaults(
        &format!("{yaml}{upstreams}"),
        Arc::new(|| Box::pin(std::future::ready(()))),
    );
    with_timeout(async {
        assert_statuses(
            &gateway,
            &[
                // A client on both an allow list and a deny list is rejected.
                ("/", "X-Forwarded-For: 10.1.1.1", 200),
                ("/", "X-Forwarded-For: 10.9.9.9", 403),
                ("/", "X-Forwarded-For: 192.0.2.1", 200),
                ("/", "X-Forwarded-For: 192.0.2.9", 403),
                // A shadow rule never rejects a request, even for a deny list or a missing identity.
                ("/", "X-Forwarded-For: 203.0.113.9", 200),
                ("/", "X-Forwarded-For: 203.0.113.8", 200),
                // An override applies only to clients that its rule also matches.
                ("/", "X-Forwarded-For: 198.51.100.1|X-Plan: gold", 200),
                ("/", "X-Forwarded-For: 198.51.100.1|X-Plan: gold", 429),
                ("/", "X-Forwarded-For: 198.18.0.1|X-Plan: gold", 200),
                ("/", "X-Forwarded-For: 198.18.0.1|X-Plan: gold", 200),
            ],
        )
        .await;
    })
    .await;
}

#[tokio::test]
async fn some_are_spared_some_refused_and_some_have_other_limits() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_example_gateway(EXEMPTIONS, &upstream);
    let client = |address: &str| format!("X-Forwarded-For: {address}");
    with_timeout(async {
        let probe = format!("{}|X-Probe: 7Gv0mHq2XxJk", client("192.0.2.1"));
        assert_statuses(
            &gateway,
            &[
                ("/", &client("192.0.2.1"), 200),
                ("/", &client("192.0.2.1"), 200),
                ("/", &client("192.0.2.1"), 429),
                ("/", &probe, 200),
                ("/", &format!("{}|X-Probe: 7Gv0mHq2XxJ", client("192.0.2.1")), 429),
                ("/", &client("203.0.113.9"), 403),
                ("/", &client("2001:db8:bad:1::9"), 403),
                ("/", &client("2001:db8:bae::9"), 200),
            ],
        )
        .await;
        for _ in 0..5 {
            let response = send_get(&gateway, "/", &client("10.1.2.3")).await;
            assert_eq!(
                (response.status(), response.header("ratelimit-limit")),
                (200, None)
            );
        }
        let partner = send_get(&gateway, "/", &client("198.51.100.7")).await;
        assert_eq!(partner.header("ratelimit-limit").as_deref(), Some("4"));
    })
    .await;
}

#[tokio::test]
async fn of_rules_that_exclude_one_another_the_first_that_applies_counts() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_example_gateway(ONE_OF_EXAMPLE, &upstream);
    with_timeout(async {
        assert_statuses(
            &gateway,
            &[
                ("/search", "X-Partner: acme", 200),
                ("/search", "", 429),
                ("/", "X-Partner: acme", 200),
                ("/", "X-Partner: acme", 200),
                ("/", "X-Partner: acme", 200),
                ("/", "X-Partner: acme", 429),
                ("/", "X-Partner: other", 200),
                ("/", "", 200),
                ("/", "", 429),
            ],
        )
        .await;
    })
    .await;
}

#[tokio::test]
async fn an_unauthenticated_request_gets_a_challenge_and_uses_no_quota() {
    let upstream = MockUpstream::spawn_echo().await;
    let guest = "    anonymous: guest\n";
    let gateway = start_example_gateway(&CONSUMERS.replace(guest, ""), &upstream);
    with_timeout(async {
        let response = send_get(&gateway, "/", "").await;
        assert_eq!(response.status(), 401);
        assert_eq!(response.body_json()["message"], "No API key found in request");
        let challenges = response.header("www-authenticate").unwrap();
        assert_eq!(
            challenges,
            "Basic realm=\"weir\", charset=\"UTF-8\"|Bearer realm=\"weir\"|Key realm=\"weir\""
        );
        assert_eq!(response.header("ratelimit-limit"), None);
        let long = "k".repeat(9000);
        let twice = "X-Api-Key: alice-paid-key|X-Api-Key: bob-free-key";
        for fields in [
            "X-Api-Key: wrong",
            "X-Api-Key:",
            twice,
            &format!("Authorization: Bearer {long}"),
        ] {
            let response = send_get(&gateway, "/", fields).await;
            assert_eq!(
                (response.status(), &response.body_json()["message"]),
                (401, &"Unauthorized".into())
            );
        }
    })
    .await;
    assert_eq!(gateway.metrics().admitted, 0);
}

#[tokio::test]
async fn a_key_in_the_query_reaches_neither_the_upstream_nor_the_rest_of_the_query() {
    let upstream = MockUpstream::spawn_echo().await;
    let from = "from: [header:x-api-key, bearer, basic]";
    let yaml = CONSUMERS.replace(from, "from: query:key");
    let gateway = start_example_gateway(&yaml, &upstream);
    with_timeout(async {
        let response = send_get(&gateway, "/p?a=1&k%65y=alice-paid-key&b=%20", "").await;
        assert!(
            response.body_text().starts_with("GET /p?a=1&b=%20 HTTP/1.1\r\n"),
            "{}",
            response.body_text()
        );
        assert!(response.body_text().contains("x-consumer-username: alice\r\n"));
        let response = send_get(&gateway, "/p?key=alice-paid-key", "").await;
        assert!(
            response.body_text().starts_with("GET /p HTTP/1.1\r\n"),
            "{}",
            response.body_text()
        );
    })
    .await;
}
