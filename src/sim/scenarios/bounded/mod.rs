//! Random schedules for bounded mode: one seed generates a cluster, its clocks, its traffic and its faults.
//!
//! Every admission is checked. After the network heals, every node must get a share again, and the whole limit must be
//! admitted.

mod random;

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use smallvec::smallvec;
use weir_core::bounded::NoShareReason;
use weir_core::decide::Charge;
use weir_core::{Hits, KeyHash, Period, RowKey, SyncMode, UnixMillis};

use crate::checks::oracle::Violation;
use crate::cluster::fault::{Fault, FaultReport};
use crate::cluster::network::LinkConfig;
use crate::requests::request::{Request, WaitReport};
use crate::world::config::WorldConfig;
use crate::world::state::World;

/// The time from the announcement of a mode switch until it takes effect.
const MODE_SWITCH_DELAY: Duration = Duration::from_secs(5);
/// The time within which membership detects all stops and restarts, and every node learns of every other.
const FAILURE_DETECTION_TIME: Duration = Duration::from_millis(1_200);
/// The longest time that the operator takes to remove all stopped nodes from the roster.
const NODE_REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of windows within which every node must have a share again.
const WINDOWS_TO_HEAL: u32 = 3;
/// The multiple of the limit that is offered in the final phase.
const OVERLOAD_FACTOR: u64 = 10;
/// A request that arrives at least this long before a window ends, by the node's clock, is decided within that window.
const WINDOW_END_MARGIN: Duration = Duration::from_millis(110);

/// A scheduled request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Arrival {
    /// The arrival time.
    pub at: Duration,
    /// The client's number.
    pub client: u64,
    /// Selects the receiving node, modulo the number of serving nodes.
    pub choice: u64,
    /// The request's cost.
    pub hits: u32,
    /// The time after which the client disconnects.
    pub stays: Duration,
}

/// The distribution of requests over nodes and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestDistribution {
    /// Requests go to all nodes, at random times.
    Even,
    /// All requests go to one node.
    OneNode,
    /// Requests go to all nodes, at the start of each window.
    Burst,
}

/// The cluster, faults and requests of one bounded mode run.
#[derive(Clone, Debug)]
pub struct BoundedSchedule {
    /// The cluster's settings.
    pub world: WorldConfig,
    /// The faults, with their times.
    pub faults: Vec<(Duration, Fault)>,
    /// The requests, in order of arrival.
    pub requests: Vec<Arrival>,
    /// The longest wait of a request for tokens.
    pub wait: Duration,
    /// The time at which the faults end.
    pub heals_at: Duration,
    /// Whether there are more keys than a table can store.
    pub overflows: bool,
    /// The distribution of requests in the final overload phase.
    pub spread: RequestDistribution,
    /// The cost of each request in the final overload phase.
    pub hits: u32,
}

/// The results of a schedule that violated no invariant.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BoundedReport {
    /// Requests offered.
    pub offered: u64,
    /// Requests admitted.
    pub admitted: u64,
    /// Admissions that were checked against the limit.
    pub judged: u64,
    /// Rows that reached exactly their limit.
    pub filled: u64,
    /// The outcomes of the requests.
    pub waits: WaitReport,
    /// The injected faults that occurred.
    pub faults: FaultReport,
    /// Shares taken by the nodes that are serving at the end.
    pub shares: u64,
    /// Tokens granted by the nodes that are serving at the end.
    pub granted: u64,
    /// The hits admitted in the final overload phase, and the maximum possible.
    pub last: (u64, u64),
    /// Whether the final overload phase was not checked, because the limit could not be spent exactly.
    pub unjudged: bool,
}

/// Runs one schedule to its end and checks every invariant.
///
/// # Errors
/// The first invariant that did not hold, with the last lines of the trace if the world keeps one.
pub fn run_bounded(schedule: &BoundedSchedule, seed: u64) -> Result<BoundedReport, (Violation, Vec<String>)> {
    let mut world = World::new(schedule.world.clone(), seed);
    let outcome = play_schedule(&mut world, schedule, seed);
    outcome.map_err(|violation| (violation, world.trace().map(str::to_owned).collect()))
}

fn play_schedule(
    world: &mut World,
    schedule: &BoundedSchedule,
    seed: u64,
) -> Result<BoundedReport, Violation> {
    let mut faults = schedule.faults.iter().peekable();
    for arrival in &schedule.requests {
        while let Some((at, fault)) = faults.next_if(|(at, _)| *at <= arrival.at) {
            world.run_until(*at)?;
            world.inject(fault);
        }
        world.run_until(arrival.at)?;
        send_request(world, arrival, schedule.wait)?;
    }
    for (at, fault) in faults {
        world.run_until(*at)?;
        world.inject(fault);
    }
    world.run_until(schedule.heals_at)?;
    heal_and_check_shares(world, schedule)?;
    let rng = &mut SmallRng::seed_from_u64(seed);
    let (last, unjudged) = exhaust_limit(world, schedule, rng)?;
    let alive = world.serving();
    let bounded = |node: &usize| world.nodes[*node].bounded.as_ref();
    let shares = alive.iter().filter_map(bounded);
    let granted = |node: &usize| world.replication(*node).transfer_stats().granted;
    Ok(BoundedReport {
        offered: world.oracle.offered,
        admitted: world.oracle.total,
        judged: world.limit_checker.admissions_checked,
        filled: world.limit_checker.rows_at_limit,
        waits: world.waits().clone(),
        faults: world.faults(),
        shares: shares.map(|s| s.escrow.reading().shares_decided).sum(),
        granted: alive.iter().map(granted).sum(),
        last,
        unjudged,
    })
}

fn client_key(client: u64) -> KeyHash {
    KeyHash(u128::from(client).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835) | 1)
}

fn send_request(world: &mut World, arrival: &Arrival, wait: Duration) -> Result<(), Violation> {
    let serving = world.serving();
    let Some(node) = serving.get(arrival.choice as usize % serving.len().max(1)) else {
        return Ok(());
    };
    let charge = Charge {
        rule: 0,
        key: client_key(arrival.client),
        hits: Hits::try_new(arrival.hits).unwrap_or(Hits::ONE),
    };
    let request = Request {
        charges: smallvec![charge],
        wait,
        stays: arrival.stays,
    };
    world.arrive(*node, request)
}

fn window_periods(world: &World) -> impl Iterator<Item = Period> {
    world.rule(0).windows.iter().map(|window| window.period)
}

/// Heals the network and removes stopped nodes from the roster. Checks that every node has a share within three windows.
fn heal_and_check_shares(world: &mut World, schedule: &BoundedSchedule) -> Result<(), Violation> {
    world.heal();
    // Restart nodes one at a time. If many start together before they learn of the existing group, they might form a second
    // group.
    for node in 0..world.nodes.len() {
        if world.serving().len() < schedule.world.nodes && !world.nodes[node].is_alive {
            world.inject(&Fault::Restart { node });
            let noticed = world.now() + schedule.world.detection.1 + gossip_delay(schedule) * 2;
            world.run_until(noticed)?;
        }
    }
    let noticed = world.now() + FAILURE_DETECTION_TIME + gossip_delay(schedule) * 3;
    world.run_until(noticed)?;
    if world.has_unbounded_node() {
        let mode = SyncMode::Bounded;
        world.inject(&Fault::Switch { mode });
        world.run_until(world.now() + MODE_SWITCH_DELAY)?;
    }
    // Repeat until no roster lists a stopped node.
    let deadline = world.now() + NODE_REMOVAL_TIMEOUT;
    while world.has_stopped_member() && world.now() < deadline {
        world.forget_stopped()?;
        world.run_until(world.now() + Duration::from_millis(500))?;
    }
    let longest = window_periods(world).map(Period::nominal).max();
    let longest = longest.unwrap_or_default();
    let skew = roster_clock_skew(schedule);
    world.run_until(world.now() + longest * WINDOWS_TO_HEAL + skew)?;
    // Check in the middle of a window, not at its start.
    let shortest = window_periods(world).min_by_key(|period| period.nominal());
    if let Some(period) = shortest {
        let window = period.window_at(world.true_wall_time());
        let middle = window.end.since(world.true_wall_time()) + period.nominal() / 2;
        world.run_until(world.now() + middle)?;
    }
    world.check_shares()
}

fn gossip_delay(schedule: &BoundedSchedule) -> Duration {
    let bounded = schedule.world.bounded.as_ref();
    bounded.map_or(Duration::ZERO, |bounded| bounded.news_delay)
}

fn roster_clock_skew(schedule: &BoundedSchedule) -> Duration {
    let bounded = schedule.world.bounded.as_ref();
    bounded.map_or(Duration::ZERO, |bounded| bounded.roster.skew)
}

/// Offers ten times the limit to a new key within one window, on a healthy network, and checks that the whole limit is
/// admitted.
fn exhaust_limit(
    world: &mut World,
    schedule: &BoundedSchedule,
    rng: &mut SmallRng,
) -> Result<((u64, u64), bool), Violation> {
    world.set_link(LinkConfig::default());
    let Some(period) = window_periods(world).min_by_key(|period| period.nominal()) else {
        return Ok(((0, 0), true));
    };
    let limits = world.rule(0).windows.iter().map(|window| window.limit.hits());
    let limit = limits.min().unwrap_or(0);

    let window = period.window_at(period.window_at(world.true_wall_time()).end);
    let skew = roster_clock_skew(schedule);
    let begins = world.now() + window.start.since(world.true_wall_time()) + skew / 2;
    let margin = skew + WINDOW_END_MARGIN + schedule.wait;
    let span = period.nominal().saturating_sub(margin);
    let (hits, client) = (schedule.hits, 1_000_000);
    let count = (limit * OVERLOAD_FACTOR).div_ceil(u64::from(hits));
    let node = rng.random();
    let mut arrivals: Vec<Arrival> = (0..count)
        .map(|_| Arrival {
            at: match schedule.spread {
                RequestDistribution::Burst => begins + Duration::from_micros(rng.random_range(0..1_000)),
                _ => begins + span.mul_f64(rng.random()),
            },
            client,
            choice: match schedule.spread {
                RequestDistribution::OneNode => node,
                _ => rng.random(),
            },
            hits,
            stays: Duration::MAX,
        })
        .collect();
    arrivals.sort_unstable();
    for arrival in &arrivals {
        world.run_until(arrival.at)?;
        send_request(world, arrival, schedule.wait)?;
    }
    world.run_until(world.now() + schedule.wait + Duration::from_millis(1))?;
    let (rule, key) = (world.rule(0).id(period), client_key(client));
    let row = RowKey { rule, window, key };
    let admitted = world.oracle.admitted(&row);
    let spendable = limit / u64::from(hits) * u64::from(hits);
    let nodes = world.serving().len() as u64;
    let has_long_wait = schedule.wait >= Duration::from_millis(20);
    let is_large = limit >= 100 * nodes && schedule.spread != RequestDistribution::Burst && hits == 1;
    let nearly_all = spendable * 99 / 100;
    let needed = if has_long_wait { spendable } else { nearly_all };
    // With two windows, a node that lacks tokens in one window gives away its tokens of the other window. Two nodes may
    // therefore swap tokens.
    let may_swap = world.rule(0).windows.len() > 1 && schedule.spread == RequestDistribution::Burst;
    let is_checked =
        !may_swap && !schedule.overflows && world.all_have_shares() && (has_long_wait || is_large);
    if is_checked && admitted < needed {
        return Err(world.violation(format!(
            "{admitted} of {spendable} admitted of {row:?} when {count} requests of {hits} came {:?} to {nodes} nodes and waited {:?}; limits {:?}; {:?}",
            schedule.spread,
            schedule.wait,
            world.rule(0).windows.iter().map(ToString::to_string).collect::<Vec<_>>(),
            WaitReport { waits: Vec::new(), ..world.waits().clone() },
        )));
    }
    Ok(((admitted, spendable), !is_checked))
}

impl World {
    /// Returns the true wall-clock time.
    pub(crate) fn true_wall_time(&self) -> UnixMillis {
        self.config.starts_at.plus(self.now)
    }

    /// Returns whether the roster of a serving node has a member that has stopped.
    fn has_stopped_member(&self) -> bool {
        let serving = self.serving().into_iter();
        let mut states = serving.filter_map(|node| self.nodes[node].bounded.as_ref());
        states.any(|bounded| {
            let mut members = bounded.escrow.status().members.into_iter();
            let is_stopped = |id| !self.nodes.iter().any(|node| node.is_alive && node.replica == id);
            members.any(|member| member.departed_until.is_none() && is_stopped(member.replica))
        })
    }

    fn has_unbounded_node(&self) -> bool {
        let serving = self.serving().into_iter();
        let mut modes = serving.filter_map(|node| self.nodes[node].bounded.as_ref());
        modes.any(|bounded| bounded.sync_mode().mode != SyncMode::Bounded)
    }

    /// Whether every node has a share of every window in progress.
    fn all_have_shares(&self) -> bool {
        self.check_shares().is_ok()
            && !self.serving().is_empty()
            && self.serving().into_iter().all(|node| {
                let bounded = self.nodes[node].bounded.as_ref();
                bounded.is_some_and(|bounded| bounded.escrow.reading().shares_blocked == 0)
            })
    }

    /// Checks that every serving node has a share of every current window, unless too few nodes have joined.
    fn check_shares(&self) -> Result<(), Violation> {
        for node in self.serving() {
            let Some(bounded) = &self.nodes[node].bounded else {
                continue;
            };
            let status = bounded.escrow.status();
            for period in &status.periods {
                if period.divisor.is_some() || matches!(period.blocked, Some(NoShareReason::Gathering { .. }))
                {
                    continue;
                }
                let mode = |node: usize| (node, self.nodes[node].bounded.as_ref().map(|s| s.sync_mode()));
                let modes: Vec<_> = self.serving().into_iter().map(mode).collect();
                let members = &status.members;
                let what = format!("n{node} has no share: {period:?}; {members:?}; modes {modes:?}");
                return Err(self.violation(what));
            }
        }
        Ok(())
    }
}
