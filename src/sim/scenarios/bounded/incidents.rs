//! Generates and injects what deployments do to a bounded cluster: joint restarts, rollouts, slow links, pauses and clock steps.

use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;

use crate::cluster::fault::Fault;
use crate::world::deployment::RestartChange;
use crate::world::state::World;

/// The longest extra delay of a slow link.
pub(super) const LINK_DELAY_MAX: Duration = Duration::from_secs(2);
/// A step of all clocks that is longer than rosters remember a departed member.
const LONG_CLOCK_STEP: Duration = Duration::from_secs(21 * 60);

/// A [`Fault`], or an event that this released type has no variant for.
#[derive(Clone, Debug)]
pub(crate) enum Incident {
    Fault(Fault),
    /// The node crashes or leaves, and starts again `after` it has stopped.
    Replace {
        node: usize,
        crashes: bool,
        after: Duration,
        change: RestartChange,
    },
    /// Messages from one node to another take `delay` longer from now on.
    SetLinkDelay {
        from: usize,
        to: usize,
        delay: Duration,
    },
    /// The clock of a running or stopped node is set to this offset from the true time.
    SetClockOffset {
        node: usize,
        offset_ms: i64,
    },
    /// All clocks jump ahead together.
    AdvanceAllClocks(Duration),
    /// The failure detectors notice the start or the end of a pause.
    DetectPause,
    /// The operator forgets the listed addresses at which no node is running.
    ForgetSilentAddresses,
}

impl World {
    pub(crate) fn inject_incident(&mut self, incident: &Incident) {
        self.add_trace(|| format!("incident {incident:?}"));
        match *incident {
            Incident::Fault(ref fault) => self.inject(fault),
            Incident::Replace {
                node,
                crashes,
                after,
                change,
            } if self.serving().contains(&node) => {
                self.deployment.planned_restarts.insert(node, (after, change));
                self.inject(&if crashes {
                    Fault::Crash { node }
                } else {
                    Fault::Leave { node }
                });
            }
            Incident::Replace { .. } => {}
            Incident::SetLinkDelay { from, to, delay } => self.network.set_extra_delay(from, to, delay),
            Incident::SetClockOffset { node, offset_ms } => {
                self.nodes[node].clock_error.skew_ms = offset_ms;
                self.faults.clocks_set += 1;
            }
            Incident::AdvanceAllClocks(step) => {
                let origin = self.config.starts_at.plus(step);
                self.config.starts_at = origin;
                self.nodes
                    .iter_mut()
                    .for_each(|node| node.set_wall_clock_origin(origin));
                self.faults.clocks_set += 1;
            }
            Incident::DetectPause => self.schedule_membership_detection(),
            Incident::ForgetSilentAddresses => {
                if let Some(node) = self.serving().last() {
                    self.forget_silent_addresses(*node);
                }
            }
        }
    }
}

/// Generates incidents for a cluster of `nodes` nodes, all of which start before `until`.
pub(super) struct IncidentGenerator<'a> {
    pub(super) rng: &'a mut SmallRng,
    pub(super) nodes: usize,
    pub(super) until: Duration,
    /// The largest clock offset that keeps all clocks within the skew.
    pub(super) clock_offset_max_ms: i64,
    pub(super) incidents: Vec<(Duration, Incident)>,
}

impl IncidentGenerator<'_> {
    pub(super) fn generate(mut self) -> Vec<(Duration, Incident)> {
        for _ in 0..self.rng.random_range(0..=3) {
            let at = self.until.mul_f64(self.rng.random_range(0.1..0.9));
            match self.rng.random_range(0..12) {
                0..3 => self.add_joint_restart(at),
                3 => self.add_restarts_across_a_partition(at),
                4 | 5 => self.add_rollouts(at),
                6..9 => self.add_slow_link(at),
                9 => self.add_pause(at),
                10 => self.add_clock_steps(at),
                _ => self.add_joint_clock_step(at),
            }
        }
        self.incidents.retain(|(at, _)| *at < self.until);
        self.incidents
    }

    fn millis(&mut self, most: u64) -> Duration {
        Duration::from_millis(self.rng.random_range(0..=most))
    }

    fn node(&mut self) -> usize {
        self.rng.random_range(0..self.nodes)
    }

    fn add_restart(&mut self, at: Duration, node: usize, crashes: bool) {
        let change = match self.rng.random_range(0..10) {
            0..4 => RestartChange::Nothing,
            4..6 => RestartChange::Snapshot,
            6..9 => RestartChange::Address,
            _ => RestartChange::Id,
        };
        let after = self.millis(600);
        self.incidents.push((
            at,
            Incident::Replace {
                node,
                crashes,
                after,
                change,
            },
        ));
    }

    fn add_partition(&mut self, at: Duration, side: Vec<usize>, lasts: Duration) {
        let partition = Fault::Partition {
            side,
            one_way: false,
            lasts,
        };
        self.incidents.push((at, Incident::Fault(partition)));
    }

    /// Some or all nodes restart together. The others are often cut off until the faults end.
    fn add_joint_restart(&mut self, at: Duration) {
        let (restarting, others): (Vec<_>, _) = (0..self.nodes).partition(|_| self.rng.random_bool(0.7));
        if self.rng.random_bool(0.7) {
            let cut_at = at + self.millis(300);
            self.add_partition(cut_at, others, self.until.saturating_sub(cut_at));
        }
        let crashes = self.rng.random();
        for node in restarting {
            self.add_restart(at, node, crashes);
        }
        let later = at + self.millis(3_000);
        self.incidents.push((later, Incident::ForgetSilentAddresses));
    }

    /// A node starts on each side of a partition. The node that met it then crashes, and restarts on the other side.
    fn add_restarts_across_a_partition(&mut self, at: Duration) {
        if self.nodes < 4 {
            return;
        }
        let swap_at = at + Duration::from_secs(1) + self.millis(500);
        self.add_partition(at, vec![0, 2], swap_at - at + Duration::from_millis(1));
        self.add_partition(swap_at, vec![1, 2], self.until.saturating_sub(swap_at));
        for (node, at) in [(2, at), (3, at), (0, swap_at), (1, swap_at)] {
            self.add_restart(at, node, true);
        }
    }

    fn add_rollouts(&mut self, at: Duration) {
        let pause = Duration::from_millis(200) + self.millis(1_000);
        let restarts = self.nodes * self.rng.random_range(1..=3);
        for (step, node) in (0..).zip((0..self.nodes).cycle().take(restarts)) {
            self.add_restart(at / 2 + pause * step, node, false);
        }
    }

    /// One link is slow, and its receiver often restarts while messages are on their way.
    fn add_slow_link(&mut self, at: Duration) {
        let (from, to) = (self.node(), self.node());
        let delay = LINK_DELAY_MAX.mul_f64(self.rng.random());
        self.incidents
            .push((at, Incident::SetLinkDelay { from, to, delay }));
        let restart_at = at + self.millis(1_000);
        if self.rng.random_bool(0.8) {
            let crashes = self.rng.random_bool(0.8);
            self.add_restart(restart_at, to, crashes);
        }
        let (ends_at, delay) = (restart_at + self.millis(1_000), Duration::ZERO);
        self.incidents
            .push((ends_at, Incident::SetLinkDelay { from, to, delay }));
    }

    /// One node pauses, and another often restarts meanwhile.
    fn add_pause(&mut self, at: Duration) {
        let (node, other) = (self.node(), self.node());
        let lasts = self.millis(3_000).min(self.until - at - Duration::from_millis(1));
        self.incidents
            .push((at, Incident::Fault(Fault::Pause { node, lasts })));
        self.incidents
            .extend([at, at + lasts].map(|at| (at, Incident::DetectPause)));
        if self.rng.random() {
            self.add_restart(at + lasts / 4, other, true);
        }
    }

    /// One node's clock jumps back and forth within the skew, often between restarts.
    fn add_clock_steps(&mut self, mut at: Duration) {
        let (node, restarts) = (self.node(), self.rng.random());
        for _ in 0..4 {
            let offset_ms = self
                .rng
                .random_range(-self.clock_offset_max_ms..=self.clock_offset_max_ms);
            self.incidents
                .push((at, Incident::SetClockOffset { node, offset_ms }));
            if restarts {
                let (after, change) = (self.millis(20), RestartChange::Nothing);
                self.incidents.push((
                    at,
                    Incident::Replace {
                        node,
                        crashes: true,
                        after,
                        change,
                    },
                ));
            }
            at += self.millis(200);
        }
    }

    fn add_joint_clock_step(&mut self, at: Duration) {
        let step = self.millis(5_000) + LONG_CLOCK_STEP * u32::from(self.rng.random::<bool>());
        self.incidents.push((at, Incident::AdvanceAllClocks(step)));
    }
}

impl Incident {
    /// Returns the longest time, by the wall clock, for which the incident makes a running node seem dead.
    pub(super) fn silence(&self) -> Duration {
        match self {
            Self::Fault(Fault::Partition { lasts, .. } | Fault::Pause { lasts, .. }) => *lasts,
            Self::SetLinkDelay { delay, .. } | Self::AdvanceAllClocks(delay) => *delay,
            _ => Duration::ZERO,
        }
    }
}
