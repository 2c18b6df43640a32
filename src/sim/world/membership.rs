//! Simulates membership gossip for bounded mode. Each change is broadcast at once, and periodic rounds repair losses, as in
//! chitchat. Each message has its own delay, so messages can be reordered.
//!
//! Unlike in chitchat, a message needs no reply, so it also crosses a one-way partition.

use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use weir_core::membership::Attributes;

use super::event::Event;
use super::sabotage::corrupt_state;
use super::state::World;
use crate::cluster::bounded_node::{LeaveStage, MemberUpdates};

/// The number of nodes that one round sends to.
const GOSSIP_FANOUT: usize = 2;
/// The approximate size of the membership state of one node.
const MEMBER_STATE_BYTES: usize = 300;
/// The time from a node's announcement that it has left until it stops.
const LEAVE_LINGER: Duration = Duration::from_millis(100);

/// Membership gossip.
impl World {
    /// Returns the indexes of the nodes that accept requests.
    #[must_use]
    pub fn serving(&self) -> Vec<usize> {
        let nodes = 0..self.nodes.len();
        nodes.filter(|node| self.is_serving(*node)).collect()
    }

    fn is_serving(&self, node: usize) -> bool {
        let at = &self.nodes[node];
        let bounded_state = at.bounded.as_ref();
        let stays = bounded_state.is_none_or(|s| s.leave_stage == LeaveStage::Staying);
        at.is_alive && !at.is_hostile && stays
    }

    /// Schedules the first membership round of a node that has just started.
    pub(crate) fn start_membership(&mut self, node: usize) {
        if let Some(round) = self.config.bounded.as_ref().map(|bounded| bounded.round) {
            let generation = self.nodes[node].replica.generation.0;
            let first = round.mul_f64(self.rng.random());
            self.schedule_in(first, Event::MembershipRound { node, generation });
            self.update_all_listings();
        }
    }

    /// Sends all known member states to a few random nodes, alive or not, and schedules the next round.
    pub(crate) fn run_membership_round(&mut self, node: usize, generation: u64) {
        let at = &self.nodes[node];
        let (Some(state), Some(bounded)) = (&at.bounded, &self.config.bounded) else {
            return;
        };
        if !at.is_alive || at.replica.generation.0 != generation {
            return;
        }
        let round = bounded.round;
        let updates = Arc::new(state.known_members());
        for _ in 0..GOSSIP_FANOUT {
            let to = self.rng.random_range(0..self.nodes.len());
            if to != node {
                self.send_updates(node, to, &updates);
            }
        }
        self.schedule_in(round, Event::MembershipRound { node, generation });
    }

    /// Sends the membership state of `node` to all other live nodes.
    pub(crate) fn broadcast_member_state(&mut self, node: usize) {
        let Some(state) = &self.nodes[node].bounded else {
            return;
        };
        let updates = Arc::new(vec![state.local_state()]);
        for to in self.alive() {
            if to != node {
                self.send_updates(node, to, &updates);
            }
        }
    }

    fn send_updates(&mut self, from: usize, to: usize, updates: &Arc<MemberUpdates>) {
        let Some(delay) = self.config.bounded.as_ref().map(|bounded| bounded.news_delay) else {
            return;
        };
        if self.network.is_cut(from, to) || self.rng.random_bool(self.network.loss()) {
            return;
        }
        if self.is_too_large(updates) {
            self.network.traffic.oversized += 1;
            return;
        }
        self.mailbox.last_id += 1;
        let message_id = self.mailbox.last_id;
        self.mailbox.messages.insert(message_id, Arc::clone(updates));
        let delay = delay.mul_f64(self.rng.random()) + self.network.extra_delay(from, to);
        self.schedule_in(delay, Event::MemberUpdate { to, message_id });
    }

    /// Returns whether the network drops a message with `updates`. A long message is sent in full datagrams.
    fn is_too_large(&self, updates: &MemberUpdates) -> bool {
        (updates.len() * MEMBER_STATE_BYTES).min(self.config.mtu) > self.network.mtu
    }

    pub(crate) fn receive_updates(&mut self, to: usize, message_id: u64) {
        let Some(mut updates) = self.mailbox.messages.remove(&message_id) else {
            return;
        };
        let sabotage = self.injected_bug();
        let at = &mut self.nodes[to];
        let Some(state) = at.bounded.as_mut().filter(|_| at.is_alive) else {
            return;
        };
        if let Some(sabotage) = sabotage {
            Arc::make_mut(&mut updates)
                .iter_mut()
                .for_each(|(_, it)| corrupt_state(it, sabotage));
        }
        if state.merge_updates(&updates) && !std::mem::replace(&mut state.is_view_update_scheduled, true) {
            // Updates that arrive close together are applied together.
            let soon = Duration::from_millis(self.rng.random_range(0..5));
            self.schedule_in(soon, Event::UpdateMembershipView { node: to });
        }
    }

    /// Sets the peers that the failure detector of `node` considers alive. Their current states arrive with that, unless the
    /// deployment is irregular or the states are too large.
    pub(crate) fn set_live_peers(&mut self, node: usize, live: &[usize]) {
        let Some(retention) = self.config.bounded.as_ref().map(|bounded| bounded.retention) else {
            return;
        };
        let sabotage = self.injected_bug();
        let bounded_peers = live.iter().filter_map(|peer| self.nodes[*peer].bounded.as_ref());
        let updates = bounded_peers.map(|s| s.local_state());
        let mut updates: MemberUpdates = updates.collect();
        if let Some(sabotage) = sabotage {
            updates.iter_mut().for_each(|(_, it)| corrupt_state(it, sabotage));
        }
        if self.is_too_large(&updates) {
            updates
                .iter_mut()
                .for_each(|(_, it)| it.attributes = Attributes::default());
        }
        if let Some(state) = &mut self.nodes[node].bounded {
            let ids = updates.iter().map(|(replica, _)| replica.clone()).collect();
            state.set_live_replicas(ids, self.now, retention);
            if !self.deployment.is_irregular {
                state.merge_updates(&updates);
            }
        }
    }

    /// Applies the current membership state to the limiter, replication and escrow of `node`.
    pub(crate) fn update_membership_view(&mut self, node: usize) {
        self.update_listing(node);
        self.extend_listening(node);
        let now = self.nodes[node].now(self.now);
        let at = &mut self.nodes[node];
        let Some(state) = at.bounded.as_mut().filter(|_| at.is_alive) else {
            return;
        };
        state.is_view_update_scheduled = false;
        let (view, has_update) = state.update_cluster_view(&at.limiter, &mut at.replication, now);
        if has_update {
            at.replication.handle_local_change(now);
            self.broadcast_member_state(node);
            // The node's own changed state appears in the next view.
            self.schedule_in(Duration::from_millis(1), Event::UpdateMembershipView { node });
        }
        self.handle_cluster_view(node, &view);
    }

    /// Runs the escrow's part of one iteration of the gossip thread.
    pub(crate) fn poll_escrow(&mut self, node: usize) {
        self.extend_listening(node);
        let now = self.nodes[node].now(self.now);
        let at = &mut self.nodes[node];
        let Some(state) = at.bounded.as_mut().filter(|_| at.is_alive) else {
            return;
        };
        let result = state.poll_escrow(&at.limiter, &mut at.replication, now);
        let departs = state.may_depart(&at.replication);
        if departs {
            state.mark_departed();
        }
        let generation = at.replica.generation.0;
        self.faults.inherited += result.received_handoff_count as u64;
        if departs {
            self.faults.departed += 1;
            self.schedule_in(LEAVE_LINGER, Event::StopAfterHandoff { node, generation });
        }
        if result.has_records_to_publish || departs {
            self.broadcast_member_state(node);
        }
    }

    /// Makes a leaving node depart without acknowledgements, because its timeout has expired.
    pub(crate) fn time_out_leave(&mut self, node: usize, generation: u64) {
        let at = &mut self.nodes[node];
        let is_same = at.replica.generation.0 == generation && at.is_alive;
        let Some(state) = at.bounded.as_mut().filter(|_| is_same) else {
            return;
        };
        if state.leave_stage == LeaveStage::Leaving {
            state.mark_departed();
            self.broadcast_member_state(node);
            self.schedule_in(LEAVE_LINGER, Event::StopAfterHandoff { node, generation });
        }
    }
}
