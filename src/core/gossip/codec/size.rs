//! The encoded size of a frame, for filling datagrams.

use super::{DigestEntry, Grant, Transfer, TransferKind};
use crate::replica::{NodeId, ReplicaId};

/// Returns the most bytes that a frame from `sender` needs besides its deltas.
#[must_use]
pub fn frame_bytes(sender: &ReplicaId) -> usize {
    // Version, sender, time, body tag, number of deltas.
    1 + replica_bytes(sender) + 9 + 1 + 9
}

/// Returns the most bytes that a delta of `log` needs besides its groups.
#[must_use]
pub fn delta_overhead_bytes(log: &ReplicaId) -> usize {
    // Log, interval, complete_at, paused, number of groups.
    (1 + replica_bytes(log)) + 3 * 9 + 1 + 9
}

/// Returns the most bytes that a digest from `sender` needs besides its entries.
#[must_use]
pub fn digest_bytes(sender: &ReplicaId) -> usize {
    // Version, sender, time, body tag; wants_reply, two replicas at their longest, number of entries.
    1 + replica_bytes(sender) + 9 + 1 + 1 + 2 * (1 + 1 + NodeId::MAX_BYTES + 9) + 9
}

/// Returns the most bytes that a group header with this `subject` adds to a delta.
#[must_use]
pub fn group_header_bytes(subject: Option<&ReplicaId>) -> usize {
    // Subject, rule, window, number of rows and (in three bytes, as a frame holds fewer) of grants.
    1 + subject.map_or(0, replica_bytes) + 8 + 9 + 9 + 9 + 3
}

/// Returns the exact encoded size of one row.
#[must_use]
pub fn row_bytes(version_offset: u64, count: u64) -> usize {
    16 + varint_bytes(version_offset) + varint_bytes(count)
}

/// Returns the most bytes that `grants` add to a row.
#[must_use]
pub fn grants_bytes(grants: &[Grant]) -> usize {
    // The row's index (a frame holds fewer than 2^16), the recipient, the hits.
    grants.iter().map(|grant| 3 + 9 + varint_bytes(grant.hits)).sum()
}

/// Returns the most bytes that `transfer` adds to a frame.
#[must_use]
pub fn transfer_bytes(transfer: &Transfer) -> usize {
    let numbers = match transfer.kind {
        TransferKind::Ask(ask) => [ask.held, ask.target, ask.need].map(varint_bytes).iter().sum(),
        TransferKind::Answer(answer) => varint_bytes(answer.granted) + 1,
    };
    // Rule, window, key, variant tag.
    8 + 2 * 9 + 16 + 1 + numbers
}

/// Returns the most bytes that `entry` adds to a digest.
#[must_use]
pub fn digest_entry_bytes(entry: &DigestEntry) -> usize {
    replica_bytes(&entry.log) + 9 + 3 + entry.received.len() * 27
}

fn replica_bytes(replica: &ReplicaId) -> usize {
    1 + replica.node.as_str().len() + 9
}

fn varint_bytes(value: u64) -> usize {
    match value {
        0..=250 => 1,
        251..=0xffff => 3,
        0x1_0000..=0xffff_ffff => 5,
        _ => 9,
    }
}
