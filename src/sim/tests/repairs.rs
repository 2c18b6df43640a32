//! Tests that anti-entropy repairs finish, and that their cost is proportional to the missing data. Also tests that a new node
//! has all available counts before it reports that it has caught up.
//!
//! `WEIR_REPAIR_WORLDS` sets the number of seeds, and `WEIR_SEED` the first seed.

use std::time::Duration;

use weir_core::{Hits, KeyHash, Rule, SyncMode};

use super::{env_number_or, seed_count};
use crate::cluster::fault::Fault;
use crate::cluster::network::LinkConfig;
use crate::world::config::WorldConfig;
use crate::world::state::World;

/// The approximate number of log versions in one frame, for an hourly rule.
const VERSIONS_PER_FRAME: u64 = 50;

fn client_key(number: u64) -> KeyHash {
    KeyHash(u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835) | 1)
}

fn fault_free_config(nodes: usize, window: &str) -> WorldConfig {
    let rule = Rule::new("repaired", [window.parse().expect("a valid limit")]);
    let mut config = WorldConfig::quiet(nodes, vec![rule], SyncMode::Gossip);
    config.max_keys = 100_000;
    config.judge = false;
    config
}

fn run_for(world: &mut World, time: Duration) {
    let until = world.now() + time;
    world.run_until(until).expect("nothing is judged");
}

/// Sends `times` requests for each client, rotating through the nodes.
fn send_requests(world: &mut World, nodes: usize, clients: u64, times: usize) {
    for round in 0..times {
        for number in 0..clients {
            let node = (number / 40 + round as u64) as usize % nodes;
            world
                .request(node, 0, client_key(number), Hits::ONE)
                .expect("nothing is judged");
            if number % 40 == 0 {
                run_for(world, Duration::from_millis(2));
            }
        }
    }
    run_for(world, Duration::from_secs(1));
}

/// Returns the lowest count that `node` has for any client.
fn min_known_count(world: &World, node: usize) -> u64 {
    let counts = world.oracle.rows().map(|(row, _)| world.known(node, row));
    counts.min().unwrap_or(0)
}

fn repair_count(world: &World) -> u64 {
    let all = world.alive().into_iter();
    all.map(|node| world.replication(node).stats().repairs).sum()
}

/// Runs until each of `nodes` has peers and has caught up with them. Returns the elapsed time.
fn await_catch_up(world: &mut World, nodes: &[usize]) -> Duration {
    let started = world.now();
    let knows = |world: &World, node: usize| {
        let replication = world.replication(node);
        replication.replicas() > 1 && replication.is_caught_up()
    };
    while !nodes.iter().all(|node| knows(world, *node)) {
        assert!(
            world.now() < started + Duration::from_secs(60),
            "{nodes:?} learn for ever"
        );
        run_for(world, Duration::from_millis(20));
    }
    world.now() - started
}

#[test]
fn repairs_end_and_cost_what_is_missing_though_nodes_restart_while_datagrams_are_lost() {
    let (first, count) = (
        env_number_or("WEIR_SEED", 0),
        env_number_or("WEIR_REPAIR_WORLDS", seed_count(3)),
    );
    for seed in first..first + count {
        let mut world = World::new(fault_free_config(3, "10/hour"), seed);
        run_for(&mut world, Duration::from_secs(2));
        let clients = 12_000;
        send_requests(&mut world, 3, clients, 5);
        world.set_link(LinkConfig {
            loss: 0.2,
            ..LinkConfig::default()
        });
        for restarted in [&[1, 2][..], &[0], &[1, 2], &[0]] {
            for node in restarted {
                world.inject(&Fault::Crash { node: *node });
            }
            let before = repair_count(&world);
            run_for(&mut world, Duration::from_millis(20));
            for node in restarted {
                world.inject(&Fault::Restart { node: *node });
            }
            await_catch_up(&mut world, restarted);
            for node in restarted {
                assert_eq!(
                    min_known_count(&world, *node),
                    5,
                    "seed {seed}: n{node} after its restart"
                );
            }
            let missing = restarted.len() as u64 * clients * 5 / VERSIONS_PER_FRAME;
            let sent = repair_count(&world) - before;
            assert!(
                sent < 3 * missing,
                "seed {seed}: {sent} frames for {missing} after a restart of {restarted:?}"
            );
        }
        world.heal();
        run_for(&mut world, Duration::from_secs(3));
        let before = repair_count(&world);
        run_for(&mut world, Duration::from_secs(2));
        assert_eq!(repair_count(&world), before, "seed {seed}: repairs go on");
        world.check_converged().expect("all know all");
    }
}

#[test]
fn a_joiner_does_not_wait_for_what_a_dead_peer_counted_in_windows_that_are_over() {
    for seed in 0..10 {
        let mut world = World::new(fault_free_config(3, "100/second"), seed);
        // The last window ends at 3 s, and its rows are forgotten two seconds later.
        run_for(&mut world, Duration::from_millis(2_900));
        send_requests(&mut world, 3, 30, 3);
        world.inject(&Fault::Crash { node: 1 });
        // New nodes join at about the time when those rows are forgotten.
        for _ in 0..10 {
            run_for(&mut world, Duration::from_millis(60));
            world.inject(&Fault::Join);
        }
        let joined: Vec<_> = (3..13).collect();
        let took = await_catch_up(&mut world, &joined);
        // Membership alone takes up to a second and a half.
        assert!(took < Duration::from_secs(3), "seed {seed}: {took:?}");
        assert!(
            joined
                .iter()
                .all(|node| !world.replication(*node).misses_counts())
        );
    }
}

#[test]
fn a_joiner_is_not_caught_up_while_counts_are_missing() {
    let mut config = fault_free_config(1, "10/hour");
    config.replication.repair_frames_per_second = 50;
    let mut world = World::new(config, 1);
    run_for(&mut world, Duration::from_secs(1));
    send_requests(&mut world, 1, 40_000, 1);
    world.inject(&Fault::Join);
    let took = await_catch_up(&mut world, &[1]);
    assert!(took > Duration::from_secs(12), "{took:?} prove little");
    assert_eq!(min_known_count(&world, 1), 1);
}
