//! Tests of the public API. Those with gateway nodes need the `weir` binary, and one needs the built example: `scripts/test`
//! provides both.

#![expect(clippy::unwrap_used, reason = "tests")]

mod cluster;
mod faults;
mod guide;
mod layer;
mod layer_options;
mod problems;
mod requests;
mod single_node;
mod tower_governor_port;

use weir_embed::{Builder, RateLimiter};

/// Returns a builder for a node on a free loopback port.
fn loopback_node_builder(id: &str) -> Builder {
    RateLimiter::builder(id).gossip(([127, 0, 0, 1], 0).into())
}

fn generate_gossip_key() -> String {
    String::from_utf8(cluster_tests::binary::run_weir(&["keygen"]).stdout).unwrap()
}

async fn admits(limiter: &RateLimiter, rule: &str, key: &str) -> bool {
    limiter.check(rule, key).await.unwrap().is_admitted()
}
