//! Receives the frames of burst protection: leases, and the confirmation requests of version 0.2.

use weir_rules::{Now, RowKey, UnixMillis};

use super::Replication;
use crate::gossip::codec::{self, COUNT_MAX, Confirmation, FrameError};
use crate::gossip::g_counter::MergeResult;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::Origin;
use crate::replica::ReplicaId;

impl Replication {
    pub(super) fn handle_lease_frame(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let frame = codec::decode_leases(frame)?;
        let Some(sender) = self.record_live_sender(&frame.sender, frame.sent_at, now)? else {
            return Ok(());
        };
        // To give up its implicit lease, a node must store an explicit lease, so the row must exist.
        for (key, message) in &frame.messages {
            if message.is_recall() && self.is_active_window(key, now) {
                self.find_or_insert_row(key, now);
            }
        }
        let (leases, known) = self.borrow_leases();
        leases.handle_frame(known, sender, &frame, now);
        Ok(())
    }

    pub(super) fn handle_confirmation_frame(&mut self, frame: &[u8], now: Now) -> Result<(), FrameError> {
        let frame = codec::decode_confirmations(frame)?;
        let Some(sender) = self.record_live_sender(&frame.sender, frame.sent_at, now)? else {
            return Ok(());
        };
        let confirmations = frame.confirmations.iter();
        let requests = confirmations.filter(|request| request.heard.is_none());
        let answers =
            Vec::from_iter(requests.filter_map(|request| self.answer_confirmation(sender, request, now)));
        if let Some(address) = self.origins.get(sender).and_then(Origin::address) {
            self.outbox.send_confirmations(&answers, address, now);
        }
        Ok(())
    }

    /// Merges the count in a confirmation request, and returns the answer.
    fn answer_confirmation(
        &mut self,
        sender: OriginIndex,
        request: &Confirmation,
        now: Now,
    ) -> Option<Confirmation> {
        let Confirmation { key, count, .. } = *request;
        if key.window.start > now.wall.plus(self.config.max_clock_skew) {
            return None;
        }
        let row = if count > 0 && self.is_active_window(&key, now) {
            self.find_or_insert_row(&key, now)
        } else {
            self.counters.find(&key)
        };
        if let Some(row) = row
            && count > 0
            && self.merge_count(row, sender, count, &[], now) != MergeResult::Unchanged
        {
            self.unlogged_peer_counts.record_unlogged_count(sender, row);
        }
        let view = row.and_then(|row| self.counters.view(row));
        let own = view.map_or(0, |view| view.own);
        Some(Confirmation {
            key,
            count: own.min(COUNT_MAX),
            heard: Some(count),
        })
    }

    fn record_live_sender(
        &mut self,
        sender: &ReplicaId,
        sent_at: UnixMillis,
        now: Now,
    ) -> Result<Option<OriginIndex>, FrameError> {
        let sender = self.record_sender(sender, sent_at, now)?;
        Ok(sender.filter(|sender| self.origins.get(*sender).is_some_and(Origin::is_live)))
    }

    /// Returns whether the window of `key` is current or starts soon, so that requests can be counted in it.
    fn is_active_window(&self, key: &RowKey, now: Now) -> bool {
        key.window.start <= now.wall.plus(self.config.max_clock_skew)
            && now.wall < self.counters.window_expires_at(key.rule, key.window)
    }
}
