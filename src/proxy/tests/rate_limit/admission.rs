//! The effect of rate limits on requests.

use std::sync::Mutex;

use weir_kong::{SyncPolicyMapping, convert};

use crate::tests::*;

const GET: &str = "GET /p HTTP/1.1\r\nHost: a\r\n\r\n";

/// Returns a rule that allows two requests in a window longer than any test.
fn two_per_year_rule_yaml(by: &str) -> String {
    format!("rules:\n  - name: r\n    by: {by}\n    windows: [2/year]\n")
}

#[tokio::test]
async fn the_request_over_the_limit_is_denied_in_kongs_words_and_never_goes_upstream() {
    let asked = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&asked);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let counter = Arc::clone(&counter);
        async move {
            while peer.read_head().await.is_some() {
                counter.fetch_add(1, SeqCst);
                peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
            }
        }
    })
    .await;
    let proxy = "proxy:\n  debug_headers: true\n";
    let up = format!(
        "upstreams:\n  - name: up\n    targets: [http://{}]\n",
        upstream.address
    );
    let gateway = Gateway::start_with_defaults(
        &format!("{proxy}{up}{}", two_per_year_rule_yaml("ip")),
        Arc::new(|| Box::pin(std::future::ready(()))),
    );
    with_timeout(async {
        for remaining in ["1", "0"] {
            let response = gateway.send_request(GET).await;
            assert_eq!(response.status(), 200);
            assert_eq!(response.header("x-ratelimit-limit-year").as_deref(), Some("2"));
            assert_eq!(
                response.header("x-ratelimit-remaining-year").as_deref(),
                Some(remaining)
            );
            assert_eq!(response.header("retry-after"), None);
            assert_eq!(response.header("x-weir-node").as_deref(), Some("n1"));
        }
        let denied = gateway.send_request(GET).await;
        assert_eq!(denied.status(), 429);
        assert_eq!(denied.body_json()["message"], "API rate limit exceeded");
        assert_eq!(denied.header("x-ratelimit-remaining-year").as_deref(), Some("0"));
        assert_eq!(denied.header("retry-after"), denied.header("ratelimit-reset"));
        let window = denied.header("x-weir-window").unwrap().parse::<u64>().unwrap();
        assert!(window > 0 && denied.header("x-weir-node").is_some());
        let html = gateway
            .send_request("GET / HTTP/1.1\r\nHost: a\r\nAccept: text/html\r\n\r\n")
            .await;
        assert!(html.body_text().contains("<h1>API rate limit exceeded</h1>"));
    })
    .await;
    let metrics = gateway.metrics();
    assert_eq!((metrics.admitted, metrics.denied), (2, 2));
    assert_eq!(asked.load(SeqCst), 2);
}

#[tokio::test]
async fn a_failed_upstream_does_not_hide_the_limits_and_hidden_limits_stay_hidden() {
    let refusing = closed_port_address().await;
    let response =
        with_timeout(Gateway::start(refusing, &two_per_year_rule_yaml("all")).send_request(GET)).await;
    assert_eq!(response.status(), 502);
    assert_eq!(response.header("ratelimit-remaining").as_deref(), Some("1"));

    let hidden = format!("limits:\n  hide_headers: true\n{}", two_per_year_rule_yaml("all"));
    let gateway = Gateway::start(refusing, &hidden);
    with_timeout(async {
        for status in [502, 502, 429] {
            let response = gateway.send_request(GET).await;
            assert_eq!(response.status(), status);
            let shown = ["ratelimit-limit", "x-ratelimit-limit-year", "retry-after"];
            assert!(
                shown.iter().all(|name| response.header(name).is_none()),
                "{}",
                response.head
            );
        }
    })
    .await;
}

#[tokio::test]
async fn each_rule_counts_by_what_it_names() {
    let upstream = MockUpstream::spawn_echo().await;
    let ask = |fields: &str, path: &str| format!("GET {path} HTTP/1.1\r\nHost: a\r\n{fields}\r\n");
    let statuses = async |gateway: &Gateway, requests: &[String]| {
        let mut statuses = Vec::new();
        for request in requests {
            statuses.push(gateway.send_request(request).await.status());
        }
        statuses
    };
    with_timeout(async {
        // Requests without the header are counted by address. Each header value has a separate counter.
        let gateway = Gateway::start(upstream.address, &two_per_year_rule_yaml("header:x-key"));
        let (a, b) = (ask("X-Key: a\r\n", "/"), ask("X-Key: b\r\n", "/"));
        let none = ask("", "/");
        let requests = [&a, &a, &a, &b, &none, &none, &none, &b].map(Clone::clone);
        assert_eq!(statuses(&gateway, &requests).await, [200, 200, 429, 200, 200, 200, 429, 200]);

        // An encoded path is the same path.
        let gateway = Gateway::start(upstream.address, &two_per_year_rule_yaml("path"));
        let requests = ["/p", "/%70", "/p?x=1", "/q"].map(|path| ask("", path));
        assert_eq!(statuses(&gateway, &requests).await, [200, 200, 429, 200]);

        // Only a trusted proxy may supply the client's address.
        let requests = ["203.0.113.1", "203.0.113.1", "203.0.113.1", "203.0.113.2"]
            .map(|client| ask(&format!("X-Forwarded-For: {client}\r\n"), "/"));
        let gateway = Gateway::start(upstream.address, &two_per_year_rule_yaml("ip"));
        assert_eq!(statuses(&gateway, &requests).await, [200, 200, 429, 429]);
        let yaml = format!(
            "proxy:\n  trusted_proxies: [127.0.0.0/8]\nupstreams:\n  - name: up\n    targets: [http://{}]\n{}",
            upstream.address,
            two_per_year_rule_yaml("ip")
        );
        let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
        assert_eq!(statuses(&gateway, &requests).await, [200, 200, 429, 200]);
    })
    .await;
}

#[tokio::test]
async fn clients_methods_routes_and_upstreams_are_counted_apart_only_by_the_rule_that_says_so() {
    let upstream = MockUpstream::spawn_echo().await;
    let address = upstream.address;
    let traffic = format!(
        "proxy:\n  trusted_proxies: [127.0.0.0/8]\nupstreams:\n  - {{name: one, targets: ['http://{address}']}}\n\
         \x20 - {{name: two, targets: ['http://{address}']}}\nroutes:\n  - {{name: a, path_prefix: /a, upstream: one}}\n\
         \x20 - {{name: b, path_prefix: /b, upstream: one}}\n  - {{name: c, path_prefix: /c, upstream: two}}\n"
    );
    // Each of these requests is compared with a first request, `GET /a` from client 1.
    let others = [
        ("GET", "/a", 2),
        ("POST", "/a", 1),
        ("GET", "/b", 1),
        ("GET", "/c", 1),
    ];
    for (by, expected) in [
        ("ip", [200, 429, 429, 429]),
        ("method", [429, 200, 429, 429]),
        ("route", [429, 429, 200, 200]),
        ("upstream", [429, 429, 429, 200]),
        ("all", [429, 429, 429, 429]),
    ] {
        let rule = format!("rules: [{{name: r, by: {by}, windows: [1/year]}}]\n");
        let gateway = Gateway::start_with_defaults(
            &format!("{traffic}{rule}"),
            Arc::new(|| Box::pin(std::future::ready(()))),
        );
        let ask = async |(method, path, client): (&str, &str, u8)| {
            let head = format!("{method} {path} HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n");
            let client = format!("X-Forwarded-For: 203.0.113.{client}\r\n\r\n");
            with_timeout(gateway.send_request(&format!("{head}{client}")))
                .await
                .status()
        };
        assert_eq!(ask(("GET", "/a", 1)).await, 200, "{by}");
        for (other, expected) in others.into_iter().zip(expected) {
            assert_eq!(ask(other).await, expected, "{by}: {other:?}");
        }
    }
}

#[tokio::test]
async fn a_rule_of_one_route_leaves_the_others_alone() {
    let upstream = MockUpstream::spawn_echo().await;
    let routes =
        "routes:\n  - name: all\n    upstream: up\n  - name: p\n    path_prefix: /p\n    upstream: up\n";
    let gateway = Gateway::start(
        upstream.address,
        &format!("{routes}{}    route: p\n", two_per_year_rule_yaml("route")),
    );
    with_timeout(async {
        for (path, status) in [("/p/1", 200), ("/p/2", 200), ("/p/3", 429), ("/q", 200)] {
            let response = gateway
                .send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            assert_eq!(
                (response.status(), response.header("ratelimit-limit").is_some()),
                (status, path != "/q")
            );
        }
    })
    .await;
}

#[tokio::test]
async fn peers_are_told_before_the_upstream_is_asked() {
    let order = Arc::new(Mutex::new(Vec::new()));
    let (announced, asked) = (Arc::clone(&order), Arc::clone(&order));
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let asked = Arc::clone(&asked);
        async move {
            peer.read_head().await;
            asked.lock().unwrap().push("asked");
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
        }
    })
    .await;
    let up = format!(
        "upstreams:\n  - name: up\n    targets: [http://{}]\n",
        upstream.address
    );
    let on_due: GossipWaker = Arc::new(move || {
        announced.lock().unwrap().push("announced");
        Box::pin(std::future::ready(()))
    });
    let gateway = Gateway::start_with_defaults(&format!("{up}{}", two_per_year_rule_yaml("ip")), on_due);
    assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
    assert_eq!(*order.lock().unwrap(), ["announced", "asked"]);
}

#[tokio::test]
async fn names_of_header_fields_are_written_as_kong_writes_them_if_asked() {
    let rule = "all_routes: {response_headers: {set: {demo: injected, X-API-Name: a}, always: true}}\n\
                rules:\n  - {name: r, by: ip, windows: [5/minute, 3/10s]}\n";
    let refusing = closed_port_address().await;
    let head = async |case: &str| {
        let upstream = format!("upstreams: [{{name: up, targets: ['http://{refusing}']}}]\n");
        let yaml = format!("proxy:\n  header_case: {case}\n{upstream}{rule}");
        let asked = "GET /p HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        with_timeout(
            Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
                .send_request(asked),
        )
        .await
        .head
    };
    let names = |head: &str| -> Vec<String> {
        let lines = head.lines().filter_map(|line| line.split_once(':'));
        lines.map(|(name, _)| name.to_owned()).collect()
    };
    let title = names(&head("title").await);
    for name in [
        "X-RateLimit-Limit-Minute",
        "X-RateLimit-Remaining-10",
        "RateLimit-Reset",
        "Content-Type",
        "Connection",
        "X-Request-Id",
        "demo",
        "X-API-Name",
    ] {
        assert!(title.iter().any(|found| found == name), "{name} in {title:?}");
    }
    let lower = names(&head("lower").await);
    assert!(lower.iter().all(|name| *name == name.to_lowercase()), "{lower:?}");
}

#[tokio::test]
async fn a_path_that_kong_counts_together_is_counted_so_over_all_that_its_plugin_is_for() {
    let upstream = MockUpstream::spawn_echo().await;
    let plugin = "plugins: [{name: rate-limiting, config: {year: 2, limit_by: path, path: /x}}]";
    let service = |name: &str, routes: &str| {
        format!(
            "- {{name: {name}, url: 'http://{}', routes: [{routes}]}}\n",
            upstream.address
        )
    };
    let services = [
        service(
            "s",
            &format!("{{name: a, hosts: [a]}}, {{name: own, hosts: [own], {plugin}}}"),
        ),
        service("t", "{name: b, hosts: [b]}"),
        service("u", "{name: c, hosts: [c]}, {name: d, hosts: [d]}")
            .replace("routes", &format!("{plugin}, routes")),
    ];
    let file = format!("_format_version: '3.0'\nservices:\n{}{plugin}", services.concat());
    let conversion = convert("kong.yml", &file, SyncPolicyMapping::Followed).unwrap();
    assert!(conversion.findings.is_empty(), "{:?}", conversion.findings);
    let proxy = "proxy: {workers: 1, trusted_proxies: [127.0.0.0/8], ";
    let yaml = conversion.yaml.replace("proxy: {", proxy);
    let yaml = format!("node_id: n1\nlisten: [127.0.0.1:0]\n{yaml}");
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        for (path, requests, expected) in [
            // A global limit has one counter for all services. Different encodings of a path count as the same path.
            (
                "/x",
                [("a", 1), ("b", 2), ("a", 3), ("b", 1)],
                [200, 200, 429, 429],
            ),
            // A service's limit has one counter for all routes of the service.
            (
                "/%78?y",
                [("c", 1), ("d", 2), ("c", 3), ("d", 1)],
                [200, 200, 429, 429],
            ),
            // A route's limit has a separate counter.
            (
                "/x",
                [("own", 1), ("own", 2), ("own", 3), ("own", 1)],
                [200, 200, 429, 429],
            ),
            // All other paths count by address.
            (
                "/x/",
                [("a", 1), ("b", 1), ("a", 1), ("b", 2)],
                [200, 200, 429, 200],
            ),
            (
                "/",
                [("c", 1), ("d", 1), ("c", 1), ("d", 2)],
                [200, 200, 429, 200],
            ),
        ] {
            for ((host, client), expected) in requests.into_iter().zip(expected) {
                let request = format!(
                    "GET {path} HTTP/1.1\r\nHost: {host}\r\nX-Forwarded-For: 192.0.2.{client}\r\n\r\n"
                );
                let answer = gateway.send_request(&request).await;
                assert_eq!(answer.status(), expected, "{path} of {host} for {client}\n{yaml}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn clients_get_kongs_headers_and_those_of_the_ietf_where_they_are_to_have_both() {
    let upstream = MockUpstream::spawn_echo().await;
    let both = format!("limits: {{headers: both}}\n{}", two_per_year_rule_yaml("ip"));
    let gateway = Gateway::start(upstream.address, &both);
    with_timeout(async {
        for (status, left) in [(200, "1"), (200, "0"), (429, "0")] {
            let response = gateway.send_request(GET).await;
            let field = |name: &str| {
                response
                    .header(name)
                    .unwrap_or_else(|| panic!("no {name}: {response:?}"))
            };
            assert_eq!(response.status(), status);
            assert_eq!(field("x-ratelimit-remaining-year"), left);
            assert_eq!(field("ratelimit-remaining"), left);
            let available = field("ratelimit");
            assert!(
                available.starts_with(&format!("\"r-year\";a={left};w=")),
                "{available}"
            );
            assert!(field("ratelimit-policy").starts_with("\"r-year\";q=2;w="));
        }
    })
    .await;
}
