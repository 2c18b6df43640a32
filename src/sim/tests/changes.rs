//! Changes to a token bucket, which nodes apply at different times: no change adds or removes tokens.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use weir_core::clients::{ClientId, OverrideKind, family_id};
use weir_core::decide::Charge;
use weir_core::{Hits, KeyHash, UnixMillis};

use super::pools::{Cluster, MS, SECOND, build_rule};
use super::seed_count;
use crate::cluster::fault::Fault;
use crate::requests::request::Request;

/// Hourly refill rates that are so low that no bucket gains a token during a test. The rates are chosen so that the registers
/// that replicate the bucket level have three different lengths.
const HOURLY_RATES: [u64; 5] = [2, 5, 9, 10, 20];
const PERIODS: [(&str, u64); 3] = [("hour", 1), ("2h", 2), ("day", 24)];
const CLIENTS: usize = 4;
const RARE_SEEDS: [u64; 3] = [
    853,   // a register that a node converts after the arbiter
    1_351, // a lease that was granted for a larger burst
    5_192, // a register that two nodes convert at once
];

fn client_key(client: usize) -> KeyHash {
    KeyHash((client as u128 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

fn random_bucket_limit(rng: &mut SmallRng, (period, hours): (&str, u64), burst: u64) -> String {
    let rate = HOURLY_RATES.choose(rng).unwrap() * hours;
    format!("{rate}/{period} burst {burst}")
}

/// Sends `requests` at once to random nodes. Returns how many were admitted.
fn send_and_count_admitted(cluster: &mut Cluster, rng: &mut SmallRng, client: usize, requests: u64) -> u64 {
    let (before, nodes) = (cluster.admitted_count(), cluster.world.alive());
    for _ in 0..requests {
        let charge = Charge {
            rule: 0,
            key: client_key(client),
            hits: Hits::ONE,
        };
        let (node, request) = (
            *nodes.choose(rng).unwrap(),
            Request::with_one_charge(charge, Duration::ZERO),
        );
        cluster
            .world
            .send_request_with_duration(node, request, Duration::ZERO)
            .unwrap();
    }
    cluster.run_until_decided();
    cluster.admitted_count() - before
}

fn set_client_limit(cluster: &Cluster, node: usize, client: usize, limit: &str, until: UnixMillis) {
    let id = ClientId::new(family_id(&build_rule(&[limit])), client_key(client));
    let (clients, limits) = (
        cluster.world.nodes[node].limiter.clients(),
        vec![limit.parse().unwrap()],
    );
    let written = clients.set_override(
        OverrideKind::Limits,
        (id, String::new()),
        limits,
        until,
        cluster.wall_time(),
    );
    written.unwrap();
}

#[test]
fn no_sequence_of_changes_adds_or_removes_tokens() {
    let mut failures = Vec::new();
    for seed in (0..seed_count(240)).chain(RARE_SEEDS) {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let size = [(1, 0), (3, 1), (5, 10)][usize::try_from(seed % 3).unwrap()];
        let (mut period, mut burst) = (PERIODS[0], 20);
        let mut history = vec![random_bucket_limit(rng, period, burst)];
        let mut cluster = Cluster::new(size, &[&history[0]]);
        let mut spent = [0; CLIENTS].map(|_| rng.random_range(4..12));
        for (client, requests) in spent.into_iter().enumerate() {
            assert_eq!(
                send_and_count_admitted(&mut cluster, rng, client, requests),
                requests
            );
        }
        if seed % 4 == 0 && size.0 > 1 {
            // The nodes that wrote the registers are gone.
            cluster.replace_nodes();
        }
        for _ in 0..4 {
            // The arbiter may or may not still have a ledger.
            cluster.run_for(*[300 * MS, 3 * SECOND].choose(rng).unwrap());
            let client = rng.random_bool(0.3).then(|| rng.random_range(0..CLIENTS));
            let former = period;
            if client.is_none() && rng.random_bool(0.4) {
                period = *PERIODS.choose(rng).unwrap();
            }
            let until = cluster.wall_time().plus(2 * SECOND);
            burst = if client.is_none() {
                rng.random_range(20..30)
            } else {
                burst
            };
            let next = random_bucket_limit(rng, period, burst);
            let mut nodes = cluster.world.alive();
            nodes.shuffle(rng);
            for node in nodes {
                match client {
                    Some(client) => set_client_limit(&cluster, node, client, &next, until),
                    None => {
                        let limiter = &cluster.world.nodes[node].limiter;
                        limiter.set_rules(vec![build_rule(&[&next])], cluster.wall_time());
                    }
                }
                cluster.world.wake_gossip(node, &[]).unwrap();
                cluster.run_for(rng.random_range(0..150) * MS);
                let client = rng.random_range(0..CLIENTS);
                // Nodes with different units have separate buckets.
                if period == former && spent[client] < 15 && rng.random_bool(0.5) {
                    spent[client] += 1;
                    history.push(format!("{client} at {:?}", cluster.world.now()));
                    assert_eq!(
                        send_and_count_admitted(&mut cluster, rng, client, 1),
                        1,
                        "seed {seed}: {history:?}"
                    );
                }
            }
            history.push(format!("{next} for {client:?} by {:?}", cluster.world.now()));
        }
        cluster.run_for(3 * SECOND);
        for (client, spent) in spent.into_iter().enumerate() {
            let admitted = send_and_count_admitted(&mut cluster, rng, client, 40);
            if admitted != burst - spent {
                failures.push(format!(
                    "seed {seed}, client {client}: {admitted} after {spent}: {history:?}"
                ));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn a_client_limit_on_a_single_node_keeps_the_spent_tokens_of_a_lost_pool() {
    for loss in ["eviction", "restart", "scaling"] {
        for (rate, lasts) in [(5, 600), (20, 600), (20, 2)] {
            let nodes = 1 + usize::from(loss == "scaling");
            let mut cluster = Cluster::new((nodes, 1), &["10/hour burst 20"]);
            let rng = &mut SmallRng::seed_from_u64(1);
            assert_eq!(send_and_count_admitted(&mut cluster, rng, 0, 8), 8);
            let set_limit = |cluster: &mut Cluster| {
                let until = cluster.wall_time().plus(lasts * SECOND);
                set_client_limit(cluster, 0, 0, &format!("{rate}/hour burst 20"), until);
                cluster.run_for(SECOND / 2);
            };
            // A short limit ends after the loss.
            let expires = lasts == 2 && loss == "eviction";
            if expires {
                set_limit(&mut cluster);
            }
            match loss {
                // These keys share a shard of the pools.
                "eviction" => {
                    (1..3_500)
                        .for_each(|other| _ = send_and_count_admitted(&mut cluster, rng, 64 * other, 1));
                }
                "restart" => {
                    cluster.inject(&Fault::Crash { node: 0 });
                    cluster.inject(&Fault::Restore { node: 0 });
                }
                _ => cluster.inject(&Fault::Leave { node: 1 }),
            }
            cluster.run_for(5 * SECOND);
            if !expires {
                set_limit(&mut cluster);
            }
            assert_eq!(
                send_and_count_admitted(&mut cluster, rng, 0, 30),
                12,
                "{loss}, {rate}/hour for {lasts} s"
            );
        }
    }
}

#[test]
fn a_client_limit_on_a_single_node_refills_a_lost_pool_at_its_own_rate() {
    for (rule, own, refilled) in [(10, 1_800, 5), (1_800, 10, 2)] {
        let mut cluster = Cluster::new((1, 1), &[&format!("{rule}/hour burst 20")]);
        let rng = &mut SmallRng::seed_from_u64(1);
        assert_eq!(send_and_count_admitted(&mut cluster, rng, 0, 8), 8);
        // These keys evict the client's pool.
        (1..3_500).for_each(|other| _ = send_and_count_admitted(&mut cluster, rng, 64 * other, 1));
        cluster.run_for(5 * SECOND);
        let until = cluster.wall_time().plus(600 * SECOND);
        set_client_limit(&cluster, 0, 0, &format!("{own}/hour burst 20"), until);
        cluster.run_for(11 * SECOND);
        assert_eq!(
            send_and_count_admitted(&mut cluster, rng, 0, 30),
            12 + refilled,
            "{own}/hour"
        );
    }
}

#[test]
fn an_idle_client_causes_no_recalls_after_its_burst_has_shrunk() {
    let recalls = |cluster: &Cluster| {
        let arbiter = &cluster.world.nodes[0];
        let health = arbiter.replication.lease_health(arbiter.now(cluster.world.now()));
        health.recalls
    };
    // In the `None` case, the rule's limit stays the same, and a per-client limit expires instead.
    for next in [Some("60/minute burst 6"), Some("1/second burst 6"), None] {
        let first = if next.is_some() { 60 } else { 6 };
        let mut cluster = Cluster::new((3, 1), &[&format!("60/minute burst {first}")]);
        let until = cluster.wall_time().plus(3 * SECOND);
        for node in (0..3).filter(|_| next.is_none()) {
            set_client_limit(&cluster, node, 0, "60/minute burst 60", until);
        }
        cluster.run_for(SECOND);
        assert_eq!(
            send_and_count_admitted(&mut cluster, &mut SmallRng::seed_from_u64(1), 0, 90),
            60
        );
        for (node, next) in cluster.world.nodes.iter().zip(next.into_iter().cycle()) {
            node.limiter
                .set_rules(vec![build_rule(&[next])], cluster.wall_time());
        }
        cluster.run_for(120 * SECOND);
        let before = recalls(&cluster);
        cluster.run_for(60 * SECOND);
        assert_eq!(recalls(&cluster), before, "{next:?}");
    }
}

#[test]
fn a_changed_bucket_keeps_its_level_and_its_queue() {
    for size in [(1, 0), (3, 1), (10, 40)] {
        // The new rates cover three cases: the same register, a register of another length, and different units.
        for after in ["9/hour", "5/hour", "30/hour", "240/day", "1/6m"] {
            let mut cluster = Cluster::new(size, &["10/hour burst 10"]);
            assert_eq!(cluster.send_burst(7, 1, Duration::ZERO), 7);
            // Long enough for the arbiter to forget the key.
            cluster.run_for(5 * SECOND);
            cluster.set_limits(&[&format!("{after} burst 10")]);
            cluster.run_for(5 * SECOND);
            assert_eq!(
                cluster.send_burst(15, 1, Duration::ZERO),
                3,
                "{after} on {size:?}"
            );
        }
        let mut cluster = Cluster::new(size, &["1/second burst 1", "queue 9 for 1m"]);
        (0..6).for_each(|_| cluster.send_request(size.0 - 1, 1, Duration::ZERO));
        cluster.run_for(1_500 * MS);
        cluster.set_limits(&["60/minute burst 1", "queue 9 for 1m"]);
        cluster.run_for(2 * SECOND);
        assert_eq!(
            (cluster.admitted_count(), cluster.world.waiting()),
            (4, 2),
            "{size:?}"
        );
    }
}

#[test]
fn nodes_that_change_the_units_at_different_times_each_keep_the_spent_tokens() {
    for seed in 0..seed_count(120) {
        let size = [(2, 1), (3, 1), (3, 40), (5, 4), (20, 1)][seed as usize % 5];
        let mut cluster = Cluster::with_rule(size, build_rule(&["6/hour burst 60"]), 0.0, seed);
        assert_eq!(cluster.send_burst(25, 1, Duration::ZERO), 25);
        cluster.run_for(SECOND);
        let mut nodes = cluster.world.alive();
        nodes.shuffle(&mut cluster.rng);
        let (early, late) = nodes.split_at(cluster.rng.random_range(1..size.0));
        let limit = ["1/10m burst 60", "144/day@Asia/Tokyo burst 60"][seed as usize % 2];
        cluster.set_limits_on(early, &[limit]);
        (0..10).for_each(|_| cluster.send_request(early[0], 1, Duration::ZERO));
        cluster.run_for(2 * SECOND);
        cluster.set_limits_on(late, &[limit]);
        cluster.run_for(SECOND);
        assert_eq!(cluster.send_burst(60, 1, Duration::ZERO), 25, "seed {seed}");
        cluster.run_for(SECOND);
        cluster.set_limits(&["6/hour burst 60"]);
        cluster.run_for(SECOND);
        assert_eq!(
            cluster.send_burst(60, 1, Duration::ZERO),
            0,
            "rollback, seed {seed}"
        );
    }
}

#[test]
fn nodes_with_different_bursts_admit_at_most_the_larger() {
    let changes = ["6/hour burst 1", "6/hour burst 20"];
    for (after, changed) in changes.into_iter().flat_map(|after| [(after, 0), (after, 2)]) {
        let mut cluster = Cluster::new((3, 1), &["6/hour burst 60"]);
        cluster.set_limits_on(&[changed], &[after]);
        // Arbiters forget a key within the longer pause.
        for pause in [2_000, 0, 300, 2_000, 0, 6_000, 6_000] {
            for node in [1, changed] {
                cluster.run_for(pause * MS);
                (0..70).for_each(|_| cluster.send_request(node, 1, Duration::ZERO));
                cluster.run_until_decided();
            }
        }
        let admitted = cluster.admitted_count();
        let smaller = after.rsplit(' ').next().unwrap().parse().unwrap();
        assert!(
            (smaller..=60).contains(&admitted),
            "{after} on {changed}: {admitted}"
        );
    }
}

#[test]
fn nodes_with_different_bursts_stop_reporting_an_idle_client() {
    let mut cluster = Cluster::new((3, 1), &["6/hour burst 30"]);
    cluster.set_limits_on(&[0], &["6/hour burst 60"]);
    assert_eq!(cluster.send_burst(3, 1, Duration::ZERO), 3);
    cluster.run_for(2 * SECOND);
    let holder = &cluster.world.nodes[1];
    let reports = holder
        .replication
        .lease_health(holder.now(cluster.world.now()))
        .requests;
    assert!(reports <= 2, "{reports}");
}
