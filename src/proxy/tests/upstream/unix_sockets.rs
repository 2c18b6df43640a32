//! Upstreams at Unix sockets.

use std::path::Path;

use tokio::net::UnixListener;

use crate::tests::*;

/// Answers each request with `name` and the request's body. Counts its connections, and closes one after `/close`.
fn start_unix_upstream(path: &Path, name: &'static str) -> Arc<AtomicUsize> {
    let (listener, connections) = (UnixListener::bind(path).unwrap(), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&connections);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            counter.fetch_add(1, SeqCst);
            tokio::spawn(async move {
                let mut peer = RawConnection::new(stream);
                while let Some(request) = peer.read_head().await {
                    let length = request
                        .header("content-length")
                        .map_or(0, |it| it.parse().unwrap());
                    let body = String::from_utf8(peer.read_exact(length).await).unwrap();
                    let length = name.len() + length;
                    peer.send(&format!(
                        "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{name}{body}"
                    ))
                    .await;
                    if request.head.contains(" /close ") {
                        break;
                    }
                }
            });
        }
    });
    connections
}

fn start_gateway(folder: &Path, sockets: &[&str], more: &str) -> Gateway {
    let targets = sockets
        .iter()
        .map(|name| format!("'unix:{}'", folder.join(name).display()));
    let targets = targets.collect::<Vec<_>>().join(", ");
    let yaml = format!("upstreams: [{{name: up, targets: [{targets}], {more}}}]\n");
    Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

fn format_post(path: &str, body: &str) -> String {
    format!(
        "POST {path} HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

#[tokio::test]
async fn connections_are_pooled_carry_large_bodies_and_are_replaced_when_the_server_closes_them() {
    let folder = tempfile::tempdir().unwrap();
    let gateway = start_gateway(folder.path(), &["a"], "");
    with_timeout(async {
        assert_eq!(gateway.send_request(&format_post("/", "")).await.status(), 502);
        let connections = start_unix_upstream(&folder.path().join("a"), "a");
        let large = "0123456789".repeat(100_000);
        for body in ["", "x", &large] {
            assert!(gateway.send_request(&format_post("/", body)).await.body_text() == format!("a{body}"));
        }
        assert_eq!(connections.load(SeqCst), 1);
        for _ in 0..20 {
            assert_eq!(
                gateway
                    .send_request(&format_post("/close", "x"))
                    .await
                    .body_text(),
                "ax"
            );
        }
    })
    .await;
}

#[tokio::test]
async fn sockets_are_balanced_and_health_checked_and_a_missing_one_is_skipped() {
    let folder = tempfile::tempdir().unwrap();
    let (a, _) = (
        start_unix_upstream(&folder.path().join("a"), "a"),
        start_unix_upstream(&folder.path().join("b"), "b"),
    );
    let gateway = start_gateway(
        folder.path(),
        &["a", "missing", "b"],
        "health: {path: /, interval: 1s}",
    );
    with_timeout(async {
        eventually("a health check", async || a.load(SeqCst) > 0).await;
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..12 {
            seen.insert(
                gateway
                    .send_request(&format_post("/", ""))
                    .await
                    .body_text()
                    .to_owned(),
            );
        }
        assert_eq!(Vec::from_iter(seen), ["a", "b"]);
    })
    .await;
}
