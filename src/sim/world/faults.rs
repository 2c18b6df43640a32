//! Injects and heals faults.

use std::time::Duration;

use rand::Rng;

use super::event::Event;
use crate::cluster::fault::Fault;
use crate::cluster::flood::{self, FloodKind};
use crate::cluster::network::LinkConfig;
use crate::cluster::node::{Host, Node};
use crate::world::state::World;

impl World {
    /// Injects a fault now. An impossible one, such as the crash of a dead node, is ignored and not counted.
    pub fn inject(&mut self, fault: &Fault) {
        self.add_trace(|| format!("fault {fault:?}"));
        match fault {
            Fault::Crash { node } if self.is_alive(*node) => {
                self.waits.abandon_node_requests(*node);
                self.faults.crashes += 1;
                self.stop_node(*node);
            }
            Fault::Restart { node } | Fault::Restore { node }
                if *node < self.nodes.len() && !self.nodes[*node].is_alive =>
            {
                self.restart(self.nodes[*node].host, matches!(fault, Fault::Restore { .. }));
            }
            Fault::Join => {
                self.start_new_node();
                self.faults.joins += 1;
                self.schedule_membership_detection();
            }
            Fault::Leave { node } if self.is_alive(*node) && self.config.bounded.is_some() => {
                if self.serving().contains(node) {
                    self.faults.leaves += 1;
                    self.leave_gracefully(*node);
                }
            }
            Fault::Leave { node } if self.is_alive(*node) => {
                let now = self.nodes[*node].now(self.now);
                self.nodes[*node].replication.start_leaving(now);
                self.faults.leaves += 1;
                self.schedule_in(Duration::from_millis(500), Event::StopAfterLeave { node: *node });
                self.flush(*node);
            }
            Fault::Pause { node, lasts } if self.is_alive(*node) => {
                self.nodes[*node].paused_until = self.now + *lasts;
                self.faults.pauses += 1;
            }
            Fault::SetClock { node, by_ms } if self.is_alive(*node) => {
                self.nodes[*node].clock_error.skew_ms += *by_ms;
                self.faults.clocks_set += 1;
                self.flush(*node);
            }
            Fault::Flood { flood, frames } => {
                self.start_new_node();
                let node = self.nodes.len() - 1;
                self.nodes[node].is_hostile = true;
                self.table_checker.mark_hostile(&self.nodes[node].replica);
                self.faults.floods += 1;
                self.schedule_membership_detection();
                let first = Event::Flood {
                    node,
                    flood: *flood,
                    frame_number: 0,
                    frames_left: *frames,
                };
                // Wait until all nodes know the sender, because rows from unknown replicas are adopted like those of dead
                // ones.
                self.schedule_in(self.config.detection.1, first);
            }
            Fault::Partition { side, one_way, lasts } => {
                self.set_partition(side, *one_way, true);
                self.faults.partitions += 1;
                let (side, one_way) = (side.clone(), *one_way);
                self.schedule_in(*lasts, Event::EndPartition { side, one_way });
                self.schedule_membership_detection();
            }
            other => self.inject_bounded_fault(other),
        }
    }

    /// Makes every link behave like `link` from now on.
    pub fn set_link(&mut self, link: LinkConfig) {
        self.network.set_link(link);
    }

    /// Ends all partitions, loss and duplication.
    pub fn heal(&mut self) {
        self.network.heal();
        self.schedule_membership_detection();
    }

    /// Sends one frame of a flood to all nodes, and schedules the next.
    pub(super) fn send_flood_frame(&mut self, node: usize, flood: FloodKind, serial: u64, left: u32) {
        let at = &self.nodes[node];
        let wall = at.now(self.now).wall;
        let frame = flood.forge_frame(&at.replica, &self.config.rules[0], wall, serial, &mut self.rng);
        self.faults.flooded += flood::ROWS_PER_FRAME;
        for to in self.alive() {
            self.transmit(node, to, &frame);
        }
        if left > 0 {
            let next = Event::Flood {
                node,
                flood,
                frame_number: serial + 1,
                frames_left: left - 1,
            };
            self.schedule_in(flood::FRAME_INTERVAL, next);
        }
    }

    /// Starts a stopped node again as `host`. If it `restores`, it loads its last counts from a snapshot.
    pub(super) fn restart(&mut self, host: Host, restores: bool) {
        let index = host.index;
        let snapshot = restores.then(|| self.nodes[index].snapshot(self.now));
        let (evicted, rejected) = self.nodes[index].evicted_and_rejected_rows();
        self.faults.evicted += evicted;
        self.faults.refused += rejected;
        let clock = self.nodes[index].clock_error;
        let config = self.node_config();
        let mut node = Node::start(host, &config, clock, self.rng.random(), self.now);
        let now = node.now(self.now);
        self.faults.restored += node.replication.restore(&snapshot.unwrap_or_default(), now) as u64;
        self.nodes[index] = node;
        self.nodes[index].set_lease_wait(self.lease_wait);
        self.start_membership(index);
        self.flush(index);
        self.faults.restarts += 1;
        self.schedule_membership_detection();
    }

    pub(super) fn set_partition(&mut self, side: &[usize], one_way: bool, is_cut: bool) {
        // Nodes that join later are outside `side`. Their indexes are covered in advance, so that healing undoes exactly the
        // same cuts.
        const NODES_MAX: usize = 64;
        for inside in side {
            for outside in (0..NODES_MAX).filter(|node| !side.contains(node)) {
                self.network.cut(*inside, outside, is_cut);
                if !one_way {
                    self.network.cut(outside, *inside, is_cut);
                }
            }
        }
    }
}
