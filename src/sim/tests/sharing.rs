//! The cost of sharing a limit under ordinary traffic: many clients send little, and a few exceed the limit.

use std::time::Duration;

use rand::Rng;
use weir_core::KeyHash;
use weir_core::decide::Charge;

use super::pools::{Cluster, KEY, SECOND, build_charge};
use crate::requests::request::Request;

const RUN_TIME: Duration = Duration::from_secs(10);
const REQUESTS_PER_NODE: usize = 1_000;

/// Returns the datagrams per request, and the share of requests that waited.
fn measure(nodes: usize, limit: &str) -> (f64, f64) {
    let mut cluster = Cluster::new((nodes, 1), &[limit]);
    cluster.run_for(4 * SECOND);
    let (start, rng, mut arrivals) = (cluster.world.now(), &mut cluster.rng, Vec::new());
    for client in 1_u128.. {
        // The sizes are log-normal. The sum of twelve uniform numbers is close to normal.
        let normal = (0..12).map(|_| rng.random::<f64>()).sum::<f64>() - 6.0;
        let size = (2.0 * (1.5 * normal).exp() + rng.random::<f64>()) as usize;
        arrivals
            .extend((0..size).map(|_| (RUN_TIME.mul_f64(rng.random()), client, rng.random_range(0..nodes))));
        if arrivals.len() >= nodes * REQUESTS_PER_NODE {
            break;
        }
    }
    arrivals.sort_unstable();
    let (world, requests) = (&mut cluster.world, arrivals.len() as f64);
    let datagrams = world.datagrams_sent();
    for (at, client, node) in arrivals {
        world.run_until(start + at).unwrap();
        let charge = Charge {
            key: KeyHash(client.wrapping_mul(KEY.0)),
            ..build_charge(1)
        };
        world
            .arrive(node, Request::with_one_charge(charge, Duration::ZERO))
            .unwrap();
    }
    let waits = world.waits().waits.len() + world.waits().in_vain.len();
    let cost = (
        (world.datagrams_sent() - datagrams) as f64 / requests,
        waits as f64 / requests,
    );
    println!(
        "{limit} on {nodes} nodes: {cost:.3?}, {} of {requests} admitted",
        world.oracle.total
    );
    cost
}

#[test]
fn ordinary_traffic_causes_few_datagrams_and_waits() {
    let (bucket, window) = ("10/second burst 20", "100/10s");
    for (nodes, limit, datagrams_max, waits_max) in [
        (3, bucket, 0.7, 0.04),
        (10, bucket, 2.0, 0.12),
        // The leases add up to the whole burst.
        (20, bucket, 5.0, 0.42),
        (3, window, 0.8, 0.01),
        (10, window, 2.4, 0.02),
    ] {
        let (datagrams, waits) = measure(nodes, limit);
        assert!(
            datagrams <= datagrams_max && waits <= waits_max,
            "{limit} on {nodes} nodes"
        );
    }
}
