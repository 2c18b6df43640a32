//! The wall clock of this machine, read in one place.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: it reads the clock for the core"
)]

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use weir_rules::UnixMillis;

/// Time since 1970 (UTC). A clock before that is as wrong as one at 1970.
#[must_use]
pub fn since_epoch() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The time that windows go by.
#[must_use]
pub fn wall_clock() -> UnixMillis {
    UnixMillis(u64::try_from(since_epoch().as_millis()).unwrap_or(u64::MAX))
}
