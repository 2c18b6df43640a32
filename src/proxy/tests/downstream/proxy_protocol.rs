//! Listeners behind a load balancer that sends the PROXY protocol.

use super::tls::{SINGLE_CERT_YAML, TestCa};
use crate::telemetry::metrics::labels::TransportFailure;
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const V1_HEADER: &str = "PROXY TCP4 203.0.113.7 192.0.2.1 4711 443\r\n";
const V2_HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xcb\0\x71\x08\xc0\0\x02\x01\x12\x67\x01\xbb";
const V2_LOCAL_HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

/// Starts a gateway that requires PROXY headers from `trusted`, and limits each client to two requests.
async fn start_gateway_and_upstream(trusted: &str, more: &str) -> (Gateway, MockUpstream) {
    start_with_header_timeout(trusted, more, "1m").await
}

async fn start_with_header_timeout(trusted: &str, more: &str, timeout: &str) -> (Gateway, MockUpstream) {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = format!(
        "node_id: n1\nlisten: [{{address: '127.0.0.1:0', proxy_protocol: true{more}}}]\n\
         proxy: {{workers: 1, trusted_proxies: [{trusted}], header_read_timeout: {timeout}}}\n\
         rules: [{{name: r, windows: 2/year}}]\nupstreams: [{{name: up, targets: ['http://{}']}}]\n",
        upstream.address
    );
    (
        Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(())))),
        upstream,
    )
}

/// Returns the `X-Forwarded-For` value that the upstream received.
fn forwarded_for(response: &HttpMessage) -> String {
    let head = HttpMessage {
        head: response.body_text().to_owned(),
        body: Vec::new(),
    };
    head.header("x-forwarded-for").unwrap()
}

#[tokio::test]
async fn the_client_is_the_one_that_the_header_names() {
    let (gateway, _upstream) = start_gateway_and_upstream("127.0.0.0/8", "").await;
    with_timeout(async {
        for (header, expected) in [
            (V1_HEADER.as_bytes(), "203.0.113.7"),
            (V2_HEADER, "203.0.113.8"),
            (b"PROXY TCP6 2001:db8::9 ::1 1 2\r\n", "2001:db8::9"),
            (b"PROXY TCP6 ::ffff:203.0.113.9 ::1 1 2\r\n", "203.0.113.9"),
            (V2_LOCAL_HEADER, "127.0.0.1"),
            (b"PROXY UNKNOWN\r\n", "127.0.0.1"),
        ] {
            // A TCP load balancer does not write HTTP headers, so `X-Forwarded-For` is ignored even if the balancer is
            // trusted.
            let forged = b"GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 6.6.6.6\r\n\r\n";
            let mut client = gateway.connect().await;
            client.stream.write_all(&[header, forged].concat()).await.unwrap();
            assert_eq!(forwarded_for(&client.read_message().await), expected);
        }
        // PROXY headers with extra data, such as certificates, up to the maximum length. Part of the header arrives together
        // with the request.
        for length in [12 + 3, 600, u16::MAX] {
            let mut header = V2_HEADER.to_vec();
            header[14..16].copy_from_slice(&length.to_be_bytes());
            header[19] = u8::try_from(length % 251).unwrap();
            let expected = format!("203.0.113.{}", header[19]);
            header.resize(16 + usize::from(length), b'G');
            let mut client = gateway.connect().await;
            client
                .stream
                .write_all(&header[..40.min(header.len())])
                .await
                .unwrap();
            let rest = &header[40.min(header.len())..];
            client
                .stream
                .write_all(&[rest, GET.as_bytes()].concat())
                .await
                .unwrap();
            assert_eq!(forwarded_for(&client.read_message().await), expected);
        }
        // Sends the PROXY header one byte at a time. The client address was used above, so these are its second and third
        // requests.
        let mut client = gateway.connect().await;
        for byte in V1_HEADER.as_bytes() {
            client.stream.write_all(&[*byte]).await.unwrap();
            client.stream.flush().await.unwrap();
            tokio::task::yield_now().await;
        }
        client.send(GET).await;
        assert_eq!(client.read_message().await.status(), 200);
        client.send(GET).await;
        assert_eq!(client.read_message().await.status(), 429);
        // The client is not a trusted proxy, so its `X-Forwarded-For` header is ignored.
        let mut liar = gateway.connect().await;
        liar.send(&format!(
            "{V1_HEADER}GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 6.6.6.6\r\n\r\n"
        ))
        .await;
        assert_eq!(liar.read_message().await.status(), 429);
    })
    .await;
}

#[tokio::test]
async fn the_header_comes_before_tls() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let tls = SINGLE_CERT_YAML.replace("FOLDER", &authority.folder.path().display().to_string());
    let (gateway, _upstream) = start_gateway_and_upstream("127.0.0.1", &format!(", tls: {{{tls}}}")).await;
    with_timeout(async {
        let mut stream = TcpStream::connect(gateway.address()).await.unwrap();
        stream.write_all(V2_HEADER).await.unwrap();
        let name = "a.test".try_into().unwrap();
        let mut client = RawConnection::new(
            authority
                .trusting_client()
                .connector()
                .connect(name, stream)
                .await
                .unwrap(),
        );
        client.send(GET).await;
        let response = client.read_message().await;
        assert_eq!(forwarded_for(&response), "203.0.113.8");
        assert!(response.body_text().contains("x-forwarded-proto: https\r\n"));
    })
    .await;
}

#[tokio::test]
async fn a_connection_without_a_valid_header_is_closed_unanswered() {
    let (gateway, upstream) = start_gateway_and_upstream("127.0.0.1", "").await;
    let long = format!("PROXY UNKNOWN {}", "x".repeat(200));
    with_timeout(async {
        let refused = [
            GET,
            "PROXY TCP4 a b 1 2\r\n",
            "\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0b",
            &long,
        ];
        for bytes in refused {
            let mut client = gateway.connect().await;
            client
                .stream
                .write_all(&[bytes.as_bytes(), GET.as_bytes()].concat())
                .await
                .unwrap();
            assert!(client.is_at_eof().await, "{bytes:?}: {:?}", client.read_buffer);
        }
        let failed = || gateway.metrics().transport_failures[TransportFailure::ProxyHeader as usize];
        eventually("the failure is counted", async || {
            failed() == refused.len() as u64
        })
        .await;
    })
    .await;
    assert_eq!(upstream.connection_count(), 0);
}

#[tokio::test]
async fn a_connection_without_a_whole_header_in_time_is_closed_unanswered() {
    let (gateway, upstream) = start_with_header_timeout("127.0.0.1", "", "100ms").await;
    with_timeout(async {
        for begun in ["", "PROXY TCP4 203.0.113.7"] {
            let mut client = gateway.connect().await;
            client.send(begun).await;
            assert!(client.is_at_eof().await);
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 0);
}

#[tokio::test]
async fn nobody_but_a_trusted_proxy_may_speak_for_others() {
    let (gateway, upstream) = start_gateway_and_upstream("192.0.2.0/24", "").await;
    with_timeout(async {
        let mut client = gateway.connect().await;
        // The gateway closes the connection without reading from it, so the write may fail.
        let _ = client
            .stream
            .write_all(format!("{V1_HEADER}{GET}").as_bytes())
            .await;
        assert!(client.is_at_eof().await, "{:?}", client.read_buffer);
    })
    .await;
    assert_eq!(upstream.connection_count(), 0);
}
