//! Request mirroring: where copies go, and that the original requests are unaffected.

use std::sync::Mutex;

use weir_telemetry::metrics::SampleValue;

use crate::telemetry::metrics::registry::ProxyMetrics;
use crate::tests::upstream::load_balancing::start_gateway_from_yaml;
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

/// Starts a server that records its requests, and never responds.
async fn start_unresponsive_recording_upstream() -> (MockUpstream, Arc<Mutex<Vec<HttpMessage>>>) {
    let heard = Arc::new(Mutex::new(Vec::new()));
    let notes = Arc::clone(&heard);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let notes = Arc::clone(&notes);
        async move {
            while let Some(mut request) = peer.read_head().await {
                let length = request.header("content-length");
                let length = length.map_or(0, |length| length.parse().unwrap());
                request.body = peer.read_exact(length).await;
                notes.lock().unwrap().push(request);
            }
        }
    })
    .await;
    (upstream, heard)
}

/// Starts a gateway whose route forwards to `app`, with the mirror settings `more` for `shadow`.
fn mirroring_gateway(app: SocketAddr, shadow: SocketAddr, more: &str) -> Gateway {
    start_gateway_from_yaml(&format!(
        "upstreams:\n  - {{name: app, targets: ['http://{app}']}}\n  \
         - {{name: shadow, targets: ['http://{shadow}'], retries: {{body_bytes_max: 5}}}}\n\
         routes:\n  - {{name: r, upstream: app, {more}}}\n"
    ))
}

/// Returns the numbers of mirrored and of skipped requests.
fn mirrored_and_skipped_counts(gateway: &Gateway) -> [u64; 2] {
    ["mirrored_requests", "mirrored_requests_refused"].map(|name| {
        let metric = ProxyMetrics::METRICS.iter().find(|metric| metric.name == name);
        let mut count = 0;
        metric.unwrap().read(gateway.shared.metrics(), |_, value| {
            if let SampleValue::Whole(value) = value {
                count = value;
            }
        });
        count
    })
}

#[tokio::test]
async fn a_mirror_gets_what_the_upstream_gets_and_nobody_waits_for_it() {
    let (app, (shadow, heard)) = (
        MockUpstream::spawn_echo().await,
        start_unresponsive_recording_upstream().await,
    );
    let more = "mirror: shadow, rewrite: {path: /new}, request_headers: {set: {X-A: b}}";
    let gateway = mirroring_gateway(app.address, shadow.address, more);
    with_timeout(async {
        let post = "POST /old?q HTTP/1.1\r\nHost: h.test\r\nContent-Length: 5\r\n\r\nhello";
        let response = gateway.send_request(post).await;
        assert_eq!(response.status(), 200);
        eventually("the mirror has it", async || !heard.lock().unwrap().is_empty()).await;
        let copy = heard.lock().unwrap().remove(0);
        let copy = format!("{}{}", copy.head, copy.body_text());
        let mut lines: Vec<_> = copy.lines().collect();
        let mut expected: Vec<_> = response.body_text().lines().collect();
        lines.sort_unstable();
        expected.sort_unstable();
        assert_eq!(lines, expected);
        assert!(copy.starts_with("POST /new?q "), "{copy}");
    })
    .await;
}

#[tokio::test]
async fn chunks_are_copied_as_a_whole_and_what_is_larger_than_is_kept_is_not_copied() {
    let (app, (shadow, heard)) = (
        MockUpstream::spawn(|mut peer, _| async move {
            while peer.read_head().await.is_some() {
                while peer.read_chunk().await.is_some() {}
                assert_eq!(peer.read_exact(2).await, b"\r\n");
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
            }
        })
        .await,
        start_unresponsive_recording_upstream().await,
    );
    let gateway = mirroring_gateway(app.address, shadow.address, "mirror: [shadow]");
    let head = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
    with_timeout(async {
        for chunks in [
            "3\r\nsix\r\n3\r\nsix\r\n0\r\n\r\n",
            "2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n",
        ] {
            assert_eq!(
                gateway.send_request(&format!("{head}{chunks}")).await.status(),
                200
            );
        }
        eventually("one is copied, and one is not", async || {
            mirrored_and_skipped_counts(&gateway) == [1, 1]
        })
        .await;
        eventually("the mirror has it", async || !heard.lock().unwrap().is_empty()).await;
    })
    .await;
    assert_eq!(heard.lock().unwrap()[0].body_text(), "hello");
}

#[tokio::test]
async fn a_mirror_that_hangs_or_is_gone_harms_no_request_and_gets_no_more_than_so_many() {
    let app = MockUpstream::spawn_echo().await;
    let (shadow, heard) = start_unresponsive_recording_upstream().await;
    let gateway = mirroring_gateway(app.address, shadow.address, "mirror: {upstream: shadow}");
    with_timeout(async {
        let mut client = gateway.connect().await;
        for _ in 0..110 {
            client.send(GET).await;
            assert_eq!(client.read_message().await.status(), 200);
        }
        eventually("all but ten are copied", async || {
            mirrored_and_skipped_counts(&gateway) == [100, 10]
        })
        .await;
        eventually("the mirror has them", async || heard.lock().unwrap().len() == 100).await;
    })
    .await;
    let gateway = mirroring_gateway(app.address, closed_port_address().await, "mirror: shadow");
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
}

#[tokio::test]
async fn a_mirror_gets_its_share_and_its_answers_are_read_so_that_connections_stay() {
    let (app, shadow) = (MockUpstream::spawn_echo().await, MockUpstream::spawn_echo().await);
    for (share, least, most) in [("0", 0, 0), ("1", 20, 20), ("0.5", 1, 19)] {
        let more = format!("mirror: [{{upstream: shadow, share: {share}}}]");
        let gateway = mirroring_gateway(app.address, shadow.address, &more);
        let before = shadow.connection_count();
        with_timeout(async {
            for asked in 1..=20 {
                assert_eq!(gateway.send_request(GET).await.status(), 200);
                if share == "1" {
                    let is_over = async || {
                        mirrored_and_skipped_counts(&gateway)[0] == asked
                            && gateway.metrics().upstreams[1].in_flight == 0
                    };
                    eventually("the copy is answered", is_over).await;
                }
            }
        })
        .await;
        let [sent, refused] = mirrored_and_skipped_counts(&gateway);
        assert!((least..=most).contains(&sent) && refused == 0, "{share}: {sent}");
        if share == "1" {
            assert_eq!(shadow.connection_count() - before, 1);
        }
    }
}
