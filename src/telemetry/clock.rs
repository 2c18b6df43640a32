//! The wall clock of this machine, read in one place.

#![expect(clippy::disallowed_methods, reason = "reads the clock for the core")]

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use weir_rules::UnixMillis;

/// Returns the time since the Unix epoch, or zero if the clock is set earlier.
#[must_use]
pub fn since_epoch() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the wall-clock time, which determines windows.
#[must_use]
pub fn wall_clock() -> UnixMillis {
    UnixMillis(u64::try_from(since_epoch().as_millis()).unwrap_or(u64::MAX))
}
