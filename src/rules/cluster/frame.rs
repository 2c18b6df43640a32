//! The versions and bounds of gossip frames that the configuration must respect.

/// The newest version of frames that this node understands.
pub const FRAME_VERSION_NEWEST: u8 = FRAME_VERSION_LEASES;

/// The oldest version that is still understood.
pub const FRAME_VERSION_MIN: u8 = 1;

/// The version of frames that carry leases.
pub const FRAME_VERSION_LEASES: u8 = 5;

/// Longest window a row may name: a leap year, plus a day for a time zone that changes its offset in that year.
pub const WINDOW_MILLIS_MAX: u64 = 367 * 86_400_000;
