//! Simulates resets of clients' usage, and checks them with a separate oracle.
//!
//! The oracle records each client's resets. For each request, it also records how many resets the admitting node knew of. These
//! invariants must hold despite loss, partitions, restarts and replays:
//!
//! 1. A decision counts a hit only if the admitting node knew of as many resets as the deciding node does. Hits from before a
//!    reset never count again.
//! 2. Once the network heals, all nodes know of the same resets, including every reset made on a live node.
//! 3. All nodes then count exactly the hits admitted since the last reset, except hits lost with a stopped node.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_core::decide::Outcome;
use weir_core::gossip::codec::{self, Body, Delta, DeltaRow, Frame, Interval};
use weir_core::replica::{Generation, ReplicaId};
use weir_core::{Hits, KeyHash, Period, RowKey, Rule, RuleId, SyncMode, Window};

use crate::checks::oracle::Violation;
use crate::cluster::fault::{Fault, FaultReport};
use crate::cluster::network::LinkConfig;
use crate::cluster::node::Node;
use crate::world::config::WorldConfig;
use crate::world::state::World;

/// The results of one run with resets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResetReport {
    /// The number of requests admitted.
    pub admitted: u64,
    /// The number of resets.
    pub resets: u64,
    /// The number of resets made on a node that had not learned of an earlier one.
    pub concurrent: u64,
    /// The injected faults that occurred.
    pub faults: FaultReport,
}

/// The admissions and resets of one client.
#[derive(Debug, Default)]
struct ClientHistory {
    /// The admitted hits, keyed first by the number of resets that the admitting node knew of, and then by its replica ID.
    hits_by_reset_and_replica: BTreeMap<u64, BTreeMap<ReplicaId, u64>>,
    /// The number of resets, by the replica that made them.
    reset_count_by_replica: BTreeMap<ReplicaId, u64>,
}

const LIMIT: u64 = 12;
const CLIENT_COUNT: u64 = 4;
/// The time at which the network heals.
const HEALS_AT: Duration = Duration::from_secs(6);
/// The time within which all nodes agree after the network has healed.
const CONVERGENCE_TIME: Duration = Duration::from_secs(8);

struct ResetRun {
    world: World,
    rng: SmallRng,
    clients: BTreeMap<KeyHash, ClientHistory>,
    report: ResetReport,
}

/// Generates a cluster with requests, resets and faults from `seed`, and runs it.
///
/// # Errors
/// The first invariant that does not hold.
pub fn run_resets(seed: u64) -> Result<ResetReport, Violation> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let rule = Rule::new("reset", [format!("{LIMIT}/day").parse().expect("a valid limit")]);
    let mut config = WorldConfig::quiet(rng.random_range(2..=5), vec![rule], SyncMode::Gossip);
    // Every hit is replicated, so the nodes must agree on the exact total.
    config.significance.epsilon_permille = 0;
    config.replication.significance = config.significance;
    config.link = LinkConfig {
        delay: Duration::from_millis(rng.random_range(1..=30)),
        jitter: Duration::from_millis(rng.random_range(0..=20)),
        loss: rng.random_range(0.0..0.4),
        duplication: rng.random_range(0.0..0.3),
    };
    let clients =
        (1..=CLIENT_COUNT).map(|n| KeyHash(u128::from(n).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060) | 1));
    let mut run = ResetRun {
        world: World::new(config, seed),
        rng,
        clients: clients.map(|key| (key, ClientHistory::default())).collect(),
        report: ResetReport::default(),
    };
    run.run_steps()?;
    run.world.heal();
    run.world.run_until(HEALS_AT + CONVERGENCE_TIME / 2)?;
    run.restart_if_none_alive();
    run.world.run_until(HEALS_AT + CONVERGENCE_TIME)?;
    run.check_converged()?;
    run.replay_old_counts()?;
    run.check_converged()?;
    run.report.faults = run.world.faults();
    Ok(run.report)
}

impl ResetRun {
    /// Runs a random request, reset or fault every few milliseconds.
    fn run_steps(&mut self) -> Result<(), Violation> {
        self.world.run_until(Duration::from_secs(1))?;
        while self.world.now() < HEALS_AT {
            let next = self.world.now() + Duration::from_millis(self.rng.random_range(1..=40));
            self.world.run_until(next)?;
            if self.restart_if_none_alive() {
                continue;
            }
            match self.rng.random_range(0..100) {
                0..=5 => self.reset_random_client()?,
                6..=9 => self.inject_fault(),
                _ => self.send_random_request()?,
            }
        }
        Ok(())
    }

    /// Restarts a node if none is alive, as when the last ones were leaving while the others crashed.
    fn restart_if_none_alive(&mut self) -> bool {
        let is_empty = self.world.alive().is_empty();
        if is_empty {
            self.world.inject(&Fault::Restart { node: 0 });
        }
        is_empty
    }

    fn inject_fault(&mut self) {
        let alive = self.world.alive();
        let node = alive[self.rng.random_range(0..alive.len())];
        let lasts = Duration::from_millis(self.rng.random_range(100..=3_000));
        let side = vec![node];
        let fault = match self.rng.random_range(0..8) {
            0 | 1 if alive.len() > 1 => Fault::Crash { node },
            2 | 3 => Fault::Restart {
                node: self.rng.random_range(0..5),
            },
            4 => Fault::Join,
            5 if alive.len() > 1 => Fault::Leave { node },
            draw => {
                let one_way = draw % 2 == 0;
                Fault::Partition { side, one_way, lasts }
            }
        };
        self.world.inject(&fault);
    }

    fn pick_node_and_client(&mut self) -> (usize, KeyHash) {
        let alive = self.world.alive();
        let node = alive[self.rng.random_range(0..alive.len())];
        let client = self.rng.random_range(0..self.clients.len());
        (node, *self.clients.keys().nth(client).expect("one of them"))
    }

    fn send_random_request(&mut self) -> Result<(), Violation> {
        let (node, client) = self.pick_node_and_client();
        let known = known_reset_count(self.world.node(node), self.rule_and_window(), client);
        let decision = self.world.request(node, 0, client, Hits::ONE)?;
        let history = self.clients.get_mut(&client).expect("a client");
        if decision.outcome == Outcome::Admitted {
            self.report.admitted += 1;
            let replica = self.world.node(node).replica.clone();
            let by_replica = history.hits_by_reset_and_replica.entry(known).or_default();
            *by_replica.entry(replica).or_default() += 1;
        }
        self.check_client(node, client)
    }

    fn reset_random_client(&mut self) -> Result<(), Violation> {
        let (node, client) = self.pick_node_and_client();
        let before = known_reset_count(self.world.node(node), self.rule_and_window(), client);
        let history = self.clients.get_mut(&client).expect("a client");
        let all: u64 = history.reset_count_by_replica.values().sum();
        self.report.resets += 1;
        self.report.concurrent += u64::from(before < all);
        let replica = self.world.node(node).replica.clone();
        *history.reset_count_by_replica.entry(replica).or_default() += 1;
        self.world.reset(node, 0, client)?;
        if known_reset_count(self.world.node(node), self.rule_and_window(), client) != before + 1 {
            return Err(self.world.violation(format!("n{node} forgot a reset at once")));
        }
        self.check_client(node, client)
    }

    /// Returns the rule's ID and the one-day window that contains the whole run.
    fn rule_and_window(&self) -> (RuleId, Window) {
        let window = Period::Day.window_at(self.world.true_wall_time());
        (self.world.rule(0).id(Period::Day), window)
    }

    /// Checks that the count of `client` on `node` does not exceed the hits admitted since the last reset known to that node.
    fn check_client(&self, node: usize, client: KeyHash) -> Result<(), Violation> {
        let at = self.world.node(node);
        let known = known_reset_count(at, self.rule_and_window(), client);
        let counted = counted_hits(at, self.rule_and_window(), client);
        let since = self.clients[&client].hits_by_reset_and_replica.get(&known);
        let since: u64 = since.into_iter().flat_map(BTreeMap::values).sum();
        if counted > since {
            let what =
                format!("n{node} counts {counted} of {client} after {known} resets, {since} were admitted");
            return Err(self.world.violation(what));
        }
        Ok(())
    }

    /// Checks that all nodes agree on the resets, and know at least the resets and hits of live nodes.
    fn check_converged(&self) -> Result<(), Violation> {
        let alive = self.world.alive();
        let nodes = || alive.iter().map(|node| self.world.node(*node));
        let living = |replica: &ReplicaId| nodes().any(|node| node.replica == *replica);
        for (client, history) in &self.clients {
            let resets = nodes().map(|node| known_reset_count(node, self.rule_and_window(), *client));
            let resets: Vec<u64> = resets.collect();
            let surviving = history.reset_count_by_replica.iter().filter(|(by, _)| living(by));
            let least: u64 = surviving.map(|(_, n)| n).sum();
            let all: u64 = history.reset_count_by_replica.values().sum();
            let is_wrong = |known: &u64| *known != resets[0] || !(least..=all).contains(known);
            if resets.iter().any(is_wrong) {
                let what = format!("of {least} to {all} resets of {client} the nodes know {resets:?}");
                return Err(self.world.violation(what));
            }
            let since = history.hits_by_reset_and_replica.get(&resets[0]);
            let since: Vec<_> = since.into_iter().flatten().collect();
            let least: u64 = since.iter().filter(|(by, _)| living(by)).map(|(_, n)| *n).sum();
            for node in &alive {
                self.check_client(*node, *client)?;
                let counted = counted_hits(self.world.node(*node), self.rule_and_window(), *client);
                if counted < least {
                    let what = format!(
                        "n{node} counts {counted} of {client}, {least} were admitted since its reset"
                    );
                    return Err(self.world.violation(what));
                }
            }
        }
        Ok(())
    }

    /// Sends all nodes stale counts from before the resets, in which each client has used up its limit.
    fn replay_old_counts(&mut self) -> Result<(), Violation> {
        let (rule, window) = self.rule_and_window();
        let old = ReplicaId {
            node: "n0000".parse().expect("a valid id"),
            generation: Generation(1),
        };
        // If a reset was lost with its node, the client still has its counts.
        let first_node = self.world.node(self.world.alive()[0]);
        let clients = self.clients.iter();
        let was_reset =
            clients.filter(|(client, _)| known_reset_count(first_node, (rule, window), **client) > 0);
        let rows = (1..).zip(was_reset).map(|(version, (&key, _))| DeltaRow {
            version,
            subject: None,
            key: RowKey { rule, window, key },
            count: LIMIT * 9,
            grants: Vec::new(),
        });
        let rows: Vec<_> = rows.collect();
        let to = rows.len() as u64;
        let delta = Delta {
            log: old.clone(),
            interval: Interval { after: 0, to },
            complete_at: to,
            paused: false,
            rows,
        };
        if to > 0 {
            let frame = codec::encode(&Frame {
                sender: old,
                sent_at: self.world.true_wall_time(),
                body: Body::Deltas(vec![delta]),
            });
            self.world.deliver_to_all_nodes(&frame);
        }
        self.world.run_until(self.world.now() + Duration::from_secs(2))
    }
}

/// Returns the number of resets of `client` that `node` knows of.
fn known_reset_count(node: &Node, (rule, window): (RuleId, Window), client: KeyHash) -> u64 {
    node.limiter.counters().resets(rule, window, client)
}

/// Returns the hits that `node` counts for `client`.
fn counted_hits(node: &Node, (rule, window): (RuleId, Window), client: KeyHash) -> u64 {
    let counters = node.limiter.counters();
    let key = counters.present_key(rule, window, client);
    let row = counters.find(&RowKey { rule, window, key });
    row.and_then(|row| counters.view(row))
        .map_or(0, |view| view.total())
}
