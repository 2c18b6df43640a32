//! Restarts in bounded mode: of a majority, behind a slow link, and in repeated rollouts.

use std::time::Duration;

use weir_core::bounded::RosterConfig;
use weir_core::decide::Charge;
use weir_core::{Hits, KeyHash, Rule, SyncMode};

use crate::checks::oracle::Violation;
use crate::cluster::fault::Fault;
use crate::requests::request::Request;
use crate::scenarios::bounded::incidents::Incident;
use crate::world::config::{BoundedWorldConfig, WorldConfig};
use crate::world::deployment::RestartChange;
use crate::world::state::World;

const LIMIT: u64 = 30;
const WINDOW: Duration = Duration::from_secs(10);
const MS: Duration = Duration::from_millis(1);

/// Returns three nodes with the chart's skew, at the start of their first window with shares.
fn three_nodes(min_roster: usize, seed: u64) -> World {
    let mut bounded = BoundedWorldConfig::default();
    (bounded.roster.min_roster, bounded.roster.skew) = (min_roster, 2_000 * MS);
    // A new node learns nothing about a node that left in the previous rollout, except through rosters.
    bounded.retention = WINDOW;
    let rule = Rule::new("plan", ["30/10s".parse().expect("a valid limit")]);
    let config = WorldConfig {
        bounded: Some(bounded),
        detection: (20 * MS, 200 * MS),
        ..WorldConfig::quiet(3, vec![rule], SyncMode::Bounded)
    };
    let mut world = World::new(config, seed);
    world.run_until(WINDOW).expect("nothing is admitted yet");
    world
}

/// Sends `count` requests to `nodes` in turn, and returns how many were admitted.
fn send(world: &mut World, nodes: &[usize], count: usize) -> Result<u64, Violation> {
    let before = world.oracle.total;
    for &node in nodes.iter().cycle().take(count) {
        let charge = Charge {
            rule: 0,
            key: KeyHash(7),
            hits: Hits::ONE,
        };
        world.arrive(node, Request::with_one_charge(charge, 20 * MS))?;
        world.run_until(world.now() + 25 * MS)?;
    }
    Ok(world.oracle.total - before)
}

fn replace(world: &mut World, node: usize, crashes: bool, after: Duration, change: RestartChange) {
    world.inject_incident(&Incident::Replace {
        node,
        crashes,
        after,
        change,
    });
}

#[test]
fn two_nodes_that_restart_while_the_third_is_cut_off_exceed_the_limit_unless_they_wait_for_all() {
    let admitted = |min_roster, crashes| {
        let mut world = three_nodes(min_roster, 0);
        world.inject(&Fault::Partition {
            side: vec![0],
            one_way: false,
            lasts: 5 * WINDOW,
        });
        for node in [1, 2] {
            replace(&mut world, node, crashes, 500 * MS, RestartChange::Nothing);
        }
        world.run_until(3 * WINDOW)?;
        send(&mut world, &[0, 1, 2], 120)
    };
    for crashes in [true, false] {
        assert_eq!(admitted(RosterConfig::ALL_NODES, crashes).ok(), Some(LIMIT / 3));
        assert!(admitted(2, crashes).is_err());
    }
}

#[test]
fn a_restarted_node_does_not_spend_the_late_grants_to_its_predecessor() {
    for seed in 0..10 {
        let mut world = three_nodes(RosterConfig::ALL_NODES, seed);
        let delay = 1_500 * MS;
        world.inject_incident(&Incident::SetLinkDelay {
            from: 0,
            to: 2,
            delay,
        });
        let mut admitted = 0;
        // Its own share, that of node 1, and the first grant of node 0.
        while admitted < 25 {
            admitted += send(&mut world, &[2], 1).unwrap();
        }
        replace(&mut world, 2, true, MS, RestartChange::Nothing);
        world.run_until(world.now() + 2 * MS).unwrap();
        admitted += send(&mut world, &[2], 160).unwrap() + send(&mut world, &[0, 1], 30).unwrap();
        assert!((25..=LIMIT).contains(&admitted), "seed {seed}: {admitted}");
    }
}

#[test]
fn every_window_of_three_rollouts_admits_the_limit_whenever_a_node_starts() {
    for lead in [500, 1_800, 2_100, 4_000].map(|millis| millis * MS) {
        let mut world = three_nodes(RosterConfig::ALL_NODES, 0);
        for (window, node) in (2..).step_by(3).zip([2, 1, 0].repeat(3)) {
            world.run_until(window * WINDOW - lead - 2_000 * MS).unwrap();
            replace(&mut world, node, false, 1_800 * MS, RestartChange::Address);
            world.run_until(window * WINDOW).unwrap();
            let others = Vec::from_iter((0..3).filter(|other| *other != node));
            let admitted = send(&mut world, &others, 120).unwrap();
            assert_eq!(admitted, LIMIT, "window {window}, start {lead:?} before it");
        }
    }
}
