//! HTTP/2 requests that are forwarded over HTTP/1 must be unambiguous there.

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Uri};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, Full, StreamBody};
use hyper::body::Frame;

use super::requests::check_forwarded_requests;
use super::*;

type TestBody = UnsyncBoxBody<Bytes, std::convert::Infallible>;

/// Headers that HTTP/2 allows: the name, the value, and any text that must not reach the upstream.
const HTTP2_HEADER_CASES: &[(&str, &str, &str)] = &[
    ("x-plain", "1", ""),
    ("x-empty", "", ""),
    ("te", "trailers", ""),
    ("cookie", "a=1", ""),
    ("expect", "100-continue", "expect"),
    ("content_length", "7", "content_length"),
    ("transfer_encoding", "chunked", "transfer_encoding"),
    ("content-encoding", "chunked", ""),
    ("x-forwarded-for", "192.0.2.1, 6.6.6.6", "6.6.6.6"),
    ("proxy", "http://6.6.6.6", "6.6.6.6"),
    ("range", "bytes=0-0,-1", ""),
    ("trailer", "x-sum", ""),
    ("max-forwards", "9", ""),
];

/// Bodies: none, one of a known length, one of an unknown one, and one with trailers.
fn request_body_cases() -> [(&'static str, TestBody); 4] {
    let pieces = |last: Frame<Bytes>| {
        let frames = [Frame::data(Bytes::from_static(b"0\r\n\r\nGET /smuggled")), last];
        StreamBody::new(futures_util::stream::iter(frames.map(Ok))).boxed_unsync()
    };
    let mut trailers = HeaderMap::new();
    trailers.insert("x-sum", "42".parse().unwrap());
    trailers.insert("content-length", "3".parse().unwrap());
    [
        ("empty", Empty::new().boxed_unsync()),
        (
            "whole",
            Full::from("0\r\n\r\nGET /smuggled HTTP/1.1\r\n\r\n").boxed_unsync(),
        ),
        (
            "pieces",
            pieces(Frame::data(Bytes::from_static(b" HTTP/1.1\r\n\r\n"))),
        ),
        ("trailers", pieces(Frame::trailers(trailers))),
    ]
}

#[tokio::test]
async fn each_request_over_http2_is_one_compliant_request_over_http1() {
    let recorder = RecordingUpstream::new().await;
    let gateway = Gateway::start(recorder.upstream.address, "");
    let mut failures = Vec::new();
    let mut count = 0;
    with_timeout(async {
        let mut sender = gateway.connect_http2::<TestBody>().await;
        for method in [
            "GET", "HEAD", "OPTIONS", "DELETE", "POST", "PUT", "PATCH", "PROPFIND",
        ] {
            for (name, value, hidden) in HTTP2_HEADER_CASES {
                for (kind, body) in request_body_cases() {
                    let method: Method = method.parse().unwrap();
                    // Skips GET and HEAD with a body. Weir forwards such a body unchanged, although servers disagree about its
                    // meaning.
                    if kind != "empty" && matches!(method, Method::GET | Method::HEAD) {
                        continue;
                    }
                    let request = Request::builder()
                        .method(&method)
                        .uri("http://a.test/x/%7e?y=%0d%0a")
                        .header(*name, *value)
                        .body(body)
                        .unwrap();
                    let response = sender.send_request(request).await.unwrap();
                    assert_eq!(response.status(), 200, "{method} {name} {kind}");
                    response.into_body().collect().await.unwrap();
                    let upstream = recorder.take_received_bytes();
                    let hidden = format!("!{hidden}");
                    let mut seen = vec!["host: a.test\r\n"];
                    seen.extend((hidden.len() > 1).then_some(&*hidden));
                    // A framing header must not be forwarded as a trailer.
                    seen.push("!content-length: 3\r\n");
                    // Trailers are forwarded over HTTP/1 only if the `Trailer` header declares them.
                    let has_trailer = *name == "trailer" && kind == "trailers";
                    seen.extend(has_trailer.then_some("\r\n0\r\nx-sum: 42\r\n\r\n"));
                    if let Err(failure) = check_forwarded_requests(&upstream, &seen) {
                        failures.push(format!("{method} {name}, {kind} body: {failure}"));
                    }
                    let requests = upstream.windows(6).filter(|text| text == b" /x/%7").count();
                    assert_eq!(requests, 1, "{}", upstream.escape_ascii());
                    count += 1;
                }
            }
        }
    })
    .await;
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(count > 300, "{count} requests");
}

#[tokio::test]
async fn connect_and_trace_are_refused_over_http2_too() {
    let recorder = RecordingUpstream::new().await;
    let gateway = Gateway::start(recorder.upstream.address, "");
    with_timeout(async {
        let mut sender = gateway.connect_http2::<Empty<Bytes>>().await;
        for (method, target) in [(Method::CONNECT, "a.test:80"), (Method::TRACE, "http://a.test/")] {
            let request = Request::builder().method(&method).uri(target);
            let response = sender.send_request(request.body(Empty::new()).unwrap()).await;
            assert_eq!(response.unwrap().status(), 405, "{method}");
        }
    })
    .await;
    assert_eq!(recorder.upstream.connection_count(), 0);
}

/// The `http` crate accepts more paths than the HTTP/1 validator does.
#[tokio::test]
async fn a_target_means_the_same_over_http1_and_http2() {
    let recorder = RecordingUpstream::new().await;
    let gateway = Gateway::start(recorder.upstream.address, "");
    with_timeout(async {
        let mut sender = gateway.connect_http2::<Empty<Bytes>>().await;
        for (target, expected) in [
            ("/a\"b", ""),
            ("/%c0%af", ""),
            ("/[a]|^?{b}", "/[a]|^?{b}"),
            ("/a{b}?{c}", "/a%7Bb%7D?{c}"),
        ] {
            let status = if expected.is_empty() { 400 } else { 200 };
            let uri: Uri = format!("http://a.test{target}").parse().unwrap();
            let request = Request::get(uri).body(Empty::new()).unwrap();
            let response = sender.send_request(request).await.unwrap();
            assert_eq!(response.status(), status, "{target} over HTTP/2");
            let over_http2 = recorder.take_received_bytes();
            let answer = gateway
                .send_request(&format!("GET {target} HTTP/1.1\r\nhost: a.test\r\n\r\n"))
                .await;
            assert_eq!(answer.status(), status, "{target} over HTTP/1");
            for upstream in [over_http2, recorder.take_received_bytes()] {
                let asked = String::from_utf8(upstream).unwrap();
                assert_eq!(asked.split(' ').nth(1).unwrap_or_default(), expected);
            }
        }
    })
    .await;
}

/// Weir's own requests must pass the same checks as those of clients.
#[tokio::test]
async fn health_is_asked_for_by_a_compliant_request() {
    let recorder = RecordingUpstream::new().await;
    let health = "    health: {path: '/health?deep=1', interval: 20ms}\n";
    let _gateway = Gateway::start(recorder.upstream.address, health);
    eventually("it is asked for", async || {
        !recorder.received_bytes.lock().unwrap().is_empty()
    })
    .await;
    let judged = check_forwarded_requests(
        &recorder.take_received_bytes(),
        &["GET /health?deep=1 HTTP/1.1\r\n", "\r\nhost: "],
    );
    assert_eq!(judged, Ok(()));
}
