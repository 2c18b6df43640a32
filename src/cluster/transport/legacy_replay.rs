//! Replay protection for peers that run Weir's first release, whose encrypted datagrams have no sequence number. This module
//! does no I/O.
//!
//! Without a sequence number, a replay looks like a fresh datagram. However, a membership message that contains the ID of this
//! node's current incarnation must have been created after this process started. All replies to this node's handshakes contain
//! that ID. A message without the ID is dropped, and triggers a handshake with its sender.
//!
//! Replication frames do not identify their receiver. They are accepted as long as any live member runs the first release.

use std::time::Duration;

use weir_core::replica::ReplicaId;

use super::fragment::Reassembly;

/// The size of an empty ACK, which is the most frequent message and does not need to trigger a handshake.
const EMPTY_ACK_BYTES: usize = 5;
/// The minimum time between the handshakes that unverified datagrams trigger. The rate is limited because a handshake can be
/// larger than the datagram that triggers it.
const HANDSHAKE_INTERVAL: Duration = Duration::from_millis(50);

/// Filters replays among the datagrams that have no sequence number.
#[derive(Debug)]
pub(crate) struct LegacyReplayGuard {
    /// The node ID and generation of this replica, in chitchat's encoding.
    local_id: Box<[u8]>,
    /// Whether any live member sends datagrams without sequence numbers.
    pub(crate) has_legacy_peers: bool,
    last_handshake_at: Option<Duration>,
    /// Reassembles the fragments that have no sequence number. They are kept apart from sequenced fragments, so that a replayed
    /// fragment cannot become part of a sequenced message.
    pub(crate) reassembly: Reassembly,
}

impl LegacyReplayGuard {
    pub(crate) fn new(me: &ReplicaId) -> Self {
        let node = me.node.as_str().as_bytes();
        let length = u16::try_from(node.len()).unwrap_or(u16::MAX).to_le_bytes();
        let generation = me.generation.0.to_le_bytes();
        Self {
            local_id: [&length[..], node, &generation].concat().into(),
            has_legacy_peers: false,
            last_handshake_at: None,
            reassembly: Reassembly::default(),
        }
    }

    /// Returns whether `message` contains the ID of this node's current incarnation. Such a message was created after this
    /// process started.
    pub(crate) fn contains_local_id(&self, message: &[u8]) -> bool {
        let mut windows = message.windows(self.local_id.len());
        windows.any(|window| *window == *self.local_id)
    }

    /// Returns whether a `message` without this node's ID may carry changes, which justifies a handshake with its sender.
    pub(crate) fn may_carry_state_changes(message: &[u8]) -> bool {
        message.len() > EMPTY_ACK_BYTES
    }

    /// Returns whether the rate limit allows a handshake at `now`, and records the handshake if so.
    pub(crate) fn allow_handshake(&mut self, now: Duration) -> bool {
        let is_old = |last: Duration| now.saturating_sub(last) >= HANDSHAKE_INTERVAL;
        let is_due = self.last_handshake_at.is_none_or(is_old);
        if is_due {
            self.last_handshake_at = Some(now);
        }
        is_due
    }
}
