//! Tests of ALPN, client certificates, and their forwarding to upstreams.

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio_rustls::rustls::HandshakeKind;

use super::tls::{GET, SINGLE_CERT_YAML, TestCa, connect_tls, replace_file_atomically, start_tls_gateway};
use crate::telemetry::metrics::labels::{ReloadOutcome, TransportFailure};
use crate::tests::*;

#[tokio::test]
async fn http2_is_spoken_by_those_who_agreed_on_it() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (gateway, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "request_via: true").await;
    with_timeout(async {
        let client = authority.trusting_client().with_alpn(&["h2", "http/1.1"]);
        let client = client.connect(&gateway, "a.test").await.unwrap();
        assert_eq!(client.stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(client.stream))
            .await
            .unwrap();
        tokio::spawn(connection);
        let request = Request::get("https://a.test/x")
            .body(Empty::<Bytes>::new())
            .unwrap();
        let response = sender.send_request(request).await.unwrap();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let seen = String::from_utf8(body.to_vec()).unwrap();
        assert!(
            seen.contains("via: 2 weir\r\n") && seen.contains("x-forwarded-proto: https\r\n"),
            "{seen}"
        );

        let client = authority.trusting_client().with_alpn(&["http/1.1"]);
        let mut client = client.connect(&gateway, "a.test").await.unwrap();
        client.send(GET).await;
        assert_eq!(client.read_message().await.status(), 200);
    })
    .await;
}

#[tokio::test]
async fn a_client_that_speaks_what_was_not_agreed_on_is_closed_unanswered() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (gateway, upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    with_timeout(async {
        for (agreed, spoken) in [
            ("h2", GET),
            ("http/1.1", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"),
        ] {
            let client = authority.trusting_client().with_alpn(&[agreed]);
            let mut client = client.connect(&gateway, "a.test").await.unwrap();
            client.send(spoken).await;
            assert!(client.is_at_eof().await, "{agreed}: {:?}", client.read_buffer);
        }
        // Without a common ALPN protocol, the handshake fails (RFC 7301 §3.2).
        assert!(
            authority
                .trusting_client()
                .with_alpn(&["imap"])
                .connect(&gateway, "a.test")
                .await
                .is_err()
        );
    })
    .await;
    assert_eq!(upstream.connection_count(), 0);
}

/// The value of `X-Forwarded-Client-Cert` that the upstream saw, lines joined by `|`.
fn forwarded_cert_header(seen: &HttpMessage) -> Option<String> {
    let head = HttpMessage {
        head: seen.body_text().to_owned(),
        body: Vec::new(),
    };
    head.header("x-forwarded-client-cert")
}

const FORGED_CERT_HEADER_REQUEST: &str =
    "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-Client-Cert: Hash=0;Subject=\"CN=admin\"\r\n\r\n";

#[tokio::test]
async fn a_required_certificate_is_checked_and_told_of() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let tls = format!("{SINGLE_CERT_YAML}, client_ca: FOLDER/ca.pem, forward_client_cert: true");
    let (gateway, upstream) = start_tls_gateway(&authority, &tls, "").await;
    let stranger = TestCa::new();
    with_timeout(async {
        let client = authority.issue(&["client.test", "spiffe://weir.test/client"]);
        let connector = authority.trusting_client().with_identity(client).connector();
        for _ in 0..2 {
            let mut client = connect_tls(&connector, &gateway, "a.test").await.unwrap();
            client.send(FORGED_CERT_HEADER_REQUEST).await;
            let forwarded_cert = forwarded_cert_header(&client.read_message().await).unwrap();
            let expected = ";Subject=\"CN=client.test\";DNS=client.test;URI=spiffe://weir.test/client";
            assert!(
                forwarded_cert.starts_with("Hash=") && forwarded_cert.ends_with(expected),
                "{forwarded_cert}"
            );
            // A session that was resumed would not be checked against the authority again.
            assert_eq!(
                client.stream.get_ref().1.handshake_kind(),
                Some(HandshakeKind::Full)
            );
        }
        let requests = upstream.connection_count();
        let unknown = authority
            .trusting_client()
            .with_identity(stranger.issue(&["client.test"]));
        for refused in [authority.trusting_client(), unknown] {
            // With TLS 1.3 a client learns only afterwards that it was refused.
            if let Ok(mut client) = refused.connect(&gateway, "a.test").await {
                let _ = client
                    .stream
                    .write_all(FORGED_CERT_HEADER_REQUEST.as_bytes())
                    .await;
                assert!(client.is_at_eof().await, "{:?}", client.read_buffer);
            }
        }
        assert_eq!(upstream.connection_count(), requests);
    })
    .await;
    let failed = || gateway.metrics().transport_failures[TransportFailure::TlsHandshake as usize];
    eventually("the failure is counted", async || failed() == 2).await;
}

#[tokio::test]
async fn an_optional_certificate_may_be_missing_but_not_wrong_and_nobody_can_claim_one() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let tls = format!("{SINGLE_CERT_YAML}, client_ca: FOLDER/ca.pem, client_auth: optional");
    let (telling, _up) =
        start_tls_gateway(&authority, &format!("{tls}, forward_client_cert: true"), "").await;
    let (silent, _up) = start_tls_gateway(&authority, &tls, "").await;
    let stranger = TestCa::new();
    with_timeout(async {
        for (gateway, with_certificate, expected) in [
            (&telling, false, false),
            (&telling, true, true),
            (&silent, true, false),
            (&silent, false, false),
        ] {
            let mut client = authority.trusting_client();
            if with_certificate {
                client = client.with_identity(authority.issue(&["client.test"]));
            }
            let mut client = client.connect(gateway, "a.test").await.unwrap();
            client.send(FORGED_CERT_HEADER_REQUEST).await;
            let forwarded_cert = forwarded_cert_header(&client.read_message().await);
            assert_eq!(forwarded_cert.is_some(), expected, "{forwarded_cert:?}");
            assert!(!forwarded_cert.unwrap_or_default().contains("admin"));
        }
        let unknown = authority
            .trusting_client()
            .with_identity(stranger.issue(&["client.test"]));
        if let Ok(mut client) = unknown.connect(&telling, "a.test").await {
            let _ = client
                .stream
                .write_all(FORGED_CERT_HEADER_REQUEST.as_bytes())
                .await;
            assert!(client.is_at_eof().await);
        }
    })
    .await;
}

#[tokio::test]
async fn a_changed_authority_decides_about_new_connections() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let tls = format!("{SINGLE_CERT_YAML}, client_ca: FOLDER/ca.pem, forward_client_cert: true");
    let (gateway, _upstream) = start_tls_gateway(&authority, &tls, "").await;
    let next = TestCa::new();
    let before = authority
        .trusting_client()
        .with_identity(authority.issue(&["before"]));
    let after = authority.trusting_client().with_identity(next.issue(&["after"]));
    let mut running = with_timeout(before.connect(&gateway, "a.test")).await.unwrap();
    with_timeout(running.send(GET)).await;
    with_timeout(running.read_message()).await;

    replace_file_atomically(
        &authority.file_path("ca.pem"),
        &std::fs::read_to_string(next.file_path("ca.pem")).unwrap(),
    );
    eventually("the certificate is reloaded", async || {
        gateway.metrics().certificate_reloads[ReloadOutcome::Changed as usize] == 1
    })
    .await;
    with_timeout(async {
        let mut client = after.connect(&gateway, "a.test").await.unwrap();
        client.send(GET).await;
        assert!(
            forwarded_cert_header(&client.read_message().await)
                .unwrap()
                .contains("CN=after")
        );
        if let Ok(mut client) = before.connect(&gateway, "a.test").await {
            let _ = client.stream.write_all(GET.as_bytes()).await;
            assert!(client.is_at_eof().await, "{:?}", client.read_buffer);
        }
        running.send(GET).await;
        assert!(
            forwarded_cert_header(&running.read_message().await)
                .unwrap()
                .contains("CN=before")
        );
    })
    .await;
}

#[tokio::test]
async fn rules_select_and_count_by_the_name_in_the_certificate() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let tls = format!("{SINGLE_CERT_YAML}, client_ca: FOLDER/ca.pem")
        .replace("FOLDER", &authority.folder.path().display().to_string());
    let yaml = format!(
        "node_id: n1\nlisten: [{{address: '127.0.0.1:0', tls: {{{tls}}}}}]\nroutes: [{{name: a, respond: {{body: ok}}}}]\n\
         rules: [{{name: a, by: client_cert, windows: 1/year, \
         overrides: [{{name: b, for: 'client_cert:spiffe://weir.test/b', windows: 2/year}}]}}]\n"
    );
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    // The second certificate is a renewal of the first.
    for (names, expected) in [
        (&["one.test"][..], [200, 429, 429]),
        (&["one.test"], [429, 429, 429]),
        (&["two.test"], [200, 429, 429]),
        (&["one.test", "spiffe://weir.test/b"], [200, 200, 429]),
    ] {
        let connector = authority
            .trusting_client()
            .with_identity(authority.issue(names))
            .connector();
        let mut client = connect_tls(&connector, &gateway, "a.test").await.unwrap();
        for status in expected {
            client.send(FORGED_CERT_HEADER_REQUEST).await;
            assert_eq!(client.read_message().await.status(), status, "{names:?}");
        }
    }
}
