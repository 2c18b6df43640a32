//! The queue of outgoing frames. Each is encoded in a version that every live peer supports, and fits in a datagram.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{FRAME_VERSION_MIN, Now, RowKey};

use super::pacer::Pacer;
use crate::gossip::codec::{
    self, ArbiterLayout, Body, CONFIRMATION_BYTES_MAX, Confirmation, ConfirmationFrame, Delta, Digest,
    FRAME_VERSION, FRAME_VERSION_TOKENS, Frame, LEASE_HEADER_BYTES_MAX, LeaseFrame, LeaseMessage, NodeHealth,
    Transfer,
};
use crate::gossip::config::ReplicationConfig;
use crate::gossip::repair::flow_control::REPLY_FRAMES_MAX;
use crate::replica::ReplicaId;

/// The maximum number of queued frames: a push of 1.6 million rows. Further frames are dropped, and repaired later.
const QUEUED_FRAMES_MAX: usize = 1 << 15;
/// The queue length above which digests and repairs are not queued. They would delay lease messages, and are repeated later
/// anyway.
const REPAIR_QUEUE_LEN_MAX: usize = 1 << 12;
/// A newcomer asks several peers at once, and each more than once. Without this pause, their replies would overflow its socket.
const PAUSE_AFTER_FIRST_REPLY: Duration = Duration::from_millis(40);
/// Leaves the receiver of a long transfer time for lease messages.
const PAUSE_AFTER_FULL_REPLY: Duration = Duration::from_millis(7);
/// After this time, a full reply counts as the first of a new transfer.
const TRANSFER_IDLE_TIME: Duration = Duration::from_secs(1);

/// One datagram to send: the same frame to every address in `to`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The advertised addresses of the recipients.
    pub to: Arc<[SocketAddr]>,
    /// The encoded frame, not yet encrypted.
    pub payload: Vec<u8>,
}

/// The lease messages for one peer.
#[derive(Debug, Default)]
pub(crate) struct LeaseBatch {
    pub(crate) messages: Vec<(RowKey, LeaseMessage)>,
    pub(crate) echoed_probe_timestamp: Option<u64>,
    pub(crate) wants_probe_echo: bool,
    pub(crate) health: NodeHealth,
    pub(crate) layout: ArbiterLayout,
    pub(crate) is_leaving: bool,
    /// Whether the probe is padded to fill a datagram.
    pub(crate) is_probe_padded: bool,
}

/// The frames that wait to be sent.
pub(crate) struct Outbox {
    local_id: ReplicaId,
    frame_version: u8,
    body_bytes_max: usize,
    frames: VecDeque<Transmit>,
    repair_pacer: Pacer,
    repairs_paused_until: Duration,
    repairs_sent: u64,
    digests_sent: u64,
    /// Frames dropped since [`Outbox::take_dropped_count`].
    dropped_frame_count: u64,
}

impl Outbox {
    pub(crate) fn new(me: ReplicaId, config: &ReplicationConfig) -> Self {
        let repair_rate = config.repair_frames_per_second;
        let frame_time = Duration::from_secs(1) / repair_rate.max(1);
        Self {
            frame_version: FRAME_VERSION,
            body_bytes_max: config.frame_bytes_max.saturating_sub(codec::frame_bytes(&me)),
            frames: VecDeque::new(),
            repair_pacer: Pacer::new(frame_time, repair_rate / 10),
            repairs_paused_until: Duration::ZERO,
            repairs_sent: 0,
            digests_sent: 0,
            dropped_frame_count: 0,
            local_id: me,
        }
    }

    /// Sets the version of outgoing frames, clamped to the versions that this node supports.
    pub(crate) fn set_frame_version(&mut self, version: u8) {
        self.frame_version = version.clamp(FRAME_VERSION_MIN, FRAME_VERSION);
    }

    /// Returns the version of outgoing frames.
    pub(crate) fn frame_version(&self) -> u8 {
        self.frame_version
    }

    /// Returns whether the current frame version supports token transfers.
    pub(crate) fn supports_transfers(&self) -> bool {
        self.frame_version >= FRAME_VERSION_TOKENS
    }

    /// Returns the bytes available for deltas or transfers in one frame.
    pub(crate) fn body_bytes_max(&self) -> usize {
        self.body_bytes_max
    }

    /// Removes and returns the next frame to send.
    pub(crate) fn pop(&mut self) -> Option<Transmit> {
        self.frames.pop_front()
    }

    /// Returns the number of queued frames.
    pub(crate) fn len(&self) -> usize {
        self.frames.len()
    }

    /// Returns how many more frames can be queued.
    pub(crate) fn free_capacity(&self) -> usize {
        QUEUED_FRAMES_MAX - self.frames.len()
    }

    /// Returns how many frames were dropped since the last call.
    pub(crate) fn take_dropped_count(&mut self) -> u64 {
        std::mem::take(&mut self.dropped_frame_count)
    }

    /// Returns when the rate limit of repairs allows the next reply.
    pub(crate) fn repairs_ready_at(&self) -> Duration {
        self.repair_pacer.ready_at().max(self.repairs_paused_until)
    }

    /// Returns the numbers of repair frames and digest pages sent since the start.
    pub(crate) fn sent_repair_and_digest_counts(&self) -> (u64, u64) {
        (self.repairs_sent, self.digests_sent)
    }

    /// Queues `delta` for every address in `to`.
    pub(crate) fn push_delta(&mut self, delta: Delta, to: &Arc<[SocketAddr]>, now: Now) {
        self.send(Body::Deltas(vec![delta]), Arc::clone(to), now);
    }

    /// Sends a whole reply to a digest. The caller waits for [`Outbox::repairs_ready_at`].
    pub(crate) fn send_repairs(&mut self, frames: Vec<Vec<Delta>>, to: SocketAddr, now: Now) {
        let to: Arc<[_]> = Arc::from([to]);
        if frames.len() >= REPLY_FRAMES_MAX {
            let is_first = now.monotonic > self.repairs_paused_until + TRANSFER_IDLE_TIME;
            let pause = if is_first {
                PAUSE_AFTER_FIRST_REPLY
            } else {
                PAUSE_AFTER_FULL_REPLY
            };
            self.repairs_paused_until = now.monotonic + pause;
        }
        for deltas in frames {
            self.repair_pacer.force_acquire(now.monotonic);
            self.repairs_sent += u64::from(self.try_send_repair_frame(Body::Deltas(deltas), &to, now));
        }
    }

    /// Sends the pages of a digest.
    pub(crate) fn send_digest(&mut self, pages: &[Digest], to: SocketAddr, now: Now) {
        let to: Arc<[_]> = Arc::from([to]);
        for page in pages {
            self.digests_sent += u64::from(self.try_send_repair_frame(Body::Digest(page.clone()), &to, now));
        }
    }

    fn try_send_repair_frame(&mut self, body: Body, to: &Arc<[SocketAddr]>, now: Now) -> bool {
        let has_room = self.frames.len() < REPAIR_QUEUE_LEN_MAX;
        if has_room {
            self.send(body, Arc::clone(to), now);
        }
        has_room
    }

    /// Sends token requests and replies, packing as many into each frame as fit. Each frame starts with `header`.
    pub(crate) fn send_transfers(
        &mut self,
        header: Option<Transfer>,
        transfers: Vec<Transfer>,
        to: SocketAddr,
        now: Now,
    ) {
        let to: Arc<[_]> = Arc::from([to]);
        let header_bytes = header.as_ref().map_or(0, codec::transfer_bytes);
        let (mut frame, mut bytes) = (Vec::from_iter(header), header_bytes);
        for transfer in transfers {
            let size = codec::transfer_bytes(&transfer);
            if bytes + size > self.body_bytes_max && bytes > header_bytes {
                let full = std::mem::replace(&mut frame, Vec::from_iter(header));
                self.send(Body::Transfers(full), Arc::clone(&to), now);
                bytes = header_bytes;
            }
            bytes += size;
            frame.push(transfer);
        }
        self.send(Body::Transfers(frame), to, now);
    }

    /// Sends confirmations, packing as many into each frame as fit.
    pub(crate) fn send_confirmations(&mut self, confirmations: &[Confirmation], to: SocketAddr, now: Now) {
        let to: Arc<[_]> = Arc::from([to]);
        for part in confirmations.chunks((self.body_bytes_max / CONFIRMATION_BYTES_MAX).max(1)) {
            let payload = codec::encode_confirmations(&ConfirmationFrame {
                sender: self.local_id.clone(),
                sent_at: now.wall,
                confirmations: part.to_vec(),
            });
            self.enqueue(Arc::clone(&to), payload);
        }
    }

    /// Sends lease messages in as few frames as possible. The first frame carries the probe and echo timestamps. A padded
    /// `probe` is sent in a separate frame, because the network may drop large datagrams.
    pub(crate) fn send_leases(&mut self, batch: LeaseBatch, probe: Option<u64>, to: SocketAddr, now: Now) {
        let room = self.body_bytes_max.saturating_sub(LEASE_HEADER_BYTES_MAX);
        let to: Arc<[_]> = Arc::from([to]);
        let mut frame = LeaseFrame {
            sender: self.local_id.clone(),
            sent_at: now.wall,
            probe_timestamp: probe,
            echoed_timestamp: None,
            messages: Vec::new(),
            sender_health: Some(batch.health),
            layout: batch.layout,
            is_sender_leaving: batch.is_leaving,
            padding_bytes: if batch.is_probe_padded { room } else { 0 },
        };
        let mut send = |frame: &mut LeaseFrame| {
            if frame.probe_timestamp.or(frame.echoed_timestamp).is_some() || !frame.messages.is_empty() {
                let payload = codec::encode_leases(frame);
                self.enqueue(Arc::clone(&to), payload);
            }
            (frame.probe_timestamp, frame.echoed_timestamp, frame.padding_bytes) = (None, None, 0);
            frame.messages.clear();
        };
        if batch.is_probe_padded {
            send(&mut frame);
        }
        frame.echoed_timestamp = batch.echoed_probe_timestamp;
        let mut bytes = 0;
        for (row, message) in batch.messages {
            let size = codec::lease_message_bytes(&row, message);
            if bytes + size > room {
                send(&mut frame);
                bytes = 0;
            }
            bytes += size;
            frame.messages.push((row, message));
        }
        send(&mut frame);
    }

    fn send(&mut self, body: Body, to: Arc<[SocketAddr]>, now: Now) {
        if to.is_empty() {
            return;
        }
        let frame = Frame {
            sender: self.local_id.clone(),
            sent_at: now.wall,
            body,
        };
        // Callers put only one delta into a frame of version 1.
        if let Some(payload) = codec::encode_as(&frame, self.frame_version) {
            self.enqueue(to, payload);
        }
    }

    fn enqueue(&mut self, to: Arc<[SocketAddr]>, payload: Vec<u8>) {
        if self.frames.len() < QUEUED_FRAMES_MAX {
            self.frames.push_back(Transmit { to, payload });
        } else {
            self.dropped_frame_count += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_rules::UnixMillis;

    use super::*;
    use crate::gossip::codec::Interval;
    use crate::replica::Generation;

    #[test]
    fn only_full_replies_pause_repairs_and_the_first_of_a_transfer_pauses_longest() {
        let me = ReplicaId {
            node: "a".parse().unwrap(),
            generation: Generation(1),
        };
        let mut outbox = Outbox::new(me, &ReplicationConfig::default());
        for (millis, frames, pause) in [
            (5_000, 1, Duration::ZERO),
            (5_000, REPLY_FRAMES_MAX, PAUSE_AFTER_FIRST_REPLY),
            (5_100, REPLY_FRAMES_MAX, PAUSE_AFTER_FULL_REPLY),
            (9_000, REPLY_FRAMES_MAX, PAUSE_AFTER_FIRST_REPLY),
        ] {
            let now = Now {
                monotonic: Duration::from_millis(millis),
                ..Now::default()
            };
            outbox.send_repairs(vec![Vec::new(); frames], ([127, 0, 0, 1], 1).into(), now);
            assert_eq!(
                outbox.repairs_ready_at().saturating_sub(now.monotonic),
                pause,
                "{millis}"
            );
        }
    }

    #[test]
    fn repair_yields_to_a_long_queue_and_frames_beyond_the_bound_are_counted() {
        let me = ReplicaId {
            node: "a".parse().unwrap(),
            generation: Generation(1),
        };
        let mut outbox = Outbox::new(me.clone(), &ReplicationConfig::default());
        let to = SocketAddr::from(([127, 0, 0, 1], 1));
        let now = Now {
            monotonic: Duration::ZERO,
            wall: UnixMillis(0),
        };
        outbox.send_digest(&vec![Digest::default(); REPAIR_QUEUE_LEN_MAX + 1], to, now);
        assert_eq!(outbox.len(), REPAIR_QUEUE_LEN_MAX);
        let delta = Delta {
            log: me,
            interval: Interval { after: 0, to: 1 },
            complete_at: 1,
            paused: false,
            rows: Vec::new(),
        };
        for _ in 0..=outbox.free_capacity() {
            outbox.push_delta(delta.clone(), &Arc::from([to]), now);
        }
        assert_eq!(
            (outbox.len(), outbox.take_dropped_count()),
            (QUEUED_FRAMES_MAX, 1)
        );
    }
}
