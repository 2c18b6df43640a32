//! Aborted and stalled responses: an endpoint is ejected only if the server is at fault.

use crate::telemetry::metrics::labels::UpstreamFailure;
use crate::tests::*;

/// Starts an upstream that responds before the request is complete, and aborts the response for `/breaks`.
async fn start_early_response_upstream() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        let Some(request) = peer.read_head().await else {
            return;
        };
        let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
        peer.send(&format!("{head}2\r\nok\r\n")).await;
        if !request.head.contains("/breaks") {
            while peer.fill_read_buffer().await {}
        }
    })
    .await
}

#[tokio::test]
async fn a_client_that_breaks_off_or_stalls_has_no_server_left_out() {
    let (one, other) = (
        start_early_response_upstream().await,
        start_early_response_upstream().await,
    );
    let open = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n";
    let (whole, breaks) = (
        "GET / HTTP/1.1\r\nHost: a\r\n\r\n",
        "GET /breaks HTTP/1.1\r\nHost: a\r\n\r\n",
    );
    // Columns: the request, the bytes sent after the response begins, the expected ejections, and the expected numbers of
    // broken and timed-out bodies.
    let table = [
        (open, "no size\r\n", 0, (0, 0)),
        (open, "", 0, (0, 1)),
        (whole, "", 1, (0, 1)),
        (breaks, "", 1, (1, 0)),
    ];
    for (request, rest, ejections, (broken, overdue)) in table {
        let targets = format!("['http://{}', 'http://{}']", one.address, other.address);
        let timeout = if overdue > 0 { "100ms" } else { "1m" };
        let yaml = format!(
            "upstreams:\n  - name: up\n    targets: {targets}\n    idle_timeout: {timeout}\n    ejection: {{failures: 1}}\n"
        );
        let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
        with_timeout(async {
            let mut client = gateway.connect().await;
            client.send(request).await;
            assert_eq!(client.read_head().await.map(|head| head.status()), Some(200));
            assert_eq!(client.read_chunk().await.as_deref(), Some(&b"ok"[..]));
            client.send(rest).await;
            assert!(client.is_at_eof().await, "{:?}", client.read_buffer);
        })
        .await;
        let metrics = gateway.metrics();
        let failures = |kind: UpstreamFailure| metrics.upstreams[0].failures[kind as usize];
        assert_eq!(metrics.upstreams[0].ejections, ejections, "{request}{rest}");
        let failed = (
            failures(UpstreamFailure::Body),
            failures(UpstreamFailure::BodyTimeout),
        );
        assert_eq!(failed, (broken, overdue), "{request}{rest}");
    }
}
