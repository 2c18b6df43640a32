//! Sliding windows on several nodes. Each admission is checked against the true counts of the current and the previous window.
//!
//! `WEIR_SLIDING_WORLDS` sets the number of seeds, and `WEIR_SEED` the first.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::Outcome;
use weir_core::gossip::ReplicationConfig;
use weir_core::{Algorithm, GossipSendThresholds, Hits, KeyHash, RowKey, Rule, SyncMode, UnixMillis};

use super::{env_number_or, seed_count};
use crate::cluster::fault::Fault;
use crate::cluster::network::LinkConfig;
use crate::world::config::WorldConfig;
use crate::world::state::World;

const CLIENT: KeyHash = KeyHash(1);

fn sliding_rule(window: &str) -> Rule {
    let mut rule = Rule::new("sliding", [window.parse().expect("a valid limit")]);
    rule.options.algorithm = Algorithm::Sliding;
    rule
}

/// A cluster with one sliding rule, and the true admission times of its only client.
struct SlidingRun {
    world: World,
    starts_at: UnixMillis,
    rule: Rule,
    limit: u64,
    admission_times: Vec<Duration>,
}

impl SlidingRun {
    fn new(config: WorldConfig, seed: u64) -> Self {
        Self {
            starts_at: config.starts_at,
            rule: config.rules[0].clone(),
            limit: config.rules[0].windows[0].limit.hits(),
            world: World::new(config, seed),
            admission_times: Vec::new(),
        }
    }

    fn run_until(&mut self, at: Duration) {
        self.world.run_until(at).expect("every step holds");
    }

    /// Sends one request. Returns whether it was admitted, and by how much the true weighted count then exceeds the limit.
    fn send_and_measure_excess(&mut self, node: usize) -> (bool, f64) {
        let decision = self
            .world
            .request(node, 0, CLIENT, Hits::ONE)
            .expect("every step holds");
        let is_admitted = decision.outcome == Outcome::Admitted;
        if is_admitted {
            self.admission_times.push(self.world.now());
        }
        let now = self.starts_at.plus(self.world.now());
        let period = self.rule.windows[0].period;
        let window = period.window_at(now);
        let count = |window| {
            let rule = self.rule.id(period);
            self.world.oracle.admitted(&RowKey {
                rule,
                window,
                key: CLIENT,
            }) as f64
        };
        let left = (window.end.0 - now.0) as f64 / (window.end.0 - window.start.0) as f64;
        let weighed = count(window) + count(period.window_before(window)) * left;
        (is_admitted, weighed - self.limit as f64)
    }

    /// Returns the most requests admitted in any interval of one period's length.
    fn peak_admissions_per_period(&self) -> usize {
        let period = self.rule.windows[0].period.nominal();
        let within = |start: &Duration| {
            let from_then = self.admission_times.iter().filter(|at| **at >= *start);
            from_then.take_while(|at| **at - *start < period).count()
        };
        self.admission_times.iter().map(within).max().unwrap_or(0)
    }
}

struct SteadyLoad {
    requests_per_second: f64,
    world: WorldConfig,
}

impl SteadyLoad {
    fn random(rng: &mut SmallRng) -> Self {
        let limit = rng.random_range(10..=1_000_u64);
        let significance = GossipSendThresholds {
            alpha_permille: rng.random_range(10..=990),
            epsilon_permille: rng.random_range(0..=50),
        };
        let delay = Duration::from_micros(rng.random_range(100..=20_000));
        let quiet = WorldConfig::quiet(
            rng.random_range(2..=8),
            vec![sliding_rule(&format!("{limit}/2s"))],
            SyncMode::Gossip,
        );
        Self {
            // The request rate ranges from exactly the allowed rate to ten times that rate.
            requests_per_second: limit as f64 / 2.0 * 10_f64.powf(rng.random_range(0.0..1.0)),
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

    /// Returns the over-admission that docs/limits.md allows: the requests that arrive while a count propagates, plus ε·L per
    /// window.
    fn over_admission_max(&self, limit: u64) -> f64 {
        let LinkConfig { delay, jitter, .. } = self.world.link;
        let propagation = self.world.replication.coalesce + delay + jitter * 20;
        let epsilon = f64::from(self.world.significance.epsilon_permille) / 1_000.0;
        (self.requests_per_second * propagation.as_secs_f64()).ceil() + 1.0 + 2.0 * epsilon * limit as f64
    }
}

#[test]
fn over_admission_stays_within_the_documented_bound() {
    let (first, worlds) = (
        env_number_or("WEIR_SEED", 0),
        env_number_or("WEIR_SLIDING_WORLDS", seed_count(100)),
    );
    let (mut exceeded, mut denied, mut nearest) = (0, 0, 0.0_f64);
    for seed in first..first + worlds {
        let mut rng = SmallRng::seed_from_u64(seed);
        let traffic = SteadyLoad::random(&mut rng);
        let mut run = SlidingRun::new(traffic.world.clone(), seed);
        let most = traffic.over_admission_max(run.limit);
        run.run_until(Duration::from_secs(1));
        let begun = run.world.now();
        let requests = (traffic.requests_per_second * 7.0) as u64;
        let mut highest = 0.0_f64;
        for request in 0..requests {
            run.run_until(begun + Duration::from_secs_f64(request as f64 / traffic.requests_per_second));
            let (is_admitted, excess) = run.send_and_measure_excess(rng.random_range(0..traffic.world.nodes));
            denied += u64::from(!is_admitted);
            highest = if is_admitted { highest.max(excess) } else { highest };
        }
        assert!(
            highest <= most,
            "seed {seed}: {highest:.1} above {} at {:.0}/s, the bound is {most:.1}: {:?} {:?}",
            run.limit,
            traffic.requests_per_second,
            traffic.world.link,
            traffic.world.significance,
        );
        let in_a_period = run.peak_admissions_per_period() as f64;
        assert!(
            in_a_period <= 2.0 * (run.limit as f64 + most),
            "seed {seed}: {in_a_period}"
        );
        exceeded += u64::from(highest > 0.0);
        nearest = nearest.max(highest / most);
    }
    println!(
        "{exceeded} of {worlds} worlds admitted above the limit, at most {nearest:.2} of the bound, {denied} denied"
    );
    assert!(
        worlds < 50 || (exceeded * 4 > worlds && denied > worlds * 10),
        "the worlds hardly try the bound: {exceeded} of {worlds}, {denied} denied"
    );
}

/// Returns a three-node run that is near the end of a one-minute window. The client used up its limit of 60 in the first half
/// of that minute.
fn start_with_exhausted_window(config: WorldConfig) -> SlidingRun {
    let mut run = SlidingRun::new(config, 3);
    run.run_until(Duration::from_secs(1));
    for request in 0..60 {
        run.run_until(Duration::from_secs(1) + Duration::from_millis(request * 500));
        assert!(run.send_and_measure_excess(request as usize % 3).0);
    }
    run.run_until(Duration::from_secs(50));
    assert!((0..3).all(|node| !run.send_and_measure_excess(node).0));
    run
}

#[test]
fn a_quiet_client_is_told_the_same_by_every_node_and_by_one_that_joined_since() {
    let mut run = start_with_exhausted_window(WorldConfig::quiet(
        3,
        vec![sliding_rule("60/minute")],
        SyncMode::Gossip,
    ));
    // A new window starts at 60 s. Nodes that join or restart after that have not seen the previous window's hits, which still
    // count.
    run.run_until(Duration::from_secs(62));
    run.world.inject(&Fault::Join);
    run.world.inject(&Fault::Crash { node: 0 });
    run.run_until(Duration::from_secs(70));
    run.world.inject(&Fault::Restart { node: 0 });
    run.run_until(Duration::from_secs(80));
    let mut admitted = 0;
    for second in 80..120 {
        for (turn, node) in (0..).zip([3, 0, 1, 2]) {
            run.run_until(Duration::from_secs(second) + Duration::from_millis(200 * turn));
            let (is_admitted, excess) = run.send_and_measure_excess(node);
            assert!(
                !is_admitted || excess <= 0.0,
                "{excess} above the limit at {second} s by node {node}"
            );
            admitted += u64::from(is_admitted);
        }
    }
    // The previous window's weighted count drops by one hit per second: by 20 before the first request, and by 39 after it.
    assert_eq!(admitted, 59);
}

#[test]
fn a_partition_lets_each_side_slide_alone_and_the_counts_meet_again() {
    let mut run = start_with_exhausted_window(WorldConfig::quiet(
        3,
        vec![sliding_rule("60/minute")],
        SyncMode::Gossip,
    ));
    run.world.inject(&Fault::Partition {
        side: vec![0],
        one_way: false,
        lasts: Duration::from_secs(40),
    });
    run.run_until(Duration::from_secs(90));
    let mut admitted = 0;
    while run.send_and_measure_excess(0).0 || run.send_and_measure_excess(1).0 {
        admitted += 1;
    }
    // Both sides count half of the previous window's hits. Neither side knows what the other admits in the current window.
    assert_eq!(run.admission_times.len(), 60 + 60, "{admitted}");
    run.run_until(Duration::from_secs(110));
    assert!(
        (0..3).all(|node| !run.send_and_measure_excess(node).0),
        "all know of 60 of this minute, and of 10 of the one before"
    );
}
