//! Every algorithm under the same traffic and partition. `scripts/figures` draws docs/figures/algorithms.svg from
//! the measurements, which are written to the file named by `WEIR_ALGORITHM_DATA`.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use serde::Serialize;
use serde_json::json;
use weir_core::decide::{Charge, Outcome, WaitLimits};
use weir_core::{Algorithm, Hits, KeyHash, Rule, SyncMode, UnixMillis};

use crate::cluster::fault::Fault;
use crate::cluster::network::LinkConfig;
use crate::cluster::node::DEFAULT_WALL_CLOCK_ORIGIN;
use crate::requests::request::Request;
use crate::world::config::WorldConfig;
use crate::world::state::World;

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const NODES: usize = 3;
const WARM_UP: Duration = Duration::from_secs(10);
const UPSTREAM_DELAY: Duration = Duration::from_millis(500);
const CHARGE: Charge = Charge {
    rule: 0,
    key: KeyHash(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835),
    hits: Hits::ONE,
};

/// Each phase's name, end in seconds, and requests per second. The burst spans the end of a window.
const TRAFFIC_PHASES: [(&str, usize, f64); 6] = [
    ("quiet", 9, 5.0),
    ("burst", 11, 150.0),
    ("quiet", 20, 5.0),
    ("overload", 40, 60.0),
    ("partition", 60, 60.0),
    ("healed", 80, 60.0),
];
const TOTAL_SECONDS: usize = TRAFFIC_PHASES[TRAFFIC_PHASES.len() - 1].1;

/// The algorithms to compare. Each allows 20 requests per second in the long run.
const ALGORITHMS: [(&str, Algorithm, &[&str]); 5] = [
    ("Fixed window", Algorithm::Fixed, &["100/5s"]),
    ("Sliding window", Algorithm::Sliding, &["100/5s"]),
    ("Token bucket", Algorithm::Fixed, &["20/second burst 100"]),
    (
        "Token bucket with queue",
        Algorithm::Fixed,
        &["20/second burst 5", "queue 200 for 3s"],
    ),
    ("Concurrency limit", Algorithm::Fixed, &["10 concurrent"]),
];

#[derive(Serialize)]
struct Measurement {
    name: &'static str,
    limits: &'static [&'static str],
    /// The node that the partition cuts off.
    isolated: usize,
    /// The requests offered in each second.
    offered: Vec<u32>,
    /// The requests admitted in each second.
    admitted: Vec<u32>,
    /// The most requests in flight, per phase. Zero without a concurrency limit.
    peaks: Vec<usize>,
}

fn start_cluster(algorithm: Algorithm, limits: &[&str]) -> World {
    let mut rule = Rule::new("r", limits.iter().map(|text| text.parse().unwrap()));
    rule.options.algorithm = algorithm;
    let config = WorldConfig {
        link: LinkConfig {
            delay: MS,
            jitter: MS / 10,
            ..LinkConfig::default()
        },
        judge: false,
        detection: (3 * SECOND, 3_500 * MS),
        starts_at: UnixMillis(DEFAULT_WALL_CLOCK_ORIGIN.0 - WARM_UP.as_secs() * 1_000),
        ..WorldConfig::quiet(NODES, vec![rule], SyncMode::Gossip)
    };
    let mut world = World::new(config, 0);
    world.set_confirmation_patience(WaitLimits::CAP);
    world.waits.decision_log = Some(Vec::new());
    world.run_until(WARM_UP).unwrap();
    world
}

fn count_per_second(times: impl IntoIterator<Item = Duration>) -> Vec<u32> {
    let mut counts = vec![0; TOTAL_SECONDS];
    for at in times {
        if let Some(count) = counts.get_mut(usize::try_from((at - WARM_UP).as_secs()).unwrap()) {
            *count += 1;
        }
    }
    counts
}

fn measure_algorithm(
    (name, algorithm, limits): (&'static str, Algorithm, &'static [&'static str]),
    isolated: usize,
) -> Measurement {
    let mut world = start_cluster(algorithm, limits);
    let mut rng = SmallRng::seed_from_u64(0);
    let (mut arrivals, mut peaks) = (Vec::new(), Vec::new());
    for (phase, end, rate) in TRAFFIC_PHASES {
        let end = WARM_UP + Duration::from_secs(end as u64);
        if phase == "partition" {
            world.inject(&Fault::Partition {
                side: vec![isolated],
                one_way: false,
                lasts: end - world.now(),
            });
        }
        loop {
            let gap = Duration::from_secs_f64(-(1.0 - rng.random::<f64>()).ln() / rate);
            world.run_until(end.min(world.now() + gap)).unwrap();
            if world.now() == end {
                break;
            }
            arrivals.push(world.now());
            let request = Request::with_one_charge(CHARGE, Duration::ZERO);
            world
                .send_request_with_duration(rng.random_range(0..NODES), request, UPSTREAM_DELAY)
                .unwrap();
        }
        peaks.push(std::mem::take(&mut world.waits.exchanges.in_flight_peak));
    }
    let log = world.waits.decision_log.iter().flatten();
    let admitted = log.filter(|(.., decision)| decision.outcome == Outcome::Admitted);
    Measurement {
        name,
        limits,
        isolated,
        offered: count_per_second(arrivals),
        admitted: count_per_second(admitted.map(|(at, ..)| *at)),
        peaks,
    }
}

#[test]
fn every_algorithm_keeps_serving_in_a_partition_and_returns_to_its_rate() {
    // Node 0 is the arbiter.
    let runs =
        [NODES - 1, 0].map(|isolated| ALGORITHMS.map(|algorithm| measure_algorithm(algorithm, isolated)));
    if let Some(path) = std::env::var_os("WEIR_ALGORITHM_DATA") {
        let data = json!({
            "nodes": NODES,
            "upstream_delay_ms": UPSTREAM_DELAY.as_millis(),
            "phases": TRAFFIC_PHASES,
            "runs": runs[0],
            "runs_without_arbiter": runs[1],
        });
        std::fs::write(path, data.to_string()).unwrap();
    }
    for run in runs.iter().flatten() {
        let case = format!("{}, node {} isolated: {:?}", run.name, run.isolated, run.admitted);
        let rate = |from: usize, to: usize| {
            f64::from(run.admitted[from..to].iter().sum::<u32>()) / (to - from) as f64
        };
        assert_eq!(run.offered, runs[0][0].offered);
        assert!((17.0..=21.0).contains(&rate(25, 40)), "{case}");
        // Each side of the partition admits at most the limit.
        assert!((17.0..=42.0).contains(&rate(45, 60)), "{case}");
        assert!((17.0..=21.0).contains(&rate(70, 80)), "{case}");
    }
}
