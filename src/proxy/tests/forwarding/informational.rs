//! Interim (1xx) responses to HTTP/2 clients (RFC 9110 §15.2).

use std::future::poll_fn;

use bytes::Bytes;
use h2::SendStream;
use h2::client::ResponseFuture;
use http::Request;

use crate::tests::*;

/// Starts a POST to `path` with `Expect: 100-continue`.
async fn start_post(gateway: &Gateway, path: &str) -> (ResponseFuture, SendStream<Bytes>) {
    let stream = TcpStream::connect(gateway.address()).await.unwrap();
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let request = Request::post(format!("http://a{path}")).header("expect", "100-continue");
    let request = request.header("content-length", 5);
    let mut client = client.ready().await.unwrap();
    client.send_request(request.body(()).unwrap(), false).unwrap()
}

/// Returns the status of the next interim response, or `None` if the final response comes first.
async fn next_interim_status(response: &mut ResponseFuture) -> Option<u16> {
    let interim = poll_fn(|cx| response.poll_informational(cx)).await;
    interim.map(|interim| interim.unwrap().status().as_u16())
}

#[tokio::test]
async fn a_client_is_told_to_go_on_once_its_upstream_takes_the_body_and_only_then() {
    let upstream = MockUpstream::spawn_echo().await;
    let nobody = closed_port_address().await;
    let gateway = Gateway::start_with_defaults(
        &format!(
            "upstreams:\n- {{name: up, targets: [http://{}]}}\n- {{name: gone, targets: [http://{nobody}]}}\n\
             rules: [{{name: r, windows: 2/year}}]\n\
             routes:\n- {{name: gone, path_prefix: /gone, upstream: gone}}\n- {{name: all, upstream: up}}\n",
            upstream.address
        ),
        Arc::new(|| Box::pin(std::future::ready(()))),
    );
    with_timeout(async {
        let (mut response, mut body) = start_post(&gateway, "/").await;
        assert_eq!(next_interim_status(&mut response).await, Some(100));
        body.send_data(Bytes::from_static(b"hello"), true).unwrap();
        let mut response = response.await.unwrap();
        assert_eq!(response.status(), 200);
        let mirrored = response.body_mut().data().await.unwrap().unwrap();
        assert!(mirrored.ends_with(b"\r\n\r\nhello"), "{mirrored:?}");
        for (path, status) in [("/gone", 502), ("/", 429)] {
            let (mut response, _body) = start_post(&gateway, path).await;
            assert_eq!(next_interim_status(&mut response).await, None, "{path}");
            assert_eq!(response.await.unwrap().status(), status);
        }
    })
    .await;
}

#[tokio::test]
async fn hints_of_an_upstream_reach_the_client_before_the_response_and_not_without_end() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        let hint = "HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\nConnection: x-hop\r\nX-Hop: 1\r\n\r\n";
        peer.send(&hint.repeat(100)).await;
        peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let (mut response, mut body) = start_post(&gateway, "/").await;
        body.send_data(Bytes::from_static(b"hello"), true).unwrap();
        let hint = poll_fn(|cx| response.poll_informational(cx))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(hint.status(), 103);
        assert_eq!(hint.headers()["link"], "</a.css>; rel=preload");
        assert_eq!(hint.headers().len(), 1, "{hint:?}");
        let mut hints = 1;
        while next_interim_status(&mut response).await.is_some() {
            hints += 1;
        }
        assert!((2..=16).contains(&hints), "{hints}");
        assert_eq!(response.await.unwrap().status(), 200);
    })
    .await;
}

#[tokio::test]
async fn an_empty_http1_upload_gets_its_100_whether_it_is_admitted_or_denied() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "rules: [{name: r, windows: 1/year}]");
    let mut client = gateway.connect().await;
    for status in [200, 429] {
        client
            .send("PUT /b/k HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 0\r\n\r\n")
            .await;
        assert_eq!(with_timeout(client.read_message()).await.status(), 100);
        assert_eq!(with_timeout(client.read_message()).await.status(), status);
    }
}
