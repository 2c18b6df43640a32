//! The options of `LayerBuilder`, rejection handlers, and the limits that depend on the response.

use std::convert::Infallible;
use std::net::IpAddr;

use futures_util::FutureExt as _;
use http::request::Parts;
use http::{Request, Response};
use tower::{Layer as _, Service as _, ServiceExt as _, service_fn};
use weir_embed::{LayerBuilder, RateLimitLayer, RateLimiter};

use crate::layer::{build_layer, send_request};
use crate::requests::start_local_limiter;

fn header_extractor(name: &'static str) -> impl Fn(&Parts) -> Option<String> + Send + Sync {
    move |request| Some(request.headers.get(name)?.to_str().ok()?.to_owned())
}

/// Takes the address of the connection from the header `peer`.
fn layer_builder_with_peer_header(limiter: &RateLimiter) -> LayerBuilder {
    let peer = |request: &Parts| header_extractor("peer")(request)?.parse::<IpAddr>().ok();
    limiter.layer_builder(["r"]).client_ip(peer)
}

async fn start_one_per_ip_limiter() -> RateLimiter {
    RateLimiter::local()
        .rule("r", "ip", ["1/year"])
        .start()
        .await
        .unwrap()
}

async fn assert_statuses(layer: &RateLimitLayer, requests: &[(&[(&str, &str)], u16)]) {
    for (index, (headers, status)) in requests.iter().enumerate() {
        assert_eq!(
            send_request(layer, headers).await.status(),
            *status,
            "{index}: {headers:?}"
        );
    }
}

#[tokio::test]
async fn a_key_function_shares_the_counters_of_check_and_falls_back_to_the_address() {
    let limiter = start_local_limiter(&["1/year"]).await;
    assert!(crate::admits(&limiter, "r", "alice").await);
    let optional = layer_builder_with_peer_header(&limiter)
        .key("r", header_extractor("user"))
        .build()
        .unwrap();
    let anonymous = [("peer", "192.0.2.1")];
    assert_statuses(
        &optional,
        &[
            (&[("user", "alice")], 429),
            (&[("user", "192.0.2.1")], 200),
            (&anonymous, 200),
            (&anonymous, 429),
        ],
    )
    .await;
    let required = limiter
        .layer_builder(["r"])
        .required_key("r", header_extractor("user"));
    assert_statuses(
        &required.build().unwrap(),
        &[(&[], 403), (&[("user", "bob")], 200)],
    )
    .await;
}

#[tokio::test]
async fn only_trusted_proxies_name_the_client_and_exempt_requests_are_not_limited() {
    let limiter = start_one_per_ip_limiter().await;
    let layer = layer_builder_with_peer_header(&limiter)
        .trusted_proxies(["10.0.0.0/8"])
        .allowlist(["198.51.100.0/24"]);
    let layer = layer.skip_if(|request| request.headers.contains_key("probe"));
    let (proxy, list) = (("peer", "10.0.0.1"), "x-forwarded-for");
    assert_statuses(
        &layer.build().unwrap(),
        &[
            (&[proxy, (list, "192.0.2.1")], 200),
            (&[proxy, (list, "192.0.2.2")], 200),
            (&[proxy, (list, "198.51.100.1, 192.0.2.1")], 429),
            (&[("peer", "192.0.2.1"), (list, "198.51.100.1")], 429),
            (&[proxy, (list, "198.51.100.1")], 200),
            (&[proxy, (list, "198.51.100.1")], 200),
            (&[("peer", "192.0.2.1"), ("probe", "")], 200),
        ],
    )
    .await;
    let counts = limiter.counts_of("r").unwrap();
    assert_eq!((counts.admitted(), counts.denied()), (2, 2));

    let layer = layer_builder_with_peer_header(&limiter)
        .trusted_proxies(["private"])
        .use_forwarded_header();
    let request = [proxy, ("forwarded", "for=192.0.2.1"), (list, "192.0.2.9")];
    assert_statuses(&layer.build().unwrap(), &[(&request, 429)]).await;
}

#[tokio::test]
async fn an_unreadable_client_address_does_not_pass_as_its_allowlisted_proxy() {
    let limiter = start_one_per_ip_limiter().await;
    let layer = layer_builder_with_peer_header(&limiter)
        .trusted_proxies(["private"])
        .allowlist(["private"]);
    let proxy = ("peer", "10.0.0.1");
    let hidden = [proxy, ("x-forwarded-for", "192.0.2.1, unknown")];
    let expected = [(&hidden[..], 200), (&hidden[..], 429), (&[proxy][..], 200)];
    assert_statuses(&layer.build().unwrap(), &expected).await;
}

#[tokio::test]
async fn functions_select_the_tier_and_the_cost() {
    let limiter = RateLimiter::local()
        .rule("r", "all", ["2/year"])
        .tier("r", "pro", ["10/year"]);
    let limiter = limiter.start().await.unwrap();
    let error = layer_builder_with_peer_header(&limiter)
        .build()
        .unwrap_err()
        .to_string();
    assert!(error.contains("LayerBuilder::tier"), "{error}");
    let layer = layer_builder_with_peer_header(&limiter)
        .tier(header_extractor("plan"))
        .cost(|_| 2)
        .build()
        .unwrap();
    let pro = send_request(&layer, &[("plan", "pro")]).await;
    assert_eq!(pro.headers()["ratelimit-remaining"], "8");
    assert_statuses(&layer, &[(&[("plan", "other")], 200), (&[], 429)]).await;
}

#[tokio::test]
async fn a_layer_that_cannot_work_is_not_built() {
    let limiter = start_local_limiter(&["1/year"]).await;
    let keyed = || layer_builder_with_peer_header(&limiter).key("r", header_extractor("user"));
    let without_address = || limiter.layer_builder(["r"]);
    for (builder, remedy) in [
        (layer_builder_with_peer_header(&limiter), "LayerBuilder::key"),
        (
            without_address().key("r", header_extractor("user")),
            "LayerBuilder::client_ip",
        ),
        (
            without_address()
                .required_key("r", header_extractor("user"))
                .allowlist(["::1"]),
            "`client_ip`",
        ),
        (
            keyed().key("other", header_extractor("user")),
            "`other` is not in this layer",
        ),
        (keyed().trusted_proxies(["10.0.0.0/33"]), "invalid network"),
        (keyed().use_forwarded_header(), "`trusted_proxies`"),
    ] {
        let error = builder.build().unwrap_err().to_string();
        assert!(error.contains(remedy), "{error}");
    }
}

#[tokio::test]
async fn a_handler_writes_the_rejection_and_the_layer_adds_its_headers() {
    let limiter = start_local_limiter(&["1/year"]).await;
    let layer = layer_builder_with_peer_header(&limiter)
        .required_key("r", header_extractor("user"))
        .build()
        .unwrap();
    let layer = layer.on_rejection(|rejection| {
        let limit = rejection.decision().map(|decision| decision.limit());
        rejection.response(format!(
            "{} {:?} {limit:?}",
            rejection.request().uri,
            rejection.rule()
        ))
    });
    let service = layer.layer(service_fn(async |_| {
        Ok::<_, Infallible>(Response::new(String::new()))
    }));
    let send = async |name: &str| {
        let request = Request::get("/a").header(name, "alice").body(()).unwrap();
        let response = service.clone().oneshot(request).await.unwrap();
        let has_retry = response.headers().contains_key("retry-after");
        (response.status().as_u16(), has_retry, response.into_body())
    };
    assert_eq!(send("user").await, (200, false, String::new()));
    assert_eq!(
        send("user").await,
        (429, true, r#"/a Some("r") Some(1)"#.to_owned())
    );
    assert_eq!(send("other").await, (403, false, "/a None None".to_owned()));
}

#[tokio::test]
async fn a_request_holds_its_slot_until_it_is_answered_or_cancelled() {
    let limiter = RateLimiter::local().rule("r", "all", ["1 concurrent"]);
    let layer = build_layer(&limiter.start().await.unwrap(), &["r"]);
    let never = service_fn(|_| std::future::pending::<Result<Response<()>, Infallible>>());
    let mut in_flight = Box::pin(layer.layer(never).call(Request::new(())));
    assert!((&mut in_flight).now_or_never().is_none());
    assert_statuses(&layer, &[(&[], 429)]).await;
    drop(in_flight);
    assert_statuses(&layer, &[(&[], 200), (&[], 200)]).await;
}

#[tokio::test]
async fn the_response_determines_the_cost() {
    let by_header = RateLimiter::local().rule("r", "all", ["2/year"]).refundable("r");
    let by_status =
        RateLimiter::local().config("rules: [{name: r, windows: [2/year], hits: {statuses: [401]}}]");
    let handler = service_fn(async |request: Request<u16>| {
        let cost = u16::from(*request.body() == 401);
        let response = Response::builder()
            .status(*request.body())
            .header("x-weir-cost", cost);
        response.body(())
    });
    for (builder, hides_header) in [(by_header, true), (by_status, false)] {
        let service = build_layer(&builder.start().await.unwrap(), &["r"]).layer(handler);
        for (status, expected) in [
            (200, 200),
            (200, 200),
            (401, 401),
            (200, 200),
            (401, 401),
            (200, 429),
        ] {
            let response = service.clone().oneshot(Request::new(status)).await.unwrap();
            assert_eq!(response.status(), expected);
            assert!(!hides_header || !response.headers().contains_key("x-weir-cost"));
        }
    }
}
