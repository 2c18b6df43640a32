//! Records which peers have received the final membership state of a departing node.
//!
//! chitchat replies to a peer's digest with the changes that the peer lacks, so a reply without changes is a receipt.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The peers that have received this node's final state. Shared by the gossip socket and the membership task.
#[derive(Clone, Debug, Default)]
pub(crate) struct DepartureReceipts(Arc<Mutex<Option<HashSet<SocketAddr>>>>);

impl DepartureReceipts {
    /// Starts recording. Call it after the last change of this node's state.
    pub(crate) fn start_recording(&self) {
        *self.lock() = Some(HashSet::new());
    }

    /// Records that `peer` is up to date.
    pub(crate) fn record(&self, peer: SocketAddr) {
        if let Some(peers) = &mut *self.lock() {
            peers.insert(peer);
        }
    }

    /// Returns whether there is a receipt from a peer that satisfies `is_eligible`.
    pub(crate) fn has_receipt_from(&self, is_eligible: impl Fn(SocketAddr) -> bool) -> bool {
        self.lock().iter().flatten().any(|peer| is_eligible(*peer))
    }

    fn lock(&self) -> MutexGuard<'_, Option<HashSet<SocketAddr>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
