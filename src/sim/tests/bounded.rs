//! Random bounded mode schedules on the real limiter, core and escrow: no key ever exceeds its limit in a window.
//!
//! `WEIR_SCHEDULES` sets the number of seeds, and `WEIR_SEED` the first. A failure prints its seed and the end of its trace.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::Charge;
use weir_core::{Period, UnixMillis, WindowLimit};

use super::pools::{MS, SECOND, build_charge, build_rule, client_key};
use super::{env_number_or, seed_count};
use crate::cluster::fault::FaultReport;
use crate::requests::request::{Request, WaitReport};
use crate::scenarios::bounded::{
    BoundedReport, BoundedScenario, BoundedSchedule, RequestDistribution, run_bounded,
};
use crate::world::config::InjectedBug;
use crate::world::state::World;

/// Runs the schedule for `seed`. If it violates an invariant, the error has the end of its trace.
fn run_seed(seed: u64) -> Result<BoundedReport, String> {
    let mut scenario = BoundedScenario::random(seed);
    scenario
        .run(seed)
        .map(|(report, _)| report)
        .map_err(|(violation, _)| {
            scenario.schedule.world.trace = true;
            let trace = scenario.run(seed).map_or_else(|(_, trace)| trace, |_| Vec::new());
            let tail = trace
                .len()
                .saturating_sub(env_number_or("WEIR_TRACE", 60) as usize);
            format!("seed {seed}: {violation}\n{}", trace[tail..].join("\n"))
        })
}

/// Runs `count` seeds starting at `first`, on all cores.
fn run_seeds(first: u64, count: u64) -> Vec<Result<BoundedReport, String>> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let seeds = |from| (first..first + count).skip(from).step_by(threads);
        let run = |from| scope.spawn(move || seeds(from).map(run_seed).collect::<Vec<_>>());
        let runs: Vec<_> = (0..threads).map(run).collect();
        let reports = runs.into_iter().flat_map(|run| run.join().expect("no panic"));
        reports.collect()
    })
}

#[test]
fn no_schedule_admits_more_than_the_limit_and_all_of_it_once_the_network_heals() {
    let (first, count) = (
        env_number_or("WEIR_SEED", 0),
        env_number_or("WEIR_SCHEDULES", seed_count(2_000)),
    );
    let mut faults = FaultReport::default();
    let mut waits = WaitReport::default();
    let (mut judged, mut filled, mut granted, mut unjudged) = (0, 0, 0, 0);
    let mut broken = Vec::new();
    for report in run_seeds(first, count) {
        match report {
            Ok(report) => {
                faults += report.faults;
                waits += report.waits;
                judged += report.judged;
                filled += report.filled;
                granted += report.granted;
                unjudged += u64::from(report.unjudged);
            }
            Err(what) => broken.push(what),
        }
    }
    let firsts: Vec<_> = broken.iter().take(1).collect();
    let heads: Vec<_> = broken.iter().filter_map(|what| what.lines().next()).collect();
    assert!(
        broken.is_empty(),
        "{} broken:\n{}\n{}",
        broken.len(),
        heads.join("\n"),
        firsts[0]
    );
    println!(
        "{count} schedules, {judged} admissions judged, {filled} rows filled, {granted} hits granted, {unjudged} ends not judged"
    );
    println!("{faults:?}");
    println!(
        "at once {}, served {} (p50 {:?}, p99 {:?}), denied {}, exhausted {}, timed out {}, turned away {}, gone {}",
        waits.at_once,
        waits.served,
        waits.percentile(50),
        waits.percentile(99),
        waits.denied,
        waits.exhausted,
        waits.timed_out,
        waits.turned_away,
        waits.gone
    );
    if count >= 500 {
        assert!(unjudged * 2 < count, "{unjudged} of {count} ends not judged");
        for (what, happened) in [
            ("crash", faults.crashes),
            ("restart", faults.restarts),
            ("join", faults.joins),
            ("leave", faults.leaves),
            ("departure", faults.departed),
            ("will", faults.inherited),
            ("forgotten node", faults.forgets),
            ("switch", faults.switches),
            ("pause", faults.pauses),
            ("clock step", faults.clocks_set),
            ("restored count", faults.restored),
            ("partition", faults.partitions),
            ("cut", faults.cut),
            ("loss", faults.lost),
            ("duplication", faults.duplicated),
            ("reordering", faults.reordered),
            ("grant", granted),
            ("wait", waits.served),
            ("exhaustion", waits.exhausted),
            ("deadline", waits.timed_out),
            ("client gone", waits.gone),
            ("full row", filled),
        ] {
            assert!(
                happened > 0,
                "no {what} in {count} schedules: the test proves less than it says"
            );
        }
    }
}

#[test]
fn tokens_that_a_peer_gains_after_an_empty_reply_are_spent() {
    // In the first two schedules, a second window keeps the peer from spending them. In the others, its news overtakes the reply.
    for seed in [54_472, 95_140, 64_203, 73_926] {
        let report = run_seed(seed).unwrap_or_else(|violation| panic!("{violation}"));
        assert!(!report.unjudged, "seed {seed}");
    }
}

#[test]
fn a_demand_that_a_replicated_grant_has_met_takes_no_further_tokens() {
    let window = "12/second".parse().expect("a valid limit");
    let schedule = BoundedSchedule::quiet(6, window, RequestDistribution::Burst, 4);
    for seed in [294, 590, 912] {
        let report = BoundedScenario::from(schedule.clone()).run(seed);
        let (report, _) = report.unwrap_or_else(|(violation, _)| panic!("seed {seed}: {violation}"));
        assert_eq!(report.last, (12, 12), "seed {seed}");
    }
}

/// Returns a healthy cluster with `limit` per minute and per hour, two seconds into both windows.
fn start_with_two_windows(nodes: usize, limit: u64, link_delay: Duration, seed: u64) -> World {
    let rule = build_rule(&[&format!("{limit}/minute"), &format!("{limit}/hour")]);
    let mut config = BoundedSchedule::quiet(nodes, rule.windows[0], RequestDistribution::Burst, 1).world;
    // Each admission is still checked against the limit.
    (config.rules, config.judge) = (vec![rule], false);
    (config.link.delay, config.link.jitter) = (link_delay, MS / 5);
    config.starts_at = UnixMillis(Period::Hour.window_at(config.starts_at).end.0 - 5_000);
    let mut world = World::new(config, seed);
    world.run_until(7 * SECOND).unwrap();
    world
}

#[test]
fn steady_requests_use_the_last_tokens_of_two_windows_although_two_nodes_swap_them() {
    const CLIENTS: u64 = 100;
    const LIMIT: u64 = 21;
    // The default wait at this round-trip time.
    let wait = 28 * MS;
    for seed in 0..20 {
        let mut world = start_with_two_windows(2, LIMIT, MS, seed);
        let mut rng = SmallRng::seed_from_u64(seed);
        for client in 1..=CLIENTS {
            let deadline = world.now() + 250 * MS;
            while world.oracle.total < client * LIMIT {
                assert!(world.now() < deadline, "seed {seed}, client {client}");
                let charge = Charge {
                    key: client_key((seed * CLIENTS + client).into()),
                    ..build_charge(1)
                };
                let request = Request::with_one_charge(charge, wait);
                world.arrive(rng.random_range(0..2), request).unwrap();
                let gap = MS * rng.random_range(0..=660) / 1_000;
                world.run_until(world.now() + gap).unwrap();
            }
            world.run_until(world.now() + wait + MS).unwrap();
        }
    }
}

#[test]
fn few_requests_time_out_in_bursts_of_different_costs_that_exhaust_two_windows() {
    const CLUSTERS: u64 = 10;
    const CLIENTS: u64 = 150;
    const BURST: u64 = 12;
    // The default wait at this round-trip time.
    let wait = 36 * MS;
    let mut timed_out = 0;
    for seed in 0..CLUSTERS {
        let mut world = start_with_two_windows(3, 1_000, 2 * MS, seed);
        let mut rng = SmallRng::seed_from_u64(seed);
        for client in 1..=CLIENTS {
            let before = world.oracle.total;
            for _ in 0..BURST {
                let charge = Charge {
                    key: client_key((seed * CLIENTS + client).into()),
                    ..build_charge(rng.random_range(1..=500))
                };
                let request = Request::with_one_charge(charge, wait);
                world.arrive(rng.random_range(0..3), request).unwrap();
                let gap = MS * rng.random_range(0..=660) / 1_000;
                world.run_until(world.now() + gap).unwrap();
            }
            world.run_until(world.now() + wait + MS).unwrap();
            assert!(world.oracle.total > before, "seed {seed}, client {client}");
        }
        timed_out += world.waits().timed_out;
    }
    // About 2.5% time out, and over 4% if a grantor asks for its tokens again at once.
    assert!(timed_out * 30 < CLUSTERS * CLIENTS * BURST, "{timed_out}");
}

/// Returns the first seed and violation in which `sabotage` causes or permits over-admission.
fn find_violation(sabotage: InjectedBug) -> Option<(u64, String)> {
    (0..env_number_or("WEIR_SABOTAGED", 4_000)).find_map(|seed| {
        let mut schedule = BoundedSchedule::random(seed);
        // Skip the check that the whole limit is admitted. This search looks only for over-admission.
        schedule.overflows = true;
        if let Some(bounded) = &mut schedule.world.bounded {
            bounded.sabotage = Some(sabotage);
        }
        let (violation, _) = run_bounded(&schedule, seed).err()?;
        violation
            .what
            .contains("admitted of")
            .then_some((seed, violation.what))
    })
}

#[test]
fn the_checks_detect_each_kind_of_sabotage() {
    for sabotage in [
        InjectedBug::Undeducted,
        InjectedBug::Undated,
        InjectedBug::Undeparted,
        InjectedBug::Incomplete,
    ] {
        let (seed, what) = find_violation(sabotage).unwrap_or_else(|| panic!("{sabotage:?} was not seen"));
        println!("{sabotage:?}: seed {seed}: {what}");
    }
}

#[test]
fn a_burst_that_needs_token_transfers_spends_the_limit() {
    // In these cases, nodes grant tokens to each other at the same time. Granted tokens must not count as admitted hits.
    for (nodes, limit, hits) in [
        (2, 2, 2),
        (5, 2, 2),
        (5, 5, 5),
        (4, 218, 2),
        (6, 280, 5),
        (3, 1, 1),
        (6, 41, 4),
    ] {
        for seed in 0..10 {
            let window: WindowLimit = format!("{limit}/second").parse().expect("a valid limit");
            for spread in [
                RequestDistribution::Burst,
                RequestDistribution::OneNode,
                RequestDistribution::Even,
            ] {
                let schedule = BoundedSchedule::quiet(nodes, window, spread, hits);
                let report = run_bounded(&schedule, seed);
                let (violation, what) = (format!("{nodes} nodes, {limit} by {hits}, seed {seed}"), spread);
                let report = report.unwrap_or_else(|(broken, _)| panic!("{violation}, {what:?}: {broken}"));
                let spendable = limit / u64::from(hits) * u64::from(hits);
                assert_eq!(report.last, (spendable, spendable), "{violation}, {what:?}");
                assert!(!report.unjudged, "{violation}, {what:?}");
            }
        }
    }
}
