//! Limits under restarts from snapshots, paused nodes, and clock jumps.

use std::time::Duration;

use weir_core::bounded::RosterConfig;
use weir_core::decide::Charge;
use weir_core::{Hits, KeyHash, RowKey, Rule, SyncMode, UnixMillis};

use super::seed_count;
use crate::cluster::fault::Fault;
use crate::requests::request::Request;
use crate::scenarios::gossip::{GossipSchedule, run_schedule};
use crate::world::config::{BoundedWorldConfig, WorldConfig};
use crate::world::state::World;

const LIMIT: u64 = 20;

fn build_rule(windows: &[&str]) -> Rule {
    let windows = windows.iter().map(|text| text.parse().expect("a valid limit"));
    Rule::new("judged", windows.collect::<Vec<_>>())
}

/// Returns the settings of a bounded mode cluster. A node that finds no peer within half a second forms a group alone.
fn self_bootstrap_config(nodes: usize) -> WorldConfig {
    let roster = RosterConfig {
        skew: Duration::from_millis(200),
        min_roster: 1,
        listen: Duration::from_millis(500),
        ..BoundedWorldConfig::default().roster
    };
    WorldConfig {
        bounded: Some(BoundedWorldConfig {
            roster,
            ..BoundedWorldConfig::default()
        }),
        detection: (Duration::from_millis(20), Duration::from_millis(200)),
        ..WorldConfig::quiet(nodes, vec![build_rule(&["20/30s"])], SyncMode::Bounded)
    }
}

/// Offers `hits` to `node`, one after the other, and returns how many were admitted.
fn send_requests(world: &mut World, node: usize, hits: u64) -> u64 {
    let before = world.oracle.total;
    for _ in 0..hits {
        let charge = Charge {
            rule: 0,
            key: KeyHash(7),
            hits: Hits::ONE,
        };
        let request = Request {
            charges: [charge].as_slice().into(),
            wait: Duration::from_millis(20),
            stays: Duration::MAX,
        };
        world.arrive(node, request).expect("no more than the limit");
        run_for(world, Duration::from_millis(30));
    }
    world.oracle.total - before
}

fn run_for(world: &mut World, time: Duration) {
    let until = world.now() + time;
    world.run_until(until).expect("no more than the limit");
}

/// Nodes that start within the tolerated skew before a window have no share of it, so they must wait for the following one.
#[test]
fn a_cold_start_of_three_serves_within_twelve_seconds_on_ten_second_windows() {
    for lead_ms in [0, 100, 400, 600, 5_000] {
        for seed in 0..10 {
            let mut config = WorldConfig::quiet(3, vec![build_rule(&["20/10s"])], SyncMode::Bounded);
            config.starts_at = UnixMillis(config.starts_at.0.next_multiple_of(10_000) - lead_ms);
            config.detection = (Duration::from_millis(20), Duration::from_millis(200));
            config.bounded.insert(BoundedWorldConfig::default()).roster.skew = Duration::from_millis(500);
            let mut world = World::new(config, seed);
            // The three requests take the rest of the twelve seconds.
            run_for(&mut world, Duration::from_millis(11_900));
            let admitted = [0, 1, 2].map(|node| send_requests(&mut world, node, 1));
            assert_eq!(admitted, [1; 3], "{lead_ms} ms before a window, seed {seed}");
        }
    }
}

#[test]
fn spent_tokens_stay_spent_when_all_nodes_start_from_their_snapshots() {
    const SECOND: Duration = Duration::from_secs(1);
    for nodes in 1..=4 {
        for seed in 0..10 {
            let mut world = World::new(self_bootstrap_config(nodes), seed);
            // Advance to the first window that begins after all nodes have discovered each other.
            run_for(&mut world, SECOND * 31);
            let first: u64 = (0..nodes).map(|node| send_requests(&mut world, node, 3)).sum();
            assert_eq!(first, 3 * nodes as u64, "{nodes} nodes, seed {seed}");
            run_for(&mut world, SECOND);
            let mut again = 0;
            // Restore twice, because the restored incarnation also writes a snapshot.
            for life in 0..2 {
                (0..nodes).for_each(|node| world.inject(&Fault::Crash { node }));
                run_for(&mut world, SECOND / 2);
                world.inject(&Fault::Restore { node: 0 });
                run_for(&mut world, SECOND);
                let most = if life == 0 { 2 } else { LIMIT };
                again += send_requests(&mut world, 0, most);
                run_for(&mut world, SECOND);
            }
            assert_eq!(first + again, LIMIT, "{nodes} nodes, seed {seed}");
            (1..nodes).for_each(|node| world.inject(&Fault::Restore { node }));
            run_for(&mut world, SECOND * 6);
            let more: u64 = (0..nodes).map(|node| send_requests(&mut world, node, 2)).sum();
            assert_eq!(more, 0, "{nodes} nodes, seed {seed}");
            assert!(world.faults().restored > 0);
        }
    }
}

#[test]
fn hits_missing_from_a_founders_snapshot_are_deducted_when_others_restore() {
    // Disable the invariant checks, because a node can over-admit until it learns of the missing hits.
    let config = WorldConfig {
        judge: false,
        ..self_bootstrap_config(2)
    };
    let mut world = World::new(config, 1);
    world
        .run_until(Duration::from_secs(31))
        .expect("nothing is admitted");
    // Node 0 stops before node 1 admits anything.
    world.inject(&Fault::Crash { node: 0 });
    run_for(&mut world, Duration::from_secs(1));
    let known_to_one = send_requests(&mut world, 1, LIMIT);
    assert!(known_to_one >= LIMIT / 2);
    world.inject(&Fault::Crash { node: 1 });
    world.inject(&Fault::Restore { node: 0 });
    run_for(&mut world, Duration::from_secs(1));
    assert_eq!(send_requests(&mut world, 0, 2), 2);
    world.inject(&Fault::Restore { node: 1 });
    // Wait until node 1 is sure that no other node publishes the restored counts, and publishes them itself.
    run_for(&mut world, Duration::from_secs(8));
    let more: u64 = (0..2).map(|node| send_requests(&mut world, node, LIMIT)).sum();
    assert_eq!(known_to_one + 2 + more, LIMIT);
}

/// Returns the hits that all nodes admitted in each window of `length` seconds, up to `until`.
fn admitted_hits_per_window(world: &World, length: u64, until: Duration) -> Vec<u64> {
    let period = world.rule(0).windows[0].period;
    let start = WorldConfig::quiet(1, Vec::new(), SyncMode::Gossip).starts_at;
    let windows = (0..=until.as_secs() / length).map(|window| RowKey {
        rule: world.rule(0).id(period),
        window: period.window_at(UnixMillis(start.0 + window * length * 1_000)),
        key: KeyHash(7),
    });
    windows.map(|row| world.oracle.admitted(&row)).collect()
}

#[test]
fn a_paused_node_catches_up_before_it_decides() {
    let mut paused = 0;
    for seed in 0..seed_count(200) {
        let config = WorldConfig::quiet(3, vec![build_rule(&["20/4s"])], SyncMode::Gossip);
        let mut world = World::new(config, seed);
        run_for(&mut world, Duration::from_secs(4));
        // Pauses of varying length span the start of a window. All three nodes keep receiving requests.
        let begins = Duration::from_millis(5_000 + seed * 14);
        let lasts = Duration::from_millis(600 + seed * 37 % 4_000);
        for request in 0..900_u64 {
            let at = Duration::from_secs(4) + Duration::from_millis(request * 1_000 / 60);
            if at >= begins && world.faults().pauses == 0 {
                world.run_until(begins).expect("every step holds");
                world.inject(&Fault::Pause { node: 0, lasts });
            }
            world.run_until(at).expect("every step holds");
            world.knock(usize::try_from(request % 3).expect("small"), 0, KeyHash(7));
        }
        run_for(&mut world, Duration::from_secs(4));
        paused += world.faults().pauses;
        let windows = admitted_hits_per_window(&world, 4, world.now());
        assert!(
            windows.iter().all(|admitted| *admitted <= 22),
            "seed {seed}: {windows:?} of 20 admitted, after {lasts:?} from {begins:?} on"
        );
    }
    assert_eq!(paused, seed_count(200));
}

#[test]
fn a_clock_that_is_set_wrong_and_right_again_forgets_nothing_of_the_window_in_progress() {
    for (modes, by_ms) in [
        (SyncMode::Gossip, 3_600_000),
        (SyncMode::Local, 3_600_000),
        (SyncMode::Gossip, 86_400_000 * 365),
        (SyncMode::Gossip, -3_600_000),
    ] {
        // Set the wrong time on one node, and then on both nodes.
        for wrong in [1, 2] {
            let config = WorldConfig::quiet(2, vec![build_rule(&["20/hour"])], modes);
            let mut world = World::new(config, 1);
            run_for(&mut world, Duration::from_secs(3));
            let send_requests = |world: &mut World, hits| -> u64 {
                let before = world.oracle.total;
                for node in [0, 1].repeat(hits) {
                    world.knock(node, 0, KeyHash(7));
                    run_for(world, Duration::from_millis(100));
                }
                world.oracle.total - before
            };
            assert_eq!(send_requests(&mut world, 5), 10);
            let set = |world: &mut World, by_ms| {
                (0..wrong).for_each(|node| world.inject(&Fault::SetClock { node, by_ms }));
            };
            set(&mut world, by_ms);
            run_for(&mut world, Duration::from_secs(60));
            set(&mut world, -by_ms);
            run_for(&mut world, Duration::from_secs(1));
            let most = if modes == SyncMode::Local { 30 } else { 10 };
            assert_eq!(send_requests(&mut world, 40), most, "{modes} {by_ms} {wrong}");
        }
    }
}

#[test]
fn counts_from_a_clock_far_ahead_are_dropped() {
    let mut config = WorldConfig::quiet(2, vec![build_rule(&["20/hour"])], SyncMode::Gossip);
    config.judge = false;
    // Replicate every row, however small its count.
    config.significance.epsilon_permille = 0;
    config.replication.significance = config.significance;
    let mut world = World::new(config, 1);
    run_for(&mut world, Duration::from_secs(3));
    let century = 86_400_000 * 36_525;
    let set = |world: &mut World, by_ms| {
        (0..2).for_each(|node| world.inject(&Fault::SetClock { node, by_ms }));
    };
    set(&mut world, century);
    run_for(&mut world, Duration::from_secs(1));
    for client in 0..100 {
        world.knock(0, 0, KeyHash(client));
    }
    run_for(&mut world, Duration::from_secs(1));
    assert_eq!(world.replication(1).stats().rows, 100);
    set(&mut world, -century);
    run_for(&mut world, Duration::from_secs(590));
    assert_eq!(
        world.replication(1).stats().rows,
        100,
        "it may be set ahead again"
    );
    run_for(&mut world, Duration::from_secs(30));
    let rows = [0, 1].map(|node| world.replication(node).stats().rows);
    assert_eq!(rows, [0, 0]);
}

#[test]
fn every_replica_converges_despite_pauses_and_clock_jumps() {
    let mut happened = (0, 0);
    for seed in 0..seed_count(400) {
        let mut schedule = GossipSchedule::random(seed);
        // Start in the middle of an hour. A node whose clock jumped across the end of the hour would keep rows that other
        // nodes have dropped.
        schedule.world.starts_at = schedule.world.starts_at.plus(Duration::from_secs(1_800));
        let nodes = schedule.world.nodes as u64;
        // Derive pseudorandom fault parameters from the seed.
        for turn in 0..3 {
            let number = (seed * 3 + turn).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let node = usize::try_from(number % nodes).expect("small");
            let at = schedule.heals_at.mul_f64((number >> 8 & 0xff) as f64 / 300.0);
            let fault = if turn == 0 && schedule.world.rules[0].windows.len() == 1 {
                let by_ms = i64::try_from(number >> 40).expect("24 bits") % 4_000 - 2_000;
                Fault::SetClock { node, by_ms }
            } else {
                // End every pause before the final checks run.
                let left = schedule.heals_at.saturating_sub(at + Duration::from_millis(500));
                let lasts = Duration::from_millis(number >> 52).min(left);
                Fault::Pause { node, lasts }
            };
            schedule.faults.push((at, fault));
        }
        schedule.faults.sort_by_key(|(at, _)| *at);
        let report = run_schedule(&schedule, seed);
        let report = report.unwrap_or_else(|(violation, _)| panic!("seed {seed}: {violation}"));
        happened.0 += report.faults.pauses;
        happened.1 += report.faults.clocks_set;
    }
    assert!(
        happened.0 > seed_count(400) && happened.1 > seed_count(100),
        "{happened:?}"
    );
}
