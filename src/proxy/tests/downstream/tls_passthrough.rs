//! TLS passthrough, with a second gateway as the backend that terminates TLS.

use super::tls::{GET, TestCa, connect_tls, connect_tls_at, server_cert, start_tls_gateway};
use crate::tests::*;

const GATEWAY_CERT_YAML: &str = "certificates: [{cert: FOLDER/own.pem, key: FOLDER/own.key}]";

/// A gateway that relays `a.test` to `backend`, denies `denied.test`, and serves other hosts from `app`.
fn start_gateway(listener: &str, backend: SocketAddr, app: SocketAddr, more: &str) -> Gateway {
    Gateway::start_from_yaml(
        &format!(
            "node_id: a\nlisten: [{{address: '127.0.0.1:0', {listener}}}]\n\
             upstreams: [{{name: secure, targets: ['https://127.0.0.1:1', 'https://{backend}'], tls: {{insecure_accept_any_certificate: true}}}}, \
               {{name: app, targets: 'http://{app}'}}]\n\
             routes:\n\
             - {{name: relayed, hosts: a.test, upstream: secure, tls_passthrough: true}}\n\
             - {{name: denied, hosts: denied.test, upstream: secure, tls_passthrough: true, ip_restriction: {{allow: 10.0.0.0/8}}}}\n\
             - {{name: other, upstream: app}}\n{more}"
        ),
        Arc::new(|| Box::pin(std::future::ready(()))),
    )
}

#[tokio::test]
async fn the_server_name_decides_who_terminates_tls() {
    let authority = TestCa::new();
    let backend_certificate = authority.issue_to_files("own", &["a.test", "denied.test"]);
    let front_certificate = authority.issue_to_files("front", &["b.test", "denied.test"]);
    let (backend, app) = start_tls_gateway(&authority, GATEWAY_CERT_YAML, "").await;
    let folder = authority.folder.path().display().to_string();
    let tls = GATEWAY_CERT_YAML
        .replace("own", "front")
        .replace("FOLDER", &folder);
    let front = start_gateway(&format!("tls: {{{tls}}}"), backend.address(), app.address, "");
    let connector = authority.trusting_client().connector();
    // Twice, so that one connection starts at the endpoint that refuses it.
    for (host, expected) in [
        ("a.test", &backend_certificate),
        ("a.test", &backend_certificate),
        ("b.test", &front_certificate),
    ] {
        let mut client = with_timeout(connect_tls(&connector, &front, host)).await.unwrap();
        assert_eq!(server_cert(&client), *expected, "{host}");
        client.send(&GET.replace("a.test", host)).await;
        assert_eq!(with_timeout(client.read_message()).await.status(), 200, "{host}");
    }
    assert!(
        with_timeout(connect_tls(&connector, &front, "denied.test"))
            .await
            .is_err()
    );
}

#[tokio::test]
async fn a_listener_without_certificates_relays_a_fragmented_hello_and_ends_idle_connections() {
    let authority = TestCa::new();
    authority.issue_to_files("own", &["a.test", "b.test"]);
    let (backend, app) = start_tls_gateway(&authority, GATEWAY_CERT_YAML, "").await;
    let front = start_gateway("", backend.address(), app.address, "proxy: {tunnel_timeout: 1s}");
    let address = front.address();
    let dribbler = MockUpstream::spawn(move |mut client, _| async move {
        let mut server = TcpStream::connect(address).await.unwrap();
        server.set_nodelay(true).unwrap();
        for length in [1, 3, 40] {
            server.write_all(&client.read_exact(length).await).await.unwrap();
            tokio::task::yield_now().await;
        }
        server.write_all(&client.read_buffer).await.unwrap();
        let _ = tokio::io::copy_bidirectional(&mut client.stream, &mut server).await;
    })
    .await;
    let connector = authority.trusting_client().connector();
    let mut client = with_timeout(connect_tls_at(&connector, dribbler.address, "a.test"))
        .await
        .unwrap();
    client.send(GET).await;
    assert_eq!(with_timeout(client.read_message()).await.status(), 200);
    assert!(with_timeout(client.is_at_eof()).await);
    assert!(
        with_timeout(connect_tls(&connector, &front, "b.test"))
            .await
            .is_err()
    );
    assert_eq!(
        front
            .send_request(&GET.replace("a.test", "b.test"))
            .await
            .status(),
        200
    );
}
