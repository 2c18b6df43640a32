//! Weighted traffic splits between upstreams, and per-route timeouts.

use tokio::sync::Notify;

use crate::tests::access_log::{next_log_line, start_logged_from_yaml};
use crate::tests::upstream::load_balancing::{NamedUpstream, start_gateway_from_yaml};
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

/// Two upstreams, `a` and `b`, as lines of a configuration.
fn two_upstreams_yaml(a: SocketAddr, b: SocketAddr) -> String {
    format!(
        "upstreams:\n  - {{name: a, targets: ['http://{a}']}}\n  - {{name: b, targets: ['http://{b}']}}\n"
    )
}

#[tokio::test]
async fn requests_are_shared_by_weight_and_one_that_does_not_exist_answers_for_its_share() {
    let (a, b) = (NamedUpstream::start("a").await, NamedUpstream::start("b").await);
    let parts = "upstreams: [{name: a, weight: 30}, {name: b, weight: 10}, {weight: 10, status: 500}, {weight: 0, status: 503}]";
    let routes = format!("routes: [{{name: r, {parts}}}]\n");
    let gateway =
        start_gateway_from_yaml(&(two_upstreams_yaml(a.upstream.address, b.upstream.address) + &routes));
    let mut refused = 0;
    with_timeout(async {
        for _ in 0..20 {
            let response = gateway.send_request(GET).await;
            if response.status() == 500 {
                let message = "no upstream available for this route";
                assert_eq!(response.body_json()["message"], message);
                refused += 1;
            }
        }
    })
    .await;
    assert_eq!((a.request_count(), b.request_count(), refused), (12, 4, 4));
}

#[tokio::test]
async fn a_route_whose_upstreams_have_no_weight_answers_500() {
    let a = NamedUpstream::start("a").await;
    for parts in [
        "[]",
        "[{name: a, weight: 0}]",
        "[{name: a, weight: 0}, {name: b, weight: 0}]",
    ] {
        let routes = format!("routes: [{{name: r, upstreams: {parts}}}]\n");
        let gateway =
            start_gateway_from_yaml(&(two_upstreams_yaml(a.upstream.address, a.upstream.address) + &routes));
        assert_eq!(
            with_timeout(gateway.send_request(GET)).await.status(),
            500,
            "{parts}"
        );
    }
    assert_eq!(a.request_count(), 0);
}

#[tokio::test]
async fn one_of_several_upstreams_sees_changes_of_its_own_after_those_of_the_route() {
    let (a, b) = (MockUpstream::spawn_echo().await, MockUpstream::spawn_echo().await);
    let parts = "upstreams: [a, {name: b, request_headers: {set: {X-To: canary}, remove: X-Route}}]";
    let routes =
        format!("routes: [{{name: r, {parts}, request_headers: {{set: {{X-To: all, X-Route: r}}}}}}]\n");
    let gateway = start_gateway_from_yaml(&(two_upstreams_yaml(a.address, b.address) + &routes));
    let mut seen = Vec::new();
    with_timeout(async {
        for _ in 0..2 {
            let response = gateway.send_request(GET).await;
            let head = response.body_text().to_owned();
            let head = HttpMessage {
                head,
                body: Vec::new(),
            };
            seen.push((head.header("x-to").unwrap(), head.header("x-route")));
        }
    })
    .await;
    seen.sort();
    let expected = [
        ("all".to_owned(), Some("r".to_owned())),
        ("canary".to_owned(), None),
    ];
    assert_eq!(seen, expected);
}

#[tokio::test]
async fn limits_metrics_and_the_log_go_by_the_upstream_that_was_chosen() {
    let (a, b) = (NamedUpstream::start("a").await, NamedUpstream::start("b").await);
    let rules = "rules:\n  - {name: each, by: upstream, windows: 2/year}\n  - {name: b, upstream: b, windows: 1/year}\n";
    let routes = "routes: [{name: r, upstreams: [a, b]}]\n";
    let yaml = two_upstreams_yaml(a.upstream.address, b.upstream.address) + rules + routes;
    let (gateway, lines) = start_logged_from_yaml(&add_default_settings(&yaml));
    let mut served = Vec::new();
    with_timeout(async {
        for _ in 0..8 {
            let status = gateway.send_request(GET).await.status();
            let line = next_log_line(&lines);
            served.push((line["upstream"].as_str().unwrap().to_owned(), status));
        }
    })
    .await;
    served.sort();
    let expected = [
        ("a", 200),
        ("a", 200),
        ("a", 429),
        ("a", 429),
        ("b", 200),
        ("b", 429),
        ("b", 429),
        ("b", 429),
    ];
    let served: Vec<_> = served
        .iter()
        .map(|(name, status)| (name.as_str(), *status))
        .collect();
    assert_eq!(served, expected);
    let of = |name: &str| {
        let routes = gateway.metrics().routes;
        let found = routes
            .into_iter()
            .find(|route| route.upstream == name && route.route == "r");
        found.unwrap().responses
    };
    assert_eq!((of("a"), of("b")), ([0, 2, 0, 2, 0], [0, 1, 0, 3, 0]));
}

#[tokio::test]
async fn what_is_refused_before_it_has_an_upstream_takes_nobodys_turn() {
    let (a, b) = (NamedUpstream::start("a").await, NamedUpstream::start("b").await);
    let routes = "routes: [{name: r, upstreams: [a, b], user_agents: {deny: bad}}]\n";
    let gateway =
        start_gateway_from_yaml(&(two_upstreams_yaml(a.upstream.address, b.upstream.address) + routes));
    with_timeout(async {
        for _ in 0..4 {
            let refused = "GET / HTTP/1.1\r\nHost: a\r\nUser-Agent: bad\r\n\r\n";
            assert_eq!(gateway.send_request(refused).await.status(), 403);
            assert_eq!(gateway.send_request(GET).await.status(), 200);
        }
    })
    .await;
    assert_eq!((a.request_count(), b.request_count()), (2, 2));
}

#[tokio::test]
async fn a_route_may_give_its_upstream_less_time_or_all_that_it_takes() {
    let released = Arc::new(Notify::new());
    let waits = Arc::clone(&released);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let waits = Arc::clone(&waits);
        async move {
            while peer.read_head().await.is_some() {
                waits.notified().await;
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
            }
        }
    })
    .await;
    let routes = "routes:\n  - {name: short, path: /short, upstream: lenient, response_timeout: 100ms}\n  \
                  - {name: whole, path: /whole, upstream: lenient, total_timeout: 100ms}\n  \
                  - {name: patient, path: /patient, upstream: up, response_timeout: 0s, total_timeout: 0s}\n";
    let target = format!("http://{}", upstream.address);
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - {{name: up, targets: ['{target}'], response_timeout: 200ms, total_timeout: 300ms}}\n  \
         - {{name: lenient, targets: ['{target}'], response_timeout: 1m, total_timeout: 1m}}\n{routes}"
    ));
    let ask = async |path: &str| {
        gateway
            .send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
            .await
    };
    with_timeout(async {
        let mut patient = gateway.connect().await;
        patient.send("GET /patient HTTP/1.1\r\nHost: a\r\n\r\n").await;
        for (path, message) in [
            ("/short", "upstream response timeout"),
            ("/whole", "total request timeout exceeded"),
        ] {
            // By the last of these requests, the upstream's default timeout has elapsed for `/patient`.
            for _ in 0..4 {
                let response = ask(path).await;
                assert_eq!(
                    (response.status(), &response.body_json()["message"]),
                    (504, &message.into())
                );
            }
        }
        released.notify_waiters();
        assert_eq!(patient.read_message().await.status(), 200);
    })
    .await;
}

#[tokio::test]
async fn the_idle_timeout_of_a_route_overrides_that_of_its_upstream() {
    let released = Arc::new(tokio::sync::Semaphore::new(0));
    let waits = Arc::clone(&released);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let waits = Arc::clone(&waits);
        async move {
            peer.read_head().await;
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhalf")
                .await;
            if waits.acquire().await.is_ok() {
                peer.send("rest").await;
            }
        }
    })
    .await;
    let gateway = start_gateway_from_yaml(&format!(
        "upstreams:\n  - {{name: up, targets: ['http://{}'], idle_timeout: 20ms}}\nroutes:\n  \
         - {{name: long, path: /long, upstream: up, idle_timeout: 10m}}\n  \
         - {{name: never, path: /never, upstreams: [{{name: up, weight: 1}}, {{status: 500, weight: 0}}], idle_timeout: 0s}}\n  \
         - {{name: short, path: /short, upstream: up, idle_timeout: 200ms}}\n",
        upstream.address
    ));
    let begin = async |path: &str| {
        let mut client = gateway.connect().await;
        client
            .send(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
            .await;
        client.read_head().await.unwrap();
        assert_eq!(client.read_exact(4).await, b"half");
        client
    };
    with_timeout(async {
        let patient = [begin("/long").await, begin("/never").await];
        // By the time `/short` times out, the upstream's default timeout has elapsed for the other two requests.
        assert!(begin("/short").await.is_at_eof().await);
        released.add_permits(3);
        for mut client in patient {
            assert_eq!(client.read_exact(4).await, b"rest");
        }
    })
    .await;
}
