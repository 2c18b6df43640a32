//! Injects and heals faults.

use std::time::Duration;

use rand::Rng;
use weir_core::gossip::codec::DeltaRow;

use super::event::Event;
use crate::cluster::fault::Fault;
use crate::cluster::flood::{self, Flood};
use crate::cluster::network::Link;
use crate::cluster::node::Node;
use crate::world::state::World;

impl World {
    /// Makes a fault happen now; one that cannot (a dead node cannot crash) does not count as happened.
    pub fn inject(&mut self, fault: &Fault) {
        self.note(|| format!("fault {fault:?}"));
        match fault {
            Fault::Crash { node } if self.is_alive(*node) => {
                self.nodes[*node].alive = false;
                self.waits.abandon(*node);
                self.stopped.push(self.now);
                self.faults.crashes += 1;
                self.membership_changed();
            }
            Fault::Restart { node }
                if *node < self.nodes.len() && !self.nodes[*node].alive && self.may_start() =>
            {
                self.start_again(*node, &[]);
                self.faults.restarts += 1;
                self.membership_changed();
            }
            Fault::Restore { node }
                if *node < self.nodes.len() && !self.nodes[*node].alive && self.may_start() =>
            {
                let snapshot = self.nodes[*node].snapshot(self.now);
                self.start_again(*node, &snapshot);
                self.faults.restarts += 1;
                self.membership_changed();
            }
            Fault::Join if self.may_start() => {
                self.start_new();
                self.faults.joins += 1;
                self.membership_changed();
            }
            Fault::Leave { node } if self.is_alive(*node) && self.config.bounded.is_some() => {
                if self.serving().contains(node) {
                    self.faults.leaves += 1;
                    self.leave_in_order(*node);
                }
            }
            Fault::Leave { node } if self.is_alive(*node) => {
                let now = self.nodes[*node].now(self.now);
                self.nodes[*node].replication.handle_leave(now);
                self.faults.leaves += 1;
                self.after(Duration::from_millis(500), Event::Left { node: *node });
                self.drain(*node);
            }
            Fault::Pause { node, lasts } if self.is_alive(*node) => {
                self.nodes[*node].paused_until = self.now + *lasts;
                self.faults.pauses += 1;
            }
            Fault::SetClock { node, by_ms } if self.is_alive(*node) => {
                self.nodes[*node].clock.skew_ms += *by_ms;
                self.faults.clocks_set += 1;
                self.drain(*node);
            }
            Fault::Flood { flood, frames } => {
                self.start_new();
                let node = self.nodes.len() - 1;
                self.nodes[node].is_hostile = true;
                self.judge.distrust(&self.nodes[node].replica);
                self.faults.floods += 1;
                self.membership_changed();
                let first = Event::Flood {
                    node,
                    flood: *flood,
                    serial: 0,
                    left: *frames,
                };
                // Everybody has heard of it by then: the frames of strangers are adopted as those of the dead.
                self.after(self.config.detection.1, first);
            }
            Fault::Partition { side, one_way, lasts } => {
                self.cut(side, *one_way, true);
                self.faults.partitions += 1;
                self.after(
                    *lasts,
                    Event::Mend {
                        side: side.clone(),
                        one_way: *one_way,
                    },
                );
                self.membership_changed();
            }
            other => self.inject_bounded(other),
        }
    }

    /// From now on every link behaves like `link`.
    pub fn set_link(&mut self, link: Link) {
        self.network.set_link(link);
    }

    /// Mends the network for good.
    pub fn heal(&mut self) {
        self.network.heal();
        self.membership_changed();
    }

    /// One frame of a flood to everybody, and the next after it.
    pub(super) fn flood(&mut self, node: usize, flood: Flood, serial: u64, left: u32) {
        let at = &self.nodes[node];
        let wall = at.now(self.now).wall;
        let frame = flood.frame(&at.replica, &self.config.rules[0], wall, serial, &mut self.rng);
        self.faults.flooded += flood::ROWS;
        for to in self.alive() {
            self.transmit(node, to, &frame);
        }
        if left > 0 {
            let next = Event::Flood {
                node,
                flood,
                serial: serial + 1,
                left: left - 1,
            };
            self.after(flood::PACE, next);
        }
    }

    fn start_again(&mut self, index: usize, snapshot: &[DeltaRow]) {
        let (evicted, refused) = self.nodes[index].refusals();
        self.faults.evicted += evicted;
        self.faults.refused += refused;
        let clock = self.nodes[index].clock;
        let mut node = Node::start(index, &self.node_config(), clock, self.rng.random(), self.now);
        let now = node.now(self.now);
        self.faults.restored += node.replication.restore(snapshot, now) as u64;
        self.nodes[index] = node;
        self.nodes[index].be_patient(self.confirmation_patience);
        self.begin_rounds(index);
        self.drain(index);
    }

    pub(super) fn cut(&mut self, side: &[usize], one_way: bool, is_cut: bool) {
        // Nodes that join later are outside; indices are planned ahead so that mending matches cutting.
        const PLANNED: usize = 64;
        for inside in side {
            for outside in (0..PLANNED).filter(|node| !side.contains(node)) {
                self.network.cut(*inside, outside, is_cut);
                if !one_way {
                    self.network.cut(outside, *inside, is_cut);
                }
            }
        }
    }
}
