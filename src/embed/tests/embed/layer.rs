//! The responses of the tower layer.

use std::convert::Infallible;
use std::net::IpAddr;

use http::{Request, Response};
use tower::{Layer as _, ServiceExt as _, service_fn};
use weir_embed::{Error, RateLimitLayer, RateLimiter};

use crate::loopback_node_builder;

async fn start_limiter(rules: &str) -> RateLimiter {
    loopback_node_builder("a")
        .config(format!("rules: {rules}"))
        .start()
        .await
        .unwrap()
}

pub(crate) fn build_layer(limiter: &RateLimiter, rules: &[&str]) -> RateLimitLayer {
    let layer = limiter.layer(rules, |_| Some(IpAddr::from([127, 0, 0, 1])));
    layer.unwrap()
}

pub(crate) async fn send_request(layer: &RateLimitLayer, headers: &[(&str, &str)]) -> Response<String> {
    let mut request = Request::builder();
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let handler = service_fn(|_| std::future::ready(Ok::<_, Infallible>(Response::new("served".to_owned()))));
    let response = layer.layer(handler).oneshot(request.body(()).unwrap());
    response.await.unwrap()
}

#[tokio::test]
async fn responses_have_the_headers_of_the_gateway_and_denied_requests_are_not_served() {
    let layer = build_layer(
        &start_limiter("[{name: r, windows: [1/year]}]").await,
        &["r", "r"],
    );
    let admitted = send_request(&layer, &[]).await;
    assert_eq!(
        (admitted.status().as_u16(), admitted.body().as_str()),
        (200, "served")
    );
    assert_eq!(admitted.headers()["x-ratelimit-remaining-year"], "0");
    let denied = send_request(&layer, &[]).await;
    assert_eq!((denied.status().as_u16(), denied.body().as_str()), (429, ""));
    assert_eq!(
        denied.headers()["retry-after"],
        denied.headers()["ratelimit-reset"]
    );
    let grpc = send_request(&layer, &[("content-type", "application/grpc+proto")]).await;
    assert_eq!((grpc.status().as_u16(), grpc.body().as_str()), (200, ""));
    assert_eq!(grpc.headers()["grpc-status"], "8");
}

#[tokio::test]
async fn a_layer_needs_a_rule() {
    let limiter = start_limiter("[{name: r, windows: [1/year]}]").await;
    assert!(matches!(limiter.layer([""; 0], |_| None), Err(Error::NoRules)));
}

#[tokio::test]
async fn an_outer_layer_keeps_the_headers_of_an_inner_denial() {
    let limiter =
        start_limiter("[{name: outer, windows: [100/year]}, {name: inner, windows: [1/year]}]").await;
    let handler = service_fn(|_| std::future::ready(Ok::<_, Infallible>(Response::new(()))));
    let service = build_layer(&limiter, &["outer"]).layer(build_layer(&limiter, &["inner"]).layer(handler));
    service.clone().oneshot(Request::new(())).await.unwrap();
    let denied = service.oneshot(Request::new(())).await.unwrap();
    assert_eq!(denied.status(), 429);
    assert_eq!(denied.headers()["ratelimit-remaining"], "0");
}

#[tokio::test]
async fn a_request_that_one_rule_denies_is_counted_by_none() {
    let rules = "[{name: user, by: 'header:x-user', windows: [1/year]}, \
                 {name: total, by: all, windows: [2/year], denied: {status: 503}}]";
    let layer = build_layer(&start_limiter(rules).await, &["user", "total"]);
    for (user, status) in [("a", 200), ("a", 429), ("b", 200), ("c", 503)] {
        assert_eq!(
            send_request(&layer, &[("x-user", user)]).await.status(),
            status,
            "{user}"
        );
    }
}

#[tokio::test]
async fn absent_and_conflicting_headers_follow_the_missing_setting() {
    let requests: [&[(&str, &str)]; 5] = [
        &[],
        &[],
        &[("x-user", "a"), ("x-user", "1")],
        &[("x-user", "a"), ("x-user", "2")],
        &[("x-user", "a"), ("x-user", "a")],
    ];
    for (missing, expected) in [
        ("ip", [200, 429, 429, 429, 200]),
        ("skip", [200, 200, 200, 429, 200]),
        ("deny", [403, 403, 403, 403, 200]),
    ] {
        let rules = format!("[{{name: r, by: 'header:x-user', missing: {missing}, windows: [1/year]}}]");
        let layer = build_layer(&start_limiter(&rules).await, &["r"]);
        let mut statuses = Vec::new();
        for headers in requests {
            statuses.push(send_request(&layer, headers).await.status().as_u16());
        }
        assert_eq!(statuses, expected, "missing: {missing}");
    }
}

#[tokio::test]
async fn the_layer_fails_closed_without_a_client_address_and_after_shutdown() {
    let limiter = start_limiter("[{name: r, windows: [9/year]}]").await;
    assert_eq!(
        send_request(&limiter.layer(["r"], |_| None).unwrap(), &[])
            .await
            .status(),
        500
    );
    let layer = build_layer(&limiter, &["r"]);
    limiter.shutdown().await.unwrap();
    assert_eq!(send_request(&layer, &[]).await.status(), 503);
}
