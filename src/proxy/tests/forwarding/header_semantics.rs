//! Tests of `Date`, `Content-Length` without a body, and `Max-Forwards`.

use bytes::Bytes;
use http::{Method, Request};
use http_body_util::{BodyExt, Empty};

use crate::tests::*;

const DATE: &str = "Sun, 06 Nov 1994 08:49:37 GMT";

/// Starts an upstream whose status and headers depend on the request path.
async fn start_scripted_upstream() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let path = request.head.split(' ').nth(1).unwrap();
            let (status, fields) = match path {
                "/dated" => ("200 OK", format!("Date: {DATE}\r\nContent-Length: 0\r\n")),
                "/unchanged" => (
                    "304 Not Modified",
                    "ETag: \"a\"\r\nContent-Length: 1234\r\n".into(),
                ),
                "/twice" => ("200 OK", "Content-Length: 0, 0\r\nContent-Length: 0\r\n".into()),
                _ => ("200 OK", "Content-Length: 1234\r\n".into()),
            };
            peer.send(&format!("HTTP/1.1 {status}\r\n{fields}\r\n")).await;
        }
    })
    .await
}

#[tokio::test]
async fn content_that_is_not_sent_keeps_its_length() {
    let gateway = Gateway::start(start_scripted_upstream().await.address, "");
    let cases = [
        ("HEAD", "/", 200),
        ("GET", "/unchanged", 304),
        ("HEAD", "/unchanged", 304),
    ];
    with_timeout(async {
        let mut http1 = gateway.connect().await;
        let mut http2 = gateway.connect_http2::<Empty<Bytes>>().await;
        for (method, path, status) in cases {
            let request = format!("{method} {path} HTTP/1.1\r\nHost: a\r\n\r\n");
            http1.send(&request).await;
            let response = http1.read_head().await.unwrap();
            assert_eq!(response.status(), status);
            assert_eq!(
                response.header("content-length").as_deref(),
                Some("1234"),
                "{request}"
            );
            let request = Request::builder()
                .method(Method::from_bytes(method.as_bytes()).unwrap())
                .uri(format!("http://a{path}"));
            let response = http2
                .send_request(request.body(Empty::new()).unwrap())
                .await
                .unwrap();
            assert_eq!(response.status(), status);
            assert_eq!(response.headers()["content-length"], "1234");
            assert!(response.collect().await.unwrap().to_bytes().is_empty());
        }
    })
    .await;
}

#[tokio::test]
async fn every_response_has_a_date_and_one_that_has_it_keeps_it() {
    let gateway = Gateway::start(
        start_scripted_upstream().await.address,
        "routes:\n- {name: own, path_prefix: /own, respond: {status: 204}}\n- {name: all, upstream: up}\n",
    );
    with_timeout(async {
        for (path, kept) in [
            ("/dated", true),
            ("/unchanged", false),
            ("/own", false),
            ("/a%2", false),
        ] {
            let mut client = gateway.connect().await;
            client
                .send(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            let response = client.read_head().await.unwrap();
            let date = response.header("date").unwrap();
            assert_eq!(date == DATE, kept, "{path}: {date}");
            assert!(
                date.len() == DATE.len() && date.ends_with(" GMT"),
                "{path}: {date}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn an_options_goes_no_further_than_it_may() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    let ask = async |method, hops| {
        let request = format!("{method} /a HTTP/1.1\r\nHost: a\r\nMax-Forwards: {hops}\r\n\r\n");
        gateway.send_request(&request).await
    };
    with_timeout(async {
        let last = ask("OPTIONS", 0).await;
        assert!(last.header("allow").is_some() && last.status() == 200);
        assert_eq!(upstream.connection_count(), 0);
        for (method, sent, passed) in [("OPTIONS", 2, 1), ("GET", 0, 0)] {
            let mirrored = ask(method, sent).await;
            let expected = format!("\r\nmax-forwards: {passed}\r\n");
            assert!(
                mirrored.body_text().contains(&expected),
                "{}",
                mirrored.body_text()
            );
        }
    })
    .await;
}

#[tokio::test]
async fn a_length_that_an_upstream_says_several_times_is_said_once() {
    let gateway = Gateway::start(start_scripted_upstream().await.address, "");
    with_timeout(async {
        let mut client = gateway.connect_http2::<Empty<Bytes>>().await;
        let request = Request::get("http://a/twice").body(Empty::new()).unwrap();
        let response = client.send_request(request).await.unwrap();
        let lengths: Vec<_> = response.headers().get_all("content-length").iter().collect();
        assert_eq!(lengths, ["0"]);
    })
    .await;
}
