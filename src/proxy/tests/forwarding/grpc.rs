//! Rejections of gRPC requests.

use bytes::Bytes;
use http::{HeaderMap, Request};
use http_body_util::{BodyExt, Full};

use crate::telemetry::metrics::labels::RefusalReason;
use crate::tests::access_log::{next_log_line, start_with_access_log};
use crate::tests::*;

/// Makes a call, and returns the HTTP status, the headers, and whether they ended the stream.
async fn send_grpc_call(gateway: &Gateway, path: &str, content_type: &str) -> (u16, HeaderMap, bool) {
    let mut sender = gateway.connect_http2().await;
    let request = Request::post(format!("http://h.test{path}")).header("content-type", content_type);
    let request = request
        .header("te", "trailers")
        .body(Full::new(Bytes::from("\0\0\0\0\0")));
    let (head, body) = sender.send_request(request.unwrap()).await.unwrap().into_parts();
    let is_complete = body.is_end_stream();
    assert_eq!(is_complete, body.collect().await.unwrap().to_bytes().is_empty());
    (head.status.as_u16(), head.headers, is_complete)
}

#[tokio::test]
async fn a_grpc_client_is_refused_by_a_grpc_status_and_counted_by_what_that_stands_for() {
    let upstream = MockUpstream::spawn_echo().await;
    let more =
        "routes: [{name: api, path_prefix: /a, upstream: up}]\nrules: [{name: few, windows: [1/year]}]\n";
    let (gateway, lines) = start_with_access_log(upstream.address, more);
    with_timeout(async {
        let (status, headers, is_all) = send_grpc_call(&gateway, "/a", "application/grpc").await;
        assert_eq!(
            (status, headers.get("grpc-status"), is_all),
            (200, None, false),
            "the upstream's"
        );
        let denied = ("/a", "application/grpc+proto", "8", "API rate limit exceeded");
        let unrouted = (
            "/b",
            "application/grpc",
            "12",
            "no Route matched with those values",
        );
        let malformed = (
            "/a%zz",
            "application/grpc;x=y",
            "13",
            "the request path contains invalid percent-encoding",
        );
        for (path, content_type, code, message) in [denied, unrouted, malformed] {
            let (status, headers, is_all) = send_grpc_call(&gateway, path, content_type).await;
            assert_eq!((status, is_all), (200, true), "{path}");
            assert_eq!(headers["content-type"], "application/grpc");
            assert_eq!(
                (&headers["grpc-status"], &headers["grpc-message"]),
                (&code.parse().unwrap(), &message.parse().unwrap())
            );
            assert_eq!(
                headers.contains_key("x-ratelimit-limit-year"),
                code == "8",
                "{path}"
            );
            assert_eq!(headers.contains_key("retry-after"), code == "8", "{path}");
            assert!(headers.contains_key("x-request-id"));
        }
        let (status, headers, is_all) = send_grpc_call(&gateway, "/a", "application/grpc-web").await;
        assert_eq!((status, headers.get("grpc-status"), is_all), (429, None, false));
    })
    .await;
    let statuses: Vec<_> = (0..5).map(|_| next_log_line(&lines)["status"].clone()).collect();
    assert_eq!(statuses, [200, 429, 404, 400, 429]);
    let metrics = gateway.metrics();
    assert_eq!(metrics.responses, [0, 1, 0, 4, 0]);
    let refused = RefusalReason::ALL.map(RefusalReason::label).into_iter();
    let refused: Vec<_> = refused
        .zip(metrics.refused)
        .filter(|(_, count)| *count > 0)
        .collect();
    assert_eq!(refused, [("malformed", 1), ("no_route", 1), ("rate_limit", 2)]);
}

#[tokio::test]
async fn a_denial_tells_client_libraries_whether_and_when_to_retry() {
    let upstream = MockUpstream::spawn_echo().await;
    let own = "denied: {headers: {grpc-retry-pushback-ms: '7', x-should-retry: 'true'}}";
    for (rule, pushback, should_retry) in [
        ("rate: 1/60s".to_owned(), Some(30_000..=60_000), None),
        ("rate: 1/30d".to_owned(), Some(-1..=-1), Some("false")),
        (format!("rate: 1/30d, {own}"), Some(7..=7), Some("true")),
        ("rate: 1/30d, headers: none".to_owned(), None, None),
    ] {
        let gateway = Gateway::start(upstream.address, &format!("rules: [{{name: r, {rule}}}]"));
        let ask = || with_timeout(gateway.send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n"));
        assert_eq!(ask().await.header("x-should-retry"), None);
        assert_eq!(
            ask().await.header("x-should-retry").as_deref(),
            should_retry,
            "{rule}"
        );
        let (_, headers, _) = with_timeout(send_grpc_call(&gateway, "/", "application/grpc")).await;
        let millis = headers
            .get("grpc-retry-pushback-ms")
            .map(|value| value.to_str().unwrap().parse::<i64>().unwrap());
        assert_eq!(millis.is_some(), pushback.is_some(), "{rule}");
        assert!(
            millis
                .zip(pushback)
                .is_none_or(|(millis, range)| range.contains(&millis)),
            "{rule}: {millis:?}"
        );
    }
}
