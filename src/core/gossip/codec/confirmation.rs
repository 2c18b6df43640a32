//! Frames of version 4: confirmations of counts between replicas.

use bincode::{Decode, Encode};
use weir_rules::{KeyHash, RowKey, RuleId, UnixMillis};

use super::wire::{self, WireReplica};
use super::{COUNT_MAX, FrameError};
use crate::replica::ReplicaId;

/// The version of frames that carry confirmations.
pub const FRAME_VERSION_CONFIRMATIONS: u8 = 4;

/// The most bytes that a [`Confirmation`] adds to a frame: rule, window, key, and two counts.
pub const CONFIRMATION_BYTES_MAX: usize = 8 + 2 * 9 + 16 + 9 + 1 + 9;

/// A message in which a replica reports its count of a row to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmation {
    /// The row.
    pub key: RowKey,
    /// Hits that the sender has counted; at most [`COUNT_MAX`].
    pub count: u64,
    /// In a reply, the receiver's count as known to the sender. `None` means that this message is a request for a reply.
    pub heard: Option<u64>,
}

/// The contents of a datagram of version 4.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfirmationFrame {
    /// The sending replica.
    pub sender: ReplicaId,
    /// The sender's wall clock.
    pub sent_at: UnixMillis,
    /// The confirmations; at least one.
    pub confirmations: Vec<Confirmation>,
}

#[derive(Encode, Decode)]
struct WireConfirmations {
    sender: WireReplica,
    sent_at: u64,
    confirmations: Vec<WireConfirmation>,
}

#[derive(Encode, Decode)]
struct WireConfirmation {
    rule: [u8; 8],
    window_start: u64,
    window_millis: u64,
    key: [u8; 16],
    sender_hits: u64,
    acknowledged_hits: Option<u64>,
}

/// Returns whether `bytes` are a frame of version 4.
#[must_use]
pub fn is_confirmation_frame(bytes: &[u8]) -> bool {
    bytes.first() == Some(&FRAME_VERSION_CONFIRMATIONS)
}

/// Encodes `frame`.
#[must_use]
pub fn encode_confirmations(frame: &ConfirmationFrame) -> Vec<u8> {
    let to_wire = |confirmation: &Confirmation| {
        let RowKey { rule, window, key } = confirmation.key;
        WireConfirmation {
            rule: rule.0.to_le_bytes(),
            window_start: window.start.0,
            window_millis: window.end.0.saturating_sub(window.start.0),
            key: key.0.to_le_bytes(),
            sender_hits: confirmation.count,
            acknowledged_hits: confirmation.heard,
        }
    };
    let frame = WireConfirmations {
        sender: wire::replica_to_wire(&frame.sender),
        sent_at: frame.sent_at.0,
        confirmations: frame.confirmations.iter().map(to_wire).collect(),
    };
    let mut bytes = vec![FRAME_VERSION_CONFIRMATIONS];
    wire::encode_into(&frame, &mut bytes);
    bytes
}

/// Reads one frame.
///
/// # Errors
/// Any input that [`encode_confirmations`] cannot have produced, and a frame without a confirmation.
pub fn decode_confirmations(bytes: &[u8]) -> Result<ConfirmationFrame, FrameError> {
    let (&version, rest) = bytes.split_first().ok_or(FrameError::Bounds("empty"))?;
    if version != FRAME_VERSION_CONFIRMATIONS {
        return Err(FrameError::Version(version));
    }
    let frame: WireConfirmations = wire::decode_exact(rest)?;
    if frame.confirmations.is_empty() {
        return Err(FrameError::Bounds("no confirmation"));
    }
    let from_wire = |wire: &WireConfirmation| {
        if wire.sender_hits.max(wire.acknowledged_hits.unwrap_or(0)) > COUNT_MAX {
            return Err(FrameError::Bounds("count"));
        }
        Ok(Confirmation {
            key: RowKey {
                rule: RuleId(u64::from_le_bytes(wire.rule)),
                window: wire::check_window(wire.window_start, wire.window_millis)?,
                key: KeyHash(u128::from_le_bytes(wire.key)),
            },
            count: wire.sender_hits,
            heard: wire.acknowledged_hits,
        })
    };
    let confirmations = frame.confirmations.iter().map(from_wire);
    Ok(ConfirmationFrame {
        sender: wire::replica_from_wire(&frame.sender)?,
        sent_at: UnixMillis(frame.sent_at),
        confirmations: confirmations.collect::<Result<_, _>>()?,
    })
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;
    use weir_rules::Window;

    use super::*;
    use crate::replica::Generation;

    prop_compose! {
        fn confirmation()(
            rule: u64, key: u128, start in 0..1_u64 << 50, length in 1..1_u64 << 33,
            count in 0..=COUNT_MAX, heard in option::of(0..=COUNT_MAX),
        ) -> Confirmation {
            let window = Window { start: UnixMillis(start), end: UnixMillis(start + length) };
            Confirmation { key: RowKey { rule: RuleId(rule), window, key: KeyHash(key) }, count, heard }
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(confirmations in vec(confirmation(), 1..30), generation: u64, sent_at: u64) {
            let sender = ReplicaId { node: "n1".parse().expect("a node id"), generation: Generation(generation) };
            let frame = ConfirmationFrame { sender, sent_at: UnixMillis(sent_at), confirmations };
            let bytes = encode_confirmations(&frame);
            let room = super::super::frame_bytes(&frame.sender);
            prop_assert!(bytes.len() <= room + frame.confirmations.len() * CONFIRMATION_BYTES_MAX);
            prop_assert_eq!(decode_confirmations(&bytes).expect("it was written"), frame);
        }

        #[test]
        fn no_bytes_break_the_reader(mut bytes in vec(any::<u8>(), 0..200)) {
            let _ = decode_confirmations(&bytes);
            bytes.insert(0, FRAME_VERSION_CONFIRMATIONS);
            let _ = decode_confirmations(&bytes);
        }
    }
}
