//! Random schedules for bounded mode: one seed generates a cluster, its clocks, its traffic and its faults.
//!
//! Every admission is checked. After the network heals, every node must get a share again, and the whole limit must be
//! admitted.

pub(crate) mod incidents;
mod random;

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use smallvec::smallvec;
use weir_core::decide::Charge;
use weir_core::{Hits, KeyHash, Period, RowKey, SyncMode, UnixMillis};

use crate::checks::exclusions::Exclusions;
use crate::checks::oracle::Violation;
use crate::cluster::fault::{Fault, FaultReport};
use crate::cluster::network::LinkConfig;
use crate::requests::request::{Request, WaitReport};
use crate::world::config::WorldConfig;
use crate::world::deployment::Deployment;
use crate::world::state::World;
use incidents::{Incident, LINK_DELAY_MAX};

/// The time from the announcement of a mode switch until it takes effect.
const MODE_SWITCH_DELAY: Duration = Duration::from_secs(5);
/// The time within which membership detects all stops and restarts, and every node learns of every other.
const FAILURE_DETECTION_TIME: Duration = Duration::from_millis(1_200);
/// The longest time that the operator takes to remove all stopped nodes from the roster.
const NODE_REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of windows within which the whole limit must be available again.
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
    BoundedScenario::from(schedule.clone())
        .run(seed)
        .map(|(report, _)| report)
}

/// A [`BoundedSchedule`] with the faults and properties of a deployment that this released type cannot hold.
#[derive(Clone, Debug)]
pub struct BoundedScenario {
    /// The cluster and its requests.
    pub schedule: BoundedSchedule,
    /// All faults, including those of the schedule, in order.
    pub(crate) incidents: Vec<(Duration, Incident)>,
    pub(crate) deployment: Deployment,
    /// What the generator has left out.
    exclusions: Exclusions,
}

impl From<BoundedSchedule> for BoundedScenario {
    fn from(schedule: BoundedSchedule) -> Self {
        let faults = schedule.faults.iter().cloned();
        Self {
            incidents: faults.map(|(at, fault)| (at, Incident::Fault(fault))).collect(),
            schedule,
            deployment: Deployment::default(),
            exclusions: Exclusions::default(),
        }
    }
}

impl BoundedScenario {
    /// Runs the scenario to its end and checks every invariant. Also returns what it skipped.
    ///
    /// # Errors
    /// Those of [`run_bounded`].
    pub fn run(&self, seed: u64) -> Result<(BoundedReport, Exclusions), (Violation, Vec<String>)> {
        let mut world = World::new(self.schedule.world.clone(), seed);
        world.deployment = self.deployment.clone();
        world.limit_checker.exclusions = self.exclusions;
        world.update_all_listings();
        match play_scenario(&mut world, self, seed) {
            Ok(report) => Ok((report, world.limit_checker.exclusions)),
            Err(violation) => Err((violation, world.trace().map(str::to_owned).collect())),
        }
    }
}

fn play_scenario(
    world: &mut World,
    scenario: &BoundedScenario,
    seed: u64,
) -> Result<BoundedReport, Violation> {
    let schedule = &scenario.schedule;
    let mut incidents = scenario.incidents.iter().peekable();
    for arrival in &schedule.requests {
        while let Some((at, incident)) = incidents.next_if(|(at, _)| *at <= arrival.at) {
            world.run_until(*at)?;
            world.inject_incident(incident);
        }
        world.run_until(arrival.at)?;
        send_request(world, arrival, schedule.wait)?;
    }
    for (at, incident) in incidents {
        world.run_until(*at)?;
        world.inject_incident(incident);
    }
    world.run_until(schedule.heals_at)?;
    end_faults(world, scenario)?;
    // The overload starts with the next window.
    let longest = window_periods(world).map(Period::nominal).max();
    let deadline = world.now() + longest.unwrap_or_default() * (WINDOWS_TO_HEAL - 1);
    while world.now() < deadline && !world.is_divided_among_serving_nodes() {
        world.run_until(deadline.min(world.now() + Duration::from_millis(200)))?;
    }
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
    let mut serving = world.serving();
    serving.retain(|node| world.nodes[*node].paused_until <= world.now());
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

/// Heals the network, starts stopped nodes together, and removes the remaining ones from the roster.
fn end_faults(world: &mut World, scenario: &BoundedScenario) -> Result<(), Violation> {
    let schedule = &scenario.schedule;
    world.heal();
    world.deployment.planned_restarts.clear();
    if scenario
        .incidents
        .iter()
        .any(|(_, it)| matches!(it, Incident::SetLinkDelay { .. }))
    {
        world.run_until(world.now() + LINK_DELAY_MAX)?;
    }
    while world.alive() != world.serving() {
        world.run_until(world.now() + Duration::from_millis(100))?;
    }
    for node in 0..world.nodes.len() {
        if world.serving().len() < schedule.world.nodes && !world.nodes[node].is_alive {
            world.inject(&Fault::Restart { node });
        }
    }
    let detection_time = FAILURE_DETECTION_TIME + gossip_delay(schedule) * 3;
    world.run_until(world.now() + detection_time)?;
    world.restart_superseded_nodes(detection_time)?;
    if world.has_unbounded_node() {
        let mode = SyncMode::Bounded;
        world.inject(&Fault::Switch { mode });
        world.run_until(world.now() + MODE_SWITCH_DELAY)?;
        // A node that has never been in bounded mode had no roster until now.
        world.restart_superseded_nodes(detection_time)?;
    }
    // Repeat until no roster lists a stopped node.
    let deadline = world.now() + NODE_REMOVAL_TIMEOUT;
    while world.has_stopped_member() && world.now() < deadline {
        world.forget_stopped()?;
        world.run_until(world.now() + Duration::from_millis(500))?;
    }
    Ok(())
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
    world.run_until(begins)?;
    world.check_shares()?;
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
    let is_checked = !may_swap && !schedule.overflows && (has_long_wait || is_large);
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

    /// Restarts the nodes whose clock went back across a restart, as the manual says. If there were any, waits for
    /// `detection_time`.
    fn restart_superseded_nodes(&mut self, detection_time: Duration) -> Result<(), Violation> {
        let is_superseded = |node: &usize| {
            let status = self.nodes[*node]
                .bounded
                .as_ref()
                .map(|bounded| bounded.escrow.status());
            let me = &self.nodes[*node].replica;
            let mut members = status.into_iter().flat_map(|status| status.members);
            members.any(|it| it.replica.node == me.node && it.replica.generation > me.generation)
        };
        let superseded = Vec::from_iter(self.serving().into_iter().filter(is_superseded));
        for &node in &superseded {
            self.inject(&Fault::Crash { node });
            self.inject(&Fault::Restart { node });
        }
        if superseded.is_empty() {
            return Ok(());
        }
        self.run_until(self.now() + detection_time)
    }

    fn has_unbounded_node(&self) -> bool {
        let serving = self.serving().into_iter();
        let mut modes = serving.filter_map(|node| self.nodes[node].bounded.as_ref());
        modes.any(|bounded| bounded.sync_mode().mode != SyncMode::Bounded)
    }

    /// Returns whether the serving nodes, and no others, have the shares of all current windows.
    fn is_divided_among_serving_nodes(&self) -> bool {
        let serving = self.serving();
        let states = serving
            .iter()
            .filter_map(|node| self.nodes[*node].bounded.as_ref());
        let mut periods = states.flat_map(|state| state.escrow.status().periods);
        periods.all(|period| period.divisor == Some(serving.len()))
    }

    /// Checks that every serving node has a share of every current window.
    fn check_shares(&self) -> Result<(), Violation> {
        for node in self.serving() {
            let Some(bounded) = &self.nodes[node].bounded else {
                continue;
            };
            let status = bounded.escrow.status();
            for period in &status.periods {
                if period.divisor.is_some() {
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
