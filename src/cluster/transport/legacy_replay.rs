//! Replay protection for nodes of the first release, whose encrypted datagrams have no sequence number.
//!
//! Pure. Nothing in such a datagram says when it was made, so a recording looks like the node itself. What can be told:
//! a membership message that names this life of ours was made after it began. All answers to our own calls do, so whoever
//! sends another message is called. Replication frames name nobody. They are taken while such a node is a live member.

use std::time::Duration;

use weir_core::replica::ReplicaId;

use super::fragment::Reassembly;

/// An acknowledgement that brings nothing is the most frequent message, and no reason to call anybody.
const EMPTY_ACK_BYTES: usize = 5;
/// Calls are longer than what may provoke them, so they are few.
const HANDSHAKE_INTERVAL: Duration = Duration::from_millis(50);

/// Judges what has no number.
#[derive(Debug)]
pub(crate) struct LegacyGuard {
    /// How chitchat writes who we are, up to the generation.
    local_id: Box<[u8]>,
    /// Some live member does not number what it sends.
    pub(crate) has_legacy_peers: bool,
    handshake_at: Option<Duration>,
    /// Apart from those of numbered messages, to which nobody may add an old fragment.
    pub(crate) reassembly: Reassembly,
}

impl LegacyGuard {
    pub(crate) fn new(me: &ReplicaId) -> Self {
        let node = me.node.as_str().as_bytes();
        let length = u16::try_from(node.len()).unwrap_or(u16::MAX).to_le_bytes();
        let generation = me.generation.0.to_le_bytes();
        Self {
            local_id: [&length[..], node, &generation].concat().into(),
            has_legacy_peers: false,
            handshake_at: None,
            reassembly: Reassembly::default(),
        }
    }

    /// Whether `message` was made for this life.
    pub(crate) fn has_local_id(&self, message: &[u8]) -> bool {
        let mut windows = message.windows(self.local_id.len());
        windows.any(|window| *window == *self.local_id)
    }

    /// Whether `message`, which does not name us, may bring news, so that its sender is to be asked for them.
    pub(crate) fn may_have_changes(message: &[u8]) -> bool {
        message.len() > EMPTY_ACK_BYTES
    }

    /// Whether somebody may be called at `now`.
    pub(crate) fn allow_handshake(&mut self, now: Duration) -> bool {
        let is_due = self
            .handshake_at
            .is_none_or(|last| now.saturating_sub(last) >= HANDSHAKE_INTERVAL);
        if is_due {
            self.handshake_at = Some(now);
        }
        is_due
    }
}
