//! Requests of different costs under one limit, which arrive at several nodes at once.

use std::time::Duration;

use rand::Rng;
use weir_core::decide::{Charge, Outcome};
use weir_core::membership::{Attributes, ClusterView, Member};

use super::pools::{Cluster, MS, SECOND, build_charge, build_rule, client_key};
use super::seed_count;
use crate::cluster::fault::Fault;
use crate::requests::request::{Request, UpstreamExchange, WaitReport};

/// The outcome of the requests of one client.
#[derive(Debug, Default)]
struct Served {
    hits: u32,
    lowest_denied_cost: Option<u32>,
}

impl Cluster {
    /// Sends a request whose ID is its cost. If the rule counts responses, the response refunds that cost after 20 ms.
    fn send_cost(&mut self, node: usize, client: u64, cost: u32) {
        let charge = Charge {
            key: client_key(client.into()),
            ..build_charge(cost)
        };
        let exchange = UpstreamExchange {
            request_id: Some(cost as usize),
            duration: 20 * MS,
            response_cost: 0,
        };
        let request = Request::with_one_charge(charge, Duration::ZERO);
        self.world.start_request(node, request, exchange).unwrap();
    }

    /// Sends `requests` with costs up to `cost_max` to random nodes, on average `gap` apart.
    fn send_random_costs(&mut self, client: u64, requests: u32, cost_max: u32, gap: Duration) -> Served {
        let nodes = self.world.alive();
        for _ in 0..requests {
            let node = nodes[self.rng.random_range(0..nodes.len())];
            let cost = self.rng.random_range(1..=cost_max);
            self.send_cost(node, client, cost);
            let gap = gap.mul_f64(2.0 * self.rng.random::<f64>());
            self.run_for(gap);
        }
        self.await_served()
    }

    /// Makes the arbiter of a bucket of three grant all tokens to node 1, which needs one. Node 2 then asks for another.
    fn request_behind_partial_grant(&mut self) {
        self.send_cost(1, 1, 1);
        self.send_cost(1, 1, 3);
        self.run_for(10 * MS);
        self.send_cost(2, 1, 1);
        self.run_for(20 * MS);
    }

    /// Waits for the requests that were sent since the last call.
    fn await_served(&mut self) -> Served {
        self.run_until_decided();
        let mut served = Served::default();
        for (id, _, decision) in self.world.waits.decisions.drain(..) {
            let cost = u32::try_from(id).unwrap();
            if decision.outcome == Outcome::Admitted {
                served.hits += cost;
            } else {
                served.lowest_denied_cost = Some(served.lowest_denied_cost.map_or(cost, |it| it.min(cost)));
            }
        }
        served
    }

    fn longest_wait(&self) -> Duration {
        let waits = self.world.waits();
        assert_eq!(waits.timed_out, 0);
        *waits.waits.iter().chain(&waits.in_vain).max().unwrap()
    }
}

#[test]
fn a_burst_gets_nine_tenths_of_the_limit_apart_from_hits_that_fit_no_denied_request() {
    for (size, cost_max) in [(3, 3), (12, 5), (20, 5)] {
        for limit in [format!("10/hour burst {size}"), format!("{size}/year")] {
            for nodes in 3..=5 {
                let mut cluster = Cluster::new((nodes, 1), &[&limit]);
                for client in 1..=seed_count(400) {
                    let gap = MS * [0, 25, 150, 750][cluster.rng.random_range(0..4)] / 1_000;
                    let served = cluster.send_random_costs(client, 3 * size, cost_max, gap);
                    assert!(
                        served.hits <= size
                            && served.hits + served.lowest_denied_cost.unwrap() > size * 9 / 10,
                        "{limit} on {nodes} nodes, client {client}: {served:?}"
                    );
                }
                let wait = cluster.longest_wait();
                assert!(wait < 20 * MS, "{limit} on {nodes} nodes: {wait:?}");
            }
        }
    }
}

#[test]
fn the_remainder_of_a_partial_grant_serves_another_node() {
    let mut cluster = Cluster::new((4, 40), &["10/hour burst 3"]);
    for client in 1..=40 {
        // The arbiter grants all three tokens, and the node returns two.
        cluster.send_cost(1, client, 1);
        cluster.send_cost(1, client, 3);
        for _ in 0..3 {
            cluster.run_for(MS * u32::try_from(client).unwrap());
            cluster.send_cost(2, client, 1);
        }
        assert_eq!(cluster.await_served().hits, 3, "client {client}");
    }
}

#[test]
fn a_request_asks_for_a_remainder_that_an_earlier_reply_announced() {
    let mut cluster = Cluster::new((4, 40), &["10/hour burst 3"]);
    for client in 1..=80 {
        cluster.send_cost(1, client, 1);
        cluster.send_cost(1, client, 3);
        cluster.run_for(10 * MS);
        // The reply to this request says that the first node holds all tokens, and may return some.
        cluster.send_cost(2, client, 1);
        cluster.run_for(MS * u32::try_from(client).unwrap());
        cluster.send_cost(2, client, 1);
        assert_eq!(cluster.await_served().hits, 3, "client {client}");
    }
}

#[test]
fn no_request_times_out_if_a_node_crashes_with_a_partial_grant() {
    for wait_max in (100..=2_000).step_by(20) {
        let mut cluster = Cluster::new((4, 40), &["10/hour burst 3"]);
        cluster.world.set_confirmation_patience(wait_max * MS);
        cluster.request_behind_partial_grant();
        cluster.inject(&Fault::Crash { node: 1 });
        assert!(cluster.await_served().hits <= 1, "{wait_max} ms");
        let wait = cluster.longest_wait();
        assert!(wait < SECOND / 2, "{wait_max} ms: {wait:?}");
        assert!(wait_max < 1_000 || wait > 100 * MS, "{wait_max} ms: {wait:?}");
    }
}

#[test]
fn no_request_waits_for_a_remainder_while_an_earlier_release_is_live() {
    for (version, live, hits) in [
        ("0.8.0", true, 1),
        ("", true, 1),
        ("0.8.0", false, 2),
        ("0.9.0", true, 2),
        ("0.10.1", true, 2),
        ("1.0.0-rc.1", true, 2),
    ] {
        let mut cluster = Cluster::new((4, 40), &["10/hour burst 3"]);
        let mut view = ClusterView::default();
        view.members.push(Member {
            replica: cluster.world.nodes[2].replication.me().clone(),
            address: ([127, 0, 0, 1], 1).into(),
            is_self: false,
            live,
            attributes: Attributes {
                version: version.to_owned(),
                frame_version: Some(view.frame_version),
                ..Attributes::default()
            },
        });
        for node in &mut cluster.world.nodes {
            node.replication.set_frame_versions(&view);
        }
        cluster.request_behind_partial_grant();
        assert_eq!(cluster.await_served().hits, hits, "{version}, live: {live}");
    }
}

#[test]
fn a_flood_does_not_wait_for_remainders_that_refills_or_refunds_replace() {
    let mut refunding = build_rule(&["10/minute burst 20"]);
    refunding.options.hits.response_header = Some("x-cost".parse().unwrap());
    for rule in [build_rule(&["1000/second burst 5"]), refunding] {
        let mut cluster = Cluster::with_rule((10, 40), rule, 0.0, 1);
        cluster.send_random_costs(1, 1_000, 5, MS);
        cluster.world.waits.report = WaitReport::default();
        cluster.send_random_costs(1, 3_000, 5, MS);
        // If the nodes took turns, some would wait for ten round trips.
        let wait = cluster.longest_wait();
        assert!(wait < 4 * 40 * MS, "{wait:?}");
    }
}

#[test]
fn a_cheaper_request_gets_the_hits_of_an_earlier_one_that_another_node_displaces() {
    let mut cluster = Cluster::new((4, 40), &["3/year"]);
    cluster.send_cost(2, 1, 1);
    cluster.run_for(10 * MS);
    for cost in [3, 1, 1, 1] {
        cluster.send_cost(1, 1, cost);
    }
    assert_eq!(cluster.await_served().hits, 3);
}

#[test]
fn many_requests_in_reserve_displace_none_that_fits() {
    let mut cluster = Cluster::new((3, 40), &["1000/year"]);
    for cost in [&[600][..], &[500; 300], &[1; 100]].concat() {
        cluster.send_cost(1, 1, cost);
    }
    assert_eq!(cluster.await_served().hits, 700);
}

#[test]
fn a_request_that_stops_waiting_early_spends_no_hits_that_others_were_granted() {
    for limit in ["10/hour burst 3", "3/year"] {
        let mut cluster = Cluster::new((4, 40), &[limit]);
        cluster.world.set_confirmation_patience(60 * MS);
        cluster.send_cost(1, 1, 1);
        cluster.send_cost(1, 1, 2);
        cluster.send_cost(1, 1, 3);
        cluster.run_for(5 * MS);
        for cost in [3, 1, 1, 1] {
            cluster.send_cost(3, 1, cost);
        }
        let served = cluster.await_served();
        assert!(served.hits <= 3, "{limit}: {served:?}");
        assert!(cluster.longest_wait() < 60 * MS, "{limit}");
    }
}

#[test]
fn requests_in_reserve_do_not_slow_a_burst_on_one_node() {
    let mut cluster = Cluster::new((3, 40), &["200/year"]);
    for cost in (1..=5).cycle().take(600) {
        cluster.send_cost(1, 1, cost);
    }
    assert_eq!(cluster.await_served().hits, 200);
    let wait = cluster.longest_wait();
    assert!(wait < 4 * 40 * MS, "{wait:?}");
}
