//! Random schedules of loss, reordering, duplication, partitions, crashes, restarts, joins and leaves on the real core.
//!
//! `WEIR_SCHEDULES` sets the number of seeds, and `WEIR_SEED` the first. A failure prints its seed and the end of its trace.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::Outcome;
use weir_core::gossip::ReplicationConfig;
use weir_core::{GossipSendThresholds, Hits, KeyHash, Rule, SyncMode};

use super::{env_number_or, seed_count};
use crate::cluster::fault::{Fault, FaultReport};
use crate::cluster::flood::FloodKind;
use crate::cluster::network::LinkConfig;
use crate::scenarios::gossip::{GossipSchedule, ScheduleReport, run_schedule};
use crate::scenarios::resets::run_resets;
use crate::world::config::WorldConfig;
use crate::world::state::World;

/// Runs the schedule for `seed`. Panics with the end of its trace if it violates an invariant.
fn run_seed(seed: u64) -> ScheduleReport {
    let mut schedule = GossipSchedule::random(seed);
    run_schedule(&schedule, seed).unwrap_or_else(|(violation, _)| {
        schedule.world.trace = true;
        let trace = run_schedule(&schedule, seed).map_or_else(|(_, trace)| trace, |_| Vec::new());
        let tail = trace
            .len()
            .saturating_sub(env_number_or("WEIR_TRACE", 60) as usize);
        panic!("seed {seed}: {violation}\n{}", trace[tail..].join("\n"));
    })
}

#[test]
fn every_replica_converges_to_the_truth_after_the_network_heals() {
    let (first, count) = (
        env_number_or("WEIR_SEED", 0),
        env_number_or("WEIR_SCHEDULES", seed_count(2_000)),
    );
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let reports = std::thread::scope(|scope| {
        let seeds = |from| (first..first + count).skip(from).step_by(threads);
        let run = |from| scope.spawn(move || seeds(from).map(run_seed).collect::<Vec<_>>());
        let runs: Vec<_> = (0..threads).map(run).collect();
        let reports = runs
            .into_iter()
            .flat_map(|run| run.join().expect("every schedule holds"));
        reports.collect::<Vec<_>>()
    });
    let mut faults = FaultReport::default();
    let mut slowest: Vec<_> = reports.iter().map(|report| report.converged_after).collect();
    for report in &reports {
        faults += report.faults;
    }
    slowest.sort();
    println!(
        "{count} schedules, converged after p50 {:?} p99 {:?} max {:?}; {faults:?}",
        slowest[slowest.len() / 2],
        slowest[slowest.len() * 99 / 100],
        slowest[slowest.len() - 1],
    );
    if count >= 500 {
        for (fault, happened) in [
            ("crash", faults.crashes),
            ("restart", faults.restarts),
            ("join", faults.joins),
            ("leave", faults.leaves),
            ("eviction", faults.evicted),
            ("refusal", faults.refused),
            ("flood", faults.floods),
            ("made-up row", faults.flooded),
            ("partition", faults.partitions),
            ("cut", faults.cut),
            ("loss", faults.lost),
            ("duplication", faults.duplicated),
            ("reordering", faults.reordered),
        ] {
            assert!(
                happened > 0,
                "no {fault} in {count} schedules: the test proves less than it says"
            );
        }
    }
}

/// A fault-free world with one client, whose requests come evenly spaced to random nodes.
struct SteadyLoad {
    limit: u64,
    requests_per_second: f64,
    world: WorldConfig,
}

impl SteadyLoad {
    fn random(rng: &mut SmallRng) -> Self {
        let limit = rng.random_range(10..=2_000_u64);
        let rule = Rule::new(
            "bounded",
            [format!("{limit}/hour").parse().expect("a valid limit")],
        );
        let significance = GossipSendThresholds {
            alpha_permille: rng.random_range(10..=990),
            epsilon_permille: rng.random_range(0..=100),
        };
        let delay = Duration::from_micros(rng.random_range(100..=50_000));
        let quiet = WorldConfig::quiet(rng.random_range(2..=10), vec![rule], SyncMode::Gossip);
        Self {
            limit,
            // Spends the limit within three seconds or within thirty milliseconds.
            requests_per_second: limit as f64 * 10_f64.powf(rng.random_range(-0.5..1.5)),
            world: WorldConfig {
                significance,
                replication: ReplicationConfig {
                    significance,
                    ..quiet.replication.clone()
                },
                link: LinkConfig {
                    delay,
                    jitter: delay.mul_f64(rng.random_range(0.0..0.3)),
                    loss: 0.0,
                    duplication: 0.0,
                },
                ..quiet
            },
        }
    }

    /// Returns the over-admission that docs/internals/protocol.md allows: rate × (coalescing + delay) + ε·L, plus one hit for a
    /// request at the boundary. Jitter is exponential: one datagram in 5·10⁸ takes longer than twenty times the mean.
    fn over_admission_max(&self) -> f64 {
        let LinkConfig { delay, jitter, .. } = self.world.link;
        let propagation = self.world.replication.coalesce + delay + jitter * 20;
        let epsilon = f64::from(self.world.significance.epsilon_permille) / 1_000.0;
        (self.requests_per_second * propagation.as_secs_f64()).ceil() + 1.0 + epsilon * self.limit as f64
    }

    /// Offers twice the limit, and returns the hits admitted above it.
    fn measure_over_admission(&self, rng: &mut SmallRng, seed: u64) -> u64 {
        let mut world = World::new(self.world.clone(), seed);
        world
            .run_until(Duration::from_secs(1))
            .expect("nothing is judged that fails");
        let begun = world.now();
        for request in 0..self.limit * 2 {
            let at = begun + Duration::from_secs_f64(request as f64 / self.requests_per_second);
            world.run_until(at).expect("nothing is judged that fails");
            let node = rng.random_range(0..self.world.nodes);
            world.request(node, 0, KeyHash(1), Hits::ONE).expect("holds");
        }
        world.oracle.total.saturating_sub(self.limit)
    }
}

#[test]
fn gossip_admits_no_more_than_the_documented_bound_above_the_limit() {
    let (first, count) = (
        env_number_or("WEIR_SEED", 0),
        env_number_or("WEIR_BOUNDED_WORLDS", seed_count(250)),
    );
    let (mut exceeded, mut nearest) = (0, 0.0_f64);
    for seed in first..first + count {
        let mut rng = SmallRng::seed_from_u64(seed);
        let bounded = SteadyLoad::random(&mut rng);
        let (excess, most) = (
            bounded.measure_over_admission(&mut rng, seed),
            bounded.over_admission_max(),
        );
        assert!(
            excess as f64 <= most,
            "seed {seed}: {excess} above {} at {:.0}/s, the bound is {most:.1}: {:?} {:?}",
            bounded.limit,
            bounded.requests_per_second,
            bounded.world.link,
            bounded.world.significance,
        );
        exceeded += u64::from(excess > 0);
        nearest = nearest.max(excess as f64 / most);
    }
    println!("{exceeded} of {count} worlds admitted above the limit, at most {nearest:.2} of the bound");
    assert!(
        count < 100 || (exceeded * 4 > count && nearest > 0.5),
        "the worlds hardly try the bound: {exceeded} of {count}, {nearest:.2}"
    );
}

/// Returns a fault-free cluster in which node 0 has admitted one hit for each of `keys` keys. The logs are long enough to be
/// compacted.
fn world_with_many_keys(nodes: usize, keys: u64) -> World {
    let rule = Rule::new("many", ["5/year".parse().expect("a valid limit")]);
    let mut config = WorldConfig::quiet(nodes, vec![rule], SyncMode::Gossip);
    config.max_keys = 400_000;
    config.judge = false;
    let mut world = World::new(config, 7);
    world
        .run_until(Duration::from_secs(2))
        .expect("nothing is judged");
    for key in 1..=keys {
        let key = KeyHash(u128::from(key).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
        world.request(0, 0, key, Hits::ONE).expect("nothing is judged");
    }
    let settled = world.now() + Duration::from_secs(3);
    world.run_until(settled).expect("nothing is judged");
    world
}

/// Runs until `node` has `keys` rows and reports that it has caught up.
fn await_rows(world: &mut World, node: usize, keys: u64) {
    let deadline = world.now() + Duration::from_secs(60);
    while !world.replication(node).is_caught_up() || world.replication(node).stats().rows < keys {
        let stats = world.replication(node).stats();
        assert!(
            world.now() < deadline,
            "after a minute it holds {} of {keys} rows",
            stats.rows
        );
        let next = world.now() + Duration::from_millis(100);
        world.run_until(next).expect("nothing is judged");
    }
    let quiet = world.datagrams_sent();
    let later = world.now() + Duration::from_secs(2);
    world.run_until(later).expect("nothing is judged");
    let chatter = world.datagrams_sent() - quiet;
    assert!(chatter < 1_000, "{chatter} datagrams in two quiet seconds");
}

#[test]
fn a_joiner_learns_more_rows_than_one_answer_or_buffer_holds() {
    let mut world = world_with_many_keys(1, 150_000);
    world.inject(&Fault::Join);
    await_rows(&mut world, 1, 150_000);
    // Hits that are counted after the join also reach the new node.
    world
        .request(0, 0, KeyHash(42), Hits::ONE)
        .expect("nothing is judged");
    await_rows(&mut world, 1, 150_001);
}

#[test]
fn a_restarted_node_gets_its_previous_rows_from_a_relay() {
    let mut world = world_with_many_keys(2, 30_000);
    world.inject(&Fault::Crash { node: 0 });
    let gone = world.now() + Duration::from_secs(3);
    world.run_until(gone).expect("nothing is judged");
    world.inject(&Fault::Restart { node: 0 });
    await_rows(&mut world, 0, 30_000);
}

/// Returns the key of client `number`. Keys are odd, and distributed like hashes.
fn client_key(number: u64) -> KeyHash {
    KeyHash(u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835) | 1)
}

fn build_rule(windows: &[&str]) -> Rule {
    let windows: Vec<_> = windows
        .iter()
        .map(|w| w.parse().expect("a valid limit"))
        .collect();
    Rule::new("judged", windows)
}

#[test]
fn two_hundred_windows_of_new_keys_joins_crashes_and_leaves_leave_nothing_behind() {
    let seconds = env_number_or("WEIR_LONG_SECONDS", 200);
    // Each key counts in a window that ends soon and in one that outlives the test.
    let mut config = WorldConfig::quiet(4, vec![build_rule(&["20/second", "1000/hour"])], SyncMode::Gossip);
    config.max_keys = 256;
    config.link.loss = 0.05;
    let mut world = World::new(config, 11);
    let mut rng = SmallRng::seed_from_u64(11);
    for second in 1..=seconds {
        for request in 0..100 {
            let at = Duration::from_secs(second) + Duration::from_millis(request * 10);
            world.run_until(at).unwrap();
            let alive = world.alive();
            let node = alive[rng.random_range(0..alive.len())];
            // Half of the requests come from clients that send only one request.
            let number = if request % 2 == 0 {
                second * 1_000 + request
            } else {
                rng.random_range(0..40)
            };
            world.request(node, 0, client_key(number), Hits::ONE).unwrap();
        }
        world.check_kept().unwrap();
        let oldest = world.alive()[0];
        match second % 9 {
            0 | 4 => world.inject(&Fault::Join),
            3 => world.inject(&Fault::Leave { node: oldest }),
            7 => world.inject(&Fault::Crash { node: oldest }),
            _ => {}
        }
    }
    let faults = world.faults();
    println!("{faults:?}");
    assert!(faults.evicted > 10 * seconds && faults.leaves > seconds / 20 && faults.crashes > seconds / 20);
}

/// Floods a three-node cluster whose tables hold `max_keys` rows each. Returns the world and the number of denied clients out
/// of 120. Of these clients, 60 send a request before the flood, and 60 after it.
fn run_flood(flood: FloodKind, max_keys: u32) -> (World, usize) {
    let mut config = WorldConfig::quiet(3, vec![build_rule(&["1000/hour"])], SyncMode::Gossip);
    config.max_keys = max_keys;
    // Replicate every row. Otherwise, a row with a single hit would never be sent to peers.
    config.significance.epsilon_permille = 0;
    config.replication.significance = config.significance;
    let mut world = World::new(config, 5);
    world.run_until(Duration::from_secs(1)).expect("every step holds");
    let mut denied = count_denied(&mut world, 0..60);
    world.inject(&Fault::Flood { flood, frames: 1_000 });
    let later = world.now() + Duration::from_secs(7);
    world.run_until(later).expect("every step holds");
    denied += count_denied(&mut world, 60..120);
    let settled = world.now() + Duration::from_secs(2);
    world.run_until(settled).expect("every step holds");
    (world, denied)
}

/// Sends one request for each client, round robin to the nodes. Returns how many were denied.
fn count_denied(world: &mut World, clients: std::ops::Range<u64>) -> usize {
    let mut denied = 0;
    for number in clients {
        let node = number as usize % 3;
        let decision = world
            .request(node, 0, client_key(number), Hits::ONE)
            .expect("every step holds");
        denied += usize::from(decision.outcome != Outcome::Admitted);
        let next = world.now() + Duration::from_millis(5);
        world.run_until(next).expect("every step holds");
    }
    denied
}

#[test]
fn a_joiner_that_has_no_room_for_all_of_a_peers_rows_does_not_ask_for_them_again_and_again() {
    let sent = [400, 3_000].map(|keys| {
        let mut config = WorldConfig::quiet(2, vec![build_rule(&["1000/hour"])], SyncMode::Gossip);
        config.max_keys = 1_024;
        config.significance.epsilon_permille = 0;
        config.replication.significance = config.significance;
        let mut world = World::new(config, 3);
        world.run_until(Duration::from_secs(1)).unwrap();
        for number in 0..keys {
            world
                .request(number as usize % 2, 0, client_key(number), Hits::ONE)
                .unwrap();
        }
        world.inject(&Fault::Join);
        let mut bytes_until = |seconds| {
            world.run_until(Duration::from_secs(seconds)).unwrap();
            world.bytes_sent()
        };
        let settled = bytes_until(10);
        bytes_until(20) - settled
    });
    assert!(sent[1] < 3 * sent[0], "{sent:?} bytes in 10 s");
}

#[test]
fn a_peer_that_floods_rows_fills_no_more_than_the_table_and_erases_no_count() {
    for flood in [
        FloodKind::Keys,
        FloodKind::Future,
        FloodKind::Versions,
        FloodKind::Counts,
        FloodKind::Logs,
        FloodKind::Subjects,
    ] {
        let (mut world, denied) = run_flood(flood, 512);
        assert!(world.faults().flooded >= 24_000, "{flood:?}");
        let judged = [world.check_flood(), world.check_claimed(), world.check_kept()];
        for outcome in judged {
            outcome.unwrap_or_else(|violation| panic!("{flood:?}: {violation}"));
        }
        // The flood is 47 times the table size, so new clients inherit evicted counts. Only the counts of a `Counts` flood
        // exceed the limit.
        assert_eq!(denied > 0, flood == FloodKind::Counts, "{flood:?}");
        let whole_limit = Hits::try_new(1_000).unwrap();
        for number in 0..60 {
            let decision = world.request(number as usize % 3, 0, client_key(number), whole_limit);
            assert_ne!(decision.unwrap().outcome, Outcome::Admitted, "{flood:?}");
        }
    }
}

#[test]
fn a_client_that_was_reset_never_meets_its_old_counts_again() {
    let (first, count) = (
        env_number_or("WEIR_SEED", 0),
        env_number_or("WEIR_RESET_SCHEDULES", seed_count(400)),
    );
    let (mut faults, mut resets, mut concurrent) = (FaultReport::default(), 0, 0);
    for seed in first..first + count {
        let report = run_resets(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        faults += report.faults;
        resets += report.resets;
        concurrent += report.concurrent;
    }
    println!("{resets} resets in {count} schedules, {concurrent} of them concurrent; {faults:?}");
    if count >= 100 {
        let happened = [
            resets,
            concurrent,
            faults.crashes,
            faults.restarts,
            faults.joins,
            faults.partitions,
            faults.lost,
            faults.duplicated,
        ];
        assert!(happened.iter().all(|times| *times > count / 20), "{happened:?}");
    }
}
