//! `hits.hold: false`.

use crate::tests::auth::jwt::send_get;
use crate::tests::*;

fn error_limit_rule_yaml(more: &str) -> String {
    format!("rules: [{{name: errors, windows: 2/year, hits: {{statuses: [4xx], hold: false}}, {more}}}]\n")
}

#[tokio::test]
async fn requests_in_flight_hold_nothing_and_every_error_counts_afterwards() {
    for more in ["", "algorithm: sliding", "ban: {after: 1/hour, for: 1h}"] {
        let (arrived, (release, released)) = (Arc::new(AtomicUsize::new(0)), watch::channel(false));
        let counter = Arc::clone(&arrived);
        let app = MockUpstream::spawn(move |mut peer, _| {
            let (counter, mut released) = (Arc::clone(&counter), released.clone());
            async move {
                while let Some(request) = peer.read_head().await {
                    counter.fetch_add(1, SeqCst);
                    released.wait_for(|it| *it).await.unwrap();
                    let status = &request.head[5..8];
                    peer.send(&format!("HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n"))
                        .await;
                }
            }
        })
        .await;
        let gateway = Gateway::start(app.address, &error_limit_rule_yaml(more));
        with_timeout(async {
            for (round, status) in [(1, 200), (2, 404)] {
                release.send_replace(false);
                let mut clients = Vec::new();
                for _ in 0..6 {
                    let mut client = gateway.connect().await;
                    client
                        .send(&format!("GET /{status} HTTP/1.1\r\nHost: a\r\n\r\n"))
                        .await;
                    clients.push(client);
                }
                eventually("all are in flight", async || arrived.load(SeqCst) == 6 * round).await;
                // A client that disconnects has caused no error.
                clients.pop();
                eventually("it has gone", async || gateway.metrics().in_flight == 5).await;
                release.send_replace(true);
                for mut client in clients {
                    let response = client.read_message().await;
                    assert_eq!(response.status(), status, "{more}");
                    let remaining = if status == 200 { "2" } else { "1" };
                    assert_eq!(response.header("ratelimit-remaining").as_deref(), Some(remaining));
                }
            }
            assert_eq!(send_get(&gateway, "/200", "").await.status(), 429);
            let key = gateway.shared.hasher().hash(
                &gateway
                    .shared
                    .config()
                    .limits
                    .ip_prefixes
                    .identity([127, 0, 0, 1].into()),
            );
            let nothing = weir_core::decide::Adjustment::Count(0);
            let usage = gateway
                .shared
                .limiter()
                .adjust(0, key, nothing, weir_telemetry::clock::wall_clock());
            assert_eq!(usage.used[..], [5]);
        })
        .await;
    }
}

#[tokio::test]
async fn failed_logins_count_without_a_hold() {
    let app = MockUpstream::spawn_echo().await;
    let consumers = format!("consumers: [{{name: a, keys: ['sha256:{}']}}]\n", "1".repeat(64));
    let gateway = Gateway::start(
        app.address,
        &format!(
            "{consumers}all_routes: {{auth: on}}\n{}",
            error_limit_rule_yaml("")
        ),
    );
    for (status, remaining) in [(401, "1"), (401, "0"), (429, "0")] {
        let response = with_timeout(send_get(&gateway, "/", "")).await;
        assert_eq!(
            (
                response.status(),
                response.header("ratelimit-remaining").as_deref()
            ),
            (status, Some(remaining))
        );
    }
}

#[test]
fn it_needs_a_cost_from_the_response_and_only_windows() {
    let read = |rule: &str| {
        Config::from_yaml(
            "test",
            &format!("node_id: a\nupstreams: [{{name: u, targets: 'http://a'}}]\n{rule}"),
        )
    };
    let config = read(&error_limit_rule_yaml("")).unwrap();
    assert_eq!(config.to_json()["rules"][0]["hits"]["hold"], false);
    assert_ne!(
        config.digest(),
        read(&error_limit_rule_yaml("").replace("false", "true"))
            .unwrap()
            .digest()
    );
    for wrong in [
        error_limit_rule_yaml("rate: 1/second"),
        error_limit_rule_yaml("concurrent: 1"),
        error_limit_rule_yaml("overrides: [{name: t, for: 10.0.0.1, rate: 1/second}]"),
        error_limit_rule_yaml("").replace("statuses: [4xx]", "all: 1"),
        error_limit_rule_yaml("").replace("statuses: [4xx]", "all: 1, usage: tokens"),
    ] {
        assert!(
            read(&wrong).unwrap_err().to_string().contains("hits.hold"),
            "{wrong}"
        );
    }
}
