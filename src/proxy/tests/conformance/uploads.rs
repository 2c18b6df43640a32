//! Request bodies over HTTP/2.

use std::task::Poll;

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{Ping, PingPong, SendStream};
use http::Request;

use super::*;

const CHUNK: Bytes = Bytes::from_static(&[b'x'; 4096]);

/// Opens an HTTP/2 connection with direct control over each stream.
async fn connect_http2(gateway: &Gateway) -> (SendRequest<Bytes>, PingPong) {
    let stream = TcpStream::connect(gateway.address()).await.unwrap();
    let (client, mut connection) = h2::client::handshake(stream).await.unwrap();
    let pings = connection.ping_pong().unwrap();
    tokio::spawn(connection);
    (client, pings)
}

/// Begins a POST with a body.
async fn start_post(client: &SendRequest<Bytes>, expect: &str) -> (ResponseFuture, SendStream<Bytes>) {
    let mut request = Request::post("http://a/");
    if !expect.is_empty() {
        request = request.header("expect", expect);
    }
    let mut client = client.clone().ready().await.unwrap();
    client.send_request(request.body(()).unwrap(), false).unwrap()
}

/// Reads a response, which must end cleanly, and returns its status.
async fn read_response_status(response: ResponseFuture) -> u16 {
    let response = response.await.unwrap();
    let status = response.status().as_u16();
    let mut body = response.into_body();
    while let Some(data) = body.data().await {
        body.flow_control().release_capacity(data.unwrap().len()).unwrap();
    }
    status
}

#[tokio::test]
async fn a_refused_request_is_answered_and_its_stream_is_not_reset_while_its_body_comes() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = Gateway::start(
        upstream.address,
        "rules:\n  - name: one\n    by: all\n    windows: [1/year]\n",
    );
    with_timeout(async {
        assert_eq!(
            gateway
                .send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
                .await
                .status(),
            200
        );
        let (client, mut pings) = connect_http2(&gateway).await;
        for (expect, refused) in [("", 429), ("foo", 417), ("100-continue", 429)] {
            for _ in 0..30 {
                // Sends the headers and the body together.
                let (response, mut body) = start_post(&client, expect).await;
                body.send_data(CHUNK, true).unwrap();
                assert_eq!(read_response_status(response).await, refused);
                // Sends the body after the response. A PING round trip ensures that any frames that followed the response have
                // arrived.
                let (response, mut body) = start_post(&client, expect).await;
                assert_eq!(read_response_status(response).await, refused);
                for is_last in [false, true] {
                    pings.ping(Ping::opaque()).await.unwrap();
                    body.send_data(CHUNK, is_last).unwrap();
                }
            }
        }
    })
    .await;
    assert_eq!(gateway.metrics().denied, 120);
}

#[tokio::test]
async fn a_body_that_nobody_wants_is_not_taken_for_ever() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = super::slow_clients::start_gateway("  discard_timeout: 200ms\n", &upstream);
    with_timeout(async {
        let (client, _pings) = connect_http2(&gateway).await;
        let (response, mut body) = start_post(&client, "foo").await;
        assert_eq!(read_response_status(response).await, 417);
        let reset = loop {
            body.reserve_capacity(CHUNK.len());
            let turn = std::future::poll_fn(|cx| match body.poll_reset(cx) {
                Poll::Ready(reset) => Poll::Ready(Err(reset.unwrap())),
                Poll::Pending => body.poll_capacity(cx).map(Ok),
            });
            let sent = match turn.await {
                Ok(sent) => sent,
                Err(reset) => break reset,
            };
            let room = sent.and_then(Result::ok).unwrap_or_default().min(CHUNK.len());
            if room > 0 && body.send_data(CHUNK.slice(..room), false).is_err() {
                break h2::Reason::NO_ERROR;
            }
        };
        assert_eq!(reset, h2::Reason::NO_ERROR);
        let (response, mut body) = start_post(&client, "").await;
        body.send_data(CHUNK, true).unwrap();
        assert_eq!(read_response_status(response).await, 200);
    })
    .await;
}

#[tokio::test]
async fn a_body_that_comes_to_a_halt_or_only_trickles_is_a_408_and_others_go_on() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway =
        super::slow_clients::start_gateway("  body_timeout: 1s\n  body_rate_min: 1000\n", &upstream);
    with_timeout(async {
        let (client, _pings) = connect_http2(&gateway).await;
        let (silent, _halted) = start_post(&client, "").await;
        let (slow, mut body) = start_post(&client, "").await;
        let trickle = async {
            // One byte every 10 ms is a tenth of the minimum rate.
            while body.send_data(Bytes::from_static(b"x"), false).is_ok() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            slow = read_response_status(slow) => assert_eq!(slow, 408),
            () = trickle => {}
        }
        assert_eq!(read_response_status(silent).await, 408);
        let (response, mut body) = start_post(&client, "").await;
        body.send_data(CHUNK, true).unwrap();
        assert_eq!(read_response_status(response).await, 200);
    })
    .await;
}

/// Starts an upstream that responds before the request is complete. `/echo` echoes the body, `/late` finishes its response
/// after the whole body, and `/waits` never responds.
async fn duplex_upstream() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        let Some(request) = peer.read_head().await else {
            return;
        };
        if request.head.contains("/waits") {
            while peer.fill_read_buffer().await {}
            return;
        }
        peer.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n")
            .await;
        if request.head.contains("/echo") {
            while peer.fill_read_buffer().await {
                let text = String::from_utf8(std::mem::take(&mut peer.read_buffer)).unwrap();
                peer.send(&text).await;
            }
            return;
        }
        peer.read_until("0\r\n\r\n").await;
        peer.send("3\r\nall\r\n0\r\n\r\n").await;
    })
    .await
}

/// Starts a chunked POST, and waits until its response begins.
async fn start_upload(gateway: &Gateway, path: &str) -> RawConnection {
    let mut client = gateway.connect().await;
    client
        .send(&format!(
            "POST {path} HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
        ))
        .await;
    assert_eq!(client.read_head().await.map(|head| head.status()), Some(200));
    assert_eq!(client.read_chunk().await.as_deref(), Some(&b"ok"[..]));
    client
}

#[tokio::test]
async fn a_client_that_talks_with_its_upstream_may_be_silent_for_long() {
    let upstream = duplex_upstream().await;
    let gateway = super::slow_clients::start_gateway("  body_timeout: 1s\n", &upstream);
    with_timeout(async {
        let mut http1 = start_upload(&gateway, "/echo").await;
        let (client, _pings) = connect_http2(&gateway).await;
        let mut client = client.ready().await.unwrap();
        let request = Request::post("http://a/echo").body(()).unwrap();
        let (response, mut sent) = client.send_request(request, false).unwrap();
        let mut echoed = response.await.unwrap().into_body();
        assert_eq!(echoed.data().await.unwrap().unwrap(), "ok");
        // Meanwhile, two consecutive uploads without a response time out, so the timeout elapses twice.
        for _ in 0..2 {
            let silent = "POST /waits HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n";
            assert_eq!(gateway.send_request(silent).await.status(), 408);
        }
        sent.send_data(Bytes::from_static(b"still here"), true).unwrap();
        assert_eq!(echoed.data().await.unwrap().unwrap(), "still here");
        http1.send("5\r\nagain\r\n0\r\n\r\n").await;
        assert_eq!(http1.read_chunk().await.as_deref(), Some(&b"again"[..]));
        assert_eq!(http1.read_chunk().await, None);
    })
    .await;
}

#[tokio::test]
async fn an_upstream_may_be_silent_for_as_long_as_the_client_talks() {
    let upstream = duplex_upstream().await;
    let yaml = format!(
        "upstreams:\n  - name: up\n    targets: [http://{}]\n    idle_timeout: 1s\n",
        upstream.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let mut talking = start_upload(&gateway, "/late").await;
        let silence = async {
            for _ in 0..2 {
                assert!(start_upload(&gateway, "/late").await.is_at_eof().await);
            }
        };
        let talk = async {
            loop {
                talking.send("1\r\nx\r\n").await;
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! { () = silence => {}, () = talk => {} }
        talking.send("0\r\n\r\n").await;
        assert_eq!(talking.read_chunk().await.as_deref(), Some(&b"all"[..]));
    })
    .await;
}
