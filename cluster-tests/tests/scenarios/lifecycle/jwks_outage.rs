//! A rollout during an outage of the token issuer.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use cluster_tests::{Cluster, DEADLINE, Node, wait_until};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// The public key of RFC 8037, appendix A.2.
const JWKS: &str =
    r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;

/// Starts an issuer that works while `is_up`, and returns a configuration for it.
async fn start_jwt_issuer(is_up: Arc<AtomicBool>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("a bound socket");
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(&mut stream).lines();
            while lines
                .next_line()
                .await
                .is_ok_and(|line| line.is_some_and(|line| !line.is_empty()))
            {}
            let status = if is_up.load(SeqCst) { 200 } else { 503 };
            let response = format!(
                "HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{JWKS}",
                JWKS.len()
            );
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
    format!(
        "all_routes: {{auth: {{from: jwt}}}}\n\
         consumers: [{{name: app, tokens: [{{issuer: 'https://id.test/', audience: app, jwks: 'http://{address}/keys'}}]}}]\n"
    )
}

async fn await_status_text(node: &Node, text: &str) {
    wait_until(text, DEADLINE, async || {
        match node.fetch_admin_json("/v1/status").await?.to_string() {
            status if status.contains(text) => Ok(()),
            status => Err(status),
        }
    })
    .await;
}

#[tokio::test]
async fn a_node_without_signing_keys_is_not_ready_while_a_peer_has_them() {
    let is_up = Arc::new(AtomicBool::new(true));
    let config = start_jwt_issuer(Arc::clone(&is_up)).await;
    let mut cluster = Cluster::with_limit(9)
        .node_count(2)
        .config_yaml(&config)
        .start()
        .await;
    for node in &cluster.nodes {
        wait_until("the node has the keys", DEADLINE, async || {
            node.read_log()
                .contains("fetched JWKS")
                .then_some(())
                .ok_or_else(|| node.read_log())
        })
        .await;
    }
    is_up.store(false, SeqCst);
    let new = cluster.add_node();
    await_status_text(new, "waiting for JWT signing keys").await;
    assert!(new.fetch_admin_json("/servingz").await.is_err());
    await_status_text(&cluster.nodes[0], "signing-keys-missing").await;

    // With no node left that has the keys, serving the other routes is better than serving nothing.
    cluster.nodes[..2].iter().for_each(Node::terminate);
    cluster.nodes[2].await_ready().await;
    cluster.add_node().await_ready().await;
}
