//! Flow control of long repairs, such as when a node joins. The sender truncates a long reply, and the receiver requests the
//! rest. The receiver thus sets the pace, and a slow receiver gets no more frames than a fast one.

use std::collections::VecDeque;
use std::time::Duration;

use crate::gossip::codec::Digest;
use crate::gossip::log::version_log::OriginIndex;
use crate::replica::ReplicaId;

/// The maximum frames in the reply to one digest page. The last frame of a truncated reply is marked `paused`.
pub(crate) const REPLY_FRAMES_MAX: usize = 32;

/// How long the receiver waits for missing frames after the last frame of a reply, which may have overtaken them.
const REORDERING_WAIT: Duration = Duration::from_millis(2);

/// The receiving side of repair flow control. Decides for which truncated replies to request the rest.
#[derive(Debug, Default)]
pub(crate) struct RepairContinuations {
    /// The number of frames that brought new versions since the rest of a truncated reply was last requested.
    useful_frame_count: usize,
    /// The last truncated reply: its sender, the log at which it was cut off, and the deadline for its remaining frames to
    /// arrive.
    truncated_reply: Option<(OriginIndex, ReplicaId, Duration)>,
    has_requested_continuation: bool,
}

impl RepairContinuations {
    /// Counts a frame that brought new versions.
    pub(crate) fn record_useful_frame(&mut self) {
        self.useful_frame_count += 1;
    }

    /// Records that `peer` truncated a reply in `log`. Called when the last frame of the reply contains new versions.
    pub(crate) fn record_truncation(&mut self, peer: OriginIndex, log: ReplicaId, now: Duration) {
        self.truncated_reply = Some((peer, log, now + REORDERING_WAIT));
    }

    /// Returns when [`RepairContinuations::take_reply_to_continue`] must be called.
    pub(crate) fn poll_timeout(&self) -> Option<Duration> {
        self.truncated_reply.as_ref().map(|(.., at)| *at)
    }

    /// Returns the peer and the log for which to request the rest of a truncated reply. The reply must have arrived, and most
    /// of its frames must have contained new versions. If several peers send the same rows, only one of their replies is
    /// therefore continued.
    pub(crate) fn take_reply_to_continue(&mut self, now: Duration) -> Option<(OriginIndex, ReplicaId)> {
        let is_complete = self.useful_frame_count >= REPLY_FRAMES_MAX;
        let (peer, log, _) = self
            .truncated_reply
            .take_if(|(.., at)| is_complete || *at <= now)?;
        if self.useful_frame_count <= REPLY_FRAMES_MAX / 2 {
            return None;
        }
        (self.useful_frame_count, self.has_requested_continuation) = (0, true);
        Some((peer, log))
    }

    /// Returns whether the rest of a truncated reply was requested since the last call, or is about to be requested.
    pub(crate) fn take_continuation_requested_flag(&mut self) -> bool {
        std::mem::take(&mut self.has_requested_continuation) || self.truncated_reply.is_some()
    }
}

/// The sender's side: digests that wait for the repair rate limit, in order of arrival. At most one per peer.
#[derive(Debug, Default)]
pub(crate) struct DeferredDigests(VecDeque<(OriginIndex, Digest)>);

impl DeferredDigests {
    /// Queues the `digest` of `peer`, replacing its previous one.
    pub(crate) fn push(&mut self, peer: OriginIndex, digest: Digest) {
        match self.0.iter_mut().find(|(queued, _)| *queued == peer) {
            Some((_, previous)) => *previous = digest,
            None => self.0.push_back((peer, digest)),
        }
    }

    pub(crate) fn pop(&mut self) -> Option<(OriginIndex, Digest)> {
        self.0.pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
