//! Tests of JWTs, route access lists and bot detection.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;

use crate::tests::*;

const TOKENS_EXAMPLE: &str = include_str!("../../../../docs/examples/tokens.yaml");
const TOKEN_FIXTURES_JSON: &str = include_str!("../../../auth/jwt/tests/tokens.json");

/// A token with `claims`, signed with `secret`.
pub(crate) fn signed_jwt(secret: &str, claims: &str) -> String {
    let part = |text: &str| URL_SAFE_NO_PAD.encode(text);
    let message = format!("{}.{}", part(r#"{"alg":"HS256","typ":"JWT"}"#), part(claims));
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let signature = hmac::sign(&key, message.as_bytes());
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// Returns the fixture token that is signed with `algorithm`, and its JWK.
fn fixture_token_and_jwk(algorithm: &str) -> (String, serde_json::Value) {
    let all: serde_json::Value = serde_json::from_str(TOKEN_FIXTURES_JSON).unwrap();
    let mut signed_jwt = all["signed"].as_array().unwrap().iter();
    let one = signed_jwt.find(|one| one["algorithm"] == algorithm).unwrap();
    (one["token"].as_str().unwrap().to_owned(), one["jwk"].clone())
}

fn start_gateway(yaml: &str) -> Gateway {
    Gateway::start_from_yaml(yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

pub(crate) async fn send_get(gateway: &Gateway, path: &str, fields: &str) -> HttpMessage {
    let lines: String = fields
        .split('|')
        .filter(|line| !line.is_empty())
        .map(|line| format!("{line}\r\n"))
        .collect();
    gateway
        .send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n{lines}\r\n"))
        .await
}

/// Repeats a request until the status is not 503, and returns that status. On a slow machine, the gateway returns 503 while it
/// fetches the keys.
pub(crate) async fn first_non_503_status(gateway: &Gateway, path: &str, fields: &str) -> u16 {
    loop {
        match send_get(gateway, path, fields).await.status() {
            503 => tokio::task::yield_now().await,
            status => return status,
        }
    }
}

#[tokio::test]
async fn each_user_of_a_token_has_a_limit_and_only_the_staff_gets_in() {
    let upstream = MockUpstream::spawn_echo().await;
    let yaml = TOKENS_EXAMPLE
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:9000", &upstream.address.to_string())
        .replace("id.example.com", "id.example")
        .replace("/minute", "/month");
    let gateway = start_gateway(&yaml);
    let user = |secret: &str, name: &str, more: &str| {
        let claims = format!(r#"{{"iss":"https://shop.example.com/","sub":"{name}"{more}}}"#);
        format!("Authorization: Bearer {}", signed_jwt(secret, &claims))
    };
    let (staff, _) = fixture_token_and_jwk("ES256");
    let staff = format!("Authorization: Bearer {staff}");
    with_timeout(async {
        let ann = user("a-long-random-secret", "ann", "");
        for status in [200, 200, 200, 429] {
            assert_eq!(send_get(&gateway, "/", &ann).await.status(), status);
        }
        let bob = send_get(
            &gateway,
            "/",
            &user("the-one-before", "bob", r#","exp":99999999999"#),
        )
        .await;
        assert_eq!(bob.status(), 200);
        assert!(
            bob.body_text().contains("x-consumer-username: shop\r\n"),
            "{}",
            bob.body_text()
        );
        assert!(
            bob.body_text()
                .contains("x-credential-identifier: https://shop.example.com/\r\n"),
            "{}",
            bob.body_text()
        );
        for refused in [
            user("another", "eve", ""),
            user("a-long-random-secret", "eve", r#","exp":1000"#),
        ] {
            assert_eq!(send_get(&gateway, "/", &refused).await.status(), 401);
        }
        let refused = send_get(&gateway, "/admin", &user("the-one-before", "bob", "")).await;
        assert_eq!(
            (refused.status(), &refused.body_json()["message"]),
            (403, &"You cannot consume this service".into())
        );
        assert_eq!(send_get(&gateway, "/admin", &staff).await.status(), 200);
        let nobody = send_get(&gateway, "/admin", "").await;
        assert_eq!(
            (nobody.status(), &nobody.body_json()["message"]),
            (401, &"Unauthorized".into())
        );
    })
    .await;
}

#[tokio::test]
async fn keys_are_read_from_where_their_issuer_publishes_them() {
    let upstream = MockUpstream::spawn_echo().await;
    let (token, jwk) = fixture_token_and_jwk("RS256");
    let document = serde_json::json!({ "keys": [jwk] }).to_string();
    let issuer = MockUpstream::spawn(move |mut peer, _| {
        let document = document.clone();
        async move {
            while let Some(request) = peer.read_head().await {
                assert!(
                    request.head.starts_with("GET /jwks.json?a=b HTTP/1.1\r\n"),
                    "{}",
                    request.head
                );
                peer.send(&format!(
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{document}",
                    document.len()
                ))
                .await;
            }
        }
    })
    .await;
    let gateway = start_gateway(&format!(
        "node_id: a\nlisten: 127.0.0.1:0\nupstreams: [{{name: app, targets: ['http://{}']}}]\n\
         all_routes: {{auth: {{from: jwt, options_pass: true}}}}\nconsumers:\n- name: app\n  tokens:\n\
         \x20 - {{issuer: 'https://id.example/', jwks: 'http://{}/jwks.json?a=b'}}\n",
        upstream.address, issuer.address
    ));
    let ours = format!("Authorization: Bearer {token}");
    with_timeout(async {
        assert_eq!(first_non_503_status(&gateway, "/", &ours).await, 200);
        let (other, _) = fixture_token_and_jwk("ES256");
        assert_eq!(
            first_non_503_status(&gateway, "/", &format!("Authorization: Bearer {other}")).await,
            401
        );
        let preflight = gateway
            .send_request("OPTIONS / HTTP/1.1\r\nHost: a\r\n\r\n")
            .await;
        assert_eq!(preflight.status(), 200);
    })
    .await;
    assert_eq!(
        issuer.connection_count(),
        2,
        "one fetch at startup and one for the unknown key"
    );
}

#[tokio::test]
async fn robots_are_kept_out_by_what_they_call_themselves() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = Gateway::start(
        upstream.address,
        "all_routes: {user_agents: {deny: badbot, deny_robots: true}}\n",
    );
    with_timeout(async {
        for (fields, status) in [
            ("", 200),
            ("User-Agent: curl/8.5.0", 200),
            ("User-Agent: badbot", 403),
            ("User-Agent: Googlebot/2.1", 403),
            ("User-Agent: curl/8.5.0|User-Agent: badbot", 400),
        ] {
            assert_eq!(send_get(&gateway, "/", fields).await.status(), status, "{fields}");
        }
    })
    .await;
}

#[tokio::test]
async fn rules_see_the_identity_headers_that_the_upstream_receives() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&format!(
        "node_id: a\nlisten: 127.0.0.1:0\nupstreams: [{{name: app, targets: 'http://{}'}}]\n\
         consumers:\n- {{name: a, groups: red, tokens: [{{issuer: a, secret: s}}]}}\n\
         - {{name: b, groups: red, tokens: [{{issuer: b, secret: s}}]}}\n\
         - {{name: c, groups: blue, tokens: [{{issuer: c, secret: s}}]}}\n\
         all_routes: {{auth: {{from: jwt}}, request_headers: {{set: {{x-plan: $(claims.plan)}}}}}}\n\
         routes: [{{name: plan, path: /plan, upstream: app}}, {{name: team, path: /team, upstream: app}},\n\
         \x20 {{name: login, path: /login, upstream: app}}, {{name: open, path: /open, upstream: app, auth: off}}]\n\
         rules:\n\
         - {{name: plan, route: plan, by: 'claim:sub', windows: 1/year,\n\
         \x20 overrides: [{{name: pro, for: 'header:x-plan=pro', windows: 2/year}}]}}\n\
         - {{name: team, route: [team, open], by: 'header:x-consumer-groups', windows: 1/year}}\n\
         - {{name: login, route: login, hits: {{statuses: 401}}, exempt: 'header:x-plan=pro', windows: 1/year}}",
        upstream.address
    ));
    let token = |claims: &str| {
        format!(
            "Authorization: Bearer {}",
            signed_jwt("s", &format!("{{{claims}}}"))
        )
    };
    let forged = |claims: &str| format!("{}|X-Plan: pro|X-Consumer-Groups: other", token(claims));
    with_timeout(async {
        for (path, headers, statuses) in [
            (
                "/plan",
                token(r#""iss":"a","sub":"1","plan":"pro""#),
                &[200, 200, 429][..],
            ),
            (
                "/plan",
                forged(r#""iss":"a","sub":"2","plan":"free""#),
                &[200, 429],
            ),
            ("/plan", forged(r#""iss":"a","sub":"3""#), &[200, 429]),
            ("/team", token(r#""iss":"a""#), &[200, 429]),
            ("/team", forged(r#""iss":"b""#), &[429]),
            ("/team", token(r#""iss":"c""#), &[200, 429]),
            ("/open", "X-Consumer-Groups: 1".to_owned(), &[200]),
            ("/open", "X-Consumer-Groups: 2".to_owned(), &[429]),
            ("/login", "X-Plan: pro".to_owned(), &[401, 429]),
        ] {
            for status in statuses {
                assert_eq!(
                    send_get(&gateway, path, &headers).await.status(),
                    *status,
                    "{path} {headers}"
                );
            }
        }
    })
    .await;
}
