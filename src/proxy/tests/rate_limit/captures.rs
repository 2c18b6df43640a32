//! Rules with `capture:NAME`: one counter for each value, however its path is spelled.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};

use crate::tests::*;

/// Returns one of the spellings of the path with these decoded `segments`.
fn spell(segments: &[&str], is_tolerant: bool, rng: &mut StdRng) -> String {
    let mut path = String::new();
    for segment in segments {
        path += ["/", "/", "/", "/", "//", "/./", "/x/../"].choose(rng).unwrap();
        for mut byte in segment.bytes() {
            if is_tolerant && rng.random_bool(0.1) {
                byte.make_ascii_uppercase();
            }
            path += &match rng.random_range(0..12) {
                2.. if byte.is_ascii_graphic() => char::from(byte).to_string(),
                0 => format!("%{byte:02x}"),
                _ => format!("%{byte:02X}"),
            };
        }
        if rng.random_bool(0.15) {
            path += &format!(";v={}", rng.random::<u8>());
        }
    }
    path + if is_tolerant && rng.random() { "/" } else { "" }
}

async fn remaining(gateway: &Gateway, path: &str) -> Option<u32> {
    let response =
        with_timeout(gateway.send_request(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))).await;
    assert_eq!(response.status(), 200, "{path}");
    response.header("ratelimit-remaining")?.parse().ok()
}

fn start_gateway(upstream: &MockUpstream, regex: &str, is_tolerant: bool) -> Gateway {
    Gateway::start(
        upstream.address,
        &format!(
            "routing: {{tolerant_upstreams: {is_tolerant}}}\n\
         routes: [{{name: t, path_regex: '{regex}', upstream: up}}, {{name: other, upstream: up}}]\n\
         rules: [{{name: r, route: t, by: 'capture:id', windows: 1000/year, missing: deny}}]"
        ),
    )
}

#[tokio::test]
async fn each_spelling_is_charged_once_to_its_own_value() {
    let upstream = MockUpstream::spawn_echo().await;
    let mut rng = StdRng::seed_from_u64(1);
    for is_tolerant in [false, true] {
        for regex in [
            "/t/(?<id>[^/]+)/Items",
            "/t/(?<id>(?:[a-z@ ]|é)+)/.*",
            "/t(?<id>/.*)",
        ] {
            let gateway = start_gateway(&upstream, regex, is_tolerant);
            let mut tenants = ["a", "ab", "a@b", "a b", "é"].map(|name| (name, 1000));
            for _ in 0..150 {
                let (name, left) = &mut tenants[rng.random_range(0..5)];
                let path = spell(&["t", name, "Items"], is_tolerant, &mut rng);
                *left -= 1;
                assert_eq!(
                    remaining(&gateway, &path).await,
                    Some(*left),
                    "{regex} {path} {is_tolerant}"
                );
            }
        }
    }
}

#[tokio::test]
async fn readings_with_different_values_are_each_charged() {
    let upstream = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&upstream, "/t/(?<id>[^/:]+)[/:].*", false);
    for (path, left) in [
        ("/t/a/x", 999),
        ("/t/a%2Fb/x", 998),
        ("/t%2Fa%2Fx", 997),
        ("/t/a%3Ab/x", 996),
        ("/t/A/x", 999),
    ] {
        assert_eq!(remaining(&gateway, path).await, Some(left), "{path}");
    }
}
