//! The readiness of starting nodes, and the client records that they wait for.

use weir_core::clients::{SyncContext, SyncPeer};
use weir_core::membership::ClusterView;

use super::event::Event;
use super::state::World;
use crate::cluster::network::ENCRYPTION_BYTES;
use crate::cluster::node::node_index_of;

impl World {
    /// Passes the new `view` of `node` to its readiness and its client records.
    pub(super) fn handle_cluster_view(&mut self, node: usize, view: &ClusterView) {
        let at = &mut self.nodes[node];
        let now = at.now(self.now);
        at.readiness.handle_cluster_view(view, now);
        if self.deployment.has_client_records {
            let peers = view
                .peers
                .iter()
                .map(|(peer, address)| SyncPeer::new(peer, *address));
            at.client_sync.set_peers(peers.collect(), now);
        }
    }

    /// Tells the escrow of `node` about any stall of its start.
    pub(super) fn extend_listening(&mut self, node: usize) {
        let at = &mut self.nodes[node];
        let now = at.now(self.now);
        if let Some(state) = &mut at.bounded {
            state.escrow.extend_listening(at.readiness.take_stalled_time(now));
        }
    }

    pub(super) fn update_readiness(&mut self, node: usize) {
        let at = &mut self.nodes[node];
        let now = at.now(self.now);
        if let Some(missing) = at.readiness.update(&mut at.replication, &at.client_sync, now) {
            at.missing_data = missing;
        }
    }

    pub(super) fn send_client_records(&mut self, from: usize) {
        if !self.deployment.has_client_records {
            return;
        }
        let at = &mut self.nodes[from];
        let context = SyncContext {
            is_gossip_encrypted: true,
            is_node_ready: at.readiness.is_ready(),
            is_leaving: false,
        };
        let now = at.now(self.now);
        at.client_sync.poll(context, now);
        while let Some((address, message)) = self.nodes[from].client_sync.poll_transmit() {
            let to = node_index_of(address).expect("peers have IPv4 addresses");
            let bytes = message.len() + ENCRYPTION_BYTES;
            for arrival in self.network.send(from, to, bytes, self.now, &mut self.rng) {
                let message = message.clone();
                self.schedule(arrival, Event::DeliverRecords { to, from, message });
            }
        }
    }

    pub(super) fn receive_client_records(&mut self, to: usize, from: usize, message: &[u8]) {
        if self.is_alive(to) {
            let (address, now) = (self.nodes[from].host.address(), self.nodes[to].now(self.now));
            self.nodes[to].client_sync.handle_message(address, message, now);
            self.flush(to);
        }
    }
}
