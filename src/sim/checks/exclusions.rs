//! Counts what a simulation of bounded mode skipped, by the assumption in `docs/bounded-mode.md` that excludes it.

use std::fmt;

/// The faults that were not injected, and the hits that were not checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Exclusions {
    /// Starts of a node whose previous process was still running.
    pub(crate) duplicate_starts: u64,
    /// Commands to forget a running node.
    pub(crate) forgotten_running_nodes: u64,
    /// Runs without `forget_after`, because a running node may be unreachable for longer.
    pub(crate) forget_timers: u64,
    /// Hits that a node admitted in another mode before it received the last `weir mode`.
    pub(crate) hits_before_switch_arrived: u64,
    /// Mode switches on a node that had not received the previous one.
    pub(crate) conflicting_switches: u64,
}

impl std::ops::AddAssign for Exclusions {
    fn add_assign(&mut self, other: Self) {
        self.duplicate_starts += other.duplicate_starts;
        self.forgotten_running_nodes += other.forgotten_running_nodes;
        self.forget_timers += other.forget_timers;
        self.hits_before_switch_arrived += other.hits_before_switch_arrived;
        self.conflicting_switches += other.conflicting_switches;
    }
}

impl fmt::Display for Exclusions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNIQUE_IDS: &str = "no two running processes share a node ID";
        const NOT_FORGOTTEN: &str = "no running node is forgotten";
        const SAME_MODE: &str = "every node is in bounded mode";
        for (count, what, assumption) in [
            (self.duplicate_starts, "starts of a running node", UNIQUE_IDS),
            (
                self.forgotten_running_nodes,
                "commands to forget a running node",
                NOT_FORGOTTEN,
            ),
            (
                self.forget_timers,
                "`forget_after` timers that a fault would outlast",
                NOT_FORGOTTEN,
            ),
            (
                self.hits_before_switch_arrived,
                "hits of nodes that lacked a mode switch",
                SAME_MODE,
            ),
            (
                self.conflicting_switches,
                "checks of mixed modes after conflicting switches",
                SAME_MODE,
            ),
        ] {
            writeln!(f, "skipped {count} {what} (assumption: {assumption})")?;
        }
        Ok(())
    }
}
