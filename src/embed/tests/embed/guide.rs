//! The Rust examples of docs/embedding.md.

use std::error::Error;
use std::net::SocketAddr;

use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::{Extension, Router};
use http::Request;
use tower::ServiceExt as _;
use weir_embed::RateLimiter;

#[derive(Clone)]
struct User {
    id: String,
}

#[expect(dead_code, reason = "only compiled, because it needs a headless Service")]
async fn cluster_example(host_name: String) -> Result<(), Box<dyn Error>> {
    let limiter = weir_embed::RateLimiter::builder(&host_name)
        .rule("per-user", "header:x-user", ["100/minute"])
        .gossip("0.0.0.0:7946".parse()?)
        .dns(["app-peers.default.svc:7946"])
        .key(&std::env::var("GOSSIP_KEY")?)
        .start()
        .await?;

    let decision = limiter.check("per-user", "alice").await?;
    if !decision.is_admitted() {
        println!("retry in {:?}", decision.reset_after());
    }

    limiter.shutdown().await?;
    Ok(())
}

#[rustfmt::skip]
fn layer_example(
    limiter: &RateLimiter,
    app: Router,
    authentication: Extension<User>,
) -> Result<Router, Box<dyn Error>> {
    let layer = limiter
        .layer_builder(["per-user"])
        .client_ip(|request| Some(request.extensions.get::<ConnectInfo<SocketAddr>>()?.ip()))
        .trusted_proxies(["10.0.0.0/8"])
        .allowlist(["192.0.2.0/24"])
        .key("per-user", |request| Some(request.extensions.get::<User>()?.id.clone()))
        .build()?
        .on_rejection(|rejection| rejection.response(Body::from("Slow down")));

    let app = app.layer(layer).layer(authentication);
    Ok(app)
}

#[tokio::test]
async fn the_layer_example_limits_each_user_except_on_the_allowlist() {
    let limiter = RateLimiter::local().rule("per-user", "consumer", ["1/hour burst 1"]);
    let limiter = limiter.start().await.unwrap();
    let requests = [
        ("alice", 1, 200),
        ("alice", 1, 429),
        ("bob", 1, 200),
        ("alice", 2, 200),
    ];
    for (id, network, status) in requests {
        let app = Router::new().fallback(async || "Hello");
        let app = layer_example(&limiter, app, Extension(User { id: id.to_owned() })).unwrap();
        let address = ConnectInfo(SocketAddr::from(([192, 0, network, 1], 1)));
        let request = Request::builder().extension(address).body(Body::empty());
        let response = app.oneshot(request.unwrap()).await.unwrap();
        assert_eq!(response.status(), status, "{id} on network {network}");
    }
}

#[test]
fn this_file_has_every_rust_example_of_the_guide() {
    let without_spaces_and_comments = |text: &str| -> String {
        let lines = text.lines().filter_map(|line| line.split(" //").next());
        lines.flat_map(str::split_whitespace).collect()
    };
    let compiled = without_spaces_and_comments(include_str!("guide.rs"));
    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/embedding.md");
    let guide = std::fs::read_to_string(guide).unwrap();
    let blocks: Vec<_> = guide.split("```rust\n").skip(1).collect();
    assert_eq!(blocks.len(), 2);
    for block in blocks {
        let (code, _) = block.split_once("```").unwrap();
        assert!(compiled.contains(&without_spaces_and_comments(code)), "{code}");
    }
}
