//! Routes that read bodies: what they deny without reading, and how clients share the memory for unfinished bodies.

use bytes::Bytes;

use crate::tests::*;

const ROUTES: &str = "routes:
  - {name: form, path_prefix: /form, read_body: 64KiB, upstream: up}
  - {name: llm, path_prefix: /v1, llm: on, upstream: up}";
const PATHS: [&str; 2] = ["/form", "/v1/chat/completions"];
const BODY: &str = r#"{"model":"m","id":"ann"}"#;

fn start(upstream: &MockUpstream, more: &str) -> Gateway {
    let upstreams = format!(
        "upstreams: [{{name: up, targets: 'http://{}'}}]",
        upstream.address
    );
    let yaml = format!("proxy:\n  trusted_proxies: 127.0.0.1\n{upstreams}\n{ROUTES}\n{more}");
    Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

fn head(path: &str, client: &str, bytes: usize, more: &str) -> String {
    format!(
        "POST {path} HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: {client}\r\nContent-Length: {bytes}\r\n{more}\r\n"
    )
}

/// Sends the body only once the gateway asks for it. Returns whether it did, and the final status.
async fn post(gateway: &Gateway, path: &str, client: &str, headers: &str) -> (bool, u16) {
    with_timeout(async {
        let mut connection = gateway.connect().await;
        connection
            .send(&head(
                path,
                client,
                BODY.len(),
                &format!("Expect: 100-continue\r\n{headers}"),
            ))
            .await;
        match connection.read_message().await.status() {
            100 => {
                connection.send(BODY).await;
                (true, connection.read_message().await.status())
            }
            status => (false, status),
        }
    })
    .await
}

#[tokio::test]
async fn a_request_that_no_body_could_save_is_denied_unread() {
    let upstream = MockUpstream::spawn_echo().await;
    let rules = "limits: {explain_denials: true, deny: 192.0.2.1}
rules:
  - {name: field, by: 'body:id', windows: 99/year, deny: 192.0.2.2}
  - {name: address, windows: 2/year}";
    for path in PATHS {
        let gateway = start(&upstream, rules);
        for (client, expected) in [
            (1, (false, 403)),
            (2, (false, 403)),
            (3, (true, 200)),
            (3, (true, 200)),
            (3, (false, 429)),
            (4, (true, 200)),
        ] {
            assert_eq!(
                post(&gateway, path, &format!("192.0.2.{client}"), "").await,
                expected,
                "{path} {client}"
            );
        }
    }
    let gateway = start(&upstream, rules);
    let request = head(
        "/form",
        "192.0.2.3",
        9,
        "Expect: 100-continue\r\nContent-Encoding: gzip\r\n",
    );
    let response = with_timeout(gateway.send_request(&request)).await;
    assert_eq!(response.status(), 415);
    assert_eq!(
        response.header("x-weir-denied").unwrap(),
        r#""field";reason="unidentified""#
    );
}

#[tokio::test]
async fn a_body_can_still_select_a_plan_or_an_exemption() {
    let upstream = MockUpstream::spawn_echo().await;
    for (path, rules) in [
        (PATHS[0], "{name: r, windows: 1/year, exempt: 'body:id=ann'}"),
        (
            PATHS[0],
            "{name: r, windows: 1/year, overrides: [{name: o, for: 'body:id=ann', windows: 9/year}]}",
        ),
        (
            PATHS[1],
            "{name: r, windows: 1/year, overrides: [{name: o, for: 'model:m', windows: 9/year}]}",
        ),
    ] {
        let gateway = start(&upstream, &format!("rules: [{rules}]"));
        let other = head(path, "192.0.2.1", 13, "Content-Type: application/json\r\n") + r#"{"model":"x"}"#;
        for status in [200, 429] {
            assert_eq!(with_timeout(gateway.send_request(&other)).await.status(), status);
        }
        assert_eq!(
            post(&gateway, path, "192.0.2.1", "Content-Type: application/json\r\n").await,
            (true, 200),
            "{rules}"
        );
    }
}

#[tokio::test]
async fn a_request_over_its_limit_can_still_wait_in_a_queue() {
    let upstream = MockUpstream::spawn_echo().await;
    let rules = "rules: [{name: r, rate: 5/second, burst: 1, queue: {wait: 15s}}]";
    let gateway = start(&upstream, rules);
    for _ in 0..3 {
        assert_eq!(post(&gateway, "/form", "192.0.2.1", "").await, (true, 200));
    }
}

#[tokio::test]
async fn the_unfinished_bodies_of_one_client_leave_room_for_the_others() {
    const SHARE_BYTES: u64 = 1 << 20;
    const COUNT: u64 = 90;
    let upstream = MockUpstream::spawn_echo().await;
    for (path, is_http2, sent) in [
        (PATHS[0], false, 60_000),
        (PATHS[0], true, 0),
        (PATHS[1], false, 1),
        (PATHS[1], true, 60_000),
    ] {
        let gateway = start(&upstream, "");
        assert_eq!(post(&gateway, path, "192.0.2.1", "").await, (true, 200));
        let memory = gateway.shared.metrics().memory();
        memory.simulated_used_bytes.store(1, SeqCst);
        memory.configure(Some(8 * SHARE_BYTES));

        let (client, driver) = h2::client::handshake(gateway.connect().await.stream)
            .await
            .unwrap();
        let driver = tokio::spawn(driver);
        let (mut connections, mut streams) = (Vec::new(), Vec::new());
        for _ in 0..COUNT {
            if is_http2 {
                let request =
                    http::Request::post(format!("http://a{path}")).header("x-forwarded-for", "192.0.2.1");
                let (response, mut body) = client
                    .clone()
                    .send_request(request.body(()).unwrap(), false)
                    .unwrap();
                body.send_data(Bytes::from(vec![b' '; sent]), false).unwrap();
                streams.push((response, body));
            } else {
                let mut connection = gateway.connect().await;
                connection
                    .send(&(head(path, "192.0.2.1", 65_000, "") + &" ".repeat(sent)))
                    .await;
                connections.push(connection);
            }
        }
        // Each request counts at least 16 KiB.
        eventually("the client has used up its share", async || {
            gateway.shared.metrics().shed_for_memory() >= COUNT - 65
                && memory.waiting_body_bytes() <= SHARE_BYTES + (16 << 10)
        })
        .await;
        assert_eq!(post(&gateway, path, "192.0.2.2", "").await, (true, 200));

        driver.abort();
        drop((connections, streams));
        eventually("the memory is released", async || {
            memory.waiting_body_bytes() == 0
        })
        .await;
        assert_eq!(post(&gateway, path, "192.0.2.1", "").await, (true, 200));
    }
}
