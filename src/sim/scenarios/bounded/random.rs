//! Generates the cluster, clocks, traffic and faults of a bounded-mode run from a seed.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::bounded::RosterConfig;
use weir_core::gossip::ReplicationConfig;
use weir_core::{SyncMode, UnixMillis, WindowLimit};

use super::incidents::{Incident, IncidentGenerator};
use super::{Arrival, BoundedScenario, BoundedSchedule, MODE_SWITCH_DELAY, RequestDistribution};
use crate::cluster::fault::Fault;
use crate::cluster::network::LinkConfig;
use crate::cluster::node::DEFAULT_WALL_CLOCK_ORIGIN;
use crate::scenarios::gossip::simulated_rule;
use crate::world::config::{BoundedWorldConfig, WorldConfig};
use crate::world::deployment::Deployment;

/// The time within which a node sees a running peer as live, although messages are lost and late.
const FORGET_AFTER_MIN: Duration = Duration::from_secs(3);

impl BoundedScenario {
    /// Generates the scenario for `seed`.
    #[must_use]
    pub fn random(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(seed ^ 0x696e_6369_6465_6e74);
        let mut scenario = Self::from(BoundedSchedule::random(seed));
        let (world, heals_at) = (&mut scenario.schedule.world, scenario.schedule.heals_at);
        let roster = &mut world.bounded.as_mut().expect("the schedule is bounded").roster;
        let generator = IncidentGenerator {
            rng,
            nodes: world.nodes,
            until: heals_at,
            clock_offset_max_ms: clock_offset_max_ms(roster.skew).into(),
            incidents: Vec::new(),
        };
        scenario.incidents.extend(generator.generate());
        scenario.deployment = Deployment {
            has_spare_seed: rng.random_bool(0.15),
            drops_stopped_nodes: rng.random(),
            is_irregular: rng.random_bool(0.7),
            ..Deployment::default()
        };
        if scenario.deployment.has_spare_seed {
            scenario
                .incidents
                .push((heals_at / 10, Incident::ForgetSilentAddresses));
        }
        scenario.incidents.sort_by_key(|(at, _)| *at);
        if rng.random_bool(0.3) {
            let silence: Duration = scenario.incidents.iter().map(|(_, it)| it.silence()).sum();
            roster.forget_after = (silence < FORGET_AFTER_MIN).then_some(silence + FORGET_AFTER_MIN);
            scenario.exclusions.forget_timers = roster.forget_after.is_none().into();
        }
        scenario
    }
}

impl BoundedSchedule {
    /// Generates the schedule for `seed`.
    #[must_use]
    pub fn random(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(seed ^ 0x626f_756e_6465_6400);
        let nodes = rng.random_range(2..=6_usize);
        let joins = rng.random_range(0..nodes);
        let windows = random_windows(rng);
        let lengths = windows.iter().map(|window| window.period.nominal());
        let shortest = lengths.clone().min().unwrap_or_default();
        let longest = lengths.max().unwrap_or_default();
        let heals_at = Duration::from_millis(rng.random_range(4_000..=7_000)) + longest / 2;
        let wait = match rng.random_range(0..5) {
            0 => Duration::ZERO,
            1 => Duration::from_millis(rng.random_range(1..=100)),
            _ => Duration::from_millis(20),
        };
        let distributions = [
            RequestDistribution::Even,
            RequestDistribution::OneNode,
            RequestDistribution::Burst,
        ];
        let spread = distributions[rng.random_range(0..3)];
        let mut schedule = Self {
            world: random_world(rng, nodes, windows),
            faults: random_faults(rng, (nodes, joins), heals_at),
            requests: Vec::new(),
            wait,
            heals_at,
            overflows: rng.random_bool(0.1),
            spread: distributions[rng.random_range(0..3)],
            hits: if rng.random_bool(0.7) {
                1
            } else {
                rng.random_range(2..=5)
            },
        };
        let clients = if schedule.overflows {
            schedule.world.max_keys = 64;
            200
        } else {
            rng.random_range(1..=6)
        };
        if rng.random_bool(0.15) {
            schedule.add_mode_switches(rng);
        }
        let most_hits = if rng.random_bool(0.5) { 1 } else { 5 };
        schedule.requests = random_requests(
            rng,
            (schedule.heals_at, shortest),
            clients,
            (spread, most_hits),
            wait,
        );
        schedule
    }

    /// Returns a schedule for `nodes` nodes with exact clocks and no faults. Only the final phase has traffic: ten times the
    /// limit of `window`, in requests that cost `hits`.
    #[must_use]
    pub fn quiet(nodes: usize, window: WindowLimit, spread: RequestDistribution, hits: u32) -> Self {
        let bounded = BoundedWorldConfig {
            roster: RosterConfig {
                skew: Duration::from_millis(20),
                min_roster: nodes / 2 + 1,
                ..BoundedWorldConfig::default().roster
            },
            ..BoundedWorldConfig::default()
        };
        Self {
            world: WorldConfig {
                bounded: Some(bounded),
                ..WorldConfig::quiet(nodes, vec![simulated_rule(vec![window])], SyncMode::Bounded)
            },
            faults: Vec::new(),
            requests: Vec::new(),
            wait: Duration::from_millis(20),
            heals_at: Duration::from_secs(1),
            overflows: false,
            spread,
            hits,
        }
    }

    /// Makes the cluster start in any mode, and switch to and from bounded mode up to three times.
    fn add_mode_switches(&mut self, rng: &mut SmallRng) {
        let modes = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded];
        self.world.mode = modes[rng.random_range(0..3)];
        let (mut at, mut mode) = (Duration::ZERO, self.world.mode);
        for _ in 0..rng.random_range(1..=3) {
            at += self.heals_at.mul_f64(rng.random_range(0.0..0.4));
            mode = match mode {
                SyncMode::Bounded => modes[rng.random_range(0..2)],
                _ => SyncMode::Bounded,
            };
            self.faults.push((at, Fault::Switch { mode }));
        }
        self.heals_at = self.heals_at.max(at + Duration::from_secs(2)) + MODE_SWITCH_DELAY;
        self.faults.sort_by_key(|(at, _)| *at);
    }
}

fn random_windows(rng: &mut SmallRng) -> Vec<WindowLimit> {
    let limit = match rng.random_range(0..4) {
        0 => rng.random_range(1..=6),
        1 => rng.random_range(100..=300_u64),
        _ => rng.random_range(5..=60),
    };
    // The run time grows with the window length, so long windows are rare.
    let seconds = match rng.random_range(0..32) {
        0..12 => 1,
        12..22 => 2,
        22..28 => 3,
        28..31 => 5,
        _ => 10,
    };
    let mut texts = vec![format!("{limit}/{seconds}s")];
    if rng.random_bool(0.25) && seconds < 5 {
        let longer = seconds * rng.random_range(2..=3);
        texts.push(format!("{}/{longer}s", limit * rng.random_range(1..=3)));
    }
    let windows = texts.iter().map(|text| text.parse().expect("a valid limit"));
    windows.collect()
}

fn random_world(rng: &mut SmallRng, nodes: usize, windows: Vec<WindowLimit>) -> WorldConfig {
    let lengths = windows.iter().map(|window| window.period.nominal());
    let shortest = lengths.min().unwrap_or_default();
    // Keep the skew small enough that all nodes agree on the current window most of the time.
    let skew = shortest.mul_f64(rng.random_range(0.02..0.3));
    let skew =
        Duration::from_millis(u64::try_from(skew.as_millis()).unwrap_or(0)).max(Duration::from_millis(30));
    let lossy = rng.random_bool(0.6);
    let rule = simulated_rule(windows);
    let bounded = BoundedWorldConfig {
        roster: RosterConfig {
            skew,
            min_roster: RosterConfig::ALL_NODES,
            // As with `cluster.dns`. A node that lists no other may otherwise spend a window again, which the manual states.
            strict_start: true,
            retire_on_restart: rng.random_bool(0.7),
            forget_after: None,
            listen: Duration::ZERO,
        },
        news_delay: Duration::from_millis(rng.random_range(1..=300)),
        round: Duration::from_millis(rng.random_range(80..=250)),
        retention: Duration::from_millis(rng.random_range(2_000..=60_000)),
        sabotage: None,
    };
    WorldConfig {
        replication: ReplicationConfig {
            frame_bytes_max: if rng.random_bool(0.5) { 1_140 } else { 420 },
            ..ReplicationConfig::default()
        },
        link: LinkConfig {
            delay: Duration::from_micros(rng.random_range(50..=20_000)),
            jitter: Duration::from_micros(rng.random_range(0..=20_000)),
            loss: if lossy { rng.random_range(0.0..0.3) } else { 0.0 },
            duplication: if lossy { rng.random_range(0.0..0.2) } else { 0.0 },
        },
        skew_ms: rng.random_range(0..=clock_offset_max_ms(skew)),
        drift_ppm: 150,
        starts_at: UnixMillis(DEFAULT_WALL_CLOCK_ORIGIN.0 + rng.random_range(0..10_000)),
        bounded: Some(bounded),
        detection: (Duration::from_millis(50), Duration::from_millis(800)),
        ..WorldConfig::quiet(nodes, vec![rule], SyncMode::Bounded)
    }
}

/// Returns the largest clock offset that keeps two clocks within `skew`. It leaves a margin for drift, which is below 20 ms
/// per minute.
fn clock_offset_max_ms(skew: Duration) -> u32 {
    u32::try_from(skew.as_millis() / 2)
        .unwrap_or(0)
        .saturating_sub(10)
}

fn random_faults(
    rng: &mut SmallRng,
    (nodes, joins): (usize, usize),
    heals_at: Duration,
) -> Vec<(Duration, Fault)> {
    let mut faults: Vec<(Duration, Fault)> = Vec::new();
    let moment = |rng: &mut SmallRng| heals_at.mul_f64(rng.random_range(0.1..0.95));
    for _ in 0..rng.random_range(0..=joins) {
        faults.push((moment(rng), Fault::Join));
    }
    for _ in 0..rng.random_range(0..=6) {
        let at = moment(rng);
        let node = rng.random_range(0..nodes + joins);
        let soon = |rng: &mut SmallRng, most| at + Duration::from_millis(rng.random_range(0..most));
        match rng.random_range(0..6) {
            0 | 1 => {
                faults.push((at, Fault::Crash { node }));
                match rng.random_range(0..4) {
                    0 | 1 => faults.push((soon(rng, 1_500), Fault::Restart { node })),
                    2 => faults.push((soon(rng, 3_000), Fault::Forget { node })),
                    _ => {}
                }
            }
            2 | 3 => {
                faults.push((at, Fault::Leave { node }));
                // The crashed node may be the successor.
                if rng.random_bool(0.4) {
                    let node = rng.random_range(0..nodes);
                    faults.push((soon(rng, 400), Fault::Crash { node }));
                }
                if rng.random_bool(0.5) {
                    faults.push((soon(rng, 2_000), Fault::Restart { node }));
                }
            }
            _ => {
                let side = (0..nodes + joins).filter(|_| rng.random_bool(0.5)).collect();
                let one_way = rng.random_bool(0.4);
                let lasts = Duration::from_millis(rng.random_range(50..=3_000));
                faults.push((at, Fault::Partition { side, one_way, lasts }));
            }
        }
    }
    faults.sort_by_key(|(at, _)| *at);
    faults
}

fn random_requests(
    rng: &mut SmallRng,
    (heals_at, period): (Duration, Duration),
    clients: u64,
    (spread, most_hits): (RequestDistribution, u32),
    wait: Duration,
) -> Vec<Arrival> {
    let count = rng.random_range(30..=500);
    let node = rng.random();
    let mut requests: Vec<Arrival> = (0..count)
        .map(|_| {
            let at = heals_at.mul_f64(rng.random_range(0.0..1.0));
            let into = at.as_micros() % period.as_micros();
            let into = Duration::from_micros(u64::try_from(into).unwrap_or(0));
            Arrival {
                at: match spread {
                    RequestDistribution::Burst => at - into + into / 100,
                    _ => at,
                },
                // Squaring favors low numbers, so a few clients send most requests.
                client: (rng.random::<f64>().powi(2) * clients as f64) as u64,
                choice: match spread {
                    RequestDistribution::OneNode => node,
                    _ => rng.random(),
                },
                hits: rng.random_range(1..=most_hits),
                stays: if rng.random_bool(0.1) {
                    wait.mul_f64(rng.random())
                } else {
                    Duration::from_secs(1)
                },
            }
        })
        .collect();
    requests.sort_unstable();
    requests
}
