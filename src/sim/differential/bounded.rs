//! Combined scenarios in bounded mode. It never exceeds a limit or bans a client within its limit, and reports lasting early denials.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_core::SyncMode;

use super::check::GRACE_PERIOD;
use super::model::{Limit, LimitType};
use super::run::{self, ReplyKind, RunResult};
use super::scenario::{
    Arrival, DENIALS_PER_BAN, Event, FaultClass, HOUR, MS, Rule, SECOND, Scenario, Situation,
};

const RARE_SEEDS: &[u64] = &[
    321,   // a burst on a node without a share
    1_124, // a late count voids the replies of empty peers
    1_543, // denied requests compete for the last token
];

/// Returns a combined scenario within the assumptions of bounded mode, whose requests all fall into one window.
fn generate(seed: u64) -> Scenario {
    let mut scenario = Scenario::generate_combined(seed);
    scenario.mode = SyncMode::Bounded;
    let limit = Limit {
        kind: LimitType::Fixed,
        period: scenario.rules[0].limit.period.max(HOUR),
        ..scenario.rules[0].limit
    };
    scenario.rules = vec![Rule {
        ban_duration: scenario.rules[0].ban_duration,
        ..Rule::new(limit)
    }];
    scenario.limit_change.0 = Limit {
        size: scenario.limit_change.0.size,
        ..limit
    };
    scenario
        .events
        .retain(|(_, event)| matches!(event, Event::Reload(_) | Event::RollingRestart { .. }));
    scenario
}

/// Returns whether the run has lost allowance.
fn check(scenario: &Scenario, run: &RunResult) -> Result<bool, String> {
    let old = scenario.rules[0].limit.size;
    let new = run
        .change_interval
        .as_ref()
        .map_or(old, |_| scenario.limit_change.0.size);
    let is_reported = run.finding_codes.contains("allowance-lost");
    let settled_at = scenario.situation_interval.end.max(run.rollout_end) + GRACE_PERIOD;
    let mut totals = BTreeMap::<_, u64>::new();
    for reply in run
        .replies
        .iter()
        .filter(|reply| reply.kind == ReplyKind::Admitted)
    {
        *totals.entry(reply.request.client).or_default() += u64::from(reply.request.hits);
    }
    let mut clients = BTreeMap::<_, (u64, u64, usize)>::new();
    for reply in &run.replies {
        let hits = u64::from(reply.request.hits);
        let (admitted, denied, excess_denials) = clients.entry(reply.request.client).or_default();
        // Concurrent requests may be about to spend the rest, so only hits that were never spent prove a loss.
        let is_lost = totals.get(&reply.request.client).unwrap_or(&0) + hits <= old.min(new);
        // Packet loss lasts for the whole run, and can make a request exceed `bounded.wait`.
        let meets_fault = reply.request.at < settled_at
            || scenario.situation == Situation::PacketLoss
                && reply.at >= reply.request.at + scenario.allowance_wait();
        match reply.kind {
            ReplyKind::Admitted if *admitted + hits > old.max(new) => {
                return Err(format!("excess: {reply:?}"));
            }
            ReplyKind::Admitted => *admitted += hits,
            ReplyKind::Denied(_) if is_lost && !meets_fault && !is_reported => {
                return Err(format!("unreported early denial: {reply:?}"));
            }
            ReplyKind::Denied(_) => {
                *denied += 1;
                *excess_denials +=
                    usize::from(*admitted + hits > old.min(new) || *denied > old.min(new).max(100));
            }
            ReplyKind::Banned if *excess_denials < DENIALS_PER_BAN => {
                return Err(format!("ban without excess: {reply:?}"));
            }
            ReplyKind::Banned => {}
        }
    }
    // While limits differ, the nodes with the higher one lack allowance.
    let is_expected = |code: &&str| *code == "allowance-lost" && old != new;
    if scenario.situation.fault_class() == FaultClass::NoFault && !run.finding_codes.iter().all(is_expected) {
        return Err(format!("false alarm: {:?}", run.finding_codes));
    }
    Ok(is_reported)
}

#[test]
fn bounded_mode_keeps_its_limit_and_reports_what_it_withholds() {
    let mut failed = Vec::new();
    let mut losses = 0;
    for seed in super::combined_seeds(RARE_SEEDS) {
        let scenario = generate(seed);
        match check(&scenario, &run::simulate(&scenario)) {
            Ok(has_loss) => losses += usize::from(has_loss),
            Err(violation) => {
                println!("seed {seed}: {violation}\n    {scenario}");
                failed.push(seed);
            }
        }
    }
    println!("Bounded: {losses} scenarios lost allowance");
    assert!(failed.is_empty(), "seeds {failed:?} break the contract");
}

/// Returns a scenario with a limit of 60 and a ban, on three nodes of a local network. The fault affects the last node.
fn three_nodes(situation: Situation) -> Scenario {
    let mut scenario = Scenario::three_nodes(situation, &[2], LimitType::Fixed, 60);
    (scenario.mode, scenario.round_trip) = (SyncMode::Bounded, MS);
    scenario.rules[0].ban_duration = Some(600 * SECOND);
    scenario
}

/// Adds simultaneous requests that go to the first `nodes` nodes in turn, `delay` after the start of the fault.
fn add_requests(scenario: &mut Scenario, client: u64, costs: &[u32], nodes: usize, delay: Duration) {
    let at = scenario.situation_interval.start + delay;
    let requests = costs.iter().zip((0..nodes).cycle());
    scenario.arrivals.extend(requests.map(|(&hits, node)| Arrival {
        at,
        node,
        client,
        hits,
        duration: MS,
        response_cost: 1,
    }));
}

#[test]
fn simultaneous_requests_of_any_cost_get_the_whole_limit() {
    for nodes in 1..=3 {
        let mut scenario = three_nodes(Situation::Healthy);
        for cost in 1..=60 {
            let costs = vec![cost; 60 / cost as usize];
            add_requests(&mut scenario, cost.into(), &costs, nodes, cost * 50 * MS);
        }
        let replies = run::simulate(&scenario).replies;
        assert_eq!(replies.len(), scenario.arrivals.len());
        for reply in replies {
            assert_eq!(reply.kind, ReplyKind::Admitted, "{nodes} nodes: {reply:?}");
        }
    }
}

#[test]
fn a_burst_causes_a_ban_only_if_lost_allowance_does_not_explain_its_denials() {
    for (situation, nodes, requests, cost, is_banned) in [
        (Situation::Healthy, 3, 63, 1, false),
        (Situation::Healthy, 3, 80, 1, true),
        (Situation::Healthy, 1, 66, 1, true),
        // The 20 requests that the crash denies are each sent five times.
        (Situation::Crash, 1, 140, 1, false),
        (Situation::Crash, 1, 20, 45, false),
        (Situation::Crash, 1, 150, 1, true),
        (Situation::Crash, 2, 300, 1, true),
    ] {
        let mut scenario = three_nodes(situation);
        add_requests(&mut scenario, 0, &vec![cost; requests], nodes, 8 * SECOND);
        add_requests(&mut scenario, 0, &[1], 1, 9 * SECOND);
        let last = run::simulate(&scenario).replies.pop().unwrap();
        assert_eq!(
            last.kind == ReplyKind::Banned,
            is_banned,
            "{situation:?}, {requests} requests"
        );
    }
}

#[test]
fn a_peer_that_counts_as_live_but_grants_nothing_is_reported() {
    for (silence, is_reported) in [(300 * MS, false), (2_800 * MS, true)] {
        let mut scenario = three_nodes(Situation::Partition);
        scenario.situation_interval.end = scenario.situation_interval.start + silence;
        add_requests(&mut scenario, 0, &[1; 60], 1, 10 * MS);
        add_requests(&mut scenario, 1, &[1], 1, 5 * SECOND);
        let findings = run::simulate(&scenario).finding_codes;
        assert_eq!(findings.contains("allowance-lost"), is_reported, "{silence:?}");
    }
}
