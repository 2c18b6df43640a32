//! The interface through which the counter table obtains the share of a window.
//!
//! The roster, not this module, decides the members of each window.

use weir_rules::{KeyHash, UnixMillis, Window};

/// Provides the part of a limit that this replica may spend before any peer grants it more (the escrow method of O'Neil, 1986).
///
/// It is called on the request path when a row of a bounded rule is created. An implementation must return from memory within a
/// microsecond, take no lock that another thread holds for longer, and not call the counters.
///
/// For one (limit, key, window), a share never decreases, and the shares of all replicas sum to at most `limit`. The guarantee
/// of [`weir_rules::SyncMode::Bounded`] depends on this. If a share increases because the roster decided it after rows were
/// created, [`crate::counters::Counters::reassess`] updates the rows.
pub trait Shares: Send + Sync {
    /// The share of `limit` hits for `key` in `window`; 0 while this replica has none.
    fn share(&self, limit: u64, key: KeyHash, window: Window) -> u64;

    /// Returns whether this replica has taken its share of windows that start at `start`. Until it has, the share is 0 and may
    /// still increase.
    fn is_decided(&self, start: UnixMillis) -> bool;
}

/// A [`Shares`] implementation that always returns 0, for a replica without a roster.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoShares;

impl Shares for NoShares {
    fn share(&self, _limit: u64, _key: KeyHash, _window: Window) -> u64 {
        0
    }

    fn is_decided(&self, _start: UnixMillis) -> bool {
        false
    }
}

/// Lets the escrow keep updating the shares while the counters read them.
impl<S: Shares + ?Sized> Shares for std::sync::Arc<S> {
    fn share(&self, limit: u64, key: KeyHash, window: Window) -> u64 {
        (**self).share(limit, key, window)
    }

    fn is_decided(&self, start: UnixMillis) -> bool {
        (**self).is_decided(start)
    }
}
