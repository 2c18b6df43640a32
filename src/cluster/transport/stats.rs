//! Counts the datagrams and bytes of the gossip socket, and its drops by reason.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::crypto::seal::DecryptError;

/// A monotonic counter. Its ordering is relaxed, because each counter is read independently, for display.
#[derive(Debug, Default)]
pub(crate) struct AtomicCounter(AtomicU64);

impl AtomicCounter {
    pub(crate) fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The live counters of one transport.
#[derive(Debug, Default)]
pub(crate) struct TransportCounters {
    pub(crate) datagrams_received: AtomicCounter,
    pub(crate) bytes_received: AtomicCounter,
    pub(crate) datagrams_sent: AtomicCounter,
    pub(crate) bytes_sent: AtomicCounter,
    pub(crate) receive_errors: AtomicCounter,
    pub(crate) send_errors: AtomicCounter,
    pub(crate) blocked_sends: AtomicCounter,
    pub(crate) dropped_too_long: AtomicCounter,
    pub(crate) dropped_malformed: AtomicCounter,
    pub(crate) dropped_queue_full: AtomicCounter,
    pub(crate) dropped_incomplete: AtomicCounter,
    pub(crate) dropped_replayed: AtomicCounter,
    pub(crate) dropped_unverified: AtomicCounter,
    dropped_too_short: AtomicCounter,
    dropped_unknown_version: AtomicCounter,
    dropped_encryption_mismatch: AtomicCounter,
    dropped_unknown_key: AtomicCounter,
    dropped_bad_auth_tag: AtomicCounter,
    dropped_wrong_cluster: AtomicCounter,
}

impl TransportCounters {
    pub(crate) fn count_rejected(&self, reason: DecryptError) {
        let total = match reason {
            DecryptError::TooShort => &self.dropped_too_short,
            DecryptError::UnknownVersion(_) => &self.dropped_unknown_version,
            DecryptError::ProtectionMismatch => &self.dropped_encryption_mismatch,
            DecryptError::UnknownKey => &self.dropped_unknown_key,
            DecryptError::BadTag => &self.dropped_bad_auth_tag,
            DecryptError::WrongCluster => &self.dropped_wrong_cluster,
        };
        total.add(1);
    }

    pub(crate) fn snapshot(&self) -> TransportStats {
        TransportStats {
            datagrams_received: self.datagrams_received.get(),
            bytes_received: self.bytes_received.get(),
            datagrams_sent: self.datagrams_sent.get(),
            bytes_sent: self.bytes_sent.get(),
            dropped: vec![
                ("too_short", self.dropped_too_short.get()),
                ("unknown_version", self.dropped_unknown_version.get()),
                ("protection_mismatch", self.dropped_encryption_mismatch.get()),
                ("unknown_key", self.dropped_unknown_key.get()),
                ("bad_tag", self.dropped_bad_auth_tag.get()),
                ("wrong_cluster", self.dropped_wrong_cluster.get()),
                ("malformed", self.dropped_malformed.get()),
                ("incomplete", self.dropped_incomplete.get()),
                ("replayed", self.dropped_replayed.get()),
                ("unproven", self.dropped_unverified.get()),
                ("queue_full", self.dropped_queue_full.get()),
                ("receive_error", self.receive_errors.get()),
                ("send_error", self.send_errors.get()),
                ("send_blocked", self.blocked_sends.get()),
                ("too_long", self.dropped_too_long.get()),
            ],
        }
    }
}

/// Totals of the gossip socket since start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransportStats {
    /// The number of received datagrams, including dropped ones.
    pub datagrams_received: u64,
    /// The bytes received, before decryption.
    pub bytes_received: u64,
    /// Datagrams handed to the kernel.
    pub datagrams_sent: u64,
    /// The bytes sent, after encryption.
    pub bytes_sent: u64,
    /// The numbers of inbound and outbound drops by reason. Every reason is listed, in a fixed order.
    pub dropped: Vec<(&'static str, u64)>,
}

impl TransportStats {
    /// Returns the number of drops for `reason`, or zero for an unknown reason.
    #[must_use]
    pub fn dropped_for(&self, reason: &str) -> u64 {
        let of_reason = self.dropped.iter().find(|(name, _)| *name == reason);
        of_reason.map_or(0, |(_, total)| *total)
    }
}
