//! Rules with `body:FIELD`: what is counted, what is rejected, and what the upstream receives.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};

use crate::tests::*;

const JSON: &str = "Content-Type: application/json\r\n";
const FORM: &str = "Content-Type: application/x-www-form-urlencoded\r\n";
const GZIP: &str = "Content-Type: application/json\r\nContent-Encoding: gzip\r\n";
const ROUTES: &str = "routing: {tolerant_upstreams: true}
routes:
  - {name: a, path_prefix: /a, read_body: 64, upstream: up}
  - {name: llm, path_prefix: /v1, read_body: 64, llm: on, upstream: up}
  - {name: other, upstream: up}";

/// Sends each request, and asserts its status and the remaining hits. An admitted request must arrive unchanged.
async fn assert_responses(rule: &str, cases: &[(&str, &str, &str, u16, Option<&str>)]) {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(
        upstream.address,
        &format!("{ROUTES}\nrules: [{{name: r, route: [a, llm], windows: 5/year, {rule}}}]"),
    );
    for &(path, headers, body, status, remaining) in cases {
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: a\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let response = with_timeout(gateway.send_request(&request)).await;
        assert_eq!(
            (
                response.status(),
                response.header("ratelimit-remaining").as_deref()
            ),
            (status, remaining),
            "{request}"
        );
        if status == 200 {
            let (head, received) = response.body_text().split_once("\r\n\r\n").unwrap();
            assert_eq!(received, body);
            assert!(
                headers
                    .lines()
                    .all(|line| head.to_lowercase().contains(&line.to_lowercase())),
                "{head}"
            );
        }
    }
}

#[tokio::test]
async fn all_spellings_of_a_value_share_a_counter_and_unreadable_bodies_are_rejected() {
    assert_responses(
        "by: 'body:id', missing: skip",
        &[
            ("/a", JSON, r#"{"id":"ann"}"#, 200, Some("4")),
            ("/a", FORM, "%69d=+ANN&id=ann", 200, Some("3")),
            ("/A/", FORM, r#"{"ID":"\u0061nn"}"#, 200, Some("2")),
            ("/a?id=ann", "", "", 200, Some("1")),
            (
                "/v1/chat/completions",
                JSON,
                r#"{"model":"m","id":"ann"}"#,
                200,
                Some("0"),
            ),
            ("/a;x", FORM, "id=ann", 429, Some("0")),
            ("/a", FORM, "id=bob", 200, Some("4")),
            ("/a", FORM, "x=ann", 200, None),
            ("/a", FORM, "id=bob&id=ann", 429, Some("0")),
            ("/a?id=ann", FORM, "id=bob", 429, Some("0")),
            ("/a", FORM, "Id=bob&[id]x=ann", 429, Some("0")),
            ("/a", JSON, r#"[{"id":"ann"}]"#, 400, None),
            ("/a", GZIP, "x", 415, None),
            ("/a", &[JSON, FORM].concat(), "{}", 415, None),
            ("/a", FORM, &format!("{:+<64}", "id=bob"), 200, Some("3")),
            ("/a", FORM, &format!("{:+<65}", "id=bob"), 413, None),
            ("/b", GZIP, &"x".repeat(65), 200, None),
        ],
    )
    .await;
}

#[tokio::test]
async fn only_an_enforced_rule_that_selects_the_request_rejects_its_body() {
    assert_responses("by: 'body:id', shadow: true", &[("/a", GZIP, "x", 200, None)]).await;
    assert_responses("for: 'body:id=1', shadow: true", &[("/a", GZIP, "x", 200, None)]).await;
    assert_responses(
        "by: 'body:id', for: 'path:/a/1'",
        &[("/a/1", GZIP, "x", 415, None), ("/a/2", GZIP, "x", 200, None)],
    )
    .await;
}

#[tokio::test]
async fn selectors_fail_closed() {
    assert_responses(
        "for: 'body:op=Send'",
        &[
            ("/a", FORM, "OP=send", 200, Some("4")),
            ("/a", FORM, "op=read", 200, None),
            ("/a", FORM, "op=read&op=send", 200, Some("3")),
        ],
    )
    .await;
    assert_responses(
        "deny: 'body:op=send'",
        &[
            ("/a?op=send", JSON, "{}", 403, None),
            ("/a", FORM, "op=read&op=send", 403, None),
            ("/a", GZIP, "x", 415, None),
        ],
    )
    .await;
    assert_responses(
        "exempt: 'body:dry=true'",
        &[
            ("/a", JSON, r#"{"dry":true}"#, 200, None),
            ("/a", JSON, r#"{"DRY":true}"#, 200, Some("4")),
            ("/a", JSON, r#"{"dry":true,"dry":null}"#, 200, Some("3")),
            ("/a?dry=true", JSON, "{}", 200, Some("2")),
            ("/a", GZIP, "x", 200, Some("1")),
            ("/a?dry=", JSON, r#"{"dry":true}"#, 200, Some("0")),
        ],
    )
    .await;
}

#[tokio::test]
async fn bodies_are_read_in_every_framing() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(
        upstream.address,
        &format!("{ROUTES}\nrules: [{{name: r, by: 'body:id', windows: 2/year}}]"),
    );
    with_timeout(async {
        let request = http::Request::post("http://a/a").body(Full::new(Bytes::from("id=ann"))).unwrap();
        let response = gateway.connect_http2().await.send_request(request).await.unwrap();
        assert!(response.collect().await.unwrap().to_bytes().ends_with(b"id=ann"));
        let split = "4\r\nid=a\r\n2\r\nnn\r\n";
        for (chunks, status) in [(split, 200), (split, 429), ("", 200), (&split.repeat(11), 413)] {
            let mut client = gateway.connect().await;
            client.send("POST /a HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n").await;
            assert_eq!(client.read_head().await.unwrap().status(), 100);
            client.send(&format!("{chunks}0\r\n\r\n")).await;
            let response = client.read_message().await;
            assert_eq!(response.status(), status);
            assert!(!response.body_text().contains("chunked"));
        }
    }).await;
}

#[tokio::test]
async fn a_field_that_the_upstream_may_ignore_counts_under_both_plans() {
    assert_responses(
        "overrides: [{name: large, for: 'body:op=ping', windows: 100/year}]",
        &[
            ("/a", FORM, "op=ping", 200, Some("99")),
            ("/a?op=ping", JSON, "{}", 200, Some("4")),
            ("/a", FORM, "o_p=ping", 200, Some("3")),
            ("/a", FORM, "op=ping", 200, Some("96")),
        ],
    )
    .await;
}

#[tokio::test]
async fn an_unreadable_field_is_not_reported_as_missing() {
    assert_responses(
        "by: 'body:id', missing: deny",
        &[
            ("/a", JSON, "{}", 403, None),
            ("/a", JSON, "{", 400, None),
            ("/a", GZIP, "x", 415, None),
        ],
    )
    .await;
}

#[tokio::test]
async fn each_value_of_a_field_is_charged_once() {
    assert_responses(
        "by: 'body:id', missing: deny",
        &[
            ("/a?id=old", FORM, "id=new", 200, Some("4")),
            ("/a", FORM, "id=old", 200, Some("3")),
            ("/a?id=", FORM, "id=new", 200, Some("3")),
            ("/a?id=NEW", FORM, "id=new", 200, Some("2")),
            ("/a?id=", FORM, "id=", 403, None),
        ],
    )
    .await;
    assert_responses(
        "by: 'body:a+body:b+body:c'",
        &[
            ("/a?a=1&b=1", FORM, "a=2&b=2&c=1", 200, Some("4")),
            ("/a", FORM, "a=1&b=2&c=1", 200, Some("3")),
            ("/a", FORM, "a=2&b=1&c=1", 200, Some("3")),
            ("/a", FORM, "a=1&a=2&a=3&b=1&b=2&b=3&c=1&c=2", 400, None),
        ],
    )
    .await;
}

#[tokio::test]
async fn each_value_gets_its_own_hold_back() {
    assert_responses(
        "by: 'body:id', hits: {statuses: [401]}",
        &[("/a?id=old", FORM, "id=new", 200, Some("5")); 7],
    )
    .await;
    assert_responses(
        "by: 'body:id', hits: {statuses: [200]}",
        &[
            ("/a", FORM, "id=a&id=b&id=c", 200, Some("4")),
            ("/a", FORM, "id=a", 200, Some("3")),
            ("/a", FORM, "id=b", 200, Some("3")),
            ("/a", FORM, "id=c", 200, Some("3")),
        ],
    )
    .await;
}

#[tokio::test]
async fn a_ban_falls_on_the_value_that_is_over_its_limit() {
    let upstream = MockUpstream::spawn_echo().await;
    let rule = "{name: r, by: 'body:id', windows: 1/year, ban: {after: 1/year, for: 1h}}";
    let gateway = Gateway::start(upstream.address, &format!("{ROUTES}\nrules: [{rule}]"));
    for (query, body, status) in [("eve", "eve", 200), ("eve", "ann", 429), ("ann", "ann", 200)] {
        let request = format!("POST /a?id={query} HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nid={body}");
        assert_eq!(
            with_timeout(gateway.send_request(&request)).await.status(),
            status
        );
    }
}

#[tokio::test]
async fn a_cost_that_exceeds_the_remainder_of_one_value_bans_only_that_value() {
    let upstream = MockUpstream::spawn_echo().await;
    for limit in [
        "windows: 10/year, hits: {by_method: {POST: 4}}",
        "rate: 10/day, burst: 10, hits: {by_method: {POST: 4}}",
        "windows: 2/year, hits: {statuses: 2xx, hold: false}",
    ] {
        for both in ["id=ann&id=bob", "id=bob&id=ann"] {
            let rule = format!("{{name: r, by: 'body:id', {limit}, ban: {{after: 1/year, for: 1h}}}}");
            let gateway = Gateway::start(upstream.address, &format!("{ROUTES}\nrules: [{rule}]"));
            for (body, status) in [("id=bob", 200), ("id=bob", 200), (both, 429), ("id=ann", 200)] {
                let request = format!(
                    "POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
                assert_eq!(
                    with_timeout(gateway.send_request(&request)).await.status(),
                    status,
                    "{limit}: {both}"
                );
            }
            let limiter = gateway.shared.limiter();
            let bans = limiter.bans(weir_telemetry::clock::wall_clock());
            assert_eq!(
                Vec::from_iter(bans.iter().map(|ban| limiter.clients().name(ban.key).unwrap())),
                ["bob"]
            );
        }
    }
}

#[tokio::test]
async fn a_request_is_never_billed_twice() {
    assert_responses(
        "by: 'body:id', report: true",
        &[
            ("/a?id=bob", FORM, "id=ann", 400, None),
            ("/a?id=ANN", FORM, "id=ann", 200, Some("4")),
            ("/a?id=", FORM, "id=bob", 200, Some("4")),
        ],
    )
    .await;
    assert_responses(
        "report: true, overrides: [{name: pro, for: 'body:plan=pro', windows: 9/year}]",
        &[("/a?plan=free", FORM, "plan=pro", 400, None)],
    )
    .await;
}

#[tokio::test]
async fn only_rules_on_failed_logins_ignore_accents() {
    for (hits, remaining) in [
        ("{statuses: [200, 401]}", "3"),
        ("{statuses: [200, 401]}, report: true", "4"),
        ("{statuses: [2xx, 401]}", "4"),
        ("{statuses: [200]}", "4"),
    ] {
        assert_responses(
            &format!("by: 'body:id', exempt: 'body:id=bob', hits: {hits}"),
            &[
                ("/a", FORM, "id=ann", 200, Some("4")),
                ("/a", FORM, "id=ánn", 200, Some(remaining)),
                ("/a", FORM, "id=bob", 200, None),
                ("/a", FORM, "id=bób", 200, Some("4")),
            ],
        )
        .await;
    }
}

#[tokio::test]
async fn a_denial_names_the_value_that_is_over_its_limit() {
    use crate::tests::access_log::{next_log_line, start_with_access_log};

    let upstream = MockUpstream::spawn_echo().await;
    let config = format!("{ROUTES}\nrules: [{{name: r, by: 'body:id', windows: 1/year}}]");
    let (gateway, lines) = start_with_access_log(upstream.address, &config);
    for (query, body, status) in [("ann", "ann", 200), ("ann", "bob", 429), ("bob", "ann", 429)] {
        let request = format!("POST /a?id={query} HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\nid={body}");
        assert_eq!(
            with_timeout(gateway.send_request(&request)).await.status(),
            status
        );
        let mut line = next_log_line(&lines);
        line["path"].take();
        assert!(line.to_string().contains("\"ann\""), "{line}");
    }
}
