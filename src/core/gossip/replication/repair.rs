//! Anti-entropy: exchanges digests and sends the rows that a peer lacks.
//!
//! While its socket has a backlog, a node requests repairs from only one peer per tick. The rows that it lacks are probably in that
//! backlog, and further copies would prolong it.

use rand::Rng;
use rand::seq::{IndexedRandom, IteratorRandom};
use weir_rules::Now;

use super::Replication;
use crate::gossip::codec::{Delta, Digest};
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::repair::catch_up::CatchUp;
use crate::gossip::repair::digest;
use crate::gossip::repair::flow_control::REPLY_FRAMES_MAX;
use crate::gossip::rows::origin::{LOCAL, Origin};
use crate::gossip::send::compose::FramePacker;
use crate::replica::ReplicaId;

impl Replication {
    /// Handles one digest page: sends the peer the rows that it lacks, and requests those that this node lacks.
    pub(super) fn handle_digest(
        &mut self,
        sender: &ReplicaId,
        peer: Option<OriginIndex>,
        digest: &Digest,
        now: Now,
    ) {
        self.catch_up.handle_digest(sender, digest);
        self.check_catch_up(now);
        let live = |peer: &OriginIndex| self.origins.get(*peer).is_some_and(Origin::is_live);
        let Some(peer) = peer.filter(live) else {
            return;
        };
        let claimed = digest::claimed_version(digest, self.origins.local_id());
        if let Some(origin) = self.origins.get_mut(peer) {
            origin.acknowledge(claimed);
            origin.set_digest_matched_at(self.digests.matches_local_digest(digest).then_some(now.monotonic));
        }
        self.reply_to_digest(peer, digest, now);
        let mut entries = digest.entries.iter();
        let lacks = entries
            .any(|entry| digest::lacks_versions(&entry.log, entry.confirmed, &self.origins, &self.logs));
        let origin = self.origins.get(peer);
        let was_sent = origin.is_some_and(|origin| origin.was_digest_sent_recently(now.monotonic));
        // A node that is catching up sends requests at its own pace.
        if digest.wants_reply
            || lacks && !was_sent && self.is_caught_up() && !self.leases.has_socket_backlog(now)
        {
            let pages = self.digests.reply_to(digest, &self.origins, &self.logs);
            self.send_digest_pages(peer, &pages, now);
        }
    }

    /// Starts catching up from the beginning, with new digests.
    pub(crate) fn restart_catch_up(&mut self, now: Now) {
        self.catch_up = CatchUp::default();
        self.catch_up
            .handle_membership(self.origins.has_peers(), self.leases.running_time(now));
    }

    /// Ends catching up if nothing is missing.
    pub(super) fn check_catch_up(&mut self, now: Now) {
        let running_time = self.leases.running_time(now);
        if self.leases.is_resuming(now) {
            self.catch_up.record_stall(running_time);
        }
        self.catch_up.check(&self.origins, &self.logs, running_time);
    }

    fn reply_to_digest(&mut self, peer: OriginIndex, digest: &Digest, now: Now) {
        if now.monotonic >= self.outbox.repairs_ready_at() && self.deferred_digests.is_empty() {
            self.send_missing_rows(peer, digest, now);
        } else if digest::missing_ranges(peer, digest, &self.origins, &self.logs)
            .next()
            .is_some()
        {
            self.deferred_digests.push(peer, digest.clone());
        }
    }

    /// Answers the digests that have waited for the repair rate limit.
    pub(super) fn answer_deferred_digests(&mut self, now: Now) {
        while now.monotonic >= self.outbox.repairs_ready_at()
            && let Some((peer, digest)) = self.deferred_digests.pop()
        {
            self.send_missing_rows(peer, &digest, now);
        }
    }

    fn send_missing_rows(&mut self, peer: OriginIndex, digest: &Digest, now: Now) {
        let mut frames = FramePacker::new(self.outbox.body_bytes_max(), self.outbox.frame_version());
        let mut is_truncated = false;
        for (log, gap) in digest::missing_ranges(peer, digest, &self.origins, &self.logs) {
            let composed = self.build_deltas(log, gap, REPLY_FRAMES_MAX - frames.len());
            // An empty delta at the start of a dead replica's log is useful only if the peer holds later versions of that log.
            let is_known = |origin: &Origin| origin.is_live() || digest::has_entry(digest, origin.id());
            let is_awaited = log == LOCAL || self.origins.get(log).is_some_and(is_known);
            let is_useful = |delta: &Delta| is_awaited || delta.interval.after > 0 || !delta.rows.is_empty();
            for composed in composed.into_iter().filter(|one| is_useful(&one.delta)) {
                frames.push(composed);
            }
            if frames.len() >= REPLY_FRAMES_MAX {
                is_truncated = true;
                break;
            }
        }
        if let Some(address) = self.origins.get(peer).and_then(Origin::address) {
            self.outbox
                .send_repairs(frames.finish(is_truncated), address, now);
        }
    }

    /// Returns whether this node should empty its socket before it asks for more of a long transfer. Otherwise, such a transfer
    /// would keep the socket from ever being empty, which counts as lag. A lasting backlog has another cause, and delays nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn must_drain_socket(&self, now: Now) -> bool {
        self.leases.has_recent_socket_backlog(now)
    }

    /// Requests the rest of a truncated reply once its frames have arrived.
    pub(super) fn continue_repair(&mut self, now: Now) {
        if !self.must_drain_socket(now)
            && let Some((peer, log)) = self.continuations.take_reply_to_continue(now.monotonic)
        {
            let page = self.digests.page_from(&log, &self.origins, &self.logs);
            self.send_digest_pages(peer, &page, now);
        }
    }

    fn send_digest_pages(&mut self, peer: OriginIndex, pages: &[Digest], now: Now) {
        if let Some(origin) = self.origins.get_mut(peer)
            && let Some(address) = origin.address()
        {
            origin.record_digest_sent(now.monotonic);
            self.outbox.send_digest(pages, address, now);
        }
    }

    /// Sends the digests of one tick.
    pub(super) fn exchange_digests(&mut self, now: Now) {
        let is_receiving = self.continuations.take_continuation_requested_flag();
        if self.is_leaving {
            return self.request_acknowledgments(now);
        }
        let live = self.origins.live().map(|(index, _)| index);
        // While batching, this node pushes to every peer on every tick. Each push reveals whether the previous one was lost,
        // so one digest is enough.
        let is_batching = self.counters.is_batching_leased_hits()
            && self.origins.fanout_covers_all_peers()
            && self.is_caught_up();
        let fanout = self.config.digest_fanout;
        let mut peers = live.choose_multiple(&mut self.rng, if is_batching { fanout.min(1) } else { fanout });
        if !self.is_caught_up() {
            if !is_receiving {
                self.request_catch_up(peers, now);
            }
            return;
        }
        if self.leases.has_socket_backlog(now) {
            peers.truncate(1);
        }
        let pages = self.digests.next_pages(&self.origins, &self.logs, now.monotonic);
        let is_redundant = |peer| self.digests.can_skip_digest(peer, now.monotonic);
        peers.retain(|peer| !self.origins.get(*peer).is_some_and(is_redundant));
        if let Some(peer) = peers.as_slice().choose(&mut self.rng).copied() {
            let digests = &mut self.digests;
            let history = digests.next_inactive_logs_page(&self.origins, &self.logs, now.monotonic);
            self.send_digest_pages(peer, &history, now);
        }
        for peer in peers {
            self.send_digest_pages(peer, &pages, now);
        }
    }

    /// Sends this node's whole digest, with a request for a reply, to peers that hold versions that this node lacks. Peers from
    /// `others` fill any remaining places. A long digest goes to one peer only.
    fn request_catch_up(&mut self, others: Vec<OriginIndex>, now: Now) {
        let pages = with_reply_flag(self.digests.all_pages(&self.origins, &self.logs));
        let max = if pages.len() > self.config.digest_pages {
            1
        } else {
            others.len()
        };
        let ahead = self.catch_up.peers_ahead();
        let ahead = ahead.filter_map(|peer| self.origins.index_of(peer));
        let ahead = ahead.filter(|peer| self.origins.get(*peer).is_some_and(Origin::is_live));
        let mut peers = ahead.choose_multiple(&mut self.rng, max);
        for other in others {
            if peers.len() < max && !peers.contains(&other) {
                peers.push(other);
            }
        }
        for peer in peers {
            self.send_digest_pages(peer, &pages, now);
        }
    }

    /// Asks every peer how much it holds of this node's log, in one page.
    fn request_acknowledgments(&mut self, now: Now) {
        let own = self.logs.get(LOCAL).to_digest_entry(self.origins.local());
        let mut pages = self.digests.next_pages(&self.origins, &self.logs, now.monotonic);
        if pages.len() > 1 || !pages.iter().any(|page| digest::has_entry(page, &own.log)) {
            pages = vec![digest::build_list_page(vec![own])];
        }
        let pages = with_reply_flag(pages);
        let live: Vec<_> = self.origins.live().map(|(index, _)| index).collect();
        for peer in live {
            self.send_digest_pages(peer, &pages, now);
        }
    }

    /// Sends digests to a few of the peers that have just `joined`. Only some nodes do so, so that a whole large cluster does
    /// not contact a new node at once. A new node that is not contacted sends its own requests.
    pub(super) fn send_digests_to_joiners(&mut self, joined: Vec<OriginIndex>, now: Now) {
        let fanout = self.config.digest_fanout.max(1);
        let others = self.origins.peer_addrs().len() - joined.len();
        let greets = others < fanout || self.rng.random_ratio(fanout as u32, others as u32);
        let chosen = joined.into_iter().filter(|_| greets);
        for index in chosen.choose_multiple(&mut self.rng, fanout) {
            let mut pages = self.digests.all_pages(&self.origins, &self.logs);
            // A newcomer that replied to every page would request all logs at once.
            if let Some(first) = pages.first_mut() {
                first.wants_reply = true;
            }
            self.send_digest_pages(index, &pages, now);
        }
    }

    /// Requests the missing ranges of logs with a gap from their owners.
    pub(super) fn request_missing_ranges(&mut self, now: Now) {
        if self.logs.poll_timeout().is_none_or(|at| at > now.monotonic) {
            return;
        }
        let live: Vec<_> = self.origins.live().map(|(index, _)| index).collect();
        for owner in self.logs.take_overdue_gaps(&live, now.monotonic) {
            if !self.leases.has_socket_backlog(now)
                && let Some(origin) = self.origins.get(owner)
                && let Some(entry) = self.logs.get(owner).gap_digest_entry(origin)
                && let Some(address) = origin.address()
            {
                self.outbox
                    .send_digest(&[digest::build_list_page(vec![entry])], address, now);
            }
        }
    }

    /// Causes the rejected rows in the logs of `owners` to be resent once the table has space for them.
    pub(super) fn retry_rejected_rows(&mut self, owners: &[OriginIndex], now: Now) {
        let has_room = self.counters.live_row_count() < self.counters.capacity() / 8 * 7;
        for (log, pending) in self.logs.repair_holes(owners, has_room, now) {
            self.add_unlogged_row(log, pending);
        }
    }
}

fn with_reply_flag(mut pages: Vec<Digest>) -> Vec<Digest> {
    for page in &mut pages {
        page.wants_reply = true;
    }
    pages
}
