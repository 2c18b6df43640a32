//! How the nodes of a bounded cluster are deployed: what seeds or DNS list, which settings differ, and how nodes restart.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rand::Rng;
use weir_core::bounded::RosterConfig;
use weir_core::replica::NodeId;

use super::event::Event;
use super::state::World;
use crate::cluster::node::Host;

/// The index of a listed node that never starts.
const SPARE_SEED_INDEX: usize = 999;

/// The properties of a deployment that [`WorldConfig`](super::config::WorldConfig) does not have.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deployment {
    /// Whether one listed address never answers.
    pub(crate) has_spare_seed: bool,
    /// Whether only running nodes are listed, as by a headless Service.
    pub(crate) drops_stopped_nodes: bool,
    /// Whether settings differ between processes, paused nodes seem dead, and a peer can be live before its state arrives.
    pub(crate) is_irregular: bool,
    /// Whether nodes replicate the records of single clients.
    pub(crate) has_client_records: bool,
    /// The nodes that restart after they have stopped, each with the delay.
    pub(crate) planned_restarts: BTreeMap<usize, (Duration, RestartChange)>,
}

/// What distinguishes a restarted node from its previous process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RestartChange {
    Nothing,
    /// It loads a snapshot.
    Snapshot,
    Address,
    Id,
}

impl World {
    /// Returns the roster settings of a process that starts now.
    pub(super) fn next_roster_config(&mut self) -> Option<RosterConfig> {
        let mut roster = self.config.bounded.as_ref()?.roster.clone();
        if self.deployment.is_irregular && self.rng.random_bool(0.2) {
            roster.retire_on_restart = self.rng.random();
            roster.forget_after.take_if(|_| self.rng.random());
        }
        Some(roster)
    }

    pub(super) fn schedule_planned_restart(&mut self, node: usize) {
        if let Some((delay, change)) = self.deployment.planned_restarts.remove(&node) {
            self.schedule_in(delay, Event::Restart { node, change });
        }
    }

    pub(super) fn restart_with(&mut self, node: usize, change: RestartChange) {
        if self.nodes[node].is_alive {
            self.limit_checker.exclusions.duplicate_starts += 1;
            return;
        }
        let mut host = self.nodes[node].host;
        host.moves += u8::from(change == RestartChange::Address);
        host.renames += u8::from(change == RestartChange::Id);
        self.add_trace(|| format!("n{node} restarts as {host:?}"));
        self.restart(host, change == RestartChange::Snapshot);
    }

    /// Lists every running node at once, which the guarantee assumes.
    pub(crate) fn update_all_listings(&mut self) {
        for node in self.alive() {
            self.update_listing(node);
        }
    }

    /// Tells `node` the addresses of the other listed nodes, if it waits for all of them.
    pub(super) fn update_listing(&mut self, node: usize) {
        let min_roster = self
            .config
            .bounded
            .as_ref()
            .map(|bounded| bounded.roster.min_roster);
        if min_roster != Some(RosterConfig::ALL_NODES) {
            return;
        }
        let listed = self
            .nodes
            .iter()
            .filter(|it| it.is_alive || !self.deployment.drops_stopped_nodes);
        let not_started = (self.nodes.len()..self.config.nodes)
            .chain(self.deployment.has_spare_seed.then_some(SPARE_SEED_INDEX));
        let hosts = listed.map(|it| it.host).chain(not_started.map(Host::new));
        let addresses: Vec<SocketAddr> = hosts
            .filter(|host| host.index != node)
            .map(Host::address)
            .collect();
        if let Some(state) = &mut self.nodes[node].bounded {
            state.set_listed_addresses(addresses.into_iter());
        }
    }

    /// Makes `node` forget the addresses that it waits for, and at which no node is running.
    pub(crate) fn forget_silent_addresses(&mut self, node: usize) {
        let running = self.nodes.iter().filter(|it| it.is_alive);
        let running = Vec::from_iter(running.map(|it| NodeId::of_address(&it.host.address().to_string())));
        let now = self.nodes[node].now(self.now).wall;
        let Some(state) = &mut self.nodes[node].bounded else {
            return;
        };
        for address in state.escrow.awaited_addresses() {
            if running.contains(&address) {
                self.limit_checker.exclusions.forgotten_running_nodes += 1;
            } else {
                self.faults.forgets += u64::from(state.escrow.forget(&address, now).is_ok());
            }
        }
    }
}
