//! Tests `/v1/check` over plain HTTP.

use super::*;

#[tokio::test]
async fn a_check_counts_in_the_rules_of_the_file_as_the_gateway_does() {
    let rules = "rules:\n  - {name: ips, by: ip, windows: [2/year]}\n  - {name: keys, by: 'header:x-k', windows: [2/year]}\n  \
                 - {name: paths, by: path, windows: [2/year]}\n  - {name: all, by: all, windows: [9/year], hits: 3}\n  \
                 - {name: routes, by: route, windows: [2/year]}\n";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    for (target, left) in [
        ("rule=ips&key=2001:db8::1", 1),
        // An address in the same /64 shares the counter.
        ("rule=ips&key=2001:db8::2", 0),
        ("rule=ips&key=192.0.2.1", 1),
        ("rule=ips&key=::ffff:192.0.2.1", 0),
        ("rule=paths&key=/a/../b", 1),
        ("rule=paths&key=/b", 0),
        ("rule=paths&key=%2Fx%252Fy", 1),
        ("rule=paths&key=/x/y", 0),
        ("rule=keys&key=%00%26hits%3D0", 1),
        ("rule=all", 6),
        ("rule=all&hits=1", 5),
        ("rule=all&hits=0", 5),
    ] {
        let (status, answer) = service.get_json(&format!("/v1/check?{target}")).await;
        assert_eq!(
            (status, answer["remaining"].as_u64()),
            (200, Some(left)),
            "{target} {answer}"
        );
    }
    let (head, body) = service
        .send_http(
            "GET /v1/check?rule=ips&key=192.0.2.1&denied_status=403 HTTP/1.1",
            "",
        )
        .await;
    assert!(
        head.starts_with("HTTP/1.1 403") && head.contains("\r\nretry-after: "),
        "{head}"
    );
    assert!(
        body.contains(r#""allowed":false,"rule":"ips","limit":2,"remaining":0"#),
        "{body}"
    );
    assert!(body.contains(r#""reason":"limit""#), "{body}");
    let (head, body) = service
        .send_http("POST /v1/check HTTP/1.1", r#"{"rule":"keys","key":"k","hits":2}"#)
        .await;
    assert!(
        head.starts_with("HTTP/1.1 200") && head.contains("x-ratelimit-remaining-year: 0"),
        "{head} {body}"
    );
    for (target, status, words) in [
        ("rule=none", 404, "rule `none` not found"),
        ("rule=ips", 400, "specify the key"),
        ("rule=ips&key=x", 400, "not a valid IP address"),
        ("rule=paths&key=%2Fa%252F..", 400, "not a valid path"),
        ("rule=routes&key=x", 400, "only available for proxied requests"),
        ("rule=ips&key=1.1.1.1&hits=-1", 400, "non-negative integer"),
        ("rule=all&hits=5000000000", 400, "too many hits: got 5000000000"),
    ] {
        let (found, answer) = service.get_json(&format!("/v1/check?{target}")).await;
        let message = answer["message"].as_str().unwrap_or_default();
        assert!(
            found == status && message.contains(words),
            "{target}: {found} {message}"
        );
    }
}

#[tokio::test]
async fn missing_decides_a_check_without_a_key() {
    let rules = "rules:\n  - {name: skip, by: 'header:x-k', windows: [1/year], missing: skip}\n  \
                 - {name: deny, by: 'cookie:k', windows: [1/year], missing: deny}\n  \
                 - {name: trial, by: 'header:x-k', windows: [1/year], missing: deny, shadow: true}\n  \
                 - {name: ip, by: 'header:x-k', windows: [1/year]}\n";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    let repeated = "\r\nX-Weir-Key: a\r\nX-Weir-Key: b";
    for (query, headers, expected) in [
        ("skip", "", ["200", "200"]),
        ("skip", repeated, ["200", "429"]),
        ("deny", "", ["403", "403"]),
        ("deny", repeated, ["403", "403"]),
        ("deny&key=a", "", ["200", "429"]),
        ("trial", "", ["200", "200"]),
        ("ip&ip=192.0.2.1", "", ["200", "429"]),
        ("ip&ip=192.0.2.2", "", ["200", "429"]),
        ("ip&ip=192.0.2.1&key=192.0.2.1", "", ["200", "429"]),
        ("ip", "", ["200", "429"]),
        ("ip&ip=x", "", ["400", "400"]),
    ] {
        for status in expected {
            let request = format!("GET /v1/check?rule={query} HTTP/1.1{headers}");
            assert_eq!(
                &service.send_http(&request, "").await.0[9..12],
                status,
                "{request}"
            );
        }
    }
    assert_eq!(
        service.get_json("/v1/check?rule=deny").await.1["reason"],
        "unidentified"
    );
    let body = r#"{"rule":"ip","ip":"192.0.2.2"}"#;
    assert_eq!(
        &service.send_http("POST /v1/check HTTP/1.1", body).await.0[9..12],
        "429"
    );
}

#[tokio::test]
async fn descriptors_are_checked_over_http_too() {
    let service = TestService::start(DOMAIN_YAML);
    let (status, answer) = service
        .get_json("/v1/check?domain=edge&entry=path:/login&entry=address:a:b")
        .await;
    assert_eq!(
        (status, answer["rule"].as_str()),
        (200, Some("edge/path=%2Flogin/address"))
    );
    let body = r#"{"domain":"edge","descriptors":[{"entries":[{"key":"path","value":"/login"},{"key":"address","value":"a:b"}]}]}"#;
    let (_, answer) = service.send_http("POST /v1/check HTTP/1.1", body).await;
    assert!(answer.contains("\"remaining\":0"), "{answer}");
    let (head, answer) = service
        .send_http(
            "GET /v1/check?domain=edge&entry=path:/login&entry=address HTTP/1.1\r\nX-Weir-Key: a:b",
            "",
        )
        .await;
    assert!(head.starts_with("HTTP/1.1 429"), "{head} {answer}");
    let (status, answer) = service.get_json("/v1/check?domain=edge&entry=unknown:x").await;
    assert_eq!(
        (status, answer.to_string().as_str()),
        (200, r#"{"allowed":true}"#)
    );
    assert_eq!(service.outcome_counts(Api::Check), [2, 1, 1, 0, 0]);
    for (head, body, status) in [
        ("PUT /v1/check HTTP/1.1", "", "405"),
        ("POST /v1/check HTTP/1.1", "{", "400"),
        ("POST /v1/check HTTP/1.1", r#"{"rule":"a","domain":"b"}"#, "400"),
        ("GET /v2/check HTTP/1.1", "", "404"),
        (
            "POST /envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit HTTP/1.1",
            "",
            "404",
        ),
        ("POST /v1/check HTTP/1.1", &"x".repeat(70_000), "413"),
    ] {
        let (answer, _) = service.send_http(head, body).await;
        assert_eq!(&answer[9..12], status, "{head}");
    }
}

#[tokio::test]
async fn a_check_counts_in_all_descriptors_or_in_none() {
    let service = TestService::start(DOMAIN_YAML);
    let both = r#"{"domain":"edge","descriptors":[{"entries":[{"key":"all"}]},{"entries":[{"key":"address","value":"10.1"}]}]}"#;
    for status in ["200", "429", "429"] {
        assert_eq!(
            &service.send_http("POST /v1/check HTTP/1.1", both).await.0[9..12],
            status
        );
    }
    assert_eq!(
        service
            .get_json("/v1/check?domain=edge&entry=all:&hits=0")
            .await
            .1["remaining"],
        3
    );
    assert_eq!(
        service
            .get_json("/v1/check?domain=edge&entry=address:10.1&hits=0")
            .await
            .0,
        429
    );
}

#[tokio::test]
async fn no_page_in_a_browser_uses_up_the_limits_of_others() {
    let service = TestService::start(&format!(
        "{DOMAIN_YAML}rules: [{{name: all, by: all, windows: [9/year]}}]\n"
    ));
    let ask = async |head: &str| {
        let (head, body) = service.send_http(head, "").await;
        (head[9..12].to_owned(), body)
    };
    let question =
        "/v1/check?rule=all&hits=5 HTTP/1.1\r\nSec-Fetch-Site: cross-site\r\nOrigin: http://evil.example";
    let address = service.service.address();
    for method in ["GET", "HEAD", "POST"] {
        let request = format!("{method} {question}\r\nX-Test: 1");
        let (status, _) = service
            .send_http_with_host(&address.to_string(), &request, "")
            .await;
        assert!(status.starts_with("HTTP/1.1 403"), "{method}: {status}");
    }
    let (_, body) = ask("GET /v1/check?rule=all&hits=0 HTTP/1.1").await;
    assert!(body.contains("\"remaining\":9"), "{body}");
    // nginx forwards the browser's headers, but sets `Host` to the name of its `upstream` block.
    let (status, body) = ask(&format!("GET {question}")).await;
    assert!(
        status == "200" && body.contains("\"remaining\":4"),
        "{status} {body}"
    );
}

#[tokio::test]
async fn a_check_names_the_tightest_of_a_bucket_and_a_window_with_the_same_period() {
    let rules = "rules:\n  - {name: bucket, by: all, rate: 2/minute, burst: 2, windows: [9/minute]}\n  \
                 - {name: window, by: all, rate: 9/minute, burst: 9, windows: [2/minute]}\n";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    for (rule, period) in [("bucket", "rate"), ("window", "minute")] {
        let (status, answer) = service.get_json(&format!("/v1/check?rule={rule}")).await;
        let tightest = (answer["period"].as_str(), answer["remaining"].as_u64());
        assert_eq!((status, tightest), (200, (Some(period), Some(1))));
    }
}

#[tokio::test]
async fn a_concurrency_limit_is_reported_and_the_other_limits_of_its_rule_apply() {
    let rules = "rules:\n  - {name: file, by: all, windows: [2/year], concurrent: 1}\n  \
                 - {name: set, by: all, windows: [2/year]}\n  - {name: unused, by: all, concurrent: 1}\n";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    let wall_clock = weir_telemetry::clock::wall_clock;
    let amendment = |rule: &str| {
        let amendment = weir_core::decide::Amendment {
            windows: Some(
                ["2/year", "1 concurrent"]
                    .iter()
                    .map(|limit| limit.parse().unwrap())
                    .collect(),
            ),
            from: wall_clock(),
            is_agreed: true,
        };
        (rule.to_owned(), amendment)
    };
    service.limiter.amend(["set", "edge/all"].map(amendment).into());
    for (status, code, remaining) in [(200, Code::Ok, 1), (200, Code::Ok, 0), (429, Code::OverLimit, 0)] {
        for rule in ["file", "set"] {
            let (found, answer) = service.get_json(&format!("/v1/check?rule={rule}")).await;
            assert_eq!(
                (found, answer["period"].as_str()),
                (status, Some("year")),
                "{answer}"
            );
            assert_eq!(answer["remaining"], remaining);
        }
        let response = service
            .should_rate_limit(&request_for(&[descriptor(&[("all", "a")])]))
            .await;
        assert_eq!(summarize(&response), (code, vec![(code, 2, remaining)]));
    }
    let metrics = service.service.metrics();
    let reported = |after| {
        let now = wall_clock().plus(Duration::from_secs(after));
        metrics.unenforced_rules(&service.limiter.rules(), now)
    };
    assert_eq!(reported(0), ["edge/all", "file", "set"]);
    service.limiter.amend([amendment("set")].into());
    assert_eq!(reported(0), ["file", "set"]);
    assert!(reported(300).is_empty());
}

impl TestService {
    fn problems_text(&self) -> String {
        let problems = self.service.metrics().problems().current();
        problems.iter().map(|it| it.finding("a").problem).collect()
    }
}

#[tokio::test]
async fn a_setting_that_a_check_lacks_the_facts_for_is_reported_and_the_rule_still_counts() {
    for (settings, lacking, complete, problem) in [
        (
            "deny: [10.0.0.1]",
            "&key=a",
            "&key=b&ip=10.0.0.2",
            "`deny` to checks of `r` without `ip`",
        ),
        (
            "for: [10.0.0.1]",
            "&key=a",
            "&key=b&ip=10.0.0.1",
            "`for` to checks of `r` without `ip`",
        ),
        (
            "exempt: ['consumer:ann']",
            "&key=a",
            "&key=b&consumer=",
            "`exempt` to checks of `r` without `consumer`",
        ),
        (
            "hits: {by_method: {POST: 1}}",
            "&key=a",
            "&key=b&hits=1",
            "the `hits` of rule `r`",
        ),
        (
            "missing: ip",
            "",
            "&ip=10.0.0.1",
            "their clients share one counter",
        ),
    ] {
        let consumers = format!("consumers: [{{name: ann, keys: ['sha256:{}']}}]", "1".repeat(64));
        let rules = format!("rules: [{{name: r, by: 'header:k', windows: 1/year, {settings}}}]");
        let service = TestService::start(&format!("{DOMAIN_YAML}{consumers}\n{rules}"));
        for query in [complete, lacking] {
            assert_eq!(service.problems_text(), "", "{settings}");
            for status in [200, 429] {
                assert_eq!(
                    service.get_json(&format!("/v1/check?rule=r{query}")).await.0,
                    status,
                    "{settings} {query}"
                );
            }
        }
        assert!(
            service.problems_text().contains(problem),
            "{}",
            service.problems_text()
        );
    }
}

#[tokio::test]
async fn the_key_is_the_fact_that_its_rule_counts_by() {
    let consumers = format!(
        "consumers: [{{name: ann, groups: [paid], keys: ['sha256:{}']}}]",
        "1".repeat(64)
    );
    for (by, selector, selected, other) in [
        ("consumer", "group:paid", "ann", "bob"),
        ("header:k", "header:k=gold", "gold", "golden"),
        ("path", "path:/a", "/b/../a", "/b"),
    ] {
        let tier = format!("overrides: [{{name: t, for: '{selector}', windows: 5/year}}]");
        let service = TestService::start(&format!(
            "{DOMAIN_YAML}{consumers}\nrules: [{{name: r, by: '{by}', windows: 1/year, {tier}}}]"
        ));
        for (key, rule) in [(selected, "r/t"), (other, "r")] {
            assert_eq!(
                service.get_json(&format!("/v1/check?rule=r&key={key}")).await.1["rule"],
                rule,
                "{key}"
            );
        }
        assert_eq!(service.problems_text(), "");
    }
}

#[tokio::test]
async fn a_named_tier_applies_to_any_client_that_no_list_excludes() {
    let rules = "rules: [{name: r, windows: 1/year, deny: [10.0.0.9], overrides: [{name: t, for: 10.0.0.1, windows: 5/year}]}]";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    for (query, status, limit) in [
        ("r&key=10.0.0.1", 200, Some(5)),
        ("r&key=10.0.0.2", 200, Some(1)),
        ("r/t&key=10.0.0.3", 200, Some(5)),
        ("r/t&key=::ffff:10.0.0.9", 403, None),
    ] {
        let (found, answer) = service.get_json(&format!("/v1/check?rule={query}")).await;
        assert_eq!((found, answer["limit"].as_u64()), (status, limit), "{query}");
    }
    assert_eq!(service.problems_text(), "");
}

#[tokio::test]
async fn a_limit_that_comes_with_the_check_counts_by_name_key_and_period() {
    let service = TestService::start(&format!(
        "{DOMAIN_YAML}limits: {{deny: [10.0.0.9], exempt: [10.0.0.8]}}"
    ));
    let (head, body) = service
        .send_http(
            "POST /v1/check HTTP/1.1",
            r#"{"name":"a","key":"k","limit":"2/year"}"#,
        )
        .await;
    assert!(head.contains("ratelimit-remaining: 1"), "{head}");
    assert!(
        body.contains(r#""allowed":true,"rule":"a","limit":2,"remaining":1"#),
        "{body}"
    );
    for (query, status, remaining) in [
        ("name=a&key=k&limit=2/year&hits=0", 200, Some(1)),
        ("name=a&key=k&limit=2/year&hits=2", 429, Some(0)),
        ("name=a&key=k&limit=2/year", 200, Some(0)),
        ("name=a&key=k&limit=2/year", 429, Some(0)),
        ("name=a&key=k&limit=2/year&ip=10.0.0.8", 200, None),
        ("name=a&key=j&limit=2/year&ip=10.0.0.9", 403, None),
        // Changing the limit keeps the existing count, which does not include denied hits.
        ("name=a&key=k&limit=5/year", 200, Some(2)),
        ("name=a&key=k&limit=1/year", 429, Some(0)),
        ("name=a&key=j&limit=2/year", 200, Some(1)),
        ("name=b&key=k&limit=2/year", 200, Some(1)),
        ("name=a&key=k&limit=2/month", 200, Some(1)),
        ("name=a&key=k&limit=4294967294/10s", 200, Some(4_294_967_293)),
        ("name=a&key=k&limit=4294967295/10s", 400, None),
        ("name=a&key=k&limit=2/7s", 200, Some(1)),
        ("name=a&key=k&limit=2/week", 200, Some(1)),
        ("name=a&key=k&limit=1/year@Asia/Tokyo", 200, Some(0)),
        ("name=a&key=k&limit=1/year@Asia/Tokyo", 429, Some(0)),
        ("name=a&key=k&limit=2/99ms", 400, None),
        ("name=a&key=k&limit=2/second+burst+5", 400, None),
        ("name=a&key=k&limit=many", 400, None),
        ("name=&key=k&limit=2/year", 400, None),
        ("name=a&limit=2/year", 400, None),
        ("name=a&key=k", 400, None),
        ("rule=a&key=k&limit=2/year", 400, None),
    ] {
        let (found, answer) = service.get_json(&format!("/v1/check?{query}")).await;
        assert_eq!(
            (found, answer["remaining"].as_u64()),
            (status, remaining),
            "{query}: {answer}"
        );
    }
}

#[tokio::test]
async fn the_first_rule_of_a_group_counts_a_check_or_is_reported() {
    let rules = "rules:
  - {name: partner, one_of: plan, for: 10.0.0.3, by: all, windows: 9/year}
  - {name: paid, one_of: plan, for: 10.0.0.1, windows: 5/year}
  - {name: unrelated, windows: 7/year}
  - {name: free, one_of: plan, windows: 2/year}
";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    for (query, rule) in [
        ("free&key=10.0.0.1", "paid"),
        ("paid&key=10.0.0.1", "paid"),
        ("free&key=10.0.0.2", "free"),
        ("paid&key=10.0.0.2", "free"),
        ("unrelated&key=10.0.0.1", "unrelated"),
        ("partner&ip=10.0.0.3", "partner"),
        // `partner` counts by a different key, so it cannot be selected for this check.
        ("free&key=10.0.0.3", "free"),
    ] {
        assert_eq!(service.problems_text(), "", "before {query}");
        let (_, answer) = service.get_json(&format!("/v1/check?rule={query}")).await;
        assert_eq!(answer["rule"], rule, "{query}");
    }
    assert!(service.problems_text().contains("`one_of` to checks of `free`"));
}

#[tokio::test]
async fn the_consumer_parameter_is_the_default_key_of_a_rule_by_consumer() {
    let rules = "rules: [{name: r, by: consumer, missing: skip, windows: 1/year}]";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    for (query, status) in [
        ("consumer=ann", 200),
        ("key=ann", 429),
        ("consumer=ann", 429),
        ("consumer=", 200),
        ("consumer=", 200),
    ] {
        let (found, _) = service.get_json(&format!("/v1/check?rule=r&{query}")).await;
        assert_eq!(found, status, "{query}");
    }
}

#[tokio::test]
async fn descriptors_report_the_lists_that_do_not_apply_to_them() {
    let start = |list: &str| TestService::start(&format!("{DOMAIN_YAML}limits: {{{list}: [192.0.2.7]}}"));
    let (checked, called) = (start("deny"), start("exempt"));
    assert_eq!(checked.problems_text(), "");
    checked
        .get_json("/v1/check?domain=edge&entry=address:192.0.2.7")
        .await;
    assert!(checked.problems_text().contains("`limits.deny` to descriptors"));
    called
        .should_rate_limit(&request_for(&[descriptor(&[("address", "192.0.2.7")])]))
        .await;
    assert!(called.problems_text().contains("`limits.exempt` to descriptors"));
}

#[tokio::test]
async fn a_check_meets_the_matches_of_only_the_rule_or_plan_that_it_names() {
    let rules = "rules:\n- {name: a, by: all, one_of: g, matches: [{path: /a}], windows: 2/year}\n\
                 - {name: b, by: all, one_of: g, windows: 3/year, overrides: [{name: p, matches: [{path: /p}], windows: 4/year}]}\n";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    for (rule, limit) in [("a", 2), ("b", 3), ("b/p", 4)] {
        let (_, answer) = service.get_json(&format!("/v1/check?rule={rule}")).await;
        assert_eq!(answer["limit"], limit, "{answer}");
    }
}

#[tokio::test]
async fn a_shadow_rule_in_a_group_counts_but_changes_no_response() {
    let rules = "rules:
  - {name: trial, one_of: plan, windows: 1/year, shadow: true}
  - {name: free, one_of: plan, for: 10.0.0.1, windows: 3/year}
";
    let service = TestService::start(&format!("{DOMAIN_YAML}{rules}"));
    for (query, expected) in [
        ("free&key=10.0.0.1", (200, Some("free"), Some(2))),
        ("free&key=10.0.0.1&hits=2", (200, Some("free"), Some(0))),
        ("free&key=10.0.0.1", (429, Some("free"), Some(0))),
        ("free&key=10.0.0.2", (200, None, None)),
        ("trial&key=10.0.0.2&hits=0", (200, Some("trial"), Some(0))),
    ] {
        let (status, answer) = service.get_json(&format!("/v1/check?rule={query}")).await;
        assert_eq!(
            (status, answer["rule"].as_str(), answer["remaining"].as_u64()),
            expected,
            "{query}"
        );
    }
}
