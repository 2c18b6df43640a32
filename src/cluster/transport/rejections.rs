//! Records who sends datagrams with another gossip key or cluster ID, so that a finding can name them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use weir_telemetry::problem::GossipMismatch;

use crate::crypto::seal::DecryptError;

/// The maximum number of senders between two readings. Any host can send a datagram.
const SENDERS_MAX: usize = 64;

/// The senders of rejected datagrams. Shared by the gossip socket and the monitor.
#[derive(Clone, Debug, Default)]
pub(crate) struct RejectedSenders(Arc<Mutex<BTreeMap<SocketAddr, GossipMismatch>>>);

impl RejectedSenders {
    pub(super) fn record(&self, from: SocketAddr, reason: DecryptError) {
        let mismatch = match reason {
            DecryptError::UnknownKey | DecryptError::ProtectionMismatch => GossipMismatch::Key,
            // The sender has named a known key, and the cluster ID is part of the authenticated data.
            DecryptError::BadTag | DecryptError::WrongCluster => GossipMismatch::ClusterId,
            DecryptError::TooShort | DecryptError::UnknownVersion(_) => return,
        };
        let mut senders = self.lock();
        if senders.len() < SENDERS_MAX {
            senders.insert(from, mismatch);
        }
    }

    /// Returns the senders since the last call.
    pub(crate) fn take(&self) -> BTreeMap<SocketAddr, GossipMismatch> {
        std::mem::take(&mut self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SocketAddr, GossipMismatch>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
