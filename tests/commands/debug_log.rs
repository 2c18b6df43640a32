//! The debug log of a running node explains each request, contains no secrets, and follows a reloaded filter.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::thread;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::node::{Node, exchange, wait_until};

/// A substring of every secret in these tests.
const SECRET: &str = "hush";

/// The node's configuration. The consumer's API key is `alice-paid-key`. Nothing listens on port 1.
const CONFIG: &str = "
node_id: a
listen: 127.0.0.1:0
admin: {listen: 127.0.0.1:0}
proxy: {workers: 1}
ratelimit:
  listen: 127.0.0.1:0
  domains: [{domain: edge, descriptors: [{key: token, windows: [5/year]}]}]
consumers:
  - {name: alice, keys: 'sha256:36e2ae9bbf84da6f3a5db617e8fe54b0c8486474616059d76d5e7ff1cd26a6b3'}
upstreams:
  - {name: app, targets: ['http://UPSTREAM'], retries: {tries: 2, on: [503]}}
  - {name: down, targets: ['http://127.0.0.1:1'], retries: {tries: 2}}
routes:
  - {name: shop, path_prefix: /shop, upstream: app, auth: {from: ['header:x-api-key', 'query:key']}}
  - {name: staff, path_prefix: /staff, upstream: app, auth: {from: ['header:x-api-key'], deny: ['consumer:alice']}}
  - {name: busy, path_prefix: /busy, upstream: app}
  - {name: down, path_prefix: /down, upstream: down}
  - {name: closed, path_prefix: /closed, upstreams: [{status: 503, weight: 1}]}
rules:
  - {name: tenant, route: shop, by: 'header:x-tenant', windows: [1/year], deny: ['header:x-tenant=hush-banned']}
  - {name: trial, route: busy, by: all, windows: [1/year], shadow: true}
";

const ALICE: &str = "X-Api-Key: alice-paid-key\r\n";

/// A node with [`CONFIG`].
struct LoggingNode {
    node: Node,
    config: String,
    service: SocketAddr,
}

impl LoggingNode {
    /// Starts a node with the given `log` section.
    fn start(log: &str) -> Self {
        let config = CONFIG.replace("UPSTREAM", &upstream().to_string());
        let node = Node::with(format!("{config}log: {log}\n"), &[]);
        Self {
            service: node.address_after("ratelimit "),
            node,
            config,
        }
    }

    fn json() -> Self {
        Self::start("{filter: debug, json: true}")
    }

    /// Returns the log, including all events so far. Events are written asynchronously, so this triggers a marker event and
    /// waits until the marker appears.
    fn log(&self) -> String {
        self.await_event("received SIGUSR1", || self.node.signal(Signal::USR1));
        self.node.log()
    }

    /// Calls `cause`, and waits until the log has `event` once more.
    fn await_event(&self, event: &str, cause: impl FnOnce()) {
        let count = || self.node.log().matches(event).count();
        let before = count();
        cause();
        wait_until(&format!("`{event}` is logged"), || count() > before);
    }

    /// Sends a request to the proxy, and returns the ID of the response.
    fn get(&self, target: &str, headers: &str) -> String {
        let response = send(self.node.listen, target, headers).to_lowercase();
        let (_, rest) = response.split_once("\r\nx-request-id: ").unwrap();
        rest.lines().next().unwrap().to_owned()
    }

    /// Asserts that the events of a request are `expected`, in order. Events may have additional fields.
    #[track_caller]
    fn assert_events(&self, request_id: &str, expected: &[Value]) {
        let log = self.log();
        let lines = log.lines().filter(|line| line.contains(request_id));
        let events: Vec<Value> = lines
            .map(|line| serde_json::from_str::<Value>(line).unwrap()["fields"].take())
            .collect();
        let matches = |(event, expected): (&Value, &Value)| {
            let mut fields = expected.as_object().unwrap().iter();
            event["request_id"] == request_id && fields.all(|(name, value)| event[name] == *value)
        };
        assert!(
            events.len() == expected.len() && events.iter().zip(expected).all(matches),
            "{events:#?}"
        );
    }

    fn reload(&self, log: &str) {
        let yaml = format!("{}log: {log}\n", self.config);
        self.await_event("configuration reloaded", || self.node.reload(&yaml));
    }
}

/// Starts a server that returns 503 for `/busy` and 200 for other paths.
fn upstream() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let status = if head.contains("/busy") { 503 } else { 200 };
            let response = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
            let _ = stream.write_all(response.as_bytes());
        }
    });
    address
}

fn send(address: SocketAddr, target: &str, headers: &str) -> String {
    let headers = format!("Host: localhost\r\n{headers}");
    exchange(Ipv4Addr::LOCALHOST, address, &format!("GET {target}"), &headers)
}

#[test]
fn admitted_and_denied_requests_log_route_consumer_decision_endpoint_and_status() {
    let node = LoggingNode::json();
    let headers = format!("{ALICE}X-Tenant: t\r\n");
    let start = [
        json!({"message": "request received", "client": "127.0.0.1", "method": "GET", "path": "/shop"}),
        json!({"message": "route matched", "route": "shop"}),
        json!({"message": "consumer identified", "consumer": "alice"}),
    ];
    let admitted = [
        json!({"rule": "tenant", "outcome": "admitted", "window": "year", "limit": 1, "remaining": 0}),
        json!({"message": "endpoint selected", "upstream": "app"}),
        json!({"message": "request finished", "status": 200, "source": "upstream"}),
    ];
    node.assert_events(
        &node.get("/shop?a=b", &headers),
        &[&start[..], &admitted].concat(),
    );
    let denied = [
        json!({"rule": "tenant", "outcome": "denied", "reason": "limit", "remaining": 0}),
        json!({"status": 429, "source": "weir"}),
    ];
    node.assert_events(&node.get("/shop", &headers), &[&start[..], &denied].concat());
    let listed = [
        json!({"rule": "tenant", "outcome": "denied", "reason": "deny-list"}),
        json!({"status": 403}),
    ];
    let id = node.get("/shop", &format!("{ALICE}X-Tenant: hush-banned\r\n"));
    node.assert_events(&id, &[&start[..], &listed].concat());
}

#[test]
fn requests_that_weir_rejects_log_the_reason() {
    let node = LoggingNode::json();
    let received = || json!({"message": "request received"});
    node.assert_events(
        &node.get("/nowhere", ""),
        &[
            received(),
            json!({"message": "no route matched", "host": "localhost"}),
            json!({"status": 404, "source": "weir"}),
        ],
    );
    node.assert_events(
        &node.get("/shop", ""),
        &[
            received(),
            json!({"route": "shop"}),
            json!({"status": 401, "reason": "No API key found in request"}),
        ],
    );
    node.assert_events(
        &node.get("/staff", ALICE),
        &[
            received(),
            json!({"route": "staff"}),
            json!({"consumer": "alice"}),
            json!({"status": 403, "reason": "You cannot consume this service"}),
        ],
    );
    node.assert_events(
        &node.get("/closed", ""),
        &[
            received(),
            json!({"route": "closed"}),
            json!({"message": "no rate limit applied"}),
            json!({"status": 503, "reason": "no upstream available for this route"}),
        ],
    );
}

#[test]
fn retries_and_shadow_denials_log_their_reason() {
    let node = LoggingNode::json();
    node.get("/busy", "");
    node.assert_events(
        &node.get("/busy", ""),
        &[
            json!({"path": "/busy"}),
            json!({"route": "busy"}),
            json!({"rule": "trial", "outcome": "shadow-denied"}),
            json!({"message": "endpoint selected"}),
            json!({"message": "retrying request", "reason": "status 503"}),
            json!({"message": "endpoint selected"}),
            json!({"status": 503, "source": "upstream"}),
        ],
    );
    let selected = || json!({"message": "endpoint selected", "endpoint": "127.0.0.1:1"});
    node.assert_events(
        &node.get("/down", ""),
        &[
            json!({"path": "/down"}),
            json!({"route": "down"}),
            json!({"message": "no rate limit applied"}),
            selected(),
            json!({"message": "retrying request", "endpoint": "127.0.0.1:1"}),
            selected(),
            json!({"status": 502, "reason": "failed to connect to the upstream"}),
        ],
    );
    assert!(node.log().contains(r#""reason":"connection failed: "#));
}

#[test]
fn the_rate_limit_service_logs_its_decisions() {
    let node = LoggingNode::json();
    let check = "/v1/check?rule=tenant&key=t";
    send(node.service, check, "");
    node.assert_events(
        "ratelimit-1",
        &[
            json!({"rule": "tenant", "outcome": "admitted", "remaining": 0}),
            json!({"status": 200}),
        ],
    );
    send(node.service, check, "X-Request-Id: from-nginx\r\n");
    node.assert_events(
        "from-nginx",
        &[
            json!({"rule": "tenant", "outcome": "denied", "reason": "limit"}),
            json!({"status": 429}),
        ],
    );
    send(node.service, "/v1/check?rule=unknown", "");
    node.assert_events("ratelimit-2", &[json!({"status": 404})]);
    send(
        node.service,
        "/v1/check?domain=other&entry=path:/&entry=user:a",
        "",
    );
    node.assert_events(
        "ratelimit-3",
        &[
            json!({"domain": "other", "keys": "path,user", "outcome": "no-limit"}),
            json!({"status": 200}),
        ],
    );
}

#[test]
fn credentials_query_strings_and_limit_keys_are_never_logged() {
    let node = LoggingNode::start("{filter: debug}");
    let headers = "Authorization: Bearer hush\r\nCookie: session=hush\r\nX-Tenant: hush\r\n";
    let targets = [
        "/shop?key=alice-paid-key&a=hush",
        "/shop?key=alice-paid-key&a=hush",
        "/shop?key=hush",
        "/nowhere?hush",
        "/busy?hush",
        "/down?hush",
        "http://user:hush@localhost/nowhere",
    ];
    for target in targets {
        node.get(target, headers);
    }
    node.get("/shop", "X-Api-Key: hush\r\n");
    node.get("/shop", &format!("{ALICE}X-Tenant: hush-banned\r\n"));
    let checks = [
        "rule=tenant&key=hush",
        "rule=tenant",
        "domain=edge&entry=token:hush",
        "hush",
    ];
    for query in checks {
        send(
            node.service,
            &format!("/v1/check?{query}"),
            "X-Weir-Key: hush\r\n",
        );
    }
    let log = node.log();
    let requests = targets.len() + 2 + checks.len();
    assert_eq!(log.matches("request finished").count(), requests, "{log}");
    assert!(!log.contains(SECRET) && !log.contains("alice-paid-key"), "{log}");
}

#[test]
fn client_text_cannot_forge_fields_or_lines_and_is_truncated() {
    let node = LoggingNode::start("{filter: debug}");
    node.get("/a%0D%0Aforged", "");
    node.get(&format!("/{}", "x".repeat(2_000)), "");
    send(node.service, "/v1/check", "X-Request-Id: a\"status=200\r\n");
    send(node.service, "/v1/check", "X-Request-Id: a\tforged\r\n");
    let log = node.log();
    assert!(log.contains(r#"path="/a%0D%0Aforged""#), "{log}");
    assert!(log.contains(r#"request_id="a\"status=200" status=400"#), "{log}");
    assert_eq!(log.matches("forged").count(), 1, "{log}");
    assert!(log.contains(&"x".repeat(200)) && !log.contains(&"x".repeat(300)));
}

#[test]
fn a_reload_enables_and_disables_the_events() {
    let node = LoggingNode::start("{filter: info}");
    let is_logged = || {
        let id = node.get("/nowhere", "");
        node.log().contains(&id)
    };
    assert!(!is_logged());
    node.reload("{filter: 'info,weir::request=debug'}");
    assert!(is_logged());
    node.reload("{filter: info}");
    assert!(!is_logged());
}
