//! Listen ports and certificates change while a node is serving.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use cluster_tests::host::ports;
use cluster_tests::http_client::{fetch, tls_client};
use cluster_tests::{Client, Cluster, DEADLINE, Node, wait_until};
use http_body_util::Empty;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};

use super::reload::reload_and_await_outcome;
use crate::lifecycle::shutdown::await_connection_refused;

/// Starts a single node that takes its listen addresses from `config`.
async fn start_single_node(config: &Value) -> Cluster {
    let builder = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .listen_from_config();
    builder.config_yaml(&config.to_string()).start().await
}

async fn reload_with_config(cluster: &Cluster, config: &Value, outcome: &str, count: u32) {
    cluster.write_config(&config.to_string());
    reload_and_await_outcome(&cluster.nodes[0], outcome, count).await;
}

async fn fetch_status_code(address: SocketAddr, path: &str) -> StatusCode {
    let answer = fetch(address, path).await;
    answer
        .unwrap_or_else(|error| panic!("{address}: {error:#}"))
        .status
}

/// Returns the listeners that the node reports.
async fn reported_listeners(node: &Node) -> Value {
    node.fetch_admin_json("/v1/config")
        .await
        .expect("the admin API answers")["listen"]
        .clone()
}

#[tokio::test]
async fn a_reload_adds_a_port_with_its_routes_and_one_that_is_in_use_refuses_it_as_a_whole() {
    let [public, inner] = [(); 2].map(|()| ports::reserve_port());
    let routes = json!([
        { "name": "all", "upstream": "default" },
        { "name": "inner", "path": "/inner", "listeners": "inner", "respond": { "status": 204 } },
    ]);
    let only = json!({ "listen": [public] });
    let named = json!({ "address": inner, "name": "inner", "proxy_protocol": false });
    let both = json!({ "listen": [public, named], "routes": routes });
    let cluster = start_single_node(&only).await;
    let node = &cluster.nodes[0];
    let mut client = Client::new("client");
    client.connect(public).await.expect("it listens");

    reload_with_config(&cluster, &both, "applied", 1).await;
    assert_eq!(fetch_status_code(public, "/inner").await, StatusCode::OK);
    assert_eq!(fetch_status_code(inner, "/inner").await, StatusCode::NO_CONTENT);
    assert_eq!(reported_listeners(node).await, both["listen"]);

    let stranger = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let taken = stranger.local_addr().expect("it is bound");
    reload_with_config(&cluster, &json!({ "listen": [public, taken] }), "refused", 1).await;
    node.await_log(&format!("cannot listen on {taken}: ")).await;
    assert_eq!(fetch_status_code(inner, "/inner").await, StatusCode::NO_CONTENT);
    assert_eq!(reported_listeners(node).await, both["listen"]);
    let answer = client.try_get(public).await.expect("its connection is as it was");
    assert_eq!(answer.status, StatusCode::OK);
}

#[tokio::test]
async fn a_port_that_a_reload_removes_takes_nobody_new_and_answers_what_is_in_flight() {
    let [stays, goes] = [(); 2].map(|()| ports::reserve_port());
    let cluster = start_single_node(&json!({ "listen": [stays, goes] })).await;
    cluster.upstream.hold_responses();
    let in_flight = tokio::spawn(async move { Client::new("in flight").try_get(goes).await });
    wait_until("the request is in flight", DEADLINE, async || {
        match cluster.upstream.held_response_count() {
            1 => Ok(()),
            waiting => Err(format!("{waiting} are")),
        }
    })
    .await;

    reload_with_config(&cluster, &json!({ "listen": [stays] }), "applied", 1).await;
    await_connection_refused(goes).await;
    assert!(!in_flight.is_finished());
    cluster.upstream.release_responses();
    let answer = in_flight.await.expect("the client ran").expect("it is answered");
    assert_eq!(answer.status, StatusCode::OK);
    assert_eq!(answer.headers["connection"], "close");
    assert_eq!(fetch_status_code(stays, "/").await, StatusCode::OK);

    // The port has been released, so the node can bind it again.
    reload_with_config(&cluster, &json!({ "listen": [stays, goes] }), "applied", 2).await;
    assert_eq!(fetch_status_code(goes, "/").await, StatusCode::OK);
}

#[tokio::test]
async fn a_certificate_in_the_file_changes_for_new_connections_and_open_ones_go_on() {
    let address = ports::reserve_port();
    let issue = || {
        let key = KeyPair::generate().expect("there is entropy");
        let params = CertificateParams::new(["a.test".to_owned()]).expect("a valid name");
        let certificate = params.self_signed(&key).expect("the key signs");
        let pair = json!({ "cert": certificate.pem(), "key": key.serialize_pem() });
        let config = json!({ "listen": [{ "address": address, "tls": { "certificates": [pair] } }] });
        (certificate.der().clone(), config)
    };
    let [(old, before), (new, after)] = [(); 2].map(|()| issue());
    let cluster = start_single_node(&before).await;
    let mut open = connect_tls(address, &old)
        .await
        .expect("it is what the node shows");
    assert_eq!(fetch_root_status(&mut open).await, StatusCode::OK);

    reload_with_config(&cluster, &after, "applied", 1).await;
    let mut fresh = connect_tls(address, &new)
        .await
        .expect("it is what the node shows now");
    assert!(connect_tls(address, &old).await.is_err());
    for client in [&mut open, &mut fresh] {
        assert_eq!(fetch_root_status(client).await, StatusCode::OK);
    }
    let node = &cluster.nodes[0];
    let seen = format!("{}{}", reported_listeners(node).await, node.read_log());
    assert!(seen.contains("(redacted)"), "{seen}");
    assert!(!seen.contains("PRIVATE KEY"), "{seen}");
}

/// Opens a TLS connection to `address` with the server name `a.test`, trusting only the certificate `trusted`.
async fn connect_tls(
    address: SocketAddr,
    trusted: &CertificateDer<'static>,
) -> std::io::Result<SendRequest<Empty<Bytes>>> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).expect("it is a certificate");
    let config = tls_client(roots).with_no_client_auth();
    let stream = TcpStream::connect(address).await?;
    let name = ServerName::try_from("a.test").expect("a valid name");
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await.expect("HTTP can begin");
    tokio::spawn(connection);
    Ok(sender)
}

async fn fetch_root_status(client: &mut SendRequest<Empty<Bytes>>) -> StatusCode {
    let request = Request::get("/").header("host", "a.test").body(Empty::new());
    client.ready().await.expect("the connection is open");
    let answer = client.send_request(request.expect("a valid request")).await;
    answer.expect("it is answered").status()
}
