//! The versions and bounds of gossip frames that the configuration must respect.

/// The newest frame version that this node supports.
pub const FRAME_VERSION_NEWEST: u8 = FRAME_VERSION_LEASES;

/// The oldest frame version that this node supports.
pub const FRAME_VERSION_MIN: u8 = 1;

/// The frame version that introduced leases.
pub const FRAME_VERSION_LEASES: u8 = 5;

/// The maximum window length of a counter row, in milliseconds: a leap year plus one day. The extra day allows for a time zone
/// that changes its UTC offset during the year.
pub const WINDOW_MILLIS_MAX: u64 = 367 * 86_400_000;
