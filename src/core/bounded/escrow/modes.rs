//! The sync mode that another node has announced for each window.

use weir_rules::{SyncMode, UnixMillis};

/// The cluster-wide sync mode that a node has announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnnouncedMode {
    /// The number of times that the mode has been set in the cluster; 0 means the node's configured mode.
    pub version: u64,
    /// The sync mode.
    pub mode: SyncMode,
    /// The mode applies to windows that start after this time.
    pub from: UnixMillis,
}

/// The last two sync modes that a node has announced.
#[derive(Clone, Copy, Debug)]
pub(super) struct ModeHistory {
    current: AnnouncedMode,
    previous: Option<AnnouncedMode>,
}

impl ModeHistory {
    pub(super) fn new(current: AnnouncedMode) -> Self {
        Self {
            current,
            previous: None,
        }
    }

    /// Records an announcement of `mode`. A node's announcements arrive in order, but some may be missed.
    pub(super) fn record(&mut self, mode: AnnouncedMode) {
        if (mode.version, mode.mode) == (self.current.version, self.current.mode) {
            // A repeated announcement keeps the earlier start time, because the node has already committed to that time.
            self.current.from = self.current.from.min(mode.from);
        } else {
            // If a version was skipped, another mode may have applied in between.
            self.previous = (mode.version == self.current.version + 1).then_some(self.current);
            self.current = mode;
        }
    }

    /// Returns the node's mode for windows that start at `start`, or `None` if it is unknown.
    pub(super) fn mode_at(&self, start: UnixMillis) -> Option<SyncMode> {
        let modes = [Some(self.current), self.previous];
        let mut modes = modes.into_iter().flatten();
        modes.find(|mode| mode.from < start).map(|mode| mode.mode)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn announced_mode(version: u64, mode: SyncMode, from: u64) -> AnnouncedMode {
        AnnouncedMode {
            version,
            mode,
            from: UnixMillis(from),
        }
    }

    #[test]
    fn what_a_node_vouched_for_stays_when_it_says_the_same_mode_again() {
        let mut modes = ModeHistory::new(announced_mode(0, SyncMode::Gossip, 0));
        let at = |modes: &ModeHistory| [5, 15, 25, 45].map(|start| modes.mode_at(UnixMillis(start)));
        let (gossip, bounded) = (Some(SyncMode::Gossip), Some(SyncMode::Bounded));
        for from in [20, 30, 10, 40] {
            modes.record(announced_mode(1, SyncMode::Bounded, from));
        }
        assert_eq!(at(&modes), [gossip, bounded, bounded, bounded]);
        modes.record(announced_mode(2, SyncMode::Gossip, 30));
        assert_eq!(at(&modes), [None, bounded, bounded, gossip]);
        // Version 3 was missed, so the mode of earlier windows is unknown.
        modes.record(announced_mode(4, SyncMode::Bounded, 40));
        assert_eq!(at(&modes), [None, None, None, bounded]);
    }
}
