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
            self.limit_checker.exclusions.forgotten_running_nodes += 1;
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
        if let Some(state) = &mut self.nodes[at].bounded {
            let members = state.escrow.status().members.into_iter();
            let nodes: BTreeSet<_> = members.map(|member| member.replica.node).collect();
            for node in nodes.into_iter().filter(|node| !node.is_address()) {
                // This correctly fails for a node whose only incarnation is alive.
                let _ = state.escrow.forget(&node, now);
            }
        }
        self.forget_silent_addresses(at);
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
        let previous = state.sync_mode();
        state.switch_sync_mode(mode, &at.limiter, now);
        at.replication.handle_local_change(now);
        self.first_mode_switch_at = self.first_mode_switch_at.min(self.now);
        self.limit_checker.record_switch(previous, state.sync_mode());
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
            Fault::Restart { node } | Fault::Restore { node } if self.is_alive(*node) => {
                self.limit_checker.exclusions.duplicate_starts += 1;
            }
            _ => {}
        }
    }
}
