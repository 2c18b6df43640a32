//! TLS to upstreams. In most tests, the server is a second gateway with a TLS listener.

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::version::{TLS12, TLS13};

use crate::telemetry::metrics::labels::{ReloadOutcome, UpstreamFailure};
use crate::tests::downstream::tls::{
    CertAndKey, SINGLE_CERT_YAML, TestCa, replace_file_atomically, start_tls_gateway,
};
use crate::tests::*;

const GET: &str = "GET /x HTTP/1.1\r\nHost: shop.test\r\n\r\n";

/// Starts a gateway in front of `server`, with the upstream settings `more`, in which `FOLDER` stands for the CA's directory.
fn start_gateway(server: SocketAddr, authority: &TestCa, more: &str) -> Gateway {
    let more = more.replace("FOLDER", &authority.folder.path().display().to_string());
    Gateway::start_with_defaults(
        &format!("upstreams:\n  - {{name: up, targets: ['https://{server}'], {more}}}\n"),
        Arc::new(|| Box::pin(std::future::ready(()))),
    )
}

#[tokio::test]
async fn a_server_has_to_prove_its_name_unless_it_is_said_that_anybody_is_believed() {
    let (authority, stranger) = (TestCa::new(), TestCa::new());
    authority.issue_to_files("a", &["a.test"]);
    let (server, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    let table = [
        (
            "tls: {ca_file: FOLDER/ca.pem, server_name: a.test}",
            &authority,
            200,
        ),
        (
            "tls: {ca_file: FOLDER/ca.pem, server_name: b.test}",
            &authority,
            502,
        ),
        // The target's host is an IP address, but the certificate lists no IP address.
        ("tls: {ca_file: FOLDER/ca.pem}", &authority, 502),
        (
            "tls: {ca_file: FOLDER/ca.pem, server_name: a.test}",
            &stranger,
            502,
        ),
        ("tls: {insecure_accept_any_certificate: true}", &stranger, 200),
    ];
    for (tls, authority, status) in table {
        let gateway = start_gateway(server.address(), authority, tls);
        assert_eq!(
            with_timeout(gateway.send_request(GET)).await.status(),
            status,
            "{tls}"
        );
        let failures = gateway.metrics().upstreams[0].failures;
        let expected = u64::from(status == 502);
        assert_eq!(
            failures[UpstreamFailure::TlsHandshake as usize],
            expected,
            "{tls}"
        );
    }
}

#[tokio::test]
async fn servers_that_speak_one_version_of_tls_alone_are_reached() {
    let authority = TestCa::new();
    let CertAndKey {
        cert_pem: cert,
        key_pem: key,
    } = authority.issue(&["a.test"]);
    let chain = vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    for version in [&TLS12, &TLS13] {
        let config = ServerConfig::builder_with_provider(weir_tls::provider())
            .with_protocol_versions(&[version])
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain.clone(), key.clone_key())
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let server = MockUpstream::spawn(move |peer, _| {
            let accepting = acceptor.accept(peer.stream);
            async move {
                let mut peer = RawConnection::new(accepting.await.unwrap());
                while peer.read_head().await.is_some() {
                    peer.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await;
                }
            }
        })
        .await;
        let trust = "tls: {ca_file: FOLDER/ca.pem, server_name: a.test}";
        let gateway = start_gateway(server.address, &authority, trust);
        assert_eq!(
            with_timeout(gateway.send_request(GET)).await.body_text(),
            "ok",
            "{version:?}"
        );
    }
}

#[tokio::test]
async fn the_first_hello_has_no_room_for_a_post_quantum_key_share() {
    use tokio::io::AsyncReadExt as _;

    let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let tls = "tls: {ca_file: FOLDER/ca.pem, server_name: a.test}";
    let authority = TestCa::new();
    let gateway = start_gateway(server.local_addr().unwrap(), &authority, tls);
    let mut client = gateway.connect().await;
    client.send(GET).await;
    let mut record_header = [0; 5];
    let (mut stream, _) = with_timeout(server.accept()).await.unwrap();
    with_timeout(stream.read_exact(&mut record_header)).await.unwrap();
    let bytes = u16::from_be_bytes([record_header[3], record_header[4]]);
    assert!(bytes < 1_000, "{bytes} bytes");
}

#[tokio::test]
async fn the_protocol_is_what_both_ends_agree_on() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let (server, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "request_via: true").await;
    for (protocol, via) in [("http1", "1.1 weir"), ("h2", "2 weir"), ("auto", "2 weir")] {
        let tls = "tls: {ca_file: FOLDER/ca.pem, server_name: a.test}";
        let gateway = start_gateway(
            server.address(),
            &authority,
            &format!("protocol: {protocol}, {tls}"),
        );
        with_timeout(async {
            for _ in 0..3 {
                let response = gateway.send_request(GET).await;
                // The echoed `Via` header shows the HTTP version that the second gateway received.
                let seen = response.body_text().to_ascii_lowercase();
                assert!(seen.contains(&format!("via: {via}\r\n")), "{protocol}: {seen}");
                assert!(seen.contains("host: shop.test\r\n"), "{protocol}: {seen}");
            }
        })
        .await;
        assert_eq!(gateway.metrics().upstream_connections, 1, "{protocol}");
    }
}

#[tokio::test]
async fn a_server_that_asks_for_a_certificate_is_shown_the_one_that_is_configured() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    authority.issue_to_files("gateway", &["gateway.test"]);
    let client_ca = "client_ca: FOLDER/ca.pem, client_auth: required";
    let (server, _upstream) =
        start_tls_gateway(&authority, &format!("{SINGLE_CERT_YAML}, {client_ca}"), "").await;
    let trust = "ca_file: FOLDER/ca.pem, server_name: a.test";
    let own = "certificate: FOLDER/gateway.pem, key: FOLDER/gateway.key";
    with_timeout(async {
        let stranger = start_gateway(server.address(), &authority, &format!("tls: {{{trust}}}"));
        assert_eq!(stranger.send_request(GET).await.status(), 502);
        let known = start_gateway(server.address(), &authority, &format!("tls: {{{trust}, {own}}}"));
        assert_eq!(known.send_request(GET).await.status(), 200);
    })
    .await;
}

#[tokio::test]
async fn the_example_reaches_a_server_that_wants_to_know_the_gateway() {
    const EXAMPLE: &str = include_str!("../../../../docs/examples/secure-upstream.yaml");
    let authority = TestCa::new();
    authority.issue_to_files("a", &["api.partner.example"]);
    authority.issue_to_files("gateway", &["gateway.test"]);
    std::fs::copy(
        authority.file_path("ca.pem"),
        authority.file_path("partner-ca.pem"),
    )
    .unwrap();
    let client_ca = "client_ca: FOLDER/ca.pem, client_auth: required";
    let (server, _upstream) =
        start_tls_gateway(&authority, &format!("{SINGLE_CERT_YAML}, {client_ca}"), "").await;
    let yaml = EXAMPLE
        .replace("/etc/weir/tls", &authority.folder.path().display().to_string())
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:9443", &server.address().to_string());
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let response = with_timeout(gateway.send_request(GET)).await;
    assert_eq!(response.status(), 200, "{}", response.body_text());
    let seen = response.body_text().to_ascii_lowercase();
    assert!(seen.contains("host: api.partner.example\r\n"), "{seen}");
}

#[tokio::test]
async fn a_tunnel_goes_through_tls_on_both_sides_of_a_gateway() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        let head = "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n";
        peer.read_head().await.unwrap();
        peer.send(head).await;
        while peer.fill_read_buffer().await {
            let text = String::from_utf8(std::mem::take(&mut peer.read_buffer)).unwrap();
            peer.send(&text.to_uppercase()).await;
        }
    })
    .await;
    let folder = authority.folder.path().display().to_string();
    let secure_listener = |target: &str, trust: &str| {
        let certificates = SINGLE_CERT_YAML.replace("FOLDER", &folder);
        let yaml = format!(
            "node_id: n1\nlisten: [{{address: '127.0.0.1:0', tls: {{{certificates}}}}}]\nproxy: {{workers: 1}}\n\
             upstreams: [{{name: up, targets: ['{target}']{trust}}}]\n"
        );
        Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
    };
    let inner = secure_listener(&format!("http://{}", upstream.address), "");
    // The server prefers HTTP/2, which does not support upgrades.
    for protocol in ["http1", "auto"] {
        let trust = format!(", protocol: {protocol}, tls: {{ca_file: {folder}/ca.pem, server_name: a.test}}");
        let outer = secure_listener(&format!("https://{}", inner.address()), &trust);
        with_timeout(async {
            let mut client = authority
                .trusting_client()
                .connect(&outer, "a.test")
                .await
                .unwrap();
            let handshake =
                "GET / HTTP/1.1\r\nHost: a.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
            client.send(handshake).await;
            assert_eq!(client.read_head().await.unwrap().status(), 101, "{protocol}");
            client.send("over and out").await;
            assert_eq!(client.read_exact(12).await, b"OVER AND OUT");
        })
        .await;
    }
}

#[tokio::test]
async fn an_upgrade_does_not_keep_others_from_http2_and_goes_without_where_there_is_no_other() {
    let authority = TestCa::new();
    let CertAndKey {
        cert_pem: cert,
        key_pem: key,
    } = authority.issue(&["a.test"]);
    let chain = vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    let mut config = ServerConfig::builder_with_provider(weir_tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let server = MockUpstream::spawn(move |peer, _| {
        let accepting = acceptor.accept(peer.stream);
        async move {
            // The handshake fails if the client does not offer HTTP/2.
            let Ok(stream) = accepting.await else { return };
            let service =
                hyper::service::service_fn(async |request: http::Request<hyper::body::Incoming>| {
                    assert!(!request.headers().contains_key("upgrade"));
                    Ok::<_, std::convert::Infallible>(http::Response::new("plain".to_owned()))
                });
            let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            let _ = builder.serve_connection(TokioIo::new(stream), service).await;
        }
    })
    .await;
    let trust = "protocol: auto, tls: {ca_file: FOLDER/ca.pem, server_name: a.test}";
    let gateway = start_gateway(server.address, &authority, trust);
    with_timeout(async {
        let wish = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
        for request in [GET, &GET.replace("\r\n\r\n", &format!("\r\n{wish}")), GET] {
            let response = gateway.send_request(request).await;
            assert_eq!((response.status(), response.body_text()), (200, "plain"));
        }
    })
    .await;
    assert_eq!(gateway.metrics().upstreams[0].failures.iter().sum::<u64>(), 0);
}

#[tokio::test]
async fn changed_files_are_taken_up_for_new_connections_and_what_is_broken_changes_nothing() {
    let (authority, stranger) = (TestCa::new(), TestCa::new());
    authority.issue_to_files("a", &["a.test"]);
    let (server, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    // Each request makes a connection.
    let each = "idle_connections: 0, ejection: {failures: 0}";
    let tls = format!("{each}, tls: {{ca_file: FOLDER/ca.pem, server_name: a.test}}");
    let gateway = start_gateway(server.address(), &stranger, &tls);
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 502);
    let known = std::fs::read_to_string(authority.file_path("ca.pem")).unwrap();
    replace_file_atomically(&stranger.file_path("ca.pem"), &known);
    eventually("the request succeeds", async || {
        gateway.send_request(GET).await.status() == 200
    })
    .await;
    replace_file_atomically(&stranger.file_path("ca.pem"), "no certificate");
    let refused = || gateway.metrics().certificate_reloads[ReloadOutcome::Refused as usize];
    eventually("the reload is rejected", async || refused() == 1).await;
    assert_eq!(gateway.metrics().certificates_refused, 1);
    let gateway_for = gateway.metrics().upstream_connections;
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
    assert_eq!(gateway.metrics().upstream_connections, gateway_for + 1);
}

#[test]
fn a_file_that_cannot_be_used_keeps_the_gateway_from_starting() {
    let yaml = "node_id: n1\nlisten: ['127.0.0.1:0']\n\
                upstreams: [{name: up, targets: ['https://a.test'], tls: {ca_file: /nonexistent/ca.pem}}]\n";
    let config = Config::from_yaml("test", yaml).unwrap();
    let limiter = Limiter::new(Vec::new(), config.sync.mode, config.sync.significance, 64);
    let on_due: GossipWaker = Arc::new(|| Box::pin(std::future::ready(())));
    let hasher = IdentityHasher::new([7; 16]);
    let shared = Arc::new(ProxyShared::new(
        Arc::new(config),
        Arc::new(limiter),
        hasher,
        on_due,
    ));
    let error = Proxy::start(&shared, &already_ready_signal())
        .err()
        .expect("an error")
        .to_string();
    assert!(error.contains("/nonexistent/ca.pem"), "{error}");
}

#[tokio::test]
async fn a_missing_close_notify_ends_only_a_response_without_framing() {
    let authority = TestCa::new();
    let CertAndKey {
        cert_pem: cert,
        key_pem: key,
    } = authority.issue(&["a.test"]);
    let chain = vec![CertificateDer::from_pem_slice(cert.as_bytes()).unwrap()];
    let config = ServerConfig::builder_with_provider(weir_tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap())
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    for (rest, is_complete) in [
        ("\r\nhello", true),
        ("Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n", false),
    ] {
        let acceptor = acceptor.clone();
        let upstream = MockUpstream::spawn(move |peer, _| {
            let accepting = acceptor.accept(peer.stream);
            async move {
                let mut peer = RawConnection::new(accepting.await.unwrap());
                peer.read_head().await;
                peer.send(&format!("HTTP/1.1 200 OK\r\n{rest}")).await;
                peer.stream.flush().await.unwrap();
            }
        })
        .await;
        let gateway = start_gateway(
            upstream.address,
            &authority,
            "tls: {insecure_accept_any_certificate: true}",
        );
        let mut client = gateway.connect().await;
        client.send(GET).await;
        assert!(with_timeout(client.read_until("hello\r\n")).await.is_some());
        assert_eq!(
            with_timeout(client.read_until("0\r\n\r\n")).await.is_some(),
            is_complete,
            "{rest}"
        );
    }
}

#[tokio::test]
async fn ca_files_and_client_certificates_report_their_expiry() {
    let authority = TestCa::new();
    authority.issue_to_files("a", &["a.test"]);
    let public_bundle = (0..65).map(|subject| (subject, 1971 + subject / 64)).collect();
    // Each CA is a subject and the year in which it expires.
    for (cas, years) in [
        (vec![(0, 1972), (1, 1971)], 1),
        (vec![(0, 1972), (0, 1971)], 2),
        (public_bundle, 2),
    ] {
        let pem = cas.iter().map(|(subject, year)| {
            let mut params = rcgen::CertificateParams::default();
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            params
                .distinguished_name
                .push(rcgen::DnType::CommonName, format!("ca{subject}"));
            params.not_after = rcgen::date_time_ymd(*year, 1, 1);
            params
                .self_signed(&rcgen::KeyPair::generate().unwrap())
                .unwrap()
                .pem()
        });
        std::fs::write(authority.file_path("ca.pem"), pem.collect::<String>()).unwrap();
        let tls = format!("{SINGLE_CERT_YAML}, client_ca: FOLDER/ca.pem");
        let (server, _upstream) = start_tls_gateway(&authority, &tls, "").await;
        let tls = "tls: {ca_file: FOLDER/ca.pem, certificate: FOLDER/a.pem, key: FOLDER/a.key}";
        let client = start_gateway(server.address(), &authority, tls);
        let reported = server.metrics().certificates;
        assert!(reported[1].file.ends_with("ca.pem"));
        assert_eq!(reported[1].not_after, years * 365 * 86_400);
        assert_eq!(client.metrics().certificates, reported);
        let yaml = format!(
            "routes: [{{name: r, auth: {{from: jwt}}, respond: {{status: 200}}}}]\n\
             consumers: [{{name: c, tokens: [{{issuer: i, jwks: 'https://{}/', ca: '{}'}}]}}]",
            server.address(),
            reported[1].file
        );
        let verifier = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
        eventually("the issuer's CA is reported", async || {
            verifier.metrics().certificates == reported[1..]
        })
        .await;
    }
}

#[tokio::test]
async fn subject_alt_names_replace_the_server_name_but_not_the_ca() {
    let authority = TestCa::new();
    let other_authority = TestCa::new();
    authority.issue_to_files("a", &["a.test", "*.wild.test", "spiffe://a.test/app"]);
    let (server, _upstream) = start_tls_gateway(&authority, SINGLE_CERT_YAML, "").await;
    for (server_name, names, authority, status) in [
        ("b.test", "A.test", &authority, 200),
        ("b.test", "x.wild.test", &authority, 200),
        ("b.test", "'*.wild.test'", &authority, 200),
        ("b.test", "c.test, 'spiffe://a.test/app'", &authority, 200),
        ("a.test", "c.test, '*.test', x.y.wild.test", &authority, 502),
        ("a.test", "'spiffe://a.test/App'", &authority, 502),
        ("a.test", "'spiffe://a.test/ap'", &authority, 502),
        ("a.test", "'spiffe://a.test/app'", &other_authority, 502),
    ] {
        let tls = format!(
            "tls: {{ca_file: FOLDER/ca.pem, server_name: {server_name}, subject_alt_names: [{names}]}}"
        );
        let gateway = start_gateway(server.address(), authority, &tls);
        let response = with_timeout(gateway.send_request(GET)).await;
        assert_eq!(response.status(), status, "{tls}");
    }
}
