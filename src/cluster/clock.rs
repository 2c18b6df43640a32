//! The clocks of the gossip thread, read in one place.

#![expect(
    clippy::disallowed_methods,
    reason = "the gossip thread is a shell: it reads the clocks for the core"
)]

use std::time::{Duration, Instant};

use weir_core::gossip::TimeNotice;
use weir_core::{Now, UnixMillis};
use weir_telemetry::clock::{since_epoch, wall_clock};
use weir_telemetry::log::{info, warn};

/// Reads the monotonic clock and the wall clock. Copies share the same monotonic origin.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    start: Instant,
}

impl Clock {
    /// Creates a clock whose monotonic time starts now.
    pub(super) fn start() -> Self {
        Self {
            start: Instant::now(),
        }
    }

    /// Returns the current monotonic and wall-clock time.
    pub(super) fn now(self) -> Now {
        Now {
            monotonic: self.monotonic(),
            wall: wall_clock(),
        }
    }

    /// Returns the time since the clock was started.
    pub(super) fn monotonic(self) -> Duration {
        self.start.elapsed()
    }

    /// Converts the wall-clock time `at` to monotonic time, with sub-millisecond precision. Precision matters because requests
    /// wait for the work that is scheduled for the start of a window.
    pub(super) fn to_monotonic(self, at: UnixMillis) -> Duration {
        let ahead = Duration::from_millis(at.0).saturating_sub(since_epoch());
        self.monotonic().saturating_add(ahead)
    }

    /// Sleeps until `deadline` on the monotonic clock.
    pub(super) async fn sleep_until(self, deadline: Duration) {
        match self.start.checked_add(deadline) {
            Some(instant) => tokio::time::sleep_until(instant.into()).await,
            None => std::future::pending().await,
        }
    }
}

/// Logs a clock jump, pause or resynchronization of this node, with its effect on limits.
pub(super) fn log_time_notice(notice: TimeNotice) {
    match notice {
        TimeNotice::SetAhead(by) => warn!(
            ?by,
            "system clock jumped forward or the host was suspended; counters of the skipped windows are \
             kept for 10 minutes in case the clock is set back"
        ),
        TimeNotice::SetBack(by) => warn!(
            ?by,
            "system clock jumped backward; reopened windows keep their remaining counters, but windows \
             that ended more than 10 seconds earlier restart from zero; bounded rules get no new shares \
             until the clock catches up or this node restarts"
        ),
        TimeNotice::StoodStill(time) => warn!(
            ?time,
            "this node was paused; requests wait until its counters are resynchronized with its peers"
        ),
        TimeNotice::InTouch(after) => info!(?after, "counters resynchronized with peers"),
        TimeNotice::OutOfTouch(after) => warn!(
            ?after,
            "timed out resynchronizing counters with peers; using local counters for rate limit decisions"
        ),
    }
}
