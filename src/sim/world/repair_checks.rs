//! Checks that repair traffic ends once all nodes have converged.

use std::time::Duration;

use super::state::World;
use crate::checks::oracle::Violation;

/// Repairs count as finished once none has been sent for this long, which is five rounds of digests.
const QUIET_PERIOD: Duration = Duration::from_millis(500);

/// The time within which repairs must finish. With clock skew, some nodes drop the rows of ended windows before others do.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(6);

impl World {
    /// Runs until no node sends repairs any more, and all have caught up.
    ///
    /// # Errors
    /// Repairs continue, or a node still waits for counts.
    pub(crate) fn check_repairs_terminate(&mut self) -> Result<(), Violation> {
        let deadline = self.now + REPAIR_TIMEOUT;
        let (mut sent, mut quiet_from) = (self.repairs_sent(), self.now);
        while self.now < quiet_from + QUIET_PERIOD || self.lagging_node().is_some() {
            self.run_until(self.now + Duration::from_millis(50))?;
            let sent_by_now = self.repairs_sent();
            if sent_by_now != sent {
                (sent, quiet_from) = (sent_by_now, self.now);
            }
            if self.now > deadline {
                let lagging = self.lagging_node();
                let what =
                    format!("{sent} frames of repairs, and no end; {lagging:?} still waits for counts");
                return Err(self.violation(what));
            }
        }
        Ok(())
    }

    /// Returns a node that has not caught up, if any.
    fn lagging_node(&self) -> Option<usize> {
        let is_behind = |node: &usize| !self.replication(*node).is_caught_up();
        self.alive().into_iter().find(is_behind)
    }

    fn repairs_sent(&self) -> u64 {
        let all = self.alive().into_iter();
        all.map(|node| self.replication(node).stats().repairs).sum()
    }
}
