//! Operator actions in bounded mode: mode switches, graceful leaves, and the removal of stopped nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::Rng;
use weir_core::SyncMode;

use super::event::Event;
use super::state::World;
use crate::checks::oracle::Violation;
use crate::cluster::fault::Fault;

/// The longest time that a leaving node waits for acknowledgements and for its successor.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

impl World {
    /// Removes `node` from the roster through another serving node. Returns whether that succeeded, which requires `node` to
    /// have stopped.
    pub(crate) fn remove_from_roster(&mut self, node: usize) -> bool {
        let Some(other) = self.serving().into_iter().find(|other| *other != node) else {
            return false;
        };
        let id = self.nodes[node].replica.node.clone();
        let now = self.nodes[other].now(self.now).wall;
        if self.nodes[node].is_alive {
            return false;
        }
        let Some(state) = &mut self.nodes[other].bounded else {
            return false;
        };
        let is_forgotten = state.escrow.forget(&id, now).is_ok();
        self.flush(other);
        is_forgotten
    }

    /// Removes every stopped incarnation from the roster, whether or not its node has restarted.
    pub fn forget_stopped(&mut self) -> Result<(), Violation> {
        let Some(at) = self.serving().first().copied() else {
            return Ok(());
        };
        let now = self.nodes[at].now(self.now).wall;
        let nodes: BTreeSet<_> = self.nodes.iter().map(|node| node.replica.node.clone()).collect();
        if let Some(state) = &mut self.nodes[at].bounded {
            for node in nodes {
                // This correctly fails for a node whose only incarnation is alive.
                let _ = state.escrow.forget(&node, now);
            }
        }
        self.gossip_and_check_rows(at, &[])
    }

    /// Switches the cluster's sync mode by a command to `node`. Returns false if an earlier switch already set `mode`. If
    /// `node` has `mode` only from its configuration, the switch still happens, because other nodes may be configured
    /// differently.
    pub(crate) fn switch_mode(&mut self, node: usize, mode: SyncMode) -> bool {
        let now = self.nodes[node].now(self.now);
        let at = &mut self.nodes[node];
        let bounded = at.bounded.as_mut();
        let Some(state) = bounded.filter(|s| s.sync_mode().mode != mode || s.sync_mode().version == 0) else {
            return false;
        };
        state.switch_sync_mode(mode, &at.limiter, now);
        at.replication.handle_local_change(now);
        if mode == SyncMode::Bounded {
            // Nodes that start after this command count as new.
            self.bounded_mode_switch_at = self.now;
            self.limit_checker
                .record_switch_to_bounded(state.sync_mode().from);
        } else {
            self.limit_checker.record_switch_from_bounded(now.wall);
        }
        if self.rng.random_bool(0.5) {
            self.configured_mode = mode;
        }
        self.broadcast_member_state(node);
        self.update_membership_view(node);
        self.flush(node);
        true
    }

    pub(crate) fn leave_gracefully(&mut self, node: usize) {
        let now = self.nodes[node].now(self.now);
        self.waits.abandon_node_requests(node);
        let at = &mut self.nodes[node];
        let generation = at.replica.generation.0;
        if let Some(state) = at.bounded.as_mut() {
            state.start_leaving(&mut at.replication, now);
        }
        self.schedule_in(LEAVE_TIMEOUT, Event::LeaveTimeout { node, generation });
        self.broadcast_member_state(node);
        self.flush(node);
    }

    /// Returns whether another node may start. If too many nodes are unaware of the active group, they could form a second one
    /// (docs/internals/bounded.md, §3.1).
    pub(crate) fn may_start_node(&self) -> bool {
        // A node that may form a group alone first listens for existing groups, so it can always start.
        let Some(bounded) = self.config.bounded.as_ref().filter(|b| b.roster.min_roster > 1) else {
            return true;
        };
        let aware = |node: &usize| {
            let state = self.nodes[*node].bounded.as_ref();
            state.is_some_and(|state| state.escrow.status().members.iter().any(|member| member.active))
        };
        let alive = self.alive();
        let unaware = alive.iter().filter(|node| !aware(node)).count();
        unaware + 1 < bounded.roster.min_roster || unaware == alive.len()
    }

    pub(crate) fn inject_bounded_fault(&mut self, fault: &Fault) {
        match fault {
            Fault::Forget { node } if *node < self.nodes.len() => {
                self.faults.forgets += u64::from(self.remove_from_roster(*node));
            }
            Fault::Switch { mode } => {
                if let Some(node) = self.serving().first().copied() {
                    self.faults.switches += u64::from(self.switch_mode(node, *mode));
                }
            }
            _ => {}
        }
    }
}
