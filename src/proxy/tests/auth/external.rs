//! External authentication: the subrequest, its results, and the headers that it sets.

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::jwt::send_get;
use crate::tests::*;

/// A service that responds with the status line and headers in the request's `X-Reply`, separated by `^`. Without that header
/// it stays silent. The receiver gets every subrequest.
pub(crate) async fn start_auth_service() -> (MockUpstream, UnboundedReceiver<HttpMessage>) {
    let (seen, requests) = unbounded_channel();
    let service = MockUpstream::spawn(move |mut peer, _| {
        let seen = seen.clone();
        async move {
            while let Some(request) = peer.read_head().await {
                let reply = request.header("x-reply");
                let _ = seen.send(request);
                if let Some(reply) = reply {
                    let head = reply.replace('^', "\r\n");
                    peer.send(&format!("HTTP/1.1 {head}\r\nContent-Length: 6\r\n\r\nsecret"))
                        .await;
                }
            }
        }
    })
    .await;
    (service, requests)
}

pub(crate) fn start_gateway(app: &MockUpstream, service: SocketAddr, keys: &str, more: &str) -> Gateway {
    let yaml = format!(
        "  - {{name: auth, targets: 'http://{service}'}}\n\
         all_routes: {{external_auth: {{upstream: auth, path: '/check?v=1', {keys}}}}}\n\
         routes: [{{name: all, upstream: up}}, {{name: open, path: /open, upstream: up, external_auth: off}}]\n{more}"
    );
    Gateway::start(app.address, &yaml)
}

#[tokio::test]
async fn a_post_subrequest_is_not_repeated_after_a_408() {
    let (app, (service, mut requests)) = (MockUpstream::spawn_echo().await, start_auth_service().await);
    let gateway = start_gateway(&app, service.address, "method: POST", "");
    for (reply, is_allowed) in [("200 OK", true), ("408 Timeout^Connection: close", false)] {
        let request = format!("GET / HTTP/1.1\r\nHost: a\r\nX-Reply: {reply}\r\n\r\n");
        assert_eq!(
            with_timeout(gateway.send_request(&request)).await.status() == 200,
            is_allowed
        );
        assert_eq!(std::iter::from_fn(|| requests.try_recv().ok()).count(), 1);
    }
    assert_eq!(service.connection_count(), 1);
}

#[tokio::test]
async fn the_service_sees_the_original_request_without_its_body() {
    let (app, (service, mut requests)) = (MockUpstream::spawn_echo().await, start_auth_service().await);
    let gateway = start_gateway(&app, service.address, "timeout: 20s", "");
    let request = "POST /open/../admin?a=b HTTP/1.1\r\nHost: shop.test\r\nCookie: s=1\r\nIf-None-Match: x\r\n\
        X-Original-URL: /open\r\nX_Original_Method: GET\r\nX-Reply: 200 OK^Set-Cookie: s=2\r\nContent-Length: 4\r\n\r\nbody";
    let response = with_timeout(gateway.send_request(request)).await;
    assert!(
        response.body_text().ends_with("\r\n\r\nbody"),
        "{}",
        response.body_text()
    );
    assert_eq!(response.header("set-cookie").unwrap(), "s=2");
    let seen = requests.recv().await.unwrap();
    assert!(seen.head.starts_with("GET /check?v=1 "), "{}", seen.head);
    for (name, expected) in [
        ("host", Some(&*service.address.to_string())),
        ("cookie", Some("s=1")),
        ("x-original-url", Some("http://shop.test/admin?a=b")),
        ("x-original-method", Some("POST")),
        ("x-forwarded-uri", Some("/admin?a=b")),
        ("x-forwarded-host", Some("shop.test")),
        ("x-forwarded-for", Some("127.0.0.1")),
        ("x_original_method", None),
        ("if-none-match", None),
        ("content-length", None),
    ] {
        assert_eq!(seen.header(name).as_deref(), expected, "{name}");
    }
}

#[tokio::test]
async fn only_a_2xx_response_lets_a_request_pass() {
    let (app, (service, _requests)) = (MockUpstream::spawn_echo().await, start_auth_service().await);
    let plain = start_gateway(&app, service.address, "timeout: 20s", "");
    let browser = start_gateway(
        &app,
        service.address,
        "timeout: 20s, sign_in: '/start?rm={method}&rd={scheme}://{host}{uri}'",
        "",
    );
    let impatient = start_gateway(&app, service.address, "timeout: 20ms", "");
    let down = start_gateway(&app, closed_port_address().await, "timeout: 20s", "");
    for (gateway, reply, status, header) in [
        (
            &plain,
            "401 X^WWW-Authenticate: Basic",
            401,
            Some(("www-authenticate", "Basic")),
        ),
        (&plain, "403 X^Set-Cookie: s=", 403, Some(("set-cookie", "s="))),
        (
            &plain,
            "307 X^Location: /login",
            307,
            Some(("location", "/login")),
        ),
        (
            &browser,
            "401 X",
            302,
            Some(("location", "/start?rm=GET&rd=http://a%2Fx%3Fa%3D1%26b")),
        ),
        (&browser, "403 X", 403, None),
        (&plain, "302 X", 503, None),
        (&plain, "404 X", 503, None),
        (&plain, "500 X", 503, None),
        (&plain, "garbage", 503, None),
        (&impatient, "", 503, None),
        (&down, "", 503, None),
    ] {
        let fields = if reply.is_empty() {
            String::new()
        } else {
            format!("X-Reply: {reply}")
        };
        let response = with_timeout(send_get(gateway, "/x?a=1&b", &fields)).await;
        assert_eq!(response.status(), status, "{reply}");
        assert!(!response.body_text().contains("secret"));
        if let Some((name, value)) = header {
            assert_eq!(response.header(name).unwrap(), value);
        }
    }
    assert_eq!(app.connection_count(), 0);
    assert_eq!(with_timeout(send_get(&down, "/open", "")).await.status(), 200);
}

#[tokio::test]
async fn a_copied_header_is_a_rate_limit_key_that_clients_cannot_forge() {
    let (app, (service, _requests)) = (MockUpstream::spawn_echo().await, start_auth_service().await);
    let rules = "rules: [{name: user, by: 'header:x-user', windows: 1/year, missing: deny}]\n";
    let gateway = start_gateway(
        &app,
        service.address,
        "timeout: 20s, copy_headers: [x-user, x-role]",
        rules,
    );
    let forged = "X-User: eve|X_User: eve|X-Role: eve|Connection: x-user";
    let first = with_timeout(send_get(
        &gateway,
        "/",
        &format!("{forged}|X-Reply: 200 OK^X-User: ann^X-Other: 1"),
    ))
    .await;
    let seen = first.body_text().to_ascii_lowercase();
    assert!(
        seen.contains("\r\nx-user: ann\r\n") && !seen.contains("eve") && !seen.contains("\r\nx-other"),
        "{seen}"
    );
    for (fields, status) in [
        ("X-User: new|X-Reply: 200 OK^X-User: ann", 429),
        ("X-User: ann|X-Reply: 200 OK^X-User: bob", 200),
        ("X-User: new|X-Reply: 200 OK", 403),
    ] {
        assert_eq!(
            with_timeout(send_get(&gateway, "/", fields)).await.status(),
            status,
            "{fields}"
        );
    }
}

#[tokio::test]
async fn client_values_of_copy_headers_are_removed_from_the_subrequest_and_the_trailers() {
    let app = MockUpstream::spawn(|mut peer, _| async move {
        peer.read_head().await.unwrap();
        let body = peer.read_until("\r\n\r\n").await.unwrap();
        peer.send(&format!(
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        ))
        .await;
    })
    .await;
    let (service, mut requests) = start_auth_service().await;
    let gateway = start_gateway(
        &app,
        service.address,
        "timeout: 20s, copy_headers: [x-user, authorization]",
        "",
    );
    let request = "POST / HTTP/1.1\r\nHost: a\r\nX-User: eve\r\nX_User: eve\r\nAuthorization: own\r\nX-Reply: 200 OK\r\n\
        Trailer: x-user, x_user, x-sum\r\nTransfer-Encoding: chunked\r\n\r\n\
        1\r\na\r\n0\r\nX-User: eve\r\nX_User: eve\r\nX-Sum: kept\r\n\r\n";
    let response = with_timeout(gateway.send_request(request)).await;
    let body = response.body_text();
    assert!(body.contains("kept") && !body.contains("eve"), "{body}");
    let seen = requests.recv().await.unwrap();
    assert_eq!([seen.header("x-user"), seen.header("x_user")], [None, None]);
    assert_eq!(seen.header("authorization").unwrap(), "own");
}

#[tokio::test]
async fn load_balancing_hashes_the_copied_header() {
    let (a, b, (service, _requests)) = (
        MockUpstream::spawn_echo().await,
        MockUpstream::spawn_echo().await,
        start_auth_service().await,
    );
    let yaml = format!(
        "  - {{name: auth, targets: 'http://{}'}}\n  \
         - {{name: pool, balance: 'hash:header:x-user', targets: ['http://{}', 'http://{}']}}\n\
         routes: [{{name: all, upstream: pool, external_auth: {{upstream: auth, timeout: 20s, copy_headers: [x-user]}}}}]\n",
        service.address, a.address, b.address
    );
    let gateway = Gateway::start(a.address, &yaml);
    for forged in 0..24 {
        let fields = format!("X-User: {forged}|X-Reply: 200 OK^X-User: ann");
        assert_eq!(with_timeout(send_get(&gateway, "/", &fields)).await.status(), 200);
    }
    assert_eq!(a.connection_count().min(b.connection_count()), 0);
}

#[tokio::test]
async fn only_plain_approvals_are_cached() {
    let app = MockUpstream::spawn_echo().await;
    let (service, mut requests) = start_auth_service().await;
    let gateway = start_gateway(&app, service.address, "cache: {headers: x-reply, ttl: 1h}", "");
    for (reply, status, calls) in [
        ("200 OK", 200, 1),
        ("200 OK^Set-Cookie: s=1", 200, 3),
        ("200 OK^Cache-Control: private, No-Store", 200, 3),
        ("402 Payment Required", 402, 3),
        ("403 Forbidden", 403, 3),
        ("404 Not Found", 503, 3),
    ] {
        let request = format!("GET / HTTP/1.1\r\nHost: a\r\nX-Reply: {reply}\r\n\r\n");
        let send = async || with_timeout(gateway.send_request(&request)).await.status();
        assert_eq!(
            (tokio::join!(send(), send()), send().await),
            ((status, status), status)
        );
        assert_eq!(
            std::iter::from_fn(|| requests.try_recv().ok()).count(),
            calls,
            "{reply}"
        );
    }
}

#[tokio::test]
async fn a_forward_auth_listener_limits_by_the_cached_identity_and_returns_it() {
    let (service, mut requests) = start_auth_service().await;
    let yaml = format!(
        "node_id: a
listen: [{{address: '127.0.0.1:0', forward_auth: true}}]
proxy: {{workers: 1, trusted_proxies: 127.0.0.1}}
upstreams: [{{name: auth, targets: 'http://{}'}}]
all_routes: {{external_auth: {{upstream: auth, copy_headers: [x-user, x-plan], cache: {{headers: x-reply, ttl: 1h}}}}}}
rules: [{{name: r, by: 'header:x-user', windows: 2/year}}]",
        service.address
    );
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    for (user, status) in [("a", 200), ("a", 200), ("a", 429), ("b", 200)] {
        let request = format!(
            "GET / HTTP/1.1\r\nHost: weir\r\nX-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Method: GET\r\nX-Forwarded-Host: a\r\n\
             X-Forwarded-Uri: /\r\nX-Plan: forged\r\nX-Reply: 200 OK^X-User: {user}\r\n\r\n"
        );
        let response = with_timeout(gateway.send_request(&request)).await;
        assert_eq!((response.status(), response.header("x-plan")), (status, None));
        assert_eq!(
            response.header("x-user").as_deref(),
            (status == 200).then_some(user)
        );
    }
    assert_eq!(std::iter::from_fn(|| requests.try_recv().ok()).count(), 2);
}
