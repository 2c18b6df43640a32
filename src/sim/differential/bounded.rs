//! Combined scenarios in bounded mode. It never exceeds a limit or bans a client within its limit, and reports lasting early denials.

use std::collections::BTreeMap;

use weir_core::SyncMode;

use super::check::GRACE_PERIOD;
use super::model::{Limit, LimitType};
use super::run::{self, ReplyKind, RunResult};
use super::scenario::{DENIALS_PER_BAN, Event, FaultClass, HOUR, Rule, Scenario, Situation};

const RARE_SEEDS: &[u64] = &[
    321,   // a burst on a node without a share
    1_124, // a late count voids the replies of empty peers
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
    let mut clients = BTreeMap::<_, (u64, usize)>::new();
    for reply in &run.replies {
        let hits = u64::from(reply.request.hits);
        let (admitted, excess_denials) = clients.entry(reply.request.client).or_default();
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
            ReplyKind::Denied(_) => *excess_denials += usize::from(*admitted + hits > old.min(new)),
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
