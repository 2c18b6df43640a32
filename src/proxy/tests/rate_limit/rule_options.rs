//! Per-rule counting and response options: the examples in `docs/limits.md`, changing only ports and hourly periods, which
//! could end during a test.

#![expect(clippy::disallowed_methods, reason = "a minute has to turn")]

use tokio::sync::watch;
use weir_core::decide::DenialReason;

use crate::DenialStats;
use crate::tests::access_log::{next_log_line, start_logged_from_yaml};
use crate::tests::*;

/// Starts an upstream that responds with the status and the cost given in the request's headers.
async fn scripted_upstream() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let status = request.header("x-answer").unwrap_or_else(|| "200".to_owned());
            let cost = request.header("x-costs");
            let cost = cost.map_or(String::new(), |cost| format!("X-Weir-Cost: {cost}\r\n"));
            peer.send(&format!("HTTP/1.1 {status} .\r\n{cost}Content-Length: 0\r\n\r\n"))
                .await;
        }
    })
    .await
}

fn localize_example_yaml(text: &str, upstream: &MockUpstream) -> String {
    let yaml = text
        .replace("127.0.0.1:9000", &upstream.address.to_string())
        .replace("/hour]", "/year]")
        .replace("/15m]", "/year]");
    format!("listen: [127.0.0.1:0]\n{yaml}")
}

fn start_example_gateway(text: &str, upstream: &MockUpstream) -> Gateway {
    Gateway::start_from_yaml(
        &localize_example_yaml(text, upstream),
        Arc::new(|| Box::pin(std::future::ready(()))),
    )
}

/// Sends a request, and returns the status and the value of the response header `field`.
async fn fetch_status_and_header(
    gateway: &Gateway,
    method: &str,
    path: &str,
    fields: &str,
    field: &str,
) -> (u16, Option<String>) {
    let request = format!("{method} {path} HTTP/1.1\r\nHost: a\r\n{fields}\r\n");
    let response = gateway.send_request(&request).await;
    (response.status(), response.header(field))
}

#[tokio::test]
async fn a_sliding_minute_admits_its_limit_whether_or_not_the_minute_turns() {
    let upstream = scripted_upstream().await;
    let gateway = start_example_gateway(include_str!("../../../../docs/examples/sliding.yaml"), &upstream);
    with_timeout(async {
        let mut client = gateway.connect().await;
        let begun = std::time::Instant::now();
        let mut admitted = 0;
        let denied = loop {
            client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
            let response = client.read_message().await;
            if response.status() != 200 {
                break response;
            }
            admitted += 1;
        };
        // If a new minute has begun, one hit has left the sliding window every 600 ms since then.
        let fallen_out = begun.elapsed().as_millis() / 600 + 1;
        assert!((100..=100 + fallen_out).contains(&admitted), "{admitted}");
        let wait: u64 = denied.header("retry-after").unwrap().parse().unwrap();
        assert!(
            (1..=61).contains(&wait) && denied.header("x-ratelimit-remaining-minute").as_deref() == Some("0")
        );
    })
    .await;
}

#[tokio::test]
async fn requests_cost_what_their_method_their_header_and_their_response_say() {
    let upstream = scripted_upstream().await;
    let gateway = start_example_gateway(include_str!("../../../../docs/examples/hits.yaml"), &upstream);
    with_timeout(async {
        let left = async |method: &str, fields: &str| {
            fetch_status_and_header(&gateway, method, "/", fields, "x-ratelimit-remaining-year").await
        };
        for (method, fields, status, remaining) in [
            ("GET", "", 200, "99"),
            ("POST", "", 200, "89"),
            ("POST", "X-Batch-Size: 29\r\n", 200, "60"),
            ("DELETE", "X-Batch-Size: 1\r\n", 200, "10"),
            ("DELETE", "", 429, "0"),
            ("GET", "X-Batch-Size: 99999999999999999999\r\n", 429, "0"),
            ("POST", "", 200, "0"),
        ] {
            assert_eq!(
                left(method, fields).await,
                (status, Some(remaining.to_owned())),
                "{method} {fields}"
            );
        }
    })
    .await;

    let gateway = start_example_gateway(include_str!("../../../../docs/examples/hits.yaml"), &upstream);
    with_timeout(async {
        for (costs, status, remaining) in [
            ("250", 200, "750"),
            ("nonsense", 200, "749"),
            ("0", 200, "749"),
            ("9000", 200, "0"),
            ("1", 429, "0"),
        ] {
            let request = format!("GET / HTTP/1.1\r\nHost: a\r\nX-Costs: {costs}\r\n\r\n");
            let response = gateway.send_request(&request).await;
            let told = (response.status(), response.header("x-ratelimit-remaining-day"));
            assert_eq!(told, (status, Some(remaining.to_owned())), "{costs}");
            assert_eq!(response.header("x-weir-cost"), None);
        }
    })
    .await;
}

#[tokio::test]
async fn only_failed_logins_count_however_many_are_tried_at_once() {
    let (open, gate) = watch::channel(false);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let mut gate = gate.clone();
        async move {
            while let Some(request) = peer.read_head().await {
                if request.header("x-held").is_some() {
                    let _ = gate.wait_for(|is_open| *is_open).await;
                }
                let status = request.header("x-answer").unwrap_or_else(|| "200".to_owned());
                peer.send(&format!("HTTP/1.1 {status} .\r\nContent-Length: 0\r\n\r\n"))
                    .await;
            }
        }
    })
    .await;
    let gateway = start_example_gateway(include_str!("../../../../docs/examples/login.yaml"), &upstream);
    let login = async |fields: &str| {
        fetch_status_and_header(&gateway, "POST", "/login", fields, "x-ratelimit-remaining-year").await
    };
    let left = |status, remaining: &str| (status, Some(remaining.to_owned()));
    with_timeout(async {
        for _ in 0..7 {
            assert_eq!(login("").await, left(200, "5"));
        }
        assert_eq!(login("X-Answer: 401\r\n").await, left(401, "4"));

        // Four more failures are allowed, so four logins may be in flight at once. The fifth waits for their results.
        let mut clients = Vec::new();
        for in_flight in 1..=5 {
            let mut client = gateway.connect().await;
            client
                .send("POST /login HTTP/1.1\r\nHost: a\r\nX-Held: 1\r\n\r\n")
                .await;
            clients.push(client);
            while gateway.metrics().in_flight != in_flight
                || gateway.metrics().upstreams[0].in_flight != in_flight.min(4)
            {
                tokio::task::yield_now().await;
            }
        }

        // A login whose client disconnects may have failed, so it counts as a failure. The other logins succeed.
        drop(clients.remove(0));
        while gateway.metrics().in_flight > 4 {
            tokio::task::yield_now().await;
        }
        open.send_replace(true);
        for client in &mut clients {
            assert_eq!(client.read_message().await.status(), 200);
        }
        assert_eq!(login("").await, left(200, "3"));
        for remaining in ["2", "1", "0"] {
            assert_eq!(login("X-Answer: 403\r\n").await, left(403, remaining));
        }
        assert_eq!(login("").await, left(429, "0"));
        let denied = gateway
            .send_request("POST /login HTTP/1.1\r\nHost: a\r\n\r\n")
            .await;
        assert_eq!(
            denied.body_json()["message"],
            "Too many failed logins. Try again later."
        );
        let denials = gateway.metrics().denials;
        assert_eq!(
            (&*denials[0].rule, denials[0].reason),
            ("failed-logins", Some(DenialReason::Limit))
        );
        // The rule does not affect other routes.
        assert_eq!(
            fetch_status_and_header(&gateway, "GET", "/", "", "ratelimit-limit").await,
            (200, None)
        );
    })
    .await;
}

#[tokio::test]
async fn a_rule_in_shadow_counts_and_reports_and_denies_nobody() {
    let upstream = scripted_upstream().await;
    let yaml = localize_example_yaml(include_str!("../../../../docs/examples/shadow.yaml"), &upstream);
    let (gateway, written) = start_logged_from_yaml(&yaml);
    with_timeout(async {
        for remaining in (0..6).rev() {
            let told = fetch_status_and_header(&gateway, "GET", "/", "", "ratelimit-remaining").await;
            assert_eq!(told, (200, Some(remaining.to_string())));
        }
        assert_eq!(
            fetch_status_and_header(&gateway, "GET", "/", "", "ratelimit-limit").await,
            (429, Some("6".to_owned()))
        );
    })
    .await;
    let reading = |rule: &str, reason, count| DenialStats {
        rule: rule.to_owned(),
        reason,
        count,
    };
    let limit = Some(DenialReason::Limit);
    assert_eq!(
        gateway.metrics().denials,
        [reading("on-trial", None, 4), reading("per-client", limit, 1)]
    );
    let lines: Vec<_> = (0..7).map(|_| next_log_line(&written)).collect();
    let shadowed: Vec<_> = lines.iter().map(|line| line["shadowed"][0].as_str()).collect();
    let on_trial = Some("on-trial");
    assert_eq!(
        shadowed,
        [None, None, on_trial, on_trial, on_trial, on_trial, None]
    );
    let last = &lines[6];
    assert_eq!(
        [&last["rule"], &last["window"], &last["reason"]],
        ["per-client", "year", "limit"]
    );
}

#[tokio::test]
async fn a_denied_client_is_told_what_the_rule_says_and_why() {
    let upstream = scripted_upstream().await;
    let gateway = start_example_gateway(include_str!("../../../../docs/examples/denied.yaml"), &upstream);
    with_timeout(async {
        let (status, available) = fetch_status_and_header(&gateway, "GET", "/", "", "ratelimit").await;
        let available = available.unwrap();
        assert!(
            status == 200
                && available.starts_with("\"per-client-year\";a=1;w=")
                && !available.contains("everybody")
        );
        let (_, policy) = fetch_status_and_header(&gateway, "GET", "/", "", "ratelimit-policy").await;
        assert_eq!(policy.as_deref(), Some("\"per-client-year\";q=2;w=31536000"));
        let denied = gateway
            .send_request("GET / HTTP/1.1\r\nHost: a\r\nAccept: text/html\r\n\r\n")
            .await;
        assert_eq!(denied.status(), 503);
        for (field, value) in [
            ("content-type", "application/problem+json"),
            ("x-upgrade", "https://example.com/plans"),
            ("x-weir-denied", "\"per-client\";window=\"year\";reason=\"limit\""),
        ] {
            assert_eq!(denied.header(field).as_deref(), Some(value));
        }
        assert!(denied.header("retry-after").is_some() && denied.header("ratelimit-limit").is_none());
        assert_eq!(denied.body_json()["title"], "Slow down");
    })
    .await;
}

#[tokio::test]
async fn bounded_rules_fail_as_each_of_them_says() {
    let upstream = scripted_upstream().await;
    let text = include_str!("../../../../docs/examples/fail-policy.yaml");
    let gateway = start_example_gateway(
        &text.replace("bounded:\n", "bounded:\n  allow_long_windows: true\n"),
        &upstream,
    );
    with_timeout(async {
        assert_eq!(
            fetch_status_and_header(&gateway, "GET", "/pay", "", "ratelimit-remaining").await,
            (429, Some("0".to_owned()))
        );
        for status in [200, 200, 200, 429] {
            assert_eq!(
                fetch_status_and_header(&gateway, "GET", "/", "", "").await.0,
                status
            );
        }
    })
    .await;
    let reasons: Vec<_> = gateway
        .metrics()
        .denials
        .into_iter()
        .map(|one| (one.rule, one.reason))
        .collect();
    let expected = [
        ("pages", DenialReason::Limit),
        ("payments", DenialReason::NoShare),
    ];
    assert_eq!(
        reasons,
        expected.map(|(rule, reason)| (rule.to_owned(), Some(reason)))
    );
}

#[tokio::test]
async fn who_is_on_a_deny_list_is_told_so() {
    let upstream = scripted_upstream().await;
    let rule = "  - {name: r, windows: [5/year], by: cookie:s, missing: deny, deny: 'header:x-bad=2'}\n";
    let gateway = Gateway::start(
        upstream.address,
        &format!("limits: {{deny: 'header:x-bad=1', explain_denials: true}}\nrules:\n{rule}"),
    );
    with_timeout(async {
        for (fields, why) in [
            ("X-Bad: 1\r\n", "\"*\";reason=\"deny-list\""),
            ("X-Bad: 2\r\n", "\"r\";reason=\"deny-list\""),
            ("X-Bad: 3\r\n", "\"r\";reason=\"unidentified\""),
        ] {
            let told = fetch_status_and_header(&gateway, "GET", "/", fields, "x-weir-denied").await;
            assert_eq!(told, (403, Some(why.to_owned())));
        }
        let told = fetch_status_and_header(&gateway, "GET", "/", "Cookie: s=1\r\n", "x-weir-denied").await;
        assert_eq!(told, (200, None));
    })
    .await;
}
