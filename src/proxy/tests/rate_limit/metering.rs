//! Costs that responses report: every way in which an exchange can end, with the counters, the access log and the metrics.

use std::sync::mpsc::Receiver;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use serde_json::{Value, json};

use crate::tests::access_log::{next_log_line, start_with_access_log};
use crate::tests::*;

const LIMIT: u64 = 1_000_000;
const TEXT_EVENT: &str = "data: {\"model\":\"m-1\",\"choices\":[{\"delta\":{\"content\":\"12345678\"}}]}\n\n";
const USAGE_JSON: &str = r#"{"model":"m-1","usage":{"prompt_tokens":30,"completion_tokens":4,"prompt_tokens_details":{"cached_tokens":10}}}"#;

fn format_chunked_response(text: &str) -> String {
    format!(
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{:x}\r\n{text}\r\n",
        text.len()
    )
}

fn response_with_length(status: u16, headers: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status} X\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// Starts an upstream whose behavior depends on the request path. Also returns the number of requests that it has read.
async fn llm_upstream() -> (MockUpstream, Arc<AtomicUsize>) {
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let counter = Arc::clone(&counter);
        async move {
            while let Some(request) = peer.read_head().await {
                let length = request.header("content-length").unwrap();
                peer.read_exact(length.parse().unwrap()).await;
                counter.fetch_add(1, SeqCst);
                let path = request.head.split(' ').nth(1).unwrap();
                let reply = match path {
                    "/hang" => continue,
                    "/reset" => return,
                    "/stall" | "/abort" => format_chunked_response(TEXT_EVENT),
                    "/done" => format_chunked_response(&format!(
                        "{TEXT_EVENT}data: {USAGE_JSON}\n\ndata: [DONE]\n\n"
                    )),
                    "/uncounted" => format_chunked_response(&format!("{TEXT_EVENT}data: [DONE]\n\n")),
                    "/encoding" => response_with_length(400, "", &request.header("accept-encoding").unwrap()),
                    "/gzip" => response_with_length(200, "Content-Encoding: gzip\r\n", USAGE_JSON),
                    "/total" => {
                        response_with_length(200, "", r#"{"model":"m-1","usage":{"total_tokens":150}}"#)
                    }
                    "/empty" => response_with_length(200, "", ""),
                    "/billed-error" => response_with_length(500, "", USAGE_JSON),
                    "/307" | "/429" | "/504" => response_with_length(path[1..].parse().unwrap(), "", "{}"),
                    "/7" | "/0.5" => response_with_length(200, &format!("X-Cost: {}\r\n", &path[1..]), ""),
                    _ => response_with_length(200, "", USAGE_JSON),
                };
                peer.send(&reply).await;
                if path == "/abort" {
                    return;
                }
            }
        }
    });
    (upstream.await, requests)
}

/// Returns a POST whose body is estimated at 100 tokens.
fn format_post(path: &str) -> String {
    let body = "x".repeat(400);
    format!("POST {path} HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\nContent-Length: 400\r\n\r\n{body}")
}

fn rule_yaml_with_hits(hits: &str) -> String {
    format!("rules: [{{name: r, windows: {LIMIT}/year, hits: {hits}}}]\n")
}

/// Sends a request, disconnects once the response contains `awaited`, and returns the line of the access log.
async fn request_and_read_log(
    gateway: &Gateway,
    lines: &Receiver<Vec<u8>>,
    path: &str,
    awaited: &str,
) -> Value {
    let mut client = gateway.connect().await;
    client.send(&format_post(path)).await;
    with_timeout(client.read_until(awaited)).await;
    drop(client);
    next_log_line(lines)
}

fn estimated_cost_count(gateway: &Gateway, reason: &str) -> u64 {
    let all = gateway.shared.metrics().costs.estimate_counts();
    all.filter(|(_, label, _)| *label == reason)
        .map(|(_, _, count)| count)
        .sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_ending_is_charged_its_usage_an_estimate_or_nothing() {
    let (upstream, _) = llm_upstream().await;
    let prices = "{m: {input: 2, cache_read: 0.1, output: 10}, n: {input: 3, output: 1}}";
    let config = rule_yaml_with_hits(&format!("{{usage: cost, all: 50, prices: {prices}}}"));
    let (gateway, lines) = start_with_access_log(upstream.address, &config);
    let mut total = 0;
    for (path, awaited, cost, estimated) in [
        ("/whole", "}}}", 81, None),
        ("/done", "[DONE]", 81, None),
        ("/billed-error", "}}}", 81, None),
        ("/429", "{}", 0, None),
        ("/307", "{}", 0, None),
        ("/reset", "\r\n\r\n", 300, Some("aborted")),
        ("/504", "{}", 300, Some("timeout")),
        ("/stall", "12345678", 220, Some("disconnect")),
        ("/abort", "the end", 220, Some("aborted")),
        ("/uncounted", "[DONE]", 220, Some("missing")),
        ("/gzip", "}}}", 300, Some("compressed")),
        ("/empty", "\r\n\r\n", 300, Some("missing")),
    ] {
        let before = estimated.map(|reason| estimated_cost_count(&gateway, reason));
        let line = request_and_read_log(&gateway, &lines, path, awaited).await;
        assert_eq!(
            (&line["cost"], &line["estimated"]),
            (&json!({"r": cost}), &json!(estimated)),
            "{path}"
        );
        assert_eq!(
            estimated.map(|reason| estimated_cost_count(&gateway, reason) - 1),
            before,
            "{path}"
        );
        total += cost;
        let probe = with_timeout(gateway.send_request(&format_post("/encoding"))).await;
        assert_eq!(probe.body_text(), "identity");
        assert_eq!(
            probe.header("x-ratelimit-remaining-year"),
            Some((LIMIT - total - 50).to_string()),
            "{path}"
        );
        next_log_line(&lines);
        let is_reported = gateway.shared.metrics().rules_with_unreadable_costs() == ["r"];
        assert_eq!(
            is_reported,
            ["/uncounted", "/gzip", "/empty"].contains(&path),
            "{path}"
        );
    }
    assert_eq!(
        gateway.shared.metrics().costs.total_cost_by_rule(),
        [("r".to_owned(), total)]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_total_without_its_parts_is_an_exact_count_of_tokens_but_an_unreadable_price() {
    let (upstream, _) = llm_upstream().await;
    let rules = "rules:\n- {name: tokens, windows: 9000/year, hits: {usage: tokens, all: 500}}\n\
                 - {name: money, windows: 9000/year, hits: {usage: cost, all: 5000, prices: {m: {input: 2, output: 10}}}}\n";
    let (gateway, lines) = start_with_access_log(upstream.address, rules);
    let line = request_and_read_log(&gateway, &lines, "/total", "}}").await;
    assert_eq!(line["cost"], json!({"tokens": 150, "money": 100 * 2 + 50 * 10}));
    assert_eq!(gateway.shared.metrics().rules_with_unreadable_costs(), ["money"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_timeout_costs_at_least_the_hold() {
    let (upstream, _) = llm_upstream().await;
    let rule = rule_yaml_with_hits("{usage: tokens, all: 500}");
    for (timeout, path, awaited) in [
        ("response_timeout", "/hang", "\r\n\r\n"),
        ("idle_timeout", "/stall", "the end"),
    ] {
        let (gateway, lines) =
            start_with_access_log(upstream.address, &format!("    {timeout}: 200ms\n{rule}"));
        let line = request_and_read_log(&gateway, &lines, path, awaited).await;
        assert_eq!(
            (&line["cost"]["r"], &line["estimated"]),
            (&json!(500), &json!("timeout")),
            "{path}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_client_that_leaves_before_the_response_pays_under_each_rule() {
    let (upstream, requests) = llm_upstream().await;
    let rules = "rules:\n- {name: a, rate: 1000/day, hits: {usage: tokens, all: 5}}\n\
                 - {name: b, windows: 1000/year, hits: {response_header: x-cost, all: 3}}\n";
    let (gateway, lines) = start_with_access_log(upstream.address, rules);
    let mut client = gateway.connect().await;
    client.send(&format_post("/hang")).await;
    eventually("the upstream has the request", async || {
        requests.load(SeqCst) == 1
    })
    .await;
    drop(client);
    let line = next_log_line(&lines);
    assert_eq!(
        (&line["status"], &line["cost"]),
        (&json!(499), &json!({"a": 100, "b": 3}))
    );
    assert_eq!(estimated_cost_count(&gateway, "disconnect"), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn tiers_shadow_rules_and_fixed_costs_are_charged_together_over_http2() {
    let (upstream, _) = llm_upstream().await;
    let rules = "rules:\n- {name: plain, windows: 9/year, hits: 2}\n\
                 - {name: dry, shadow: true, windows: 30/year, hits: {usage: tokens, all: 10}}\n\
                 - {name: r, windows: 9/year, hits: {usage: tokens, all: 5}, \
                 overrides: [{name: big, for: 127.0.0.1, windows: 50/year}]}\n";
    let (gateway, lines) = start_with_access_log(upstream.address, rules);
    let mut client = gateway.connect_http2::<Full<Bytes>>().await;
    for (status, cost, shadowed) in [
        (200, json!({"plain": 2, "dry": 24, "r/big": 24}), json!([])),
        (200, json!({"plain": 2, "r/big": 24}), json!(["dry"])),
        (429, json!({}), json!([])),
    ] {
        let request = http::Request::post("http://a/whole")
            .body(Full::from("{}"))
            .unwrap();
        let response = with_timeout(client.send_request(request)).await.unwrap();
        assert_eq!(response.status(), status);
        let body = with_timeout(response.collect()).await.unwrap().to_bytes();
        let line = next_log_line(&lines);
        assert_eq!((&line["cost"], &line["shadowed"]), (&cost, &shadowed));
        if status == 200 {
            assert_eq!(
                (&body[..], &line["model"]),
                (USAGE_JSON.as_bytes(), &json!("m-1"))
            );
            assert_eq!(
                line["tokens"],
                json!({"input": 20, "cache_read": 10, "cache_write": 0, "output": 4})
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_cost_header_that_cannot_be_read_is_reported() {
    let (upstream, _) = llm_upstream().await;
    let (gateway, lines) = start_with_access_log(
        upstream.address,
        &rule_yaml_with_hits("{response_header: x-cost, all: 3}"),
    );
    for (path, cost, is_reported) in [
        ("/429", 3, false),
        ("/empty", 3, true),
        ("/7", 7, false),
        ("/empty", 3, false),
        ("/0.5", 3, true),
    ] {
        assert_eq!(
            request_and_read_log(&gateway, &lines, path, "\r\n\r\n").await["cost"]["r"],
            cost
        );
        let rules = gateway.shared.metrics().rules_with_unreadable_costs();
        assert_eq!(rules == ["r"], is_reported, "{path}");
    }
    assert_eq!(
        ["missing", "invalid"].map(|reason| estimated_cost_count(&gateway, reason)),
        [3, 1]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_access_log_has_a_fixed_cost_and_that_of_a_failed_login() {
    let (upstream, _) = llm_upstream().await;
    let (gateway, lines) = start_with_access_log(upstream.address, &rule_yaml_with_hits("4"));
    let line = request_and_read_log(&gateway, &lines, "/whole", "}}}").await;
    assert_eq!((&line["cost"], line.get("tokens")), (&json!({"r": 4}), None));
    let (gateway, lines) = start_with_access_log(
        upstream.address,
        &(rule_yaml_with_hits("{all: 2, statuses: 401}") + "all_routes: {auth: on}\n"),
    );
    assert_eq!(
        request_and_read_log(&gateway, &lines, "/whole", "\r\n\r\n").await["cost"],
        json!({"r": 2})
    );
}

#[tokio::test]
async fn the_example_replaces_the_key_and_charges_the_team() {
    let upstream = MockUpstream::spawn_echo().await;
    let target = format!("http://{}", upstream.address);
    let yaml = include_str!("../../../../docs/examples/llm.yaml")
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("https://api.openai.com", &target)
        .replace("https://api.anthropic.com", &target);
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    for (path, key, remaining) in [
        (
            "/v1/chat/completions",
            "Authorization: Bearer search-team-key",
            "199950000",
        ),
        ("/v1/messages", "X-Api-Key: interns-team-key", "4950000"),
    ] {
        let request = super::llm::format_post(path, r#"{"model":"large"}"#)
            .replace("Host: a", &format!("Host: a\r\n{key}"));
        let response = with_timeout(gateway.send_request(&request)).await;
        assert_eq!(response.header("x-ratelimit-remaining-month").unwrap(), remaining);
        assert!(response.body_text().contains("replace-me") && !response.body_text().contains("team-key"));
    }
    for (call, header, provider_key) in [
        ("GET /v1/models", "Accept: */*", "Bearer replace-me"),
        ("POST /v1/moderations", "Accept: */*", "Bearer replace-me"),
        (
            "GET /v1/models/large",
            "anthropic-version: 2023-06-01",
            "x-api-key: replace-me",
        ),
        (
            "POST /v1/messages/count_tokens",
            "Accept: */*",
            "x-api-key: replace-me",
        ),
    ] {
        let request = format!("{call} HTTP/1.1\r\nHost: a\r\nX-Api-Key: search-team-key\r\n{header}\r\n\r\n");
        let response = with_timeout(gateway.send_request(&request)).await;
        assert!(response.body_text().contains(provider_key), "{call}");
    }
    assert_eq!(
        with_timeout(gateway.send_request(&format_post("/v1/batches")))
            .await
            .status(),
        404
    );
}
