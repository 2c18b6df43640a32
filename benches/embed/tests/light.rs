//! Tests of `weir-embed` without its default features. Run by `scripts/suites/features`.

#[expect(dead_code, reason = "its `main` is not called")]
#[path = "../../../src/embed/examples/from_tower_governor.rs"]
mod port;

use std::net::SocketAddr;
use std::time::Duration;

use axum::http::Request;
use axum::{Router, body::Body, extract::ConnectInfo, routing::get};
use tower::ServiceExt as _;
use tower_governor::{GovernorLayer, governor::GovernorConfigBuilder};
use weir_embed::{Builder, RateLimiter};

fn node(id: &str) -> Builder {
    let builder = RateLimiter::builder(id).gossip(([127, 0, 0, 1], 0).into());
    builder.rule("r", "consumer", ["1/year"])
}

#[tokio::test]
async fn the_ported_example_answers_like_the_original() {
    let config = GovernorConfigBuilder::default()
        .per_second(2)
        .burst_size(5)
        .finish();
    let original = Router::new().route("/", get(async || "Hello world"));
    let original = original.layer(GovernorLayer::new(config.unwrap()));
    let mut statuses = [Vec::new(), Vec::new()];
    for (app, statuses) in [original, port::app().await.unwrap()].iter().zip(&mut statuses) {
        for client in [1, 1, 1, 2, 1, 1, 1, 1, 2] {
            let address = ConnectInfo(SocketAddr::from(([192, 0, 2, client], 1)));
            let request = Request::builder().extension(address).body(Body::empty());
            statuses.push(app.clone().oneshot(request.unwrap()).await.unwrap().status());
        }
    }
    assert_eq!(statuses[0], [200, 200, 200, 200, 200, 200, 429, 429, 200]);
    assert_eq!(statuses[0], statuses[1]);
}

#[tokio::test]
async fn nodes_find_each_other_by_name_and_share_a_limit() {
    let first = node("a").start().await.unwrap();
    assert!(first.check("r", "alice").await.unwrap().is_admitted());
    let name = format!("localhost:{}", first.gossip_address().port());
    let second = node("b").dns([name]).start().await.unwrap();
    let has_count = async {
        while second.request("r", "alice").peek().unwrap().is_admitted() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), has_count)
        .await
        .unwrap();
}

#[tokio::test]
async fn name_servers_require_the_dns_feature() {
    let builder = node("a").config("dns: {servers: ['127.0.0.1:5353']}");
    let error = builder.dns(["localhost:7946"]).start().await.unwrap_err();
    assert!(error.to_string().contains("Cargo feature `dns`"), "{error}");
}

#[tokio::test]
async fn a_gateway_configuration_with_credentials_is_accepted() {
    let yaml = "
log: {filter: 'info,weir=debug'}
consumers: [{name: ann, tokens: [{issuer: id, algorithm: HS256, secret: [a-secret-of-at-least-thirty-two-bytes]}]}]
routes:
  - {name: a, path_prefix: /a, respond: {status: 200}, auth: {from: [jwt]}}
  - {name: b, respond: {status: 200}, basic_auth: {users: ['ann:$1$salt$hN/gzBrhoGHAaVysIQr0W.']}}
";
    node("a").config(yaml).start().await.unwrap();
}
