//! Generates a gossip-mode cluster, its traffic and its faults from a seed, and checks the run.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::{Charge, WaitLimits};
use weir_core::gossip::ReplicationConfig;
use weir_core::{GossipSendThresholds, Hits, KeyHash, Rule, SyncMode, WindowLimit};

use crate::checks::oracle::Violation;
use crate::cluster::fault::{Fault, FaultReport};
use crate::cluster::flood::FloodKind;
use crate::cluster::network::LinkConfig;
use crate::requests::request::Request;
use crate::world::config::WorldConfig;
use crate::world::state::World;

/// The cluster, faults and requests of one gossip mode run.
#[derive(Clone, Debug)]
pub struct GossipSchedule {
    /// The cluster's settings.
    pub world: WorldConfig,
    /// The faults, with their times.
    pub faults: Vec<(Duration, Fault)>,
    /// The requests, each with its time, its client, and a number that selects the node.
    pub requests: Vec<(Duration, u64, u64)>,
    /// The time at which the faults end.
    pub heals_at: Duration,
    /// Whether there are more keys than a table can store.
    pub overflows: bool,
    /// Whether datagram loss stops when the faults end.
    pub mends: bool,
}

/// The results of a schedule that violated no invariant.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ScheduleReport {
    /// Requests offered.
    pub offered: u64,
    /// Requests admitted.
    pub admitted: u64,
    /// The time from the healing of the network until all nodes agreed.
    pub converged_after: Duration,
    /// The injected faults that occurred.
    pub faults: FaultReport,
}

/// The time within which all nodes must agree after the network has healed.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(8);

/// The time by which a cluster has formed.
const FORMATION_TIME: Duration = Duration::from_secs(2);

impl GossipSchedule {
    /// Generates the schedule for `seed`.
    #[must_use]
    pub fn random(seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let nodes = rng.random_range(2..=6);
        let heals_at = Duration::from_secs(rng.random_range(4..=8));
        let world = random_world(&mut rng, nodes);
        let faults = random_faults(&mut rng, nodes, heals_at);
        let (clients, count) = (rng.random_range(1..=40), rng.random_range(20..=600));
        let mut schedule = Self {
            world,
            faults,
            requests: random_requests(&mut rng, heals_at, clients, count),
            heals_at,
            overflows: false,
            mends: true,
        };
        match rng.random_range(0..20) {
            0..=3 => schedule.add_table_overflow(&mut rng),
            4 => schedule.add_flood(&mut rng),
            5 => schedule.add_restarts(&mut rng),
            _ => {}
        }
        schedule
    }

    /// Generates a few seconds of traffic for ten nodes, on a network with 50 ms of delay and 20% loss that never heals. No
    /// count is held back, so the nodes must agree on the exact total.
    #[must_use]
    pub fn lossy(seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let limit = "1000/hour".parse().expect("a valid limit");
        let quiet = WorldConfig::quiet(10, vec![simulated_rule(vec![limit])], SyncMode::Gossip);
        let significance = GossipSendThresholds {
            epsilon_permille: 0,
            ..GossipSendThresholds::default()
        };
        let (clients, count) = (rng.random_range(1..=100), rng.random_range(100..=1_000));
        let mut requests = random_requests(&mut rng, Duration::from_secs(3), clients, count);
        // The first request arrives after the cluster has formed.
        requests.iter_mut().for_each(|(at, ..)| *at += FORMATION_TIME);
        Self {
            heals_at: requests.last().map_or(FORMATION_TIME, |(at, ..)| *at),
            world: WorldConfig {
                significance,
                replication: ReplicationConfig {
                    significance,
                    ..ReplicationConfig::default()
                },
                link: LinkConfig {
                    delay: Duration::from_millis(50),
                    jitter: Duration::from_millis(5),
                    loss: 0.2,
                    duplication: 0.0,
                },
                skew_ms: 50,
                judge: false,
                ..quiet
            },
            faults: Vec::new(),
            requests,
            overflows: false,
            mends: false,
        }
    }

    /// Uses more clients than a table has rows.
    fn add_table_overflow(&mut self, rng: &mut SmallRng) {
        self.overflows = true;
        self.world.max_keys = rng.random_range(64..=256);
        let rows = u64::from(self.world.max_keys);
        let clients = rng.random_range(rows..=rows * 4);
        let count = rng.random_range(rows..=rows * 6);
        self.requests = random_requests(rng, self.heals_at, clients, count);
    }

    /// Adds rolling restarts, some of them simultaneous. The replication logs are too large for a single reply to a digest.
    fn add_restarts(&mut self, rng: &mut SmallRng) {
        self.world.max_keys = 16_384;
        let clients = rng.random_range(1_000..=3_000);
        let count = rng.random_range(clients..=2 * clients);
        self.requests = random_requests(rng, self.heals_at, clients, count);
        let mut at = self.heals_at / 3;
        for node in 0..self.world.nodes {
            let is_up_after = Duration::from_millis(rng.random_range(20..=400));
            self.faults.push((at, Fault::Crash { node }));
            self.faults.push((at + is_up_after, Fault::Restart { node }));
            if rng.random_bool(0.7) {
                at += Duration::from_millis(rng.random_range(200..=1_500));
            }
        }
        self.faults.retain(|(at, _)| *at < self.heals_at);
        self.faults.sort_by_key(|(at, _)| *at);
    }

    /// Adds a peer that forges more rows than a table can store.
    fn add_flood(&mut self, rng: &mut SmallRng) {
        self.world.max_keys = 512;
        let floods = [
            FloodKind::Keys,
            FloodKind::Future,
            FloodKind::Versions,
            FloodKind::Logs,
            FloodKind::Subjects,
        ];
        let flood = floods[rng.random_range(0..floods.len())];
        self.overflows = flood != FloodKind::Future;
        let at = self.heals_at.mul_f64(rng.random_range(0.05..0.5));
        let frames = rng.random_range(60..=120);
        self.faults.push((at, Fault::Flood { flood, frames }));
        self.faults.sort_by_key(|(at, _)| *at);
    }
}

fn random_world(rng: &mut SmallRng, nodes: usize) -> WorldConfig {
    let limit = *[5_u64, 20, 100, 1_000].get(rng.random_range(0..4)).unwrap_or(&5);
    let limit: WindowLimit = format!("{limit}/hour").parse().expect("a valid limit");
    let short: WindowLimit = "50/3s".parse().expect("a valid limit");
    let windows = if rng.random_bool(0.3) {
        vec![short, limit]
    } else {
        vec![limit]
    };
    let rule = simulated_rule(windows);
    let significance = GossipSendThresholds {
        alpha_permille: rng.random_range(50..=900),
        epsilon_permille: if rng.random_bool(0.5) { 0 } else { 10 },
    };
    let lossy = rng.random_bool(0.7);
    WorldConfig {
        significance,
        replication: ReplicationConfig {
            significance,
            frame_bytes_max: if rng.random_bool(0.5) { 1_140 } else { 420 },
            push_fanout: if rng.random_bool(0.2) { 2 } else { 32 },
            ..ReplicationConfig::default()
        },
        link: LinkConfig {
            delay: Duration::from_micros(rng.random_range(50..=50_000)),
            jitter: Duration::from_micros(rng.random_range(0..=20_000)),
            loss: if lossy { rng.random_range(0.0..0.3) } else { 0.0 },
            duplication: if lossy { rng.random_range(0.0..0.2) } else { 0.0 },
        },
        skew_ms: rng.random_range(0..=1_000),
        drift_ppm: 200,
        ..WorldConfig::quiet(nodes, vec![rule], SyncMode::Gossip)
    }
}

pub(crate) fn simulated_rule(windows: Vec<WindowLimit>) -> Rule {
    Rule::new("simulated", windows)
}

fn random_faults(rng: &mut SmallRng, nodes: usize, heals_at: Duration) -> Vec<(Duration, Fault)> {
    let count = rng.random_range(0..=6);
    let mut faults: Vec<_> = (0..count)
        .map(|_| {
            let at = heals_at.mul_f64(rng.random_range(0.05..0.9));
            let node = rng.random_range(0..nodes);
            let fault = match rng.random_range(0..6) {
                0 => Fault::Crash { node },
                1 => Fault::Restart { node },
                2 => Fault::Join,
                3 => Fault::Leave { node },
                _ => Fault::Partition {
                    side: (0..nodes).filter(|_| rng.random_bool(0.5)).collect(),
                    one_way: rng.random_bool(0.3),
                    lasts: Duration::from_millis(rng.random_range(50..=3_000)),
                },
            };
            (at, fault)
        })
        .collect();
    faults.sort_by_key(|(at, _)| *at);
    faults
}

fn random_requests(
    rng: &mut SmallRng,
    heals_at: Duration,
    clients: u64,
    count: u64,
) -> Vec<(Duration, u64, u64)> {
    let mut requests: Vec<_> = (0..count)
        .map(|_| {
            // Squaring favors low numbers, so a few clients send most requests.
            let client = (rng.random::<f64>().powi(2) * clients as f64) as u64;
            (heals_at.mul_f64(rng.random_range(0.0..1.0)), client, rng.random())
        })
        .collect();
    requests.sort_unstable();
    requests
}

/// Runs one schedule to its end and checks every invariant.
///
/// # Errors
/// The first invariant that did not hold, with the last lines of the trace if the world keeps one.
pub fn run_schedule(
    schedule: &GossipSchedule,
    seed: u64,
) -> Result<ScheduleReport, (Violation, Vec<String>)> {
    let mut world = World::new(schedule.world.clone(), seed);
    world.set_confirmation_patience(WaitLimits::CAP);
    let outcome = play_schedule(&mut world, schedule);
    outcome.map_err(|violation| (violation, world.trace().map(str::to_owned).collect()))
}

fn play_schedule(world: &mut World, schedule: &GossipSchedule) -> Result<ScheduleReport, Violation> {
    let mut faults = schedule.faults.iter().peekable();
    for (at, client, choice) in &schedule.requests {
        while let Some((fault_at, fault)) = faults.next_if(|(fault_at, _)| fault_at <= at) {
            world.run_until(*fault_at)?;
            world.inject(fault);
        }
        world.run_until(*at)?;
        let alive = world.alive();
        if let Some(node) = alive.get(*choice as usize % alive.len().max(1)) {
            let key =
                KeyHash(u128::from(*client).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835) | 1);
            let hits = Hits::ONE;
            let charge = Charge { rule: 0, key, hits };
            world.arrive(*node, Request::with_one_charge(charge, Duration::ZERO))?;
        }
    }
    for (at, fault) in faults {
        world.run_until(*at)?;
        world.inject(fault);
    }
    world.run_until(schedule.heals_at)?;
    world.check_claims()?;
    world.check_kept()?;
    if schedule.mends {
        world.heal();
    }
    let converged_after = await_convergence(world, schedule)?;
    world.check_claims()?;
    world.check_kept()?;
    world.check_flood()?;
    let faults = world.faults();
    if schedule.mends && faults.evicted + faults.refused == 0 {
        world.check_repairs_terminate()?;
    }
    Ok(ScheduleReport {
        offered: world.oracle.offered,
        admitted: world.oracle.total,
        converged_after,
        faults: world.faults(),
    })
}

fn await_convergence(world: &mut World, schedule: &GossipSchedule) -> Result<Duration, Violation> {
    let step = Duration::from_millis(10);
    loop {
        world.run_until(world.now() + step)?;
        let agreed = if schedule.overflows {
            world.check_claimed()
        } else {
            world.check_converged()
        };
        let agreed = agreed.and_then(|()| match world.waiting() {
            0 => Ok(()),
            waiting => Err(world.violation(format!("{waiting} requests still wait"))),
        });
        match agreed {
            Ok(()) => return Ok(world.now() - schedule.heals_at),
            Err(violation) if world.now() >= schedule.heals_at + CONVERGENCE_TIMEOUT => {
                return Err(violation);
            }
            Err(_) => {}
        }
    }
}
