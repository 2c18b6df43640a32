//! Clients whose upload is rejected, and that read the response only after sending the whole body.

use bytes::Bytes;
use http::Request;

use crate::tests::*;

/// The size of an upload, which exceeds what the kernel buffers for a receiver that does not read.
const UPLOAD_BYTES: usize = 16 << 20;

/// Sends `head` and a body of `UPLOAD_BYTES`, chunked if no length is declared, and then reads the response.
async fn upload_and_read_response(gateway: &Gateway, head: &str) -> HttpMessage {
    let mut client = gateway.connect().await;
    client.send(head).await;
    let is_chunked = head.contains("chunked");
    if is_chunked {
        client.send(&format!("{UPLOAD_BYTES:x}\r\n")).await;
    }
    let sent = client.stream.write_all(&vec![b'x'; UPLOAD_BYTES]).await;
    sent.unwrap_or_else(|error| panic!("{head}: {error}"));
    if is_chunked {
        client.send("\r\n0\r\n\r\n").await;
    }
    client.read_message().await
}

#[tokio::test]
async fn whoever_reads_only_after_a_large_upload_gets_the_answer() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        // The upstream does not answer `/small`, because the gateway rejects that upload as too large.
        if peer
            .read_head()
            .await
            .is_some_and(|head| !head.head.contains("/small"))
        {
            let refusal = "HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno";
            peer.send(refusal).await;
        }
        while peer.fill_read_buffer().await {}
    })
    .await;
    let gateway = Gateway::start(
        upstream.address,
        "rules: [{name: r, by: path, windows: 1/year}]\nroutes:\n\
         - {name: small, path_prefix: /small, upstream: up, body_bytes_max: 1000}\n\
         - {name: all, upstream: up}\n",
    );
    let length = format!("Content-Length: {UPLOAD_BYTES}");
    with_timeout(async {
        for (path, framing, status) in [
            ("/", &*length, 403),
            ("/", &length, 429),
            ("/", "Transfer-Encoding: chunked", 429),
            ("/small", &length, 413),
            ("/small", "Transfer-Encoding: chunked", 413),
            ("/", &format!("{length}\r\nExpect: other"), 417),
        ] {
            let head = format!("POST {path} HTTP/1.1\r\nHost: a\r\n{framing}\r\n\r\n");
            assert_eq!(
                upload_and_read_response(&gateway, &head).await.status(),
                status,
                "{head}"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn whoever_uploads_for_ever_is_cut_off() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = format!(
        "proxy:\n  discard_timeout: 200ms\nupstreams: [{{name: up, targets: [http://{}]}}]\n",
        upstream.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("POST / HTTP/1.1\r\nHost: a\r\nExpect: other\r\nContent-Length: 999999999999\r\n\r\n")
            .await;
        while client.stream.write_all(&[b'x'; 4096]).await.is_ok() {}
    })
    .await;
}

#[tokio::test]
async fn a_stop_does_not_wait_for_clients_that_were_refused() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut http1 = gateway.connect().await;
        http1
            .send("POST / HTTP/1.1\r\nHost: a\r\nExpect: other\r\nContent-Length: 999999999999\r\n\r\n")
            .await;
        assert_eq!(http1.read_message().await.status(), 417);
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        let (client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = Request::post("http://a/")
            .header("expect", "other")
            .body(())
            .unwrap();
        let (response, mut body) = client
            .ready()
            .await
            .unwrap()
            .send_request(request, false)
            .unwrap();
        assert_eq!(response.await.unwrap().status(), 417);
        let uploads = async {
            loop {
                let _ = http1.stream.write_all(b"x").await;
                let _ = body.send_data(Bytes::from_static(b"x"), false);
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            cut_off = gateway.proxy.stop(TEST_TIMEOUT / 2) => assert_eq!(cut_off, 0),
            () = uploads => {}
        }
    })
    .await;
}

#[tokio::test]
async fn a_client_that_truncates_a_rejected_upload_gets_the_whole_response() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await;
        peer.send("HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\n")
            .await;
        // The pause makes the gateway read the response head separately from the body, so that the test can detect more bugs.
        tokio::time::sleep(Duration::from_millis(50)).await;
        peer.send("no").await;
        while peer.fill_read_buffer().await {}
    })
    .await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        let (client, connection) = h2::client::handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let request = Request::post("http://a/").header("content-length", 1000);
        let mut client = client.ready().await.unwrap();
        let (response, mut body) = client.send_request(request.body(()).unwrap(), false).unwrap();
        let response = response.await.unwrap();
        assert_eq!(response.status(), 401);
        // Ends the upload early after the rejection, as curl does.
        let _ = body.send_data(Bytes::new(), true);
        let mut answer = response.into_body();
        assert_eq!(answer.data().await.unwrap().unwrap(), "no");
    })
    .await;
}
