//! The only place where this crate reads the clocks.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: it reads the clock for what decides"
)]

use jiff::Timestamp;
use tokio::time::Instant;
use weir_telemetry::clock::since_epoch;

/// Returns the monotonic time, for measuring durations.
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Returns the wall-clock time as a Kubernetes `MicroTime`, with six decimal places. It is informational only.
pub(crate) fn timestamp() -> String {
    let micros = i64::try_from(since_epoch().as_micros()).unwrap_or(i64::MAX);
    let time = Timestamp::from_microsecond(micros).unwrap_or(Timestamp::MAX);
    format!("{time:.6}")
}
