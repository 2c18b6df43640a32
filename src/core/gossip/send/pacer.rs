//! A rate limiter for outgoing messages (GCRA, ITU-T I.371).

use std::time::Duration;

/// Allows `burst` messages at once after an idle period, and then one per `interval`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pacer {
    interval: Duration,
    burst: u32,
    theoretical_arrival_time: Duration,
}

impl Pacer {
    pub(crate) fn new(interval: Duration, burst: u32) -> Self {
        Self {
            interval,
            burst,
            theoretical_arrival_time: Duration::ZERO,
        }
    }

    /// Sets the interval between messages.
    pub(crate) fn set_interval(&mut self, interval: Duration) {
        self.interval = interval;
    }

    /// Returns the earliest time at which [`Pacer::try_acquire`] succeeds.
    pub(crate) fn ready_at(&self) -> Duration {
        let tolerance = self.interval * self.burst.saturating_sub(1);
        self.theoretical_arrival_time.saturating_sub(tolerance)
    }

    /// Returns whether a message may be sent now, and counts it if so.
    pub(crate) fn try_acquire(&mut self, now: Duration) -> bool {
        let ready = now >= self.ready_at();
        if ready {
            self.force_acquire(now);
        }
        ready
    }

    /// Counts a message, even if it exceeds the rate.
    pub(crate) fn force_acquire(&mut self, now: Duration) {
        self.theoretical_arrival_time = self.theoretical_arrival_time.max(now) + self.interval;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_goes_at_once_and_then_one_an_interval() {
        let mut pacer = Pacer::new(Duration::from_millis(1), 3);
        let at = Duration::from_secs(5);
        assert_eq!(
            [
                pacer.try_acquire(at),
                pacer.try_acquire(at),
                pacer.try_acquire(at),
                pacer.try_acquire(at)
            ],
            [true, true, true, false]
        );
        assert_eq!(pacer.ready_at(), at + Duration::from_millis(1));
        assert!(pacer.try_acquire(at + Duration::from_millis(1)));
        assert!(!pacer.try_acquire(at + Duration::from_millis(1)));
    }
}
