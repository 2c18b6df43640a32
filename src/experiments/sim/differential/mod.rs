//! The differential test: generated scenarios run on a cluster and on one node, and the results are compared.
//!
//! `scenario` generates rules, requests and a fault from a seed. `run` plays them. `check` has the bounds of the fault table
//! in docs/reliability.md. `WEIR_SCENARIOS=FROM..TO` selects the seeds, and `WEIR_SCENARIO_CLIENT=N` prints the decisions and
//! lease messages of one client.

mod check;
mod run;
mod scenario;

use std::collections::BTreeSet;
use std::ops::Range;

use self::scenario::Scenario;

/// The seeds of an ordinary test run.
const SEEDS: Range<u64> = 0..56;
/// Further seeds of that run, for faults that are rare.
const RARE_SEEDS: [u64; 13] = [
    1_290,   // late grants on a slow node
    2_088,   // a timeout in a new window
    11_154,  // partial grants
    20_700,  // a backlog after a short stall
    30_032,  // a grant that a slow node drops
    30_549,  // a node that returns after it was declared dead
    40_312,  // eviction of the rows that requests wait for
    40_898,  // requests that wait at the end of a window
    50_488,  // a refund before a change of units
    62_028,  // tokens spent under a stalled arbiter
    62_191,  // slots on one of several lagging nodes
    74_384,  // a previous arbiter's lease for a request that waits for another limit
    111_273, // a request that others overtake in a sliding window
];

fn seeds() -> Range<u64> {
    std::env::var("WEIR_SCENARIOS").map_or(SEEDS, |text| {
        let (from, to) = text.split_once("..").expect("WEIR_SCENARIOS is FROM..TO");
        from.parse().unwrap()..to.parse().unwrap()
    })
}

#[test]
fn a_cluster_limits_like_one_node() {
    let (mut failed, mut faults) = (Vec::new(), BTreeSet::new());
    for seed in seeds().chain(RARE_SEEDS.into_iter().filter(|_| seeds() == SEEDS)) {
        let scenario = Scenario::generate(seed);
        let (single, cluster) = (run::play(&scenario, 1), run::play(&scenario, scenario.nodes));
        let findings = check::compare(&scenario, &single, &cluster);
        for (kind, first) in &findings {
            println!("seed {seed}: {kind}: {first}\n    {scenario}");
        }
        failed.extend((!findings.is_empty()).then_some(seed));
        faults.insert(scenario.fault);
    }
    assert!(failed.is_empty(), "seeds {failed:?} differ from one node");
    assert!(seeds() != SEEDS || faults.len() == scenario::FAULTS.len());
}
